//! The rules of the Gossip network, without IO. Received messages and the time are arguments, and each function returns
//! the messages to send. Existing games connect to it, so events, error texts, close codes and times are those of the
//! network's protocol.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::games::{Games, Presence, Registered};
use super::limits::{Bucket, Filled};
use super::tells::Tell;

/// One connection of a game.
pub(crate) type SocketId = u64;

/// The time between two heartbeats.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(15);
/// The number of heartbeats that may stay unanswered.
const MAX_UNANSWERED: u32 = 3;
/// How long the server answers all requests, even those without a `ref`, if the game logs in with `debug`.
const DEBUG_DURATION: Duration = Duration::from_secs(300);
const SUPPORTED: [&str; 4] = ["channels", "players", "tells", "games"];
const UNAUTHENTICATED: &str = "unauthenticated";
const MALFORMED: &str = "an error occurred, try again";
/// The close code after a refused login, or after too many requests.
const REFUSED: u16 = 4000;
/// The close code for a socket that does not answer heartbeats.
const SILENT: u16 = 4001;
/// The close code for a restart of the server.
const RESTARTING: u16 = 1012;

/// What to send to a socket: a text, a Close, or both in this order.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Output {
    pub(crate) to: SocketId,
    pub(crate) text: Option<String>,
    pub(crate) code: Option<u16>,
}

struct Session {
    /// The index of the game; `None` before the login.
    game: Option<usize>,
    supports: BTreeSet<String>,
    channels: BTreeSet<String>,
    players: Vec<String>,
    heartbeat_at: Instant,
    unanswered: u32,
    answers_all_until: Option<Instant>,
    all: Bucket,
    /// Additional rate limits, by event.
    events: BTreeMap<&'static str, Bucket>,
}

/// The result of a request.
enum Answer {
    Success,
    Failure(String),
    /// There is no answer, or it was already sent.
    Given,
}

pub(crate) struct Network {
    games: Games,
    sessions: BTreeMap<SocketId, Session>,
    output: Vec<Output>,
    refs: u64,
}

impl Network {
    pub(crate) fn new(games: Vec<Registered>) -> Self {
        Self { games: Games::new(games), sessions: BTreeMap::new(), output: Vec::new(), refs: 0 }
    }

    pub(crate) fn open(&mut self, socket: SocketId, now: Instant) -> Vec<Output> {
        let bucket = |size, leaks| Bucket::new(size, leaks, now);
        let session = Session {
            game: None,
            supports: BTreeSet::new(),
            channels: BTreeSet::new(),
            players: Vec::new(),
            heartbeat_at: now + HEARTBEAT_INTERVAL,
            unanswered: 0,
            answers_all_until: None,
            all: bucket(100, 20),
            events: BTreeMap::from([
                ("channels/send", bucket(10, 2)),
                ("channels/subscribe", bucket(5, 1)),
                ("channels/unsubscribe", bucket(5, 1)),
            ]),
        };
        self.sessions.insert(socket, session);
        Vec::new()
    }

    pub(crate) fn close(&mut self, socket: SocketId, now: Instant) -> Vec<Output> {
        let game = self.sessions.remove(&socket).and_then(|session| session.game);
        if let Some(game) = game.filter(|game| !self.has_socket(*game)) {
            self.games.note_left(game, now);
        }
        std::mem::take(&mut self.output)
    }

    /// Sends the heartbeats that are due, and reports games that have not come back in time.
    pub(crate) fn tick(&mut self, now: Instant) -> Vec<Output> {
        let due: Vec<_> = self
            .sessions
            .iter()
            .filter(|(_, session)| session.heartbeat_at <= now)
            .map(|(socket, _)| *socket)
            .collect();
        for socket in due {
            if let Some(session) = self.sessions.get_mut(&socket) {
                session.heartbeat_at += HEARTBEAT_INTERVAL;
            }
            self.send_heartbeat(socket);
        }
        for game in self.games.take_gone(now) {
            if !self.has_socket(game) {
                self.notify_others(game, "games/disconnect", &json!({ "game": self.games.get(game).name }));
            }
        }
        std::mem::take(&mut self.output)
    }

    /// Tells all games how long the server will be away, and closes their sockets.
    pub(crate) fn restart(&mut self, downtime: Duration) -> Vec<Output> {
        for socket in self.sessions.keys().copied().collect::<Vec<_>>() {
            self.send_event(socket, "restart", &json!({ "downtime": downtime.as_secs() }));
            self.output.push(Output { to: socket, text: None, code: Some(RESTARTING) });
        }
        std::mem::take(&mut self.output)
    }

    /// Handles a message from a socket.
    pub(crate) fn receive(&mut self, socket: SocketId, text: &str, now: Instant) -> Vec<Output> {
        let failure = |error: &str| json!({ "status": "failure", "error": error });
        let Some(session) = self.sessions.get_mut(&socket) else { return Vec::new() };
        match serde_json::from_str::<Value>(text) {
            Err(_) => self.send(socket, &failure("unknown")),
            Ok(request) => match session.all.fill(now) {
                Filled::HasSpace => self.answer(socket, &request, now),
                Filled::Overflows => self.send(socket, &failure("rate limit exceeded")),
                Filled::IsAbused => self.refuse(socket, &failure("rate limit exceeded, goodbye")),
            },
        }
        std::mem::take(&mut self.output)
    }

    fn answer(&mut self, socket: SocketId, request: &Value, now: Instant) {
        let event = request["event"].as_str().unwrap_or_default();
        let session = &self.sessions[&socket];
        let answer = match (session.game, event) {
            (None, "authenticate") if request["payload"].is_object() => {
                return self.authenticate(socket, &request["payload"], now);
            }
            (None, "authenticate") => Answer::Failure(MALFORMED.to_owned()),
            (None, _) => return self.send(socket, &json!({ "status": "failure", "error": UNAUTHENTICATED })),
            (Some(game), _) => match self.handle(socket, game, event, request, now) {
                Some(answer) => answer,
                None => return self.send(socket, &json!({ "status": "failure", "error": "unknown" })),
            },
        };
        let Some(session) = self.sessions.get(&socket) else { return };
        let is_asked_for = request.get("ref").is_some() || session.answers_all_until.is_some_and(|until| now < until);
        if !is_asked_for {
            return;
        }
        let mut reply = json!({ "event": event });
        if let Some(reference) = request.get("ref") {
            reply["ref"] = reference.clone();
        }
        match answer {
            Answer::Given => return,
            Answer::Success => reply["status"] = json!("success"),
            Answer::Failure(error) => (reply["status"], reply["error"]) = (json!("failure"), json!(error)),
        }
        self.send(socket, &reply);
    }

    /// Handles a request of a game that has logged in. Returns `None` if the event is unknown.
    fn handle(&mut self, socket: SocketId, game: usize, event: &str, request: &Value, now: Instant) -> Option<Answer> {
        let flag = match event.split_once('/') {
            None if event == "heartbeat" => "channels",
            Some((flag, _)) => flag,
            None => return None,
        };
        let payload = &request["payload"];
        let session = self.sessions.get_mut(&socket)?;
        if flag != "achievements" && SUPPORTED.contains(&flag) && !session.supports.contains(flag) {
            return Some(Answer::Failure(format!("missing support for \"{flag}\"")));
        }
        match session.events.get_mut(event).map(|bucket| bucket.fill(now)) {
            None | Some(Filled::HasSpace) => {}
            Some(Filled::Overflows) => return Some(Answer::Failure("rate limit exceeded".to_owned())),
            Some(Filled::IsAbused) => {
                let error = "disconnected due to rate limit abuse";
                self.refuse(socket, &json!({ "event": "authenticate", "status": "failure", "error": error }));
                return Some(Answer::Given);
            }
        }
        let malformed = || Answer::Failure(MALFORMED.to_owned());
        let text = |key: &str| payload[key].as_str();
        Some(match event {
            "heartbeat" => {
                session.unanswered = 0;
                session.players = texts(&payload["players"]).filter(|player| !player.is_empty()).collect();
                self.update(socket, game, now);
                Answer::Given
            }
            "channels/subscribe" => match text("channel") {
                Some(channel) if is_channel(channel) => {
                    session.channels.insert(channel.to_owned());
                    self.update(socket, game, now);
                    Answer::Success
                }
                Some(channel) => Answer::Failure(format!("Could not subscribe to \"{channel}\"")),
                None => malformed(),
            },
            "channels/unsubscribe" => match text("channel") {
                Some(channel) => {
                    session.channels.remove(channel);
                    self.update(socket, game, now);
                    Answer::Success
                }
                None => malformed(),
            },
            "channels/send" => match (text("channel"), text("name"), text("message")) {
                (Some(channel), Some(name), Some(message)) => {
                    if session.channels.contains(channel) {
                        self.broadcast(game, channel, &without_tags(name), &without_tags(message));
                    }
                    Answer::Success
                }
                _ => malformed(),
            },
            "players/sign-in" => match text("name") {
                Some("") => Answer::Failure("Name cannot be empty".to_owned()),
                Some(name) => {
                    if !session.players.iter().any(|player| player == name) {
                        session.players.push(name.to_owned());
                        self.update(socket, game, now);
                        self.notify_of_player(game, event, name);
                    }
                    Answer::Success
                }
                None => malformed(),
            },
            "players/sign-out" => match text("name") {
                Some(name) if session.players.iter().any(|player| player == name) => {
                    session.players.retain(|player| player != name);
                    self.update(socket, game, now);
                    self.notify_of_player(game, event, name);
                    Answer::Success
                }
                Some(_) => Answer::Given,
                None => malformed(),
            },
            "players/status" | "games/status" => match request.get("ref").filter(|reference| !reference.is_null()) {
                Some(reference) => {
                    for answer in self.games.status(game, event, reference, text("game"), now) {
                        self.send(socket, &answer);
                    }
                    Answer::Given
                }
                None => malformed(),
            },
            "tells/send" => match self.tell(game, payload, now) {
                Ok(()) => Answer::Success,
                Err(error) => Answer::Failure(error.to_owned()),
            },
            _ => return None,
        })
    }

    fn authenticate(&mut self, socket: SocketId, payload: &Value, now: Instant) {
        let refusal = |error: &str| json!({ "event": "authenticate", "status": "failure", "error": error });
        let mut supports: BTreeSet<String> = texts(&payload["supports"]).collect();
        let Some(game) = self.games.authenticate(payload) else {
            return self.refuse(socket, &refusal("invalid credentials"));
        };
        if supports.is_empty() {
            return self.refuse(socket, &refusal("missing supports"));
        }
        if !supports.contains("channels") {
            return self.refuse(socket, &refusal("must support channels"));
        }
        if supports.iter().any(|flag| !SUPPORTED.contains(&&**flag)) {
            return self.refuse(socket, &refusal("includes unknown supports"));
        }
        if !self.games.get(game).shows_players {
            supports.remove("tells");
        }
        let was_online = self.has_socket(game) || self.games.is_online(game, now);
        let (channels, refused): (BTreeSet<_>, BTreeSet<_>) =
            texts(&payload["channels"]).partition(|channel| is_channel(channel));
        let Some(session) = self.sessions.get_mut(&socket) else { return };
        session.game = Some(game);
        session.supports = supports;
        session.channels = channels;
        session.players = texts(&payload["players"]).collect();
        session.answers_all_until = (payload["debug"] == true).then(|| now + DEBUG_DURATION);
        self.update(socket, game, now);
        for channel in refused {
            let error = format!("Could not subscribe to '{channel}'");
            self.send(socket, &json!({ "event": "channels/subscribe", "status": "failure", "error": error }));
        }
        let welcome = json!({ "unicode": "✔️", "version": env!("CARGO_PKG_VERSION") });
        self.send(socket, &json!({ "event": "authenticate", "status": "success", "payload": welcome }));
        self.send_heartbeat(socket);
        if !was_online {
            self.notify_others(game, "games/connect", &json!({ "game": self.games.get(game).name }));
        }
    }

    /// Counts a heartbeat, and sends it if the socket has logged in. So the server also closes a socket that never logs
    /// in.
    fn send_heartbeat(&mut self, socket: SocketId) {
        let Some(session) = self.sessions.get_mut(&socket) else { return };
        if session.unanswered >= MAX_UNANSWERED {
            self.output.push(Output { to: socket, text: None, code: Some(SILENT) });
            return;
        }
        session.unanswered += 1;
        if session.game.is_some() {
            self.send(socket, &json!({ "event": "heartbeat" }));
        }
    }

    /// Copies the socket's state to its game, where other games see it.
    fn update(&mut self, socket: SocketId, game: usize, now: Instant) {
        let Some(Session { players, supports, channels, .. }) = self.sessions.get(&socket) else { return };
        let players = players.clone();
        let supports = supports.clone();
        let channels = channels.clone();
        self.games.update(game, Presence { players, supports, channels }, now);
    }

    fn has_socket(&self, game: usize) -> bool {
        self.sessions.values().any(|session| session.game == Some(game))
    }

    fn broadcast(&mut self, game: usize, channel: &str, name: &str, message: &str) {
        let game_name = &self.games.get(game).name;
        let payload = json!({ "channel": channel, "message": message, "game": game_name, "name": name });
        self.notify_matching(game, "channels/broadcast", &payload, |session| session.channels.contains(channel));
    }

    fn notify_of_player(&mut self, game: usize, event: &str, name: &str) {
        if self.games.get(game).has_visible_players() {
            self.notify_others(game, event, &json!({ "game": self.games.get(game).name, "name": name }));
        }
    }

    /// Sends an event to the sockets of other games that support its feature, such as `players`.
    fn notify_others(&mut self, game: usize, event: &str, payload: &Value) {
        let flag = event.split('/').next().unwrap_or_default();
        self.notify_matching(game, event, payload, |session| session.supports.contains(flag));
    }

    fn notify_matching(&mut self, game: usize, event: &str, payload: &Value, is_meant: impl Fn(&Session) -> bool) {
        let others = self.sessions.iter().filter(|(_, session)| session.game.is_some_and(|other| other != game));
        let meant: Vec<_> = others.filter(|(_, session)| is_meant(session)).map(|(socket, _)| *socket).collect();
        for socket in meant {
            self.send_event(socket, event, payload);
        }
    }

    fn tell(&mut self, game: usize, payload: &Value, now: Instant) -> Result<(), &'static str> {
        let tell = Tell::parse(payload).ok_or("invalid payload")?;
        let to = self.games.receiver_of(game, &tell, now)?;
        let payload = json!({
            "from_game": self.games.get(game).name,
            "from_name": tell.from_name,
            "to_name": tell.to_name,
            "sent_at": tell.sent_at,
            "message": tell.message,
        });
        let sockets = self.sessions.iter().filter(|(_, session)| session.game == Some(to));
        let meant: Vec<_> =
            sockets.filter(|(_, session)| session.supports.contains("tells")).map(|(socket, _)| *socket).collect();
        for socket in meant {
            self.send_event(socket, "tells/receive", &payload);
        }
        Ok(())
    }

    /// Sends an event that answers no request. It gets a new ref.
    fn send_event(&mut self, socket: SocketId, event: &str, payload: &Value) {
        self.refs += 1;
        let reference = format!("00000000-0000-4000-8000-{:012x}", self.refs);
        self.send(socket, &json!({ "event": event, "ref": reference, "payload": payload }));
    }

    fn send(&mut self, socket: SocketId, message: &Value) {
        self.output.push(Output { to: socket, text: Some(message.to_string()), code: None });
    }

    fn refuse(&mut self, socket: SocketId, message: &Value) {
        self.output.push(Output { to: socket, text: Some(message.to_string()), code: Some(REFUSED) });
    }
}

fn texts(list: &Value) -> impl Iterator<Item = String> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned)
}

fn is_channel(name: &str) -> bool {
    (3..=15).contains(&name.len()) && name.bytes().all(|byte| byte.is_ascii_alphabetic() || matches!(byte, b'-' | b'_'))
}

/// Removes tags: `<b>x</b>` becomes `x`. A `<` without a `>` after it stays.
fn without_tags(mut text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    while let Some((before, rest)) = text.split_once('<') {
        let Some((_, after)) = rest.split_once('>') else { break };
        plain.push_str(before);
        text = after;
    }
    plain + text
}
