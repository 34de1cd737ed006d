//! For each kind of client and each state of its connection, `close` and the timeouts end the client at the expected
//! time.

use std::future::pending;
use std::time::Duration;

use futures_util::{SinkExt as _, StreamExt as _};
use tokio::io::AsyncWriteExt as _;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use wingbeat_client::callback::{Client, ClientContext, Disconnected, Next, Options, Target, spawn};
use wingbeat_client::{CloseCode, Message, Received, WebSocketEvent};

use super::link::{Deaf, Link, Listener, Route};
use super::wire::Gauge;
use crate::support::read_request;

const SECOND: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Whole,
    Split,
    Callback,
    Persistent,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum State {
    Dialing,
    Handshaking,
    /// The server has asked for a delay of one minute.
    WaitingToReconnect,
    /// The server answers a Close, and nothing else.
    Open,
    /// The server sends nothing.
    Silent,
    /// The operating system accepts nothing.
    Blocked,
    /// The server has sent a Close with 1012, and keeps its side open.
    ServerCloses,
    /// The same, and the operating system does not accept the answer.
    BlockedServerCloses,
}

/// Each row has a state and two times in seconds: when the client ends if it calls `close` after 1 s, and when it gives
/// up the connection or the attempt if it never calls `close`.
const TABLE: [(State, u64, u64); 7] = [
    (State::Dialing, 1, 10),
    (State::Handshaking, 1, 30),
    (State::WaitingToReconnect, 1, 0),
    (State::Open, 1, 300),
    (State::Silent, 1 + 300, 300),
    (State::Blocked, 1 + 300, 30 + 300),
    (State::ServerCloses, 5, 5),
];

/// Puts the client into `state`, and keeps it there.
async fn serve(state: State, mut listener: Listener, gauge: &Gauge) {
    match state {
        State::Dialing | State::Handshaking => {}
        State::WaitingToReconnect => {
            let mut stream = listener.next_stream().await;
            read_request(&mut stream).await;
            stream.write_all(b"HTTP/1.1 503 Later\r\nRetry-After: 60\r\nContent-Length: 0\r\n\r\n").await.unwrap();
        }
        State::Open | State::Silent | State::Blocked | State::ServerCloses | State::BlockedServerCloses => {
            let mut peer = listener.accept().await;
            sleep(SECOND / 10).await;
            match state {
                State::Blocked => gauge.set_blocked(true),
                State::ServerCloses => peer.close(1012, "").await,
                State::BlockedServerCloses => {
                    gauge.set_blocked(true);
                    peer.close(1012, "").await;
                }
                // Answer a Close within the first 2 s. The client sends nothing else that early: its first Ping comes
                // after 30 s.
                State::Open if matches!(timeout(2 * SECOND, peer.recv()).await, Ok(Some(Received::Close(_)))) => {
                    peer.stream.shutdown().await.unwrap();
                }
                _ => {}
            }
            pending::<()>().await;
        }
    }
    pending::<()>().await;
}

/// A callback client that ends with its first connection or attempt.
struct Quitter;

impl Client for Quitter {
    type Info = ();

    fn handle_message(&mut self, _: Message<'_>, _: &mut ClientContext<'_>) {}

    async fn handle_disconnect(&mut self, _: &Disconnected, _: &mut Target) -> Next {
        Next::Stop
    }
}

/// Runs a client, closes it at the time `at`, and returns when it has ended.
async fn close(kind: Kind, route: &Route, at: Instant) {
    match kind {
        Kind::Whole => {
            let (mut socket, _connection) = route.websocket().await;
            assert!(timeout_at(at, socket.recv()).await.is_err());
            socket.close(CloseCode::NORMAL, "");
            socket.closed().await;
        }
        Kind::Split => {
            let (socket, _connection) = route.websocket().await;
            let (mut sink, stream) = socket.split();
            let mut reader = tokio::spawn(stream.count());
            assert!(timeout_at(at, &mut reader).await.is_err());
            let _ = sink.close().await;
            reader.await.unwrap();
        }
        Kind::Callback => {
            let handle = spawn(Deaf, route.target.clone(), Options::default());
            let _linked = handle.linked();
            assert!(timeout_at(at, handle.ended()).await.is_err());
            handle.close(CloseCode::NORMAL, "");
            handle.ended().await;
        }
        Kind::Persistent => {
            let mut socket = route.persistent();
            assert!(timeout_at(at, async { while socket.recv().await.is_some() {} }).await.is_err());
            socket.close(CloseCode::NORMAL, "");
            while socket.recv().await.is_some() {}
        }
    }
}

/// Runs a client until it gives up its first connection or attempt.
async fn wait(kind: Kind, route: &Route) {
    match kind {
        Kind::Whole => {
            let (mut socket, _connection) = route.websocket().await;
            socket.closed().await;
        }
        Kind::Split => {
            let (socket, _connection) = route.websocket().await;
            let (_sink, stream) = socket.split();
            stream.count().await;
        }
        Kind::Callback => _ = spawn(Quitter, route.target.clone(), Options::default()).ended().await,
        Kind::Persistent => {
            let mut socket = route.persistent();
            while !matches!(socket.recv().await, Some(WebSocketEvent::Disconnected(_))) {}
        }
    }
}

/// Returns the second in which the client has ended, and whether it has connected only once.
async fn run(link: Link, state: State, client: impl AsyncFnOnce(&Route)) -> (u64, bool) {
    let ((mut route, listener, gauge), begin) = (link.start(), Instant::now());
    if state == State::Dialing {
        let dial = &mut route.target.options.dial;
        *dial = dial.clone().with_connector(pending::<std::io::Result<tokio::io::Empty>>);
    }
    tokio::select! {
        () = serve(state, listener, &gauge) => unreachable!(),
        _ = timeout(1000 * SECOND, client(&route)) => (begin.elapsed().as_secs(), gauge.read().dials <= 1),
    }
}

async fn check_link(link: Link) {
    let mut faults = Vec::new();
    for kind in [Kind::Whole, Kind::Split, Kind::Callback, Kind::Persistent] {
        for (state, with_close, without_close) in TABLE {
            // A `WebSocket` exists only after its handshake.
            let is_possible = match kind {
                Kind::Callback | Kind::Persistent => link.is_direct(),
                _ => !matches!(state, State::Dialing | State::Handshaking | State::WaitingToReconnect),
            };
            for (closes, second) in [(true, with_close), (false, without_close)].into_iter().filter(|_| is_possible) {
                // The Pings of HTTP/2 notice a blocked connection sooner.
                let second = if link == Link::Http2 && state == State::Blocked { 30 + 60 } else { second };
                let client = async |route: &Route| {
                    if closes { close(kind, route, Instant::now() + SECOND).await } else { wait(kind, route).await }
                };
                let ended = run(link, state, client).await;
                if ended != (second, true) {
                    faults.push(format!("{link:?} {kind:?} {state:?}, closes: {closes}: {ended:?}, not {second}"));
                }
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[tokio::test(start_paused = true)]
async fn close_and_timeouts_hold_in_every_state() {
    for link in [Link::Plain, Link::Buffered, Link::Http1] {
        check_link(link).await;
    }
}

#[tokio::test(start_paused = true)]
async fn close_and_timeouts_hold_in_every_state_over_http2() {
    check_link(Link::Http2).await;
}

/// The ways to end a client without waiting for a slow server.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Stop {
    Handle,
    Guard,
    /// `PersistentWebSocket::close` with 1001.
    Persistent,
}

/// Runs a client, and stops it after 2 s. If `closes_first`, it closes with 1000 a second earlier.
async fn stop(way: Stop, route: &Route, closes_first: bool) {
    if way == Stop::Persistent {
        let mut socket = route.persistent();
        for code in [closes_first.then_some(CloseCode::NORMAL), Some(CloseCode::GOING_AWAY)] {
            assert!(timeout(SECOND, async { while socket.recv().await.is_some() {} }).await.is_err());
            if let Some(code) = code {
                socket.close(code, "");
            }
        }
        while socket.recv().await.is_some() {}
        return;
    }
    let handle = spawn(Deaf, route.target.clone(), Options::default());
    sleep(SECOND).await;
    if closes_first {
        handle.close(CloseCode::NORMAL, "");
    }
    sleep(SECOND).await;
    if way == Stop::Handle {
        handle.stop();
    } else {
        drop(handle.linked());
    }
    handle.ended().await;
}

#[tokio::test(start_paused = true)]
async fn stop_and_a_dropped_guard_hold_in_every_state() {
    for (state, closes_first, second) in [
        (State::Dialing, false, 2),
        (State::Handshaking, false, 2),
        (State::WaitingToReconnect, false, 2),
        (State::Open, false, 2),
        (State::Silent, false, 2 + 5),
        (State::Silent, true, 1 + 5),
        (State::Blocked, false, 2 + 15),
        (State::Blocked, true, 1 + 15),
        (State::ServerCloses, false, 5),
        (State::ServerCloses, true, 5),
        (State::BlockedServerCloses, false, 15),
        (State::BlockedServerCloses, true, 15),
    ] {
        for link in [Link::Plain, Link::Buffered] {
            for way in [Stop::Handle, Stop::Guard, Stop::Persistent] {
                let ended = run(link, state, async |route| stop(way, route, closes_first).await).await;
                assert_eq!(ended, (second, true), "{link:?} {way:?} {state:?}, closes first: {closes_first}");
            }
        }
    }
}
