//! The game of `docs/guide/room-members.md`, for the pages that import it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use wingbeat::prelude::*;
use wingbeat::rooms::{self, Member, Membership, Room, RoomContext, RoomError, RoomOptions, WithRoom};
use wingbeat::token::VerifyOptions;

/// A room with scores and bans.
#[derive(Debug, Default)]
pub struct Game {
    scores: BTreeMap<String, u64>,
    banned: BTreeSet<String>,
}

/// The meta that the channel passes to `rooms::enter`.
#[derive(Deserialize)]
struct Player {
    name: String,
}

/// The calls of a [`Game`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
pub enum Call {
    /// Adds a point for the caller.
    Score,
    /// Removes and bans a player.
    Kick {
        /// The name of the player.
        name: String,
    },
}

impl Room for Game {
    type State = ();
    type In = Call;

    async fn load(_: &Topic, _: &mut RoomContext<Self>) -> Result<Self, RoomError> {
        Ok(Self::default())
    }

    async fn handle_join(&mut self, member: &Member, cx: &mut RoomContext<Self>) -> Result<(), Refusal> {
        cx.skip_save();
        let Player { name } = member.meta().parse()?;
        if self.banned.contains(&name) {
            return Err(Refusal::reason("banned"));
        }
        Ok(())
    }

    fn snapshot(&self, _: &Member) -> impl Serialize {
        json!({ "scores": self.scores })
    }

    async fn handle_call(&mut self, call: Call, from: Option<&Member>, cx: &mut RoomContext<Self>) -> Outcome {
        match (call, from) {
            (Call::Score, Some(member)) => {
                let Ok(Player { name }) = member.meta().parse() else {
                    return Outcome::reason("not a player");
                };
                let score = self.scores.entry(name.clone()).or_default();
                *score += 1;
                cx.broadcast("scored", json!({ "name": name, "score": score }));
                Outcome::ok(json!({}))
            }
            // Only server code can kick, because a client's call always has a `from`.
            (Call::Kick { name }, None) => {
                let tabs = cx
                    .members()
                    .filter(|member| member.meta().parse::<Player>().is_ok_and(|player| player.name == name));
                let ids: Vec<u64> = tabs.map(Member::id).collect();
                for id in ids {
                    cx.kick(id);
                }
                self.banned.insert(name);
                Outcome::ok(json!({}))
            }
            _ => Outcome::reason("unauthorized"),
        }
    }
}

struct GameChannel {
    membership: Membership<Game>, // dropping this leaves the room
}

impl Channel for GameChannel {
    type Socket = PlayerSocket;
    type In = Call;

    async fn join(_: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        let name = cx.socket().name.clone();
        // The presence appears only if the whole join succeeds.
        cx.join_presence(&name, json!({ "status": "playing" })).await?;
        let (membership, snapshot) = rooms::enter::<Game>(cx, json!({ "name": name })).await?;
        Ok(Joined::with(Self { membership }, snapshot))
    }

    async fn handle_in(&mut self, call: Call, _: &mut Context<Self>) -> Outcome {
        self.membership.call(call).await
    }
}

/// A player who connects with a token.
#[derive(Debug, PartialEq)]
pub struct PlayerSocket {
    /// A unique username.
    pub name: String,
}

impl Socket for PlayerSocket {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<GameChannel>("game:*");
    }

    async fn connect(params: &Params, cx: &ConnectInfo<()>) -> Result<Self, Refusal> {
        let token = cx.tokens().verify_dated("user socket", params.get("token"), VerifyOptions::DEFAULT)?;
        cx.login(&token.validity, Self { name: token.data })
    }

    fn id(&self) -> Option<String> {
        Some(format!("users:{}", self.name))
    }
}

/// Serves the game in the topics `game:*`.
pub fn endpoint(config: Config) -> Endpoint {
    Endpoint::new(config).with_room::<Game>("game:*", RoomOptions::new()).socket::<PlayerSocket>("/socket")
}
