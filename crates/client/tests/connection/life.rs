//! The life cycle of a `Connection`: opening, losing and closing connections, and the events for each. A test named
//! `cl_gn1_…` covers row GN1 of `conformance/protocols/rows`: `cargo xtask spec` looks for this name.

use std::assert_matches;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use http::Request;
use tokio::io::AsyncReadExt as _;
use tokio::time::{Instant, timeout};
use wingbeat_client::connection::{
    Connection, ConnectionOptions, Event, InvalidOrigin, Lost, ObserverEvent, Part, Protocol, Protocols, RequestError,
    State,
};
use wingbeat_client::{CloseCode, ConnectError, DialOptions, Message, Received, Step, WebSocketOptions};

use super::dials::{answer, dials, open, open_http2, open_with, read_to_end, status};
use crate::support::{Log, Peer};

const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello";

#[tokio::test(start_paused = true)]
async fn cl_gn1_gn2_gn3_open_returns_at_once_and_requests_wait() {
    let refused = Connection::open("http://test/path", ConnectionOptions::default());
    assert_eq!(refused.unwrap_err(), InvalidOrigin::Path);

    let (connection, mut events, mut dials) = open();
    assert!(matches!(connection.info().state, State::Connecting(_)));
    let asked = tokio::spawn({
        let connection = connection.clone();
        async move { connection.get("/hello?x=1").await }
    });
    let dial = dials.next().await;
    assert_eq!(connection.info().state, State::Connecting(Step::Connect));
    let mut stream = dial.accept();
    let request = answer(&mut stream, OK).await;
    assert_eq!(
        (request.uri().to_string(), &request.headers()["host"]),
        ("/hello?x=1".to_owned(), &"test".parse().unwrap())
    );
    assert_eq!(asked.await.unwrap().unwrap().body(), "hello");
    assert!(matches!(events.recv().await, Some(Event::Up(Protocol::Http1))));
    let info = connection.info();
    assert_eq!((info.state, info.protocol, info.streams), (State::Up, Some(Protocol::Http1), 0));
}

#[cfg(unix)]
#[tokio::test]
async fn cl_gn1_a_unix_socket_is_called_localhost() {
    let folder = wingbeat_testkit::Folder::new("client");
    let path = folder.join("a.sock");
    let listener = tokio::net::UnixListener::bind(&path).unwrap();
    let options = ConnectionOptions::default().with_dial(DialOptions::default().with_unix_socket(&path));
    let (connection, _events) = Connection::open("http://localhost", options).unwrap();
    let server = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        let (request, _) = crate::support::read_request(&mut stream).await;
        tokio::io::AsyncWriteExt::write_all(&mut stream, OK.as_bytes()).await.unwrap();
        request
    };
    let (request, response) = tokio::join!(server, connection.get("/"));
    assert_eq!((&request.headers()["host"], response.unwrap().status().as_u16()), (&"localhost".parse().unwrap(), 200));
}

#[tokio::test(start_paused = true)]
async fn cl_gn4_dropping_the_last_handle_closes_the_websocket() {
    let (connection, _events, mut dials) = open();
    let server = async { Peer::accept(dials.accept().await).await };
    let options = WebSocketOptions::default();
    let (mut peer, socket) = tokio::join!(server, connection.websocket("/", &options));
    let mut socket = socket.unwrap();
    assert_eq!(connection.info().state, State::Taken);
    let other = connection.clone();
    drop(connection);
    peer.send_text("still there").await;
    assert!(socket.recv().await.is_some());
    drop(other);
    let (received, ended) = tokio::join!(peer.recv(), socket.recv());
    assert!(matches!(received, Some(Received::Close(Some(frame))) if frame.code() == CloseCode::GOING_AWAY));
    assert_eq!(ended, None);
}

#[tokio::test(start_paused = true)]
async fn cl_gn4_gn9_over_http2_running_requests_finish_before_goaway() {
    let (connection, mut events, mut dials) = open_http2();
    let server = async {
        let mut http2 = dials.accept_http2().await;
        (http2.next().await, http2)
    };
    let asking = connection.request(Request::get("/").body(Bytes::new()).unwrap());
    let (((_, mut respond), http2), exchange) = tokio::join!(server, asking);
    let mut exchange = exchange.unwrap();
    drop(connection);
    let mut body = respond.send_response(status(200), false).unwrap();
    assert!(matches!(exchange.recv().await, Ok(Some(Part::Head(_)))));
    body.send_data(Bytes::from_static(b"late"), true).unwrap();
    assert!(matches!(exchange.recv().await, Ok(Some(Part::Data(data))) if data == "late"));
    assert!(matches!(exchange.recv().await, Ok(None)));
    // `h2` reports a clean end only after GOAWAY with NO_ERROR.
    assert!(http2.ended.await.unwrap().is_ok());
    assert!(matches!(events.recv().await, Some(Event::Up(Protocol::Http2))));
    assert!(events.recv().await.is_none());
}

#[tokio::test(start_paused = true)]
async fn cl_gn9_gn44_requests_that_outlast_their_timeout_are_cancelled() {
    // A WebSocket that is neither used nor dropped.
    let (connection, _events, mut dials) = open();
    let server = async { Peer::accept(dials.accept().await).await };
    let options = WebSocketOptions::default();
    let (mut peer, socket) = tokio::join!(server, connection.websocket("/", &options));
    let mut socket = socket.unwrap();
    let begin = Instant::now();
    let mut rest = [0];
    let ended = timeout(Duration::from_secs(60), peer.stream.read(&mut rest));
    let ((), ended) = tokio::join!(connection.close(), ended);
    assert_eq!((ended.expect("it is cut").unwrap(), begin.elapsed().as_secs()), (0, 15));
    assert!(socket.send(Message::Text("late")).await.is_err());

    // An unanswered request, with each HTTP version.
    for protocol in [Protocols::Http1, Protocols::Http2] {
        let (connection, _events, mut dials) = open_with(ConnectionOptions::default().with_protocols(protocol));
        let asking = connection.request(Request::get("/").body(Bytes::new()).unwrap());
        let (mut stream, exchange) = tokio::join!(dials.accept(), asking);
        let _exchange = exchange.unwrap();
        let begin = Instant::now();
        tokio::join!(connection.close(), read_to_end(&mut stream));
        assert_eq!(begin.elapsed().as_secs(), 15, "{protocol:?}");
        let late = connection.get("/").await;
        assert_matches!(late, Err(RequestError::Over(None)));
        assert_eq!(connection.info().state, State::Over);
    }
}

#[tokio::test(start_paused = true)]
async fn cl_gn3_gn9_after_goaway_new_requests_use_the_next_connection() {
    let (connection, mut events, mut dials) = open_http2();
    let asking = connection.request(Request::get("/old").body(Bytes::new()).unwrap());
    let (mut old, exchange) = tokio::join!(dials.accept_http2(), asking);
    let (_, mut respond) = old.next().await;
    old.goaway.cancel();
    // The server answers a Ping after its GOAWAY, so the client has read the GOAWAY now.
    connection.ping().await.unwrap();
    let server = async {
        let mut new = dials.accept_http2().await;
        let (request, mut respond) = new.next().await;
        assert_eq!(request.uri().path(), "/new");
        respond.send_response(status(204), true).unwrap();
        new
    };
    let (_new, response) = tokio::join!(server, connection.get("/new"));
    assert_eq!(response.unwrap().status(), 204);
    assert!(matches!(events.recv().await, Some(Event::Up(_))));
    assert!(matches!(events.recv().await, Some(Event::Down { reason: Lost::GoAway, killed, .. }) if killed.is_empty()));
    respond.send_response(status(200), true).unwrap();
    assert_eq!(exchange.unwrap().response().await.unwrap().status(), 200);
    assert!(old.ended.await.unwrap().is_ok());
}

#[tokio::test(start_paused = true)]
async fn cl_gn7_a_loss_is_reported_with_the_streams_that_it_ended() {
    // With HTTP/1.1, `killed` in the `Down` event contains the WebSocket.
    let (connection, mut events, mut dials) = open();
    let server = async { Peer::accept(dials.accept().await).await };
    let options = WebSocketOptions::default();
    let (peer, socket) = tokio::join!(server, connection.websocket("/", &options));
    let mut socket = socket.unwrap();
    drop(peer);
    assert_eq!(socket.recv().await, None);
    assert!(matches!(events.recv().await, Some(Event::Up(_))));
    let Some(Event::Down { reason: Lost::WebSocket(closed), killed, retry_in: Some(_) }) = events.recv().await else {
        panic!("expected Down")
    };
    assert_eq!((closed.code, killed.len()), (CloseCode::ABNORMAL, 1));

    // With HTTP/2, `killed` in the `Down` event contains the open streams, but not the finished stream.
    let (connection, mut events, mut dials) = open_http2();
    let ask = || async {
        let request = Request::get("/").body(Bytes::new()).unwrap();
        connection.request(request).await.unwrap()
    };
    let (mut http2, first) = tokio::join!(dials.accept_http2(), ask());
    let (mut second, mut third) = (ask().await, ask().await);
    http2.next().await.1.send_response(status(204), true).unwrap();
    assert_eq!(first.response().await.unwrap().status(), 204);
    http2.vanish();
    for exchange in [&mut second, &mut third] {
        assert!(matches!(exchange.recv().await, Err(RequestError::Lost(_))));
    }
    let expected = vec![second.id(), third.id()];
    // Dropping the lost exchanges does not remove them from `killed`.
    drop((second, third));
    assert!(matches!(events.recv().await, Some(Event::Up(_))));
    assert!(
        matches!(events.recv().await, Some(Event::Down { reason: Lost::HungUp, killed, .. }) if killed == expected)
    );
}

#[tokio::test(start_paused = true)]
async fn cl_gn12_an_observer_gets_every_event() {
    let told: Arc<Mutex<Vec<String>>> = Arc::default();
    let observer = {
        let told = told.clone();
        move |event: &ObserverEvent<'_>| {
            let text = match event {
                ObserverEvent::Step(step) => format!("{step}"),
                ObserverEvent::Up(protocol) => format!("up {protocol:?}"),
                ObserverEvent::Request(_, request) => format!("{} {}", request.method(), request.uri()),
                ObserverEvent::Response(_, response) => format!("{}", response.status().as_u16()),
                ObserverEvent::Data(_, count) => format!("{count} bytes"),
                ObserverEvent::Frame(_, direction, frame) => {
                    let is_masked = frame.mask.is_some();
                    format!(
                        "{direction:?} {:?} {} {is_masked}",
                        frame.known_opcode().unwrap(),
                        frame.payload.escape_ascii()
                    )
                }
                ObserverEvent::WebSocketClosed(_, closed) => format!("{closed}"),
                ObserverEvent::End(_) => "end".to_owned(),
                ObserverEvent::Down(reason, killed) => format!("down, {} killed: {reason}", killed.len()),
                ObserverEvent::Over => "over".to_owned(),
                other => format!("{other:?}"),
            };
            told.lock().unwrap().push(text);
        }
    };
    let (connection, _events, mut dials) = open_with(ConnectionOptions::default().with_observer(observer));
    let server = async {
        let mut stream = dials.accept().await;
        answer(&mut stream, OK).await;
        let mut peer = Peer::accept(stream).await;
        assert_eq!(peer.recv_text().await, "hi");
        peer.close(1000, "").await;
        peer.recv().await;
    };
    let client = async {
        connection.get("/one").await.unwrap();
        let mut socket = connection.websocket("/two", &WebSocketOptions::default()).await.unwrap();
        socket.send(Message::Text("hi")).await.unwrap();
        assert_eq!(socket.recv().await, None);
        drop(socket);
        connection.close().await;
    };
    tokio::join!(server, client);
    let told = told.lock().unwrap().join("\n");
    let expected = "connecting\nup Http1\nGET /one\n200\n5 bytes\nend\nGET /two\n101\nSent Text hi true\n\
                    Received Close \\x03\\xe8 false\nSent Close \\x03\\xe8 true\nthe server closed with 1000\nend";
    assert!(told.starts_with(expected), "{told}");
    assert!(told.ends_with("over"), "{told}");
}

#[tokio::test(start_paused = true)]
async fn cl_gn14_every_step_ends_at_its_timeout() {
    let (dial, mut dials) = dials();
    let retry = wingbeat_client::connection::Retry::never();
    let options = ConnectionOptions::default().with_retry(retry);
    let begin = Instant::now();
    let (connection, _events) = Connection::open("http://test", options.clone().with_dial(dial.clone())).unwrap();
    let held = dials.next().await;
    let error = connection.closed().await.expect("a reason");
    assert!(matches!(*error, ConnectError::TimedOut { step: Step::Connect, .. }), "{error}");
    assert_eq!(begin.elapsed().as_secs(), 10);
    drop(held);

    let begin = Instant::now();
    let (connection, _events) = Connection::open("https://test", options.with_dial(dial)).unwrap();
    let _silent = dials.accept().await;
    let error = connection.closed().await.expect("a reason");
    assert!(matches!(*error, ConnectError::TimedOut { step: Step::Tls, .. }), "{error}");
    assert_eq!(begin.elapsed().as_secs(), 10);
}

#[tokio::test(start_paused = true)]
async fn cl_gn11_a_connection_can_be_followed_in_the_log() {
    let log = Log::default();
    let _guard = log.listen(tracing::Level::DEBUG);
    let (_connection, mut events, mut dials) = open();
    dials.next().await.refuse();
    drop(dials.accept().await);
    while !matches!(events.recv().await, Some(Event::Down { .. })) {}
    let log = log.text();
    let mut rest = &log[..];
    for expected in ["connecting host=\"test\"", "no connection", "refused", "connected", "the connection is lost"] {
        let Some((_, behind)) = rest.split_once(expected) else { panic!("{expected} is missing in {log:?}") };
        rest = behind;
    }
}
