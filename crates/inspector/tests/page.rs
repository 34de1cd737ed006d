//! The inspector's page: what it shows, what it can change, and who may open it. A channel client plays the page;
//! `conformance/pages/inspector` tests the real one in a browser.
//!
//! A test called `cl_in14_..` covers row IN14 of `conformance/protocols/rows/clients.tsv`; `cargo xtask spec` finds it
//! by name.

use std::collections::HashMap;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::net::TcpStream;
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, History, Joined, Outcome, Params, Payload, RawEvent, Refusal,
    Routes, Running, Socket, Topic, not_found,
};
use wingbeat_channels_client as client;
use wingbeat_client::{ConnectOptions, WebSocket};
use wingbeat_inspector::{Access, Inspector, RecorderOptions};
use wingbeat_testkit::{ask, upgrade};
use wingbeat_transport::observer::Redaction;
use wingbeat_transport::{CloseCode, OwnedMessage};

/// A socket with a user name.
struct User(String);

impl Socket for User {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Room>("room:*");
    }

    async fn connect(params: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        params.get("name").map(|name| Self(name.to_owned())).ok_or_else(|| Refusal::reason("name required"))
    }

    fn id(&self) -> Option<String> {
        Some(format!("users:{}", self.0))
    }
}

struct Room;

impl Channel for Room {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, event: RawEvent, _: &mut Context<Self>) -> Outcome {
        Outcome::ok(event.payload)
    }
}

const TOKEN: &str = "of-this-machine";

fn local_token() -> Access {
    Access::LocalToken(TOKEN.into())
}

fn serve(access: Access) -> Running {
    let config = Config::new().with_listen("127.0.0.1:0".parse().unwrap());
    let endpoint = Endpoint::new(config).socket::<User>("/socket").with_history("room:*", History::new());
    let inspector = Inspector::of_server(RecorderOptions::default()).with_access(access);
    inspector.mount(endpoint).start(not_found()).expect("it starts")
}

fn join(running: &Running, path: &str, topic: &str, params: &[(&str, &str)]) -> (client::Socket, client::Channel) {
    let options = client::ClientSocketOptions::default().with_params(params.iter().copied().collect::<HashMap<_, _>>());
    let socket = client::Socket::connect(&format!("ws://{}{path}", running.local_addr()), options).unwrap();
    let channel = socket.channel(topic, json!({ "token": "of the join" }));
    (socket, channel)
}

/// A client of the inspector's page on `running`.
struct Page {
    _socket: client::Socket,
    channel: client::Channel,
}

impl Page {
    async fn open(running: &Running) -> Self {
        let (socket, channel) = join(running, "/inspector/socket", "inspector", &[("token", TOKEN)]);
        let welcome: Value = channel.join().parse().await.expect("it may look");
        assert_eq!((&welcome["source"], &welcome["can"]["toServer"]), (&json!("server"), &json!(false)));
        Self { _socket: socket, channel }
    }

    async fn ask(&self, event: &str, payload: Value) -> Value {
        self.channel.push(event, payload).parse().await.unwrap_or_else(|error| panic!("{event}: {error}"))
    }

    /// Watches `query` and returns its rows up to the first one for which `is_last` returns `true`.
    async fn rows(&self, query: &str, is_last: impl Fn(&Value) -> bool) -> Vec<Value> {
        self.ask("watch", json!({ "query": query })).await;
        let mut rows = Vec::new();
        while !rows.iter().any(&is_last) {
            let next = self.ask("next", json!({ "max": 100 })).await;
            rows.extend(next["rows"].as_array().expect("rows").clone());
        }
        rows
    }
}

#[tokio::test]
async fn a_page_sees_what_clients_say_and_are_told() {
    let running = serve(local_token());
    let (_ada, room) = join(&running, "/socket", "room:a", &[("name", "ada"), ("token", "of the url")]);
    room.join().await.unwrap();
    let page = Page::open(&running).await;
    room.push("say", json!({ "text": "hello", "password": "hunter2" })).await.unwrap();

    let rows = page
        .rows("topic:room:a", |row| {
            row["reply_to"].is_string() || row["preview"].to_string().contains("hello") && row["from"] == "server"
        })
        .await;
    let said: Vec<_> =
        rows.iter().map(|row| (row["from"].as_str().unwrap(), row["event"].as_str().unwrap_or_default())).collect();
    assert_eq!(
        said[..5],
        [
            ("client", "phx_join"),
            ("server", "phx_reply"),
            ("server", "phx_history"),
            ("client", "say"),
            ("server", "phx_reply")
        ]
    );
    assert!(rows[4]["latency"].as_f64().unwrap() >= 0.0, "an answer says how long it took: {}", rows[4]);

    let number = &rows[3]["number"];
    let frame = page.ask("frame", json!({ "connection": 1, "number": number })).await;
    assert_eq!(frame["decoded"]["event"], "say");
    assert_eq!(frame["header"][0]["name"], "FIN");
    assert_eq!(frame["answeredBy"]["number"], rows[4]["number"]);
    assert!(frame["views"].as_array().unwrap().iter().any(|view| view["name"] == "Hex"));

    let connections = page.ask("connections", json!({})).await;
    let [ada] = &connections["connections"].as_array().unwrap()[..] else {
        panic!("the page sees itself: {connections}")
    };
    assert_eq!(
        (&ada["socketId"], &ada["topics"], &ada["isOpen"]),
        (&json!("users:ada"), &json!(["room:a"]), &json!(true))
    );
    let topics = page.ask("topics", json!({})).await;
    assert_eq!((&topics["topics"][0]["topic"], &topics["topics"][0]["members"]), (&json!("room:a"), &json!([1])));
    let statistics = page.ask("statistics", json!({})).await;
    assert!(statistics["latency"]["p50"].is_f64() && statistics["kinds"]["text"].as_u64() >= Some(4), "{statistics}");
}

#[tokio::test]
async fn a_page_shows_positions_and_recoveries_as_what_they_are() {
    let running = serve(local_token());
    let page = Page::open(&running).await;
    let (socket, _) = join(&running, "/socket", "room:a", &[("name", "ada")]);
    // Join with a position that the server's history does not know.
    let history = client::HistoryOptions::default().with_since("@9f3c.50.0");
    socket.channel("room:a", json!({})).with_history(history).join().await.unwrap();
    let rows = page.rows("is:recovery", |row| row["from"] == "server").await;
    let previews: Vec<_> = rows.iter().map(|row| row["preview"].as_str().unwrap()).collect();
    assert!(previews[0].starts_with("room:a phx_join again, missed all after @9f3c.50.0"), "{previews:?}");
    assert!(previews[1].starts_with("room:a phx_history gap: more was missed than is kept"), "{previews:?}");
    let frame = page.ask("frame", json!({ "connection": rows[0]["connection"], "number": rows[0]["number"] })).await;
    let parts = frame["decoded"]["parts"].as_array().unwrap();
    assert!(parts.contains(&json!(["position", "@9f3c.50.0"])), "{frame}");
}

/// Secrets in URLs, headers and messages are masked before they reach the page.
#[tokio::test]
async fn secrets_never_reach_a_page() {
    let running = serve(local_token());
    let (_ada, room) = join(&running, "/socket", "room:a", &[("name", "ada"), ("token", "of the url")]);
    room.join().await.unwrap();
    room.push("say", json!({ "password": "hunter2", "nested": r#"{"apikey":"k1234"}"# })).await.unwrap();
    let page = Page::open(&running).await;
    let mut seen = page.rows("", |row| row["event"] == "say").await;
    let numbers: Vec<_> = seen.iter().filter_map(|row| row["number"].as_u64()).collect();
    for number in numbers {
        seen.push(page.ask("frame", json!({ "connection": 1, "number": number })).await);
    }
    seen.push(page.ask("connection", json!({ "id": 1 })).await);
    for format in ["har", "ndjson", "text"] {
        seen.push(page.ask("export", json!({ "format": format, "query": "" })).await);
    }
    let seen = seen.iter().map(Value::to_string).collect::<String>();
    assert!(seen.contains("***") && seen.contains("room:a"));
    for secret in ["of the join", "of the url", "of%20the%20url", "of+the+url", "hunter2", "k1234", "b2YgdGhlIGpvaW4"] {
        assert!(!seen.contains(secret), "{secret} is seen");
    }
}

#[tokio::test]
async fn cl_in14_a_page_speaks_to_clients_and_ends_them() {
    let running = serve(local_token());
    let url = format!("ws://{}/socket/websocket?name=ada", running.local_addr());
    let mut ada = WebSocket::connect(&url, &ConnectOptions::default()).await.unwrap();
    let page = Page::open(&running).await;
    // Wait for the first row, because the client may get its response before the handshake is recorded.
    page.rows("", |_| true).await;
    // Ask for `connections` first: the inspector can send to clients only after that request has refreshed its tap.
    page.ask("connections", json!({})).await;
    page.ask("send", json!({ "connection": 1, "from": "server", "kind": "text", "text": "psst" })).await;
    assert_eq!(ada.recv().await, Some(OwnedMessage::Text("psst".into())));
    for (event, payload, why) in [
        ("send", json!({ "connection": 1, "from": "client", "kind": "text", "text": "x" }), "a proxy reaches both"),
        ("send", json!({ "connection": 9, "from": "server", "kind": "text", "text": "x" }), "closed"),
        ("sendRaw", json!({ "connection": 1, "from": "server", "hex": "8900" }), "only a proxy"),
        ("close", json!({ "connection": 1, "code": 1005, "reason": "" }), "1005 is not a close code"),
        ("watch", json!({ "query": "from:nobody" }), "expected"),
        ("frame", json!({ "connection": 1, "number": 99 }), "not kept"),
        ("setFaults", json!({ "rules": ["drop"] }), "only a proxy"),
        ("import", json!({ "text": "what" }), ""),
    ] {
        let refusal = page.channel.push(event, payload).await.expect_err(event).to_string();
        assert!(refusal.contains(why), "{event}: {refusal}");
    }
    page.ask("close", json!({ "connection": 1, "code": 4001, "reason": "enough" })).await;
    assert_eq!(ada.recv().await, None);
    assert_eq!(Some(ada.closed().await.code), CloseCode::new(4001));
}

/// HAR files of browsers have no end for a connection. Imported connections count as closed all the same.
#[tokio::test]
async fn cl_in10_what_was_imported_is_not_open() {
    let running = serve(local_token());
    let page = Page::open(&running).await;
    let opening = json!({ "kind": "open", "connection": 7, "time": 1.5, "url": "wss://example.org/", "status": 101 });
    page.ask("import", json!({ "text": opening.to_string() })).await;
    let connections = page.ask("connections", json!({})).await;
    let known = &connections["connections"][0];
    assert_eq!((&known["url"], &known["isOpen"]), (&json!("wss://example.org/"), &json!(false)));
    page.ask("clear", json!({})).await;
    assert_eq!(page.ask("connections", json!({})).await["connections"], json!([]));
}

#[tokio::test]
async fn kicks_and_disconnects() {
    let running = serve(local_token());
    let (ada, room) = join(&running, "/socket", "room:a", &[("name", "ada")]);
    room.join().await.unwrap();
    let (closed, mut is_closed) = tokio::sync::mpsc::unbounded_channel();
    let told = closed.clone();
    room.on_close(move || _ = told.send("kicked"));
    ada.on_close(move |_| _ = closed.send("disconnected"));
    let page = Page::open(&running).await;
    page.ask("connections", json!({})).await;
    page.ask("kick", json!({ "connection": 1, "topic": "room:a" })).await;
    assert_eq!(is_closed.recv().await, Some("kicked"));
    page.ask("disconnect", json!({ "connection": 1 })).await;
    assert_eq!(is_closed.recv().await, Some("disconnected"));
}

/// A new filter replaces the old one at once, even while the page waits for rows.
#[tokio::test]
async fn a_new_filter_does_not_wait_for_the_old_one() {
    let running = serve(local_token());
    let page = Page::open(&running).await;
    page.ask("watch", json!({ "query": "topic:nothing" })).await;
    let waiting = page.channel.push_within("next", json!({ "max": 10 }), Duration::from_secs(60));
    let doubled = page.ask("next", json!({ "max": 10 })).await;
    assert_eq!(doubled["rows"], json!([]), "somebody waits already");
    page.ask("watch", json!({ "query": "" })).await;
    assert_eq!(waiting.parse::<Value>().await.unwrap()["rows"], json!([]));
}

/// Sends a handshake with `headers` and returns the status of the response.
fn connect(running: &Running, query: &str, headers: &[(&str, &str)]) -> String {
    let address = running.local_addr().to_string();
    let (hosts, others): (Vec<_>, Vec<_>) = headers.iter().partition(|(name, _)| *name == "Host");
    let host = hosts.first().map_or(&*address, |&&(_, host)| host);
    let more: String = others.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
    let request = upgrade(&format!("/inspector/socket/websocket?vsn=2.0.0{query}"), host, &more);
    ask(running.local_addr(), &request)[9..12].to_owned()
}

/// Rejects requests from other origins, with other host names, through proxies and without the token.
#[test]
fn only_who_may_look_can() {
    let running = serve(local_token());
    let token = &format!("&token={TOKEN}");
    let own = format!("http://{}", running.local_addr());
    assert_eq!(connect(&running, token, &[]), "101");
    assert_eq!(connect(&running, token, &[("Origin", &own)]), "101");
    for (name, value) in [
        ("Origin", "https://evil.example"),
        ("Origin", "null"),
        ("Host", "evil.example"),
        ("X-Forwarded-For", "10.1.2.3"),
        ("Forwarded", "for=10.1.2.3"),
        ("Via", "1.1 proxy"),
    ] {
        assert_eq!(connect(&running, token, &[(name, value)]), "403", "{name}: {value}");
    }
    // DNS rebinding: a foreign host name that resolves to this machine.
    let rebound = [("Host", "evil.example:4000"), ("Origin", "http://evil.example:4000")];
    assert_eq!(connect(&running, token, &rebound), "403");

    let running = serve(Access::Token("0123456789abcdef".into()));
    assert_eq!(connect(&running, "&token=0123456789abcdef", &[]), "101");
    for query in ["", "&token=", "&token=0123456789abcdeg", "&token[]=0123456789abcdef"] {
        assert_eq!(connect(&running, query, &[]), "403", "{query}");
    }
    let foreign = [("Origin", "https://evil.example")];
    assert_eq!(connect(&running, "&token=0123456789abcdef", &foreign), "403");
}

/// Such a request is what a reverse proxy on this machine sends if it adds no headers.
#[test]
fn by_default_a_request_that_looks_local_needs_the_token() {
    let running = serve(Access::default());
    for query in ["", "&token=", "&token=guessed"] {
        assert_eq!(connect(&running, query, &[]), "403", "{query}");
    }
}

/// Browsers with HTTP/2 send `:authority` instead of a `Host` header.
#[tokio::test]
async fn the_page_is_there_over_http2() {
    let running = serve(local_token());
    for (host, status) in [(running.local_addr().to_string(), 200), ("evil.example".to_owned(), 403)] {
        let stream = TcpStream::connect(running.local_addr()).await.unwrap();
        let (client, connection) = h2::client::handshake(stream).await.unwrap();
        tokio::spawn(connection);
        let request = http::Request::get(format!("http://{host}/inspector")).body(()).unwrap();
        let (answer, _) = client.ready().await.unwrap().send_request(request, true).unwrap();
        assert_eq!(answer.await.unwrap().status(), status, "{host}");
    }
}

#[tokio::test]
async fn a_recording_has_neither_tokens_nor_the_secrets_of_the_application() {
    let mut config = Config::new().with_listen("127.0.0.1:0".parse().unwrap());
    config.transport = config.transport.with_redaction(Redaction::default().with_secret("invitation"));
    let options = RecorderOptions::default().with_redaction(Some(Redaction::default().with_secret("voucher")));
    let endpoint = Endpoint::new(config).socket::<User>("/socket");
    let running =
        Inspector::of_server(options).with_access(local_token()).mount(endpoint).start(not_found()).expect("it starts");
    let (_ada, room) =
        join(&running, "/socket", "room:a", &[("name", "ada"), ("access", "eyJhbGciOiJIUzI1NiJ9.hunter2")]);
    room.join().await.unwrap();
    room.push("say", json!({ "text": "hello", "invitation": "hunter2", "voucher": "hunter2" })).await.unwrap();
    let page = Page::open(&running).await;
    for format in ["ndjson", "har"] {
        let file = page.ask("export", json!({ "format": format, "query": "" })).await.to_string();
        assert!(file.contains("name=ada") && file.contains("hello") && !file.contains("hunter2"), "{file}");
    }
}
