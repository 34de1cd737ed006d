//! Tests the test kit for applications (`wingbeat_channels::testing`), and what needs its paused clock, such as
//! timeouts. Each row of `conformance/protocols/rows/channels.tsv` needs a test with its id in the name, such as
//! `ch_x1`.

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use wingbeat_channels::testing::{
    TestChannel, TestEndpoint, TestSocket, assert_broadcast, assert_push, assert_reply, connect, refute_broadcast,
    refute_push, refute_reply,
};
use wingbeat_channels::{
    Channel, ChannelStatus, Config, ConnectInfo, Context, Endpoint, Joined, MountOptions, Outcome, Params, Payload,
    RawEvent, Reason, Refusal, Routes, Socket, Topic,
};

#[derive(Default)]
struct App {
    ended: std::sync::Mutex<Vec<String>>,
}

struct UserSocket {
    seen: Value,
}

impl Socket for UserSocket {
    type State = App;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Room>("room:*");
    }

    async fn connect(params: &Params, cx: &ConnectInfo<App>) -> Result<Self, Refusal> {
        match params.get("who") {
            Some("nobody") => return Err(Refusal::reason("who are you?")),
            Some("slow") => sleep(Duration::from_secs(5)).await,
            Some("panic") => panic!("asked for"),
            _ => {}
        }
        let headers: Value = cx
            .x_headers()
            .collect::<std::collections::BTreeMap<_, _>>()
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value.into()))
            .collect::<serde_json::Map<_, _>>()
            .into();
        let seen = json!({ "params": params, "agent": cx.user_agent(), "headers": headers, "peer": cx.peer_addr() });
        Ok(Self { seen })
    }

    fn id(&self) -> Option<String> {
        self.seen["params"]["who"].as_str().map(|who| format!("users:{who}"))
    }
}

struct Room;

#[derive(Deserialize)]
struct Said {
    text: String,
}

impl Channel for Room {
    type Socket = UserSocket;
    type In = RawEvent;

    async fn join(topic: &Topic, payload: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        match topic.subtopic() {
            "closed" => Err(Refusal::reason("closed")),
            "slow" => {
                sleep(Duration::from_secs(10)).await;
                Ok(Self.into())
            }
            "endless" => std::future::pending().await,
            "whoami" => Ok(Joined::with(Self, &cx.socket().seen)),
            _ => Ok(Joined::with(Self, payload)),
        }
    }

    async fn handle_in(&mut self, RawEvent { event, payload }: RawEvent, cx: &mut Context<Self>) -> Outcome {
        match event.as_str() {
            "ping" => Outcome::ok(payload),
            "fail" => Outcome::error(payload),
            "slow" => {
                sleep(Duration::from_secs(10)).await;
                Outcome::ok(payload)
            }
            "shout" => {
                cx.broadcast("shout", payload);
                Outcome::NoReply
            }
            "whisper" => {
                cx.push("whispered", payload);
                Outcome::NoReply
            }
            "others" => {
                cx.broadcast_from("shout", payload);
                Outcome::NoReply
            }
            "stop" => Outcome::stop(Reason::Normal),
            other => panic!("no clause for {other}"),
        }
    }

    async fn terminate(&mut self, reason: Reason, cx: &mut Context<Self>) {
        if cx.topic().subtopic() == "slow_end" {
            sleep(Duration::from_secs(3)).await;
        }
        cx.state().ended.lock().expect("no panic").push(format!("{} {reason}", cx.topic()));
    }
}

fn endpoint() -> Endpoint<App> {
    endpoint_with(MountOptions::new())
}

fn endpoint_with(options: MountOptions) -> Endpoint<App> {
    Endpoint::new(Config::new()).with_state(App::default()).socket_with::<UserSocket>("/socket", options)
}

async fn client() -> TestSocket {
    connect::<UserSocket>(json!({})).await.expect("let in")
}

async fn room(socket: &TestSocket, topic: &str) -> TestChannel {
    socket.subscribe_and_join(topic, json!({})).await.expect("admitted").1
}

/// The panic message of an assertion.
async fn panic_of(assertion: impl Future<Output = ()>) -> String {
    let mut assertion = Box::pin(assertion);
    let poll =
        std::future::poll_fn(|cx| match std::panic::catch_unwind(AssertUnwindSafe(|| assertion.as_mut().poll(cx))) {
            Ok(poll) => poll.map(|()| "no panic".to_owned()),
            Err(panic) => std::task::Poll::Ready(*panic.downcast::<String>().expect("a formatted panic")),
        });
    poll.await
}

#[tokio::test(start_paused = true)]
async fn ch_x1_channels_without_a_socket() {
    let socket = client().await;
    let (reply, room) = socket.join("room:1", json!({ "page": 2 })).await.expect("admitted");
    assert_eq!(reply.as_json(), Some(r#"{"page":2}"#));
    let ping = room.push("ping", json!({ "n": 1 }));
    let pong = assert_reply!(room, ping, "ok", { "n": 1 });
    assert_eq!(pong.as_json(), Some(r#"{"n":1}"#));
    let fail = room.push("fail", json!({ "n": 2 }));
    assert_reply!(room, fail, "error");
    let refusal = socket.join("room:closed", json!({})).await.expect_err("refused");
    assert_eq!(refusal.as_json(), Some(r#"{"reason":"closed"}"#));
    socket.heartbeat().await;
}

/// The test kit also works without a paused clock.
#[tokio::test]
async fn ch_x1_the_kit_works_in_real_time() {
    let socket = client().await;
    let room = room(&socket, "room:1").await;
    let ping = room.push("ping", json!({}));
    // On a real clock, the timeout is long: it serves only to end a test that hangs.
    let patience = Duration::from_secs(20);
    assert_reply!(room, ping, "ok", within = patience);
    let begun = Instant::now();
    refute_push!(room, "whispered", within = Duration::from_millis(20));
    assert!(begun.elapsed() >= Duration::from_millis(20));
    room.push("shout", json!({ "text": "hi" }));
    assert_push!(room, "shout", { "text": "hi" }, within = patience);
    assert_broadcast!(room, "shout", within = patience);
    socket.close().await;
}

#[tokio::test(start_paused = true)]
async fn ch_x2_patterns_guards_and_refutations() {
    let socket = client().await;
    let room = room(&socket, "room:1").await;
    let begun = Instant::now();
    for text in ["one", "two", "three"] {
        room.push("whisper", json!({ "text": text, "n": 1 }));
    }
    // The assertions can match the three pushes in any order, but each push only once.
    assert_push!(room, "whispered", Said { text } if text.len() == 5);
    assert_push!(room, "whispered", { "text": "two" });
    assert_push!(room, "whispered", Said { .. });
    assert_eq!(begun.elapsed(), Duration::ZERO, "what is there need not be waited for");
    refute_push!(room, "whispered");
    assert_eq!(begun.elapsed(), Duration::from_millis(100), "the default");
    room.push("whisper", json!({ "text": "four" }));
    refute_push!(room, "shouted", within = Duration::from_secs(30));
    refute_push!(room, "whispered", { "text": "five" });
    refute_push!(room, "whispered", Said { text } if text == "five");
    assert_push!(room, "whispered", { "text": "four" });

    room.push("others", json!({ "text": "hi" }));
    assert_broadcast!(room, "shout", Said { text } if text == "hi");
    refute_push!(room, "shout");
    refute_broadcast!(room, "shout");
    room.broadcast_from("shout", json!({ "text": "from outside" }));
    assert_push!(room, "shout", { "text": "from outside" });
    refute_broadcast!(room, "shout");

    let slow = room.push("slow", json!({}));
    refute_reply!(room, slow);
    refute_reply!(room, slow, "ok", within = Duration::from_secs(9));
    assert_reply!(room, slow, "ok", {}, within = Duration::from_secs(2));
}

#[tokio::test(start_paused = true)]
async fn ch_x2_a_failure_says_what_came_instead() {
    let socket = client().await;
    let room = room(&socket, "room:1").await;
    let ping = room.push("ping", json!({ "n": 1 }));
    room.push("whisper", json!({ "text": "hi" }));
    let unmet = panic_of(async { drop(assert_push!(room, "whispered", { "text": "ho" })) }).await;
    assert_eq!(
        unmet,
        "no push \"whispered\" on \"room:1\" like {\"text\":\"ho\"} came within 100ms\n\
         came instead: reply to \"2\" on \"room:1\": ok {\"n\":1}\n\
         came instead: push \"whispered\" on \"room:1\": {\"text\":\"hi\"} (another payload)"
    );
    let unmet = panic_of(async { drop(assert_reply!(room, ping, "error")) }).await;
    assert!(
        unmet.starts_with("no reply \"error\" to 2 on \"room:1\" came within 100ms\ncame instead: reply"),
        "{unmet}"
    );
    room.push("whisper", json!({ "words": 1 }));
    let unmet = panic_of(async { drop(assert_push!(room, "whispered", Said { text } if text == "ho")) }).await;
    assert!(unmet.contains("like Said { text } if text == \"ho\""), "{unmet}");
    assert!(unmet.contains("(not what the pattern is of: "), "{unmet}");
    let unmet = panic_of(async { refute_push!(room, "whispered", { "words": 1 }) }).await;
    assert_eq!(
        unmet,
        "expected no push \"whispered\" on \"room:1\" like {\"words\":1} within 100ms, and one came: {\"words\":1}"
    );

    let (_, deaf) = socket.join("room:2", json!({})).await.expect("admitted");
    deaf.push("shout", json!({}));
    let unmet = panic_of(async { drop(assert_broadcast!(deaf, "shout")) }).await;
    assert!(unmet.contains("nothing came at all\nhint: nobody listens to broadcasts of this topic"), "{unmet}");
    room.push("no_clause", json!({}));
    let unmet = panic_of(async { drop(assert_push!(room, "never")) }).await;
    assert!(unmet.contains("hint: the channel has crashed"), "{unmet}");
    socket.send_text("{");
    let unmet = panic_of(async { drop(assert_push!(room, "never")) }).await;
    assert!(unmet.ends_with("hint: the connection is closed with 1011\nhint: the channel has crashed: a callback panicked, or does not know the event; see the log"), "{unmet}");
    assert_eq!(socket.closed().await.value(), 1011);
}

#[tokio::test(start_paused = true)]
async fn ch_x3_connect_is_the_real_one_and_params_are_strings() {
    let endpoint = TestEndpoint::start(endpoint());
    let connecting = endpoint
        .connecting::<UserSocket>()
        .params(json!({ "n": 1, "yes": true, "nothing": null, "o": { "x": [1, "ä&="] } }))
        .header("x-trace", "7")
        .header("user-agent", "a test")
        .header("cookie", "never shown")
        .peer_addr(([10, 0, 0, 1], 7).into());
    let socket = connecting.await.expect("let in");
    let (seen, _) = socket.join("room:whoami", json!({})).await.expect("admitted");
    let seen: Value = seen.parse().expect("JSON");
    assert_eq!(
        seen,
        json!({
            "params": { "vsn": "2.0.0", "n": "1", "yes": "true", "nothing": "", "o": { "x": ["1", "ä&="] } },
            "agent": "a test",
            "headers": { "x-trace": "7" },
            "peer": "10.0.0.1:7",
        })
    );
    let refused = endpoint.connect::<UserSocket>(json!({ "who": "nobody" })).await.expect_err("refused");
    assert_eq!(refused.to_string(), "refused with 403 Forbidden: who are you?");
    let crashed = endpoint.connect::<UserSocket>(json!({ "who": "panic" })).await.expect_err("it panics");
    assert_eq!((crashed.status.as_u16(), crashed.refusal.is_none()), (500, true));
    let foreign = endpoint.connecting::<UserSocket>().header("origin", "https://elsewhere.example").await;
    assert_eq!(foreign.expect_err("not our origin").status.as_u16(), 403);
    let lost = endpoint.connecting::<UserSocket>().at("/nowhere").await;
    assert_eq!(lost.expect_err("no mount").status.as_u16(), 404);
    let begun = Instant::now();
    endpoint.connect::<UserSocket>(json!({ "who": "slow" })).await.expect("let in");
    assert_eq!(begun.elapsed(), Duration::from_secs(5));
    // `disconnect` works with the socket's id.
    let socket = endpoint.connect::<UserSocket>(json!({ "who": "7" })).await.expect("let in");
    endpoint.handle().disconnect("users:7").expect("the workers take it");
    assert_eq!(socket.closed().await.value(), 1001);
}

#[tokio::test(start_paused = true)]
async fn ch_x4_leaving_and_closing_terminate() {
    let endpoint = endpoint();
    let endpoint = TestEndpoint::start(endpoint);
    let socket = endpoint.connect::<UserSocket>(json!({})).await.expect("let in");
    let one = room(&socket, "room:1").await;
    let leave = one.leave();
    assert_reply!(one, leave, "ok", {});
    assert_push!(one, "phx_close");
    let two = room(&socket, "room:2").await;
    two.push("stop", json!({}));
    assert_push!(two, "phx_close");
    let _slow = room(&socket, "room:slow_end").await;
    let _three = room(&socket, "room:3").await;
    let begun = Instant::now();
    socket.close().await;
    let took = begun.elapsed();
    assert!(took >= Duration::from_secs(3) && took < Duration::from_secs(4), "it waits for terminate: {took:?}");
    let stats = endpoint.handle().stats();
    assert_eq!((stats.joins, stats.channels, stats.disconnects), (4, 0, 1));
}

/// `close` does not wait forever for a `terminate` that does not end.
#[tokio::test(start_paused = true)]
async fn ch_x4_closing_gives_up_after_five_seconds() {
    let options = MountOptions::new().with_shutdown_grace(Duration::from_secs(60));
    let endpoint = TestEndpoint::start(endpoint_with(options));
    let socket = endpoint.connect::<UserSocket>(json!({})).await.expect("let in");
    let room = room(&socket, "room:1").await;
    room.push("slow", json!({}));
    socket.heartbeat().await;
    let begun = Instant::now();
    let unmet = panic_of(socket.close()).await;
    assert_eq!(unmet, "channels have not terminated within 5s: [Topic(\"room:1\")]");
    assert_eq!(begun.elapsed(), Duration::from_secs(5));
}

/// A slow callback delays neither other channels nor the heartbeat.
#[tokio::test(start_paused = true)]
async fn a_slow_callback_delays_neither_other_topics_nor_the_heartbeat() {
    let socket = client().await;
    let fast = room(&socket, "room:fast").await;
    let busy = room(&socket, "room:busy").await;
    let begun = Instant::now();
    let push = busy.push("slow", json!({ "n": 1 }));
    let others = async {
        for n in 0..100 {
            let ping = fast.push("ping", json!({ "n": n }));
            assert_reply!(fast, ping, "ok", { "n": n }, within = Duration::from_millis(1));
            socket.heartbeat().await;
        }
        room(&socket, "room:another").await;
        assert_eq!(begun.elapsed(), Duration::ZERO);
        sleep(Duration::from_secs(5)).await;
        let ping = fast.push("ping", json!({}));
        assert_reply!(fast, ping, "ok", within = Duration::from_millis(1));
        socket.heartbeat().await;
        assert_eq!(begun.elapsed(), Duration::from_secs(5));
    };
    let slow_join = async {
        room(&socket, "room:slow").await;
        begun.elapsed()
    };
    let slow_push = async {
        assert_reply!(busy, push, "ok", { "n": 1 }, within = Duration::from_secs(20));
        begun.elapsed()
    };
    let ((), join, push) = tokio::join!(others, slow_join, slow_push);
    assert_eq!((join, push), (Duration::from_secs(10), Duration::from_secs(10)));
}

#[tokio::test(start_paused = true)]
async fn timeouts_follow_the_clock() {
    let options = MountOptions::new().with_join_timeout(Duration::from_secs(7));
    let endpoint = TestEndpoint::start(endpoint_with(options));
    let socket = endpoint.connect::<UserSocket>(json!({})).await.expect("let in");
    let begun = Instant::now();
    let refusal = socket.join("room:endless", json!({})).await.expect_err("it takes too long");
    assert_eq!(refusal.as_json(), Some(r#"{"reason":"join timeout"}"#));
    assert_eq!(begun.elapsed(), Duration::from_secs(7));
    assert_eq!(endpoint.handle().stats().joins_timed_out, 1);
    // The idle timeout closes the connection, because the client has sent nothing since.
    let begun = Instant::now();
    assert_eq!(socket.closed().await.value(), 1002);
    let idle = begun.elapsed();
    assert!(idle > Duration::from_secs(52) && idle < Duration::from_secs(61), "60 s after the join was sent: {idle:?}");
}

#[tokio::test(start_paused = true)]
async fn ch_r33_x8_sockets_and_channels_are_listed() {
    let endpoint = TestEndpoint::start(endpoint());
    let handle = endpoint.handle().clone();
    assert_eq!(endpoint.run(handle.list_sockets()).await, []);
    let one = endpoint.connect::<UserSocket>(json!({ "who": "1" })).await.expect("let in");
    let two = endpoint.connect::<UserSocket>(json!({})).await.expect("let in");
    room(&one, "room:a").await;
    let busy = room(&one, "room:b").await;
    busy.push("slow", json!({}));
    one.send_text(r#"["9","9","room:endless","phx_join",{}]"#);
    one.heartbeat().await;
    let sockets = endpoint.run(handle.list_sockets()).await;
    let shown: Vec<_> =
        sockets.iter().map(|socket| (socket.connection, socket.id.as_deref(), socket.channels)).collect();
    assert_eq!(shown, [(one.connection(), Some("users:1"), 3), (two.connection(), None, 0)]);
    assert!(sockets[0].socket.ends_with("UserSocket"));
    let channels = endpoint.run(handle.list_channels(one.connection())).await.expect("it is there");
    let shown: Vec<_> = channels.iter().map(|channel| (channel.topic.as_str(), channel.status)).collect();
    let expected = [
        ("room:a", ChannelStatus::Joined),
        ("room:b", ChannelStatus::Joined),
        ("room:endless", ChannelStatus::Joining),
    ];
    assert_eq!(shown, expected);
    assert_eq!(endpoint.run(handle.list_channels(two.connection())).await.as_deref(), Some(&[][..]));
    two.close().await;
    assert_eq!(endpoint.run(handle.list_channels(two.connection())).await, None);
    assert_eq!(endpoint.run(handle.list_sockets()).await.len(), 1);
}
