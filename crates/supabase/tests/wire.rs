//! Tests the bytes on the wire: refused handshakes, both protocol versions, and the HTTP API. Supabase's clients depend
//! on the frames and responses that are written out here.

use std::io::{Read, Write};
use std::net::SocketAddr;

use serde_json::{Value, json};
use wingbeat_channels::{Config, Endpoint, History, Running, not_found};
use wingbeat_supabase::{Claims, Denied, Grants, Keys, Limits, Policy, Supabase, sign};
use wingbeat_testkit::{PATIENCE, Peer, dial, eventually, upgrade};
use wingbeat_websocket::Received;

use crate::clock::Clock;

const SECRET: &str = "a secret of the tests, long enough for a hash";
pub(crate) const KEY: &str = "sb_publishable_1";

/// Refuses two roles. User 7 may do everything in private channels, and all others may read them.
struct TestPolicy;

impl Policy for TestPolicy {
    async fn connect(&self, claims: &Claims) -> Result<(), Denied> {
        match claims.role() {
            "suspended" => Err(Denied::forbidden("Realtime was disabled for this tenant")),
            "nobody" => Err(Denied::not_found("Tenant not found")),
            _ => Ok(()),
        }
    }

    async fn authorize(&self, claims: &Claims, _: &str) -> Grants {
        if claims.sub() == Some("7") { Grants::ALL } else { Grants::READ }
    }
}

fn serve(limits: Limits) -> Running {
    let keys = Keys::new().with_secret(SECRET).unwrap().with_api_key(KEY, "anon");
    let config = Config::new().with_listen(SocketAddr::from(([127, 0, 0, 1], 0))).with_threads(1);
    let supabase = Supabase::new(keys).with_policy(TestPolicy).with_limits(limits);
    let supabase = supabase.with_replay("kept:*", History::new());
    supabase.mount(Endpoint::new(config)).start(not_found()).unwrap()
}

fn token(claims: Value) -> String {
    sign(SECRET, &claims).unwrap()
}

fn user(sub: &str) -> String {
    token(json!({ "role": "authenticated", "sub": sub, "exp": u32::MAX }))
}

/// A response: its status, its head in lower case, and its body.
fn ask(address: SocketAddr, head: &str, body: &[u8]) -> (u16, String, Value) {
    let mut stream = dial(address);
    let head = format!("{head}host: h\r\nconnection: close\r\ncontent-length: {}\r\n\r\n", body.len());
    stream.write_all(head.as_bytes()).unwrap();
    // A server that refuses the request may close the connection before the whole body is sent.
    let _ = stream.write_all(body);
    let mut answer = String::new();
    let _ = stream.read_to_string(&mut answer);
    let (head, body) = answer.split_once("\r\n\r\n").unwrap_or_else(|| panic!("{answer:?}"));
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    (status, head.to_lowercase(), serde_json::from_str(body).unwrap_or_default())
}

pub(crate) fn post(address: SocketAddr, path: &str, headers: &str, body: &[u8]) -> (u16, Value) {
    let (status, head, body) =
        ask(address, &format!("POST /realtime/v1/api/broadcast{path} HTTP/1.1\r\n{headers}"), body);
    assert!(head.contains("access-control-allow-origin: *"), "{head}");
    (status, body)
}

/// A client whose text messages are JSON.
pub(crate) struct Client(Peer);

impl Client {
    pub(crate) fn connect(address: SocketAddr, vsn: &str) -> Self {
        let target = format!("/realtime/v1/socket/websocket?vsn={vsn}&log_level=info");
        let (peer, response) =
            Peer::request(address, &upgrade(&target, "h", &format!("x-api-key: {KEY}\r\n"))).unwrap();
        assert_eq!(response.status, 101, "{response:?}");
        Self(peer)
    }

    pub(crate) fn send(&mut self, text: &Value) {
        self.0.send_text(&text.to_string());
    }

    fn send_binary(&mut self, bytes: &[u8]) {
        self.0.send_binary(bytes);
    }

    /// The next message: text, or bytes.
    pub(crate) fn recv(&mut self) -> Result<Value, Vec<u8>> {
        match self.0.recv() {
            Received::Text(text) => Ok(serde_json::from_str(&text).unwrap()),
            Received::Binary(bytes) => Err(bytes.to_vec()),
            other => panic!("{other:?}"),
        }
    }

    /// Joins a channel with protocol version 2, and expects the reply `ok`.
    pub(crate) fn join(&mut self, name: &str, config: Value) {
        let topic = format!("realtime:{name}");
        self.send(&json!(["1", "1", topic, "phx_join", { "config": config }]));
        let joined = json!(["1", "1", topic, "phx_reply", { "response": { "postgres_changes": [] }, "status": "ok" }]);
        assert_eq!(self.recv(), Ok(joined));
    }
}

fn quiet() -> Value {
    json!({ "broadcast": { "ack": true, "self": true }, "presence": { "enabled": false } })
}

#[test]
fn refused_clients_get_the_reason_as_json() {
    let running = serve(Limits::new().with_max_concurrent_users(1));
    let address = running.local_addr();
    let expired = token(json!({ "role": "anon", "exp": 1 }));
    let refused = |query: &str, headers: &str| {
        let (status, head, body) =
            ask(address, &format!("GET /realtime/v1/websocket?{query} HTTP/1.1\r\n{headers}"), b"");
        assert!(
            [400, 403].contains(&status) && body.is_null() || head.contains("content-type: application/json"),
            "{head}"
        );
        (status, body["error"].as_str().unwrap_or_default().to_owned())
    };
    let of_role = |role: &str| format!("apikey={}", token(json!({ "role": role, "exp": u32::MAX })));
    for (query, headers, status, error) in [
        ("vsn=2.0.0", "", 401, "API key is missing"),
        ("apikey=nonsense", "", 401, "The token provided is not a valid JWT"),
        (&format!("apikey={KEY}"), "x-api-key: nonsense\r\n", 401, "The token provided is not a valid JWT"),
        (&format!("apikey={expired}"), "", 401, "Token has expired"),
        (&of_role("suspended"), "", 403, "Realtime was disabled for this tenant"),
        (&of_role("nobody"), "", 404, "Tenant not found"),
        ("vsn=3.0.0", "", 403, ""),
    ] {
        assert_eq!(refused(query, headers), (status, error.to_owned()), "{query}");
    }
    let first = Client::connect(address, "2.0.0");
    let query = format!("apikey={KEY}");
    assert_eq!(refused(&query, ""), (429, "Too many connected users".to_owned()));
    drop(first);
    // Another client can connect once the server has noticed that this one has disconnected.
    eventually("the place is given back", || refused(&query, "").0 != 429);
}

#[test]
fn protocol_1_gets_an_error_only_when_its_channel_ends() {
    let running = serve(Limits::new());
    let mut old = Client::connect(running.local_addr(), "1.0.0");
    let mut ask = |event: &str, payload: Value, answers: usize| {
        old.send(&json!({ "topic": "realtime:a", "event": event, "payload": payload, "ref": "1" }));
        (0..answers).map(|_| old.recv().unwrap()["payload"]["status"].take()).collect::<Vec<_>>()
    };
    let config = json!({ "presence": { "enabled": false }, "postgres_changes": [{ "event": "*" }] });
    assert_eq!(ask("phx_join", json!({ "config": config }), 2), ["ok", "warning"]);
    assert_eq!(ask("broadcast", json!({ "no": "event" }), 1), ["warning"]);
    assert_eq!(ask("access_token", json!({ "access_token": "forged" }), 1), ["error"]);
    assert_eq!(old.recv().unwrap()["event"], "phx_close");
}

#[test]
fn a_broadcast_in_bytes_reaches_both_versions() {
    let running = serve(Limits::new());
    let mut new = Client::connect(running.local_addr(), "2.0.0");
    let mut old = Client::connect(running.local_addr(), "1.0.0");
    new.join("a", quiet());
    old.send(&json!({ "topic": "realtime:a", "event": "phx_join", "payload": { "config": quiet() }, "ref": "1", "join_ref": "1" }));
    let joined = json!({ "event": "phx_reply", "payload": { "response": { "postgres_changes": [] }, "status": "ok" }, "ref": "1", "topic": "realtime:a" });
    assert_eq!(old.recv(), Ok(joined));
    new.send_binary(b"\x03\x01\x01\x0a\x01\0\x0112realtime:ae{\"n\":1}");
    // The client gets its own broadcast first, because it is sent before the reply.
    assert_eq!(new.recv(), Err(b"\x04\x0a\x01\0\x01realtime:ae{\"n\":1}".to_vec()));
    assert_eq!(new.recv(), Ok(json!(["1", "2", "realtime:a", "phx_reply", { "response": {}, "status": "ok" }])));
    let heard = json!({ "event": "broadcast", "payload": { "event": "e", "payload": { "n": 1 }, "type": "broadcast" }, "ref": null, "topic": "realtime:a" });
    assert_eq!(old.recv(), Ok(heard));
    new.send_binary(
        b"\x03\x01\x01\x0a\x01\0\0".iter().chain(b"13realtime:ae\0\xff").copied().collect::<Vec<_>>().as_slice(),
    );
    assert_eq!(new.recv(), Err(b"\x04\x0a\x01\0\0realtime:ae\0\xff".to_vec()));
    assert!(new.recv().is_ok_and(|answer| answer[4]["status"] == "ok"));
    let told = old.recv().unwrap();
    assert_eq!((&told["event"], &told["payload"]["status"]), (&json!("system"), &json!("warning")));
    for (frame, reason) in [
        (&b"\x03\x01\x01\x0a\x01\0\x0114realtime:ae{"[..], "invalid_payload"),
        (
            b"\x03\x01\x01\x0a\x01\x10\x0114realtime:ae{\"persist\":true}{}",
            "This server does not keep the broadcasts of this channel, see Supabase::with_replay",
        ),
    ] {
        new.send_binary(frame);
        let answer = new.recv().unwrap();
        assert_eq!((&answer[4]["status"], &answer[4]["response"]["reason"]), (&json!("error"), &json!(reason)));
    }
    // The metadata of the client's frame is not passed on.
    new.send_binary(b"\x03\x01\x01\x0a\x01\x11\x0115realtime:ae{\"persist\":false}[]");
    assert_eq!(new.recv(), Err(b"\x04\x0a\x01\0\x01realtime:ae[]".to_vec()));
}

#[test]
fn bytes_are_replayed_as_bytes_and_followed_by_their_position() {
    let running = serve(Limits::new());
    let address = running.local_addr();
    let headers = format!("authorization: bearer {}\r\ncontent-type: application/octet-stream\r\n", user("7"));
    let say = |bytes: &[u8]| post(address, "/kept:1/events/said?private=true&persist=true", &headers, bytes).0;
    let mut client = Client::connect(address, "2.0.0");
    let private =
        |broadcast: Value| json!({ "private": true, "broadcast": broadcast, "presence": { "enabled": false } });
    assert_eq!(say(b"\0\xff"), 202);
    client.join("kept:1", private(json!({ "replay": { "since": 0 } })));
    let frame = client.recv().unwrap_err();
    let [kind, topic, event, metadata, encoding] = frame[..5] else { panic!("{frame:?}") };
    assert_eq!((kind, topic, event, encoding), (4, 15, 4, 0));
    let (names, rest) = frame[5..].split_at(19);
    assert_eq!((names, &rest[metadata.into()..]), (&b"realtime:kept:1said"[..], &b"\0\xff"[..]));
    let metadata: Value = serde_json::from_slice(&rest[..metadata.into()]).unwrap();
    assert_eq!((&metadata["replayed"], metadata["id"].as_str().map(str::len)), (&json!(true), Some(36)));
    // New messages come unchanged.
    assert_eq!(say(b"1"), 202);
    assert_eq!(client.recv(), Err(b"\x04\x0f\x04\0\0realtime:kept:1said1".to_vec()));

    // A client that also sends Wingbeat's `phx_history` gets the messages that it missed, instead of the replay.
    let mut client = Client::connect(address, "2.0.0");
    let config = private(json!({ "replay": { "since": 0 } }));
    let topic = "realtime:kept:1";
    client.send(&json!(["1", "1", topic, "phx_join", { "config": config, "phx_history": { "last": 1 } }]));
    assert_eq!(client.recv().unwrap()[3], "phx_reply");
    assert_eq!(client.recv().unwrap()[4]["missed"], 1);
    assert_eq!(client.recv(), Err(b"\x04\x0f\x04\0\0realtime:kept:1said1".to_vec()));
    let told = client.recv().unwrap();
    assert_eq!((&told[2], &told[3]), (&json!(topic), &json!("phx_history")));
    assert!(told[4]["at"].as_str().is_some_and(|at| at.starts_with('@')), "{told}");
}

/// The messages are larger than a broadcast may be, but not too large for a WebSocket message.
#[test]
fn a_broadcast_that_is_too_large_is_answered_and_the_connection_stays() {
    let running = serve(Limits::new());
    let mut client = Client::connect(running.local_addr(), "2.0.0");
    client.join("a", quiet());
    for (message_ref, bytes) in [("2", 257 << 10), ("3", 400 << 10), ("4", 4_900_000)] {
        let payload = json!({ "type": "broadcast", "event": "e", "payload": { "text": "x".repeat(bytes) } });
        client.send(&json!(["1", message_ref, "realtime:a", "broadcast", payload]));
        let answer = client.recv().unwrap();
        assert_eq!(
            (&answer[1], &answer[4]["response"]["reason"]),
            (&json!(message_ref), &json!("payload_size_exceeded"))
        );
    }
    client.send(&json!(["1", "5", "realtime:a", "broadcast", { "type": "broadcast", "event": "e", "payload": {} }]));
    assert_eq!(client.recv().unwrap()[3], "broadcast");
}

#[test]
fn broadcasts_by_http() {
    let running = serve(Limits::new().with_max_payload_bytes(100).with_body(1000, PATIENCE));
    let address = running.local_addr();
    let mut client = Client::connect(address, "2.0.0");
    client.join("a/b c", quiet());
    let key = &format!("apikey: {KEY}\r\n");
    let messages = |messages: Value| json!({ "messages": messages }).to_string();
    let public = messages(json!([{ "topic": "a/b c", "event": "e", "payload": { "n": 1 } }]));
    assert_eq!(post(address, "", key, public.as_bytes()), (202, Value::Null));
    let heard = json!([null, null, "realtime:a/b c", "broadcast", { "event": "e", "payload": { "n": 1 }, "type": "broadcast" }]);
    assert_eq!(client.recv(), Ok(heard));
    assert_eq!(post(address, "/a%2Fb%20c/events/%C3%A9+", key, b"[1]").0, 202);
    assert_eq!(client.recv(), Err("\u{4}\u{e}\u{3}\0\u{1}realtime:a/b cé+[1]".as_bytes().to_vec()));
    let bytes = format!("{key}content-type: application/octet-stream\r\n");
    assert_eq!(post(address, "/a%2Fb%20c/events/e", &bytes, b"\xff").0, 202);
    assert_eq!(client.recv(), Err(b"\x04\x0e\x01\0\0realtime:a/b ce\xff".to_vec()));

    let private = messages(json!([
        { "topic": "a/b c", "event": "e", "payload": {} },
        { "topic": "p", "event": "e", "payload": {}, "private": true },
    ]));
    let denied = json!({ "message": "You do not have permissions to write to this Channel topic: p" });
    let bearer = |sub: &str| format!("{key}authorization: bearer {}\r\n", user(sub));
    assert_eq!(post(address, "", key, private.as_bytes()), (403, denied.clone()));
    assert_eq!(post(address, "", &bearer("8"), private.as_bytes()), (403, denied.clone()));
    assert_eq!(post(address, "/p/events/e?private=true", key, b"{}"), (403, denied));
    assert_eq!(post(address, "/p/events/e?private=true", &bearer("7"), b"{}").0, 202);
    assert_eq!(post(address, "", &bearer("7"), private.as_bytes()).0, 202);
    let heard = client.recv().unwrap();
    assert_eq!(heard[4]["event"], "e", "once: what is refused is refused as a whole");

    let text = format!("{key}content-type: text/plain\r\n");
    let json_type = format!("{key}content-type: application/json; charset=utf-8\r\n");
    let of_role = |role: &str| format!("apikey: {}\r\n", token(json!({ "role": role, "exp": u32::MAX })));
    let whole = messages(json!([{ "topic": "a", "event": "e", "payload": {} }]));
    for (path, headers, body, status) in [
        ("", "", "{}".to_owned(), 401),
        // A client that the policy does not let connect may not broadcast either.
        ("", &of_role("suspended"), whole.clone(), 403),
        ("/a/events/e", &of_role("nobody"), "{}".to_owned(), 404),
        // A message that may be for a private channel is not sent to a public one.
        ("/p/events/e?private=TRUE", key, "{}".to_owned(), 403),
        ("/p/events/e?private=1", key, "{}".to_owned(), 403),
        ("/p/events/e?private=yes", key, "{}".to_owned(), 422),
        ("/p/events/e?private[]=true", key, "{}".to_owned(), 422),
        ("/p/events/e?private=false", key, "{}".to_owned(), 202),
        ("", key, messages(json!([{ "topic": "p", "event": "e", "payload": {}, "private": "true" }])), 403),
        ("", key, messages(json!([{ "topic": "p", "event": "e", "payload": {}, "private": 2 }])), 422),
        ("", "apikey: nonsense\r\n", "{}".to_owned(), 401),
        ("", "authorization: Basic x\r\n", "{}".to_owned(), 401),
        ("", key, "nonsense".to_owned(), 400),
        ("", key, "{}".to_owned(), 422),
        ("", key, messages(json!([{ "topic": "a", "event": "e", "payload": { "t": "x".repeat(100) } }])), 422),
        ("", key, "x".repeat(1001), 413),
        ("/a/events/e", &text, "{}".to_owned(), 415),
        ("/a/events/e", &json_type, "{}".to_owned(), 202),
        ("/a/events/e", key, "nonsense".to_owned(), 400),
        ("/a/events/e", key, format!("{:?}", "x".repeat(100)), 422),
        ("/a/events/e?persist=true", key, "{}".to_owned(), 422),
        ("/a/events/e?persist[ttl]=5", key, "{}".to_owned(), 422),
        ("/a/events/%ff", key, "{}".to_owned(), 400),
        (&format!("/{}/events/e", "x".repeat(247)), key, "{}".to_owned(), 422),
        (&format!("/a/events/{}", "x".repeat(256)), key, "{}".to_owned(), 422),
    ] {
        let (found, why) = post(address, path, headers, body.as_bytes());
        assert_eq!(found, status, "{path} {body}: {why}");
        assert!(status == 202 || why.is_object(), "{path} {body}: {why}");
    }
}

#[test]
fn any_page_may_send_requests_within_the_rate_limit() {
    let running = serve(Limits::new().with_http_messages(3, 2));
    // The clock is paused, because passing time would refill the rate limit's bucket.
    Clock::pause(running.workers());
    let address = running.local_addr();
    let (status, head, _) =
        ask(address, "OPTIONS /realtime/v1/api/broadcast HTTP/1.1\r\norigin: http://elsewhere.test\r\n", b"");
    assert_eq!(status, 204);
    for wanted in [
        "access-control-allow-methods: post",
        "access-control-allow-headers: authorization, apikey, content-type, x-client-info, x-retry-count, traceparent, tracestate, baggage",
    ] {
        assert!(head.contains(wanted), "{head}");
    }
    let (status, _, _) = ask(address, "GET /realtime/v1/api/broadcast HTTP/1.1\r\n", b"");
    assert_eq!(status, 405);
    let key = &format!("apikey: {KEY}\r\n");
    let message = json!({ "topic": "a", "event": "e", "payload": {} });
    let of = |count: usize| json!({ "messages": vec![message.clone(); count] }).to_string();
    assert_eq!(post(address, "", key, of(3).as_bytes()).0, 422);
    assert_eq!(post(address, "", key, of(2).as_bytes()).0, 202);
    let limited = (429, json!({ "message": "You have exceeded your rate limit" }));
    assert_eq!(post(address, "", key, of(2).as_bytes()), limited);
}

#[test]
fn refused_messages_count_only_for_their_client() {
    let limits = Limits::new().with_http_messages(2, 2).with_max_http_messages_per_client_per_second(2);
    let running = serve(limits);
    Clock::pause(running.workers());
    let address = running.local_addr();
    let bearer = |sub: &str| format!("authorization: Bearer {}\r\n", user(sub));
    let private = |count: usize| {
        let message = json!({ "topic": "a", "event": "e", "payload": {}, "private": true });
        json!({ "messages": vec![message; count] }).to_string()
    };
    assert_eq!(post(address, "", &bearer("8"), private(2).as_bytes()).0, 403);
    assert_eq!(
        post(address, "", &bearer("8"), private(2).as_bytes()).0,
        429,
        "refused messages count for who sends them"
    );
    assert_eq!(post(address, "", &bearer("7"), private(2).as_bytes()).0, 202);
}
