//! The platform with an operating system: tokio's tasks and timers, and the connections of `wingbeat-client`.

mod hints;
mod http;
mod network;
mod options;
mod task;
mod time;
mod websocket;

pub(crate) use self::hints::Hints;
pub(crate) use self::http::HttpClient;
pub(crate) use self::network::Dialer;
pub(crate) use self::task::{BoxFuture, MaybeSend, MaybeSync, Sendable, random_seed, spawn};
pub(crate) use self::time::{Instant, Timer, now, sleep, timeout};
pub(crate) use self::websocket::{WebSocket, check_close_code, refusal_status, retry_after};
