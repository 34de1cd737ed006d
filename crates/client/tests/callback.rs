//! Tests of the callback client against a server that the test plays. A test named `cl_wx3_…` covers row WX3 of
//! `conformance/protocols/rows`: `cargo xtask spec` looks for this name.

use std::sync::Mutex;
use std::time::Duration;

use crate::support::{Log, Peer, listen, read_request, refuse};
use futures_util::FutureExt as _;
use http::header::{AUTHORIZATION, HOST};
use http::{HeaderValue, Response};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use wingbeat_client::callback::{
    Client, ClientContext, Disconnected, End, Handle, Next, Options, Reason, Target, spawn, start,
};
use wingbeat_client::{
    Backoff, ClientSendError, CloseCode, ConnectError, ConnectOptions, EndCause, Limits, Message, OwnedMessage,
    PingOptions, Received,
};
use wingbeat_testkit::hold_clock;

/// The callbacks of a client, as the test sees them.
#[derive(Clone, Debug, PartialEq)]
enum Callback {
    Connect(u16),
    Message(OwnedMessage),
    Ping(Vec<u8>),
    Pong(Vec<u8>),
    Info(u32),
    Disconnect(u32, String),
    Terminate(String),
}

type Act = fn(&Callback, &mut ClientContext<'_>);
type Decide = fn(&Disconnected, &mut Target) -> Next;

/// Reports each callback to the test and runs the test's reactions.
struct Reporter {
    callbacks: mpsc::UnboundedSender<Callback>,
    act: Act,
    decide: Decide,
}

impl Reporter {
    fn report(&self, callback: Callback, cx: &mut ClientContext<'_>) {
        (self.act)(&callback, cx);
        let _ = self.callbacks.send(callback);
    }
}

impl Client for Reporter {
    type Info = u32;

    fn handle_connect(&mut self, response: &Response<()>, cx: &mut ClientContext<'_>) {
        self.report(Callback::Connect(response.status().as_u16()), cx);
    }

    fn handle_message(&mut self, message: Message<'_>, cx: &mut ClientContext<'_>) {
        self.report(Callback::Message(message.into()), cx);
    }

    fn handle_ping(&mut self, payload: &[u8], cx: &mut ClientContext<'_>) {
        self.report(Callback::Ping(payload.to_vec()), cx);
    }

    fn handle_pong(&mut self, payload: &[u8], cx: &mut ClientContext<'_>) {
        self.report(Callback::Pong(payload.to_vec()), cx);
    }

    fn handle_info(&mut self, info: u32, cx: &mut ClientContext<'_>) {
        self.report(Callback::Info(info), cx);
    }

    async fn handle_disconnect(&mut self, disconnected: &Disconnected, target: &mut Target) -> Next {
        let _ = self.callbacks.send(Callback::Disconnect(disconnected.attempt, disconnected.reason.to_string()));
        (self.decide)(disconnected, target)
    }

    fn terminate(&mut self, end: &End) {
        let _ = self.callbacks.send(Callback::Terminate(end.to_string()));
    }
}

fn reporter(act: Act, decide: Decide) -> (Reporter, mpsc::UnboundedReceiver<Callback>) {
    let (sender, callbacks) = mpsc::unbounded_channel();
    (Reporter { callbacks: sender, act, decide }, callbacks)
}

/// A client that sends nothing and reconnects as [`Disconnected::advice`] recommends.
fn quiet() -> (Reporter, mpsc::UnboundedReceiver<Callback>) {
    reporter(|_, _| {}, |disconnected, _| disconnected.advice())
}

fn text(text: &str) -> OwnedMessage {
    OwnedMessage::Text(text.to_owned())
}

/// Options for reconnecting without a delay.
fn at_once() -> Options {
    Options::default().with_backoff(Backoff::new(Duration::ZERO, Duration::ZERO))
}

/// Starts a client and accepts its connection. The caller must keep the returned listener: otherwise another test could
/// get the port, and the client could reconnect to that test.
async fn connected(
    act: Act,
    decide: Decide,
) -> (Handle<u32>, Peer<TcpStream>, mpsc::UnboundedReceiver<Callback>, TcpListener) {
    let (listener, url) = listen().await;
    let (client, mut callbacks) = reporter(act, decide);
    let (peer, handle) = tokio::join!(Peer::accept_on(&listener), start(client, url, at_once()));
    assert_eq!(callbacks.recv().await, Some(Callback::Connect(101)));
    (handle.unwrap(), peer, callbacks, listener)
}

#[tokio::test]
async fn cl_wx1_wx2_start_waits_for_the_connection_or_returns_the_error() {
    let (client, mut callbacks) = quiet();
    let (_socket, url) = refuse();
    let end = start(client, url, at_once()).await.unwrap_err();
    assert!(matches!(end.connect_error(), Some(ConnectError::Io { .. })), "{end:?}");
    assert!(matches!(callbacks.recv().await, Some(Callback::Terminate(_))), "nobody was asked about coming back");

    let (handle, mut peer, mut callbacks, _listener) =
        connected(|_, _| {}, |disconnected, _| disconnected.advice()).await;
    // The client keeps running without a handle, and stops when the `Linked` is dropped.
    let linked = handle.linked();
    drop(handle);
    peer.send_text("still there?").await;
    assert_eq!(callbacks.recv().await, Some(Callback::Message(text("still there?"))));
    drop(linked);
    assert!(matches!(peer.recv().await, Some(Received::Close(Some(frame))) if frame.code() == CloseCode::GOING_AWAY));
    drop(peer);
    assert!(matches!(callbacks.recv().await, Some(Callback::Terminate(_))), "nobody was asked about coming back");
}

/// The runtime is not running while the client's command queue fills up. The `Linked` is then dropped outside of any
/// runtime, and must still stop the client.
#[test]
fn a_client_is_stopped_from_a_thread_without_a_runtime() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let (handle, mut peer, _callbacks, _listener) =
        runtime.block_on(connected(|_, _| {}, |disconnected, _| disconnected.retry()));
    for _ in 0..1000 {
        assert_eq!(handle.ping(b"").now_or_never(), None);
    }
    drop(handle.linked());
    runtime.block_on(async {
        let closed = loop {
            match peer.recv().await {
                Some(Received::Ping(_)) => {}
                other => break other,
            }
        };
        assert!(matches!(closed, Some(Received::Close(Some(frame))) if frame.code() == CloseCode::GOING_AWAY));
        drop(peer);
        handle.ended().await;
    });
}

#[tokio::test]
async fn cl_wx3_send_returns_when_the_message_is_written_or_why_it_is_not() {
    let (handle, mut peer, mut callbacks, listener) =
        connected(|_, _| {}, |disconnected, _| disconnected.retry()).await;
    handle.send(Message::Text("one")).await.unwrap();
    handle.send_all([text("two"), OwnedMessage::Binary(vec![3])]).await.unwrap();
    assert_eq!((peer.recv_text().await, peer.recv_text().await), ("one".to_owned(), "two".to_owned()));
    assert_eq!(peer.recv().await, Some(Received::Binary(vec![3].into())));
    assert_eq!(handle.ping(&[0; 126]).await, Err(ClientSendError::ControlTooLong));
    handle.close(CloseCode::NORMAL, "");
    assert!(matches!(peer.recv().await, Some(Received::Close(_))));
    // The server has not closed the TCP connection yet.
    assert_eq!(handle.send(Message::Text("late")).await, Err(ClientSendError::Closed));
    drop(peer);
    assert!(matches!(callbacks.recv().await, Some(Callback::Disconnect(1, _))));
    // The next connection: its handshake is not finished.
    let (mut silent, _) = listener.accept().await.unwrap();
    read_request(&mut silent).await;
    assert_eq!(handle.send(Message::Text("early")).await, Err(ClientSendError::Opening));
    handle.stop();
    handle.ended().await;
    assert_eq!(handle.send(Message::Text("nobody")).await, Err(ClientSendError::Closed));
    assert_eq!(handle.info(1), Err(ClientSendError::Closed));
}

#[tokio::test]
async fn cl_wx3_a_message_is_lost_if_the_connection_ends_while_it_is_written() {
    let (handle, peer, _callbacks, _listener) = connected(|_, _| {}, |_, _| Next::Stop).await;
    let large = "x".repeat(15 << 20);
    let sending = tokio::spawn({
        let handle = handle.clone();
        async move { handle.send(Message::Text(&large)).await }
    });
    // The server received a part of the message and never reads the rest.
    peer.stream.readable().await.unwrap();
    drop(peer);
    assert_eq!(sending.await.unwrap(), Err(ClientSendError::Lost));
}

/// The handle of the client in the next test. Its callback has no other way to get it.
static OWN: Mutex<Option<Handle<u32>>> = Mutex::new(None);

#[tokio::test]
async fn cl_wx3_a_callback_cannot_wait_for_its_own_client() {
    let act: Act = |callback, _| {
        if matches!(callback, Callback::Info(1)) {
            let own = OWN.lock().unwrap().take().unwrap();
            let sent = own.send(Message::Text("me")).now_or_never();
            assert_eq!(sent, Some(Err(ClientSendError::CallingSelf)));
        }
    };
    let (handle, _peer, mut callbacks, _listener) = connected(act, |disconnected, _| disconnected.advice()).await;
    *OWN.lock().unwrap() = Some(handle.clone());
    handle.info(1).unwrap();
    assert_eq!(callbacks.recv().await, Some(Callback::Info(1)));
}

#[tokio::test]
async fn cl_wx4_wx20_infos_wait_for_a_connection_within_their_limit_and_keep_their_order() {
    let (listener, url) = listen().await;
    let (client, mut callbacks) = quiet();
    let handle = spawn(client, url, at_once().with_max_waiting_infos(3));
    for info in 1..=3 {
        handle.info(info).unwrap();
    }
    assert_eq!(handle.info(4), Err(ClientSendError::Full));
    let mut peer = Peer::accept_on(&listener).await;
    for expected in [Callback::Connect(101), Callback::Info(1), Callback::Info(2), Callback::Info(3)] {
        assert_eq!(callbacks.recv().await, Some(expected));
    }
    // The server closes the connection, so that info 5 arrives between two connections.
    peer.close(1001, "").await;
    drop(peer);
    assert!(matches!(callbacks.recv().await, Some(Callback::Disconnect(1, _))));
    handle.info(5).unwrap();
    let _peer = Peer::accept_on(&listener).await;
    assert_eq!(
        (callbacks.recv().await, callbacks.recv().await),
        (Some(Callback::Connect(101)), Some(Callback::Info(5)))
    );
}

#[tokio::test]
async fn cl_wx8_spawn_does_not_wait_and_reports_the_first_failure() {
    let (client, mut callbacks) = reporter(|_, _| {}, |_, _| Next::Stop);
    let (_socket, url) = refuse();
    let handle = spawn(client, url, at_once());
    assert!(!handle.has_ended());
    assert!(matches!(callbacks.recv().await, Some(Callback::Disconnect(1, _))));
    assert!(matches!(handle.ended().await, End::Stopped(Reason::Failed(_))));
}

#[tokio::test]
async fn cl_wx9_the_first_attempts_may_be_retried_too() {
    let (listener, url) = listen().await;
    let (client, mut callbacks) = reporter(|_, _| {}, |disconnected, _| disconnected.retry());
    let server = async {
        for _ in 0..2 {
            drop(listener.accept().await.unwrap());
        }
        Peer::accept_on(&listener).await
    };
    let _handle = spawn(client, url, at_once());
    let _peer = server.await;
    assert!(matches!(callbacks.recv().await, Some(Callback::Disconnect(1, _))));
    assert!(matches!(callbacks.recv().await, Some(Callback::Disconnect(2, _))));
    assert_eq!(callbacks.recv().await, Some(Callback::Connect(101)));
}

#[tokio::test]
async fn cl_wx11_a_connection_can_be_followed_in_the_log() {
    let log = Log::default();
    let _guard = log.listen(tracing::Level::TRACE);
    let (handle, mut peer, mut callbacks, _listener) =
        connected(|_, _| {}, |disconnected, _| disconnected.advice()).await;
    handle.send(Message::Text("a secret")).await.unwrap();
    peer.recv_text().await;
    peer.send_text("another").await;
    callbacks.recv().await;
    peer.close(1001, "").await;
    drop(peer);
    assert!(matches!(callbacks.recv().await, Some(Callback::Disconnect(..))));
    handle.stop();
    handle.ended().await;
    let log = log.text();
    let mut rest = &log[..];
    for expected in ["connecting", "is open", "sent", "received", "\"close\"", "has ended", "no connection"] {
        let Some((_, behind)) = rest.split_once(expected) else { panic!("{expected} is missing in {log:?}") };
        rest = behind;
    }
    assert!(!log.contains("secret"), "what is said is nobody's business");
}

#[tokio::test]
async fn cl_wx12_wx30_headers_arrive_and_host_has_its_port() {
    let (listener, url) = listen().await;
    let options = ConnectOptions::default().with_header(AUTHORIZATION, HeaderValue::from_static("Bearer x"));
    let target = Target::new(url, options);
    let (peer, _handle) = tokio::join!(Peer::accept_on(&listener), start(quiet().0, target, at_once()));
    let headers = peer.request.headers();
    assert_eq!(headers[AUTHORIZATION], "Bearer x");
    assert_eq!(headers[HOST], listener.local_addr().unwrap().to_string());
    // The `http` crate rejects line breaks, so no header can be injected.
    assert!(HeaderValue::from_str("x\r\nEvil: yes").is_err());
}

#[tokio::test]
async fn cl_wx18_wx19_every_callback_may_answer_or_close() {
    let act: Act = |callback, cx| match callback {
        Callback::Connect(_) => cx.send(Message::Text("first")).unwrap(),
        Callback::Message(OwnedMessage::Text(text)) => cx.send(Message::Text(&text.to_uppercase())).unwrap(),
        Callback::Info(1) => cx.ping(b"from info").unwrap(),
        Callback::Pong(_) => cx.close(CloseCode::new(4001).unwrap(), "a pong"),
        _ => {}
    };
    let (handle, mut peer, _callbacks, _listener) = connected(act, |disconnected, _| disconnected.advice()).await;
    assert_eq!(peer.recv_text().await, "first");
    // Three fragments that split a character, with a Ping between them.
    let frames = [&b"\x01\x02a\xC3"[..], b"\x89\x01!", b"\x00\x01\xA9", b"\x80\x01b"].concat();
    peer.stream.write_all(&frames).await.unwrap();
    assert_eq!(peer.recv().await, Some(Received::Pong(b"!"[..].into())));
    assert_eq!(peer.recv_text().await, "AÉB");
    handle.info(1).unwrap();
    assert_eq!(peer.recv().await, Some(Received::Ping(b"from info"[..].into())));
    assert!(matches!(peer.recv().await, Some(Received::Close(Some(frame))) if frame.reason() == "a pong"));
    drop(peer);
    let End::Stopped(Reason::Closed(closed)) = handle.ended().await else { panic!() };
    assert_eq!((closed.code.value(), closed.cause), (4001, EndCause::Local));
}

#[tokio::test]
async fn cl_wx21_wx22_pongs_are_sent_whatever_the_application_does_with_pings() {
    let act: Act = |callback, cx| {
        if let Callback::Ping(_) = callback {
            cx.send(Message::Text("was that a ping?")).unwrap();
        }
    };
    let (_handle, mut peer, mut callbacks, _listener) = connected(act, |disconnected, _| disconnected.advice()).await;
    peer.say(|connection, output| connection.send_ping(b"x", output).unwrap()).await;
    assert_eq!(peer.recv().await, Some(Received::Pong(b"x"[..].into())), "the Pong comes first");
    assert_eq!(peer.recv_text().await, "was that a ping?");
    peer.say(|connection, output| connection.send_pong(b"unasked", output).unwrap()).await;
    assert_eq!(callbacks.recv().await, Some(Callback::Ping(b"x".to_vec())));
    assert_eq!(callbacks.recv().await, Some(Callback::Pong(b"unasked".to_vec())));
}

/// The URL to which the client of the next test reconnects.
static ELSEWHERE: Mutex<String> = Mutex::new(String::new());

#[tokio::test]
async fn cl_wx23_wx24_a_client_can_reconnect_to_another_url() {
    let decide: Decide = |disconnected, target| {
        target.url = ELSEWHERE.lock().unwrap().clone();
        target.set_header(AUTHORIZATION, HeaderValue::from(disconnected.attempt));
        disconnected.retry()
    };
    let (other, url) = listen().await;
    *ELSEWHERE.lock().unwrap() = url;
    let (handle, mut peer, mut callbacks, _listener) = connected(|_, _| {}, decide).await;
    peer.stream.write_all(b"\x01\x04half").await.unwrap();
    drop(peer);
    // The first attempt to reconnect fails.
    drop(other.accept().await.unwrap());
    let mut peer = Peer::accept_on(&other).await;
    assert_eq!(peer.request.headers()[AUTHORIZATION], "2");
    peer.send_text("whole").await;
    drop(peer);
    let mut peer = Peer::accept_on(&other).await;
    assert_eq!(peer.request.headers()[AUTHORIZATION], "1", "there was a connection meanwhile");
    let mut heard = Vec::new();
    while let Some(callback) = callbacks.recv().await {
        heard.push(match callback {
            Callback::Disconnect(attempt, _) => format!("disconnect {attempt}"),
            Callback::Terminate(_) => "terminate".to_owned(),
            Callback::Message(OwnedMessage::Text(text)) => text,
            _ => "connect".to_owned(),
        });
        if heard.iter().filter(|callback| *callback == "connect").count() == 2 && !handle.has_ended() {
            handle.stop();
            assert!(matches!(peer.recv().await, Some(Received::Close(_))));
            peer.stream.shutdown().await.unwrap();
            handle.ended().await;
        }
    }
    let expected =
        ["disconnect 1", "disconnect 2", "connect", "whole", "disconnect 1", "connect", "terminate"].map(String::from);
    assert_eq!(heard, expected);
}

#[tokio::test(start_paused = true)]
async fn cl_wx16_wx26_calls_do_not_wait_for_the_delay_before_a_reconnect() {
    let (client, mut callbacks) = reporter(|_, _| {}, |_, _| Next::Reconnect(Duration::from_hours(1)));
    let ((_socket, url), hold) = (refuse(), hold_clock());
    let handle = spawn(client, url, Options::default());
    assert!(matches!(callbacks.recv().await, Some(Callback::Disconnect(1, _))));
    drop(hold);
    let begin = tokio::time::Instant::now();
    let cause = handle.outage().unwrap();
    assert!(matches!(cause, Reason::Failed(_)), "{cause}");
    assert_eq!(handle.send(Message::Text("x")).await, Err(ClientSendError::Disconnected(Box::new(cause.clone()))));
    handle.close(CloseCode::NORMAL, "no more");
    assert_eq!(handle.ended().await, End::Stopped(cause));
    assert!(begin.elapsed() < Duration::from_secs(1));
}

#[tokio::test]
async fn cl_wx27_wx28_a_server_that_breaks_the_protocol_gets_a_close_code() {
    for (frames, expected) in [
        (&b"\x81\x81\x00\x00\x00\x00a"[..], 1002),
        (b"\xC1\x01a", 1002),
        (b"\x01\x01\xC3\x80\x01a", 1007),
        (b"\x82\x7F\x00\x00\x00\xFF\x00\x00\x00\x00", 1009),
    ] {
        let (handle, mut peer, _callbacks, _listener) = connected(|_, _| {}, |_, _| Next::Stop).await;
        peer.stream.write_all(frames).await.unwrap();
        let Some(Received::Close(Some(frame))) = peer.recv().await else { panic!("{frames:x?}") };
        assert_eq!(frame.code().value(), expected, "{frames:x?}");
        drop(peer);
        let End::Stopped(Reason::Closed(closed)) = handle.ended().await else { panic!() };
        assert!(matches!(closed.cause, EndCause::Protocol(_)), "{closed:?}");
    }
}

#[tokio::test]
async fn cl_wx34_messages_and_response_heads_have_limits() {
    let (listener, url) = listen().await;
    let options = ConnectOptions::default().with_limits(Limits::DEFAULT.with_max_message_bytes(100));
    let starting = start(quiet().0, Target::new(url.clone(), options), at_once());
    let (mut peer, handle) = tokio::join!(Peer::accept_on(&listener), starting);
    peer.send_text(&"x".repeat(101)).await;
    assert!(matches!(peer.recv().await, Some(Received::Close(Some(frame))) if frame.code() == CloseCode::TOO_BIG));
    handle.unwrap().stop();
    // The server never finishes the head of its response.
    let server = async {
        let mut stream = listener.accept().await.unwrap().0;
        read_request(&mut stream).await;
        stream.write_all(b"HTTP/1.1 101 x\r\n").await.unwrap();
        while stream.write_all(&[b'x'; 1000]).await.is_ok() {}
    };
    let ((), end) = tokio::join!(server, start(quiet().0, url, at_once()));
    assert!(matches!(end.unwrap_err().connect_error(), Some(ConnectError::Response(_))));
}

#[tokio::test]
async fn cl_wx32_messages_are_received_after_our_close() {
    let (handle, mut peer, mut callbacks, _listener) = connected(|_, _| {}, |_, _| Next::Stop).await;
    handle.close(CloseCode::NORMAL, "");
    // The server sends this before it reads the client's Close frame.
    peer.send_text("one more thing").await;
    assert_eq!(callbacks.recv().await, Some(Callback::Message(text("one more thing"))));
}

#[tokio::test(start_paused = true)]
async fn cl_wx33_a_server_that_does_not_answer_pings_is_disconnected() {
    let (listener, url) = listen().await;
    let keep_alive = PingOptions::new(Duration::from_secs(10), Duration::from_secs(5));
    let target = Target::new(url, ConnectOptions::default().with_keep_alive(keep_alive));
    let (client, mut callbacks) = reporter(|_, _| {}, |_, _| Next::Stop);
    let hold = hold_clock();
    let (_peer, _handle) = tokio::join!(Peer::accept_on(&listener), start(client, target, at_once()));
    assert_eq!(callbacks.recv().await, Some(Callback::Connect(101)));
    drop(hold);
    assert_eq!(
        callbacks.recv().await,
        Some(Callback::Disconnect(1, "the server did not answer a Ping (keep_alive has expired)".to_owned()))
    );
}

#[tokio::test]
async fn a_panic_closes_with_1011_and_ends_the_client() {
    let act: Act = |callback, _| assert!(!matches!(callback, Callback::Message(_)), "no messages, please");
    let (handle, mut peer, mut callbacks, _listener) = connected(act, |_, _| panic!("not asked")).await;
    peer.send_text("a message").await;
    assert!(
        matches!(peer.recv().await, Some(Received::Close(Some(frame))) if frame.code() == CloseCode::INTERNAL_ERROR)
    );
    assert_eq!(peer.stream.read(&mut [0]).await.unwrap(), 0);
    assert!(matches!(handle.ended().await, End::Panicked(message) if message == "no messages, please"));
    assert_eq!(
        callbacks.recv().await,
        Some(Callback::Terminate("a callback panicked: no messages, please".to_owned()))
    );
}
