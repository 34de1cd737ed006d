//! Each line about a client has its address and its socket id, whichever layer writes it.

use wingbeat::prelude::*;
use wingbeat::{LongPollOptions, RateLimits};
use wingbeat_testkit::{Peer, ask, upgrade};

use super::{run, run_json};

const ID: &str = "user_socket:6f1c2a9e-8f43-4a5b-9d27-3b1e5c7d9a02";

struct User;

impl Socket for User {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Fragile>("room:*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }

    fn id(&self) -> Option<String> {
        Some(ID.into())
    }
}

/// Panics at each event, after an `await`.
struct Fragile;

impl Channel for Fragile {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        tracing::info!("a line of the application");
        Ok(Self.into())
    }

    async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome {
        tokio::task::yield_now().await;
        panic!("on purpose")
    }
}

#[test]
#[ignore = "the other tests start it"]
fn server_with_a_rude_user() {
    wingbeat::log::init();
    let limits = RateLimits::default().with_messages("3/min".parse::<wingbeat::Rate>().unwrap());
    let options = MountOptions::new().with_longpoll(LongPollOptions::new()).with_max_frame_size(1_000);
    let endpoint = Endpoint::new(Config::new().with_listen(([127, 0, 0, 1], 0).into()));
    let running = endpoint.socket_with::<User>("/socket", options.with_rate_limits(limits)).start(not_found()).unwrap();
    let open = || Peer::open(running.local_addr(), "/socket/websocket?vsn=2.0.0");
    let mut client = open();
    for (topic, event) in [("other", "phx_join"), ("room:1", "phx_join"), ("room:1", "crash")] {
        client.send_text(&format!(r#"["1","1","{topic}","{event}",{{}}]"#));
        client.recv_text();
    }
    // These pushes have no ref, so the server sends nothing until it closes the connection.
    (0..1_100).for_each(|_| client.send_text(r#"["1",null,"room:1","flood",{}]"#));
    client.recv_close();
    for text in ["malformed".to_owned(), "x".repeat(2_000)] {
        let mut client = open();
        client.send_text(&text);
        client.recv_close();
    }
    ask(running.local_addr(), &upgrade("/socket/websocket?vsn=9.0.0", "h", ""));
    ask(running.local_addr(), "GET /socket/longpoll?vsn=x HTTP/1.1\r\nHost: h\r\n\r\n");
    ask(running.local_addr(), "GET /socket/longpoll?vsn=2.0.0 HTTP/1.1\r\nHost: h\r\n\r\n");
}

/// A part of each expected log line, and whether the server knows the socket id when it writes that line.
const LINES: [(&str, bool); 12] = [
    ("CONNECTED", true),
    ("longpoll", true),
    ("JOINED", true),
    ("a line of the application", true),
    ("no channel serves", true),
    ("a callback panicked", true),
    ("\"messages\"", true),
    ("\"refusals\"", true),
    ("malformed message", true),
    ("\"message_size\"", true),
    ("no serializer supports its vsn", false),
    ("its vsn is invalid", false),
];

#[test]
fn each_line_about_a_client_names_it() {
    let text = run("naming::server_with_a_rude_user", None);
    let objects = run_json("naming::server_with_a_rude_user", None);
    for (part, has_id) in LINES {
        let line = text.lines().find(|line| line.contains(part)).unwrap_or_else(|| panic!("no {part} in {text}"));
        assert!(line.contains("peer=127.0.0.1") && line.contains(&format!("socket_id={ID:?}")) == has_id, "{line}");
        let line = objects.iter().find(|line| line.to_string().contains(part)).unwrap_or_else(|| panic!("no {part}"));
        assert!(line["peer"] == "127.0.0.1" && (line["socket_id"] == ID) == has_id, "{line}");
    }
}
