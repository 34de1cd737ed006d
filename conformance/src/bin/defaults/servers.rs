//! A raw handler at `/raw`, the channels `channel:*`, and the rooms `room:*`, which another node owns.

use std::net::SocketAddr;
use std::time::Duration;

use axum::Router;
use axum::response::Html;
use axum::routing::get;
use serde_json::json;
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, EndpointHandle, Joined, LongPollOptions, MountOptions, Outcome,
    Params, Payload, Refusal, Routes, Socket, Topic,
};
use wingbeat_nats::Nats;
use wingbeat_rooms::{Member, Membership, Room, RoomContext, RoomError, RoomOptions, WithRoom};
use wingbeat_transport::listen::{Listener, TlsConfig};
use wingbeat_transport::options::Limits;
use wingbeat_transport::{self as transport, EncodedMessage, Handler, Message, SocketOptions};

use crate::Failure;
use crate::plan::{Order, Receipt, Report, Series, json};

/// The documented default of `LongPollOptions::with_body_limits`.
const LONG_POLL_BODY_BYTES: usize = 8_000_000;
/// The documented default of `SocketOptions::with_idle_timeout`.
const RAW_IDLE_SECONDS: u64 = 60;

/// The state of a node.
struct Node {
    /// The node that loads all rooms; `None` on that node itself.
    owner: Option<EndpointHandle>,
}

pub(crate) async fn serve(nats: &str) -> Result<(), Failure> {
    let any_port = SocketAddr::from(([127, 0, 0, 1], 0));
    let node = |config: Config, owner| {
        let endpoint = Endpoint::new(config.with_secret_key_base("x".repeat(64))).with_state(Node { owner });
        endpoint.with_adapter(Nats::connect(nats)).with_room::<Ledger>("room:*", RoomOptions::new())
    };
    let owner = node(Config::new().with_listen(any_port), None);
    let owner_handle = owner.handle();
    let _owner = owner.start(Router::new())?;

    let own = rcgen::generate_simple_self_signed(["localhost".to_owned()])?;
    let tls = TlsConfig::from_pem(own.cert.pem().as_bytes(), own.signing_key.serialize_pem().as_bytes())?;
    let config = Config::new().with_listener(Listener::tcp(any_port));
    let mount = MountOptions::new().with_longpoll(LongPollOptions::new());
    let limits = json!({
        "rawBytes": Limits::DEFAULT.max_message_bytes(),
        "webSocketBytes": mount.max_frame_size,
        "longPollBytes": LONG_POLL_BODY_BYTES,
        "idleSeconds": mount.timeout.map(|timeout| timeout.as_secs().max(RAW_IDLE_SECONDS)),
    });
    let guest = node(config.with_listener(Listener::tcp(any_port).with_tls(tls)), Some(owner_handle.clone()))
        .socket_with::<AnySocket>("/socket", mount)
        .handler("/raw", SocketOptions::default(), None, |request| {
            Ok(RawLedger(report(format!("{:?}", request.head.version))))
        });
    let guest_handle = guest.handle();
    let mut running = guest.start(Router::new().route("/", get(|| async { Html("<title>a page</title>") })))?;
    tokio::join!(owner_handle.ready(), guest_handle.ready());

    let [clear, encrypted] = running.local_addrs() else { unreachable!("two addresses") };
    println!("{}", json!({ "clear": clear, "encrypted": encrypted, "limits": limits }));
    running.wait().await;
    Ok(())
}

const fn report(place: String) -> Report {
    Report { taken: Vec::new(), place }
}

struct RawLedger(Report);

impl Handler for RawLedger {
    fn handle_message(&mut self, message: Message<'_>, cx: &mut transport::Context<'_>) {
        match serde_json::from_slice(message.as_bytes()).expect("an order") {
            Order::Take(text) => self.0.taken.push(text.receipt()),
            Order::Give(series) => {
                let connection = cx.handle();
                tokio::spawn(async move {
                    for n in 0..series.count {
                        let text = EncodedMessage::text(&json(&series.text(n).await));
                        connection.send(text).expect("the connection takes the text");
                    }
                });
            }
            Order::Report {} | Order::Broadcast(_) => _ = cx.send(Message::Text(&json(&self.0))),
        }
    }
}

struct AnySocket;

impl Socket for AnySocket {
    type State = Node;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<ChannelLedger>("channel:*");
        routes.channel::<Guest>("room:*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<Node>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

struct ChannelLedger(Report);

impl Channel for ChannelLedger {
    type Socket = AnySocket;
    type In = Order;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self(report("the client's node".into())).into())
    }

    async fn handle_in(&mut self, order: Order, cx: &mut Context<Self>) -> Outcome {
        match order {
            Order::Take(text) => {
                // This delay stands for a call to a database. It makes the next pushes queue up in the channel's
                // mailbox.
                tokio::time::sleep(Duration::from_millis(2)).await;
                self.0.taken.push(text.receipt());
            }
            Order::Give(series) => {
                let (endpoint, topic) = (cx.endpoint().clone(), cx.topic().clone());
                tokio::spawn(async move {
                    for n in 0..series.count {
                        let text = json!(series.text(n).await);
                        endpoint.local_broadcast(topic.clone(), "text", text).expect("the node takes the text");
                    }
                });
            }
            Order::Report {} | Order::Broadcast(_) => return Outcome::ok(json!(self.0)),
        }
        Outcome::ok(json!({}))
    }
}

/// A channel that makes the other node load a room, and then enters that room as a guest.
struct Guest(Membership<Ledger>);

impl Channel for Guest {
    type Socket = AnySocket;
    type In = Order;

    async fn join(topic: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        let owner = cx.state().owner.clone().expect("only the guest has sockets");
        wingbeat_rooms::call::<Ledger>(&owner, topic.clone(), Order::Report {}).await?;
        let (membership, snapshot) = wingbeat_rooms::enter(cx, Payload::empty()).await?;
        Ok(Joined::with(Self(membership), snapshot))
    }

    async fn handle_in(&mut self, order: Order, _: &mut Context<Self>) -> Outcome {
        self.0.call(order).await
    }
}

struct Ledger(Vec<Receipt>);

impl Room for Ledger {
    type State = Node;
    type In = Order;

    async fn load(_: &Topic, _: &mut RoomContext<Self>) -> Result<Self, RoomError> {
        Ok(Self(Vec::new()))
    }

    fn snapshot(&self, _: &Member) -> impl serde::Serialize {}

    async fn handle_call(&mut self, order: Order, _: Option<&Member>, cx: &mut RoomContext<Self>) -> Outcome {
        match order {
            Order::Take(text) => self.0.push(text.receipt()),
            Order::Give(series) => drop(tokio::spawn(give(series, cx.endpoint().clone(), cx.topic().clone()))),
            Order::Broadcast(text) => cx.broadcast("text", json!(text)),
            Order::Report {} => {
                let place = if cx.state().owner.is_none() { "another node" } else { "the client's node" };
                return Outcome::ok(json!({ "taken": self.0, "place": place }));
            }
        }
        Outcome::ok(json!({}))
    }
}

async fn give(series: Series, endpoint: EndpointHandle, topic: Topic) {
    for n in 0..series.count {
        let order = Order::Broadcast(series.text(n).await);
        wingbeat_rooms::call::<Ledger>(&endpoint, topic.clone(), order).await.expect("the room takes the text");
    }
}
