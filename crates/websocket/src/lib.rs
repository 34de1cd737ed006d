//! The WebSocket protocol (RFC 6455) without IO: bytes in, messages out. No socket, no clock, no task.
//!
//! [`Connection`] is the entry point. `§` without another name refers to RFC 6455.
//!
//! ```text
//! bytes ─► header, mask ─► assembler, utf8 ─► Received     Connection::handle_input
//! bytes ◄───── header, mask ◄──── encoder ◄── message      Connection::send_*, close, fail
//! ```
//!
//! - **A frame is checked before its payload is stored**: a header that announces a huge payload costs no memory
//!   (§5.2).
//! - **At most one message is incomplete**: a new data frame between the fragments of another message is an error
//!   (§5.4).
//! - **A message that is complete in the input is borrowed** and unmasked in place. Only a message that arrives in
//!   fragments, or in several reads, is copied.
//! - **How the bytes were split never matters**: the same bytes give the same messages and errors.
//! - **After the closing handshake nothing more is read or written** (§7.1.7).
//!
//! The module [`handshake`] opens a connection. The module `deflate` compresses messages; it needs the feature
//! `deflate`.

#![no_std]
#![cfg_attr(docsrs, feature(doc_cfg))]

extern crate alloc;

/// Compiles the examples of the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

mod assembler;
mod close;
mod connection;
mod encoder;
mod error;
mod fragment;
mod header;
mod limits;
mod mask;
mod message;
mod opcode;
mod partial_frame;
mod raw_frame;
mod utf8;
mod utf8_check;

#[cfg(feature = "deflate")]
pub mod deflate;
pub mod handshake;
#[doc(hidden)]
pub mod hooks;

pub use close::{CloseCode, CloseFrame, MAX_REASON_BYTES};
pub use connection::{Connection, Role};
pub use encoder::{encode_server_frame, encode_server_frame_with, encode_server_header};
pub use error::{ProtocolError, SendError};
pub use fragment::{Fragment, ReceivedFragment};
pub use limits::Limits;
pub use message::{Message, MessageKind, OwnedMessage, Received};
pub use opcode::Opcode;
pub use raw_frame::{Direction, FrameFinder, RawFrame};

/// The step of test loops that try every value. Miri is a thousand times slower, so it tries only some.
#[cfg(test)]
const TEST_STEP: usize = if cfg!(miri) { 29 } else { 1 };
