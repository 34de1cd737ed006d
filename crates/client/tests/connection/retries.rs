//! Delays and limits of reconnecting. The clock is paused, so it advances only when all tasks wait, and delays can be
//! measured exactly. A test named `cl_gn6_…` covers row GN6 of `conformance/protocols/rows`: `cargo xtask spec` looks
//! for this name.

use std::assert_matches;
use std::time::Duration;

use http::Request;
use tokio::time::Instant;
use wingbeat_client::connection::{ConnectionOptions, Event, Protocols, RequestError, Retry, State};
use wingbeat_client::{Backoff, ConnectError, WebSocketOptions};

use super::dials::{answer, open_with, status};

const OK: &str = "HTTP/1.1 204 No Content\r\n\r\n";

#[tokio::test(start_paused = true)]
async fn cl_gn6_delays_grow_and_the_last_failure_is_the_end() {
    let backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(60));
    let (connection, mut events, mut dials) =
        open_with(ConnectionOptions::default().with_retry(Retry::new(backoff, 4)));
    dials.next().await.refuse();
    for (shortest, longest) in [(0, 1), (1, 2), (2, 4), (4, 8)] {
        let since = Instant::now();
        let Some(Event::Failed { retry_in: Some(delay), .. }) = events.recv().await else { panic!("expected Failed") };
        let dial = dials.next().await;
        let waited = since.elapsed();
        assert!((Duration::from_secs(shortest)..=Duration::from_secs(longest)).contains(&delay), "{delay:?}");
        // tokio's timer has a resolution of one millisecond.
        assert!(waited >= delay && waited < delay + Duration::from_millis(2), "{waited:?}, not {delay:?}");
        dial.refuse();
    }
    assert!(matches!(events.recv().await, Some(Event::Failed { retry_in: None, .. })));
    assert!(events.recv().await.is_none());
    assert!(connection.closed().await.unwrap().to_string().contains("refused"));
    assert!(matches!(connection.get("/").await, Err(RequestError::Over(Some(_)))));
    assert_eq!(connection.info().state, State::Over);
}

#[tokio::test(start_paused = true)]
async fn cl_gn6_a_successful_connection_resets_the_counter() {
    let count = |failure: &wingbeat_client::connection::Failure<'_>| Some(Duration::from_secs(failure.attempt.into()));
    let retry = Retry::never().with_decision(count);
    let (connection, mut events, mut dials) = open_with(ConnectionOptions::default().with_retry(retry));
    dials.next().await.refuse();
    dials.next().await.refuse();
    // A connection that closes before it answered a request counts as a failure.
    drop(dials.accept().await);
    let mut stream = dials.accept().await;
    let (_, response) = tokio::join!(answer(&mut stream, OK), connection.get("/"));
    assert_eq!(response.unwrap().status(), 204);
    drop(stream);
    let _last = dials.next().await;
    let mut delays = Vec::new();
    while delays.len() < 4 {
        match events.recv().await.unwrap() {
            Event::Failed { retry_in, .. } | Event::Down { retry_in, .. } => delays.push(retry_in.unwrap().as_secs()),
            _ => {}
        }
    }
    assert_eq!(delays, [1, 2, 3, 1]);
}

#[tokio::test(start_paused = true)]
async fn cl_gn3_gn14_waiting_requests_have_a_timeout_and_a_limit() {
    let options = ConnectionOptions::default().with_max_waiting_requests(1);
    let (connection, _events, mut dials) = open_with(options);
    let _held = dials.next().await;
    let begin = Instant::now();
    let (first, second) = tokio::join!(connection.get("/"), connection.get("/"));
    assert_matches!(first, Err(RequestError::NotUp(..)));
    assert_matches!(second, Err(RequestError::TooManyWaiting(1, None)));
    assert_eq!(begin.elapsed().as_secs(), 30);
}

/// Applications write `Duration::MAX` for "never".
#[tokio::test(start_paused = true)]
async fn the_longest_timeout_never_ends() {
    for protocols in [Protocols::Http1, Protocols::Http2] {
        let mut options = ConnectionOptions::default().with_protocols(protocols);
        options = options.with_wait_timeout(Duration::MAX).with_response_timeout(Duration::MAX);
        options = options.with_body_timeout(Duration::MAX);
        let (connection, _events, mut dials) = open_with(options);
        let server = async {
            if protocols == Protocols::Http2 {
                let mut http2 = dials.accept_http2().await;
                for _ in 0..3 {
                    http2.next().await.1.send_response(status(403), true).unwrap();
                }
                return;
            }
            let mut stream = dials.accept().await;
            for _ in 0..3 {
                answer(&mut stream, "HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n").await;
            }
        };
        let client = async {
            assert_eq!(connection.get("/").await.unwrap().status(), 403);
            let options = WebSocketOptions::default().with_handshake_timeout(Duration::MAX);
            let refused = connection.websocket("/", &options).await.map(drop);
            assert_matches!(refused, Err(ConnectError::Refused(_)));
            let refused = connection.tunnel(Request::connect("test:80").body(()).unwrap()).await.map(drop);
            assert_matches!(refused, Err(ConnectError::Refused(_)));
        };
        tokio::join!(client, server);
    }
}

#[tokio::test(start_paused = true)]
async fn no_request_waits_forever_after_a_hook_panics() {
    let retry = Retry::never().with_decision(|_| panic!("on purpose"));
    let (connection, mut events, mut dials) = open_with(ConnectionOptions::default().with_retry(retry));
    let (asked, ()) = tokio::join!(connection.get("/"), async { dials.next().await.refuse() });
    assert_matches!(asked, Err(RequestError::Over(None)));
    assert!(events.recv().await.is_none());
}
