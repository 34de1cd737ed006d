#![doc = include_str!("../README.md")]
#![cfg_attr(docsrs, feature(doc_cfg))]
#![allow(
    clippy::redundant_closure_for_method_calls,
    reason = "the path of a method of `LifeMut` has one lifetime, but `change_life` needs a function for all"
)]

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

mod budget;
mod clock;
mod closed;
mod config;
mod connection;
mod context;
mod error;
mod event_loop;
mod handle;
mod handler;
#[doc(hidden)]
pub mod hooks;
mod http;
mod id;
mod message;
mod message_stream;
mod mount;
mod observer;
mod options;
mod output;
mod recv_loop;
mod send_error;
mod server;
mod stream;
mod system;
mod worker;

pub use crate::clock::timeout;
pub use crate::closed::{Cause, Closed};
pub use crate::config::Config;
pub use crate::context::Context;
pub use crate::error::Error;
pub use crate::handle::ConnectionHandle;
pub use crate::handler::{Handler, Info};
pub use crate::http::config::Http2Config;
#[cfg(feature = "axum")]
pub use crate::http::extractor::{WebSocketUpgrade, WebSocketUpgradeRejection};
pub use crate::http::mounted::Mounted;
pub use crate::http::{HttpService, NotFound, not_found};
pub use crate::id::{ConnectionId, WorkerId};
pub use crate::message::EncodedMessage;
pub use crate::message_stream::MessageStream;
pub use crate::mount::accept::Accept;
pub use crate::mount::direct::OpenError;
pub use crate::mount::forwarded::ForwardedFields;
pub use crate::mount::handshake::{Handshake, OpeningError};
pub use crate::mount::http_mount::{BodyError, HttpAnswer, HttpMount, RequestBody, ResponseBody};
pub use crate::mount::network::{Network, NetworkError};
pub use crate::mount::refusal::refuse;
pub use crate::mount::{Answer, Mount, PathParams, Request, Upgrade};
pub use crate::observer::redaction::Redaction;
pub use crate::observer::stats::Stats;
pub use crate::observer::{Direction, Exchange, Frame, Observer, RequestHead};
pub use crate::options::SocketOptions;
pub use crate::options::drain::{Drain, DrainRound, Drainer};
pub use crate::options::keep_alive::KeepAlive;
pub use crate::options::origin::{CheckOrigin, OriginError, OriginPattern};
pub use crate::options::rate_limit::{Allowance, RateLimit, RateLimitAction};
pub use crate::output::policy::{Shedding, WhenFull, WhenShed};
#[cfg(feature = "axum-ws")]
pub use crate::recv_loop::axum_socket::AxumSocket;
pub use crate::recv_loop::queue::Incoming;
pub use crate::recv_loop::websocket::WebSocket;
pub use crate::send_error::SendError;
pub use crate::server::Server;
pub use crate::server::listener::Listener;
#[cfg(feature = "testing")]
pub use crate::server::local::LocalWorker;
pub use crate::server::running::{ListenAddress, Running};
pub use crate::server::tls::{TlsConfig, TlsError};
pub use crate::stream::memory::{MemoryClient, MemoryStream, memory};
pub use crate::stream::memory_limits::MemoryLimits;
pub use crate::system::{Signal, Signals, raise_open_files_limit};
pub use crate::worker::task_guard::TaskGuard;
pub use crate::worker::turn::Turn;
pub use crate::worker::workers::Workers;
pub use ::http::StatusCode;
pub use wingbeat_websocket::deflate::{Compression, DeflateBudget, DeflateConfig, DeflateParams};
pub use wingbeat_websocket::handshake::Extension;
pub use wingbeat_websocket::{CloseCode, Fragment, Limits, Message, MessageKind, OwnedMessage};
