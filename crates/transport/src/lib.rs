#![cfg_attr(not(doctest), doc = include_str!("../README.md"))]
#![cfg_attr(docsrs, feature(doc_cfg))]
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
pub use crate::message::EncodedMessage;
pub use crate::message_stream::MessageStream;
#[doc(inline)]
pub use crate::options::SocketOptions;
pub use crate::options::drain::Drain;
#[cfg(feature = "axum-ws")]
pub use crate::recv_loop::axum_socket::AxumSocket;
pub use crate::recv_loop::queue::Incoming;
pub use crate::recv_loop::websocket::WebSocket;
pub use crate::send_error::SendError;
pub use crate::server::Server;
pub use crate::server::running::Running;
pub use wingbeat_websocket::{CloseCode, Fragment, Message, MessageKind, OwnedMessage};

// Up to 0.1.2, all names were at the root. These paths keep working. The compiler does not warn of a deprecated
// re-export.
#[deprecated(note = "import it from the module `in_memory`")]
#[doc(hidden)]
pub use crate::in_memory::{MemoryClient, MemoryLimits, MemoryStream, memory};
#[deprecated(note = "import it from the module `listen`")]
#[doc(hidden)]
pub use crate::listen::{
    ForwardedFields, ListenAddress, Listener, Network, NetworkError, TlsConfig, TlsError, raise_open_files_limit,
};
#[deprecated(note = "import it from the module `mount`")]
#[doc(hidden)]
pub use crate::mount::{
    Accept, Answer, BodyError, Extension, Handshake, HttpAnswer, HttpMount, Mount, OpeningError, PathParams, Request,
    RequestBody, ResponseBody, StatusCode, Upgrade, refuse,
};
#[deprecated(note = "import it from the module `observer`")]
#[doc(hidden)]
pub use crate::observer::{Direction, Exchange, Frame, Observer, Redaction, RequestHead, Stats};
#[deprecated(note = "import it from the module `options`")]
#[doc(hidden)]
pub use crate::options::{
    Allowance, CheckOrigin, Compression, DeflateBudget, DeflateConfig, DeflateParams, DrainRound, Drainer, KeepAlive,
    Limits, OriginError, OriginPattern, RateLimit, RateLimitAction, Shedding, WhenFull, WhenShed,
};
#[cfg(feature = "axum")]
#[deprecated(note = "import it from the module `service`")]
#[doc(hidden)]
pub use crate::service::WebSocketUpgradeRejection;
#[deprecated(note = "import it from the module `service`")]
#[doc(hidden)]
pub use crate::service::{Http2Config, HttpService, Mounted, NotFound};
#[cfg(feature = "testing")]
#[deprecated(note = "import it from the module `workers`")]
#[doc(hidden)]
pub use crate::workers::LocalWorker;
#[deprecated(note = "import it from the module `workers`")]
#[doc(hidden)]
pub use crate::workers::{ConnectionId, OpenError, Signal, Signals, TaskGuard, Turn, WorkerId, Workers, timeout};
