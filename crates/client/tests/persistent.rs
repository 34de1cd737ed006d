//! Tests of `PersistentWebSocket`. The folder `tables` tests its timeouts and its `close`, and `reconnecting.rs` tests
//! its delays.

use std::assert_matches;
use std::future::pending;
use std::time::Duration;

use futures_util::FutureExt as _;
use http::header::AUTHORIZATION;
use tokio::time::{Instant, sleep};
use wingbeat_client::{
    Backoff, ClientSendError, CloseCode, ConnectOptions, EndCause, Message, PersistentWebSocket, Reason, Received,
    Target, WebSocketEvent,
};

use crate::connection::dials::{Dials, answer, dials};
use crate::support::Peer;

/// A client whose token is the number of its attempt. Its function for the URL and the token fails for attempt 2, and
/// hangs for attempt 3.
fn client() -> (PersistentWebSocket, Dials) {
    let ((dial, dials), mut attempts) = (dials(), 0_u32);
    let socket = PersistentWebSocket::new(move || {
        attempts += 1;
        let options = ConnectOptions::default().with_dial(dial.clone()).with_header(AUTHORIZATION, attempts.into());
        async move {
            sleep(Duration::from_millis(100)).await;
            match attempts {
                2 => Err("no token".into()),
                3 => pending().await,
                _ => Ok(Target::new(format!("ws://server.test/{attempts}"), options)),
            }
        }
    });
    (socket.with_target_timeout(Duration::from_secs(3)), dials)
}

/// Accepts attempts 1 and 7, and refuses those between.
async fn serve(mut dials: Dials) {
    for (attempt, refusals) in [("1", &[][..]), ("7", &[404, 503, 401])] {
        for status in refusals {
            answer(&mut dials.accept().await, &format!("HTTP/1.1 {status} No\r\nContent-Length: 0\r\n\r\n")).await;
        }
        let mut peer = Peer::accept(dials.accept().await).await;
        assert_eq!(peer.request.headers()[AUTHORIZATION], attempt);
        assert_eq!(peer.request.uri().path(), format!("/{attempt}"));
        peer.send_text(attempt).await;
        assert_eq!(peer.recv_text().await, "subscribe");
        peer.close(1000, "").await;
    }
}

#[tokio::test(start_paused = true)]
async fn it_goes_on_after_every_failure_and_loses_nothing_if_recv_is_cancelled() {
    for is_cancelled in [false, true] {
        let (mut socket, dials) = client();
        let read = async {
            let mut events = Vec::new();
            let begin = Instant::now();
            while events.len() < 11 && begin.elapsed().as_secs() < 100 {
                let event = if is_cancelled { socket.recv().now_or_never() } else { Some(socket.recv().await) };
                match event.map(Option::unwrap) {
                    None => sleep(Duration::from_millis(10)).await,
                    Some(WebSocketEvent::Connected) => {
                        socket.send(Message::Text("subscribe")).await.unwrap();
                        events.push("connected".to_owned());
                    }
                    Some(WebSocketEvent::Message(message)) => events.push(format!("{message:?}")),
                    Some(WebSocketEvent::Disconnected(reason)) => events.push(reason.to_string()),
                }
            }
            let expected = [
                "connected",
                r#"Text("1")"#,
                "the server closed with 1000",
                "the function for the target failed: no token",
                "the function for the target failed: it took longer than 3s",
                "the server answered 404 Not Found",
                "the server answered 503 Service Unavailable",
                "the server answered 401 Unauthorized",
                "connected",
                r#"Text("7")"#,
                "the server closed with 1000",
            ];
            assert_eq!(events, expected);
        };
        tokio::join!(serve(dials), read);
    }
}

#[tokio::test(start_paused = true)]
async fn send_says_whether_another_connection_will_follow() {
    let (socket, mut dials) = client();
    let (mut socket, hello) = (socket.with_backoff(Backoff::new(Duration::MAX, Duration::MAX)), Message::Text("hello"));
    assert_eq!(socket.send(hello).await, Err(ClientSendError::Opening));
    tokio::join!(socket.recv(), async { drop(Peer::accept(dials.accept().await).await) });
    assert_eq!(socket.send(hello).await, Err(ClientSendError::Lost));
    let early = socket.send(hello).await;
    let Some(WebSocketEvent::Disconnected(cause)) = socket.recv().await else { panic!("expected the end") };
    assert_eq!(early, Err(ClientSendError::Disconnected(Box::new(cause))));
    assert_eq!(socket.send(hello).await, early);
    assert!(tokio::time::timeout(Duration::from_secs(60), socket.recv()).await.is_err(), "it keeps its delay");
    socket.close(CloseCode::NORMAL, "");
    assert_eq!(socket.send(hello).await, Err(ClientSendError::Closed));
    assert!(socket.recv().await.is_none());
}

/// A client whose delays begin at 1 s, and have no upper limit that the tests reach.
fn plain_client() -> (PersistentWebSocket, Dials) {
    let (dial, dials) = dials();
    let target = Target::new("ws://server.test", ConnectOptions::default().with_dial(dial));
    let socket = PersistentWebSocket::new(move || std::future::ready(Ok(target.clone())));
    (socket.with_backoff(Backoff::new(Duration::from_secs(1), Duration::from_secs(1000))), dials)
}

async fn connect(socket: &mut PersistentWebSocket, dials: &mut Dials) -> Peer<tokio::io::DuplexStream> {
    let (event, peer) = tokio::join!(socket.recv(), async { Peer::accept(dials.accept().await).await });
    assert_matches!(event, Some(WebSocketEvent::Connected));
    peer
}

#[tokio::test(start_paused = true)]
async fn reconnect_drops_the_connection_at_once_and_the_delays_keep_growing() {
    let ((mut socket, mut dials), code) = (plain_client(), CloseCode::new(4000).unwrap());
    let mut peer = connect(&mut socket, &mut dials).await;
    // The last connection lasts long enough to restart the delays.
    for (lasts, delays) in [(0, 0..=1), (0, 1..=2), (0, 2..=4), (0, 4..=8), (6, 0..=1)] {
        sleep(Duration::from_secs(lasts)).await;
        // The client keeps the first message while it sends, and has not read the second.
        peer.send_text("stale").await;
        socket.send(Message::Text("heartbeat")).await.unwrap();
        peer.send_text("stale").await;
        socket.reconnect(code, "no answer");
        socket.reconnect(CloseCode::NORMAL, "twice");
        assert_eq!(socket.send(Message::Text("late")).await, Err(ClientSendError::Opening));
        let event = socket.recv().now_or_never();
        let Some(Some(WebSocketEvent::Disconnected(Reason::Closed(end)))) = event else { panic!("{event:?}") };
        assert_eq!((end.cause, end.sent), (EndCause::Local, Some(code)));

        assert_eq!(peer.recv_text().await, "heartbeat");
        let Some(Received::Close(Some(frame))) = peer.recv().await else { panic!("expected a Close") };
        assert_eq!((frame.code(), frame.reason()), (code, "no answer"));
        let begin = Instant::now();
        peer = connect(&mut socket, &mut dials).await;
        assert!(delays.contains(&begin.elapsed().as_secs()), "{:?} is not in {delays:?}", begin.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn reconnect_spares_the_next_connection_and_the_closing_handshake() {
    let (mut socket, mut dials) = plain_client();
    drop(connect(&mut socket, &mut dials).await);
    assert!(matches!(socket.recv().await, Some(WebSocketEvent::Disconnected(_))));
    socket.reconnect(CloseCode::GOING_AWAY, "during the delay");
    let mut peer = tokio::select! {
        biased;
        peer = async { Peer::accept(dials.accept().await).await } => peer,
        event = socket.recv() => panic!("{event:?}"),
    };
    socket.reconnect(CloseCode::GOING_AWAY, "after the server has accepted");
    assert!(matches!(socket.recv().await, Some(WebSocketEvent::Connected)));

    peer.send_text("last").await;
    socket.close(CloseCode::NORMAL, "");
    socket.reconnect(CloseCode::GOING_AWAY, "while it closes");
    assert!(matches!(socket.recv().await, Some(WebSocketEvent::Message(_))));
}

#[tokio::test(start_paused = true)]
async fn reconnect_discards_unwritten_output() {
    let (mut socket, mut dials) = plain_client();
    let mut old = connect(&mut socket, &mut dials).await;
    assert!(socket.send(Message::Binary(&vec![0; 4 << 20])).now_or_never().is_none());
    socket.reconnect(CloseCode::GOING_AWAY, "");
    assert!(matches!(socket.recv().await, Some(WebSocketEvent::Disconnected(Reason::Closed(end))) if !end.is_clean));
    assert_eq!(old.recv().await, None);
    let mut new = connect(&mut socket, &mut dials).await;
    socket.send(Message::Text("first")).await.unwrap();
    assert_eq!(new.recv_text().await, "first");
}
