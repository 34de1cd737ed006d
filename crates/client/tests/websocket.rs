//! Tests of `WebSocket` on one connection: messages, closing, timeouts, and its use as a stream and sink. A test named
//! `cl_gn52_…` covers row GN52 of `conformance/protocols/rows`: `cargo xtask spec` looks for this name.

use std::assert_matches;
use std::sync::Mutex;
use std::time::Duration;

use crate::support::{Peer, listen};
use futures_util::{SinkExt as _, StreamExt as _};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};
use wingbeat_client::{
    ClientSendError, CloseCode, ConnectError, ConnectEvent, ConnectOptions, EndCause, Message, OwnedMessage,
    PingOptions, Progress, Received, Step, WebSocket, WebSocketOptions,
};

fn text(text: &str) -> OwnedMessage {
    OwnedMessage::Text(text.to_owned())
}

#[tokio::test]
async fn messages_go_both_ways_and_the_server_closes() {
    let (listener, url) = listen().await;
    let server = async {
        let mut peer = Peer::accept_on(&listener).await;
        assert_eq!(peer.recv_text().await, "hello");
        peer.send_text("one").await;
        peer.send_text("two").await;
        peer.close(4000, "enough").await;
        assert!(matches!(peer.recv().await, Some(Received::Close(Some(frame))) if frame.code().value() == 4000));
    };
    let client = async {
        let mut socket = WebSocket::connect(&url, &ConnectOptions::default()).await.unwrap();
        socket.send(Message::Text("hello")).await.unwrap();
        assert_eq!((socket.recv().await, socket.recv().await), (Some(text("one")), Some(text("two"))));
        assert_eq!(socket.recv().await, None);
        assert_eq!(socket.send(Message::Text("late")).await, Err(ClientSendError::Closed));
        let closed = socket.closed().await;
        assert_eq!((closed.code.value(), &*closed.reason, closed.cause), (4000, "enough", EndCause::Peer));
    };
    tokio::join!(server, client);
}

#[tokio::test]
async fn closing_waits_for_the_last_messages_of_the_server() {
    let (stream, other) = duplex(1 << 16);
    let server = async {
        let mut peer = Peer::accept(other).await;
        peer.send_text("last").await;
        assert!(matches!(peer.recv().await, Some(Received::Close(_))));
    };
    let client = async {
        let mut socket = WebSocket::open(stream, "ws://test", &WebSocketOptions::default()).await.unwrap();
        socket.close(CloseCode::NORMAL, "");
        assert_eq!(socket.recv().await, Some(text("last")));
        assert_eq!((socket.closed().await.code, socket.closed().await.cause), (CloseCode::NORMAL, EndCause::Local));
    };
    tokio::join!(server, client);
}

#[tokio::test(start_paused = true)]
async fn a_silent_server_gets_a_ping_and_is_then_disconnected() {
    let (stream, other) = duplex(1 << 16);
    let server = async {
        let mut peer = Peer::accept(other).await;
        // `Peer::recv` answers the first Ping automatically. The server reads nothing after it, so the second Ping gets
        // no answer.
        assert!(matches!(peer.recv().await, Some(Received::Ping(_))));
        peer
    };
    let client = async {
        let mut options = WebSocketOptions::default();
        options.keep_alive = Some(PingOptions::new(Duration::from_secs(10), Duration::from_secs(3)));
        let mut socket = WebSocket::open(stream, "ws://test", &options).await.unwrap();
        let begin = tokio::time::Instant::now();
        assert_eq!(socket.recv().await, None);
        (socket.outcome().unwrap().cause, socket.rtt(), begin.elapsed())
    };
    let (_peer, (cause, rtt, took)) = tokio::join!(server, client);
    assert_eq!(cause, EndCause::Silent);
    assert_eq!(rtt, Some(Duration::ZERO));
    assert_eq!(took.as_secs(), 10 + 10 + 3);
}

#[tokio::test(start_paused = true)]
async fn a_server_that_reads_nothing_is_disconnected() {
    let (stream, other) = duplex(1 << 10);
    let client = async {
        let options = WebSocketOptions::default().with_max_output_bytes(100_000);
        let mut socket = WebSocket::open(stream, "ws://test", &options).await.unwrap();
        let large = "x".repeat(60_000);
        socket.feed(Message::Text(&large)).unwrap();
        assert_eq!(socket.feed(Message::Text(&large)), Err(ClientSendError::Full));
        let begin = tokio::time::Instant::now();
        assert_eq!(socket.flush().await, Err(ClientSendError::Lost));
        assert_eq!((socket.outcome().unwrap().cause, begin.elapsed().as_secs()), (EndCause::Stalled, 300));
    };
    let (_peer, ()) = tokio::join!(Peer::accept(other), client);
}

/// Like TLS, the stream accepts the whole message, and then has to wait in its flush.
#[tokio::test(start_paused = true)]
async fn a_flush_that_had_to_wait_does_not_count_as_a_stall() {
    let (stream, other) = duplex(1 << 10);
    let options = WebSocketOptions::default().with_keep_alive(None);
    let server = async {
        let mut peer = Peer::accept(other).await;
        peer.recv_text().await;
        tokio::time::sleep(2 * options.write_timeout).await;
        peer.send_text("still there").await;
        peer
    };
    let client = async {
        let mut socket = WebSocket::open(tokio::io::BufWriter::new(stream), "ws://test", &options).await.unwrap();
        socket.send(Message::Text(&"x".repeat(4 << 10))).await.unwrap();
        assert_eq!(socket.recv().await, Some(OwnedMessage::Text("still there".into())), "{:?}", socket.outcome());
    };
    tokio::join!(server, client);
}

#[tokio::test]
async fn a_refusal_has_the_body_of_the_response() {
    for (answer, expected) in [
        ("HTTP/1.1 403 Forbidden\r\nContent-Length: 2\r\n\r\nno more", "no"),
        ("HTTP/1.1 403 Forbidden\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nno\r\n3\r\n, n\r\n0\r\n\r\n", "no, n"),
        ("HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n", ""),
    ] {
        let (stream, mut other) = duplex(1 << 16);
        let server = async {
            crate::support::read_request(&mut other).await;
            other.write_all(answer.as_bytes()).await.unwrap();
        };
        let options = WebSocketOptions::default();
        let ((), refused) = tokio::join!(server, WebSocket::open(stream, "ws://test", &options));
        let Err(ConnectError::Refused(response)) = refused else { panic!("{refused:?}") };
        assert_eq!((response.status().as_u16(), &response.body()[..]), (403, expected.as_bytes()));
    }
}

#[tokio::test(start_paused = true)]
async fn the_handshake_with_a_silent_server_times_out() {
    let (stream, _other) = duplex(1 << 16);
    let opened = WebSocket::open(stream, "ws://test", &WebSocketOptions::default()).await;
    assert_matches!(opened, Err(ConnectError::TimedOut { step: Step::Handshake, .. }));
}

#[tokio::test]
async fn dropping_a_websocket_sends_a_close() {
    let (stream, other) = duplex(1 << 16);
    let options = WebSocketOptions::default();
    let (mut peer, socket) = tokio::join!(Peer::accept(other), WebSocket::open(stream, "ws://test", &options));
    drop(socket.unwrap());
    assert!(matches!(peer.recv().await, Some(Received::Close(Some(frame))) if frame.code() == CloseCode::GOING_AWAY));
    assert_eq!(peer.stream.read(&mut [0]).await.unwrap(), 0);
}

#[tokio::test]
async fn an_observer_gets_each_step_and_the_request() {
    let (listener, url) = listen().await;
    let told = Mutex::new(Vec::new());
    let tell = |it: ConnectEvent<'_>| {
        let word = match it {
            ConnectEvent::Step(step) => step.to_string(),
            ConnectEvent::Request(request) => str::from_utf8(request).unwrap().lines().next().unwrap().to_owned(),
            it => panic!("{it:?}"),
        };
        told.lock().unwrap().push(word);
    };
    let options = ConnectOptions::default();
    let (_peer, socket) =
        tokio::join!(Peer::accept_on(&listener), WebSocket::connect_with_observer(&url, &options, &tell));
    socket.unwrap();
    let expected = ["looking up the host", "connecting", "the opening handshake", "GET /socket HTTP/1.1"];
    assert_eq!(told.into_inner().unwrap(), expected);
}

#[tokio::test]
async fn progress_says_when_all_output_is_written() {
    let (stream, other) = duplex(1 << 10);
    let large = "x".repeat(100_000);
    let server = async {
        let mut peer = Peer::accept(other).await;
        assert_eq!(peer.recv_text().await, large);
        peer.send_text("thanks").await;
        peer.close(1000, "").await;
        assert!(matches!(peer.recv().await, Some(Received::Close(_))));
    };
    let client = async {
        let mut socket = WebSocket::open(stream, "ws://test", &WebSocketOptions::default()).await.unwrap();
        socket.feed(Message::Text(&large)).unwrap();
        assert_eq!((socket.progress().await, socket.waiting_bytes()), (Progress::Written, 0));
        assert_eq!(socket.progress().await, Progress::Received);
        assert_eq!(socket.recv().await, Some(text("thanks")));
        assert_eq!(socket.recv().await, None);
        assert_eq!(socket.progress().await, Progress::Closed);
    };
    tokio::join!(server, client);
}

#[tokio::test]
async fn user_and_password_in_the_url_are_sent_and_not_shown() {
    let (listener, url) = listen().await;
    let url = url.replace("ws://", "ws://ann:secret@");
    let own = ConnectOptions::default()
        .with_header(http::header::AUTHORIZATION, "Bearer x".parse().unwrap())
        .with_header(http::header::USER_AGENT, "mine".parse().unwrap());
    let agent = concat!("wingbeat/", env!("CARGO_PKG_VERSION"));
    for (options, expected) in
        [(ConnectOptions::default(), ["Basic YW5uOnNlY3JldA==", agent]), (own, ["Bearer x", "mine"])]
    {
        let (peer, socket) = tokio::join!(Peer::accept_on(&listener), WebSocket::connect(&url, &options));
        socket.unwrap();
        let headers = peer.request.headers();
        assert_eq!(["authorization", "user-agent"].map(|name| headers[name].to_str().unwrap()), expected);
        assert_eq!(headers["host"], listener.local_addr().unwrap().to_string());
    }
    let target = wingbeat_client::callback::Target::from(url);
    assert!(!format!("{target:?}").contains("secret"), "{target:?}");
}

#[tokio::test(start_paused = true)]
async fn both_halves_of_a_split_socket_are_woken() {
    let (stream, other) = duplex(1000);
    let options = WebSocketOptions::default();
    let (mut peer, socket) = tokio::join!(Peer::accept(other), WebSocket::open(stream, "ws://test", &options));
    let (mut sink, mut stream) = socket.unwrap().split();
    let receiving = tokio::spawn(async move { (stream.next().await, stream) });
    tokio::task::yield_now().await;
    let large = OwnedMessage::Text("x".repeat(200_000));
    let sending = tokio::spawn(async move {
        sink.send(large).await?;
        sink.close().await
    });
    tokio::task::yield_now().await;
    // The sink registered its waker last. The stream must still be woken.
    peer.send_text("heard").await;
    let in_time = tokio::time::timeout(Duration::from_secs(1), receiving).await;
    let (received, mut stream) = in_time.expect("nobody wakes the stream").unwrap();
    assert_eq!(received, Some(text("heard")));
    let rest = tokio::spawn(async move { stream.next().await });
    assert_eq!(peer.recv_text().await.len(), 200_000);
    assert!(matches!(peer.recv().await, Some(Received::Close(Some(frame))) if frame.code() == CloseCode::NORMAL));
    drop(peer);
    assert_eq!((sending.await.unwrap(), rest.await.unwrap()), (Ok(()), None));
}

/// The server's URL. The next test sets this variable for a process that it starts, because environment variables are
/// shared by all tests of one process.
const URL: &str = "WINGBEAT_TEST_URL";

#[tokio::test]
async fn cl_gn52_the_proxy_may_come_from_the_environment() {
    if let Ok(url) = std::env::var(URL) {
        let options = ConnectOptions::default().with_proxy_from_environment(true);
        let mut socket = WebSocket::connect(&url, &options).await.unwrap();
        assert_eq!(socket.recv().await, Some(text("through")));
        return;
    }
    let (listener, _) = listen().await;
    let mut program = tokio::process::Command::new(std::env::current_exe().unwrap());
    let name = "websocket::cl_gn52_the_proxy_may_come_from_the_environment";
    program.args(["--exact", name]).env(URL, "ws://server.test/").env_remove("no_proxy").env_remove("NO_PROXY");
    program.env("http_proxy", format!("http://{}", listener.local_addr().unwrap())).kill_on_drop(true);
    let server = async {
        let mut stream = listener.accept().await.unwrap().0;
        let (request, _) = crate::support::read_request(&mut stream).await;
        assert_eq!(request.uri().to_string(), "server.test:80");
        stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
        let mut peer = Peer::accept(stream).await;
        peer.send_text("through").await;
        peer.recv().await;
    };
    let ((), output) = tokio::join!(server, program.output());
    let output = output.unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
}
