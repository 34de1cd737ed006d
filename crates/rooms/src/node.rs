//! All rooms of one endpoint: their kinds, the directory of those that are here, and the way to other nodes.

use std::any::{TypeId, type_name};
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::SystemTime;

use wingbeat_channels::{EndpointHandle, Refusal, Topic, hooks};
use wingbeat_transport::TaskGuard;

use crate::cluster::Cluster;
use crate::instance::Kind;
use crate::refused::Refused;
use crate::request::Request;
use crate::room::Room;
use crate::runner::Runner;
use crate::slot::{Slot, Work};
use crate::{lock, random_id};

/// The rooms of one endpoint.
pub(crate) struct Node {
    pub(crate) endpoint: EndpointHandle,
    pub(crate) kinds: Mutex<Vec<Arc<Kind>>>,
    /// Set before the start, if the endpoint has an adapter.
    pub(crate) cluster: OnceLock<Cluster>,
    rooms: Mutex<HashMap<Topic, Arc<Slot>>>,
    /// A drain has closed all connections, so rooms end as soon as they can.
    is_draining: AtomicBool,
    /// The last id of a member or a call. It starts at a random number, so that nodes do not share ids.
    id: AtomicU64,
    /// The last generation, if there is no cluster.
    generation: AtomicU64,
}

impl Node {
    pub(crate) fn new(endpoint: EndpointHandle) -> Self {
        let (kinds, cluster, rooms, is_draining) = Default::default();
        // The time in microseconds, so that the generations of the next process are greater.
        let generation = (SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as u64).into();
        Self { endpoint, kinds, cluster, rooms, is_draining, id: random_id().into(), generation }
    }

    /// The rooms of `endpoint` and the kind of `topic`, which must be `R`.
    pub(crate) fn of<R: Room>(endpoint: &EndpointHandle, topic: &str) -> Result<(Arc<Self>, Arc<Kind>), Refusal> {
        let node = hooks::extension::<Self>(endpoint);
        let kind = node.as_ref().and_then(|node| node.kind(topic));
        match node.zip(kind) {
            _ if !hooks::is_running(endpoint) => Err(Refused::Unavailable.into()),
            Some((node, kind)) if kind.type_id == TypeId::of::<R>() => Ok((node, kind)),
            found => {
                let (wanted, found) = (type_name::<R>(), found.map_or("none", |(_, kind)| kind.type_name));
                Err(Refusal::internal(format!(
                    "expected a room of the type {wanted} for {topic:?}, found {found}; see Endpoint::with_room"
                )))
            }
        }
    }

    pub(crate) fn kind(&self, topic: &str) -> Option<Arc<Kind>> {
        lock(&self.kinds).iter().find(|kind| kind.pattern.matches(topic)).cloned()
    }

    pub(crate) fn next_id(&self) -> u64 {
        self.id.fetch_add(1, Ordering::Relaxed) + 1
    }

    pub(crate) fn next_generation(&self) -> u64 {
        self.generation.fetch_add(1, Ordering::Relaxed) + 1
    }

    pub(crate) fn find(&self, topic: &str) -> Option<Arc<Slot>> {
        lock(&self.rooms).get(topic).cloned()
    }

    /// Hands a request to the room of `topic`. If there is none here, a new one claims the topic and is loaded. Returns
    /// the room, unless it has refused the request at once.
    pub(crate) fn post(self: &Arc<Self>, topic: &Topic, kind: &Arc<Kind>, request: Request) -> Option<Arc<Slot>> {
        let workers = self.endpoint.workers().expect("requests come only after the start");
        let mut rooms = lock(&self.rooms);
        if let Some(slot) = rooms.get(topic).cloned() {
            drop(rooms);
            return slot.post(request).then_some(slot);
        }
        let worker = workers.ids().nth(rooms.len() % workers.len()).expect("there is at least one worker");
        let slot = Arc::new(Slot::new(topic.clone(), kind.clone(), worker));
        rooms.insert(topic.clone(), slot.clone());
        drop(rooms);
        Runner::new(self.clone(), slot.clone(), workers.task_guard(worker)).start_on_worker(Work::Request(request));
        Some(slot)
    }

    pub(crate) fn remove(&self, slot: &Arc<Slot>) {
        let mut rooms = lock(&self.rooms);
        if rooms.get(&slot.topic).is_some_and(|found| Arc::ptr_eq(found, slot)) {
            rooms.remove(&slot.topic);
        }
        if rooms.capacity() > 4 * rooms.len() + 64 {
            rooms.shrink_to_fit();
        }
    }

    /// Tells the broker that this node no longer owns a room. A drain waits for that.
    pub(crate) fn release(&self, slot: &Slot, generation: u64, guard: &TaskGuard) {
        let Some((cluster, workers)) = self.cluster.get().zip(self.endpoint.workers()) else { return };
        let (release, guard) = (cluster.keeper.clone().release(slot.topic.clone(), generation), guard.clone());
        // If the worker has ended, the room is free when the lease ends.
        let _ = workers.run_always(slot.worker, move |_| guard.spawn(release));
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.is_draining.load(Ordering::Relaxed)
    }

    pub(crate) fn drain(&self) {
        self.is_draining.store(true, Ordering::Relaxed);
        self.for_each(Slot::wake);
    }

    pub(crate) fn for_each(&self, each: impl Fn(&Slot)) {
        let slots: Vec<_> = lock(&self.rooms).values().cloned().collect();
        slots.iter().for_each(|slot| each(slot));
    }
}
