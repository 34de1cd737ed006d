//! Tests channels that handle broadcasts: those that they intercept, and those to topics that they have subscribed to.
//! All other broadcasts go to clients without waking a channel. Each row of `conformance/protocols/rows/channels.tsv`
//! needs a test with its id in the name, such as `ch_a12`.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::json;
use tokio::sync::Semaphore;
use wingbeat_channels::{
    Broadcast, Channel, Config, ConnectInfo, Context, Delivery, Endpoint, EndpointHandle, Info, Intercepted, Joined,
    MountOptions, Outcome, Params, Payload, RawEvent, Reason, Refusal, Routes, Socket, Topic, View, not_found,
};
use wingbeat_phoenix::{DecodeError, EncodeError, Message, Outgoing, Serializer, V2Json};

use crate::support::{Client, Started};

/// Panics when it encodes the event `bomb`.
#[derive(Debug)]
struct PanickingSerializer;

impl Serializer for PanickingSerializer {
    fn decode_text<'a>(&self, text: &'a str, scratch: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
        V2Json.decode_text(text, scratch)
    }

    fn decode_binary<'a>(&self, bytes: &'a [u8], scratch: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
        V2Json.decode_binary(bytes, scratch)
    }

    fn encode(&self, outgoing: &Outgoing<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError> {
        assert!(!matches!(outgoing, Outgoing::Push { event: "bomb", .. }), "asked for");
        V2Json.encode(outgoing, output)
    }
}

#[derive(Clone, Default)]
struct App {
    /// How often `handle_out` ran.
    handle_out_calls: Arc<AtomicUsize>,
    /// How many views were made. Clients with the same role share one.
    views_made: Arc<AtomicUsize>,
    gate: Arc<Gate>,
}

struct Gate(Semaphore);

impl Default for Gate {
    fn default() -> Self {
        Self(Semaphore::new(0))
    }
}

struct ViewerSocket;

impl Socket for ViewerSocket {
    type State = App;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Viewer>("view:*");
        routes.channel::<Plain>("*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<App>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

/// Intercepts some events. Its role, which the join sets, decides what its client gets.
struct Viewer {
    role: String,
}

impl Channel for Viewer {
    type Socket = ViewerSocket;
    type In = RawEvent;

    const INTERCEPT: &'static [&'static str] = &["icpt", "other", "bomb"];

    async fn join(_: &Topic, payload: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        let role = payload.parse::<serde_json::Value>()?["role"].as_str().unwrap_or_default().to_owned();
        Ok(Self { role }.into())
    }

    async fn handle_in(&mut self, RawEvent { event, payload }: RawEvent, cx: &mut Context<Self>) -> Outcome {
        match event.as_str() {
            "sandwich" => {
                cx.push("before", json!({}));
                cx.broadcast("icpt", payload);
                cx.push("after", json!({}));
                return Outcome::ok(json!({}));
            }
            "slow" => cx.state().gate.0.acquire().await.expect("never closed").forget(),
            "from" => cx.broadcast_from("icpt", payload),
            event => cx.broadcast(event, payload),
        }
        Outcome::NoReply
    }

    async fn handle_out(&mut self, broadcast: &Intercepted, cx: &mut Context<Self>) -> Delivery {
        cx.state().handle_out_calls.fetch_add(1, Ordering::Relaxed);
        if broadcast.event() == "other" {
            return View::new(json!({ "role": self.role })).into();
        }
        let view = |role: &str| {
            cx.state().views_made.fetch_add(1, Ordering::Relaxed);
            let m: serde_json::Value = broadcast.payload().parse().expect("JSON");
            json!({ "m": m["m"], "role": role })
        };
        match self.role.as_str() {
            "pass" => Delivery::Pass,
            "drop" => Delivery::Drop,
            "stop" => Delivery::Stop(Reason::Normal),
            "crash" => panic!("asked for"),
            "slow" => {
                cx.state().gate.0.acquire().await.expect("never closed").forget();
                Delivery::Pass
            }
            role => broadcast.once(role.to_owned(), || view(role)).into(),
        }
    }
}

/// Intercepts nothing, and subscribes to other topics.
struct Plain;

impl Channel for Plain {
    type Socket = ViewerSocket;
    type In = RawEvent;

    async fn join(topic: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        if topic.subtopic() == "eager" {
            cx.subscribe("news:join").expect("the first");
        }
        if topic.subtopic() == "refused" {
            cx.subscribe("news:join").expect("the first");
            return Err(Refusal::reason("no"));
        }
        Ok(Self.into())
    }

    async fn handle_in(&mut self, RawEvent { event, payload }: RawEvent, cx: &mut Context<Self>) -> Outcome {
        let topic: String = payload.parse::<serde_json::Value>().expect("JSON")["topic"].as_str().unwrap_or("").into();
        match event.as_str() {
            "subscribe" => match cx.subscribe(topic.as_str()) {
                Ok(()) => Outcome::ok(json!({})),
                Err(error) => Outcome::error(json!({ "reason": error.to_string() })),
            },
            "unsubscribe" => {
                cx.unsubscribe(&topic);
                Outcome::ok(json!({}))
            }
            "subscribe_and_say" => {
                cx.subscribe(topic.as_str()).expect("space");
                cx.endpoint().broadcast(topic.as_str(), "said", json!({ "n": 1 })).expect("an object");
                cx.unsubscribe(&topic);
                cx.endpoint().broadcast(topic.as_str(), "said", json!({ "n": 2 })).expect("an object");
                Outcome::ok(json!({}))
            }
            "crash" => panic!("asked for"),
            _ => {
                cx.broadcast_from(&event, payload);
                Outcome::NoReply
            }
        }
    }

    async fn handle_info(&mut self, info: Info, cx: &mut Context<Self>) -> Outcome {
        let broadcast = info.take::<Broadcast>().expect("a broadcast");
        let heard = json!({ "topic": broadcast.topic().as_str(), "event": broadcast.event(),
            "payload": broadcast.payload().as_json() });
        cx.push("heard", heard);
        Outcome::NoReply
    }
}

struct Server {
    running: Started,
    handle: EndpointHandle,
    app: App,
}

fn serve(threads: usize, options: MountOptions) -> Server {
    let app = App::default();
    let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(threads);
    let endpoint = Endpoint::new(config).with_state(app.clone()).socket_with::<ViewerSocket>("/socket", options);
    let handle = endpoint.handle();
    Server { running: Started::of(endpoint.start(not_found()).expect("a loopback port")), handle, app }
}

impl Server {
    fn join(&self, topic: &str, role: &str) -> Client {
        let mut client = Client::connect(self.running.local_addr(), "/socket/websocket?vsn=2.0.0");
        self.join_again(&mut client, topic, role);
        client
    }

    fn join_again(&self, client: &mut Client, topic: &str, role: &str) {
        client.send(&format!(r#"["1","1","{topic}","phx_join",{{"role":"{role}"}}]"#));
        client.expect(&[&ok("1", topic)]);
    }

    fn counts(&self) -> Vec<(String, usize, usize)> {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let counts = runtime.block_on(self.handle.list());
        counts.into_iter().map(|count| (count.topic.to_string(), count.members, count.subscriptions)).collect()
    }
}

fn ok(message_ref: &str, topic: &str) -> String {
    format!(r#"["1","{message_ref}","{topic}","phx_reply",{{"response":{{}},"status":"ok"}}]"#)
}

const PLAIN_ICPT: &str = r#"[null,null,"view:a","icpt",{"m":1}]"#;

fn icpt(role: &str) -> String {
    format!(r#"["1",null,"view:a","icpt",{{"m":1,"role":"{role}"}}]"#)
}

#[test]
fn ch_a12_each_client_gets_the_view_of_its_channel_and_equal_views_are_made_once() {
    let server = serve(1, MountOptions::default());
    let mut users: Vec<_> = (0..20).map(|_| server.join("view:a", "user")).collect();
    let mut moderators: Vec<_> = (0..5).map(|_| server.join("view:a", "moderator")).collect();
    users[0].check(r#"["1","2","view:a","icpt",{"m":1}]"#, &[&icpt("user")]);
    for user in &mut users[1..] {
        user.expect(&[&icpt("user")]);
        user.expect_silence();
    }
    for moderator in &mut moderators {
        moderator.expect(&[&icpt("moderator")]);
        moderator.expect_silence();
    }
    assert_eq!(server.app.handle_out_calls.load(Ordering::Relaxed), 25);
    assert_eq!(server.app.views_made.load(Ordering::Relaxed), 2);
    // Events that no channel intercepts do not wake any, and take the fastlane: `join_ref` is null.
    users[0].send(r#"["1","3","view:a","shout",{"m":1}]"#);
    for client in users.iter_mut().chain(&mut moderators) {
        client.expect(&[r#"[null,null,"view:a","shout",{"m":1}]"#]);
    }
    assert_eq!(server.app.handle_out_calls.load(Ordering::Relaxed), 25);
    // First another intercepted event, whose view is not shared. Then a broadcast to all members but the sender.
    users[0].check(r#"["1","4","view:a","other",{}]"#, &[r#"["1",null,"view:a","other",{"role":"user"}]"#]);
    users[1].expect(&[r#"["1",null,"view:a","other",{"role":"user"}]"#]);
    users[0].check(r#"["1","5","view:a","from",{"m":1}]"#, &[]);
    users[1].expect(&[&icpt("user")]);
}

#[test]
fn ch_a12_channels_that_do_not_intercept_keep_the_fastlane() {
    // Two types of channels serve the same topic, on two sockets.
    struct Other;
    impl Socket for Other {
        type State = App;
        fn channels(routes: &mut Routes<Self>) {
            routes.channel::<Idle>("*");
        }
        async fn connect(_: &Params, _: &ConnectInfo<App>) -> Result<Self, Refusal> {
            Ok(Self)
        }
    }
    struct Idle;
    impl Channel for Idle {
        type Socket = Other;
        type In = RawEvent;
        async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
            Ok(Self.into())
        }
        async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome {
            Outcome::NoReply
        }
        async fn handle_out(&mut self, _: &Intercepted, _: &mut Context<Self>) -> Delivery {
            panic!("intercepts nothing")
        }
    }
    let app = App::default();
    let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
    let endpoint =
        Endpoint::new(config).with_state(app.clone()).socket::<ViewerSocket>("/socket").socket::<Other>("/other");
    let handle = endpoint.handle();
    let server = Server { running: Started::of(endpoint.start(not_found()).expect("a loopback port")), handle, app };
    let mut other = Client::connect(server.running.local_addr(), "/other/websocket?vsn=2.0.0");
    server.join_again(&mut other, "view:a", "");
    let mut viewer = server.join("view:a", "user");
    server.handle.broadcast("view:a", "icpt", json!({ "m": 1 })).unwrap();
    viewer.expect(&[&icpt("user")]);
    other.expect(&[PLAIN_ICPT]);
    // After the last intercepting channel has left, everything works as if there had been none.
    viewer.check(r#"["1","2","view:a","phx_leave",{}]"#, &[&ok("2", "view:a"), r#"["1","1","view:a","phx_close",{}]"#]);
    server.handle.broadcast("view:a", "icpt", json!({ "m": 1 })).unwrap();
    other.expect(&[PLAIN_ICPT]);
    assert_eq!(server.app.handle_out_calls.load(Ordering::Relaxed), 1);
}

#[test]
fn ch_a13_passed_dropped_stopped_crashed() {
    let server = serve(2, MountOptions::default());
    let [mut pass, mut drop, mut stop, mut crash] =
        ["pass", "drop", "stop", "crash"].map(|role| server.join("view:a", role));
    server.join_again(&mut crash, "other:b", "");
    server.handle.broadcast("view:a", "icpt", json!({ "m": 1 })).unwrap();
    pass.expect(&[r#"["1",null,"view:a","icpt",{"m":1}]"#]);
    stop.expect(&[r#"["1","1","view:a","phx_close",{}]"#]);
    crash.expect(&[r#"["1","1","view:a","phx_error",{"reason":"channel_crash"}]"#]);
    for client in [&mut pass, &mut drop, &mut stop, &mut crash] {
        client.expect_silence();
    }
    // The socket and its other channel still work.
    crash.check(r#"["1","9","other:b","subscribe",{"topic":"x"}]"#, &[&ok("9", "other:b")]);
    let viewers = server.counts().into_iter().find(|(topic, ..)| topic == "view:a");
    assert_eq!(viewers, Some(("view:a".into(), 2, 0)));
}

#[test]
fn ch_a12_intercepted_broadcasts_keep_their_order() {
    let server = serve(1, MountOptions::default());
    let mut user = server.join("view:a", "user");
    // As in Phoenix, the channel's own copy comes after its callback and the reply.
    user.check(
        r#"["1","2","view:a","sandwich",{"m":1}]"#,
        &[r#"["1",null,"view:a","before",{}]"#, r#"["1",null,"view:a","after",{}]"#, &ok("2", "view:a"), &icpt("user")],
    );
    // While a callback waits, all later messages keep their order.
    user.send(r#"["1","3","view:a","slow",{}]"#);
    user.expect_silence();
    server.handle.broadcast("view:a", "icpt", json!({ "m": 1 })).unwrap();
    server.handle.broadcast("view:a", "other", json!({})).unwrap();
    // Wait until the worker has handled the broadcasts. Otherwise it could read the client's next push before them.
    server.counts();
    user.check(r#"["1","4","view:a","sandwich",{"m":2}]"#, &[]);
    server.app.gate.0.add_permits(1);
    user.expect(&[
        &icpt("user"),
        r#"["1",null,"view:a","other",{"role":"user"}]"#,
        r#"["1",null,"view:a","before",{}]"#,
        r#"["1",null,"view:a","after",{}]"#,
        &ok("4", "view:a"),
        r#"["1",null,"view:a","icpt",{"m":2,"role":"user"}]"#,
    ]);
    user.expect_silence();
}

#[test]
fn ch_a12_a_serializer_that_panics_ends_the_channel() {
    let options =
        MountOptions::default().with_serializers([(Arc::new(PanickingSerializer) as _, "~> 2.0.0".to_owned())]);
    let server = serve(1, options);
    for role in ["pass", "slow"] {
        let mut client = server.join("view:a", role);
        server.handle.broadcast("view:a", "bomb", json!({})).unwrap();
        server.app.gate.0.add_permits(usize::from(role == "slow"));
        client.expect(&[r#"["1","1","view:a","phx_error",{"reason":"channel_crash"}]"#]);
        server.join_again(&mut client, "view:a", role);
    }
}

#[test]
fn ch_a12_a_slow_handle_out_delays_its_own_channel_alone() {
    let server = serve(1, MountOptions::default());
    let mut slow = server.join("view:a", "slow");
    let mut quick = server.join("view:a", "user");
    server.join_again(&mut slow, "other:b", "");
    for _ in 0..3 {
        server.handle.broadcast("view:a", "icpt", json!({ "m": 1 })).unwrap();
    }
    quick.expect(&[&icpt("user"), &icpt("user"), &icpt("user")]);
    slow.check(r#"["1","9","other:b","subscribe",{"topic":"x"}]"#, &[&ok("9", "other:b")]);
    let passed = r#"["1",null,"view:a","icpt",{"m":1}]"#;
    server.app.gate.0.add_permits(3);
    slow.expect(&[passed, passed, passed]);
    slow.expect_silence();
}

fn heard(own: &str, topic: &str, n: u32) -> String {
    format!(r#"["1",null,"{own}","heard",{{"event":"said","payload":"{{\"n\":{n}}}","topic":"{topic}"}}]"#)
}

fn subscribe(topic: &str, n: u32, what: &str) -> String {
    format!(r#"["1","{n}","other:a","{what}",{{"topic":"{topic}"}}]"#)
}

#[test]
fn ch_a17_broadcasts_of_other_topics_come_to_handle_info() {
    let server = serve(2, MountOptions::default());
    let mut client = server.join("other:a", "");
    let mut neighbour = server.join("other:b", "");
    client.check(&subscribe("news:1", 2, "subscribe"), &[&ok("2", "other:a")]);
    let say = |topic: &str, n: u32| server.handle.broadcast(topic, "said", json!({ "n": n })).unwrap();
    say("news:1", 1);
    say("news:2", 2);
    say("news:1", 3);
    client.expect(&[&heard("other:a", "news:1", 1), &heard("other:a", "news:1", 3)]);
    client.expect_silence();
    neighbour.expect_silence();
    assert_eq!(server.counts(), [("news:1".into(), 0, 1), ("other:a".into(), 1, 0), ("other:b".into(), 1, 0)]);
    // A channel gets its own broadcast, unless it excludes itself.
    client.check(&subscribe("other:a", 3, "subscribe"), &[&ok("3", "other:a")]);
    client.check(r#"["1","4","other:a","said",{"n":4}]"#, &[]);
    say("other:a", 5);
    // The client gets the broadcast twice: first directly as a member, then through its channel's subscription.
    client.expect(&[r#"[null,null,"other:a","said",{"n":5}]"#, &heard("other:a", "other:a", 5)]);
    // The channel subscribes, broadcasts, unsubscribes and broadcasts again. These calls take effect in their order, so
    // the channel gets only the first broadcast.
    client.check(&subscribe("news:9", 5, "subscribe_and_say"), &[&ok("5", "other:a"), &heard("other:a", "news:9", 1)]);
}

#[test]
fn ch_p1_p2_a_channel_subscribed_twice_hears_twice_until_it_unsubscribes() {
    let server = serve(2, MountOptions::default());
    let mut client = server.join("other:a", "");
    let say = |n: u32| server.handle.broadcast("news:1", "said", json!({ "n": n })).unwrap();
    client.check(&subscribe("news:1", 2, "subscribe"), &[&ok("2", "other:a")]);
    client.check(&subscribe("news:1", 3, "subscribe"), &[&ok("3", "other:a")]);
    say(1);
    client.expect(&[&heard("other:a", "news:1", 1), &heard("other:a", "news:1", 1)]);
    client.expect_silence();
    client.check(&subscribe("news:1", 4, "unsubscribe"), &[&ok("4", "other:a")]);
    say(2);
    client.expect_silence();
    assert_eq!(server.counts(), [("other:a".into(), 1, 0)]);
    client.check(&subscribe("news:1", 5, "subscribe"), &[&ok("5", "other:a")]);
    say(3);
    client.expect(&[&heard("other:a", "news:1", 3)]);
    client.expect_silence();
}

#[test]
fn ch_a17_p3_subscriptions_end_with_the_channel() {
    let server = serve(1, MountOptions::default());
    for end in [
        &[r#"["1","9","other:a","phx_leave",{}]"#][..],
        &[r#"["1","9","other:a","crash",{}]"#],
        &[r#"["1","9","other:a","phx_join",{}]"#, r#"["1","9","other:a","phx_leave",{}]"#],
    ] {
        let mut client = server.join("other:a", "");
        client.check(&subscribe("news:1", 2, "subscribe"), &[&ok("2", "other:a")]);
        assert_eq!(server.counts(), [("news:1".into(), 0, 1), ("other:a".into(), 1, 0)], "{end:?}");
        client.send_all(end);
        // After the reply to the heartbeat, all earlier replies have come.
        client.send(r#"[null,"hb","phoenix","heartbeat",{}]"#);
        while !client.recv().contains(r#""hb""#) {}
        assert_eq!(server.counts(), [], "{end:?}");
    }
    // A subscription that is made in `join` works, and it ends if the join is refused.
    let mut client = server.join("other:eager", "");
    server.handle.broadcast("news:join", "said", json!({ "n": 1 })).unwrap();
    client.expect(&[&heard("other:eager", "news:join", 1)]);
    client.send(r#"["2","2","other:refused","phx_join",{}]"#);
    assert!(client.recv().contains(r#"{"reason":"no"}"#));
    assert_eq!(server.counts(), [("news:join".into(), 0, 1), ("other:eager".into(), 1, 0)]);
}

#[test]
fn ch_a17_subscriptions_of_a_channel_are_limited() {
    let server = serve(1, MountOptions::default().with_max_subscriptions(2));
    let mut client = server.join("other:a", "");
    client.check(&subscribe("news:1", 2, "subscribe"), &[&ok("2", "other:a")]);
    client.check(&subscribe("news:1", 3, "subscribe"), &[&ok("3", "other:a")]);
    let reason = "a channel may have 2 subscriptions, and has them already";
    let refused = format!(r#"["1","4","other:a","phx_reply",{{"response":{{"reason":"{reason}"}},"status":"error"}}]"#);
    client.check(&subscribe("news:2", 4, "subscribe"), &[&refused]);
    client.check(&subscribe("news:1", 5, "unsubscribe"), &[&ok("5", "other:a")]);
    client.check(&subscribe("news:2", 6, "subscribe"), &[&ok("6", "other:a")]);
}
