//! Input that waits in HTTP/2 streams: it counts in the input budget, and does not harm the other streams.

use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, channel};

use axum::Router;
use axum::extract::{FromRequest as _, Request};
use axum::routing::{any, post};
use bytes::Bytes;
use hyper_util::rt::TokioIo;
use tokio::sync::watch;
use wingbeat_testkit::frame::{BINARY, CLOSE, FIN, TEXT, masked};
use wingbeat_testkit::{Background, PATIENCE};
use wingbeat_transport::hooks::{HttpAnswer, HttpMount, RequestBody, ResponseBody};
use wingbeat_transport::service::Http2Config;
use wingbeat_transport::{Config, ConnectionHandle, Context, Handler, Info, Message, Server};

use crate::frames::{ACK, CANCEL, DATA, END_STREAM, GOAWAY, HEADERS, PING, RST_STREAM, Raw, SETTINGS, WINDOW_UPDATE};
use crate::mounted::axum_server;
use crate::rfc8441::GOOD;
use crate::support::{TestServer, config, in_turn, options};

/// The input budget then has just under 4 MiB.
const SMALL_MEMORY_BYTES: usize = 16 << 20;

/// Pauses at "pause" until it gets an info. Counts binary messages, and reports their number at any other text.
struct Counter {
    count: usize,
    paused: std::sync::mpsc::Sender<ConnectionHandle>,
    counted: std::sync::mpsc::Sender<usize>,
}

impl Handler for Counter {
    fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
        match message {
            Message::Text("pause") => {
                cx.pause();
                let _ = self.paused.send(cx.handle());
            }
            Message::Text(_) => _ = self.counted.send(self.count),
            Message::Binary(_) => self.count += 1,
        }
    }

    fn handle_info(&mut self, _: Info, cx: &mut Context<'_>) {
        cx.resume();
    }
}

#[derive(Clone, Copy, Debug)]
enum Listening {
    Wingbeat,
    Axum,
}

/// One HTTP/2 connection to a server with [`Counter`]s.
struct Gateway {
    client: Raw,
    pauses: Receiver<ConnectionHandle>,
    counts: Receiver<usize>,
    _axum: Option<Background>,
    server: TestServer,
}

impl Gateway {
    fn connect(listening: Listening, config: Config) -> Self {
        let (paused, pauses) = channel();
        let (counted, counts) = channel();
        let open = move |_: &wingbeat_transport::mount::Request| {
            Ok(Counter { count: 0, paused: paused.clone(), counted: counted.clone() })
        };
        let server = Server::new(config).handler("/ws", options(), open);
        match listening {
            Listening::Wingbeat => {
                let server = TestServer::start(server);
                Self { client: connect(server.addr()), pauses, counts, _axum: None, server }
            }
            Listening::Axum => {
                let (mounted, running) = server.into_service().expect("workers");
                let (addr, axum) = axum_server(mounted.router());
                Self { client: connect(addr), pauses, counts, _axum: Some(axum), server: TestServer::of(running) }
            }
        }
    }

    fn open_paused(&mut self, stream: u32) -> ConnectionHandle {
        self.client.headers(stream, &GOOD);
        self.client.until(HEADERS, stream);
        self.client.send(DATA, 0, stream, &masked(FIN | TEXT, b"pause"));
        self.pauses.recv_timeout(PATIENCE).expect("paused")
    }

    /// Sends each message in a frame of its own, and waits until the worker has had a whole turn after them.
    fn send(&mut self, stream: u32, messages: usize, bytes: usize) {
        let message = masked(FIN | BINARY, &vec![0; bytes]);
        for _ in 0..messages {
            self.client.send(DATA, 0, stream, &message);
        }
        round_trip(&mut self.client);
        in_turn(&self.server, |_| ());
        in_turn(&self.server, |_| ());
    }

    fn resume_and_count(&mut self, stream: u32, paused: &ConnectionHandle) -> usize {
        self.client.send(DATA, 0, stream, &masked(FIN | TEXT, b"count"));
        paused.info(()).expect("the worker lives");
        self.counts.recv_timeout(PATIENCE).expect("a count")
    }
}

fn connect(addr: SocketAddr) -> Raw {
    let mut client = Raw::connect(addr);
    client.until(SETTINGS, 0);
    client
}

/// Waits until the server has read all frames so far.
fn round_trip(client: &mut Raw) {
    client.send(PING, 0, 0, b"all read");
    loop {
        let frame = client.next().expect("the connection stays open");
        assert_ne!(frame.kind, GOAWAY, "{frame:?}");
        if (frame.kind, frame.flags) == (PING, ACK) {
            return;
        }
    }
}

fn post_kib(client: &mut Raw, stream: u32, path: &str, kib: usize) {
    client.headers(stream, &[(":method", "POST"), (":scheme", "http"), (":authority", "h"), (":path", path)]);
    for _ in 0..kib {
        client.send(DATA, 0, stream, &[0; 1024]);
    }
}

#[test]
fn small_messages_of_a_paused_websocket_wait_without_ending_the_connection() {
    for listening in [Listening::Wingbeat, Listening::Axum] {
        // With a charge for each frame, the messages would not fit into this memory.
        let config = config().with_memory_bytes(SMALL_MEMORY_BYTES);
        let config = config.with_http2(Http2Config::default().with_max_concurrent_streams(2));
        let mut gateway = Gateway::connect(listening, config);
        let paused = gateway.open_paused(1);
        for _ in 0..40 {
            gateway.send(1, 500, 1);
        }
        let other = gateway.open_paused(3);
        assert_eq!(gateway.resume_and_count(3, &other), 0, "{listening:?}");
        assert_eq!(gateway.resume_and_count(1, &paused), 20_000, "{listening:?}");
    }
}

#[test]
fn waiting_messages_that_overflow_the_budget_close_only_the_websockets_with_the_most() {
    for listening in [Listening::Wingbeat, Listening::Axum] {
        let mut gateway = Gateway::connect(listening, config().with_memory_bytes(SMALL_MEMORY_BYTES));
        let modest = gateway.open_paused(1);
        gateway.send(1, 5, 10_000);
        for stream in (3..).step_by(2).take(24) {
            gateway.open_paused(stream);
            gateway.send(stream, 25, 10_000);
        }
        let is_close_1013 = |payload: &[u8]| matches!(payload, [first, _, 0x03, 0xF5, ..] if *first == FIN | CLOSE);
        while gateway.client.seen.iter().filter(|frame| is_close_1013(&frame.payload)).count() < 6 {
            gateway.client.next().expect("the connection stays open");
        }
        assert_eq!(gateway.resume_and_count(1, &modest), 5, "{listening:?}");
    }
}

#[test]
fn waiting_messages_are_delivered_after_a_reset_and_after_the_end_of_the_connection() {
    let mut gateway = Gateway::connect(Listening::Wingbeat, config());
    let paused = [1, 3].map(|stream| {
        let paused = gateway.open_paused(stream);
        gateway.send(stream, 200, 1000);
        gateway.client.send(DATA, 0, stream, &masked(FIN | TEXT, b"count"));
        paused
    });
    gateway.client.send(RST_STREAM, 0, 1, &CANCEL.to_be_bytes());
    round_trip(&mut gateway.client);
    drop(gateway.client);
    wingbeat_testkit::eventually("only the WebSockets are left", || gateway.server.connections() == 2);
    for paused in paused {
        paused.info(()).expect("the worker lives");
        assert_eq!(gateway.counts.recv_timeout(PATIENCE), Ok(200));
    }
}

#[test]
fn a_websocket_that_its_client_ends_with_messages_unread_gets_them_all_and_is_not_reset() {
    // The second amount fits only into a grown window, which hyper's default equals.
    for (listening, messages) in [Listening::Wingbeat, Listening::Axum].into_iter().flat_map(|on| [(on, 5), (on, 80)]) {
        let mut gateway = Gateway::connect(listening, config());
        gateway.client.headers(1, &GOOD);
        gateway.client.until(HEADERS, 1);
        gateway.send(1, 20, 10_000);
        gateway.client.send(DATA, 0, 1, &masked(FIN | TEXT, b"count"));
        assert_eq!(gateway.counts.recv_timeout(PATIENCE), Ok(20));
        gateway.send(1, 0, 0);
        gateway.client.send(DATA, 0, 1, &masked(FIN | TEXT, b"pause"));
        let paused = gateway.pauses.recv_timeout(PATIENCE).expect("paused");

        gateway.send(1, messages, 10_000);
        gateway.client.send(DATA, END_STREAM, 1, &[masked(FIN | TEXT, b"count"), masked(FIN | CLOSE, b"")].concat());
        round_trip(&mut gateway.client);
        paused.info(()).expect("the worker lives");
        assert_eq!(gateway.counts.recv_timeout(PATIENCE), Ok(20 + messages), "{listening:?}");
        while gateway.client.until(DATA, 1).flags & END_STREAM == 0 {}
        gateway.send(1, 0, 0);
        round_trip(&mut gateway.client);
        assert!(gateway.client.seen.iter().all(|frame| frame.kind != RST_STREAM), "{listening:?}, {messages}");
    }
}

/// Responds with the size of the body, which it reads only after the gate has opened.
struct LateReader(watch::Receiver<bool>);

impl HttpMount for LateReader {
    fn handle_request(&self, _: wingbeat_transport::mount::Request, body: RequestBody) -> HttpAnswer {
        let mut gate = self.0.clone();
        Box::pin(async move {
            gate.changed().await.expect("the test runs");
            let read = body.read(1 << 20, PATIENCE).await;
            let text = read.map_or_else(|error| error.to_string(), |body| body.len().to_string());
            http::Response::new(ResponseBody::new(text))
        })
    }
}

#[test]
fn waiting_bodies_that_overflow_the_budget_are_refused_and_the_others_arrive() {
    for (path, has_ended) in [("/mount", false), ("/mount", true), ("/router", false), ("/router", true)] {
        let (opener, mut gate) = watch::channel(false);
        let server = Server::new(config().with_memory_bytes(SMALL_MEMORY_BYTES));
        let server = server.http("/mount", LateReader(gate.clone()));
        let late = move |request: Request| async move {
            gate.changed().await.expect("the test runs");
            Bytes::from_request(request, &()).await.map(|body| body.len().to_string())
        };
        let server = TestServer::of(server.start(Router::new().route("/router", post(late))).expect("a port"));
        let mut client = connect(server.addr());
        for stream in (1..).step_by(2).take(31) {
            post_kib(&mut client, stream, path, if stream == 1 { 250 } else { 200 });
            if has_ended {
                client.send(DATA, END_STREAM, stream, b"");
            }
        }
        post_kib(&mut client, 101, path, 40);
        round_trip(&mut client);
        opener.send_replace(true);
        assert_eq!(client.until(DATA, 1).payload, b"the server has no memory for the body now; try again later");
        client.send(DATA, END_STREAM, 101, b"");
        assert_eq!(client.until(DATA, 101).payload, b"40960", "{path}");
    }
}

#[test]
fn the_default_window_grows_to_1_mib_for_an_upload_and_a_set_one_stays() {
    for (first_bytes, grows) in [(256 << 10, true), (256 << 10, false), (250_000, false)] {
        let http2 = Http2Config::default();
        let http2 = if grows { http2 } else { http2.with_stream_window_bytes(first_bytes) };
        let router = Router::new().route("/", post(async |body: Bytes| body.len().to_string()));
        let server = TestServer::of(Server::new(config().with_http2(http2)).start(router).expect("a port"));
        let mut client = connect(server.addr());
        post_kib(&mut client, 1, "/", 200);
        round_trip(&mut client);
        // The clock moves only when the server has nothing left to do.
        server.clock().advance(std::time::Duration::from_millis(10));
        round_trip(&mut client);
        let updates = client.seen.iter().filter(|frame| (frame.kind, frame.stream) == (WINDOW_UPDATE, 1));
        let granted: u32 = updates.map(crate::frames::Frame::number).sum();
        let window = first_bytes + granted - (200 << 10);
        let expected = if grows { 900 << 10..=1 << 20 } else { 150_000..=first_bytes };
        assert!(expected.contains(&window), "{window}");
        for _ in 0..window / 1024 {
            client.send(DATA, 0, 1, &[0; 1024]);
        }
        client.send(DATA, END_STREAM, 1, b"");
        assert_eq!(client.until(DATA, 1).payload, ((200 + window / 1024) * 1024).to_string().as_bytes());
    }
}

#[test]
fn a_service_that_is_no_router_gets_its_whole_body() {
    let service: axum::routing::MethodRouter = post(async |body: Bytes| body.len().to_string());
    let server = TestServer::of(Server::new(config()).start(service).expect("a port"));
    let mut client = connect(server.addr());
    post_kib(&mut client, 1, "/", 250);
    client.send(DATA, END_STREAM, 1, b"");
    assert_eq!(client.until(DATA, 1).payload, b"256000");
}

#[test]
fn a_stream_that_the_application_upgrades_itself_gets_its_input() {
    let echo = async |request: Request| {
        tokio::spawn(async {
            let upgraded = hyper::upgrade::on(request).await.expect("a stream");
            let (mut input, mut output) = tokio::io::split(TokioIo::new(upgraded));
            tokio::io::copy(&mut input, &mut output).await
        });
    };
    let server = TestServer::of(Server::new(config()).start(Router::new().route("/ws", any(echo))).expect("a port"));
    let mut client = connect(server.addr());
    client.headers(1, &GOOD);
    for text in [b"one", b"two", b"six"] {
        client.send(DATA, 0, 1, text);
        assert_eq!(client.until(DATA, 1).payload, text);
    }
}
