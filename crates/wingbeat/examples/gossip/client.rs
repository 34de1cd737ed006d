//! A client for the Gossip network, which connects games. Its interface is similar to `Gossip.Socket` of the Elixir
//! client: the game names its players and handles events from other games. The client logs in, answers heartbeats, and
//! reconnects after a restart of the server. The names of events and fields are those of the network's protocol.
//! docs/guide/uplink.md shows how a server uses such a client.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use wingbeat::client::Message;
use wingbeat::client::callback::{Client, ClientContext, Disconnected, Next, Reason, Target, Unsent};
use wingbeat::client::http::Response;

/// How long the server may take to answer the login.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);

/// The callbacks of a game.
pub(crate) trait Game: Send + 'static {
    /// Returns the name of the game's software.
    fn user_agent(&self) -> &str {
        "wingbeat"
    }

    /// Returns the channels that the game subscribes to when it logs in.
    fn channels(&self) -> Vec<String>;

    /// Returns the names of the current players. Called at the login and at each heartbeat.
    fn players(&self) -> Vec<String>;

    /// Called when somebody in another game has sent a message to a channel.
    fn handle_broadcast(&mut self, said: ChannelMessage);

    /// Called when a player of another game has signed in or out.
    fn handle_player(&mut self, player: Player, is_online: bool) {
        let _ = (player, is_online);
    }

    /// Called when a player of another game has sent a message to a player of this game.
    fn handle_tell(&mut self, tell: Tell) {
        let _ = tell;
    }

    /// Called when another game has connected or disconnected.
    fn handle_game(&mut self, game: &str, is_online: bool) {
        let _ = (game, is_online);
    }

    /// Called once for each other game with its players, as the answer to [`Command::AskPlayers`].
    fn handle_players(&mut self, players: Players) {
        let _ = players;
    }

    /// Called when a request has failed.
    fn handle_failure(&mut self, event: &str, error: &str) {
        let _ = (event, error);
    }

    /// Called with the requests that the client has accepted and could not send.
    fn handle_unsent(&mut self, unsent: Unsent<Command>) {
        eprintln!("not sent to the network: {unsent:?}");
    }
}

/// The id and the secret of a game, for the login.
#[derive(Clone)]
pub(crate) struct Credentials {
    client_id: String,
    client_secret: String,
}

impl Credentials {
    pub(crate) fn new(client_id: &str, client_secret: &str) -> Self {
        Self { client_id: client_id.to_owned(), client_secret: client_secret.to_owned() }
    }
}

/// A message to a channel.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(crate) struct ChannelMessage {
    pub(crate) channel: String,
    pub(crate) game: String,
    pub(crate) name: String,
    pub(crate) message: String,
}

/// A player of another game.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(crate) struct Player {
    pub(crate) game: String,
    pub(crate) name: String,
}

/// A message to one player.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(crate) struct Tell {
    pub(crate) from_game: String,
    pub(crate) from_name: String,
    pub(crate) to_name: String,
    pub(crate) message: String,
}

/// The players of another game.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(crate) struct Players {
    pub(crate) game: String,
    pub(crate) players: Vec<String>,
}

/// The requests of a game. Send them with [`Handle::info`](wingbeat::client::callback::Handle::info).
#[derive(Clone, Debug, Serialize)]
#[serde(tag = "event", content = "payload")]
pub(crate) enum Command {
    #[serde(rename = "channels/send")]
    Broadcast { channel: String, name: String, message: String },
    #[serde(rename = "players/sign-in")]
    SignIn { name: String },
    #[serde(rename = "players/sign-out")]
    SignOut { name: String },
    /// `sent_at` is the time in ISO 8601, ending in `Z`.
    #[serde(rename = "tells/send")]
    Tell { from_name: String, to_game: String, to_name: String, sent_at: String, message: String },
    #[serde(rename = "players/status")]
    AskPlayers,
}

/// The client. Pass it to [`start`](wingbeat::client::callback::start).
pub(crate) struct GossipSocket<G> {
    game: G,
    credentials: Credentials,
    /// How long the server's restart takes, if it has announced one.
    downtime: Option<Duration>,
    refs: u64,
}

/// A received message: an event from another game, or the answer to a request, which has a status.
#[derive(Deserialize)]
struct Incoming {
    #[serde(default)]
    event: String,
    status: Option<String>,
    error: Option<String>,
    #[serde(default)]
    payload: Value,
}

impl<G: Game> GossipSocket<G> {
    /// The delay before reconnecting if the server has not announced a restart.
    pub(crate) const RECONNECT_DELAY: Duration = Duration::from_secs(15);

    pub(crate) fn new(game: G, credentials: Credentials) -> Self {
        Self { game, credentials, downtime: None, refs: 0 }
    }

    fn handle_incoming(&mut self, heard: Incoming, cx: &mut ClientContext<'_>) -> Result<(), serde_json::Error> {
        let Incoming { event, status, error, payload } = heard;
        if status.as_deref() == Some("failure") {
            let error = error.as_deref().unwrap_or("no reason");
            self.game.handle_failure(&event, error);
            if event == "authenticate" {
                cx.fail_login(error);
            }
            return Ok(());
        }
        let game = |payload: &Value| payload["game"].as_str().unwrap_or_default().to_owned();
        match &*event {
            "authenticate" => cx.finish_login(),
            "heartbeat" => send_json(cx, &json!({ "event": event, "payload": { "players": self.game.players() } })),
            "restart" => self.downtime = payload["downtime"].as_f64().and_then(|s| Duration::try_from_secs_f64(s).ok()),
            "channels/broadcast" => self.game.handle_broadcast(serde_json::from_value(payload)?),
            "tells/receive" => self.game.handle_tell(serde_json::from_value(payload)?),
            // With a status, this is the answer to a request of this game.
            "players/sign-in" | "players/sign-out" if status.is_none() => {
                self.game.handle_player(serde_json::from_value(payload)?, event == "players/sign-in");
            }
            "players/status" => self.game.handle_players(serde_json::from_value(payload)?),
            "games/connect" | "games/disconnect" => self.game.handle_game(&game(&payload), event == "games/connect"),
            _ => {}
        }
        Ok(())
    }
}

impl<G: Game> Client for GossipSocket<G> {
    type Info = Command;

    fn handle_connect(&mut self, _: &Response<()>, cx: &mut ClientContext<'_>) {
        self.downtime = None;
        // Requests wait until the server has accepted this login.
        cx.begin_login(LOGIN_TIMEOUT);
        let payload = json!({
            "client_id": self.credentials.client_id,
            "client_secret": self.credentials.client_secret,
            "supports": ["channels", "players", "tells", "games"],
            "channels": self.game.channels(),
            "players": self.game.players(),
            "version": "2.3.0",
            "user_agent": self.game.user_agent(),
        });
        send_json(cx, &json!({ "event": "authenticate", "payload": payload }));
    }

    fn handle_message(&mut self, message: Message<'_>, cx: &mut ClientContext<'_>) {
        let heard = serde_json::from_slice(message.as_bytes()).and_then(|heard| self.handle_incoming(heard, cx));
        if let Err(error) = heard {
            eprintln!("the network said something strange: {error}");
        }
    }

    fn handle_info(&mut self, command: Command, cx: &mut ClientContext<'_>) {
        self.refs += 1;
        let mut request = json!(command);
        // The server does not answer requests without a `ref`.
        request["ref"] = json!(self.refs.to_string());
        send_json(cx, &request);
    }

    async fn handle_disconnect(&mut self, disconnected: &Disconnected, _: &mut Target) -> Next {
        if let Reason::LoginFailed(_) = disconnected.reason {
            // A login with the same credentials would fail again.
            return Next::Stop;
        }
        match disconnected.advice() {
            Next::Stop => Next::Stop,
            Next::Reconnect(delay) => Next::Reconnect(self.downtime.take().unwrap_or(Self::RECONNECT_DELAY) + delay),
        }
    }

    fn handle_unsent(&mut self, unsent: Unsent<Command>) {
        self.game.handle_unsent(unsent);
    }
}

/// Sends a message. An error means that the connection is ending. The client then logs in again on the next one.
fn send_json(cx: &mut ClientContext<'_>, message: &Value) {
    let _ = cx.send(Message::Text(&message.to_string()));
}
