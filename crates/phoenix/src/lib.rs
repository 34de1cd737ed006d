//! The Phoenix channels protocol without IO: it uses no sockets, clocks, tasks or locks.
//!
//! The protocol is described in `docs/protocol.md` in the repository, which comments cite as `protocol.md`.
//!
//! - **A decoded [`Message`] borrows from the frame.** Its payload remains JSON text until the application parses it
//!   into a type.
//! - **Refs and topics are echoed back unchanged**, because clients may send any JSON value in them (protocol.md,
//!   "Refs").
//! - **Output is compact**, with no spaces and only the escapes that JSON requires. Some clients locate the payload by
//!   counting commas (protocol.md, "Version 2").
//!
//! A server uses a [`Serializer`]: `decode_text` and `decode_binary` turn a frame into a [`Message`], and `encode`
//! turns an [`Outgoing`] into a frame. A client uses a [`ClientSerializer`]: `write` turns a [`Message`] into a frame,
//! and `read_text` and `read_binary` turn a frame into an [`Incoming`].
#![cfg_attr(docsrs, feature(doc_cfg))]
#![no_std]
extern crate alloc;

/// Compiles the example of the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

mod error;
mod event;
#[cfg(feature = "__fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
mod half_surrogate;
#[doc(hidden)]
pub mod hooks;
mod incoming;
mod message;
mod payload;
mod readable;
mod reading;
mod reference;
mod scan;
mod serializer;
mod shorten;
mod topic;
mod unchecked;
mod version;
mod writing;

pub use error::{DecodeError, EncodeError, PayloadError, RequirementError, VsnError};
pub use event::{FromEvent, RawEvent};
pub use incoming::{Incoming, RawPayload};
pub use message::{Message, MessageBuf, Name, Outgoing, events};
pub use payload::{IntoPayload, Payload, PayloadRef};
pub use readable::PayloadCheck;
pub use reference::{Ref, RefBuf};
#[cfg(feature = "msgpack")]
pub use serializer::Msgpack;
pub use serializer::{ClientSerializer, Serializer, V1Json, V2Json};
pub use topic::{PatternError, Topic};
pub use unchecked::UncheckedMessage;
pub use version::{Requirement, Version};
