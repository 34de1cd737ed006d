//! Records and displays every frame on WebSocket connections: inside a Wingbeat server, through a proxy in front of any
//! server, or from a file.
//!
//! To show the connections of your server, mount an [`Inspector`]. The `wingbeat inspect` command runs the proxy and
//! opens files.
//!
//! # Internals
//!
//! ```text
//! a server's Observer ─┐                          ┌─► decode   interprets payloads
//! proxy ───────────────┼─► Recorder ─► record ────┼─► query    filters frames
//! a file ──────────────┘   bounded     plain data ├─► format   HAR, JSON Lines
//!                                                 └─► web page, terminal
//! ```
//!
//! The recorder masks secrets before anyone can read a frame. The exception is a message that a fault rule holds until
//! you decide what to do with it: that message is shown unmasked so that you can edit it.

#![cfg_attr(docsrs, feature(doc_cfg))]

/// Compiles the examples of the README as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

mod decode;
mod faults;
mod format;
#[cfg(feature = "__fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
#[doc(hidden)]
pub mod hooks;
mod masking;
mod page;
mod problem;
mod proxy;
mod query;
mod record;
mod recorder;
mod replay;
mod surrogates;
mod tap;
#[cfg(test)]
mod tests;
mod view;
mod writer;

pub use page::{Access, Inspector};
pub use recorder::RecorderOptions;
