//! WebSockets of a `Connection`, over HTTP/1.1 and HTTP/2: opening, refusal, reopening, and what happens to other
//! requests. A test named `cl_gn32_…` covers row GN32 of `conformance/protocols/rows`: `cargo xtask spec` looks for
//! this name.

use std::assert_matches;

use bytes::Bytes;
use http::Request;
use tokio::io::AsyncWriteExt as _;
use tokio::time::Instant;
use wingbeat_client::connection::{ConnectionOptions, Event, Protocol, RequestError, State};
use wingbeat_client::{
    ClientOptions, CloseCode, ConnectError, EndCause, InvalidRequest, Limits, Message, OwnedMessage, Received,
    ResponseError, Step, WebSocketOptions,
};

use super::dials::{Http2, answer, in_time, open, open_http2, open_with, status};
use crate::support::{Peer, read_request};

fn text(text: &str) -> OwnedMessage {
    OwnedMessage::Text(text.to_owned())
}

#[tokio::test(start_paused = true)]
async fn cl_gn32_gn34_an_upgraded_connection_carries_no_other_requests() {
    let (connection, mut events, mut dials) = open();
    let server = async {
        let mut stream = dials.accept().await;
        answer(&mut stream, "HTTP/1.1 204 No Content\r\n\r\n").await;
        let mut peer = Peer::accept(stream).await;
        peer.send_text("hello").await;
        assert!(matches!(peer.recv().await, Some(Received::Close(_))));
        drop(peer);
        answer(&mut dials.accept().await, "HTTP/1.1 204 No Content\r\n\r\n").await;
    };
    let client = async {
        connection.get("/").await.unwrap();
        let long = format!("/ws?token={}", "x".repeat(10_000));
        let mut socket = connection.websocket(&long, &WebSocketOptions::default()).await.unwrap();
        assert_eq!(connection.info().state, State::Taken);
        assert!(matches!(connection.get("/").await, Err(RequestError::Taken)));
        let second = connection.websocket("/ws", &WebSocketOptions::default()).await;
        assert_matches!(second, Err(ConnectError::Stream(RequestError::Taken)));
        assert_eq!(socket.recv().await, Some(text("hello")));
        socket.close(CloseCode::NORMAL, "");
        assert_eq!(socket.closed().await.cause, EndCause::Local);
        // A WebSocket over HTTP/1.1 uses up its connection. The next request opens a new one.
        assert!(matches!(events.recv().await, Some(Event::Up(Protocol::Http1))));
        assert!(matches!(events.recv().await, Some(Event::Down { killed, .. }) if killed.is_empty()));
        assert_eq!(connection.get("/").await.unwrap().status(), 204);
    };
    tokio::join!(server, client);
}

#[tokio::test(start_paused = true)]
async fn cl_gn32_a_refusal_has_a_body_and_the_connection_stays_open() {
    let refused = |opened: Result<_, ConnectError>| match opened {
        Err(ConnectError::Refused(response)) => (response.status().as_u16(), response.into_body()),
        other => panic!("expected a refusal, not {other:?}"),
    };
    let (connection, _events, mut dials) = open();
    let server = async {
        let mut stream = dials.accept().await;
        answer(&mut stream, "HTTP/1.1 403 Forbidden\r\nContent-Length: 6\r\n\r\nno way").await;
        answer(&mut stream, "HTTP/1.1 204 No Content\r\n\r\n").await;
        answer(&mut stream, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: upgrade\r\n\r\n")
            .await;
        assert_eq!(super::dials::read_to_end(&mut stream).await, b"");
    };
    let client = async {
        let options = WebSocketOptions::default();
        assert_eq!(refused(connection.websocket("/ws", &options).await), (403, Bytes::from("no way")));
        assert_eq!(connection.get("/").await.unwrap().status(), 204);
        let broken = connection.websocket("/ws", &options).await;
        assert_matches!(broken, Err(ConnectError::Response(ResponseError::Accept)));
    };
    tokio::join!(server, client);

    let (connection, _events, mut dials) = open_http2();
    let server = async {
        let mut http2 = dials.accept_http2().await;
        let mut body = http2.next().await.1.send_response(status(403), false).unwrap();
        body.send_data(Bytes::from("no way"), true).unwrap();
        http2
    };
    let options = WebSocketOptions::default();
    let (_http2, opened) = tokio::join!(server, connection.websocket("/ws", &options));
    assert_eq!(refused(opened), (403, Bytes::from("no way")));
    assert_eq!(connection.info().state, State::Up);
}

#[tokio::test(start_paused = true)]
async fn cl_gn21_gn33_no_websocket_is_requested_without_extended_connect() {
    let (connection, _events, mut dials) = open_http2();
    let server = async {
        let stream = dials.accept().await;
        Http2::accept(stream, &h2::server::Builder::new()).await
    };
    let options = WebSocketOptions::default();
    let (mut http2, refused) = tokio::join!(server, connection.websocket("/ws", &options));
    assert_matches!(refused, Err(ConnectError::Request(InvalidRequest::NoExtendedConnect)));
    let ((request, mut respond), exchange) = tokio::join!(http2.next(), async {
        connection.request(Request::get("/").body(Bytes::new()).unwrap()).await.unwrap()
    });
    assert_eq!(request.method(), "GET", "the first that it hears of");
    assert_eq!(connection.info().takes_websockets, Some(false));
    respond.send_response(status(200), true).unwrap();
    assert_eq!(exchange.response().await.unwrap().status(), 200);

    // A server that never sends its SETTINGS makes the handshake fail after a timeout.
    let (connection, _events, mut dials) = open_http2();
    let begin = Instant::now();
    let (_stream, refused) = tokio::join!(dials.accept(), connection.websocket("/ws", &options));
    assert_matches!(refused, Err(ConnectError::TimedOut { step: Step::Handshake, .. }));
    assert_eq!(begin.elapsed().as_secs(), 30);
}

#[tokio::test(start_paused = true)]
async fn cl_gn38_gn39_the_response_selects_the_subprotocol() {
    for (chosen, is_required, expected) in [
        (Some("b"), true, Ok(Some("b"))),
        (None, false, Ok(None)),
        (None, true, Err(ResponseError::NoSubprotocol)),
        (Some("c"), false, Err(ResponseError::Subprotocol)),
    ] {
        let (connection, _events, mut dials) = open_http2();
        let server = async {
            let mut http2 = dials.accept_http2().await;
            let (request, mut respond) = http2.next().await;
            assert_eq!(request.headers()["sec-websocket-protocol"], "a, b");
            let mut response = status(200);
            if let Some(chosen) = chosen {
                response.headers_mut().insert("sec-websocket-protocol", chosen.parse().unwrap());
            }
            (respond.send_response(response, false).unwrap(), http2)
        };
        let mut options = WebSocketOptions::default();
        options.request = ClientOptions::default().with_subprotocols(["a", "b"]).with_requires_subprotocol(is_required);
        let (_server, opened) = tokio::join!(server, connection.websocket("/ws", &options));
        match (opened, expected) {
            (Ok(socket), Ok(expected)) => assert_eq!(socket.subprotocol(), expected),
            (Err(ConnectError::Response(error)), Err(expected)) => assert_eq!(error, expected),
            (opened, expected) => panic!("{opened:?}, not {expected:?}"),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn cl_gn8_gn41_a_lost_websocket_reopens_and_can_resume() {
    let (connection, _events, mut dials) = open();
    let server = async {
        let mut peer = Peer::accept(dials.accept().await).await;
        peer.send_text("1").await;
        drop(peer);
        // The server is still starting, and refuses the first attempt to reopen the WebSocket.
        let mut stream = dials.accept().await;
        answer(&mut stream, "HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n").await;
        let mut peer = Peer::accept(stream).await;
        assert_eq!(peer.request.uri().path(), "/live");
        assert_eq!(peer.recv_text().await, "after 1006");
        peer.send_text("2").await;
        assert!(matches!(peer.recv().await, Some(Received::Close(_))));
    };
    let client = async {
        let options = WebSocketOptions::default();
        let mut socket = connection
            .keep_websocket("/live", options, |socket, lost| {
                socket.feed(Message::Text(&format!("after {}", lost.code))).unwrap();
            })
            .await
            .unwrap();
        assert_eq!(socket.recv().await, Some(text("1")));
        // Dropping the future does not cancel the attempt. The next call continues it.
        let second = loop {
            tokio::select! {
                biased;
                message = socket.recv() => break message,
                () = tokio::time::sleep(std::time::Duration::from_millis(50)) => {}
            }
        };
        assert_eq!(second, Some(text("2")));
        socket.close(CloseCode::NORMAL, "");
        assert_eq!(socket.recv().await, None);
        assert_eq!(socket.closed().unwrap().code, CloseCode::NORMAL);
        assert!(socket.error().is_none());
    };
    in_time(async { tokio::join!(server, client) }).await;
}

#[tokio::test(start_paused = true)]
async fn cl_gn22_gn45_gn46_each_websocket_has_options_and_limits_of_its_own() {
    let (connection, _events, mut dials) = open_http2();
    let mut narrow = WebSocketOptions::default().with_limits(Limits::DEFAULT.with_max_message_bytes(4));
    narrow.request.headers.insert("x-who", "narrow".parse().unwrap());
    let server = async {
        let mut http2 = dials.accept_http2().await;
        let mut sockets = Vec::new();
        for who in [Some("narrow"), None] {
            let (request, mut respond) = http2.next().await;
            assert_eq!(request.headers().get("x-who").map(|who| who.to_str().unwrap()), who);
            let mut output = respond.send_response(status(200), false).unwrap();
            output.send_data(Bytes::from_static(b"\x81\x05hello"), false).unwrap();
            sockets.push((request, output));
        }
        (sockets, http2)
    };
    let client = async {
        let narrow = connection.websocket("/", &narrow).await.unwrap();
        (narrow, connection.websocket("/", &WebSocketOptions::default()).await.unwrap())
    };
    let (_server, (mut narrow, mut wide)) = tokio::join!(server, client);
    assert_eq!(wide.recv().await, Some(text("hello")));
    assert_eq!(narrow.recv().await, None);
    assert_eq!(narrow.outcome().unwrap().code, CloseCode::TOO_BIG);
}

#[tokio::test(start_paused = true)]
async fn cl_gn35_gn36_gn43_frames_are_written_together_and_received_in_order() {
    let (connection, _events, mut dials) = open();
    let server = async {
        let mut peer = Peer::accept(dials.accept().await).await;
        for expected in ["one", "two"] {
            assert_eq!(peer.recv_text().await, expected);
        }
        assert!(matches!(peer.recv().await, Some(Received::Ping(payload)) if *payload == *b"ping"));
        // A message in two fragments with a Ping between them.
        peer.stream.write_all(b"\x01\x03hel\x89\x01p\x80\x02lo").await.unwrap();
        assert!(matches!(peer.recv().await, Some(Received::Pong(payload)) if *payload == *b"p"));
        assert!(matches!(peer.recv().await, Some(Received::Close(Some(frame))) if frame.reason() == "bye"));
    };
    let client = async {
        let mut socket = connection.websocket("/", &WebSocketOptions::default()).await.unwrap();
        // A WebSocket can be moved to another task.
        let sending = tokio::spawn(async move {
            socket.feed(Message::Text("one")).unwrap();
            socket.feed(Message::Text("two")).unwrap();
            socket.feed_ping(b"ping").unwrap();
            socket.flush().await.unwrap();
            socket
        });
        let mut socket = sending.await.unwrap();
        let mut received = Vec::new();
        while received.len() < 3 {
            assert!(socket.ready().await);
            while let Some(one) = socket.take_received() {
                received.push(one.into_owned());
            }
        }
        let [Received::Pong(pong), Received::Ping(ping), Received::Text(text)] = &received[..] else {
            panic!("{received:?}")
        };
        assert_eq!((&**pong, &**ping, &**text), (&b"ping"[..], &b"p"[..], "hello"));
        socket.close(CloseCode::NORMAL, "bye");
        assert!(socket.feed(Message::Text("late")).is_err());
        assert_eq!(socket.closed().await.code, CloseCode::NORMAL);
    };
    tokio::join!(server, client);
}

#[tokio::test(start_paused = true)]
async fn cl_gn8_a_permanent_refusal_ends_the_attempts_to_reopen() {
    let (connection, _events, mut dials) = open_with(ConnectionOptions::default());
    let server = async {
        drop(Peer::accept(dials.accept().await).await);
        let mut stream = dials.accept().await;
        let (request, _) = read_request(&mut stream).await;
        stream.write_all(b"HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n").await.unwrap();
        (request, stream)
    };
    let client = async {
        let options = WebSocketOptions::default();
        let mut socket = connection.keep_websocket("/live", options, |_, _| panic!("none was opened")).await.unwrap();
        assert_eq!((socket.recv().await, socket.recv().await), (None, None));
        assert_eq!(socket.error().unwrap().status().unwrap().as_u16(), 403);
    };
    tokio::join!(server, client);
}
