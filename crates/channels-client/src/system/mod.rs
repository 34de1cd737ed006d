//! All that differs between a program on an operating system (`native`) and a page or web worker in a browser
//! (`browser`). Both offer the same names:
//!
//! - `task`: how the socket's task starts, and the bounds of the application's functions.
//! - `time`: the clock and timers.
//! - `websocket`, `http`: the two transports, with the options of `network`.
//! - `hints`: events after which the connection may be dead.
//! - `options`: the methods of `ClientSocketOptions` that depend on the platform.

mod http_post;
mod http_response;

cfg_select! {
    all(target_family = "wasm", target_os = "unknown") => {
        mod browser;

        use self::browser as platform;
    }
    _ => {
        mod native;

        use self::native as platform;
        pub(crate) use self::native::Dialer;
    }
}

pub(crate) use self::http_post::HttpPost;
pub(crate) use self::http_response::HttpResponse;
pub(crate) use self::platform::{
    BoxFuture, Hints, HttpClient, Instant, MaybeSend, MaybeSync, Sendable, Timer, WebSocket, check_close_code, now,
    random_seed, refusal_status, retry_after, sleep, spawn, timeout,
};
