//! All rooms of one endpoint: their registered patterns, the rooms that are in memory, and the connection to the
//! cluster.

use std::any::{TypeId, type_name};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use tokio::time::Instant;
use wingbeat_base::alarms::Alarms;
use wingbeat_channels::{EndpointHandle, Refusal, Topic, hooks};
use wingbeat_transport::hooks::{QueueAccount, TaskGuard};
use wingbeat_transport::workers::{WorkerId, Workers};

use crate::cluster::RoomCluster;
use crate::cluster::ownership::RoomOwnership;
use crate::instance::RoomKind;
use crate::queue::RoomQueue;
use crate::refused::ServerRefusal;
use crate::request::RoomRequest;
use crate::room::Room;
use crate::runner::Runner;
use crate::slot::{OfferResult, RoomSlot, Start, Work};
use crate::summary::RoomLogSummary;
use crate::{Map, random_id};

/// The shortest time between two searches for rooms without members. Each search looks at all rooms.
const SWEEP_INTERVAL: Duration = Duration::from_millis(250);

/// A room's memory, excluding its topic. The server cannot know the size of the application's state.
const ROOM_BYTES: usize = 768;

/// The rooms of one endpoint.
pub(crate) struct NodeRooms {
    pub(crate) endpoint: EndpointHandle,
    pub(crate) kinds: Mutex<Vec<Arc<RoomKind>>>,
    /// The parts that share rooms with other nodes. Set before the endpoint starts, if it has an adapter.
    pub(crate) cluster: OnceLock<RoomCluster>,
    pub(crate) summary: RoomLogSummary,
    rooms: Mutex<Map<Topic, Arc<RoomSlot>>>,
    /// The size of the requests of other nodes that wait for any room.
    queued: Arc<QueueAccount>,
    alarms: OnceLock<Box<[Alarms<Arc<RoomSlot>>]>>,
    /// A drain has closed all connections, so rooms end as soon as they can.
    is_draining: AtomicBool,
    /// The drain no longer waits for the tasks of rooms.
    is_drain_late: AtomicBool,
    /// The counter from which members, calls and each `RoomSlot` get their ids. It starts at a random number, so that
    /// nodes do not share ids.
    id: AtomicU64,
    /// The last generation that a room was loaded with. Only used without a cluster, where no broker assigns
    /// generations.
    generation: Mutex<u64>,
}

impl NodeRooms {
    pub(crate) fn new(endpoint: EndpointHandle) -> Self {
        Self {
            queued: Arc::new(hooks::memory(&endpoint).queue()),
            endpoint,
            kinds: Mutex::default(),
            cluster: OnceLock::new(),
            rooms: Mutex::default(),
            alarms: OnceLock::new(),
            is_draining: AtomicBool::new(false),
            is_drain_late: AtomicBool::new(false),
            summary: RoomLogSummary::default(),
            id: random_id().into(),
            generation: Mutex::new(0),
        }
    }

    /// Returns the rooms of `endpoint`, and the `RoomKind` whose pattern matches `topic`. Fails unless its room type is
    /// `R`.
    pub(crate) fn of<R: Room>(endpoint: &EndpointHandle, topic: &str) -> Result<(Arc<Self>, Arc<RoomKind>), Refusal> {
        let node = hooks::extension::<Self>(endpoint).map_err(|_| ServerRefusal::Unavailable)?;
        let kind = node.as_ref().and_then(|node| node.kind(topic));
        match node.zip(kind) {
            Some((node, kind)) if kind.type_id == TypeId::of::<R>() => Ok((node, kind)),
            found => {
                let wanted = type_name::<R>();
                let found = found.map_or("none", |(_, kind)| kind.type_name);
                Err(Refusal::internal(format!(
                    "expected a room of the type {wanted} for {topic:?}, found {found}; see Endpoint::with_room"
                )))
            }
        }
    }

    pub(crate) fn kind(&self, topic: &str) -> Option<Arc<RoomKind>> {
        self.kinds.lock().iter().find(|kind| kind.pattern.matches(topic)).cloned()
    }

    pub(crate) fn next_id(&self) -> u64 {
        self.id.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Returns a generation for a node without a cluster. Like a broker's, it is the time in microseconds, so that
    /// generations keep growing after a restart.
    pub(crate) fn next_generation(&self) -> u64 {
        let mut last = self.generation.lock();
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        *last = (now.as_micros() as u64).max(*last + 1);
        *last
    }

    pub(crate) fn find(&self, topic: &str) -> Option<Arc<RoomSlot>> {
        self.rooms.lock().get(topic).cloned()
    }

    /// Hands a join or a call to the room of `topic`, with [`RoomSlot::offer`]. If this node has no such room, this
    /// creates the room, which then acquires the topic and loads its state.
    pub(crate) fn offer(
        self: &Arc<Self>,
        topic: &Topic,
        kind: &Arc<RoomKind>,
        request: RoomRequest,
        start: Start,
    ) -> (OfferResult, Arc<RoomSlot>) {
        let workers = self.endpoint.workers().expect("requests come only after the start");
        let mut rooms = self.rooms.lock();
        if let Some(slot) = rooms.get(topic).cloned() {
            drop(rooms);
            return (slot.offer(request, start), slot);
        }
        // Spread the rooms over the workers.
        let worker = workers.ids().nth(rooms.len() % workers.len()).expect("there is at least one worker");
        let queue = RoomQueue::new(self.queued.clone());
        let slot = Arc::new(RoomSlot::new(self.next_id(), topic.clone(), kind.clone(), worker, queue));
        rooms.insert(topic.clone(), slot.clone());
        hooks::memory(&self.endpoint).keep(ROOM_BYTES + topic.len());
        drop(rooms);
        start(Runner::new(self.clone(), slot.clone(), workers.task_guard(worker)), Work::Request(request));
        (OfferResult::Started, slot)
    }

    /// The alarms of the rooms of `worker`.
    pub(crate) fn alarms(&self, worker: WorkerId) -> &Alarms<Arc<RoomSlot>> {
        let new = || self.endpoint.workers().into_iter().flat_map(Workers::ids).map(|_| Alarms::default()).collect();
        &self.alarms.get_or_init(new)[worker.index()]
    }

    /// Removes the entry of a room, unless a newer room of the same topic has replaced it.
    pub(crate) fn remove(&self, slot: &Arc<RoomSlot>) {
        let mut rooms = self.rooms.lock();
        if rooms.get(&slot.topic).is_some_and(|found| Arc::ptr_eq(found, slot)) {
            rooms.remove(&slot.topic);
            hooks::memory(&self.endpoint).release(ROOM_BYTES + slot.topic.len());
        }
        if rooms.capacity() > 4 * rooms.len() + 64 {
            rooms.shrink_to_fit();
        }
    }

    /// Tells the broker that this node no longer owns a room.
    pub(crate) fn release(&self, slot: &RoomSlot, tenure: &RoomOwnership, guard: &TaskGuard) {
        let Some(cluster) = self.cluster.get() else { return };
        let Some(workers) = self.endpoint.workers() else { return };
        let release = cluster.ownership.clone().release(slot.topic.clone(), tenure.generation, tenure.lease.clone());
        let guard = guard.clone();
        // If the worker has ended, the broker frees the topic when the lease ends.
        let _ = hooks::post_job(workers, slot.worker, move |_| guard.spawn(release));
    }

    /// Unloads the rooms of `kind` that have no members, because the node has reached `max_rooms`. Returns whether a
    /// room is being unloaded.
    ///
    /// Without this, a client that joins and leaves one topic after the other could use up the limit.
    pub(crate) fn unload_empty_rooms(&self, kind: &Arc<RoomKind>) -> bool {
        let mut swept = kind.swept.lock();
        if let Some((swept_at, has_found)) = *swept
            && swept_at.elapsed() < SWEEP_INTERVAL
        {
            return has_found;
        }
        let mut has_found = false;
        self.for_each(|slot| {
            if Arc::ptr_eq(&slot.kind, kind) && slot.unload_if_empty() {
                has_found = true;
            }
        });
        *swept = Some((Instant::now(), has_found));
        has_found
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.is_draining.load(Ordering::Relaxed)
    }

    pub(crate) fn drain(&self) {
        self.is_draining.store(true, Ordering::Relaxed);
        self.for_each(RoomSlot::wake);
    }

    pub(crate) fn is_drain_late(&self) -> bool {
        self.is_drain_late.load(Ordering::Relaxed)
    }

    /// Ends the rooms that a drain has kept in memory because their tasks still run.
    pub(crate) fn stop_waiting_for_tasks(&self) {
        self.is_drain_late.store(true, Ordering::Relaxed);
        self.for_each(RoomSlot::wake);
    }

    /// Calls `each` for every room. It works on a copy of the list, so that `each` runs without the lock on `rooms`.
    pub(crate) fn for_each(&self, mut each: impl FnMut(&RoomSlot)) {
        let slots: Vec<_> = self.rooms.lock().values().cloned().collect();
        for slot in &slots {
            each(slot);
        }
    }
}
