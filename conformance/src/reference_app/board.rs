//! `board:*`: a room that holds a list of numbers. Each broadcast and reply has the length of the list, so a client
//! notices a change that is lost, repeated or out of order.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Number, json};
use tokio::task::spawn_blocking;
use wingbeat_channels::{Endpoint, Outcome, Refusal, Topic};
use wingbeat_rooms::{Member, Room, RoomContext, RoomError, RoomOptions, WithRoom};

use super::board_file::BoardFile;

/// The delay between a change of a board and its save. A change must be in the file within a second, and the rest of
/// that second is left for the write.
const SAVE_AFTER: Duration = Duration::from_millis(250);

/// The most numbers in a board. With this many, a snapshot is still below the default size limit.
const MAX_ITEMS: usize = 100_000;

/// Adds the rooms of `board:*`. They are saved in `folder`, which all nodes must share. Without a folder, a board is
/// empty again after it was unloaded.
#[must_use]
pub fn with_boards(endpoint: Endpoint, folder: Option<PathBuf>) -> Endpoint {
    let options = RoomOptions::new().with_save_after(SAVE_AFTER);
    endpoint.with_state(folder).with_room::<Board>("board:*", options).with_state(())
}

pub(super) struct Board {
    items: Vec<Number>,
    file: Option<BoardFile>,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
pub(super) enum Edit {
    Add { n: Number },
}

#[derive(Serialize)]
struct Snapshot<'a> {
    items: &'a [Number],
}

impl Room for Board {
    type State = Option<PathBuf>;
    type In = Edit;

    async fn load(topic: &Topic, cx: &mut RoomContext<Self>) -> Result<Self, RoomError> {
        let Some(folder) = cx.state().clone() else { return Ok(Self { items: Vec::new(), file: None }) };
        let (topic, generation) = (topic.clone(), cx.generation());
        let (file, json) = spawn_blocking(move || BoardFile::take(&folder, &topic, generation)).await??;
        let items = json.map_or(Ok(Vec::new()), |json| serde_json::from_slice(&json))?;
        Ok(Self { items, file: Some(file) })
    }

    fn snapshot(&self, _: &Member) -> impl Serialize {
        Snapshot { items: &self.items }
    }

    async fn handle_call(&mut self, Edit::Add { n }: Edit, _: Option<&Member>, cx: &mut RoomContext<Self>) -> Outcome {
        let length = self.items.len() + 1;
        if length > MAX_ITEMS {
            cx.skip_save();
            return Refusal::reason("board full").into();
        }
        cx.broadcast("added", json!({ "n": n, "length": length }));
        self.items.push(n);
        Outcome::ok(json!({ "length": length }))
    }

    async fn save(&mut self, _: &mut RoomContext<Self>) -> Result<(), RoomError> {
        let Some(file) = self.file.clone() else { return Ok(()) };
        let json = serde_json::to_vec(&self.items)?;
        Ok(spawn_blocking(move || file.write(&json)).await??)
    }
}
