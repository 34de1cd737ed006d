//! Tests text that was cut inside an emoji. Browsers write the remaining half as an escape in JSON, which is no valid
//! Unicode. An application reads U+FFFD instead, and the client must not be disconnected. Each row of
//! `conformance/protocols/rows/channels.tsv` needs a test with its id in the name, such as `ch_l6`.

use serde::Deserialize;
use serde_json::{Value, json};
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, Joined, LongPollOptions, MountOptions, Msgpack, Outcome, Params,
    Payload, Refusal, Routes, Socket, Topic, not_found,
};
use wingbeat_testkit::ask;

use crate::support::{Client, Started};

const CUT: &str = "hi \u{FFFD}";

struct User;

impl Socket for User {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Room>("room:*");
    }

    async fn connect(params: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        if params.get("name") == Some(CUT) { Ok(Self) } else { Err(Refusal::reason("who?")) }
    }
}

struct Room;

#[derive(Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum Said {
    Say {
        text: String,
    },
    Value(Value),
    Track(Meta),
    #[serde(rename = "\u{FFFD}")]
    Cut,
}

/// A value that is passed on unchanged.
type Meta = Box<serde_json::value::RawValue>;

#[derive(Deserialize)]
struct Greeting {
    greeting: String,
}

impl Channel for Room {
    type Socket = User;
    type In = Said;

    async fn join(_: &Topic, payload: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        let Greeting { greeting } = payload.parse()?;
        Ok(Joined::with(Self, greeting))
    }

    async fn handle_in(&mut self, said: Said, cx: &mut Context<Self>) -> Outcome {
        match said {
            Said::Say { text } => Outcome::ok(text),
            Said::Value(value) => Outcome::ok(value),
            Said::Track(meta) => {
                cx.track("ann", &meta).expect("an object");
                let listed = cx.presence("ann").await.expect("she is there");
                let read: Value = listed.metas()[0].parse().expect("an object");
                cx.broadcast("tracked", &meta);
                Outcome::ok(json!([read["cut"], read["\u{FFFD}"]]))
            }
            Said::Cut => Outcome::ok(json!("known")),
        }
    }
}

fn serve() -> Started {
    let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
    let options = MountOptions::new().with_serializer(Msgpack, "~> 3.0.0").with_longpoll(LongPollOptions::new());
    Started::of(
        Endpoint::new(config).socket_with::<User>("/socket", options).start(not_found()).expect("a loopback port"),
    )
}

/// Messages of the client: event, payload, and the expected reply.
const SAID: [(&str, &str, &str); 5] = [
    ("phx_join", r#"{"greeting":"hi \ud83d"}"#, CUT),
    ("say", r#"{"text":"hi \ud83d"}"#, CUT),
    ("value", r#""hi \uDE00""#, CUT),
    (r"\ud83d", "{}", "known"),
    ("say", r#"{"text":"\ud83d\ude00 and on"}"#, "😀 and on"),
];

#[test]
fn ch_a32_text_cut_within_an_emoji_is_answered_and_the_member_stays() {
    let running = serve();
    let target = |vsn: &str| format!("/socket/websocket?vsn={vsn}&name=hi+%ED%A0%BD");
    let mut v2 = Client::connect(running.local_addr(), &target("2.0.0"));
    let mut v1 = Client::connect(running.local_addr(), &target("1.0.0"));
    for (message_ref, (event, payload, answer)) in SAID.iter().enumerate() {
        v2.send(&format!(r#"["0","{message_ref}","room:a","{event}",{payload}]"#));
        let reply =
            json!(["0", message_ref.to_string(), "room:a", "phx_reply", { "response": answer, "status": "ok" }]);
        assert_eq!(serde_json::from_str::<Value>(&v2.recv()).expect("JSON"), reply, "{event}");
        v1.send(&format!(r#"{{"topic":"room:b","event":"{event}","payload":{payload},"ref":{message_ref}}}"#));
        let reply = json!({ "event": "phx_reply", "payload": reply[4], "ref": message_ref, "topic": "room:b" });
        assert_eq!(serde_json::from_str::<Value>(&v1.recv()).expect("JSON"), reply, "{event}");
    }
}

#[test]
fn ch_m17_text_cut_within_an_emoji_comes_by_msgpack_and_goes_to_it() {
    let running = serve();
    let mut packed = Client::connect(running.local_addr(), "/socket/websocket?vsn=3.0.0&name=hi+%ED%A0%BD");
    let mut text = Client::connect(running.local_addr(), "/socket/websocket?vsn=2.0.0&name=hi+%ED%A0%BD");
    let pack = |value: Value| rmp_serde::to_vec(&value).expect("it fits");
    // Encodes half a surrogate pair as `@msgpack/msgpack` does in a short string: as three bytes of invalid UTF-8.
    let cut = |value: Value| {
        let packed = pack(value);
        let at = packed.windows(3).position(|three| three == "\u{FFFD}".as_bytes()).expect("a replacement");
        [&packed[..at], b"\xED\xA0\xBD", &packed[at + 3..]].concat()
    };
    packed.send_binary(&cut(json!(["1", "1", "room:a", "phx_join", { "greeting": CUT }])));
    packed.send_binary(&cut(json!(["1", "2", "room:a", "say", { "text": CUT }])));
    for message_ref in ["1", "2"] {
        let reply = json!(["1", message_ref, "room:a", "phx_reply", { "response": CUT, "status": "ok" }]);
        packed.expect(&[&format!("{:?}", pack(reply))]);
    }
    text.send(r#"["1","1","room:a","phx_join",{"greeting":""}]"#);
    text.recv();
    text.send(r#"["1","2","room:a","track",{"cut":"hi \ud83d","\ude00":1}]"#);
    // The channel forwards the half of the pair unchanged to a JSON client. MessagePack cannot represent it, so that
    // client gets U+FFFD.
    assert_eq!(text.recv(), r#"[null,null,"room:a","tracked",{"cut":"hi \ud83d","\ude00":1}]"#);
    let tracked = json!([null, null, "room:a", "tracked", { "cut": CUT, "\u{FFFD}": 1 }]);
    packed.expect(&[&format!("{:?}", pack(tracked))]);
    let reply = json!(["1", "2", "room:a", "phx_reply", { "response": [CUT, 1], "status": "ok" }]);
    assert_eq!(serde_json::from_str::<Value>(&text.recv()).expect("JSON"), reply);
}

#[test]
fn ch_l6_text_cut_within_an_emoji_is_answered_by_long_poll() {
    let running = serve();
    let path = "/socket/longpoll?vsn=2.0.0&name=hi+%ED%A0%BD";
    let answer_to = |request: &str| -> Value {
        let answer = ask(running.local_addr(), request);
        serde_json::from_str(answer.split_once("\r\n\r\n").expect("a head").1).expect("JSON")
    };
    let opened = answer_to(&format!("GET {path} HTTP/1.1\r\nhost: h\r\n\r\n"));
    let target = format!("{path}&token={}", opened["token"].as_str().expect("a token"));
    let lines = SAID
        .iter()
        .enumerate()
        .map(|(at, (event, payload, _))| format!(r#"["0","{at}","room:a","{event}",{payload}]"#));
    let body = lines.collect::<Vec<_>>().join("\n");
    let head = format!("POST {target} HTTP/1.1\r\nhost: h\r\ncontent-type: application/x-ndjson\r\n");
    assert_eq!(answer_to(&format!("{head}content-length: {}\r\n\r\n{body}", body.len())), json!({ "status": 200 }));
    let polled = answer_to(&format!("GET {target} HTTP/1.1\r\nhost: h\r\n\r\n"));
    let messages = polled["messages"].as_array().expect("messages");
    let read = |message: &Value| serde_json::from_str::<Value>(message.as_str().expect("text")).expect("JSON");
    let answers: Vec<_> = messages.iter().map(|message| read(message)[4]["response"].clone()).collect();
    assert_eq!(answers, SAID.map(|(_, _, answer)| json!(answer)));
}

/// The server could not send the topic unchanged, so the client would not recognize it.
#[test]
fn a_topic_cut_within_an_emoji_is_refused() {
    let running = serve();
    let mut client = Client::connect(running.local_addr(), "/socket/websocket?vsn=2.0.0&name=hi+%ED%A0%BD");
    client.send(r#"["1","1","room:\ud83d","phx_join",{"greeting":""}]"#);
    let refused = r#"[null,"1","room:\ud83d","phx_reply",{"response":{"reason":"unmatched topic"},"status":"error"}]"#;
    client.expect(&[refused]);
}
