#![cfg_attr(not(doctest), doc = include_str!("../README.md"))]
#![cfg_attr(docsrs, feature(doc_cfg))]
#![cfg_attr(
    not(feature = "tls"),
    allow(dead_code, reason = "shared modules have parts that only TLS or HTTP/2 uses, and a full build checks them")
)]
#![allow(
    clippy::redundant_closure_for_method_calls,
    reason = "the path of a method of `LifeMut` has one lifetime, but `change_life` needs a function for all"
)]

/// Compiles the code of the README, which needs the feature `axum`.
#[cfg(all(doctest, feature = "axum"))]
#[doc = include_str!("../README.md")]
struct Readme;

/// Generates builder methods. Each method sets the fields that have the same names as its arguments. An optional field
/// also accepts a value without `Some`.
macro_rules! setters {
    ($($(#[$doc:meta])* fn $name:ident($($field:ident: $type:ty),*);)*) => {$(
        $(#[$doc])*
        #[must_use]
        pub fn $name(self, $($field: $type),*) -> Self {
            Self { $($field: $field.into(),)* ..self }
        }
    )*};
}

// A public module must not have the name of a crate that applications use, such as `http`. Beside a glob import of this
// crate, `use http::..` would be ambiguous.
pub mod in_memory;
pub mod listen;
pub mod mount;
pub mod observer;
pub mod options;
pub mod service;
pub mod workers;

mod budget;
mod clock;
mod closed;
mod config;
mod connection;
mod context;
mod error;
mod event_loop;
#[cfg(feature = "__fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
mod handle;
mod handler;
#[doc(hidden)]
pub mod hooks;
mod http;
mod id;
mod message;
mod message_stream;
mod output;
mod recv_loop;
mod send_error;
mod server;
mod stream;
mod system;
mod worker;

pub use crate::closed::{Cause, Closed};
pub use crate::config::Config;
pub use crate::context::Context;
pub use crate::error::Error;
pub use crate::handle::ConnectionHandle;
pub use crate::handler::{Handler, Info};
#[cfg(feature = "axum")]
pub use crate::http::extractor::WebSocketUpgrade;
pub use crate::http::not_found;
#[cfg(feature = "tls")]
#[doc(inline)]
pub use crate::listen::TlsConfig;
pub use crate::message::EncodedMessage;
pub use crate::message_stream::MessageStream;
pub use crate::options::drain::Drain;
#[doc(inline)]
pub use crate::options::{DeflateConfig, SocketOptions};
#[cfg(feature = "axum-ws")]
pub use crate::recv_loop::axum_socket::AxumSocket;
pub use crate::recv_loop::queue::Incoming;
pub use crate::recv_loop::websocket::WebSocket;
pub use crate::send_error::SendError;
pub use crate::server::Server;
pub use crate::server::running::Running;
#[doc(inline)]
pub use crate::workers::{Signal, Signals};
pub use wingbeat_websocket::{CloseCode, Fragment, Message, MessageKind, OwnedMessage};
