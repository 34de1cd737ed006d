//! Tests the log, the statistics and the observers of sockets and channels. This is a program of its own, because
//! `tracing` remembers for a whole process who listens to a log line. Each test has one thread and a paused clock, so
//! that it sees only its own log lines, and durations are exact. Each row of `conformance/protocols/rows/channels.tsv`
//! needs a test with its id in the name, such as `ch_x6`.

use std::assert_matches;
use std::fmt::{Debug, Write as _};
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;

use serde_json::json;
use tokio::time::sleep;
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Dispatch, Event, Metadata, Subscriber};
use wingbeat_channels::pubsub::{Adapter as _, Hub};
use wingbeat_channels::testing::{TestEndpoint, TestSocket, assert_push, assert_reply};
use wingbeat_channels::{
    Channel, CheckOrigin, Config, ConnectInfo, Context, Endpoint, Info, Joined, Level, MountOptions, ObservedConnect,
    ObservedJoin, ObservedPush, ObservedTerminate, Observer, Outcome, Params, Payload, RawEvent, Reason, Refusal,
    Routes, Socket, Topic, TryChannel,
};

/// Collects the log lines of a level and of all more severe levels. Each line has the names of its spans.
#[derive(Clone)]
struct Log {
    most: Level,
    lines: Arc<Mutex<Vec<String>>>,
    spans: Arc<Mutex<Vec<String>>>,
}

#[derive(Default)]
struct Line {
    message: String,
    fields: String,
}

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        let _ = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            name => write!(self.fields, " {name}={value:?}"),
        };
    }
}

thread_local! {
    /// The spans that are entered, by their ids.
    static ENTERED: std::cell::RefCell<Vec<u64>> = const { std::cell::RefCell::new(Vec::new()) };
}

impl Subscriber for Log {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        // The tests of the standalone server read the lines that follow one user.
        let is_ours = metadata.target().starts_with("wingbeat_channels")
            && metadata.target() != "wingbeat_channels::users"
            || metadata.target().starts_with("wingbeat_transport::mount::origin");
        is_ours && *metadata.level() <= self.most || metadata.target() == "application"
    }

    fn new_span(&self, span: &Attributes<'_>) -> Id {
        let mut line = Line::default();
        span.record(&mut line);
        let mut spans = self.spans.lock().expect("no panic");
        spans.push(format!("{}{}", span.metadata().name(), line.fields));
        Id::from_u64(spans.len() as u64)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn event(&self, event: &Event<'_>) {
        let mut line = Line::default();
        event.record(&mut line);
        let span = ENTERED.with_borrow(|entered| entered.last().copied());
        let span = span.map(|id| self.spans.lock().expect("no panic")[id as usize - 1].clone()).unwrap_or_default();
        let span = span.split(' ').next().unwrap_or_default();
        let line = format!("{} [{span}] {}{}", event.metadata().level(), line.message, line.fields);
        // Types are logged with the path of this module.
        self.lines.lock().expect("no panic").push(line.replace("telemetry::", ""));
    }

    fn enter(&self, id: &Id) {
        ENTERED.with_borrow_mut(|entered| entered.push(id.into_u64()));
    }

    fn exit(&self, _: &Id) {
        ENTERED.with_borrow_mut(Vec::pop);
    }
}

/// With only one subscriber in the process, `tracing` asks the first thread that reaches a log line whether it is
/// enabled, and uses the answer for all threads. With two more subscribers, it asks each time.
static OTHERS: LazyLock<[Dispatch; 2]> = LazyLock::new(|| [(); 2].map(|()| Dispatch::new(Log::new(Level::ERROR))));

impl Log {
    fn new(most: Level) -> Self {
        Self { most, lines: Arc::default(), spans: Arc::default() }
    }

    /// Collects the log lines of this thread from now on.
    fn listen(most: Level) -> (Self, tracing::subscriber::DefaultGuard) {
        LazyLock::force(&OTHERS);
        let log = Self::new(most);
        (log.clone(), tracing::subscriber::set_default(log))
    }

    /// The log lines since the last call.
    fn take(&self) -> Vec<String> {
        std::mem::take(&mut *self.lines.lock().expect("no panic"))
    }

    #[track_caller]
    fn expect(&self, lines: &[&str]) {
        assert_eq!(self.take(), lines);
    }
}

struct UserSocket;

impl Socket for UserSocket {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Room>("room:*");
        routes.channel::<Room>("phoenix:*");
        routes.channel::<Quiet>("quiet:*");
        routes.channel::<Loud>("loud:*");
        routes.channel::<Desk>("desk");
        routes.channel::<Typed>("typed:*");
    }

    async fn connect(params: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        tracing::info!(target: "application", "in connect");
        sleep(Duration::from_millis(50)).await;
        match params.get("why") {
            Some("panic") => panic!("asked for"),
            Some(why) => Err(Refusal::reason(why)),
            None => Ok(Self),
        }
    }
}

struct Room;

impl Channel for Room {
    type Socket = UserSocket;
    type In = RawEvent;

    async fn join(topic: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        match topic.subtopic() {
            "closed" => Err(Refusal::reason("closed")),
            "crash" => panic!("asked for"),
            "endless" => std::future::pending().await,
            _ => {
                sleep(Duration::from_secs(2)).await;
                Ok(Self.into())
            }
        }
    }

    async fn handle_in(&mut self, RawEvent { event, .. }: RawEvent, cx: &mut Context<Self>) -> Outcome {
        tracing::info!(target: "application", "in handle_in");
        match event.as_str() {
            "shout" => cx.broadcast("shout", json!({})),
            "crash" => panic!("asked for"),
            "stop" => return Outcome::stop(Reason::Normal),
            _ => sleep(Duration::from_secs(3)).await,
        }
        Outcome::ok(json!({}))
    }
}

macro_rules! channel_with_levels {
    ($name:ident, $level:expr) => {
        struct $name;

        impl Channel for $name {
            type Socket = UserSocket;
            type In = RawEvent;
            const LOG_JOIN: Option<Level> = $level;
            const LOG_HANDLE_IN: Option<Level> = $level;

            async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
                Ok(Self.into())
            }

            async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome {
                Outcome::ok(json!({}))
            }
        }
    };
}

channel_with_levels!(Quiet, None);
channel_with_levels!(Loud, Some(Level::WARN));

/// Accepts only typed events.
struct Desk;

#[derive(serde::Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum AtDesk {
    Login { pin: u32 },
    Explode(Bomb),
}

/// Panics when it is deserialized.
struct Bomb;

impl<'de> serde::Deserialize<'de> for Bomb {
    fn deserialize<D: serde::Deserializer<'de>>(_: D) -> Result<Self, D::Error> {
        panic!("asked for")
    }
}

impl Channel for Desk {
    type Socket = UserSocket;
    type In = AtDesk;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, event: AtDesk, _: &mut Context<Self>) -> Outcome {
        match event {
            AtDesk::Login { pin } => Outcome::ok(json!(pin)),
            AtDesk::Explode(Bomb) => Outcome::NoReply,
        }
    }
}

/// A channel whose callbacks may fail.
struct Typed;

#[derive(serde::Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum Asked {
    Read { name: String },
    Later {},
}

struct Later;

impl TryChannel for Typed {
    type Socket = UserSocket;
    type In = Asked;
    type Error = Box<dyn std::error::Error + Send + Sync>;

    async fn join(_: &Topic, payload: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Self::Error> {
        #[derive(serde::Deserialize)]
        struct Pin {
            #[serde(rename = "pin")]
            _pin: u32,
        }
        let Pin { .. } = payload.parse()?;
        Ok(Self.into())
    }

    async fn handle_in(&mut self, asked: Asked, cx: &mut Context<Self>) -> Result<Outcome, Self::Error> {
        match asked {
            Asked::Read { name } if name == "refused" => Err(Refusal::reason("no such file"))?,
            Asked::Read { name } if name == "lost" => Err(std::io::Error::other("the disk is gone"))?,
            Asked::Read { name } => Ok(Outcome::ok(json!({ "is": name }))),
            Asked::Later {} => {
                cx.handle().info(Later)?;
                Ok(Outcome::ok(json!({})))
            }
        }
    }

    async fn handle_info(&mut self, _: Info, _: &mut Context<Self>) -> Result<Outcome, Self::Error> {
        Err("the disk is gone")?
    }
}

fn endpoint() -> Endpoint {
    endpoint_with(MountOptions::new())
}

fn endpoint_with(options: MountOptions) -> Endpoint {
    let secret = "a secret of more than twenty bytes";
    Endpoint::new(Config::new().with_secret_key_base(secret)).socket_with::<UserSocket>("/socket", options)
}

async fn connect(endpoint: &TestEndpoint) -> TestSocket {
    endpoint.connect::<UserSocket>(json!({})).await.expect("let in")
}

#[tokio::test(start_paused = true)]
async fn ch_c37_x6_connects_are_logged_and_observed() {
    let (log, _listening) = Log::listen(Level::INFO);
    let seen = Seen::default();
    let endpoint = TestEndpoint::start(endpoint().with_observer(Arc::new(seen.clone())));
    log.take();
    endpoint.connect::<UserSocket>(json!({ "token": "abc", "room": 7 })).await.expect("let in");
    log.expect(&[
        "INFO [connect] in connect",
        r#"INFO [connect] CONNECTED transport="websocket" vsn="2.0.0" params="{\"room\":\"7\",\"token\":\"[FILTERED]\"}" duration=50ms"#,
    ]);
    assert_eq!(seen.take(), ["connect UserSocket websocket 2.0.0 V2Json ok 50ms"]);
    endpoint.connect::<UserSocket>(json!({ "why": "no" })).await.expect_err("refused");
    let refused = log.take().pop().expect("a line");
    assert!(refused.starts_with(r#"INFO [connect] REFUSED CONNECTION result="refused" reason="no" "#), "{refused}");
    endpoint.connect::<UserSocket>(json!({ "why": "panic" })).await.expect_err("crashed");
    assert!(log.take().pop().expect("a line").contains(r#"result="crashed""#));
    let told = [
        "connect UserSocket websocket 2.0.0 V2Json refused 50ms",
        "connect UserSocket websocket 2.0.0 V2Json crashed 50ms",
    ];
    assert_eq!(seen.take(), told);
    let stats = endpoint.handle().stats();
    assert_eq!((stats.connects, stats.connects_refused, stats.connects_crashed), (1, 1, 1));
}

#[tokio::test(start_paused = true)]
async fn ch_c37_a_mount_sets_the_log_level_of_connects() {
    let (log, _listening) = Log::listen(Level::TRACE);
    for (level, expected) in [(None, 0), (Some(Level::DEBUG), 1)] {
        let endpoint = TestEndpoint::start(endpoint_with(MountOptions::new().with_log(level)));
        connect(&endpoint).await;
        let lines = log.take();
        assert_eq!(lines.iter().filter(|line| line.contains("CONNECTED")).count(), expected, "{lines:?}");
        assert!(lines.iter().all(|line| !line.contains("CONNECTED") || line.starts_with("DEBUG")), "{lines:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn ch_x6_joins_and_events_are_logged() {
    let (log, _listening) = Log::listen(Level::DEBUG);
    let endpoint = TestEndpoint::start(endpoint_with(MountOptions::new().with_max_channels_per_transport(3)));
    let socket = connect(&endpoint).await;
    log.take();
    let (_, room) = socket.join("room:1", json!({ "page": 1 })).await.expect("admitted");
    log.expect(&[r#"INFO [join] JOINED params="{\"page\":1}" duration=2s"#]);
    let reply = room.push("wait", json!({ "password": "abc", "n": 1 }));
    assert_reply!(room, reply, "ok", within = Duration::from_secs(10));
    log.expect(&[
        "INFO [handle_in] in handle_in",
        r#"DEBUG [handle_in] HANDLED params="{\"n\":1,\"password\":\"[FILTERED]\"}" message_ref="\"2\"" duration=3s"#,
    ]);
    let spans = log.spans.lock().expect("no panic").clone();
    let channel = r#"channel="telemetry::Room""#;
    let expected = [
        r#"connect socket="telemetry::UserSocket""#.to_owned(),
        format!(r#"join topic="room:1" {channel} peer=127.0.0.1"#),
        format!(r#"handle_in topic="room:1" {channel} event="wait" peer=127.0.0.1"#),
    ];
    assert_eq!(spans, expected);
    socket.join("room:closed", json!({})).await.expect_err("refused");
    log.expect(&[r#"INFO [join] REFUSED JOIN result="refused" reason="closed" duration=0ns"#]);
    socket.join("room:crash", json!({})).await.expect_err("crashed");
    let crashed = log.take();
    assert!(crashed[0].contains(r#"REFUSED JOIN result="crashed""#), "{crashed:?}");
    assert!(crashed[1].starts_with("ERROR [client] join panicked"), "{crashed:?}");
    socket.join("room:endless", json!({})).await.expect_err("timed out");
    log.expect(&[r#"INFO [join] REFUSED JOIN result="timed_out" duration=30s"#]);

    // Phoenix's own topics are not logged.
    socket.join("phoenix:1", json!({})).await.expect("admitted");
    log.expect(&[]);

    socket.join("nowhere", json!({})).await.expect_err("no channel");
    log.expect(&[r#"WARN [client] a client joins a topic that no channel serves; see Socket::channels topic="\"nowhere\"" served="room:*, phoenix:*, quiet:*, loud:*, desk, typed:*""#]);
    socket.join("room:1", json!({})).await.expect("joined anew");
    assert!(log.take()[0].starts_with("DEBUG [] a client joins anew"));
    socket.join("room:3", json!({})).await.expect("the third");
    log.take();
    socket.join("room:4", json!({})).await.expect_err("one too many");
    log.expect(&[
        r#"ERROR [client] a client joins more channels than it may topic="room:4" max_channels=3 suppressed=0"#,
    ]);
    endpoint
        .connecting::<UserSocket>()
        .at("/socket/websocket")
        .params(json!({ "vsn": "9.0.0" }))
        .await
        .expect_err("no");
    assert!(log.take()[0].starts_with("WARN [] refused a client: no serializer supports its vsn vsn=9.0.0"));
}

#[tokio::test(start_paused = true)]
async fn ch_a27_unreadable_events_are_logged_with_the_field_but_without_its_value() {
    let (log, _listening) = Log::listen(Level::DEBUG);
    let endpoint = TestEndpoint::start(endpoint_with(MountOptions::new().with_max_malformed(1)));
    let socket = connect(&endpoint).await;
    let long = "hunter2".repeat(100);
    let shown = &long[..40];
    for (event, payload, expected) in [
        (
            "login",
            json!({ "pin": long }),
            r#"event="login" error="pin: invalid type: string, expected u32 at line 1 column 709""#.to_owned(),
        ),
        (
            long.as_str(),
            json!({}),
            format!(r#"event="{shown}" error="unknown variant `{shown}`, expected `login` or `explode`""#),
        ),
    ] {
        let (_, desk) = socket.join("desk", json!({})).await.expect("admitted");
        log.take();
        let sent = desk.push(event, payload);
        assert_reply!(desk, sent, "error");
        let line = log.take().into_iter().find(|line| line.starts_with("WARN")).expect("a line");
        assert!(line.ends_with(&expected), "{line}");
        endpoint.run(sleep(Duration::from_secs(1))).await;
    }
    for _ in 0..3 {
        let (_, desk) = socket.join("desk", json!({})).await.expect("admitted");
        let sent = desk.push("unknown", json!({}));
        assert_reply!(desk, sent, "error");
    }
    assert_eq!(log.take().iter().filter(|line| line.starts_with("WARN")).count(), 1, "one line a second");
    socket.join(long.as_str(), json!({})).await.expect_err("no channel");
    log.expect(&[&format!(
        r#"WARN [client] a client joins a topic that no channel serves; see Socket::channels topic="\"{}" served="room:*, phoenix:*, quiet:*, loud:*, desk, typed:*""#,
        &shown[..39]
    )]);
    for level in ["DEBUG", "WARN"] {
        socket.send_text(&format!(r#"["1","1","{long}",{{}}]"#));
        endpoint.run(sleep(Duration::from_millis(1))).await;
        let lines = log.take();
        assert!(lines[0].starts_with(level) && !lines[0].contains("hunter2"), "{lines:?}");
        assert!(lines[0].contains("line 1 column"), "{lines:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn ch_a27_a_join_with_a_wrong_payload_is_logged_with_the_field() {
    let (log, _listening) = Log::listen(Level::WARN);
    let endpoint = TestEndpoint::start(endpoint());
    let socket = connect(&endpoint).await;
    log.take();
    let refused = socket.join("typed:a", json!({ "pin": "hunter2" })).await.expect_err("refused");
    assert_eq!(refused.as_json(), Some(r#"{"reason":"invalid payload"}"#));
    log.expect(&[
        r#"WARN [client] join: the client sent a payload of the wrong shape of="Typed" topic="typed:a" error="pin: invalid type: string, expected u32 at line 1 column 16""#,
    ]);
    socket.join("typed:a", json!({ "pin": "again" })).await.expect_err("refused");
    log.expect(&[]);
    endpoint.run(sleep(Duration::from_secs(1))).await;
    socket.join("typed:a", json!({ "pin": "again" })).await.expect_err("refused");
    let lines = log.take();
    assert!(lines.len() == 1 && lines[0].contains(" suppressed=1 "), "one line a second: {lines:?}");
}

#[tokio::test(start_paused = true)]
async fn a_logged_reason_is_short_text_without_secrets() {
    let (log, _listening) = Log::listen(Level::INFO);
    let endpoint = TestEndpoint::start(endpoint());
    let long = "é".repeat(201);
    for (why, expected) in [
        ("the token has expired", "the token has expired"),
        ("two\nlines", "two\nlines"),
        ("oauth2_token_expired", "oauth2_token_expired"),
        ("sess_kqzvbn4xwpme", "[FILTERED]"),
        ("hunter2 is wrong", "[FILTERED]"),
        ("sesame1 is wrong", "[FILTERED]"),
        ("no user has password=abc", "[FILTERED]"),
        ("the cookie 'SFMyNTY.g2gDYQdu.c2ln' is old", "the cookie '[FILTERED]' is old"),
        (&long, &long[2..]),
    ] {
        let params = json!({ "why": why, "password": "hunter2", "token": "Bearer sesame1" });
        endpoint.connect::<UserSocket>(params).await.expect_err("refused");
        let line = log.take().pop().expect("a line");
        assert!(line.contains(&format!(" reason={expected:?} ")), "{line}");
    }
    let socket = connect(&endpoint).await;
    socket.join("room:closed", json!({ "auth": { "words": ["closed"] } })).await.expect_err("refused");
    assert!(log.take().pop().expect("a line").contains(r#" reason="[FILTERED]" "#));
}

/// What the client and the log get if a callback returns an error.
#[tokio::test(start_paused = true)]
async fn ch_a32_a_callback_may_fail_with_any_error() {
    let (log, _listening) = Log::listen(Level::WARN);
    let endpoint = TestEndpoint::start(endpoint());
    let socket = connect(&endpoint).await;
    let (_, typed) = socket.join("typed:a", json!({ "pin": 1 })).await.expect("admitted");
    log.take();
    let answered = typed.push("read", json!({ "name": "refused" }));
    assert_reply!(typed, answered, "error", { "reason": "no such file" });
    log.expect(&[]);
    for (event, what, answer) in [("read", "handle_in", true), ("later", "handle_info", false)] {
        let answered = typed.push(event, json!({ "name": "lost" }));
        if answer {
            assert_reply!(typed, answered, "error", { "reason": "internal error" });
        } else {
            assert_reply!(typed, answered, "ok");
        }
        endpoint.run(sleep(Duration::from_millis(1))).await;
        let lines = log.take();
        assert_eq!(lines.len(), 1, "{lines:?}");
        assert!(lines[0].starts_with(&format!("ERROR [client] {what} failed")), "{lines:?}");
        assert!(lines[0].contains(r#"of="Typed" topic="#) && lines[0].contains("the disk is gone"), "{lines:?}");
    }
    let answered = typed.push("read", json!({ "name": "there" }));
    assert_reply!(typed, answered, "ok", { "is": "there" });
}

/// The refused origin is that of a page from a development server on another port.
#[tokio::test(start_paused = true)]
async fn ch_c21_the_log_says_how_to_accept_a_refused_origin() {
    let (log, _listening) = Log::listen(Level::WARN);
    let origin = "http://localhost:5173";
    let started = TestEndpoint::start(endpoint());
    log.take();
    started.connecting::<UserSocket>().header("origin", origin).await.expect_err("refused");
    log.expect(&[
        r#"WARN [] refused a page of another origin, "http://localhost:5173". To serve it: with_check_origin(CheckOrigin::List(vec!["http://localhost:5173".parse()?])), or the option --origin of `wingbeat serve`. A proxy must pass on Host with its port host="localhost" check_origin=SameHost"#,
    ]);
    // Do what the log line says.
    let options = MountOptions::new().with_check_origin(CheckOrigin::List(vec![origin.parse().expect("an origin")]));
    let started = TestEndpoint::start(endpoint_with(options));
    started.connecting::<UserSocket>().header("origin", origin).await.expect("let in");
}

#[tokio::test(start_paused = true)]
async fn ch_a28_a_client_that_breaks_the_protocol_counts_as_disconnected() {
    let endpoint = TestEndpoint::start(endpoint());
    let socket = connect(&endpoint).await;
    socket.send_text("no message");
    socket.closed().await;
    socket.close().await;
    assert_eq!(endpoint.handle().stats().disconnects, 1);
}

#[tokio::test(start_paused = true)]
async fn ch_a21_a28_a_panic_while_reading_an_event_counts_as_an_exception() {
    let (log, _listening) = Log::listen(Level::WARN);
    let endpoint = TestEndpoint::start(endpoint());
    let socket = connect(&endpoint).await;
    let (_, desk) = socket.join("desk", json!({})).await.expect("admitted");
    log.take();
    desk.push("explode", json!({}));
    assert_push!(desk, "phx_error");
    log.expect(&[
        r#"ERROR [client] reading an event panicked; the channel ends channel="Desk" topic="desk" event="explode""#,
    ]);
    assert_eq!(endpoint.handle().stats().exceptions, 1);
}

#[tokio::test(start_paused = true)]
async fn ch_a26_a_channel_sets_its_log_level() {
    let (log, _listening) = Log::listen(Level::TRACE);
    let endpoint = TestEndpoint::start(endpoint());
    let socket = connect(&endpoint).await;
    log.take();
    for (topic, expected) in [("quiet:1", vec![]), ("loud:1", vec!["WARN [join] JOINED", "WARN [handle_in] HANDLED"])] {
        let (_, channel) = socket.join(topic, json!({})).await.expect("admitted");
        let reply = channel.push("x", json!({}));
        assert_reply!(channel, reply, "ok");
        let lines = log.take();
        assert_eq!(lines.len(), expected.len(), "{lines:?}");
        for (line, expected) in lines.iter().zip(expected) {
            assert!(line.starts_with(expected), "{line}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn ch_a26_disabled_levels_create_no_spans() {
    let (log, _listening) = Log::listen(Level::WARN);
    let endpoint = TestEndpoint::start(endpoint());
    let socket = connect(&endpoint).await;
    let (_, room) = socket.join("room:1", json!({})).await.expect("admitted");
    let reply = room.push("wait", json!({}));
    assert_reply!(room, reply, "ok", within = Duration::from_secs(10));
    assert!(log.spans.lock().expect("no panic").is_empty());
}

/// The events that an observer got, one per line.
#[derive(Clone, Default)]
struct Seen(Arc<Mutex<Vec<String>>>);

impl Seen {
    fn note(&self, line: String) {
        self.0.lock().expect("no panic").push(line.replace("telemetry::", ""));
    }

    fn take(&self) -> Vec<String> {
        std::mem::take(&mut *self.0.lock().expect("no panic"))
    }
}

impl Observer for Seen {
    fn handle_connect(&self, connect: &ObservedConnect<'_>) {
        let ObservedConnect { socket, transport, vsn, serializer, duration, result, .. } = connect;
        self.note(format!("connect {socket} {transport} {vsn} {serializer} {} {duration:?}", result.name()));
    }

    fn handle_join(&self, join: &ObservedJoin<'_>) {
        let ObservedJoin { channel, topic, payload, duration, result, .. } = join;
        let payload = payload.as_json().expect("JSON");
        self.note(format!("join {channel} {topic} {payload} {} {duration:?}", result.name()));
    }

    fn handle_push(&self, push: &ObservedPush<'_>) {
        let ObservedPush { channel, topic, event, payload, duration, result, .. } = push;
        let payload = payload.as_json().expect("JSON");
        self.note(format!("push {channel} {topic} {event} {payload} {} {duration:?}", result.name()));
    }

    fn handle_broadcast(&self, topic: &Topic, event: &str, payload: &Payload) {
        self.note(format!("broadcast {topic} {event} {}", payload.as_json().expect("JSON")));
    }

    fn handle_terminate(&self, terminate: &ObservedTerminate<'_>) {
        let ObservedTerminate { channel, topic, reason, result, .. } = terminate;
        self.note(format!("terminate {channel} {topic} {reason} {}", result.name()));
    }
}

#[tokio::test(start_paused = true)]
async fn ch_a28_joins_and_events_are_observed_with_their_durations() {
    let seen = Seen::default();
    let endpoint = TestEndpoint::start(endpoint().with_observer(Arc::new(seen.clone())));
    let socket = connect(&endpoint).await;
    seen.take();
    let (_, room) = socket.join("room:1", json!({ "token": "as it is" })).await.expect("admitted");
    assert_eq!(seen.take(), [r#"join Room room:1 {"token":"as it is"} ok 2s"#]);
    let reply = room.push("wait", json!({}));
    assert_reply!(room, reply, "ok", within = Duration::from_secs(10));
    room.push("shout", json!({}));
    assert_push!(room, "shout");
    room.push("crash", json!({}));
    assert_push!(room, "phx_error");
    assert_eq!(
        seen.take(),
        [
            "push Room room:1 wait {} ok 3s",
            "broadcast room:1 shout {}",
            "push Room room:1 shout {} ok 0ns",
            "push Room room:1 crash {} crashed 0ns",
            "terminate Room room:1 crashed ok",
        ]
    );
    // If the client leaves while a callback waits, the callback is abandoned.
    let (_, room) = socket.join("room:2", json!({})).await.expect("admitted");
    seen.take();
    room.push("wait", json!({}));
    socket.close().await;
    assert_eq!(seen.take(), ["push Room room:2 wait {} ok 3s", "terminate Room room:2 closed ok"]);
    let stats = endpoint.handle().stats();
    assert_eq!((stats.joins, stats.channels, stats.handled, stats.exceptions), (2, 0, 4, 1));
    assert_eq!((stats.broadcasts, stats.deliveries, stats.disconnects), (1, 1, 1));
}

/// A panic in an observer has no effect on others.
#[tokio::test(start_paused = true)]
async fn a_panic_in_an_observer_has_no_effect() {
    struct Panics;
    impl Observer for Panics {
        fn handle_join(&self, _: &ObservedJoin<'_>) {
            panic!("asked for");
        }
    }
    let endpoint = TestEndpoint::start(endpoint().with_observer(Arc::new(Panics)));
    let socket = connect(&endpoint).await;
    socket.join("room:1", json!({})).await.expect("admitted");
}

#[tokio::test(start_paused = true)]
async fn metrics_go_to_the_installed_recorder() {
    let recorder = metrics_exporter_prometheus::PrometheusBuilder::new().build_recorder();
    let figures = recorder.handle();
    let _installed = metrics::set_default_local_recorder(&recorder);
    let endpoint = TestEndpoint::start(endpoint());
    let socket = connect(&endpoint).await;
    let (_, room) = socket.join("room:1", json!({})).await.expect("admitted");
    socket.join("room:closed", json!({})).await.expect_err("refused");
    room.push("shout", json!({}));
    assert_push!(room, "shout");
    endpoint.run(sleep(Duration::from_millis(200))).await;
    let text = figures.render();
    for line in [
        "wingbeat_channels_connects_total{result=\"ok\"} 1",
        "wingbeat_channels_joins_total{result=\"ok\"} 1",
        "wingbeat_channels_joins_total{result=\"refused\"} 1",
        "wingbeat_channels_joined 1",
        "wingbeat_channels_handled_total 1",
        "wingbeat_channels_broadcasts_total 1",
        "wingbeat_channels_deliveries_total 1",
        "wingbeat_channels_exceptions_total 0",
    ] {
        assert!(text.lines().any(|other| other == line), "{line} in\n{text}");
    }
    room.push("stop", json!({}));
    assert_push!(room, "phx_close");
    endpoint.run(sleep(Duration::from_millis(200))).await;
    assert!(figures.render().lines().any(|line| line == "wingbeat_channels_joined 0"));
}

#[tokio::test(start_paused = true)]
async fn limits_are_counted_by_name() {
    let recorder = metrics_exporter_prometheus::PrometheusBuilder::new().build_recorder();
    let _installed = metrics::set_default_local_recorder(&recorder);
    let endpoint = TestEndpoint::start(endpoint());
    let (_, room) = connect(&endpoint).await.join("room:1", json!({})).await.expect("admitted");
    let pushes = [(); 2].map(|()| room.push("wait", Payload::Binary(vec![0; 9_000_000].into())));
    for push in pushes {
        assert_reply!(room, push, "ok", within = Duration::from_secs(4));
    }
    let text = recorder.handle().render();
    assert!(text.lines().any(|line| line == r#"wingbeat_limits_total{limit="waiting_pushes"} 1"#), "{text}");
}

#[tokio::test(start_paused = true)]
async fn durations_are_recorded_by_route() {
    let endpoint = TestEndpoint::start(endpoint());
    connect(&endpoint).await;
    // The application may install its metrics recorder after the first client has connected.
    let recorder = metrics_exporter_prometheus::PrometheusBuilder::new().build_recorder();
    let _installed = metrics::set_default_local_recorder(&recorder);
    let socket = connect(&endpoint).await;
    for topic in ["room:1", "room:2"] {
        let (_, room) = socket.join(topic, json!({})).await.expect("admitted");
        room.push("wait", json!({}));
    }
    socket.join("room:endless", json!({})).await.expect_err("timed out");
    socket.join("quiet:1", json!({})).await.expect("admitted");
    let text = recorder.handle().render();
    let labels = |route| format!("{{socket=\"telemetry::UserSocket\",route=\"{route}\"}}");
    for line in [
        "wingbeat_channels_connect_duration_seconds_sum{socket=\"telemetry::UserSocket\"} 0.05".to_owned(),
        format!("wingbeat_channels_join_duration_seconds_count{} 3", labels("room:*")),
        format!("wingbeat_channels_join_duration_seconds_sum{} 34", labels("room:*")),
        format!("wingbeat_channels_join_duration_seconds_count{} 1", labels("quiet:*")),
        format!("wingbeat_channels_handle_in_duration_seconds_sum{} 6", labels("room:*")),
    ] {
        assert!(text.lines().any(|other| other == line), "{line} in\n{text}");
    }
    assert!(!text.contains("room:1"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn wrong_payloads_whose_details_the_client_gets_are_logged_once_a_second() {
    let options = MountOptions::new().with_payload_errors(true);
    let endpoint = TestEndpoint::start(Endpoint::new(Config::new()).socket_with::<UserSocket>("/socket", options));
    let (_, desk) = connect(&endpoint).await.join("desk", json!({})).await.expect("admitted");
    let (log, _listening) = Log::listen(Level::WARN);
    for _ in 0..3 {
        let login = desk.push("login", json!({ "pin": "hunter2" }));
        assert_reply!(desk, login, "error", { "field": "pin" });
    }
    let lines = log.take();
    assert_matches!(&lines[..], [line] if line.contains("pin: invalid type") && !line.contains("hunter2"));
}

#[tokio::test(start_paused = true)]
async fn failed_broadcasts_are_logged_once_a_second() {
    let adapter = Hub::new().node("one");
    let endpoint = TestEndpoint::start(endpoint().with_adapter(adapter.clone()));
    let (_, room) = connect(&endpoint).await.join("room:a", json!({})).await.expect("admitted");
    adapter.shutdown();
    let (log, _listening) = Log::listen(Level::WARN);
    for suppressed in [0, 2] {
        for _ in 0..3 {
            let shout = room.push("shout", json!({}));
            assert_reply!(room, shout, "ok");
        }
        let lines: Vec<_> = log.take().into_iter().filter(|line| line.contains("did not reach all")).collect();
        assert_matches!(&lines[..], [line] if line.ends_with(&format!("suppressed={suppressed}")));
        endpoint.run(sleep(Duration::from_secs(1))).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_without_a_broker_warns_once_of_a_broadcast_that_a_broker_would_refuse() {
    let with_broker = TestEndpoint::start(endpoint().with_adapter(Hub::new().node("node-0123456789abcdef")));
    let (log, _listening) = Log::listen(Level::WARN);
    let warnings = || log.take().iter().filter(|line| line.contains("a broker would refuse")).count();
    let send = |endpoint: &TestEndpoint, bytes| {
        endpoint.handle().broadcast("room:1", "big", Payload::Binary(vec![0; bytes].into())).is_ok()
    };
    let largest = (0..1 << 20).rev().find(|bytes| send(&with_broker, *bytes)).expect("one that fits");
    assert_eq!(warnings(), 0);
    for endpoint in [endpoint(), endpoint().with_history("room:*", wingbeat_channels::History::default())] {
        let alone = TestEndpoint::start(endpoint);
        for (bytes, expected) in [(largest, 0), (largest + 1, 1), (largest + 1, 0)] {
            assert!(send(&alone, bytes));
            assert_eq!(warnings(), expected, "{bytes}");
        }
    }
}

/// Has a role, and logs in with a token that lasts for the given number of hours.
#[derive(PartialEq)]
struct Renewing(String);

impl Socket for Renewing {
    type State = ();

    fn channels(_: &mut Routes<Self>) {}

    async fn connect(params: &Params, cx: &ConnectInfo<()>) -> Result<Self, Refusal> {
        let socket = Self(params.get("role").expect("a role").to_owned());
        let Some(hours) = params.get("hours") else { return Ok(socket) };
        let expires_at = wingbeat_channels::testing::wall_time() + Duration::from_hours(hours.parse().expect("hours"));
        cx.login(&wingbeat_channels::token::Validity::new(None, Some(expires_at), None), socket)
    }

    fn id(&self) -> Option<String> {
        Some("ada".into())
    }
}

/// Connects with the role `old` and a token for an hour, and then renews with `params`.
async fn renew_with(endpoint: &TestEndpoint, params: serde_json::Value) {
    let socket = endpoint.connect::<Renewing>(json!({ "role": "old", "hours": 1 })).await.expect("let in");
    socket.reauth(params, None).await.expect("accepted");
}

#[tokio::test(start_paused = true)]
async fn a_socket_that_cannot_be_compared_at_a_renewal_is_logged_with_the_remedy() {
    let (log, _listening) = Log::listen(Level::WARN);
    let endpoint = TestEndpoint::start(Endpoint::new(Config::new()).socket::<Renewing>("/socket"));
    log.take();
    for _ in 0..2 {
        renew_with(&endpoint, json!({ "role": "old" })).await;
    }
    log.expect(&[
        r#"WARN [client] clients reconnect at every renewal socket="Renewing" cause="the server cannot compare the sockets" remedy="derive PartialEq and end connect with cx.login, or implement Socket::reauth""#,
    ]);
}

#[tokio::test(start_paused = true)]
async fn changed_sockets_are_logged_only_if_no_new_token_has_left_one_unchanged() {
    let (log, _listening) = Log::listen(Level::WARN);
    let endpoint = TestEndpoint::start(Endpoint::new(Config::new()).socket::<Renewing>("/socket"));
    log.take();
    let changed = ("new", 2);
    let unchanged = ("old", 2);
    let same_token = ("old", 1);
    for (role, hours) in [changed, changed, unchanged, changed, same_token, changed] {
        renew_with(&endpoint, json!({ "role": role, "hours": hours })).await;
    }
    log.expect(&[]);
    renew_with(&endpoint, json!({ "role": "new", "hours": 2 })).await;
    log.expect(&[
        r#"WARN [client] clients reconnect at every renewal socket="Renewing" cause="the new socket never equals the old one" remedy="remove the fields that differ between tokens, such as the expiry, or implement Socket::reauth""#,
    ]);
}
