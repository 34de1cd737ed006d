//! The beginning of a room, its saves, and its end.
//!
//! In a cluster, a node first *acquires* the room at the broker, and then owns it for as long as the node's *lease*
//! lasts. Each load has a greater *generation* number than the one before. To *miss* a request is to tell its caller
//! that it has not run, and may be tried again.

use std::error::Error;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use wingbeat_base::Sentence;
use wingbeat_channels::{Refusal, hooks};

use super::{RoomEnd, Runner, RunnerPhase, callback, now};
use crate::cluster::message::Dismissal;
use crate::cluster::ownership::{NotGranted, RoomOwnership};
use crate::metrics;
use crate::refused::{NOT_LOADED, ServerRefusal};
use crate::request::RoomRequest;
use crate::schedule::Schedule;
use crate::slot::Work;
use crate::summary::{RoomEvent, report};

/// The longest delay between two attempts to save a room that has to end.
const MAX_LAST_RETRY: Duration = Duration::from_millis(500);

/// Why a room was not loaded.
enum NotOpened {
    /// The callers may try again. This holds the name of the owner, if the broker has named one.
    Elsewhere(Option<Arc<str>>),
    Refused(Refusal),
    /// No waiting request has needed the room to be loaded, for example because all of them come from `call_if_loaded`.
    NotNeeded,
}

impl From<ServerRefusal> for NotOpened {
    fn from(refused: ServerRefusal) -> Self {
        Self::Refused(refused.into())
    }
}

/// The result of one attempt to save a room.
pub(super) enum SaveOutcome {
    Saved,
    Failed { retry_after: Duration },
}

/// Watches the lease of a room that retries its last save. Without a cluster, there is no lease.
struct LeaseWatch {
    lease: Option<Arc<hooks::Lease>>,
    /// The number of successful saves of all rooms under the lease, at the latest look.
    saves: u64,
}

impl LeaseWatch {
    fn new(tenure: Option<&RoomOwnership>) -> Self {
        let lease = tenure.map(|tenure| tenure.lease.clone());
        let saves = lease.as_ref().map_or(0, |lease| lease.saves.load(Ordering::Relaxed));
        Self { lease, saves }
    }

    fn is_over(&self) -> bool {
        self.lease.as_ref().is_some_and(|lease| lease.is_over())
    }

    /// Whether any room of the lease was saved since the previous call.
    fn has_new_saves(&mut self) -> bool {
        let Some(lease) = &self.lease else { return false };
        let saves_before = self.saves;
        self.saves = lease.saves.load(Ordering::Relaxed);
        self.saves != saves_before
    }
}

impl Runner {
    /// Acquires and loads the room, and returns `first`, the work that has started it. If that fails, this answers
    /// `first` and all other waiting requests, and returns `None`.
    pub(super) async fn open(&mut self, mut first: Work) -> Option<Work> {
        let Err(failure) = self.try_open(&mut first).await else { return Some(first) };
        self.node.remove(&self.slot);
        for request in first.into_request().into_iter().chain(self.slot.end()) {
            match &failure {
                NotOpened::Elsewhere(owner) => request.miss(owner.clone()),
                NotOpened::Refused(refusal) => request.refuse(refusal.clone()),
                NotOpened::NotNeeded if request.needs_room() => request.miss(None),
                NotOpened::NotNeeded => request.refuse(Refusal::reason(NOT_LOADED)),
            }
        }
        None
    }

    async fn try_open(&mut self, first: &mut Work) -> Result<(), NotOpened> {
        self.acquire(first).await?;
        let first_needs_room = matches!(first, Work::Request(request) if request.needs_room());
        if !first_needs_room && !self.slot.has_request(RoomRequest::needs_room) {
            return Err(NotOpened::NotNeeded);
        }
        let kind = &self.slot.kind;
        let topic = self.slot.topic.as_str();
        let room = kind.type_name;
        let max_rooms = kind.options.max_rooms;
        self.phase = RunnerPhase::Loading;
        // The room counts even if it is refused here: `Drop` subtracts it again.
        if kind.rooms.fetch_add(1, Ordering::Relaxed) >= max_rooms {
            // If empty rooms are being unloaded to make space, let the callers try again.
            if self.node.unload_empty_rooms(kind) {
                return Err(NotOpened::Elsewhere(None));
            }
            if let Some(suppressed) = kind.limit_log.admit() {
                let text = "this node has too many rooms; see RoomOptions::with_max_rooms";
                tracing::warn!(room, topic, max_rooms, suppressed, "{text}");
            }
            return Err(ServerRefusal::TooManyRooms.into());
        }
        if let Err(error) = callback::run_store(self.instance.load()).await {
            let refusal = Refusal::from(error);
            let has_failed = refusal.source().is_some();
            if has_failed && self.node.summary.admit(RoomEvent::NotLoaded) {
                hooks::log_refusal(&refusal, "load", room, topic);
            }
            metrics::count("wingbeat_rooms_loads_total", "result", if has_failed { "failed" } else { "refused" });
            return Err(NotOpened::Refused(refusal));
        }
        let audience = self.instance.audience();
        let text = "a room is loaded on this node";
        report!(self.node.summary, Loaded, info, room, topic, generation = audience.generation, "{text}");
        metrics::count("wingbeat_rooms_loads_total", "result", "ok");
        metrics::add_loaded(1);
        // `Drop` reports this cause, unless `finish` replaces it with the real one.
        self.phase = RunnerPhase::Loaded(RoomEnd::Cancelled);
        self.schedule = Schedule::new(kind.options.tick, now());
        Ok(())
    }

    /// Makes this node the owner of the room, and sets its generation. Without a cluster, this always succeeds.
    async fn acquire(&mut self, first: &mut Work) -> Result<(), NotOpened> {
        let Some(cluster) = self.node.cluster.get() else {
            self.instance.audience().generation = self.node.next_generation();
            return Ok(());
        };
        let slot = &self.slot;
        let is_wanted = move || {
            matches!(first, Work::Request(first) if !first.is_abandoned()) || slot.has_request(RoomRequest::has_caller)
        };
        let tenure =
            cluster.ownership.acquire(&self.slot.topic, is_wanted).await.map_err(|not_granted| match not_granted {
                NotGranted::Held(owner) => NotOpened::Elsewhere(Some(owner)),
                NotGranted::NotYet => NotOpened::Elsewhere(None),
                NotGranted::BrokerAway => ServerRefusal::Unavailable.into(),
            })?;
        // Store the generation first: from then on, this node lets no client join this topic's room on another node.
        // `end_mirror` then ends the channels of the clients that have already joined there, and misses none.
        self.slot.generation.store(tenure.generation, Ordering::Relaxed);
        cluster.guest.end_mirror(&self.slot.topic, |_| true);
        let audience = self.instance.audience();
        audience.generation = tenure.generation;
        audience.cluster = Some((tenure.lease.clone(), cluster.owner.clone()));
        self.tenure = Some(tenure);
        Ok(())
    }

    /// Saves the room, and sends the replies that wait for the save.
    pub(super) async fn save(&mut self) -> Result<SaveOutcome, RoomEnd> {
        if self.slot.is_superseded() {
            return Err(RoomEnd::Lost);
        }
        let began = now();
        let saved = callback::run_store(self.instance.save()).await;
        if saved.is_err() {
            self.instance.audience().failed_saves += 1;
        }
        let refusal = if saved.is_ok() { self.refusal_without_lease() } else { Some(ServerRefusal::NotSaved) };
        self.send_unsaved(refusal);
        let room = self.slot.kind.type_name;
        let topic = self.slot.topic.as_str();
        metrics::count("wingbeat_rooms_saves_total", "result", if saved.is_ok() { "ok" } else { "failed" });
        let Err(error) = saved else {
            tracing::debug!(room, topic, "a room is saved");
            self.schedule.note_saved();
            self.save_time = now() - began;
            if let Some(tenure) = &self.tenure {
                tenure.lease.saves.fetch_add(1, Ordering::Relaxed);
            }
            return Ok(SaveOutcome::Saved);
        };
        let retry_after = self.schedule.note_failed_save(now());
        let error = Sentence(&*error).to_string();
        let text = "a room cannot be saved; it stays in memory, trying again";
        report!(self.node.summary, NotSaved, error, room, topic, error, "{text}");
        Ok(SaveOutcome::Failed { retry_after })
    }

    /// Saves the unsaved changes if possible, and ends the room.
    ///
    /// A failed save is retried, but only until the lease or the drain is over. The store may refuse the save for good,
    /// and this node cannot load the topic again meanwhile. After the lease, the retries continue while other rooms of
    /// that lease are saved successfully, because the store is then only overloaded.
    ///
    /// `next` is work that the room has taken from its queue, but has not begun.
    pub(super) async fn finish(mut self: Box<Self>, mut end: RoomEnd, next: Option<Work>) {
        self.stop_serving(end, next);

        let mut lease = LeaseWatch::new(self.tenure.as_ref());
        while self.schedule.is_changed() && end != RoomEnd::Panic {
            let attempt = self.save().await;
            let is_store_working = lease.has_new_saves();
            match attempt {
                Ok(SaveOutcome::Saved) => {}
                Ok(SaveOutcome::Failed { .. }) if lease.is_over() && !is_store_working => {
                    end = RoomEnd::Lost;
                    break;
                }
                Ok(SaveOutcome::Failed { retry_after }) => {
                    // The retries may take long, so end the channels now. Their clients would otherwise wait for a room
                    // that no longer answers.
                    self.instance.audience().dismiss();
                    tokio::time::sleep(retry_after.min(MAX_LAST_RETRY)).await;
                }
                Err(lost) => {
                    end = lost;
                    break;
                }
            }
        }
        // The runner is dropped here, and its `Drop` reports this cause and releases the room.
        self.phase = RunnerPhase::Loaded(end);
    }

    /// The first step of `finish`: cancels the room's tasks, and misses `next` and all waiting requests.
    fn stop_serving(&mut self, end: RoomEnd, next: Option<Work>) {
        // A callback that was cancelled may have changed the room.
        self.note_change();

        // Dropping the agenda cancels the room's tasks.
        let audience = self.instance.audience();
        if end == RoomEnd::Drain && audience.has_tasks() {
            let room = self.slot.kind.type_name;
            let topic = self.slot.topic.as_str();
            let text = "the drain cannot wait longer for the tasks of a room; they are cancelled";
            report!(self.node.summary, TasksCancelled, warn, room, topic, "{text}");
        }
        audience.agenda = None;

        // The members must get `phx_close` before their waiting calls are refused. A refused call would end the channel
        // with `phx_error`, and the client would join again.
        if end == RoomEnd::Finished {
            audience.end_members(Some(Dismissal::Normal));
        }
        for request in next.and_then(Work::into_request).into_iter().chain(self.slot.end()) {
            request.miss(None);
        }

        if end == RoomEnd::Hung {
            let room = self.slot.kind.type_name;
            let topic = self.slot.topic.as_str();
            let text =
                "a callback of a room has not returned in time, and is cancelled; the room is saved and loaded again";
            report!(self.node.summary, Hung, error, room, topic, "{text}");
        }
        if end == RoomEnd::Lost {
            self.instance.audience().dismiss();
        }
    }

    fn report(&self, end: RoomEnd) {
        let summary = &self.node.summary;
        let room = self.slot.kind.type_name;
        let topic = self.slot.topic.as_str();
        let cause = match end {
            RoomEnd::Idle => "idle",
            RoomEnd::Finished => "ended",
            RoomEnd::Drain => "drain",
            RoomEnd::Panic | RoomEnd::TaskPanic => "panic",
            RoomEnd::Hung => "hung",
            RoomEnd::Lost => "lost",
            RoomEnd::Cancelled => "cancelled",
        };
        metrics::count("wingbeat_rooms_ends_total", "cause", cause);
        metrics::add_loaded(-1);
        match end {
            RoomEnd::Panic => {
                let text = "a room panicked; it is loaded again, without its unsaved changes";
                report!(summary, Panicked, error, room, topic, "{text}");
            }
            _ if self.schedule.is_changed() => {
                let text = "a room ends without a save; its last changes are lost";
                report!(summary, ChangesLost, error, room, topic, cause, "{text}");
            }
            RoomEnd::TaskPanic => {
                let text = "a task of a room panicked; the room is saved and loaded again";
                report!(summary, Panicked, error, room, topic, "{text}");
            }
            RoomEnd::Lost => {
                let text = "this node has lost the lease for a room; its members join again";
                report!(summary, Lost, warn, room, topic, "{text}");
            }
            _ => report!(summary, Unloaded, info, room, topic, cause, "a room is saved and unloaded"),
        }
    }
}

impl Drop for Runner {
    fn drop(&mut self) {
        self.cancel_alarm();
        // The end of a drain cancels the runner in the middle of a callback. Record the callback's changes, so that
        // their loss is logged.
        self.note_change();
        self.instance.audience().agenda = None;
        // Drop the application's room before the node removes its `RoomSlot`, which allows the topic to be loaded
        // again. The room may hold a file that the next load needs.
        if catch_unwind(AssertUnwindSafe(|| self.instance.unload())).is_err() {
            tracing::error!(room = self.slot.kind.type_name, "a Drop panicked");
        }
        self.send_unsaved(Some(ServerRefusal::NoAnswer));
        self.instance.audience().dismiss();
        if let RunnerPhase::Loaded(end) = self.phase {
            self.report(end);
        }
        if self.phase != RunnerPhase::Acquiring {
            self.slot.kind.rooms.fetch_sub(1, Ordering::Relaxed);
        }
        if let Some(tenure) = &self.tenure {
            self.node.release(&self.slot, tenure, &self.guard);
        }
        self.node.remove(&self.slot);
        for request in self.slot.end() {
            request.miss(None);
        }
    }
}
