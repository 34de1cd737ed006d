//! The games of the network, and what they see of each other: which are online, with which players. A game is named by
//! its index.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::tells::Tell;

/// How long a game counts as online after its last update. If it disconnects, the other games are told after the same
/// time, unless it has come back.
const PRESENCE_TIMEOUT: Duration = Duration::from_secs(60);

/// A game that the network knows.
#[derive(Clone, Debug)]
pub(crate) struct Registered {
    pub(crate) name: String,
    pub(crate) client_id: String,
    pub(crate) client_secret: String,
    /// Whether other games see this game. `shows_players` decides whether they see its players.
    pub(crate) is_visible: bool,
    pub(crate) shows_players: bool,
}

impl Registered {
    pub(crate) fn new(name: &str, client_id: &str, client_secret: &str) -> Self {
        let [name, client_id, client_secret] = [name, client_id, client_secret].map(str::to_owned);
        Self { name, client_id, client_secret, is_visible: true, shows_players: true }
    }

    pub(super) fn has_visible_players(&self) -> bool {
        self.is_visible && self.shows_players
    }
}

/// The state of a game, as other games see it.
#[derive(Default)]
pub(super) struct Presence {
    pub(super) players: Vec<String>,
    pub(super) supports: BTreeSet<String>,
    pub(super) channels: BTreeSet<String>,
}

struct Game {
    registered: Registered,
    presence: Presence,
    updated_at: Option<Instant>,
    /// When the last socket of the game closed, if the other games have not been told yet.
    left_at: Option<Instant>,
}

impl Game {
    fn is_online(&self, now: Instant) -> bool {
        self.updated_at.is_some_and(|updated_at| now < updated_at + PRESENCE_TIMEOUT)
    }

    fn shows_player(&self, name: &str) -> bool {
        let is_it = |player: &String| player.to_lowercase() == name.to_lowercase();
        self.registered.shows_players && self.presence.players.iter().any(is_it)
    }
}

pub(super) struct Games(Vec<Game>);

impl Games {
    pub(super) fn new(games: Vec<Registered>) -> Self {
        let offline = |registered| Game { registered, presence: Presence::default(), updated_at: None, left_at: None };
        Self(games.into_iter().map(offline).collect())
    }

    pub(super) fn get(&self, game: usize) -> &Registered {
        &self.0[game].registered
    }

    /// Returns the game whose credentials are in the payload of `authenticate`.
    pub(super) fn authenticate(&self, payload: &Value) -> Option<usize> {
        self.0.iter().position(|Game { registered, .. }| {
            payload["client_id"] == *registered.client_id && payload["client_secret"] == *registered.client_secret
        })
    }

    pub(super) fn is_online(&self, game: usize, now: Instant) -> bool {
        self.0[game].is_online(now)
    }

    pub(super) fn update(&mut self, game: usize, presence: Presence, now: Instant) {
        let game = &mut self.0[game];
        game.presence = presence;
        game.updated_at = Some(now);
        game.left_at = None;
    }

    /// The last socket of the game has closed.
    pub(super) fn note_left(&mut self, game: usize, now: Instant) {
        self.0[game].left_at = Some(now);
    }

    /// Returns the games that have left and have not come back in time, each once.
    pub(super) fn take_gone(&mut self, now: Instant) -> Vec<usize> {
        let mut gone = Vec::new();
        for (index, game) in self.0.iter_mut().enumerate() {
            if game.left_at.take_if(|left_at| now >= *left_at + PRESENCE_TIMEOUT).is_some() && !game.is_online(now) {
                gone.push(index);
            }
        }
        gone
    }

    /// Returns the answers to `players/status` or `games/status` of `game`: about the game `name`, or all others.
    pub(super) fn status(
        &self,
        game: usize,
        event: &str,
        reference: &Value,
        name: Option<&str>,
        now: Instant,
    ) -> Vec<Value> {
        let is_about_players = event == "players/status";
        let is_shown = |index: usize, other: &Registered| match name {
            Some(name) => other.name == name,
            None => index != game && if is_about_players { other.has_visible_players() } else { other.is_visible },
        };
        let online = self.0.iter().enumerate().filter(|(_, other)| other.is_online(now));
        let shown: Vec<_> = online.filter(|(index, other)| is_shown(*index, &other.registered)).collect();
        if shown.is_empty() && name.is_some() {
            return vec![json!({ "event": event, "ref": reference, "status": "failure", "error": "unknown game" })];
        }
        let answers = shown.into_iter().map(|(_, Game { registered: other, presence, .. })| {
            if is_about_players {
                let players = if other.shows_players { &presence.players[..] } else { &[] };
                json!({ "event": event, "ref": reference, "payload": { "game": other.name, "players": players } })
            } else {
                let payload = json!({
                    "game": other.name,
                    "display_name": other.name,
                    "supports": presence.supports,
                    "channels": presence.channels,
                    "player_online_count": presence.players.len(),
                });
                json!({ "event": event, "ref": reference, "status": "success", "payload": payload })
            }
        });
        answers.collect()
    }

    /// Returns the game that gets a tell of `game`, or the error for the sender.
    pub(super) fn receiver_of(&self, game: usize, tell: &Tell, now: Instant) -> Result<usize, &'static str> {
        let is_it = |other: &Game| other.registered.name.to_lowercase() == tell.to_game.to_lowercase();
        let to = self.0.iter().position(|other| other.is_online(now) && is_it(other));
        let to = to.filter(|_| self.is_online(game, now)).ok_or("game offline")?;
        if !self.0[to].presence.supports.contains("tells") {
            return Err("not supported");
        }
        if !self.0[game].shows_player(&tell.from_name) {
            return Err("sending player offline");
        }
        if !self.0[to].shows_player(&tell.to_name) {
            return Err("receiving player offline");
        }
        Ok(to)
    }
}
