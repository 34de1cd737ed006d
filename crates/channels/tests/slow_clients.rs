//! Tests clients that do not read: what each policy drops for them, that they learn about it, and that all other
//! clients get everything. Uses real sockets, so the number and size of the messages must exceed what the kernel
//! buffers.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value, json};
use wingbeat_channels::{
    Channel, Config, ConnectInfo, ConnectionId, Context, Delivery, Endpoint, EndpointHandle, Intercepted, Joined,
    MountOptions, Observer, Outcome, Params, Payload, RawEvent, Refusal, Routes, Socket, Topic, WhenSlow, not_found,
};
use wingbeat_phoenix::PayloadRef;
use wingbeat_testkit::{PATIENCE, block_on, eventually};
use wingbeat_transport::{Cause, Closed};

use crate::support::{Client, Started};

/// How many broadcasts of a topic may wait for one client. This is below the limit at which the server stops reading
/// from the client, so that the client still gets replies.
const MAX_MESSAGES: usize = 30;
const MAX_BYTES: usize = 48 << 10;

/// The number of ticks in a flood. They are much more than the kernel and the server buffer for one connection.
const COUNT: u64 = 4000;
const KEYS: u64 = 20;

/// The approximate size of a tick in bytes.
const PAD: usize = 1200;

struct User;

impl Socket for User {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        for (pattern, when_slow) in [
            ("oldest:*", WhenSlow::DropOldest),
            ("newest:*", WhenSlow::DropNewest),
            ("latest:*", WhenSlow::latest_by_field("key")),
        ] {
            routes
                .channel::<Feed>(pattern)
                .with_when_slow(when_slow)
                .with_max_unsent_broadcasts(MAX_MESSAGES, MAX_BYTES);
        }
        routes.channel::<Feed>("plain:*");
        routes.channel::<Feed>("strict:*").with_when_slow(WhenSlow::DropOldest).with_never_dropped(["tick"]);
        routes.channel::<Feed>("quiet:*").with_when_slow(WhenSlow::DropNewest).with_drop_reports(false);
        routes.channel::<Feed>("roomy:*").with_when_slow(WhenSlow::DropOldest);
        routes
            .channel::<Seen>("seen:*")
            .with_when_slow(WhenSlow::latest_by_field("key"))
            .with_max_unsent_broadcasts(MAX_MESSAGES, MAX_BYTES);
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }

    /// For some clients, a name stands for the topic `acme/<name>`.
    fn scope(&self, name: &str, join: PayloadRef<'_>) -> Topic {
        match join.parse::<Value>() {
            Ok(join) if join["of"] == "acme" => format!("acme/{name}").into(),
            _ => name.into(),
        }
    }

    fn unscope(topic: &str) -> &str {
        topic.split_once('/').map_or(topic, |(_, name)| name)
    }
}

/// Replies with the payload that it gets.
struct Feed;

impl Channel for Feed {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, event: RawEvent, cx: &mut Context<Self>) -> Outcome {
        if event.event == "export" {
            (0..30).for_each(|_| cx.push("row", json!({ "text": "x".repeat(100_000) })));
        }
        if event.event == "stop" {
            tokio::task::yield_now().await;
            cx.broadcast_from("stopped", json!({}));
        }
        if event.event == "push" {
            cx.push("pushed", event.payload.clone());
        }
        Outcome::ok(event.payload)
    }
}

/// A channel that intercepts every broadcast of the event `tick`.
struct Seen;

impl Channel for Seen {
    type Socket = User;
    type In = RawEvent;
    const INTERCEPT: &'static [&'static str] = &["tick"];

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, event: RawEvent, _: &mut Context<Self>) -> Outcome {
        Outcome::ok(event.payload)
    }

    async fn handle_out(&mut self, _: &Intercepted, _: &mut Context<Self>) -> Delivery {
        Delivery::Pass
    }
}

/// Records the reported drops, and the close codes of clients that are too slow.
#[derive(Default)]
struct Notes {
    dropped: Mutex<BTreeMap<String, u64>>,
    closed: Mutex<Option<Sender<u16>>>,
}

impl Observer for Notes {
    fn handle_drop(&self, _: ConnectionId, topic: &Topic, count: u64) {
        *self.dropped.lock().unwrap().entry(topic.to_string()).or_default() += count;
    }

    fn handle_disconnect(&self, _: ConnectionId, closed: &Closed) {
        if closed.cause == Cause::SlowConsumer
            && let Some(sender) = &*self.closed.lock().unwrap()
        {
            let _ = sender.send(closed.code.value());
        }
    }
}

struct Server {
    running: Started,
    handle: EndpointHandle,
    notes: Arc<Notes>,
    closed: Receiver<u16>,
}

fn serve() -> Server {
    let mut config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(2);
    config.transport.send_buffer_bytes = Some(32 << 10);
    let (sender, closed) = channel();
    let notes = Arc::new(Notes { closed: Mutex::new(Some(sender)), ..Notes::default() });
    // The clients that read send nothing during a flood, however long it takes.
    let options = MountOptions::new().with_timeout(None);
    let endpoint = Endpoint::new(config).socket_with::<User>("/socket", options).with_observer(notes.clone());
    let handle = endpoint.handle();
    Server { running: Started::of(endpoint.start(not_found()).expect("a loopback port")), handle, notes, closed }
}

impl Server {
    fn address(&self) -> SocketAddr {
        self.running.local_addr()
    }

    fn join(&self, topic: &str) -> Client {
        let mut client = Client::connect(self.address(), "/socket/websocket?vsn=2.0.0");
        client.join("1", topic);
        client
    }

    fn tick(&self, topic: &str, n: u64) {
        let payload = json!({ "n": n, "key": n % KEYS, "pad": "x".repeat(PAD) });
        self.handle.broadcast(topic, "tick", payload).expect("the workers live");
    }
}

/// What a client has received.
#[derive(Debug, Default)]
struct Got {
    ticks: Vec<u64>,
    replies: Vec<String>,
    pushes: usize,
    /// The number of missed ticks that the server has reported.
    reported: u64,
}

impl Got {
    fn take(&mut self, text: &str) {
        let message: Value = serde_json::from_str(text).unwrap_or_else(|_| panic!("{text}"));
        match message[3].as_str().expect("an event") {
            "tick" => {
                assert_eq!(message[4]["pad"].as_str().map(str::len), Some(PAD), "a tick is whole");
                self.ticks.push(message[4]["n"].as_u64().expect("a number"));
            }
            "phx_reply" => self.replies.push(message[1].as_str().expect("a ref").into()),
            "pushed" => self.pushes += 1,
            "wingbeat_dropped" => {
                assert_eq!(message[0], "1", "stamped with the join's ref, so that phoenix.js takes it");
                self.reported += message[4]["count"].as_u64().expect("a number");
            }
            other => panic!("{other}"),
        }
    }
}

/// Reads until each of `count` ticks has come or was reported as missed, and then the rest.
fn read_to_the_end(client: &mut Client, topic: &str, count: u64) -> Got {
    let mut got = Got::default();
    while (got.ticks.len() as u64) + got.reported < count {
        got.take(&client.recv());
    }
    client.send(&format!(r#"["1","end","{topic}","echo",{{}}]"#));
    while got.replies.last().is_none_or(|last| last != "end") {
        got.take(&client.recv());
    }
    got
}

/// Sends `COUNT` ticks to ten clients that do not read and to ten that do. Returns those that do not read. They still
/// send something now and then.
fn flood(server: &Server, topic: &str) -> Vec<Client> {
    let mut stuck: Vec<_> = (0..10).map(|_| server.join(topic)).collect();
    let readers: Vec<_> = (0..10)
        .map(|_| {
            let (mut client, topic) = (server.join(topic), topic.to_owned());
            let (sender, read) = channel();
            let thread = std::thread::spawn(move || {
                let mut got = Got::default();
                while (got.ticks.len() as u64) < COUNT {
                    got.take(&client.recv());
                    let _ = sender.send(got.ticks.len() as u64);
                }
                assert_eq!((got.reported, client_end(&mut client, &topic)), (0, true));
                assert!(got.ticks.iter().copied().eq(0..COUNT), "everything, in order");
            });
            (read, thread)
        })
        .collect();
    for n in 0..COUNT {
        server.tick(topic, n);
        if n % 10 == 9 {
            // Wait for the clients that read.
            for (read, _) in &readers {
                while read.recv_timeout(PATIENCE).expect("the others get everything") <= n {}
            }
        }
        if n % 200 == 199 {
            let event = if n % 400 == 199 { "push" } else { "echo" };
            for client in &mut stuck {
                // With some policies, the client was disconnected long ago.
                let _ = client.try_send(&format!(r#"["1","{n}","{topic}","{event}",{{}}]"#));
            }
        }
    }
    for (_, thread) in readers {
        thread.join().expect("no panic");
    }
    stuck
}

/// Sends a push, and returns whether its reply is the next message that the client receives.
fn client_end(client: &mut Client, topic: &str) -> bool {
    client.send(&format!(r#"["1","end","{topic}","echo",{{}}]"#));
    client.recv().contains(r#""end""#)
}

/// Floods `topic`, and checks what is true for every policy. Returns what the clients that did not read have received
/// in the end.
#[track_caller]
fn check(topic: &str) -> Vec<Got> {
    let server = serve();
    let mut stuck = flood(&server, topic);
    let bound = stuck.len() as u64 * (MAX_BYTES as u64 + (40 << 10));
    let waiting = server
        .running
        .clock()
        .advance_to("output waits", || Some(server.running.workers().stats().output_bytes).filter(|bytes| *bytes > 0));
    assert!(waiting <= bound, "{waiting} bytes wait, {bound} may");
    let all: Vec<_> = stuck.iter_mut().map(|client| read_to_the_end(client, topic, COUNT)).collect();
    let answered: Vec<String> =
        (0..COUNT).filter(|n| n % 200 == 199).map(|n| n.to_string()).chain(["end".into()]).collect();
    let mut dropped = 0;
    for got in &all {
        assert!(got.ticks.is_sorted_by(|one, next| one < next), "the order holds: {:?}", got.ticks);
        assert_eq!(got.reported, COUNT - got.ticks.len() as u64, "what was dropped is what did not arrive");
        assert!(got.reported > COUNT / 2, "{} of them were dropped", got.reported);
        assert_eq!(got.replies, answered, "no reply is dropped");
        assert_eq!(got.pushes, 10, "nor what is for this client alone");
        dropped += got.reported;
    }
    assert_eq!(server.handle.stats().dropped, dropped);
    assert_eq!(server.notes.dropped.lock().unwrap().get(topic), Some(&dropped));
    assert!(server.closed.try_recv().is_err(), "nobody is closed");
    all
}

#[test]
fn drop_oldest_delivers_the_newest() {
    for got in check("oldest:1") {
        let run = got.ticks.windows(2).rev().take_while(|two| two[0] + 1 == two[1]).count() + 1;
        assert_eq!(got.ticks.last(), Some(&(COUNT - 1)));
        assert!((MAX_MESSAGES - 5..=MAX_MESSAGES).contains(&run), "{run} have waited");
    }
}

#[test]
fn drop_newest_delivers_the_oldest() {
    for got in check("newest:1") {
        let run = got.ticks.windows(2).take_while(|two| two[0] + 1 == two[1]).count() + 1;
        assert!(run >= MAX_MESSAGES, "{run}: {:?}", got.ticks);
        // After the queue was full, the kernel may accept a little more data once or twice, which makes space for some
        // newer ticks. But no tick from the second half of the flood may arrive.
        assert!(got.ticks.last().is_some_and(|last| *last < COUNT / 2), "{:?}", got.ticks);
    }
}

#[test]
fn latest_by_key_delivers_the_newest_of_each_key() {
    for got in check("latest:1") {
        let newest: Vec<_> = (COUNT - KEYS..COUNT).collect();
        assert!(got.ticks.ends_with(&newest), "{:?}", got.ticks);
        let before = got.ticks[got.ticks.len() - newest.len() - 1];
        assert!(before < COUNT / 2, "one of each key has waited, {before} is from before the jam");
    }
}

#[test]
fn slow_clients_are_disconnected_by_default() {
    let server = serve();
    let clock = server.running.clock();
    let stuck = ["plain:1", "strict:1"].map(|topic| flood(&server, topic));
    // The server closes a connection that has read nothing for ten minutes, and drops it 10 s later at the latest.
    clock.advance(Duration::from_secs(600 + 20));
    // The kernel runs on the real clock, and may accept a little more data a few times. Each time, the ten minutes
    // begin again.
    let mut checks = 0..120;
    let next = |_: &Client| loop {
        if let Ok(code) = server.closed.try_recv() {
            return code;
        }
        assert!(checks.next().is_some(), "a client that reads nothing stays connected");
        clock.advance(Duration::from_secs(30));
    };
    assert_eq!(stuck.iter().flatten().map(next).collect::<Vec<_>>(), [1013; 20]);
    assert!(server.closed.try_recv().is_err(), "nobody else");
    assert_eq!(server.handle.stats().dropped, 0);
}

/// Sends ticks to `topic`, whose only client does not read, until `enough` were dropped. Returns how many were sent.
fn flood_one(server: &Server, topic: &str, enough: u64) -> u64 {
    let before = server.handle.stats().dropped;
    let mut sent = 0_u64;
    while server.handle.stats().dropped < before + enough {
        server.tick(topic, sent);
        sent += 1;
        if sent.is_multiple_of(100) {
            // Wait for the workers, whose inboxes have a limit.
            block_on(server.handle.list_sockets());
        }
        assert!(sent < 100_000, "nothing is dropped");
    }
    sent
}

#[test]
fn a_channel_that_intercepts_drops_as_well() {
    let server = serve();
    let mut client = server.join("seen:1");
    let sent = flood_one(&server, "seen:1", 2000);
    let got = read_to_the_end(&mut client, "seen:1", sent);
    assert_eq!(got.reported, sent - got.ticks.len() as u64);
    let keys: std::collections::BTreeSet<_> = got.ticks.iter().rev().take(KEYS as usize).map(|n| n % KEYS).collect();
    assert_eq!((keys.len() as u64, got.ticks.last()), (KEYS, Some(&(sent - 1))));
}

#[test]
fn drops_are_reported_for_each_topic() {
    let server = serve();
    let mut client = server.join("oldest:a");
    client.send(r#"["2","2","newest:b","phx_join",{}]"#);
    assert!(client.recv().contains(r#""ok""#));
    let sent = [flood_one(&server, "oldest:a", 100), flood_one(&server, "newest:b", 100)];
    let (mut ticks, mut reported) = ([0, 0], [0, 0]);
    while ticks[0] + reported[0] < sent[0] || ticks[1] + reported[1] < sent[1] {
        let message: Value = serde_json::from_str(&client.recv()).unwrap();
        let of = usize::from(message[2] == "newest:b");
        match message[3].as_str() {
            Some("tick") => ticks[of] += 1,
            Some("wingbeat_dropped") => {
                assert_eq!(message[0], ["1", "2"][of]);
                reported[of] += message[4]["count"].as_u64().unwrap();
            }
            other => panic!("{other:?}"),
        }
    }
    assert_eq!([ticks[0] + reported[0], ticks[1] + reported[1]], sent);
    // How the reported drops are divided between the two topics depends on the worker's timing, because earlier
    // messages may still be underway.
    assert!(reported.iter().all(|reported| *reported > 0) && reported[0] + reported[1] >= 200, "{reported:?}");
}

#[test]
fn a_route_can_disable_the_reports_to_clients() {
    let server = serve();
    let mut client = server.join("quiet:1");
    let sent = flood_one(&server, "quiet:1", 500);
    client.send(r#"["1","end","quiet:1","echo",{}]"#);
    let mut got = Got::default();
    while got.replies.is_empty() {
        got.take(&client.recv());
    }
    client.expect_silence();
    assert!(got.reported == 0 && (got.ticks.len() as u64) < sent, "{got:?}");
    assert_eq!(server.notes.dropped.lock().unwrap().get("quiet:1"), Some(&(sent - got.ticks.len() as u64)));
}

#[test]
fn a_slow_client_gets_the_reply_to_its_leave() {
    let server = serve();
    let mut client = server.join("oldest:1");
    flood_one(&server, "oldest:1", 100);
    client.send(r#"["1","9","oldest:1","phx_leave",{}]"#);
    let mut last = Vec::new();
    while last.last().is_none_or(|event| event != "phx_close") {
        let message: Value = serde_json::from_str(&client.recv()).unwrap();
        last.push(message[3].as_str().unwrap().to_owned());
    }
    assert!(last.ends_with(&["phx_reply".into(), "phx_close".into()]), "{last:?}");
    client.expect_silence();
}

#[test]
fn the_policy_of_a_route_holds_for_scoped_topics() {
    for name in ["oldest:1", "seen:1"] {
        let (server, topic) = (serve(), format!("acme/{name}"));
        let mut client = Client::connect(server.address(), "/socket/websocket?vsn=2.0.0");
        client.send(&format!(r#"["1","1","{name}","phx_join",{{"of":"acme"}}]"#));
        assert!(client.recv().contains(r#""ok""#));
        let sent = flood_one(&server, &topic, 500);
        let got = read_to_the_end(&mut client, name, sent);
        assert_eq!(got.reported, sent - got.ticks.len() as u64, "{name}");
    }
}

#[test]
fn a_client_slower_than_its_topic_gets_replies_and_reports() {
    let server = serve();
    let mut client = server.join("roomy:1");
    let mut sent = flood_one(&server, "roomy:1", 100);
    client.send(r#"["1","beat","roomy:1","echo",{}]"#);
    eventually("the push is handled", || server.handle.stats().handled > 0);
    let mut got = Got::default();
    while got.reported == 0 || got.replies.is_empty() {
        // Send four ticks for each one that is read.
        for n in sent..sent + 4 {
            server.tick("roomy:1", n);
        }
        sent += 4;
        assert!(sent < 100_000, "it is never reported");
        got.take(&client.recv());
    }
    assert_eq!(got.replies, ["beat"]);
}

#[test]
fn drops_of_a_disconnected_client_are_counted() {
    let server = serve();
    let mut client = server.join("oldest:1");
    flood_one(&server, "oldest:1", 100);
    client.send("no message");
    eventually("it is counted", || {
        let dropped = server.handle.stats().dropped;
        (server.notes.dropped.lock().unwrap().get("oldest:1") == Some(&dropped)).then_some(())
    });
}

#[test]
fn a_channel_hears_a_client_that_reads_nothing_of_its_export() {
    let server = serve();
    let mut slow = server.join("plain:1");
    let mut witness = server.join("plain:1");
    for event in ["export", "stop", "stop", "stop"] {
        slow.send(&format!(r#"["1","2","plain:1","{event}",{{}}]"#));
    }
    (0..3).for_each(|_| assert!(witness.recv().contains("stopped")));
}
