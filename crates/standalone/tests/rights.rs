//! Tests how the rights of a connected client follow its tokens and their revocations.

#[path = "rights/presence.rs"]
mod presence;

use std::time::UNIX_EPOCH;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use clap::Parser;
use ring::hmac;
use serde_json::{Value, json};
use wingbeat::transport::listen::Listener;
use wingbeat::{Config, Endpoint, Running};
use wingbeat_standalone::Options;
use wingbeat_testkit::Peer;

const SECRET: &str = "the-secret-of-the-tests-has-32-bytes";
const API_KEY: &str = "the-key-of-the-tests";

/// Ages of tokens in seconds: from before and from after each revocation of a test.
const OLD: i64 = 100;
const NEW: i64 = -5;

#[derive(Parser)]
struct CommandLine {
    #[command(flatten)]
    options: Options,
}

struct User {
    peer: Peer,
    /// The events that came between the replies, each with its topic.
    events: Vec<String>,
}

fn start(flags: &[&str]) -> Running {
    let CommandLine { options } = CommandLine::parse_from(["serve", "--jwt-secret", SECRET].iter().chain(flags));
    let config = Config::new().with_listener(Listener::tcp(([127, 0, 0, 1], 0).into())).with_threads(1);
    options.mount(Endpoint::new(config), &[API_KEY]).unwrap().start(wingbeat_standalone::router()).unwrap()
}

/// Signs a token, by default for the user `7`.
fn sign(age: i64, mut claims: Value) -> String {
    let now = UNIX_EPOCH.elapsed().unwrap().as_secs().cast_signed();
    for (name, default) in [("sub", 7), ("iat", now - age), ("exp", now + 600)] {
        claims.as_object_mut().unwrap().entry(name).or_insert(json!(default));
    }
    let signed = [json!({ "alg": "HS256" }), claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, SECRET.as_bytes()), signed.as_bytes());
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
}

fn with_right(age: i64, right: &str) -> String {
    sign(age, json!({ "topics": { "team:*": Vec::from_iter(right.split_whitespace()) } }))
}

fn revoke(server: &Running, body: &Value) {
    post(server, "revoke", body);
}

fn post(server: &Running, route: &str, body: &Value) {
    let fields = format!("Host: h\r\nAuthorization: Bearer {API_KEY}\r\nContent-Length: {}", body.to_string().len());
    let request = format!("POST /api/{route} HTTP/1.1\r\n{fields}\r\n\r\n{body}");
    assert_eq!(Peer::connect(server.local_addr()).ask(&request).status, 200);
}

impl User {
    fn connect(server: &Running, token: &str) -> Option<Self> {
        let peer = Peer::try_open(server.local_addr(), &format!("/socket/websocket?vsn=2.0.0&token={token}")).ok()?;
        Some(Self { peer, events: Vec::new() })
    }

    /// Returns `ok`, or the reason of the error.
    fn push(&mut self, topic: &str, event: &str, payload: &Value) -> String {
        self.peer.send_text(&json!([null, "1", topic, event, payload]).to_string());
        loop {
            let (_, _, topic, event, payload): (Value, Value, String, String, Value) =
                serde_json::from_str(&self.peer.recv_text()).unwrap();
            if event == "phx_reply" {
                return payload["response"]["reason"].as_str().or(payload["status"].as_str()).unwrap().to_owned();
            }
            self.events.push(format!("{topic} {event}"));
        }
    }

    /// The event and the payload of the next message.
    fn next(&mut self) -> Value {
        let message: Value = serde_json::from_str(&self.peer.recv_text()).unwrap();
        json!([message[3], message[4]])
    }

    fn join(&mut self, topic: &str, token: Option<&str>) -> String {
        self.push(topic, "phx_join", &json!({ "token": token }))
    }

    fn renew(&mut self, token: &str) {
        assert_eq!(self.push("phoenix", "reauth", &json!({ "auth_query": format!("token={token}") })), "ok");
    }

    /// The highest right that the user has in `topic` as a member, or nothing if the user is no member.
    fn right_in(&mut self, topic: &str) -> &'static str {
        match self.push(topic, "typing", &json!({})).as_str() {
            "ok" => "send",
            "unmatched topic" => "",
            reason if reason.starts_with("missing the permission send") => "join",
            reason => panic!("{reason}"),
        }
    }
}

#[test]
fn a_token_needs_one_of_the_issuers_and_one_of_the_whole_audiences() {
    let server = start(&["--issuer", "a", "--issuer", "b", "--audience", "My App", "--audience", r#"["x,y", "z"]"#]);
    for (iss, aud, is_accepted) in [
        ("a", "My App", true),
        ("b", "x,y", true),
        ("b", "z", true),
        ("a", "App", false),
        ("a", "x", false),
        ("c", "z", false),
    ] {
        let token = sign(NEW, json!({ "iss": iss, "aud": aud }));
        assert_eq!(User::connect(&server, &token).is_some(), is_accepted, "{iss} {aud}");
    }
}

#[test]
fn the_user_claim_names_the_user_for_patterns_joins_and_revocations() {
    let server = start(&["--user-claim", "user_id", "--allow", "inbox:{sub}"]);
    assert!(User::connect(&server, &sign(OLD, json!({}))).is_none());
    let token = sign(OLD, json!({ "user_id": 8 }));
    let mut user = User::connect(&server, &token).unwrap();
    assert_eq!(["inbox:7", "inbox:8"].map(|topic| user.join(topic, None) == "ok"), [false, true]);
    assert!(user.join("inbox:9", Some(&sign(OLD, json!({ "user_id": 9 })))).contains("the same user_id"));
    revoke(&server, &json!({ "id": 8 }));
    assert!(User::connect(&server, &token).is_none());
    assert!(User::connect(&server, &sign(NEW, json!({ "user_id": 8 }))).is_some());
}

#[test]
fn a_renewal_for_another_tenant_ends_the_channels_of_the_old_one() {
    let server = start(&["--allow", "org:{org}", "--allow", "team:{org}=presence"]);
    let mut user = User::connect(&server, &sign(OLD, json!({ "org": ["a", "b"] }))).unwrap();
    let topics = ["org:a", "team:a", "org:b", "team:b"];
    assert!(topics.iter().all(|topic| user.join(topic, None) == "ok"));
    user.renew(&sign(NEW, json!({ "org": ["b", "c"] })));
    assert_eq!(topics.map(|topic| user.right_in(topic)), ["", "", "join", "join"]);
    assert_eq!(["org:a", "org:c"].map(|topic| user.join(topic, None) == "ok"), [false, true]);
}

#[test]
fn a_revocation_for_a_topic_judges_each_token_by_its_own_age() {
    let server = start(&[]);
    revoke(&server, &json!({ "ids": [7], "topic": "team:1" }));
    for (of_socket, of_join, expected) in [
        ((OLD, "send"), None, ""),
        ((NEW, "send"), None, "send"),
        ((OLD, "send"), Some((NEW, "")), ""),
        ((OLD, "send"), Some((NEW, "join")), "join"),
        ((NEW, ""), Some((OLD, "send")), ""),
        ((NEW, "join"), Some((OLD, "send")), "join"),
        ((OLD, ""), Some((NEW, "send")), "send"),
    ] {
        let mut user = User::connect(&server, &with_right(of_socket.0, of_socket.1)).unwrap();
        let token = of_join.map(|(age, right)| with_right(age, right));
        let answer = user.join("team:1", token.as_deref());
        assert!(answer == "ok" || answer.ends_with("the token is revoked for this topic"), "{answer}");
        assert_eq!(user.right_in("team:1"), expected, "{of_socket:?} {of_join:?}");
        user.join("team:2", token.as_deref());
        assert_eq!(user.right_in("team:2"), "send");
    }
}

#[test]
fn a_close_tells_a_revocation_from_a_kick() {
    let server = start(&[]);
    let mut user = User::connect(&server, &with_right(OLD, "join")).unwrap();
    for (route, payload) in [("kick", json!({})), ("revoke", json!({ "reason": "revoked" }))] {
        assert_eq!(user.join("team:1", None), "ok");
        post(&server, route, &json!({ "id": 7, "topic": "team:1" }));
        assert_eq!(user.next(), json!(["phx_close", payload]));
    }
    assert_eq!(user.join("team:1", Some(&with_right(NEW, "join"))), "ok");
}

#[test]
fn a_kick_right_after_a_revocation_rejects_the_automatic_rejoin() {
    let server = start(&["--allow", "team:*"]);
    let mut user = User::connect(&server, &format!("{}&phx_history=1", sign(OLD, json!({})))).unwrap();
    assert_eq!(user.join("team:1", None), "ok");
    for route in ["revoke", "kick"] {
        post(&server, route, &json!({ "id": 7, "topic": "team:1" }));
    }
    user.renew(&sign(NEW, json!({})));
    assert_eq!(user.join("team:1", None), "kicked");
    assert_eq!(user.next(), json!(["phx_close", {}]));
    assert_eq!(user.join("team:1", None), "ok");
}

#[test]
fn only_a_client_that_asks_is_told_that_joins_are_plain() {
    let server = start(&[]);
    let mut user = User::connect(&server, &sign(OLD, json!({}))).unwrap();
    for (payload, response) in [(json!({}), json!({})), (json!({ "joins": true }), json!({ "joins": "plain" }))] {
        user.peer.send_text(&json!([null, "1", "phoenix", "heartbeat", payload]).to_string());
        assert_eq!(user.next(), json!(["phx_reply", { "status": "ok", "response": response }]));
    }
}

#[test]
fn a_renewal_with_an_old_token_does_not_undo_a_revocation_for_a_topic() {
    let server = start(&[]);
    revoke(&server, &json!({ "id": 7, "topic": "team:1" }));
    let mut user = User::connect(&server, &with_right(NEW, "join")).unwrap();
    assert_eq!(user.join("team:1", Some(&with_right(NEW, "send"))), "ok");
    user.push("team:1", "reauth", &json!({ "token": with_right(OLD, "send") }));
    assert_eq!(user.right_in("team:1"), "join");
    user.renew(&with_right(OLD, "send"));
    assert_eq!(user.right_in("team:1"), "");
}

#[test]
fn a_new_token_regains_an_allowed_topic_and_a_public_one_needs_none() {
    for (flag, is_open_to_old_tokens) in [("--allow", false), ("--public", true)] {
        let server = start(&[flag, "team:*"]);
        revoke(&server, &json!({ "id": 7, "topic": "team:1" }));
        let mut user = User::connect(&server, &sign(OLD, json!({}))).unwrap();
        assert_eq!(user.join("team:1", None) == "ok", is_open_to_old_tokens, "{flag}");
        user.renew(&sign(NEW, json!({})));
        assert_eq!(user.join("team:1", None), "ok");
    }
}

#[test]
fn only_an_expired_token_of_a_join_is_ignored_and_it_gives_no_right() {
    let server = start(&["--allow", "team:1"]);
    let mut user = User::connect(&server, &sign(NEW, json!({}))).unwrap();
    let expired = sign(OLD, json!({ "exp": 1, "topics": { "team:*": ["send"] } }));
    assert_eq!(user.join("team:1", Some("forged")), "token is invalid");
    assert_eq!(user.join("team:2", Some(&expired)), "token has expired");
    assert_eq!(user.join("team:1", Some(&expired)), "ok");
    assert_eq!(user.right_in("team:1"), "join");
    assert!(user.events.is_empty(), "a member without the right gets no list of presences");
}
