//! The board, which exists once in the cluster.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use wingbeat::prelude::*;
use wingbeat::rooms::{Member, Room, RoomContext, RoomError};

use super::Store;
use super::cards::{Cards, Change};
use super::limits::{Id, MAX_RECENT_EDITS, Point, Text};

/// A page repeats an edit until it gets a reply, always with the same `id`.
#[derive(Serialize, Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
pub(crate) enum Call {
    Edit { id: Option<Id>, card: Id, change: Change },
    Cursor { at: Option<Point>, name: Text<24> },
}

pub(crate) struct Board {
    cards: Cards,
    /// The IDs of the latest edits. They are saved with the cards, so a crash forgets either both or neither.
    recent_edits: VecDeque<Id>,
}

impl Room for Board {
    type State = Store;
    type In = Call;

    async fn load(topic: &Topic, cx: &mut RoomContext<Self>) -> Result<Self, RoomError> {
        let row = cx.state().load(topic, cx.generation()).await?;
        Ok(Self { cards: serde_json::from_str(&row.cards)?, recent_edits: serde_json::from_str(&row.recent_edits)? })
    }

    fn snapshot(&self, member: &Member) -> impl Serialize {
        json!({ "cards": self.cards, "you": member.id() })
    }

    async fn handle_call(&mut self, call: Call, from: Option<&Member>, cx: &mut RoomContext<Self>) -> Outcome {
        match call {
            Call::Edit { id: Some(id), .. } if self.recent_edits.contains(&id) => cx.skip_save(),
            Call::Edit { id, card, change } => {
                if let Err(reason) = self.cards.apply(&card, change) {
                    cx.skip_save();
                    return Outcome::reason(reason);
                }
                self.recent_edits.extend(id);
                if self.recent_edits.len() > MAX_RECENT_EDITS {
                    self.recent_edits.pop_front();
                }
                cx.broadcast("card", json!({ "id": card, "card": self.cards.get(&card) }));
            }
            Call::Cursor { at, name } => {
                cx.broadcast("cursor", json!({ "at": at, "member": from.map(Member::id), "name": name }));
                cx.skip_save();
                // A reply would wait until the edits of others are saved.
                return Outcome::NoReply;
            }
        }
        Outcome::ok(json!({}))
    }

    async fn save(&mut self, cx: &mut RoomContext<Self>) -> Result<(), RoomError> {
        cx.state().save(cx.topic(), cx.generation(), json!(self.cards), json!(self.recent_edits)).await
    }
}
