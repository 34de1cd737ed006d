//! The platform of a page or a web worker: the browser's event loop, `WebSocket` and `fetch`.
//!
//! Each value that registers a closure with the browser unregisters the closure when the value is dropped. A dropped
//! socket therefore leaves no connection, request or timer behind.

mod global;
mod hints;
mod http;
mod network;
mod options;
mod task;
mod time;
mod websocket;

pub(crate) use self::hints::Hints;
pub(crate) use self::http::HttpClient;
pub(crate) use self::task::{BoxFuture, MaybeSend, MaybeSync, Sendable, random_seed, spawn};
pub(crate) use self::time::{Instant, Timer, now, sleep, timeout};
pub(crate) use self::websocket::{WebSocket, check_close_code, refusal_status, retry_after};
