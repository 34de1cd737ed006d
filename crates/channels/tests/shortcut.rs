//! Tests the fast path for pushes, on which the channel parses the payload without an earlier check that it is JSON.
//! The fast and the usual path give the same answers, unless the channel's type accepts text that is not JSON.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, Joined, MountOptions, Outcome, Params, Payload, Refusal, Routes,
    Socket, Topic, not_found,
};
use wingbeat_phoenix::{FromEvent, Name, PayloadCheck, PayloadError, PayloadRef};

use crate::support::{Client, Started};

struct User;

impl Socket for User {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Echo<Said>>("said");
        routes.channel::<Echo<Value>>("any");
        routes.channel::<Echo<Way>>("way");
        routes.channel::<Echo<IsReadable>>("readable");
        routes.channel::<Guarded>("guarded");
    }

    fn id(&self) -> Option<String> {
        Some("ada".into())
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

#[derive(Deserialize, Serialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum Said {
    Say { text: String },
    Typing,
    Strict(#[serde(deserialize_with = "read_or_panic")] Value),
}

fn read_or_panic<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Value, D::Error> {
    Ok(Value::deserialize(from).unwrap())
}

/// An event type that records whether a push took the fast path (`shortcut`) or the `usual` one.
#[derive(Serialize)]
struct Way(&'static str);

impl FromEvent for Way {
    fn from_event(_: &Name<'_>, _: PayloadRef<'_>) -> Result<Self, PayloadError> {
        Ok(Self("usual"))
    }

    fn from_unchecked_event(_: &str, _: &str) -> Option<Self> {
        Some(Self("shortcut"))
    }
}

/// An event type that records whether the decoder has found that every client can read the payload.
#[derive(Serialize)]
struct IsReadable(bool);

impl FromEvent for IsReadable {
    fn from_event(_: &Name<'_>, _: PayloadRef<'_>) -> Result<Self, PayloadError> {
        Ok(Self(false))
    }

    fn from_checked_event(_: &Name<'_>, _: PayloadRef<'_>, check: PayloadCheck) -> Result<Self, PayloadError> {
        Ok(Self(check == PayloadCheck::Readable))
    }
}

struct Echo<E>(std::marker::PhantomData<E>);

impl<E: FromEvent + Serialize + Send + 'static> Channel for Echo<E> {
    type Socket = User;
    type In = E;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self(std::marker::PhantomData).into())
    }

    async fn handle_in(&mut self, event: E, _: &mut Context<Self>) -> Outcome {
        Outcome::ok(event)
    }
}

/// A channel with an expiry, whose event type reads any payload on the fast path. It replies with the event.
struct Guarded;

#[derive(Deserialize)]
struct AnyEvent {
    event: String,
    #[serde(rename = "payload")]
    _payload: Value,
}

impl Channel for Guarded {
    type Socket = User;
    type In = AnyEvent;

    async fn join(_: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        cx.expire_in(Duration::from_hours(1));
        Ok(Self.into())
    }

    async fn handle_in(&mut self, AnyEvent { event, .. }: AnyEvent, cx: &mut Context<Self>) -> Outcome {
        match event.as_str() {
            // A kick from another thread waits in the inbox, while the worker handles the next push of the same read.
            "kick" => {
                let endpoint = cx.endpoint().clone();
                std::thread::spawn(move || endpoint.kick("ada", "guarded")).join().unwrap().unwrap();
            }
            "expire" => cx.expire_in(Duration::ZERO),
            _ => return Outcome::ok(format!("handled {event}")),
        }
        Outcome::NoReply
    }
}

fn serve() -> Started {
    let options = || MountOptions::new().with_payload_errors(true).with_max_malformed(10_000);
    let running = Endpoint::new(Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1))
        .socket_with::<User>("/shortcut", options())
        .socket_with::<User>("/usual", options().with_max_waiting_bytes(1 << 30))
        .start(not_found())
        .unwrap();
    Started::of(running)
}

/// Everything that a new member of `topic` gets for `frame`.
fn answers(running: &Started, way: &str, topic: &str, frame: &str) -> Vec<String> {
    answers_to_all(running, way, topic, &[frame])
}

/// Like `answers`, for several frames in one write.
fn answers_to_all(running: &Started, way: &str, topic: &str, frames: &[&str]) -> Vec<String> {
    let mut client = Client::connect(running.local_addr(), &format!("/{way}/websocket?vsn=2.0.0"));
    let join = format!(r#"["1","1","{topic}","phx_join",{{}}]"#);
    client.send_all(&[&[join.as_str()], frames, &[r#"[null,"end","phoenix","heartbeat",{}]"#]].concat());
    std::iter::repeat_with(|| client.recv()).skip(1).take_while(|answer| !answer.contains(r#""end""#)).collect()
}

#[test]
fn a_push_takes_the_shortcut_unless_a_limit_must_see_it() {
    let running = serve();
    for way in ["shortcut", "usual"] {
        let reply = format!(r#"["1","2","way","phx_reply",{{"response":"{way}","status":"ok"}}]"#);
        assert_eq!(answers(&running, way, "way", r#"["1","2","way","say",{"text":"hi"}]"#), [reply]);
    }
}

#[test]
fn a_channel_learns_whether_a_payload_has_passed_the_scan() {
    let running = serve();
    let deep = "[".repeat(101) + &"]".repeat(101);
    for (payload, is_readable) in [(r#"{"n":1e300}"#, true), (r#"{"n":1e400}"#, false), (&deep, false)] {
        let push = format!(r#"["1","2","readable","say",{payload}]"#);
        let reply = format!(r#"["1","2","readable","phx_reply",{{"response":{is_readable},"status":"ok"}}]"#);
        assert_eq!(answers(&running, "usual", "readable", &push), [reply]);
    }
}

#[test]
fn both_ways_make_the_same_checks_before_a_push() {
    let running = serve();
    for way in ["shortcut", "usual"] {
        for (first, join_ref, event, is_handled) in [
            ("wait", "1", "say", true),
            ("wait", "1", "phx_answer", true),
            ("wait", "0", "say", false),
            ("wait", "0", "phx_answer", false),
            ("wait", "1", "reauth", false),
            ("wait", "1", "phx_presence", false),
            ("kick", "1", "say", false),
            ("expire", "1", "say", false),
        ] {
            let before = format!(r#"["1","2","guarded","{first}",{{"n":1}}]"#);
            let push = format!(r#"["{join_ref}","3","guarded","{event}",{{"n":1}}]"#);
            let answers = answers_to_all(&running, way, "guarded", &[&before, &push]).concat();
            assert_eq!(answers.contains(&format!("handled {event}")), is_handled, "{way}: {push}: {answers}");
        }
    }
}

#[test]
fn both_ways_give_the_same_answers() {
    let running = serve();
    let payloads = [
        r#"{"text":"hi"}"#,
        r#" {"text":"hi","more":[1]} "#,
        r#"{"text":"\ud83d"}"#,
        r#"{"text":"hi"},"a sixth item""#,
        r#"{"text":1}"#,
        "{}",
        "null",
        r#"{"text":"hi","more":[1}"#,
        r#"{"text":"hi"}]"#,
        "",
    ];
    let joined =
        ["say", "typing", "strict", "unknown", "reauth", "phx_join", "phx_leave"].map(|event| (r#""1""#, event));
    for (join_ref, event) in joined.into_iter().chain([("null", "say"), (r#""stale""#, "say")]) {
        for (topic, payload) in ["said", "any"].into_iter().flat_map(|topic| payloads.map(|it| (topic, it))) {
            let frame = format!(r#"[{join_ref},"2","{topic}","{event}",{payload}]"#);
            let [short, usual] = ["shortcut", "usual"].map(|way| answers(&running, way, topic, &frame));
            assert_eq!(short, usual, "{frame}");
        }
    }
}
