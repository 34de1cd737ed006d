//! A conversation, which exists once in the cluster and owns the task that works on it.
//!
//! A call only records what the user wants. The work starts once that is saved, so it belongs to no tab, and `load`
//! can pick it up again after a crash. Broadcasts wait for the save too, so a crash takes back nothing that a tab shows.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use wingbeat::prelude::*;
use wingbeat::rooms::{Member, Room, RoomContext, RoomError};

use crate::model;
use crate::store::Store;
use crate::turn::{Status, Turn, check_space};

/// How long the room waits before it retries an action that has failed.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// A page repeats a call until it gets a reply, so a repeated call must succeed and change nothing.
#[derive(Serialize, Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
pub(crate) enum Call {
    Send {
        id: String,
        prompt: String,
    },
    /// Answers the question that the user saw in turn `index`. Nothing else approves an action, whatever a message says.
    Decide {
        index: usize,
        question: String,
        is_approved: bool,
    },
}

pub(crate) struct Conversation {
    turns: Vec<Turn>,
    /// The indexes of the turns that have changed since the last save.
    unsaved: BTreeSet<usize>,
    has_task: bool,
}

impl Room for Conversation {
    type State = Store;
    type In = Call;

    async fn load(topic: &Topic, cx: &mut RoomContext<Self>) -> Result<Self, RoomError> {
        let turns = cx.state().load(topic, cx.generation()).await?;
        let mut conversation = Self { turns, unsaved: BTreeSet::new(), has_task: false };
        conversation.start_saved_work(cx);
        Ok(conversation)
    }

    fn snapshot(&self, _: &Member) -> impl Serialize {
        json!({ "turns": self.turns })
    }

    async fn handle_call(&mut self, call: Call, _: Option<&Member>, _: &mut RoomContext<Self>) -> Outcome {
        let result = match call {
            Call::Send { id, prompt } => self.send(id, prompt),
            Call::Decide { index, question, is_approved } => self.decide(index, question, is_approved),
        };
        result.map_or_else(Outcome::reason, |()| Outcome::ok(json!({})))
    }

    async fn save(&mut self, cx: &mut RoomContext<Self>) -> Result<(), RoomError> {
        cx.state().save(cx.topic(), cx.generation(), &self.turns).await?;
        for index in std::mem::take(&mut self.unsaved) {
            cx.broadcast("turn", json!({ "index": index, "turn": self.turns[index] }));
        }
        self.start_saved_work(cx);
        Ok(())
    }
}

impl Conversation {
    fn send(&mut self, id: String, prompt: String) -> Result<(), String> {
        if self.turns.iter().any(|turn| turn.id.as_ref() == Some(&id)) {
            return Ok(());
        }
        check_space(&self.turns, &id, &prompt)?;
        self.turns.push(Turn { id: Some(id), prompt, answer: String::new(), status: Status::Working });
        self.unsaved.insert(self.turns.len() - 1);
        Ok(())
    }

    fn decide(&mut self, index: usize, text: String, is_yes: bool) -> Result<(), String> {
        let is_last = self.turns.len().checked_sub(1) == Some(index);
        match self.turns.get(index).map(|turn| &turn.status) {
            Some(Status::Question { text: asked }) if is_last && *asked == text => {
                self.turns[index].status = if is_yes { Status::Approved { text } } else { Status::Declined { text } };
                self.unsaved.insert(index);
                Ok(())
            }
            Some(Status::Approved { text: asked } | Status::Acted { text: asked }) if *asked == text => {
                if is_yes {
                    Ok(())
                } else {
                    Err("you have already approved this".into())
                }
            }
            Some(Status::Declined { text: asked }) if *asked == text => {
                if is_yes {
                    Err("you have already declined this".into())
                } else {
                    Ok(())
                }
            }
            _ => Err("this question is no longer open".into()),
        }
    }

    /// Starts a task for the oldest unfinished turn. The task keeps the room loaded, and a drain waits for it.
    ///
    /// Only `load` and `save` call this. If an action began before its approval was saved, a crash could bring back the
    /// question, and the user could decline something that has already happened.
    fn start_saved_work(&mut self, cx: &mut RoomContext<Self>) {
        let Some(index) = self.turns.iter().position(Turn::is_unfinished) else { return };
        if self.has_task {
            return;
        }
        self.has_task = true;
        let earlier = self.turns[..index].to_vec();
        let mut turn = self.turns[index].clone();
        let store = cx.state().clone();
        // Every attempt at this turn's action has the same key, on any node.
        let key = format!("{}/{index}", cx.topic());
        cx.spawn(async move |room| {
            if let Status::Approved { text } = turn.status.clone() {
                match store.act_once(key, text.clone()).await {
                    Ok(()) => turn.status = Status::Acted { text },
                    // The turn stays approved, so the next save starts another attempt.
                    Err(error) => {
                        eprintln!("an approved action has failed, and will be retried: {error}");
                        tokio::time::sleep(RETRY_DELAY).await;
                    }
                }
            } else {
                model::answer(&earlier, &mut turn).await;
            }
            room.update(move |this, _| {
                this.turns[index] = turn;
                this.has_task = false;
                this.unsaved.insert(index);
            })
            .await;
        });
    }
}
