//! Tests the lines that clients cause.

use std::time::Instant;

use wingbeat::prelude::*;
use wingbeat::{LongPollOptions, Running};
use wingbeat_testkit::{Peer, ask, upgrade};

use super::{run, run_json};

const FORGED: &str = "a\nFORGED\u{1b}[2J";

struct Guest;

impl Socket for Guest {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Relay>("*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

/// Ends at a payload that is not an object, with an error that quotes the payload.
struct Relay;

impl Channel for Relay {
    type Socket = Guest;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, event: RawEvent, cx: &mut Context<Self>) -> Outcome {
        match event.payload.require_object() {
            Ok(()) => cx.broadcast("shout", event.payload),
            Err(error) => cx.broadcast("shout", Unserializable(error.to_string())),
        }
        Outcome::NoReply
    }
}

/// Fails to serialize, with this text.
struct Unserializable(String);

impl serde::Serialize for Unserializable {
    fn serialize<S: serde::Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
        Err(serde::ser::Error::custom(&self.0))
    }
}

fn serve(options: MountOptions) -> Running {
    let endpoint = Endpoint::new(Config::new().with_listen(([127, 0, 0, 1], 0).into()));
    let options = options.with_longpoll(LongPollOptions::new());
    endpoint.socket_with::<Guest>("/socket", options).start(not_found()).expect("it starts")
}

#[test]
#[ignore = "the other tests start it"]
fn program_that_quotes_a_client() {
    wingbeat::log::init();
    let error: &dyn std::error::Error = &std::io::Error::other(FORGED);
    tracing::info_span!("span", text = %FORGED).in_scope(|| tracing::warn!(text = %FORGED, error, "{FORGED}"));
    std::panic::catch_unwind(|| panic!("{FORGED}")).unwrap_err();
}

#[test]
fn spans_fields_messages_and_panics_are_escaped() {
    let stderr = run("clients::program_that_quotes_a_client", None);
    assert_eq!((stderr.lines().count(), stderr.matches(r"a\nFORGED\").count()), (2, 5), "{stderr}");
}

#[test]
fn json_lines_keep_the_text_of_spans_fields_messages_and_panics() {
    let [line, panic] = &run_json("clients::program_that_quotes_a_client", None)[..] else {
        panic!("expected two lines")
    };
    assert!(["message", "text", "error"].iter().all(|key| line[key] == FORGED), "{line}");
    assert!(panic["level"] == "ERROR" && panic["message"].as_str().unwrap().ends_with(FORGED), "{panic}");
}

#[test]
#[ignore = "the other tests start it"]
fn server_with_a_log_of_its_own() {
    tracing_subscriber::fmt().with_writer(std::io::stderr).with_ansi(false).with_env_filter("debug").init();
    let running = serve(MountOptions::new());
    let mut client = Peer::open(running.local_addr(), "/socket/websocket?vsn=2.0.0");
    let forged = json!(FORGED);
    client.send_text(&format!(r#"["1","1",{forged},"phx_join",{{}}]"#));
    client.recv_text();
    client.send_text(&format!("[\"1\",\"2\",{forged},{forged},[\n\"FORGED\"]]"));
    assert!(client.recv_text().contains("phx_error"));
}

#[test]
fn a_client_forges_no_line_with_another_subscriber() {
    let stderr = run("clients::server_with_a_log_of_its_own", None);
    assert!(stderr.contains("a message cannot be sent") && stderr.contains(r#"got [\n\"FORGED\"]"#), "{stderr}");
    assert!(!stderr.contains("\nFORGED") && !stderr.contains('\u{1b}'), "{stderr}");
}

/// The token `hunter`, as a WebSocket sends it and as long poll does.
const AS_SUBPROTOCOL: &str = "Sec-WebSocket-Protocol: phoenix, base64url.bearer.phx.aHVudGVy\r\n";
const AS_HEADER: &str = "X-Phoenix-AuthToken: hunter\r\n";

/// Connects several times over each transport, with these header fields.
fn offer(reads_tokens: bool, websocket: &str, long_poll: &str) {
    wingbeat::log::init();
    let running = serve(MountOptions::new().with_auth_token(reads_tokens));
    for _ in 0..10 {
        ask(running.local_addr(), &upgrade("/socket/websocket?vsn=2.0.0", "h", websocket));
        ask(running.local_addr(), &format!("GET /socket/longpoll?vsn=2.0.0 HTTP/1.1\r\nHost: h\r\n{long_poll}\r\n"));
    }
}

#[test]
#[ignore = "the other tests start it"]
fn server_that_ignores_tokens() {
    offer(false, AS_SUBPROTOCOL, AS_HEADER);
    offer(true, AS_HEADER, AS_SUBPROTOCOL);
    offer(true, &AS_SUBPROTOCOL.repeat(2), "X-Phoenix-AuthToken: hunterü\r\n");
}

#[test]
fn a_token_that_is_not_read_leaves_a_warning_without_the_token() {
    let begun = Instant::now();
    let stderr = run("clients::server_that_ignores_tokens", Some("debug"));
    for warning in [
        r#"with_auth_token(true) transport="websocket""#,
        r#"with_auth_token(true) transport="longpoll""#,
        "expected it as a subprotocol",
        "expected it in x-phoenix-authtoken",
        "expected one among the subprotocols, got 2",
        "expected only ASCII",
    ] {
        let lines = stderr.lines().filter(|line| line.contains("WARN") && line.contains(warning)).count() as u64;
        assert!((1..=begun.elapsed().as_secs() + 1).contains(&lines), "{lines} times {warning} in {stderr}");
    }
    assert!(!stderr.contains("hunter") && !stderr.contains("aHVudGVy"), "{stderr}");
}

#[test]
#[ignore = "the other tests start it"]
fn server_that_ignores_no_token() {
    offer(true, AS_SUBPROTOCOL, AS_HEADER);
    offer(false, "", "");
}

#[test]
fn other_clients_leave_no_warning_about_tokens() {
    let stderr = run("clients::server_that_ignores_no_token", None);
    assert!(stderr.contains("CONNECTED") && !stderr.contains("auth token"), "{stderr}");
}
