//! The shared text, which exists once in the cluster.
//!
//! The room needs no snapshot. After each join, the client and the room tell each other what they have, and each sends
//! what the other lacks. That brings in the edits that were made offline, and those that a killed node had not saved.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;
use tokio::time::Instant;
use wingbeat::prelude::*;
use wingbeat::rooms::{Member, Room, RoomContext, RoomError};

use crate::cursors::Cursors;
use crate::document::{Document, OTHER_EDITION};
use crate::message::{Message, Rejection};
use crate::store::Store;

const MAX_MEMBERS: usize = 100;

/// A new edition interrupts whoever is typing. So beyond this history, the room waits for a [`PAUSE`] to start one.
const LARGE_HISTORY_BYTES: usize = 1 << 20;
const PAUSE: Duration = Duration::from_secs(5);
/// Beyond this history, it does not wait.
const MAX_HISTORY_BYTES: usize = 2 << 20;

#[derive(Serialize, Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
pub(crate) enum Push {
    /// The binary pushes of `y-phoenix-channel`. Each holds one [`Message`].
    Yjs(Bytes),
    YjsSync(Bytes),
    /// Asks for the event `saved`, with the same number, as soon as all earlier pushes are in the database.
    Confirm {
        edits: u64,
    },
}

pub(crate) struct Editor {
    document: Arc<Mutex<Document>>,
    cursors: Cursors,
    /// The number in the last [`Push::Confirm`] of each member that waits for the next save.
    unconfirmed: HashMap<u64, u64>,
    last_edit: Instant,
}

impl Room for Editor {
    type State = Store;
    type In = Push;

    async fn load(topic: &Topic, cx: &mut RoomContext<Self>) -> Result<Self, RoomError> {
        let stored = cx.state().load(topic, cx.generation()).await?;
        let document = Arc::new(Mutex::new(tokio::task::spawn_blocking(move || Document::decode(&stored)).await??));
        Ok(Self { document, cursors: Cursors::default(), unconfirmed: HashMap::new(), last_edit: Instant::now() })
    }

    async fn handle_join(&mut self, _: &Member, cx: &mut RoomContext<Self>) -> Result<(), Refusal> {
        cx.skip_save();
        if cx.members().len() < MAX_MEMBERS { Ok(()) } else { Err(Refusal::reason("too many people")) }
    }

    async fn handle_call(&mut self, push: Push, from: Option<&Member>, cx: &mut RoomContext<Self>) -> Outcome {
        let Some(member) = from else { return Outcome::reason("only members can edit") };
        match push {
            Push::Confirm { edits } => _ = self.unconfirmed.insert(member.id(), edits),
            Push::Yjs(input) | Push::YjsSync(input) => {
                if let Err(reason) = self.handle(&input, member, cx).await {
                    cx.skip_save();
                    refuse(member.id(), &reason.to_string(), cx);
                }
            }
        }
        Outcome::ok(json!({}))
    }

    async fn handle_leave(&mut self, member: &Member, cx: &mut RoomContext<Self>) {
        cx.skip_save();
        self.unconfirmed.remove(&member.id());
        if let Some(removed) = self.cursors.remove(member.id()) {
            cx.broadcast("yjs", Message::Awareness(vec![removed]).encode());
        }
    }

    /// A save follows this callback, and starts the new edition.
    async fn handle_timer(&mut self, _: &mut RoomContext<Self>) {}

    async fn save(&mut self, cx: &mut RoomContext<Self>) -> Result<(), RoomError> {
        let (encoded, history) = self.with_document(|document| (document.encode(), document.history_bytes())).await;
        let max_history = if self.last_edit.elapsed() < PAUSE { MAX_HISTORY_BYTES } else { LARGE_HISTORY_BYTES };
        if history > max_history {
            return self.save_new_edition(cx).await;
        }
        if history > LARGE_HISTORY_BYTES {
            cx.set_timer(PAUSE);
        }
        self.store(encoded, cx).await
    }
}

impl Editor {
    async fn handle(&mut self, input: &[u8], member: &Member, cx: &mut RoomContext<Self>) -> Result<(), Rejection> {
        match Message::parse(input)? {
            Message::SyncStep1(known) => {
                cx.skip_save();
                let (ours, diff) = self.with_document(move |it| (it.state_vector(), it.diff(&known))).await;
                let diff = diff?;
                // In this order, a client has sent all its edits by the time that it reports `synced`.
                cx.push(member.id(), "yjs", Message::SyncStep1(ours).encode());
                cx.push(member.id(), "yjs", Message::SyncStep2(diff).encode());
                cx.push(member.id(), "yjs", Message::Awareness(self.cursors.all()).encode());
            }
            Message::SyncStep2(update) | Message::Update(update) => {
                match self.with_document(move |document| document.apply(&update)).await? {
                    None => cx.skip_save(),
                    Some(change) => {
                        self.last_edit = Instant::now();
                        cx.broadcast_from(member, "yjs", Message::Update(change).encode());
                    }
                }
            }
            Message::Awareness(cursors) => {
                cx.skip_save();
                if let Some(moved) = self.cursors.update(member.id(), cursors) {
                    cx.broadcast_from(member, "yjs", Message::Awareness(vec![moved]).encode());
                }
            }
        }
        Ok(())
    }

    /// No client gets an edition before it is stored. Otherwise a killed node would take the clients' edits with it.
    async fn save_new_edition(&mut self, cx: &mut RoomContext<Self>) -> Result<(), RoomError> {
        let encoded = self.with_document(|document| document.next_edition()).await;
        let edition = Document::decode(&encoded)?;
        self.store(encoded, cx).await?;
        self.document = Arc::new(Mutex::new(edition));
        for member in cx.members().map(Member::id).collect::<Vec<_>>() {
            refuse(member, OTHER_EDITION, cx);
        }
        Ok(())
    }

    async fn store(&mut self, encoded: Vec<u8>, cx: &mut RoomContext<Self>) -> Result<(), RoomError> {
        cx.state().save(cx.topic(), cx.generation(), encoded).await?;
        for (member, edits) in self.unconfirmed.drain() {
            cx.push(member, "saved", json!({ "edits": edits }));
        }
        Ok(())
    }

    /// Work on a large document or update takes long, and must not block the room's thread.
    async fn with_document<T: Send + 'static>(&self, work: impl FnOnce(&mut Document) -> T + Send + 'static) -> T {
        let mut document = self.document.clone().lock_owned().await;
        let done = tokio::task::spawn_blocking(move || work(&mut document)).await;
        done.expect("after a panic, the document may be damaged and must be loaded again")
    }
}

/// The client ignores replies, so it would go on with a text that nobody else has. The end of its channel makes it
/// report `disconnected`. It must not join again by itself, because it would send the same document.
fn refuse(member: u64, reason: &str, cx: &mut RoomContext<Editor>) {
    cx.push(member, "refused", json!({ "reason": reason }));
    cx.kick(member);
}
