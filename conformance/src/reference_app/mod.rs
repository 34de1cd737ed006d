//! The reference app: the Phoenix app from which the transcripts were recorded, rebuilt with Wingbeat.
//!
//! The transcripts compare its answers with the recorded ones. So its paths, timeouts and answers must stay those of
//! the recorded app. Topics with history, boards, `presence:lobby`, `/echo`, `/bearer_socket`,
//! `/expiring_socket` and `/patient_socket` are additions for other tests.

mod admin;
mod board;
mod board_file;
mod clause;
mod echo;
mod log;
mod presence;
mod room;
mod sockets;

use std::net::SocketAddr;
use std::time::Duration;

use axum::http::{Response, StatusCode};
use wingbeat_channels::{
    CheckOrigin, Config, Endpoint, EndpointHandle, Error, History, LongPollOptions, MountOptions, PresenceOptions,
    Refusal, Running,
};
use wingbeat_transport::listen::Listener;

pub use board::with_boards;
use sockets::{AuthSocket, BearerSocket, ExpiringSocket, PlainSocket, RejectSocket, UserSocket};

/// The secret for tokens, the same as in the recorded app.
const SECRET_KEY_BASE: &str = "anchor-secret-key-base-0123456789abcdefghijklmnopqrstuvwxyzABCDEF";

/// Starts the app, with boards in memory.
///
/// # Errors
/// The server cannot listen on the address.
pub fn start(listen: SocketAddr, threads: Option<usize>) -> Result<Running, Error> {
    start_with(listen, threads, |endpoint| with_boards(endpoint, None)).map(|(running, _)| running)
}

/// The same as [`start`], but `change` can add other features to the endpoint, such as an adapter for several nodes.
/// The app has boards only if `change` calls [`with_boards`].
///
/// # Errors
/// The server cannot listen on the address, or the endpoint is misconfigured.
pub fn start_with(
    listen: SocketAddr,
    threads: Option<usize>,
    change: impl FnOnce(Endpoint) -> Endpoint,
) -> Result<(Running, EndpointHandle), Error> {
    start_at(Listener::tcp(listen), threads, change)
}

/// The same as [`start_with`], for a listener that may have TLS.
///
/// # Errors
/// As [`start_with`].
pub fn start_at(
    listener: Listener,
    threads: Option<usize>,
    change: impl FnOnce(Endpoint) -> Endpoint,
) -> Result<(Running, EndpointHandle), Error> {
    let mut config = Config::new().with_listener(listener).with_secret_key_base(SECRET_KEY_BASE);
    if let Some(threads) = threads {
        config = config.with_threads(threads);
    }
    let polled = || MountOptions::new().with_longpoll(LongPollOptions::new()).with_sse();
    let any = || polled().with_check_origin(CheckOrigin::Any);
    let origin = |check_origin| polled().with_check_origin(check_origin);
    let short = LongPollOptions::new().with_window(Duration::from_millis(500)).with_max_age(Duration::from_secs(2));
    let listed = vec!["http://good.example".parse().expect("it is an origin")];
    let endpoint = Endpoint::new(config)
        // Like the recorded app, this socket selects no subprotocol for a client that offers a token.
        .socket_with::<UserSocket>("/socket", any().with_auth_token(false))
        .socket_with::<PlainSocket>("/origin_socket", origin(CheckOrigin::List(listed)))
        .socket_with::<PlainSocket>("/origin_true_socket", origin(CheckOrigin::Host("127.0.0.1".into())))
        .socket_with::<PlainSocket>(
            "/origin_conn_socket",
            MountOptions::new().with_check_origin(CheckOrigin::SameOrigin),
        )
        .socket_with::<UserSocket>(
            "/short_socket",
            any().with_timeout(Some(Duration::from_millis(1500))).with_longpoll(short),
        )
        .socket_with::<UserSocket>("/patient_socket", any().with_timeout(None))
        .socket_with::<AuthSocket>("/auth_socket", polled())
        .socket_with::<BearerSocket>("/bearer_socket", polled())
        .socket_with::<ExpiringSocket>("/expiring_socket", any())
        .socket_with::<RejectSocket>("/reject_socket", polled().with_error_handler(explain))
        // In `presence:lobby`, changes of presence are sent in batches, as by default. In other topics, each change is
        // sent separately, as in the recorded app.
        .with_presence("presence:lobby", PresenceOptions::new())
        .with_presence("presence:*", PresenceOptions::new().with_window(Duration::ZERO))
        .with_history("log:*", History::new().with_max_messages(1000).with_max_age(Duration::from_secs(60)))
        .with_server(echo::mount);
    let endpoint = change(endpoint);
    let handle = endpoint.handle();
    Ok((endpoint.start(admin::routes(handle.clone()).merge(echo::routes()))?, handle))
}

/// Builds the response to a refused connection, with the reason.
fn explain(refusal: &Refusal) -> Response<bytes::Bytes> {
    let (status, body) = match refusal.as_reason().as_deref() {
        Some("rate_limit") => (StatusCode::TOO_MANY_REQUESTS, "Too many requests".to_owned()),
        Some(why) => (StatusCode::UNAUTHORIZED, format!("denied: {why}")),
        None => (StatusCode::FORBIDDEN, String::new()),
    };
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    response
}
