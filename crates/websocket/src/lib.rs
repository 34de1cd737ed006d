//! The WebSocket protocol (RFC 6455) without IO: bytes in, messages out. It uses no sockets, clocks or tasks.
//!
//! [`Connection`] is the entry point. Section numbers (`§`) refer to RFC 6455 unless another document is named.
//!
//! ```text
//! bytes ─► header, mask ─► assembler, utf8 ─► Received     Connection::handle_input
//! bytes ◄───── header, mask ◄──── encoder ◄── message      Connection::send_*, close, fail
//! ```
//!
//! - **A frame is validated before its payload is stored**, so a header that announces a huge payload costs no memory
//!   (§5.2).
//! - **At most one message is incomplete at a time**: starting a new message between the fragments of another is an
//!   error (§5.4).
//! - **A message that arrives whole is borrowed from the input** and unmasked in place. A message is copied only if it
//!   is fragmented or spans several reads.
//! - **It doesn't matter how the input is split**: the same bytes always produce the same messages and errors.
//! - **Nothing is read or written after the closing handshake** (§7.1.7).
//!
//! The [`handshake`] module opens a connection. The `deflate` module compresses messages and requires the `deflate`
//! feature.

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

#[cfg(feature = "deflate")]
pub mod deflate;
pub mod handshake;
#[doc(hidden)]
pub mod hooks;

pub use close::{CloseCode, CloseFrame, MAX_REASON_BYTES};
pub use connection::{Connection, Role};
pub use encoder::encode_server_frame;
pub use error::{ProtocolError, SendError};
pub use fragment::{Fragment, ReceivedFragment};
pub use limits::Limits;
pub use message::{Message, MessageKind, OwnedMessage, Received};
pub use opcode::Opcode;
pub use raw_frame::{Direction, RawFrame};

/// The step of test loops that try every value. Miri is a thousand times slower, so it tries only some.
#[cfg(test)]
const TEST_STEP: usize = if cfg!(miri) { 29 } else { 1 };
