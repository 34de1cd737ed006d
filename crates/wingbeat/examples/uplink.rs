//! A game that serves channels at `/socket` and a plain WebSocket at `/echo`, and relays its chat to the Gossip
//! network through a callback client. docs/guide/uplink.md explains each step.
//!
//! Start the example `gossip`, and then run:
//!
//!     GOSSIP_SECRET=Tavern-secret cargo run -p wingbeat --example uplink --features client

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::{Router, response::Response, routing::any};
use serde::Deserialize;
use serde_json::Value;
use wingbeat::Drain;
use wingbeat::client::callback::{Client, ClientContext, Handle, Options, Unsent, spawn};
use wingbeat::client::{ConnectOptions, Message, PingOptions, Target, http};
use wingbeat::prelude::*;
use wingbeat::transport::WebSocketUpgrade;

/// A player's message on its way to the network.
#[derive(Debug)]
struct Said {
    name: String,
    text: String,
}

struct Uplink {
    endpoint: EndpointHandle,
    secret: String,
}

impl Client for Uplink {
    type Info = Said;

    fn handle_connect(&mut self, _: &http::Response<()>, cx: &mut ClientContext<'_>) {
        cx.begin_login(Duration::from_secs(10));
        let login = json!({
            "client_id": "Tavern-id",
            "client_secret": self.secret,
            "supports": ["channels"],
            "channels": ["gossip"],
        });
        send(cx, "authenticate", login);
    }

    fn handle_message(&mut self, message: Message<'_>, cx: &mut ClientContext<'_>) {
        let Ok(heard) = serde_json::from_slice::<Value>(message.as_bytes()) else { return };
        match heard["event"].as_str().unwrap_or_default() {
            "authenticate" if heard["status"] == "success" => cx.finish_login(),
            "authenticate" => cx.fail_login(heard["error"].as_str().unwrap_or("rejected")),
            "heartbeat" => send(cx, "heartbeat", json!({ "players": [] })),
            "channels/broadcast" => {
                let said = &heard["payload"];
                let said = json!({ "name": said["name"], "text": said["message"] });
                if let Err(error) = self.endpoint.broadcast("chat", "said", said) {
                    tracing::warn!(%error, "could not relay a message to the players");
                }
            }
            _ => {}
        }
    }

    fn handle_info(&mut self, said: Said, cx: &mut ClientContext<'_>) {
        let payload = json!({ "channel": "gossip", "name": said.name, "message": said.text });
        send(cx, "channels/send", payload);
    }

    fn handle_unsent(&mut self, unsent: Unsent<Said>) {
        // Store them here if they must not be lost.
        tracing::warn!(messages = ?unsent.messages, infos = ?unsent.infos, "not relayed");
    }
}

fn send(cx: &mut ClientContext<'_>, event: &str, payload: Value) {
    let text = json!({ "event": event, "payload": payload }).to_string();
    if let Err(error) = cx.send(Message::Text(&text)) {
        tracing::warn!(%error, event, "could not send to the network");
    }
}

#[derive(Default)]
struct Game {
    uplink: OnceLock<Handle<Said>>,
}

struct Player {
    name: String,
}

impl Socket for Player {
    type State = Arc<Game>;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Chat>("chat");
    }

    // A real game verifies a token here.
    async fn connect(params: &Params, _: &ConnectInfo<Arc<Game>>) -> Result<Self, Refusal> {
        let name = params.get("name").ok_or(Refusal::reason("name required"))?;
        Ok(Self { name: name.to_owned() })
    }
}

struct Chat;

#[derive(Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum Event {
    Say { text: String },
}

impl Channel for Chat {
    type Socket = Player;
    type In = Event;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, Event::Say { text }: Event, cx: &mut Context<Self>) -> Outcome {
        let name = cx.socket().name.clone();
        cx.broadcast("said", json!({ "name": name, "text": text }));
        let uplink = cx.state().uplink.get().expect("main sets it before it serves");
        let is_queued = uplink.info(Said { name, text }).is_ok();
        Outcome::ok(json!({ "queued_for_network": is_queued }))
    }
}

async fn echo(upgrade: WebSocketUpgrade) -> Response {
    upgrade.on_upgrade(async |mut socket| {
        while let Some(message) = socket.recv().await {
            let _ = socket.send(message.as_message()).await;
        }
    })
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    wingbeat::log::init();
    let secret = std::env::var("GOSSIP_SECRET").map_err(|_| "set GOSSIP_SECRET")?;
    let listener = tokio::net::TcpListener::bind("127.0.0.1:4000").await?;

    // 1. Start the endpoint.
    let game = Arc::new(Game::default());
    let endpoint = Endpoint::new(Config::from_env()?).with_state(game.clone()).socket::<Player>("/socket");
    let client = Uplink { endpoint: endpoint.handle(), secret };
    let (app, running) = endpoint.attach(Router::new().route("/echo", any(echo)))?;

    // 2. Start the uplink.
    let pings = PingOptions::new(Duration::from_secs(15), Duration::from_secs(10));
    let options = ConnectOptions::default().with_keep_alive(pings);
    let target = Target::new("ws://127.0.0.1:4110/socket", options);
    let uplink = game.uplink.get_or_init(|| spawn(client, target, Options::default()));

    // 3. Serve players until Ctrl-C or SIGTERM.
    let running = running.with_axum(axum::serve(listener, app));
    running.drain_at_signal(Drain::default())?.await;

    // 4. Send their last messages.
    uplink.stop();
    uplink.ended().await;
    Ok(())
}
