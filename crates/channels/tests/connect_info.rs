//! Tests what `Socket::connect` gets of a request, and how it refuses a client. Its lists of header fields must have
//! neither `Cookie` nor `Authorization`, which contain secrets. Each row of `conformance/protocols/rows/channels.tsv`
//! needs a test with its id in the name, such as `ch_c29`.

use std::net::SocketAddr;
use std::time::Duration;

use serde_json::{Value, json};
use wingbeat_channels::{
    Channel, CheckOrigin, Config, ConnectInfo, Context, Endpoint, Error, Joined, LongPollOptions, MountOptions,
    Outcome, Params, RawEvent, Refusal, Routes, SessionRequest, Socket, Topic, not_found,
};
use wingbeat_testkit::ask;

use crate::support;
use crate::support::Started;
use crate::support::client::{Client, upgrade};

/// A socket that stores what `connect` got of the request, or refuses the client.
struct Told(Value);

#[derive(Debug, PartialEq)]
struct User {
    name: String,
}

struct Tenant(&'static str);

impl Socket for Told {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Tell>("tell");
    }

    async fn connect(params: &Params, cx: &ConnectInfo<()>) -> Result<Self, Refusal> {
        if params.get("expect_token").is_some_and(|token| cx.auth_token() != Some(token)) {
            return Err(Refusal::unauthorized("another token"));
        }
        match params.get("refuse") {
            Some("unauthorized") => return Err(Refusal::unauthorized("token expired")),
            Some("forbidden") => return Err(Refusal::reason("banned")),
            Some("rate") => return Err(Refusal::rate_limited(Duration::from_millis(1500))),
            Some("long") => return Err(Refusal::reason("é".repeat(100))),
            Some(_) => return Err(Refusal::plain()),
            None => {}
        }
        fn pairs<'a>(headers: impl Iterator<Item = (&'a str, &'a str)>) -> Value {
            headers.map(|(name, value)| json!([name, value])).collect()
        }
        Ok(Self(json!({
            "peer": cx.peer_addr().map(|peer| peer.ip().to_string()),
            "trace": pairs(cx.trace_context_headers()),
            "x": pairs(cx.x_headers()),
            "uri": cx.uri().to_string(),
            "user_agent": cx.user_agent(),
            "sec": pairs(cx.sec_websocket_headers()),
            "auth_token": cx.auth_token(),
            "session": cx.session::<User>().map(|user| &user.name),
            "other_session": cx.session::<String>(),
            "tenant": cx.value::<Tenant>().map(|Tenant(name)| name),
            "limit": cx.value::<u32>(),
        })))
    }

    fn id(&self) -> Option<String> {
        assert_ne!(self.0["user_agent"], "panic", "asked for");
        None
    }
}

/// A channel that replies with the request data that its socket has stored.
struct Tell;

impl Channel for Tell {
    type Socket = Told;
    type In = RawEvent;

    async fn join(
        _: &Topic,
        payload: wingbeat_channels::Payload,
        cx: &mut Context<Self>,
    ) -> Result<Joined<Self>, Refusal> {
        if payload.as_json() == Some("\"too soon\"") {
            return Err(Refusal::rate_limited(Duration::from_secs(2)));
        }
        Ok(Joined::with(Self, cx.socket().0.clone()))
    }

    async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome {
        Outcome::NoReply
    }
}

fn endpoint(options: MountOptions) -> Endpoint {
    let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
    Endpoint::new(config.with_secret_key_base(support::SECRET)).socket_with::<Told>("/told", options)
}

fn serve(options: MountOptions) -> (Started, SocketAddr) {
    let running = Started::of(endpoint(options).start(not_found()).expect("a loopback port"));
    let address = running.local_addr();
    (running, address)
}

const TARGET: &str = "/told/websocket?vsn=2.0.0";

/// Connects. Returns the request data that `connect` got, and the head of the response.
#[track_caller]
fn told(address: SocketAddr, target: &str, more: &str) -> (Value, String) {
    let (mut client, head) = Client::connect_with(address, target, more);
    client.send(r#"["1","1","tell","phx_join",{}]"#);
    let mut reply: Value = serde_json::from_str(&client.recv()).expect("JSON");
    (reply[4]["response"].take(), head.to_lowercase())
}

#[track_caller]
fn status(address: SocketAddr, target: &str, more: &str) -> u16 {
    let answer = ask(address, &upgrade(target, more));
    answer.split(' ').nth(1).expect("a status").parse().expect("a number")
}

#[test]
fn ch_c29_connect_gets_these_parts_of_the_request() {
    let (_running, address) = serve(MountOptions::new());
    let more = "user-agent: me/1\r\nx-one: 1\r\nX-Two: 2\r\ntraceparent: 00-a-b-01\r\ntracestate: k=v\r\n\
        cookie: secret=1\r\nauthorization: Bearer secret\r\nsec-websocket-extensions: x-none\r\n";
    let (told, _) = told(address, TARGET, more);
    for (key, expected) in [
        ("peer", json!("127.0.0.1")),
        ("trace", json!([["traceparent", "00-a-b-01"], ["tracestate", "k=v"]])),
        ("x", json!([["x-one", "1"], ["x-two", "2"]])),
        ("uri", json!("http://h/told/websocket?vsn=2.0.0")),
        ("user_agent", json!("me/1")),
        ("auth_token", json!(null)),
        ("session", json!(null)),
        ("tenant", json!(null)),
    ] {
        assert_eq!(told[key], expected, "{key}");
    }
    let sec: Vec<_> =
        told["sec"].as_array().expect("pairs").iter().map(|pair| pair[0].as_str().expect("a name")).collect();
    assert_eq!(sec, ["sec-websocket-key", "sec-websocket-version", "sec-websocket-extensions"]);
    assert!(!told.to_string().contains("secret"), "{told}");
}

#[test]
fn ch_c17_c18_c19_an_auth_token_in_a_subprotocol() {
    let (_running, address) = serve(MountOptions::new().with_auth_token(true));
    for token in ["dG9rPj9+", "dG9rPj9-", "dG9rPj9+=="] {
        let offer = format!("sec-websocket-protocol: phoenix, base64url.bearer.phx.{token}\r\n");
        if token.ends_with("==") {
            assert_eq!(status(address, TARGET, &offer), 400, "padding where none belongs is no base64");
            continue;
        }
        let (told, head) = told(address, TARGET, &offer);
        assert_eq!(told["auth_token"], "tok>?~");
        assert!(head.contains("sec-websocket-protocol: phoenix\r\n"), "{head}");
        assert!(!told["sec"].to_string().contains("bearer"), "{told}");
    }
    // The base64 of `btoa` can contain a slash, which a subprotocol must not have. The server accepts the token anyway.
    let (told_slash, _) = told(address, TARGET, "sec-websocket-protocol: phoenix, base64url.bearer.phx.Pz8/\r\n");
    assert_eq!(told_slash["auth_token"], "???");
    let (told_nothing, head) = told(address, TARGET, "");
    assert_eq!((&told_nothing["auth_token"], head.contains("sec-websocket-protocol")), (&json!(null), false));
    assert_eq!(status(address, TARGET, "sec-websocket-protocol: phoenix, base64url.bearer.phx.!\r\n"), 400);
    assert_eq!(status(address, TARGET, "sec-websocket-protocol: mqtt\r\n"), 403);
    let two = "sec-websocket-protocol: phoenix, base64url.bearer.phx.dG9r, base64url.bearer.phx.dG9r\r\n";
    let (told_two, _) = told(address, TARGET, two);
    assert!(told_two["auth_token"].is_null() && !told_two["sec"].to_string().contains("bearer"), "{told_two}");

    let (_running, address) = serve(MountOptions::new());
    let (by_default, head) = told(address, TARGET, "sec-websocket-protocol: phoenix, base64url.bearer.phx.dG9r\r\n");
    assert_eq!(by_default["auth_token"], "tok");
    assert!(head.contains("sec-websocket-protocol: phoenix\r\n"), "{head}");
    let (_, head) = told(address, TARGET, "sec-websocket-protocol: mqtt\r\n");
    assert!(!head.contains("sec-websocket-protocol"), "{head}");

    let (_running, address) = serve(MountOptions::new().with_auth_token(false));
    let (told_off, head) = told(address, TARGET, "sec-websocket-protocol: phoenix, base64url.bearer.phx.dG9r\r\n");
    assert_eq!((&told_off["auth_token"], head.contains("sec-websocket-protocol")), (&json!(null), false));
    assert!(!told_off["sec"].to_string().contains("bearer"), "a secret all the same: {told_off}");
}

#[test]
fn ch_l18_long_poll_clients_send_the_auth_token_in_a_header() {
    let polled = || MountOptions::new().with_longpoll(LongPollOptions::default());
    let poll = |address, more: &str| {
        let target = "/told/longpoll?vsn=2.0.0&expect_token=tok%3E%3F%7E";
        ask(address, &format!("GET {target} HTTP/1.1\r\nhost: h\r\n{more}\r\n"))
    };
    let (_running, address) = serve(polled());
    for (more, status) in [("x-phoenix-authtoken: tok>?~\r\n", 410), ("x-phoenix-authtoken: x\r\n", 403), ("", 403)] {
        let answer = poll(address, more);
        assert!(answer.contains(&format!("\"status\":{status}")), "{more} {answer}");
    }
    let (_running, address) = serve(polled().with_auth_token(false));
    assert!(poll(address, "x-phoenix-authtoken: tok>?~\r\n").contains("\"status\":403"));
}

#[test]
fn ch_c20_subprotocols() {
    let (_running, address) = serve(MountOptions::new().with_subprotocols(["sip", "wamp"]));
    let agreed = |offer: &str| told(address, TARGET, &format!("sec-websocket-protocol: {offer}\r\n")).1;
    assert!(agreed("mqtt, sip").contains("sec-websocket-protocol: sip\r\n"));
    assert!(agreed("wamp,sip").contains("sec-websocket-protocol: sip\r\n"));
    assert!(!told(address, TARGET, "").1.contains("sec-websocket-protocol"));
    assert_eq!(status(address, TARGET, "sec-websocket-protocol: foo\r\n"), 403);
}

#[test]
fn ch_c21_c22_c23_c24_c25_c26_c27_origins() {
    let list =
        |origins: &[&str]| CheckOrigin::List(origins.iter().map(|origin| origin.parse().expect("one")).collect());
    let foreign = "origin: http://other\r\n";
    for (check_origin, allowed, refused) in [
        (CheckOrigin::Host("x.com".into()), &["https://x.com:9"][..], &["http://y.com", "null"][..]),
        (list(&["//*.x.com"]), &["http://a.b.x.com", "http://x.com"], &["http://evilx.com", "null"]),
        (list(&["https://x.com"]), &["https://x.com"], &["http://x.com", "https://x.com:444"]),
        (CheckOrigin::SameOrigin, &["http://h"], &["http://h:81", "https://h", "null"]),
        (CheckOrigin::Custom(std::sync::Arc::new(|origin| origin == "null")), &["null"], &["http://h"]),
        (CheckOrigin::Any, &["null", "http://other"], &[]),
    ] {
        let (_running, address) = serve(MountOptions::new().with_check_origin(check_origin.clone()));
        assert_eq!(status(address, TARGET, ""), 101, "no origin, {check_origin:?}");
        for (origins, expected) in [(allowed, 101), (refused, 403)] {
            for origin in origins {
                assert_eq!(
                    status(address, TARGET, &format!("origin: {origin}\r\n")),
                    expected,
                    "{origin} {check_origin:?}"
                );
            }
        }
    }
    // One socket with two mounts, each with its own origins (row C27).
    let running = endpoint(MountOptions::new().with_check_origin(list(&["//one"])))
        .socket_with::<Told>("/two", MountOptions::new().with_check_origin(list(&["//other"])))
        .start(not_found())
        .map(Started::of)
        .expect("a loopback port");
    let address = running.local_addr();
    assert_eq!((status(address, TARGET, foreign), status(address, TARGET, "origin: http://one\r\n")), (403, 101));
    let two = "/two/websocket?vsn=2.0.0";
    assert_eq!((status(address, two, foreign), status(address, two, "origin: http://one\r\n")), (101, 403));
}

#[test]
fn ch_c12_an_id_that_panics_refuses() {
    let (_running, address) = serve(MountOptions::new());
    assert_eq!(status(address, TARGET, "user-agent: panic\r\n"), 500);
}

/// Finds the user of the cookie, if the CSRF token matches the cookie.
fn find_user(request: &SessionRequest<'_>) -> Option<User> {
    let (name, secret) = request.cookie("_app_key")?.split_once('.')?;
    let is_right = request.csrf_token().is_none_or(|token| token == secret);
    is_right.then(|| User { name: name.to_owned() })
}

#[test]
fn ch_c30_a_session_needs_its_csrf_token() {
    let cookie = "cookie: a=1; _app_key=ann.s3cret\r\n";
    let (_running, address) = serve(MountOptions::new().with_session(find_user));
    for (more, cookie, expected) in [
        ("&_csrf_token=s3cret", cookie, json!("ann")),
        ("&_csrf_token=wrong", cookie, json!(null)),
        ("", cookie, json!(null)),
        ("&_csrf_token=s3cret", "", json!(null)),
    ] {
        let (told, _) = told(address, &format!("{TARGET}{more}"), cookie);
        assert_eq!((&told["session"], &told["other_session"]), (&expected, &json!(null)), "{more} {cookie}");
    }
    let (_running, address) = serve(MountOptions::new().with_session(find_user).with_check_csrf(false));
    assert_eq!(told(address, TARGET, cookie).0["session"], "ann");
}

#[test]
fn ch_c28_a_session_without_origin_and_csrf_checks_does_not_start() {
    let open = || MountOptions::new().with_check_origin(CheckOrigin::Any).with_check_csrf(false);
    let error = endpoint(open().with_session(find_user)).start(not_found()).expect_err("refused");
    assert!(matches!(error, Error::UnguardedSession), "{error}");
    let polled = LongPollOptions::new().with_check_origin(CheckOrigin::Any);
    let polled = open().with_session(find_user).with_check_origin(CheckOrigin::SameHost).with_longpoll(polled);
    let error = endpoint(polled).start(not_found()).expect_err("refused, for who polls, too");
    assert!(matches!(error, Error::UnguardedSession), "{error}");
    for options in [
        open(),
        open().with_session(find_user).with_check_csrf(true),
        open().with_session(find_user).with_check_origin(CheckOrigin::SameHost),
    ] {
        Started::of(endpoint(options).start(not_found()).expect("guarded, or nothing to guard"));
    }
}

#[test]
fn ch_c31_values_of_a_mount() {
    let running = endpoint(MountOptions::new().with_value(Tenant("one")).with_value(5_u32))
        .socket_with::<Told>("/two", MountOptions::new().with_value(Tenant("two")))
        .start(not_found())
        .map(Started::of)
        .expect("a loopback port");
    let (one, _) = told(running.local_addr(), TARGET, "");
    assert_eq!((&one["tenant"], &one["limit"]), (&json!("one"), &json!(5)));
    let (two, _) = told(running.local_addr(), "/two/websocket?vsn=2.0.0", "");
    assert_eq!((&two["tenant"], &two["limit"]), (&json!("two"), &json!(null)));
}

#[test]
fn ch_c11_refusals_have_a_status_and_a_retry_after() {
    let (_running, address) = serve(MountOptions::new());
    let refused = |address, why: &str| ask(address, &upgrade(&format!("{TARGET}&refuse={why}"), "")).to_lowercase();
    for (why, expected) in [("unauthorized", 401), ("forbidden", 403), ("plain", 403), ("rate", 429)] {
        assert_eq!(status(address, &format!("{TARGET}&refuse={why}"), ""), expected, "{why}");
    }
    assert!(refused(address, "rate").contains("\r\nretry-after: 2\r\n"));
    let mut client = Client::connect(address, TARGET);
    client.send(r#"["1","1","tell","phx_join","too soon"]"#);
    client.expect(&[
        r#"["1","1","tell","phx_reply",{"response":{"reason":"rate_limited","retry_after_ms":2000},"status":"error"}]"#,
    ]);
    let handled = MountOptions::new().with_error_handler(|refusal| {
        let body = serde_json::to_vec(&json!({ "error": refusal.as_reason() })).expect("JSON");
        http::Response::builder().status(418).header("x-why", "tea").body(body.into()).expect("a response")
    });
    let (_running, address) = serve(handled);
    let answer = refused(address, "rate");
    assert!(answer.starts_with("http/1.1 418"), "{answer}");
    assert!(answer.contains("\r\nx-why: tea\r\n") && answer.contains("\r\nretry-after: 2\r\n"), "{answer}");
    assert!(answer.ends_with(r#"{"error":"rate_limited"}"#), "{answer}");
}

#[test]
fn refusals_can_be_sent_to_browsers_as_close_codes() {
    let options = MountOptions::new().with_told_refusals(true).with_subprotocols(["phoenix"]);
    let (_running, address) = serve(options);
    let long = "é".repeat(61);
    for (why, code, reason) in [
        ("unauthorized", 4401, "token expired"),
        ("forbidden", 4403, "banned"),
        ("plain", 4403, ""),
        ("rate", 4429, "retry_after_ms=1500; rate_limited"),
        ("long", 4403, &*long),
    ] {
        let target = format!("{TARGET}&refuse={why}");
        let (mut client, head) = Client::connect_with(address, &target, "sec-websocket-protocol: phoenix\r\n");
        assert!(head.to_lowercase().contains("sec-websocket-protocol: phoenix"), "{head}");
        let frame = client.recv_close();
        assert_eq!((u16::from(frame.code()), frame.reason()), (code, reason), "{why}");
    }
    let plain = format!("GET {TARGET}&refuse=forbidden HTTP/1.1\r\nhost: h\r\n\r\n");
    assert!(ask(address, &plain).starts_with("HTTP/1.1 400"), "what is no upgrade cannot be told so");
}

#[test]
fn by_default_a_client_that_asks_learns_of_its_rejection_but_not_the_reason() {
    let (_running, address) = serve(MountOptions::new());
    for why in ["unauthorized", "forbidden", "plain"] {
        for (query, headers) in [("&_wingbeat_refusal=1", ""), ("", "sec-websocket-protocol: wingbeat.refusal\r\n")] {
            let (mut client, _) = Client::connect_with(address, &format!("{TARGET}&refuse={why}{query}"), headers);
            let frame = client.recv_close();
            assert_eq!((u16::from(frame.code()), frame.reason()), (3003, ""), "{why}");
        }
    }
    for (why, status) in [("forbidden", "403"), ("rate&_wingbeat_refusal=1", "429")] {
        let request = format!("GET {TARGET}&refuse={why} HTTP/1.1\r\nhost: h\r\n\r\n");
        assert_eq!(&ask(address, &request)[9..12], status, "{why}");
    }
}

#[test]
fn a_mount_can_disable_websockets() {
    let (_running, address) = serve(MountOptions::new().with_websocket(false));
    assert_eq!(status(address, TARGET, ""), 404);
}
