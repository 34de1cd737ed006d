//! Adds rooms to an endpoint, and starts and ends their tasks with its workers.
//!
//! A *drain* is the server's graceful shutdown.

use std::cell::OnceCell;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::task::JoinSet;
use wingbeat_channels::hooks::{self, Extension, Inbox, LeaseKeeper};
use wingbeat_channels::{Adapter, Endpoint};
use wingbeat_phoenix::hooks::TopicPattern;
use wingbeat_transport::workers::Workers;

use crate::cluster::{RoomCluster, host};
use crate::instance::RoomKind;
use crate::metrics;
use crate::node::NodeRooms;
use crate::options::RoomOptions;
use crate::room::Room;
use crate::slot::RoomSlot;

/// Adds the [`with_room`](Self::with_room) method to [`Endpoint`]. `A` is the endpoint's state.
///
/// ```
/// # use wingbeat_channels::*;
/// # use wingbeat_rooms::*;
/// # fn example<Board: Room<State = ()>, UserSocket: Socket<State = ()>>() {
/// let endpoint = Endpoint::new(Config::new())
///     .with_room::<Board>("board:*", RoomOptions::new())
///     .socket::<UserSocket>("/socket");
/// # }
/// ```
pub trait WithRoom<A>: Sized {
    /// Registers the room type `R` for every topic that matches `pattern`. The pattern is an exact topic or a prefix
    /// such as `board:*`. If several patterns match, the first one wins. All nodes of a cluster need the same patterns.
    ///
    /// The endpoint must have the room's [`State`](Room::State), so call [`with_state`](Endpoint::with_state) first.
    /// The endpoint does not start if `pattern` has a `*` before its end, or if the adapter has no
    /// [leases](Adapter::leases).
    ///
    /// # Several nodes
    /// The first node that acquires a topic owns its room, until the node releases the topic or loses its lease. A node
    /// has one lease of 10 s for all its rooms, so idle rooms cost the broker nothing. If a node cannot renew its
    /// lease, it saves its rooms immediately, and stops serving them after 8 s.
    ///
    /// Each member on another node gets its snapshot through the broker. The snapshot must arrive within the
    /// [timeout](RoomOptions::with_timeout) of the join. Rooms share the link between two nodes fairly, so many joins
    /// or a large call delay only their own room.
    #[must_use]
    fn with_room<R: Room<State = A>>(self, pattern: &str, options: RoomOptions) -> Self;
}

impl<A: Send + Sync + 'static> WithRoom<A> for Endpoint<A> {
    fn with_room<R: Room<State = A>>(mut self, pattern: &str, options: RoomOptions) -> Self {
        let (node, state) = hooks::extend(&mut self, NodeRooms::new);
        match TopicPattern::parse(pattern) {
            Ok(pattern) => node.kinds.lock().push(Arc::new(RoomKind::of::<R>(pattern, options, state))),
            Err(error) => hooks::add_fault(&mut self, error.into()),
        }
        self
    }
}

impl Extension for NodeRooms {
    fn connect(&self, adapter: &Arc<dyn Adapter>, keeper: Arc<LeaseKeeper>, inbox: Inbox) {
        self.cluster.get_or_init(|| RoomCluster::new(adapter.clone(), keeper, inbox, self.endpoint.clone()));
    }

    fn start(self: Arc<Self>, workers: &Workers, has_threads: bool) {
        metrics::describe();
        // Workers without threads of their own are those of the testing kit. There, serialize every call as if it came
        // from another node, so that a test shows the fields that would be lost.
        if !has_threads {
            for kind in self.kinds.lock().iter() {
                kind.serializes_calls.store(true, Ordering::Relaxed);
            }
        }
        for worker in workers.ids() {
            let node = self.clone();
            let guard = workers.task_guard(worker);
            // An error only means that the worker has ended.
            let _ = hooks::post_job(workers, worker, move |turn| {
                let mut tasks = JoinSet::new();
                let alarms_node = node.clone();
                tasks.spawn(async move { alarms_node.alarms(worker).run(|slot| slot.wake_here()).await });
                // Each worker runs the alarms of its own rooms. The other tasks exist once for the whole node.
                if worker.index() == 0 {
                    let summary_node = node.clone();
                    tasks.spawn(async move { summary_node.summary.run().await });
                    tasks.spawn(host::serve(node.clone()));
                    tasks.spawn(limit_tasks_in_drain(node.clone(), turn.workers().clone()));
                    guard.spawn(drain(node.clone(), turn.workers().clone()));
                }
                turn.local::<OnceCell<RunningRooms>>().get_or_init(|| RunningRooms { node, _tasks: tasks });
            });
        }
        if let Some(keeper) = self.cluster.get().map(|cluster| cluster.ownership.keeper.clone()) {
            // When the lease is in doubt or has ended, each room checks whether it must save or end.
            let wake_rooms = move || self.for_each(RoomSlot::wake);
            keeper.start(workers, has_threads, Box::new(wake_rooms));
        }
    }
}

/// Keeps the rooms and their background tasks alive until the workers end, which they do together. Tasks of the
/// application may call a room until then.
struct RunningRooms {
    node: Arc<NodeRooms>,
    _tasks: JoinSet<()>,
}

impl Drop for RunningRooms {
    fn drop(&mut self) {
        self.node.for_each(RoomSlot::abandon);
        self.node.summary.end_period();
    }
}

/// Cancels the tasks of rooms after three quarters of the time that a drain has left once the connections are closed.
/// The last quarter is reserved for saving these rooms.
async fn limit_tasks_in_drain(node: Arc<NodeRooms>, workers: Workers) {
    workers.closed().await;
    tokio::time::sleep(workers.time_left().unwrap_or_default() / 4 * 3).await;
    node.stop_waiting_for_tasks();
}

/// Ends the rooms in a drain. A room still serves members on other nodes while the drain closes the connections, and
/// while the room has tasks. Then the room is saved, and another node can acquire it.
async fn drain(node: Arc<NodeRooms>, workers: Workers) {
    workers.closed().await;
    node.drain();
    if let Some(cluster) = node.cluster.get() {
        cluster.ownership.resign().await;
        cluster.owner.end_guests();
    }
}
