//! The recent removals of all nodes, and whom to ask for those that this node lacks. This file does no IO.
//!
//! A *removal* is a logout or a kick. A *run* is one process of a node, from its start to its end. Each run numbers its
//! removals, so a missing number shows that this node has missed one.

use std::collections::BTreeMap;

use wingbeat_transport::hooks::{QueueAccount, ServerMemory};

use super::cut::{BrokerCutoff, MARGIN, MAX_CUT};
use super::message::{CatchUpMessage, NodeRunId, Offer, RemovalId, RemovalRecord};
use super::series::{DatedNumber, RemovalSeries, Time};
use crate::access::Removal;

/// How long removals are kept.
const KEEP_FOR: Time = MAX_CUT + MARGIN;

/// How long the node remembers the removal numbers of another node process after the last message about that process. A
/// process that has not shut down is remembered for longer: it may return, and its old removals would then look as if
/// they were missed.
const KEEP_ENDED_RUNS_FOR: Time = 2 * KEEP_FOR;
const KEEP_SILENT_RUNS_FOR: Time = 24 * 3_600_000;

/// The most node processes that are remembered, and the most requests of other nodes that wait for their answer.
const MAX_RUNS: usize = 16_384;

/// How many seconds a connected node waits for missing removals. The other nodes announce their removals every 10 s,
/// so this allows for three announcements.
const PATIENCE: u32 = 35;

/// After this many seconds without an answer, a node requests its missing removals again.
const ASK_EVERY: u32 = 3;

/// For how many seconds a node counts as starting. A starting node does not count the removals that it lacks as missed:
/// it has subscribed at the broker before it served clients, so these removals are older than its clients. A lost
/// connection ends this time early. The ages of the removals would show the same, but only after the node has fetched
/// them all.
const STARTING_FOR: u32 = 3;

/// Another node process counts as alive for this many seconds after its last `Status` message.
const ALIVE_FOR: u32 = crate::times::REMOVALS_GONE_AFTER.as_secs() as u32;

/// Why a node may have missed logouts or kicks that it can no longer fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum MissCause {
    #[error("it was cut off from the broker for more than 5 minutes")]
    LongCut,
    #[error("no other node has them any more")]
    Forgotten,
    #[error("it was cut off from the broker, and none of the nodes that it knew before has answered for 5 minutes")]
    NoWitness,
}

/// The removals of one node process, and the state of fetching those that this node lacks.
#[derive(Debug, Default)]
struct RunRemovals {
    series: RemovalSeries,
    has_ended: bool,
    /// When the process itself announced that it shuts down.
    ended_at: Option<Time>,
    mentioned_at: Time,
    /// For how many more seconds the process counts as alive.
    alive_for: u32,
    /// The name of the node that has last offered removals of this process that this node lacks.
    offered_by: Option<String>,
    /// Whether this node has requested the missing removals, and waits for the answer.
    has_asked: bool,
    /// For how many seconds this node has lacked removals of the process without receiving the next one.
    waited: u32,
}

/// The recent logouts and kicks of all nodes, and the state of fetching those that this node has missed.
#[derive(Debug, Default)]
pub(crate) struct Journal {
    own: NodeRunId,
    /// The removals of each node process, including this one.
    sources: BTreeMap<NodeRunId, RunRemovals>,
    account: QueueAccount,
    /// Beyond this size, the oldest removals are forgotten. The size does not depend on the other queues, because a node
    /// that cannot fetch a removal logs all its users out.
    max_bytes: usize,
    is_status_due: bool,
    /// How many removals this node had made when it last sent a `Status` message to the other nodes.
    announced: u64,
    /// The unanswered requests of other nodes. Each key is the requesting node and a node process, and the value is the
    /// number after which that node wants the removals of the process.
    questions: BTreeMap<(String, NodeRunId), u64>,
    /// Follows the times in which this node is cut off from the broker.
    cut: BrokerCutoff,
    /// For how many more seconds the node counts as starting; see [`STARTING_FOR`].
    starting_for: u32,
    /// Set if this node may have missed removals for good, until `take_miss` reports that.
    miss: Option<MissCause>,
    /// All clients of this node have logged in after this time, or are about to be closed.
    logins_since: Time,
}

impl Journal {
    pub(crate) fn new(own: NodeRunId, memory: &ServerMemory) -> Self {
        let sources = BTreeMap::from([(own, RunRemovals::default())]);
        Self {
            own,
            sources,
            account: memory.queue(),
            max_bytes: memory.history_bytes(),
            starting_for: STARTING_FOR,
            ..Self::default()
        }
    }

    /// The id in the cluster for the next removal that this node makes.
    pub(crate) fn next_label(&self) -> RemovalId {
        RemovalId { run: self.own, number: self.made().saturating_add(1) }
    }

    /// Records a removal that was made just now, by this node or by another. Returns whether it is new.
    pub(crate) fn add(&mut self, RemovalId { run, number }: RemovalId, removal: &Removal, now: Time) -> bool {
        self.add_dated(run, DatedNumber { number, time: now }, removal, now)
    }

    /// Handles a message from `node`. Returns the logouts and kicks in it that this node had missed, and must carry
    /// out.
    pub(crate) fn handle_message(&mut self, node: &str, message: CatchUpMessage, now: Time) -> Vec<Removal> {
        match message {
            CatchUpMessage::Status { from, offers } => self.handle_status(node, from, offers, now),
            CatchUpMessage::Ask { run, after } if self.questions.len() < MAX_RUNS => {
                self.questions.insert((node.to_owned(), run), after);
            }
            CatchUpMessage::Ask { .. } => {}
            CatchUpMessage::Answer { run, forgotten, records } => {
                let forgotten = DatedNumber::of(forgotten, now);
                if self.sources.get(&run).is_some_and(|source| source.series.complete.number < forgotten.number) {
                    self.forget(run, forgotten);
                }
                return records.into_iter().filter_map(|record| self.add_record(run, record, now)).collect();
            }
            CatchUpMessage::Copy { run, record } => return Vec::from_iter(self.add_record(run, record, now)),
        }
        Vec::new()
    }

    pub(crate) fn handle_disconnected(&mut self, now: Time) {
        let alive = self.sources.iter().filter(|(_, source)| source.alive_for > 0 && !source.has_ended);
        self.cut.handle_disconnected(alive.map(|(run, _)| *run), now);
        self.starting_for = 0;
    }

    pub(crate) fn handle_connected(&mut self, now: Time) {
        for source in self.sources.values_mut() {
            source.has_asked = false;
        }
        if self.cut.handle_connected(now) {
            self.miss = Some(MissCause::LongCut);
        }
    }

    /// Records that this process was paused from `begin` until `now`, for example because its machine was frozen.
    pub(crate) fn handle_pause(&mut self, begin: Time, now: Time) {
        self.starting_for = 0;
        if self.cut.handle_pause(begin, now) {
            self.miss = Some(MissCause::LongCut);
        }
    }

    /// Call this once a second.
    pub(crate) fn handle_tick(&mut self, now: Time) {
        // Send a `Status` message, which lists this node's removals, soon after each new one. A node that has lost the
        // envelope of the newest removal learns of it only from that message.
        self.is_status_due |= self.announced != self.made();
        if self.starting_for > 0 {
            self.starting_for -= 1;
            for source in self.sources.values_mut() {
                source.series.excuse_lacking();
            }
        }
        for run in Vec::from_iter(self.sources.keys().copied()) {
            self.forget_expired(run, now);
            if self.cut.is_connected()
                && let Some(given_up) = self.sources.get_mut(&run).and_then(RunRemovals::handle_tick)
            {
                self.forget(run, given_up);
            }
        }
        self.sources.retain(|run, source| *run == self.own || source.is_needed(now));
        if self.cut.handle_tick(now) {
            self.miss = Some(MissCause::NoWitness);
        }
    }

    /// Forgets the removals of the process `run` that are older than `KEEP_FOR`.
    fn forget_expired(&mut self, run: NodeRunId, now: Time) {
        // Keep this node's own removals during an outage and shortly after it. It may be the only node with the
        // removals that it accepted just before it noticed the outage.
        if run == self.own && !self.cut.is_over(now) {
            return;
        }
        while let Some(oldest) = self.sources[&run].series.oldest()
            && now - oldest.time > KEEP_FOR
        {
            self.forget(run, oldest);
        }
    }

    /// Makes the next [`take_messages`](Self::take_messages) include a `Status` message, which lists the removals that
    /// this node has. With `is_last`, the message also says that this node shuts down.
    pub(crate) fn announce(&mut self, is_last: bool) {
        self.is_status_due = true;
        self.sources.entry(self.own).or_default().has_ended |= is_last;
    }

    /// Returns the messages to send, each with the name of the receiving node, or `None` for all nodes. The removals in
    /// one answer take up to `max_bytes`.
    pub(crate) fn take_messages(&mut self, max_bytes: usize, now: Time) -> Vec<(Option<String>, CatchUpMessage)> {
        let mut messages = Vec::new();
        if std::mem::take(&mut self.is_status_due) {
            self.announced = self.made();
            messages.push((None, CatchUpMessage::Status { from: self.own, offers: self.offers(now) }));
        }
        for ((node, run), after) in std::mem::take(&mut self.questions) {
            if let Some(source) = self.sources.get(&run) {
                messages.push((Some(node), source.answer(run, after, max_bytes, now)));
            }
        }
        for (&run, source) in &mut self.sources {
            if source.must_ask() {
                source.has_asked = true;
                let question = CatchUpMessage::Ask { run, after: source.series.complete.number };
                messages.push((source.offered_by.clone(), question));
            }
        }
        messages
    }

    /// Returns the cause if the node may have missed removals. The caller must then make its users log in again.
    pub(crate) fn take_miss(&mut self, now: Time) -> Option<MissCause> {
        let cause = self.miss.take()?;
        self.logins_since = now;
        Some(cause)
    }

    /// How many removals this node has made.
    fn made(&self) -> u64 {
        self.sources[&self.own].series.newest.number
    }

    /// The removals that this node can supply, for each node process. Leaves out other processes without recent
    /// removals, or nodes would remind each other of these processes for ever.
    fn offers(&self, now: Time) -> Vec<Offer> {
        let offered = self.sources.iter().filter(|(run, source)| **run == self.own || source.has_recent_news(now));
        offered.map(|(&run, source)| source.offer(run, now)).collect()
    }

    fn handle_status(&mut self, node: &str, from: NodeRunId, offers: Vec<Offer>, now: Time) {
        for Offer { run, up_to, has_ended } in offers {
            // Ignore what the sender says about this node's own removals. The sender can have the newest one a moment
            // before this node has recorded it.
            let is_own = run == self.own;
            let Some(source) = self.mention(run, now) else { continue };
            if is_own {
                continue;
            }

            let up_to = DatedNumber::of(up_to, now);
            source.series.hear_of(up_to);
            if run == from {
                source.alive_for = ALIVE_FOR;
            }
            if up_to.number > source.series.complete.number {
                source.offered_by = Some(node.to_owned());
            }
            if has_ended {
                source.has_ended = true;
                if run == from && source.ended_at.is_none() {
                    source.ended_at = Some(now);
                }
                self.cut.handle_ended(run);
            }
        }
        self.cut.handle_status(from);
    }

    /// Records that a message has mentioned the node process `run`, and returns its state. `None` if there is no space
    /// for another process.
    fn mention(&mut self, run: NodeRunId, now: Time) -> Option<&mut RunRemovals> {
        if self.sources.len() >= MAX_RUNS && !self.sources.contains_key(&run) {
            self.miss = Some(MissCause::Forgotten);
            return None;
        }
        let source = self.sources.entry(run).or_default();
        source.mentioned_at = now;
        Some(source)
    }

    /// Records a removal of the node process `run` that another node has sent. Returns it if it is new, and may concern
    /// a client of this node.
    fn add_record(&mut self, run: NodeRunId, record: RemovalRecord, now: Time) -> Option<Removal> {
        let at = DatedNumber::of(record.at, now);
        let removal = record.into_removal();
        let is_new = self.add_dated(run, at, &removal, now);
        let is_after_start = at.time >= 0;
        if is_new && is_after_start { Some(removal) } else { None }
    }

    /// Stores a removal, and returns whether it is new. One that cannot be stored counts as new. Forgets the oldest
    /// removals of all processes while the journal exceeds its memory limit.
    fn add_dated(&mut self, run: NodeRunId, at: DatedNumber, removal: &Removal, now: Time) -> bool {
        self.mention(run, now);
        let is_new = self.change(run, |series| series.add(at, removal)).unwrap_or(true);
        let oldest_of = |(run, source): (&NodeRunId, &RunRemovals)| Some((*run, source.series.oldest()?));
        while self.account.bytes() > self.max_bytes
            && let Some((run, oldest)) = self.sources.iter().filter_map(oldest_of).min_by_key(|(_, at)| at.time)
        {
            self.forget(run, oldest);
        }
        is_new
    }

    fn forget(&mut self, run: NodeRunId, last: DatedNumber) {
        let has_missed = self.change(run, |series| series.forget(last)) == Some(true);
        if has_missed && last.time >= self.logins_since {
            self.miss = Some(MissCause::Forgotten);
        }
    }

    /// Runs `change` on the removals of the process `run`; `None` if that is unknown. Also updates the count of memory,
    /// and restarts the wait for missing removals if `change` has made progress.
    fn change<R>(&mut self, run: NodeRunId, change: impl FnOnce(&mut RemovalSeries) -> R) -> Option<R> {
        let RunRemovals { series, has_asked, waited, .. } = self.sources.get_mut(&run)?;
        let bytes = series.bytes;
        let complete = series.complete.number;
        let result = change(series);
        self.account.set(self.account.bytes() + series.bytes - bytes);
        if series.complete.number > complete {
            *has_asked = false;
            *waited = 0;
        }
        Some(result)
    }
}

impl RunRemovals {
    /// Whether this node lacks removals, knows a node that has them, and has not asked for them yet.
    fn must_ask(&self) -> bool {
        self.series.lacks_some() && self.offered_by.is_some() && !self.has_asked
    }

    /// The answer to a request for the removals after the number `after`. It has as many as fit into `max_bytes`, but
    /// the first one may have any size.
    fn answer(&self, run: NodeRunId, after: u64, max_bytes: usize, now: Time) -> CatchUpMessage {
        let mut bytes = 0;
        let fits = |record: &RemovalRecord| {
            let is_first = bytes == 0;
            bytes += serde_json::to_vec(record).map_or(0, |json| json.len()) + 1;
            is_first || bytes <= max_bytes
        };
        let records = self.series.records(after, now).take_while(fits).collect();
        CatchUpMessage::Answer { run, forgotten: self.series.forgotten.to_aged(now), records }
    }

    /// Whether the latest news of the process is recent: its shutdown, or else its last removal that this node can
    /// supply.
    fn has_recent_news(&self, now: Time) -> bool {
        let news_at = match self.ended_at {
            Some(ended_at) => ended_at,
            None if self.series.complete.number > 0 => self.series.complete.time,
            None => return false,
        };
        now - news_at <= KEEP_FOR
    }

    /// Says which removals of the process this node can supply. It reports the end of the process only if it has all.
    fn offer(&self, run: NodeRunId, now: Time) -> Offer {
        let has_ended = self.has_ended && !self.series.lacks_some();
        Offer { run, up_to: self.series.complete.to_aged(now), has_ended }
    }

    fn is_needed(&self, now: Time) -> bool {
        let may_return = !self.has_ended && self.series.newest.number > 0;
        let keep_for = if may_return { KEEP_SILENT_RUNS_FOR } else { KEEP_ENDED_RUNS_FOR };
        now - self.mentioned_at <= keep_for
    }

    /// Call this once a second. If this node gives up waiting for the removals of the process that it lacks, returns
    /// the number of the newest one, up to which the caller must forget them.
    fn handle_tick(&mut self) -> Option<DatedNumber> {
        self.alive_for = self.alive_for.saturating_sub(1);
        self.waited = if self.series.lacks_some() { self.waited + 1 } else { 0 };
        // Repeat a request only every few seconds. On a slow link, the answer may still be on its way, and duplicate
        // answers would delay the next answer.
        if self.waited.is_multiple_of(ASK_EVERY) {
            self.has_asked = false;
        }
        (self.waited > PATIENCE).then_some(self.series.newest)
    }
}
