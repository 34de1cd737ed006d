//! Records and shows every frame of WebSocket connections: inside a Wingbeat server, through a proxy for any server, or
//! from a file.
//!
//! ```text
//! a server's Observer ─┐                          ┌─► decode   what a payload means
//! proxy ───────────────┼─► Recorder ─► record ────┼─► query    which frames are wanted
//! a file ──────────────┘   bounded     plain data ├─► format   HAR, lines of JSON
//!                                                 └─► the page, the terminal
//! ```
//!
//! The recorder masks secrets before anyone reads a frame. The exception is a message that a fault rule holds for the
//! user's decision: it is shown unmasked, so that it can be edited.

/// Compiles the examples of the README as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

pub mod decode;
mod deprecated;
pub mod faults;
pub mod format;
#[doc(hidden)]
pub mod hooks;
mod page;
mod problem;
pub mod proxy;
pub mod query;
pub mod record;
mod recorder;
pub mod replay;
mod surrogates;
mod tap;
pub mod view;
mod writer;

pub use page::{Access, Inspector};
pub use recorder::{Decision, Follower, Held, Recorder, RecorderOptions, Remote, RemoteError, Tape};
pub use tap::Tap;
