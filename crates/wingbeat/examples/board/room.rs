//! The board, which exists once in the cluster, and who may join it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use wingbeat::prelude::*;
use wingbeat::rooms::{Access, Authorize, Member, Room, RoomContext, RoomError};

use super::limits::{Card, CardId, Colour, MAX_CARDS, Person, Point, Text};
use super::{GuestSocket, Store};

#[derive(Serialize, Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
pub(crate) enum Edit {
    Add { id: CardId, card: Card },
    Write { id: CardId, text: Text<200> },
    Paint { id: CardId, colour: Colour },
    Move { id: CardId, at: Point },
    Delete { id: CardId },
    Cursor { at: Option<Point> },
}

pub(crate) struct Board {
    cards: BTreeMap<CardId, Card>,
    is_save_failing: bool,
}

impl Room for Board {
    type State = Store;
    type In = Edit;

    async fn load(topic: &Topic, cx: &mut RoomContext<Self>) -> Result<Self, RoomError> {
        Ok(Self { cards: cx.state().load(topic, cx.generation()).await?, is_save_failing: false })
    }

    fn snapshot(&self, member: &Member) -> impl Serialize {
        json!({ "cards": self.cards, "you": member.id() })
    }

    async fn handle_call(&mut self, edit: Edit, from: Option<&Member>, cx: &mut RoomContext<Self>) -> Outcome {
        let edited = json!({ "edit": edit, "member": from.map(Member::id), "person": from.and_then(Person::of) });
        match edit {
            Edit::Add { .. } if self.cards.len() >= MAX_CARDS => return Outcome::reason("the board is full"),
            Edit::Add { id, card } => _ = self.cards.entry(id).or_insert(card),
            Edit::Write { id, .. } if !self.cards.contains_key(&id) => return Outcome::reason("the card is gone"),
            Edit::Write { id, text } => _ = self.cards.entry(id).and_modify(|card| card.text = text),
            Edit::Paint { id, colour } => _ = self.cards.entry(id).and_modify(|card| card.colour = colour),
            Edit::Move { id, at } => _ = self.cards.entry(id).and_modify(|card| card.at = at),
            Edit::Delete { id } => _ = self.cards.remove(&id),
            Edit::Cursor { .. } => {
                // A reply would wait until the edits of others are saved.
                cx.skip_save();
                cx.broadcast("edited", edited);
                return Outcome::NoReply;
            }
        }
        cx.broadcast("edited", edited);
        Outcome::ok(json!({}))
    }

    async fn save(&mut self, cx: &mut RoomContext<Self>) -> Result<(), RoomError> {
        let saved = cx.state().save(cx.topic(), cx.generation(), json!(self.cards)).await;
        if std::mem::replace(&mut self.is_save_failing, saved.is_err()) != saved.is_err() {
            cx.broadcast("saving", json!({ "is_save_failing": self.is_save_failing }));
        }
        saved
    }
}

impl Authorize<Board> for GuestSocket {
    async fn authorize(&self, _: &Topic, payload: Payload, _: &Store) -> Result<Access<Board>, Refusal> {
        Ok(Access::new(payload.parse::<Person>()?))
    }
}
