//! Tests rate limits, and limits for waiting messages. The rates are so low that only the burst is allowed during a
//! test.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::Value;
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, EndpointHandle, Joined, LongPollOptions, MountOptions,
    ObservedLimit, Observer, Outcome, Params, Payload, Rate, RateLimits, RawEvent, Refusal, Routes, Socket, Topic,
    not_found,
};
use wingbeat_testkit::ask;

use crate::support::client::upgrade;
use crate::support::{Client, Started, serve_with};

struct User;

impl Socket for User {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Echo>("plain:*");
        routes.channel::<Echo>("slow:*").with_rate_limit(Rate::per_minute(1).with_burst(3));
        routes.channel::<Echo>("picky:*").with_event_rate_limit("rare", Rate::per_minute(1).with_burst(2));
    }

    async fn connect(params: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        assert!(params.get("never").is_none(), "who may not connect is not asked");
        Ok(Self)
    }

    fn id(&self) -> Option<String> {
        Some("users:1".into())
    }
}

struct Echo;

impl Channel for Echo {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, event: RawEvent, _: &mut Context<Self>) -> Outcome {
        Outcome::ok(event.payload)
    }
}

/// Records which limits were exceeded.
#[derive(Default)]
struct Notes(Mutex<Vec<String>>);

impl Observer for Notes {
    fn handle_limit(&self, limit: &ObservedLimit<'_>) {
        let ObservedLimit { limit, topic, event, is_dry, .. } = limit;
        let (topic, event) = (topic.unwrap_or("-"), event.unwrap_or("-"));
        self.0.lock().unwrap().push(format!("{} {topic} {event} {is_dry}", limit.name()));
    }
}

struct Server {
    running: Started,
    handle: EndpointHandle,
    notes: Arc<Notes>,
}

fn serve(limits: RateLimits) -> Server {
    serve_mount(MountOptions::new().with_rate_limits(limits))
}

fn serve_mount(options: MountOptions) -> Server {
    let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
    let notes = Arc::new(Notes::default());
    let options = options.with_longpoll(LongPollOptions::new());
    let endpoint = Endpoint::new(config).socket_with::<User>("/socket", options).with_observer(notes.clone());
    let handle = endpoint.handle();
    Server { running: Started::of(endpoint.start(not_found()).expect("a loopback port")), handle, notes }
}

impl Server {
    fn connect(&self) -> Client {
        Client::connect(self.running.local_addr(), "/socket/websocket?vsn=2.0.0")
    }

    fn get(&self, target: &str) -> String {
        ask(self.running.local_addr(), &upgrade(target, ""))
    }

    fn noted(&self) -> Vec<String> {
        std::mem::take(&mut self.notes.0.lock().unwrap())
    }
}

/// Sends `text`, and expects the refusal `rate_limited` with a retry time of at most one minute.
#[track_caller]
fn expect_refusal(client: &mut Client, text: &str) {
    client.send(text);
    let (answer, sent): (Value, Value) =
        (serde_json::from_str(&client.recv()).unwrap(), serde_json::from_str(text).unwrap());
    assert_eq!([&answer[0], &answer[1], &answer[2]], [&sent[0], &sent[1], &sent[2]]);
    assert_eq!((&answer[3], &answer[4]["status"]), (&"phx_reply".into(), &"error".into()));
    let response = &answer[4]["response"];
    let retry_after = response["retry_after_ms"].as_u64().expect("a number");
    assert_eq!(response["reason"], "rate_limited");
    assert_eq!(retry_after, 60_000);
}

fn echo(topic: &str, event: &str) -> (String, String) {
    let (sent, reply) = (format!(r#"["1","7","{topic}","{event}",{{}}]"#), r#"{"response":{},"status":"ok"}"#);
    (sent, format!(r#"["1","7","{topic}","phx_reply",{reply}]"#))
}

/// Sends `count` pushes, which must all get a reply.
#[track_caller]
fn push(client: &mut Client, topic: &str, event: &str, count: usize) {
    let (sent, answer) = echo(topic, event);
    for _ in 0..count {
        client.send(&sent);
        client.expect(&[&answer]);
    }
}

#[test]
fn joins_of_a_socket_are_limited() {
    let server = serve(RateLimits::none().with_joins(Rate::per_minute(1).with_burst(2)));
    let mut client = server.connect();
    client.join("1", "plain:1");
    client.join("2", "plain:2");
    expect_refusal(&mut client, r#"["3","3","plain:3","phx_join",{}]"#);
    assert_eq!(server.handle.stats().joins, 2, "no channel was asked");
    client.check(
        r#"["2","9","plain:2","phx_leave",{}]"#,
        &[r#"["2","9","plain:2","phx_reply",{"response":{},"status":"ok"}]"#, r#"["2","2","plain:2","phx_close",{}]"#],
    );
    expect_refusal(&mut client, r#"["4","4","plain:2","phx_join",{}]"#);
    push(&mut client, "plain:1", "e", 100);
    server.connect().join("1", "plain:3");
    assert_eq!(server.noted(), ["joins plain:3 phx_join false", "joins plain:2 phx_join false"]);
    assert_eq!(server.handle.stats().rate_limited, 2);
}

#[test]
fn a_bucket_refills_by_the_clock_of_its_own_endpoint() {
    // The clock of the first endpoint is ahead of that of the second.
    for head_start in [Duration::from_secs(30), Duration::ZERO] {
        let server = serve(RateLimits::none().with_joins(Rate::per_second(1)));
        let clock = server.running.clock();
        clock.advance(head_start);
        let mut client = server.connect();
        client.join("1", "plain:1");
        clock.advance(Duration::from_secs(1));
        client.join("2", "plain:2");
    }
}

#[test]
fn messages_of_a_socket_are_limited() {
    let server = serve(RateLimits::none().with_messages(Rate::per_minute(1).with_burst(5)));
    let mut client = server.connect();
    client.join("1", "plain:1");
    client.expect_silence();
    push(&mut client, "plain:1", "e", 3);
    expect_refusal(&mut client, &echo("plain:1", "e").0);
    expect_refusal(&mut client, r#"[null,"5","phoenix","heartbeat",{}]"#);
    // A push without a ref gets no reply. A leave is still handled.
    client.send(r#"["1",null,"plain:1","e",{}]"#);
    client.send(r#"["1","9","plain:1","phx_leave",{}]"#);
    client.expect(&[
        r#"["1","9","plain:1","phx_reply",{"response":{},"status":"ok"}]"#,
        r#"["1","1","plain:1","phx_close",{}]"#,
    ]);
    let stats = server.handle.stats();
    assert_eq!((stats.handled, stats.rate_limited), (3, 3), "nothing was woken for what was refused");
}

#[test]
fn pushes_to_a_topic_are_limited() {
    let server = serve(RateLimits::none());
    let mut client = server.connect();
    client.join("1", "slow:1");
    push(&mut client, "slow:1", "e", 2);
    push(&mut client, "slow:1", "f", 1);
    expect_refusal(&mut client, &echo("slow:1", "f").0);
    client.join("1", "slow:2");
    push(&mut client, "slow:2", "e", 3);
    // Leaving and rejoining does not refill the bucket.
    client.send(r#"["1","9","slow:1","phx_leave",{}]"#);
    assert!(client.recv().contains("phx_reply") && client.recv().contains("phx_close"));
    client.join("1", "slow:1");
    expect_refusal(&mut client, &echo("slow:1", "e").0);
    let mut other = server.connect();
    other.join("1", "slow:1");
    push(&mut other, "slow:1", "e", 3);
    assert_eq!(server.noted(), ["topic slow:1 f false", "topic slow:1 e false"]);
    assert_eq!(server.handle.stats().handled, 9);
}

#[test]
fn pushes_do_not_use_up_the_rate_of_renewals() {
    let server = serve(RateLimits::none());
    let mut client = server.connect();
    client.join("1", "slow:1");
    for event in ["e", "reauth"] {
        push(&mut client, "slow:1", event, 3);
        expect_refusal(&mut client, &echo("slow:1", event).0);
    }
}

#[test]
fn pushes_of_an_event_are_limited() {
    let server = serve(RateLimits::none());
    let mut client = server.connect();
    client.join("1", "picky:1");
    push(&mut client, "picky:1", "rare", 2);
    expect_refusal(&mut client, &echo("picky:1", "rare").0);
    push(&mut client, "picky:1", "other", 100);
    assert_eq!(server.noted(), ["event picky:1 rare false"]);
}

#[test]
fn a_client_with_too_many_refusals_is_closed() {
    let limits = RateLimits::none().with_messages(Rate::per_minute(1)).with_refusals(Rate::per_minute(3));
    let server = serve(limits);
    let mut client = server.connect();
    client.join("1", "plain:1");
    for _ in 0..3 {
        expect_refusal(&mut client, &echo("plain:1", "e").0);
    }
    client.send(&echo("plain:1", "e").0);
    let close = client.recv_close();
    assert_eq!((u16::from(close.code()), close.reason()), (1008, "rate limited"));
    assert_eq!(server.noted()[3..], ["messages plain:1 e false", "refusals plain:1 e false"]);
}

#[test]
fn a_refused_message_counts_for_no_other_limit() {
    let server = serve(RateLimits::none().with_messages(Rate::per_minute(1).with_burst(10)));
    let mut client = server.connect();
    client.join("1", "slow:1");
    push(&mut client, "slow:1", "e", 3);
    for _ in 0..20 {
        expect_refusal(&mut client, &echo("slow:1", "e").0);
    }
    client.join("1", "plain:1");
    push(&mut client, "plain:1", "e", 5);
    expect_refusal(&mut client, &echo("plain:1", "e").0);
    assert_eq!(server.noted()[19..], ["topic slow:1 e false", "messages plain:1 e false"]);
}

#[test]
fn a_dry_run_counts_connections_of_an_id() {
    let limits = RateLimits::none().with_dry_run(true);
    let server = serve_mount(MountOptions::new().with_rate_limits(limits).with_max_connections_per_id(1));
    let mut clients = [server.connect(), server.connect()];
    clients.iter_mut().for_each(|client| client.join("1", "plain:1"));
    assert_eq!(server.noted(), ["connections_per_id - - true"]);
    let stats = server.handle.stats();
    assert_eq!((stats.rate_limited, stats.would_limit), (0, 1));
}

#[test]
fn a_dry_run_refuses_no_client() {
    let limits = RateLimits::none()
        .with_connects(Rate::per_minute(1))
        .with_private_counted(true)
        .with_joins(Rate::per_minute(1))
        .with_messages(Rate::per_minute(1))
        .with_refusals(Rate::per_minute(1))
        .with_dry_run(true);
    let server = serve(limits);
    drop(server.connect());
    let mut client = server.connect();
    client.join("1", "plain:1");
    client.join("1", "slow:1");
    push(&mut client, "slow:1", "e", 20);
    let stats = server.handle.stats();
    assert_eq!((stats.rate_limited, stats.would_limit, stats.handled), (0, 22, 20));
    let noted = server.noted();
    assert_eq!(noted[..3], ["connects - - true", "messages slow:1 phx_join true", "messages slow:1 e true"]);
    assert!(noted.len() == 22 && noted.iter().all(|note| note.ends_with(" true")), "{noted:?}");
}

#[test]
fn connects_of_an_address_are_limited() {
    let limits = RateLimits::none().with_connects(Rate::per_minute(1).with_burst(2));
    let server = serve(limits.clone());
    for _ in 0..10 {
        assert!(server.get("/socket/websocket").starts_with("HTTP/1.1 101"), "loopback is let pass");
    }
    let server = serve(limits.with_private_counted(true));
    for target in ["/socket/websocket", "/socket/longpoll"] {
        assert!(!server.get(target).starts_with("HTTP/1.1 4"), "{target}");
    }
    let answer = server.get("/socket/websocket?never=1");
    assert!(answer.starts_with("HTTP/1.1 429"), "{answer}");
    let retry_after = answer.to_lowercase().lines().find_map(|line| line.strip_prefix("retry-after: ")?.parse().ok());
    assert!(retry_after.is_some_and(|seconds: u64| (1..=60).contains(&seconds)), "{answer}");
    let polled = server.get("/socket/longpoll?never=1");
    assert!(polled.contains("429"), "{polled}");
    assert_eq!(server.noted(), ["connects - - false", "connects - - false"]);
    let stats = server.handle.stats();
    assert_eq!((stats.connects, stats.rate_limited), (2, 2));
}

#[test]
fn connections_of_an_id_are_limited() {
    let server = serve_mount(MountOptions::new().with_max_connections_per_id(2));
    let mut first = server.connect();
    let _second = server.connect();
    let answer = server.get("/socket/websocket");
    assert!(answer.starts_with("HTTP/1.1 429"), "{answer}");
    let polled = server.get("/socket/longpoll");
    assert!(polled.contains("429"), "{polled}");
    assert_eq!(server.noted(), ["connections_per_id - - false", "connections_per_id - - false"]);
    first.close();
    assert_eq!(first.recv(), "close 1000");
    // Another client can connect as soon as the connection has ended, or a little later.
    while server.get("/socket/websocket").starts_with("HTTP/1.1 429") {}
}

#[test]
fn a_mount_without_limits_has_those_of_the_endpoint() {
    let config = Config::new()
        .with_listen(([127, 0, 0, 1], 0).into())
        .with_threads(1)
        .with_rate_limits(RateLimits::none().with_joins(Rate::per_minute(1)));
    let endpoint = Endpoint::new(config).socket::<User>("/socket");
    let running = Started::of(endpoint.start(not_found()).expect("a loopback port"));
    let mut client = Client::connect(running.local_addr(), "/socket/websocket?vsn=2.0.0");
    client.join("1", "plain:1");
    expect_refusal(&mut client, r#"["3","3","plain:3","phx_join",{}]"#);
}

#[test]
fn the_defaults_allow_what_applications_need() {
    let server = serve(RateLimits::default());
    let mut client = server.connect();
    for round in 0..3 {
        for n in 0..100 {
            client.join(&round.to_string(), &format!("plain:{n}"));
            client.send(&format!(r#"["{round}","9","plain:{n}","phx_leave",{{}}]"#));
            assert!(client.recv().contains("phx_reply") && client.recv().contains("phx_close"));
        }
    }
    client.join("1", "plain:1");
    push(&mut client, "plain:1", "e", 5000);
    assert_eq!(server.handle.stats().rate_limited, 0);
}

#[test]
fn the_default_limit_of_joins_stops_a_flood() {
    let server = serve(RateLimits::default().with_refusals(Rate::per_minute(100)));
    let mut client = server.connect();
    let joins: Vec<String> = (0..3000).map(|n| format!(r#"["{n}","{n}","nowhere:{n}","phx_join",{{}}]"#)).collect();
    client.send_all(&joins.iter().map(String::as_str).collect::<Vec<_>>());
    let mut answers = 0;
    while client.recv() != "close 1008" {
        answers += 1;
    }
    assert!((600..1000).contains(&answers), "the burst, and so many refusals: {answers}");
}

/// A push with a payload of `bytes`, whose callback waits at the gate.
fn slow_echo(topic: &str, message_ref: usize, bytes: usize) -> String {
    format!(r#"["1","{message_ref}","{topic}","slow_echo",{{"x":"{}"}}]"#, "x".repeat(bytes))
}

#[test]
fn messages_that_wait_for_callbacks_share_a_limit_of_bytes() {
    let options = MountOptions::default().with_max_waiting_bytes(300_000).with_max_mailbox_bytes(1 << 20);
    let server = serve_with(1, options);
    let mut client = server.connect();
    for n in 0..5 {
        client.join("1", &format!("room:{n}"));
    }
    let busy = |topic: &str, message_ref| {
        format!(r#"["1","{message_ref}","{topic}","phx_reply",{{"response":{{"reason":"busy"}},"status":"error"}}]"#)
    };
    // Two running callbacks and one push in a mailbox together take most of the limit on waiting bytes.
    client.send(&slow_echo("room:0", 1, 100_000));
    client.send(&slow_echo("room:1", 2, 100_000));
    client.send(&slow_echo("room:1", 3, 90_000));
    client.expect_silence();
    client.send(&slow_echo("room:2", 4, 100_000));
    client.expect(&[&busy("room:2", 4)]);
    client.send(&slow_echo("room:0", 5, 100_000));
    client.expect(&[&busy("room:0", 5)]);
    // A join with a large payload is refused, too. Small messages are still accepted.
    client.send(&format!(r#"["1","6","room:new","phx_join",{{"x":"{}"}}]"#, "x".repeat(100_000)));
    client.expect(&[&busy("room:new", 6)]);
    client.check(r#"["1","7","room:3","ok",{}]"#, &[r#"["1","7","room:3","phx_reply",{"response":{},"status":"ok"}]"#]);
    server.open_gate(1);
    assert!(client.recv().starts_with(r#"["1","1","room:0","phx_reply""#));
    client.send(&slow_echo("room:0", 8, 100_000));
    client.expect_silence();
    server.open_gate(3);
    let mut answered: Vec<_> = (0..3).map(|_| client.recv()[5..8].to_owned()).collect();
    answered.sort_unstable();
    assert_eq!(answered, [r#""2""#, r#""3""#, r#""8""#], "what was taken is answered");
    // A single message is always accepted if no other waits.
    client.send(&slow_echo("room:4", 9, 400_000));
    client.expect_silence();
    server.open_gate(1);
    assert!(client.recv().starts_with(r#"["1","9","room:4","phx_reply",{"response":{"x""#));
}
