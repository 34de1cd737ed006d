//! The application's database, which refuses requests with an outdated generation. Loads and saves can be slow, fail,
//! or take effect late.

use super::truth::{CallId, TOPICS};
use super::world::{NodeId, OutageKind, World, world};
use crate::RoomError;

/// One row for each topic.
#[derive(Default)]
pub(super) struct BoardStore([StoredBoard; TOPICS.len()]);

#[derive(Default)]
struct StoredBoard {
    generation: u64,
    changes: Vec<CallId>,
    /// The generation of the last load. It only decides which of the simulation's `CASES` a refused save counts as.
    loaded: u64,
}

impl BoardStore {
    pub(super) fn changes(&self, topic: usize) -> &[CallId] {
        &self.0[topic].changes
    }
}

/// Loads a room: writes `generation` into the topic's row, and returns the changes that are saved there. Fails if the
/// row has a newer generation.
pub(super) async fn load(node: NodeId, topic: usize, generation: u64) -> Result<Vec<CallId>, RoomError> {
    request(node, move |world| {
        tracing::debug!(now = world.now, topic, generation, "store: load");
        let row = Some(&mut world.store.0[topic]).filter(|row| row.generation <= generation)?;
        (row.generation, row.loaded) = (generation, generation);
        Some(row.changes.clone())
    })
    .await
}

pub(super) async fn save(node: NodeId, topic: usize, generation: u64, changes: Vec<CallId>) -> Result<(), RoomError> {
    request(node, move |World { store, truth, now, links, .. }| {
        tracing::debug!(now, topic, generation, ?changes, "store: save");
        let row = &mut store.0[topic];
        if generation < row.generation {
            let is_owner = row.loaded <= generation;
            truth.reach(if is_owner {
                "a save is overtaken by a later one"
            } else {
                "a save of an earlier owner is refused"
            });
            return None;
        }
        truth.reach_if(links[node].is_draining, "a drain saves a room");
        truth.note_saved(topic, &changes);
        (row.generation, row.changes) = (generation, changes);
        Some(())
    })
    .await
}

/// Runs `apply` as a request to the store. `apply` returns `None` if the stored row has a newer generation.
async fn request<T: 'static>(
    node: NodeId,
    apply: impl FnOnce(&mut World) -> Option<T> + 'static,
) -> Result<T, RoomError> {
    let answer = world(|world| {
        // Some requests take longer than a lease lasts, and a few take longer than the server's timeout of 30 s.
        let longest = [1_000, 1_000, 3_000, 3_000, 3_000, 15_000, 15_000, 40_000][world.random.index(8)];
        let fate = world.fate(OutageKind::Store, longest);
        world.request(node, fate, apply)
    });
    answer.await?.ok_or_else(|| "the store has a newer row".into())
}
