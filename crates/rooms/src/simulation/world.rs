//! Everything outside of the nodes: the simulation's time, the planned events, and the services that the nodes share.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Once;

use bytes::Bytes;
use tokio::sync::oneshot;
use wingbeat_base::SeededRandom;
use wingbeat_channels::pubsub::Inbound;

use super::broker::LeaseBroker;
use super::store::BoardStore;
pub(super) use super::truth::NodeId;
use super::truth::{RoomId, RoomRule, ScheduleRecord};

/// Milliseconds of the simulation's time: a moment since the beginning of the schedule, or a duration.
pub(super) type Millis = u64;

/// For this long after a fault of the store, a slow callback or a pause, a room may still end without a save.
const AFTERMATH: Millis = 2_000;

/// The time within which a room must save a change while renewals of the lease fail. It allows for the 2.5 s until the
/// node doubts its lease, and for two timers that fire late.
const URGENT_SAVE: Millis = 4_000;

thread_local! {
    static WORLD: RefCell<Option<World>> = const { RefCell::new(None) };
}

/// The surroundings of the nodes in one schedule.
pub(super) struct World {
    pub(super) random: SeededRandom,
    pub(super) now: Millis,
    /// The percentage of payloads that are padded so much that they need several envelopes between nodes.
    pub(super) large_percent: u64,
    pub(super) routes_by_topic: bool,
    /// How long the next callback of any room takes, if the script has decided that.
    pub(super) next_stall: Option<Millis>,
    pub(super) links: Vec<NodeConnectivity>,
    pub(super) broker: LeaseBroker,
    pub(super) store: BoardStore,
    pub(super) truth: ScheduleRecord,
    /// The end of the last fault that may keep a room from being saved.
    pub(super) troubled_until: Millis,
    /// The end of the last fault of any kind.
    pub(super) faults_until: Millis,
    /// For each [`OutageKind`]: its end, and how many percent of the operations it hits.
    outages: [(Millis, u64); 6],
    /// The planned events, sorted by their time and then by the order in which they were planned.
    events: BTreeMap<(Millis, u64), PlannedEvent>,
    planned: u64,
}

type PlannedEvent = Box<dyn FnOnce(&mut World)>;

/// The kinds of simulated outages. During an outage, one kind of operation often fails, on all nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OutageKind {
    Loss,
    Delay,
    Refusal,
    Broker,
    Store,
    Callbacks,
}

/// The state of one node's connections to the network and the broker.
#[derive(Default)]
pub(super) struct NodeConnectivity {
    pub(super) name: String,
    /// Whether the node has ended. Nothing that it still does, for example in the `Drop` of its tasks, has an effect.
    pub(super) is_dead: bool,
    pub(super) is_draining: bool,
    pub(super) inbound: Option<Inbound>,
    pub(super) inbox: Vec<NodeInput>,
    /// Whether the node must run at the next step, because its inbox has input. Heartbeats do not set this flag, which
    /// makes the simulation much faster.
    pub(super) is_woken: bool,
    pub(super) no_network_until: Millis,
    /// Whether the node's adapter keeps envelopes during a network outage, and sends them afterwards.
    pub(super) has_queue: bool,
    pub(super) no_broker_until: Millis,
    /// For each other node: when the last envelope for it arrives.
    pub(super) arrivals: BTreeMap<NodeId, Millis>,
    /// The broker's epoch when the node last began a lease. A new epoch means that the broker has lost its data.
    pub(super) epoch: Option<u64>,
    /// When the node sent its last successful renewal. `saw_loss_at` is when it last learned that the broker had lost
    /// its unexpired lease.
    pub(super) renewed_at: Option<Millis>,
    pub(super) saw_loss_at: Option<Millis>,
}

/// Something that has arrived at a node.
pub(super) enum NodeInput {
    Envelope(Bytes),
    Answer(Box<dyn FnOnce()>),
}

/// The course of a request to the broker or the store: when it takes effect, and when it is answered. The times
/// count from the request.
#[derive(Clone, Copy, Debug)]
pub(super) enum RequestFate {
    Instant,
    Answered { effect: Millis, answer: Millis },
    Failed { effect: Option<Millis>, answer: Millis },
}

/// Calls `use_world` with the world of this thread. `use_world` must not run code of the server, which may borrow the
/// world again.
pub(super) fn world<T>(use_world: impl FnOnce(&mut World) -> T) -> T {
    WORLD.with_borrow_mut(|world| use_world(world.as_mut().expect("a schedule runs")))
}

/// Replaces the server's random numbers while a schedule runs.
pub(crate) fn seeded_u64() -> Option<u64> {
    WORLD.with_borrow_mut(|world| Some(world.as_mut()?.random.next_u64()))
}

impl World {
    /// Gives this thread a new world.
    pub(super) fn begin(random: SeededRandom, truth: ScheduleRecord) {
        static HOOK: Once = Once::new();
        HOOK.call_once(report_panics);
        let (links, broker, store, outages, events) = Default::default();
        let (now, troubled_until, faults_until, planned) = (0, 0, 0, 0);
        let world = Self {
            random,
            now,
            large_percent: 0,
            routes_by_topic: false,
            next_stall: None,
            links,
            broker,
            store,
            truth,
            troubled_until,
            faults_until,
            outages,
            events,
            planned,
        };
        WORLD.set(Some(world));
    }

    pub(super) fn end() -> ScheduleRecord {
        WORLD.take().expect("a schedule runs").truth
    }

    pub(super) fn plan(&mut self, at: Millis, event: impl FnOnce(&mut Self) + 'static) {
        self.planned += 1;
        self.events.insert((at, self.planned), Box::new(event));
    }

    /// Advances to the next event, but not beyond `limit`. A step takes at least 2 ms, because each run of a node
    /// advances its clock by 1 ms.
    pub(super) fn step(&mut self, limit: Millis) {
        let next = self.events.first_key_value().map_or(limit, |((at, _), _)| limit.min(*at));
        self.now = next.max(self.now + 2);
        while let Some(event) = self.events.first_entry().filter(|event| event.key().0 <= self.now) {
            event.remove()(self);
        }
    }

    pub(super) fn begin_outage(&mut self, outage: OutageKind, until: Millis, percent: u64) {
        self.outages[outage as usize] = (until, percent);
        self.note_fault(until, outage == OutageKind::Store);
    }

    /// Whether `outage` hits the current operation.
    pub(super) fn is_hit(&mut self, outage: OutageKind) -> bool {
        let (until, percent) = self.outages[outage as usize];
        self.now < until && self.random.chance(percent)
    }

    /// Records a fault that lasts until the time `until`. `is_trouble` is whether the fault may keep a room from being
    /// saved.
    pub(super) fn note_fault(&mut self, until: Millis, is_trouble: bool) {
        self.faults_until = self.faults_until.max(until);
        if is_trouble {
            self.troubled_until = self.troubled_until.max(until);
        }
    }

    /// Records that a room is dropped, and checks that it was saved, unless a fault explains why not.
    pub(super) fn note_end(&mut self, id: RoomId) {
        let room = &mut self.truth.rooms[id];
        room.has_ended = true;
        room.has_left_calls |= self.truth.ahead.values().any(|ahead| ahead.room == id);
        let is_troubled = self.troubled_until > 0 && self.now < self.troubled_until + AFTERMATH;
        if room.has_panicked || self.links[room.node].is_dead || self.truth.allows_two_owners {
            return;
        }
        if room.has_hung && room.unsaved_since.is_some() && !self.truth.is_outdated(id) {
            return self
                .truth
                .fail(RoomRule::Saved, format!("room {id} ends after a hung callback, and tries no save"));
        }
        if is_troubled {
            return;
        }
        let room = &self.truth.rooms[id];
        let stored = self.store.changes(room.topic);
        if let Some(lost) = room.changes.iter().find(|change| !stored.contains(change)) {
            let how = format!("generation {} ends without a fault, but has not saved {lost}", room.generation);
            self.truth.fail(RoomRule::Saved, how);
        }
    }

    /// Records that a room begins to save. If its node's renewals fail, checks that the room has saved early, without
    /// its usual delay.
    pub(super) fn note_save(&mut self, id: RoomId) {
        let room = &mut self.truth.rooms[id];
        let Some((since, renewed_at)) = room.unsaved_since.take().zip(self.links[room.node].renewed_at) else { return };
        let is_troubled = self.troubled_until > 0 && since < self.troubled_until + AFTERMATH;
        if !is_troubled && self.now > since.max(renewed_at) + URGENT_SAVE {
            let how = format!("a change from {since} is saved at {}, with the last renewal at {renewed_at}", self.now);
            self.truth.fail(RoomRule::Saved, how);
        }
    }

    /// Chooses what happens to a request. If `outage` hits the request, it fails, or takes up to `longest`.
    pub(super) fn fate(&mut self, outage: OutageKind, longest: Millis) -> RequestFate {
        let (short, long) = (self.random.within(1..20), self.random.within(20..longest));
        if !self.is_hit(outage) {
            return if self.random.chance(75) {
                RequestFate::Instant
            } else {
                RequestFate::Answered { effect: short / 2, answer: short }
            };
        }
        self.note_fault(self.now + long, outage == OutageKind::Store);
        match self.random.within(0..7) {
            0 | 1 => RequestFate::Failed { effect: None, answer: short },
            2 => RequestFate::Failed { effect: None, answer: long },
            3 => RequestFate::Failed { effect: Some(0), answer: short },
            4 => RequestFate::Failed { effect: Some(long), answer: short },
            5 => RequestFate::Answered { effect: 0, answer: long },
            _ => RequestFate::Answered { effect: long, answer: long },
        }
    }

    /// Sends a request from `node` to the broker or the store. The request takes effect even if the node no longer
    /// waits. If it fails, the returned receiver gets an error.
    pub(super) fn request<T: 'static>(
        &mut self,
        node: NodeId,
        fate: RequestFate,
        apply: impl FnOnce(&mut Self) -> T + 'static,
    ) -> oneshot::Receiver<T> {
        let ((sender, receiver), now) = (oneshot::channel(), self.now);
        match fate {
            _ if self.links[node].is_dead => {}
            RequestFate::Instant => drop(sender.send(apply(self))),
            RequestFate::Answered { effect, answer } => self.plan(now + effect, move |world| {
                let value = apply(world);
                world.answer(node, now + answer, move || drop(sender.send(value)));
            }),
            RequestFate::Failed { effect, answer } => {
                self.answer(node, now + answer, move || drop(sender));
                if let Some(effect) = effect {
                    self.truth.reach_if(effect > answer, "a request takes effect after its failure");
                    self.plan(now + effect, move |world| drop(apply(world)));
                }
            }
        }
        receiver
    }

    fn answer(&mut self, node: NodeId, at: Millis, answer: impl FnOnce() + 'static) {
        self.plan(at, move |world| {
            world.links[node].inbox.push(NodeInput::Answer(Box::new(answer)));
            world.links[node].is_woken = true;
        });
    }
}

/// Waits for `time` on the simulation's clock, which is more exact than a timer of the node.
pub(super) async fn wait(node: NodeId, time: Millis) {
    let _ = world(|world| world.request(node, RequestFate::Answered { effect: time, answer: time }, |_| ())).await;
}

/// Installs a panic hook that fails the running schedule, because tokio and the server would catch and hide a panic.
/// The application's planned panics use `resume_unwind`, which skips the hook.
fn report_panics() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        let _ = WORLD.try_with(|world| {
            if let Ok(Some(world)) = world.try_borrow_mut().as_deref_mut() {
                world.truth.fail(RoomRule::NoPanic, panic.to_string());
            }
        });
        print(panic);
    }));
}
