//! What the socket needs from its platform: a task, a clock, WebSockets and HTTP requests.

mod native;

use self::native as platform;
pub(crate) use self::platform::{
    BoxFuture, Dialer, HttpClient, Instant, Timer, WebSocket, now, random_seed, sleep, spawn, timeout,
};
