//! A node with a socket, a client of it, and the channel of Phoenix in Redis.

use serde_json::{Value, json};
use tokio::time::timeout;
use wingbeat_channels::*;
use wingbeat_client::{ConnectOptions, Message, OwnedMessage, WebSocket};
use wingbeat_engine::testing::Server;
use wingbeat_redis::{Phoenix, Redis};
use wingbeat_testkit::PATIENCE;
use wingbeat_token::hooks::etf::{self, Term};

pub(super) const CHANNEL: &str = "phx:Elixir.MyApp.PubSub.Adapter";

struct User;

impl Socket for User {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Relay>("*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }

    fn id(&self) -> Option<String> {
        Some("user_socket:7".into())
    }
}

/// A channel that broadcasts each push with its event and payload unchanged.
struct Relay;

impl Channel for Relay {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, event: RawEvent, cx: &mut Context<Self>) -> Outcome {
        cx.broadcast(&event.event, event.payload);
        Outcome::NoReply
    }
}

/// A node of the cluster `default`. Topics `log:*` have a history.
pub(super) struct App {
    pub(super) handle: EndpointHandle,
    pub(super) running: Running,
}

pub(super) fn adapter(server: &Server, node: &str) -> Redis {
    let phoenix = Phoenix::new("MyApp.PubSub").with_struct("MyApp.User", ["id", "name"]);
    Redis::connect(server.url()).with_node_name(node).with_phoenix(phoenix)
}

impl App {
    pub(super) async fn start(adapter: impl Adapter) -> Self {
        let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
        let config = config.with_secret_key_base("a secret of the tests, long enough");
        let endpoint = Endpoint::new(config).socket::<User>("/socket").with_history("log:*", History::new());
        let endpoint = endpoint.with_api(ApiOptions::new().with_key(API_KEY)).with_adapter(adapter);
        let handle = endpoint.handle();
        let running = endpoint.start(not_found()).expect("an endpoint starts");
        handle.ready().await;
        Self { handle, running }
    }

    /// A client that has joined `topic`.
    pub(super) async fn client(&self, topic: &str) -> Client {
        let url = format!("ws://{}/socket/websocket?vsn=2.0.0", self.running.local_addr());
        let mut client = Client(WebSocket::connect(&url, &ConnectOptions::default()).await.expect("it connects"));
        client.push(topic, "phx_join", "{}").await;
        assert_eq!(client.json().await[4]["status"], "ok");
        client
    }
}

pub(super) const API_KEY: &str = "a-key-of-the-tests-that-is-long-enough";

pub(super) struct Client(pub(super) WebSocket);

impl Client {
    pub(super) async fn push(&mut self, topic: &str, event: &str, payload: &str) {
        let text = format!(r#"["1","1",{},{},{payload}]"#, json!(topic), json!(event));
        self.0.send(Message::Text(&text)).await.expect("it is open");
    }

    /// The next frame, as `packets.json` lists it.
    pub(super) async fn frame(&mut self) -> Value {
        match timeout(PATIENCE, self.0.recv()).await.expect("a frame comes") {
            Some(OwnedMessage::Text(text)) => json!({ "text": &*text }),
            Some(OwnedMessage::Binary(bytes)) => json!({ "binary_hex": hex(&bytes) }),
            None => json!({ "close": u16::from(self.0.closed().await.code) }),
        }
    }

    pub(super) async fn json(&mut self) -> Value {
        let frame = self.frame().await;
        serde_json::from_str(frame["text"].as_str().unwrap_or_else(|| panic!("no text: {frame}"))).expect("JSON")
    }
}

/// Publishes and listens as a Phoenix node does.
pub(super) struct Wire {
    publisher: redis::Connection,
    subscriber: redis::Connection,
}

impl Wire {
    pub(super) fn new(server: &Server) -> Self {
        let connect = || redis::Client::open(server.url()).and_then(|client| client.get_connection()).expect("Redis");
        let (publisher, mut subscriber) = (connect(), connect());
        subscriber.set_read_timeout(Some(PATIENCE)).expect("a timeout");
        redis::cmd("SUBSCRIBE").arg(CHANNEL).exec(&mut subscriber).expect("it subscribes");
        Self { publisher, subscriber }
    }

    pub(super) fn publish(&mut self, packet: &[u8]) {
        self.publish_to(CHANNEL, packet);
    }

    pub(super) fn publish_to(&mut self, channel: &str, packet: &[u8]) {
        redis::cmd("PUBLISH").arg(channel).arg(packet).exec(&mut self.publisher).expect("it publishes");
    }

    /// The next packet on the channel.
    pub(super) fn next(&mut self) -> Vec<u8> {
        let message = self.subscriber.recv_response().expect("a packet comes");
        redis::Msg::from_owned_value(message).expect("a message").get_payload_bytes().to_vec()
    }
}

/// The packet of `Endpoint.broadcast` on the node `:a`.
pub(super) fn broadcast(topic: &str, event: &str, payload: Term) -> Vec<u8> {
    dispatched(topic, event, payload, "Elixir.Phoenix.Channel.Server")
}

pub(super) fn dispatched(topic: &str, event: &str, payload: Term, dispatcher: &str) -> Vec<u8> {
    let fields = [("topic", Term::text(topic)), ("event", Term::text(event)), ("payload", payload)];
    let message = Term::structure("Elixir.Phoenix.Socket.Broadcast", fields);
    let head = [Term::Integer(3), Term::atom("except"), Term::atom("a"), Term::text(topic)];
    etf::encode(&Term::Tuple(head.into_iter().chain([message, Term::atom(dispatcher)]).collect()))
}

pub(super) fn empty() -> Term {
    Term::Map(Vec::new())
}

pub(super) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

pub(super) fn unhex(hex: &str) -> Vec<u8> {
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hex digits")).collect()
}
