//! `Ok` from `send`, `flush` or `close` means that the operating system has the bytes.

use std::time::Duration;

use futures_util::{SinkExt, StreamExt as _};
use tokio::io::AsyncWriteExt as _;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use wingbeat_client::callback::{Options, start};
use wingbeat_client::{ClientSendError, CloseCode, OwnedMessage, Received, WebSocketEvent};

use super::link::{Deaf, Link, Route};
use super::wire::Gauge;

const SECOND: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Path {
    Send,
    FeedAndFlush,
    SinkSend,
    SinkClose,
    SplitSend,
    SplitClose,
    /// The sink is flushed only after the reading half has written the message, or has failed to.
    SplitLateFlush,
    SplitLateClose,
    Callback,
    Persistent,
}

use Path::*;

const PATHS: [Path; 10] = [
    Send,
    FeedAndFlush,
    SinkSend,
    SinkClose,
    SplitSend,
    SplitClose,
    SplitLateFlush,
    SplitLateClose,
    Callback,
    Persistent,
];

/// The state of the link from second 1 on. The client sends in second 2.
#[derive(Clone, Copy, Debug, PartialEq)]
enum State {
    Open,
    /// The operating system accepts nothing for 3 s.
    Slow,
    /// The operating system accepts nothing any more.
    Blocked,
    /// Like `Blocked`, and 2 s later the connection is cut.
    BlockedThenCut,
    /// Like `Blocked`, and 2 s later the server sends a Close and ends its side.
    BlockedThenClosed,
    Cut,
}

const STATES: [State; 6] =
    [State::Open, State::Slow, State::Blocked, State::BlockedThenCut, State::BlockedThenClosed, State::Cut];

/// Sends `message` at the time `at`. Returns the result and the bytes that were written by then, and drops everything.
async fn send(
    path: Path,
    route: Route,
    message: OwnedMessage,
    at: Instant,
    gauge: &Gauge,
) -> Result<usize, ClientSendError> {
    let written = |()| gauge.read().written_bytes;
    if path == Callback {
        let handle = start(Deaf, route.target, Options::default()).await.unwrap();
        let _linked = handle.linked();
        sleep_until(at).await;
        return handle.send(message.as_message()).await.map(written);
    }
    if path == Persistent {
        let mut socket = route.persistent();
        assert!(matches!(socket.recv().await, Some(WebSocketEvent::Connected)));
        sleep_until(at).await;
        return socket.send(message.as_message()).await.map(written);
    }
    let (mut socket, _connection) = route.websocket().await;
    sleep_until(at).await;
    match path {
        Send => socket.send(message.as_message()).await.map(written),
        FeedAndFlush => {
            socket.feed(message.as_message())?;
            socket.flush().await.map(written)
        }
        SinkSend => SinkExt::send(&mut socket, message).await.map(written),
        SinkClose => {
            SinkExt::feed(&mut socket, message).await?;
            SinkExt::close(&mut socket).await.map(written)
        }
        _ => {
            let (mut sink, stream) = socket.split();
            // The sink half of a `split` buffers a message, and passes it to the WebSocket only when the half is polled
            // again.
            sink.feed(message).await?;
            std::future::poll_fn(|cx| sink.poll_ready_unpin(cx)).await?;
            let _reader: JoinSet<usize> = [stream.count()].into_iter().collect();
            if matches!(path, SplitLateFlush | SplitLateClose) {
                sleep(20 * SECOND).await;
            }
            if matches!(path, SplitSend | SplitLateFlush) { sink.flush().await } else { sink.close().await }
                .map(written)
        }
    }
}

/// Tests one combination of link, way of sending, state and size. Returns a description of the fault, if there is one.
async fn check(link: Link, path: Path, state: State, size: usize) -> Option<String> {
    let ((route, mut listener, gauge), begin) = (link.start(), Instant::now());
    let message = OwnedMessage::Binary(vec![7; size]);
    let server = async {
        let mut peer = listener.accept().await;
        sleep_until(begin + SECOND).await;
        gauge.read().written_bytes = 0;
        if !matches!(state, State::Open | State::Cut) {
            gauge.set_blocked(true);
            sleep(if state == State::Slow { 3 * SECOND } else { 2 * SECOND }).await;
        }
        match state {
            State::Cut | State::BlockedThenCut => {
                drop(listener);
                return false;
            }
            State::Slow => gauge.set_blocked(false),
            State::BlockedThenClosed => {
                peer.close(1000, "").await;
                peer.stream.shutdown().await.unwrap();
            }
            State::Open | State::Blocked => {}
        }
        matches!(timeout(400 * SECOND, peer.recv()).await, Ok(Some(Received::Binary(bytes))) if bytes.len() == size)
    };
    let client = timeout(400 * SECOND, send(path, route, message, begin + 2 * SECOND, &gauge));
    let (has_arrived, sent) = tokio::join!(server, client);
    let is_right = match (state, sent.as_ref()) {
        (State::Open | State::Slow, Ok(Ok(written))) => *written > size && has_arrived,
        (State::Open | State::Slow, _) => false,
        // A client that has noticed the cut refuses the message with another error.
        (State::Cut, Ok(Err(_))) => true,
        (_, result) => matches!(result, Ok(Err(ClientSendError::Lost))),
    };
    (!is_right).then(|| format!("{link:?} {path:?} {state:?} {size} bytes: {sent:?}, arrived: {has_arrived}"))
}

async fn check_link(link: Link) {
    let mut faults = Vec::new();
    for path in PATHS.into_iter().filter(|path| link.is_direct() || !matches!(path, Callback | Persistent)) {
        for state in STATES {
            // 1,000 bytes fit into every buffer between the client and the operating system; 200,000 bytes fit into
            // none.
            for size in [1_000, 200_000] {
                faults.extend(check(link, path, state, size).await);
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[tokio::test(start_paused = true)]
async fn ok_means_that_the_operating_system_has_the_bytes() {
    for link in [Link::Plain, Link::Buffered, Link::Http1] {
        check_link(link).await;
    }
}

#[tokio::test(start_paused = true)]
async fn ok_means_that_the_operating_system_has_the_bytes_over_http2() {
    check_link(Link::Http2).await;
}

async fn check_clean_close(link: Link) {
    for (client_begins, server_ends_its_side) in [(true, true), (false, true), (true, false), (false, false)] {
        let (route, mut listener, gauge) = link.start();
        let ((mut socket, connection), mut peer) = tokio::join!(route.websocket(), listener.accept());
        if client_begins {
            socket.close(CloseCode::NORMAL, "");
        } else {
            peer.close(1000, "").await;
        }
        let server = async {
            if !client_begins && server_ends_its_side {
                peer.stream.shutdown().await.unwrap();
            }
            assert!(matches!(peer.recv().await, Some(Received::Close(_))), "{link:?}");
            if server_ends_its_side {
                peer.stream.shutdown().await.unwrap();
            }
        };
        let client = async move { socket.closed().await.is_clean };
        let ((), is_clean) = tokio::join!(server, client);
        let is_shut_down = match listener.has_end_stream.take() {
            Some(has_end_stream) => has_end_stream.await.unwrap(),
            None => gauge.read().is_shut_down,
        };
        assert!(is_clean && is_shut_down, "{link:?} {client_begins} {server_ends_its_side}: {is_clean} {is_shut_down}");
        drop(connection);
    }
}

#[tokio::test(start_paused = true)]
async fn a_clean_close_shuts_the_stream_down() {
    for link in [Link::Plain, Link::Buffered, Link::Http1] {
        check_clean_close(link).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_clean_close_ends_a_stream_of_http2_without_a_reset() {
    check_clean_close(Link::Http2).await;
}

#[tokio::test(start_paused = true)]
async fn nothing_is_accepted_after_the_end() {
    let (route, mut listener, _) = Link::Plain.start();
    let ((mut socket, _), _) = tokio::join!(route.websocket(), async { drop(listener.accept().await) });
    assert_eq!(socket.recv().await, None);
    let message = OwnedMessage::Text("late".to_owned());
    assert_eq!(socket.feed(message.as_message()), Err(ClientSendError::Closed));
    assert_eq!(socket.feed_ping(b""), Err(ClientSendError::Closed));
    assert_eq!(SinkExt::feed(&mut socket, message).await, Err(ClientSendError::Closed));
}
