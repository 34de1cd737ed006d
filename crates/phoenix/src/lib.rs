//! The protocol of Phoenix channels without IO: no socket, no clock, no task, no lock.
//!
//! `docs/guide/protocol.md` in the repository describes the protocol; comments cite its sections as `protocol.md`.
//!
//! - **A decoded [`Message`] borrows from the frame.** Its payload stays JSON text until the application asks for a
//!   type.
//! - **Refs and topics are returned unchanged**: clients may send any JSON there (protocol.md, "Refs").
//! - **Output is compact**: no spaces, and escapes only where JSON needs them. Some clients find the payload by
//!   counting commas (protocol.md, "Version 2").
//!
//! A server uses a [`Serializer`]: frame → `decode_text`, `decode_binary` → [`Message`], and [`Outgoing`] → `encode` →
//! frame. A client uses a [`ClientSerializer`]: [`Message`] → `write` → frame, and frame → `read_text`, `read_binary` →
//! [`Incoming`].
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
pub use half_surrogate::{from_utf8, replace_half_surrogates};
pub use incoming::{Incoming, RawPayload};
pub use message::{Message, MessageBuf, Name, Outgoing, events};
pub use payload::{IntoPayload, Payload, PayloadRef};
pub use reading::from_json;
pub use reference::{Ref, RefBuf};
pub use serializer::{ClientSerializer, Msgpack, Serializer, V1Json, V2Json};
pub use shorten::shorten;
pub use topic::{PatternError, Topic, TopicPattern};
pub use version::{Requirement, Version};
