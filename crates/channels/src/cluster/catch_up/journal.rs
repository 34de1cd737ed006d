//! The recent removals of all nodes, and whom to ask for those that this node lacks. This file does no IO.

use std::collections::BTreeMap;

use super::message::{Label, Message, Offer, Record, Run};
use super::series::{Dated, Series, Time};
use crate::worker::Removal;

/// The longest cut from the broker after which a node catches up.
const MAX_CUT: Time = 5 * 60_000;

/// How long removals are kept. The extra minute lets a node notice its cut, and fetch them afterwards.
const KEEP_FOR: Time = MAX_CUT + 60_000;

/// How long the numbers of a run are kept after the last message about it.
const KEEP_RUNS_FOR: Time = 60 * 60_000;

/// The memory for removals, in bytes. Beyond it, the oldest ones are forgotten.
pub(super) const MAX_BYTES: usize = 128 << 20;

/// The number of runs that are remembered, and of questions that wait for their answer.
const MAX_RUNS: usize = 16_384;

/// How many ticks a connected node waits for missing removals, or for a witness. The other nodes send a status every 10 s,
/// and may notice a failure of the broker 30 s later than this one.
pub(super) const PATIENCE: u32 = 35;

/// A run counts as alive for this many ticks after its last status.
const ALIVE_FOR: u32 = 45;

/// Why a node cannot know whom it should have removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Miss {
    #[error("it was cut off from the broker for more than 5 minutes")]
    LongCut,
    #[error("no other node has them any more")]
    Forgotten,
    #[error("it was cut off from the broker, and none of the nodes that it knew before has answered since")]
    NoWitness,
}

/// One run of a node.
#[derive(Debug, Default)]
struct Source {
    series: Series,
    has_ended: bool,
    /// When the run itself has said that it ends.
    ended_at: Option<Time>,
    mentioned_at: Time,
    /// For how many more ticks the run counts as alive.
    alive_for: u32,
    /// The node that has last offered removals that this one lacks.
    offered_by: Option<String>,
    /// A question for them is on its way.
    has_asked: bool,
    /// The ticks for which removals are lacking without any progress.
    waited: u32,
}

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Journal {
    own: Run,
    sources: BTreeMap<Run, Source>,
    bytes: usize,
    is_status_due: bool,
    /// The number of this node's removals at its last status.
    announced: u64,
    /// The questions of other nodes: the number after which each wants the removals of a run.
    questions: BTreeMap<(String, Run), u64>,
    cut_since: Option<Time>,
    /// The runs that were alive when a cut began, until one of them is heard again. If all of them have crashed during the
    /// cut, their last removals are unknown to any node.
    witnesses: Vec<Run>,
    waited_for_witness: u32,
    miss: Option<Miss>,
    /// All clients of this node have logged in after this time, or are about to be closed.
    logins_since: Time,
}

impl Journal {
    pub(super) fn new(own: Run) -> Self {
        Self {
            own,
            sources: BTreeMap::from([(own, Source::default())]),
            bytes: 0,
            is_status_due: false,
            announced: 0,
            questions: BTreeMap::new(),
            cut_since: None,
            witnesses: Vec::new(),
            waited_for_witness: 0,
            miss: None,
            logins_since: 0,
        }
    }

    /// The label for the next removal that this node makes.
    pub(super) fn next_label(&self) -> Label {
        Label { run: self.own, number: self.made().saturating_add(1) }
    }

    /// Takes a removal that was made just now, by this node or by another. Returns whether it is new.
    pub(super) fn add(&mut self, Label { run, number }: Label, removal: &Removal, now: Time) -> bool {
        self.add_dated(run, Dated { number, time: now }, removal, now)
    }

    /// Returns the removals that this node must carry out.
    pub(super) fn handle_message(&mut self, node: &str, message: Message, now: Time) -> Vec<Removal> {
        match message {
            Message::Status { from, offers } => self.handle_status(node, from, offers, now),
            Message::Ask { run, after } if self.questions.len() < MAX_RUNS => {
                self.questions.insert((node.to_owned(), run), after);
            }
            Message::Ask { .. } => {}
            Message::Answer { run, forgotten, records } => {
                let forgotten = Dated::of(forgotten, now);
                if self.sources.get(&run).is_some_and(|source| source.series.complete.number < forgotten.number) {
                    self.forget(run, forgotten);
                }
                return records.into_iter().filter_map(|record| self.add_record(run, record, now)).collect();
            }
            Message::Copy { run, record } => return Vec::from_iter(self.add_record(run, record, now)),
        }
        Vec::new()
    }

    pub(super) fn handle_disconnected(&mut self, now: Time) {
        if self.cut_since.is_none() && self.witnesses.is_empty() {
            let alive = self.sources.iter().filter(|(_, source)| source.alive_for > 0 && !source.has_ended);
            self.witnesses = alive.map(|(run, _)| *run).collect();
        }
        self.cut_since.get_or_insert(now);
        self.waited_for_witness = 0;
    }

    pub(super) fn handle_connected(&mut self, now: Time) {
        if self.cut_since.take().is_some_and(|since| now - since > MAX_CUT) {
            self.miss = Some(Miss::LongCut);
            self.witnesses.clear();
        }
    }

    /// Call this once a second.
    pub(super) fn handle_tick(&mut self, now: Time) {
        // A node that has lost the envelope of this node's newest removal learns of it only from a status.
        self.is_status_due |= self.announced != self.made();
        for run in Vec::from_iter(self.sources.keys().copied()) {
            while let Some(old) = self.sources[&run].series.oldest().filter(|oldest| now - oldest.time > KEEP_FOR) {
                self.forget(run, old);
            }
            if self.cut_since.is_none()
                && let Some(given_up) = self.sources.get_mut(&run).and_then(Source::handle_tick)
            {
                self.forget(run, given_up);
            }
        }
        self.sources.retain(|run, source| *run == self.own || now - source.mentioned_at <= KEEP_RUNS_FOR);
        if self.cut_since.is_none() && !self.witnesses.is_empty() {
            self.waited_for_witness += 1;
            if self.waited_for_witness > PATIENCE {
                self.miss = Some(Miss::NoWitness);
                self.witnesses.clear();
            }
        }
    }

    /// Sends a status with the next messages. With `is_last`, it says that this node shuts down.
    pub(super) fn announce(&mut self, is_last: bool) {
        self.is_status_due = true;
        self.sources.entry(self.own).or_default().has_ended |= is_last;
    }

    /// Returns each message with its receiver, or `None` for all nodes. The records of an answer take up to `max_bytes`.
    pub(super) fn take_messages(&mut self, max_bytes: usize, now: Time) -> Vec<(Option<String>, Message)> {
        let mut messages = Vec::new();
        if std::mem::take(&mut self.is_status_due) {
            self.announced = self.made();
            messages.push((None, Message::Status { from: self.own, offers: self.offers(now) }));
        }
        for ((node, run), after) in std::mem::take(&mut self.questions) {
            let Some(Source { series, .. }) = self.sources.get(&run) else { continue };
            let mut bytes = 0;
            let fits = |record: &Record| {
                let is_first = bytes == 0;
                bytes += serde_json::to_vec(record).map_or(0, |json| json.len()) + 1;
                is_first || bytes <= max_bytes
            };
            let records = series.records(after, now).take_while(fits).collect();
            messages.push((Some(node), Message::Answer { run, forgotten: series.forgotten.to_aged(now), records }));
        }
        for (&run, source) in &mut self.sources {
            if source.series.lacks_some() && source.offered_by.is_some() && !source.has_asked {
                source.has_asked = true;
                messages.push((source.offered_by.clone(), Message::Ask { run, after: source.series.complete.number }));
            }
        }
        messages
    }

    /// If this returns a cause, the caller must make all clients log in again.
    pub(super) fn take_miss(&mut self, now: Time) -> Option<Miss> {
        self.miss.take().inspect(|_| self.logins_since = now)
    }

    fn made(&self) -> u64 {
        self.sources[&self.own].series.newest.number
    }

    /// Leaves out other runs that have nothing recent. Nodes would otherwise remind each other of them for ever.
    fn offers(&self, now: Time) -> Vec<Offer> {
        let offer = |(&run, Source { series, has_ended, ended_at, .. }): (&Run, &Source)| {
            let news_at = ended_at.or((series.complete.number > 0).then_some(series.complete.time));
            let is_recent = run == self.own || news_at.is_some_and(|at| now - at <= KEEP_FOR);
            let has_ended = *has_ended && !series.lacks_some();
            is_recent.then(|| Offer { run, up_to: series.complete.to_aged(now), has_ended })
        };
        self.sources.iter().filter_map(offer).collect()
    }

    fn handle_status(&mut self, node: &str, from: Run, offers: Vec<Offer>, now: Time) {
        for Offer { run, up_to, has_ended } in offers {
            let Some(source) = self.mention(run, now) else { continue };
            let up_to = Dated::of(up_to, now);
            source.series.hear_of(up_to);
            source.alive_for = if run == from { ALIVE_FOR } else { source.alive_for };
            if up_to.number > source.series.complete.number {
                source.offered_by = Some(node.to_owned());
            }
            if has_ended {
                source.has_ended = true;
                source.ended_at = source.ended_at.or((run == from).then_some(now));
                self.witnesses.retain(|witness| *witness != run);
            }
        }
        if self.cut_since.is_none() && self.witnesses.contains(&from) {
            self.witnesses.clear();
        }
    }

    /// Returns `None` if there is no space for another run.
    fn mention(&mut self, run: Run, now: Time) -> Option<&mut Source> {
        if self.sources.len() >= MAX_RUNS && !self.sources.contains_key(&run) {
            self.miss = Some(Miss::Forgotten);
            return None;
        }
        let source = self.sources.entry(run).or_default();
        source.mentioned_at = now;
        Some(source)
    }

    /// Returns the removal if it is new, and may concern a client of this node.
    fn add_record(&mut self, run: Run, record: Record, now: Time) -> Option<Removal> {
        let (at, removal) = (Dated::of(record.at, now), record.into_removal());
        (self.add_dated(run, at, &removal, now) && at.time >= 0).then_some(removal)
    }

    fn add_dated(&mut self, run: Run, at: Dated, removal: &Removal, now: Time) -> bool {
        self.mention(run, now);
        let is_new = self.change(run, |series| series.add(at, removal)).unwrap_or(true);
        let oldest_of = |(run, source): (&Run, &Source)| Some((*run, source.series.oldest()?));
        while self.bytes > MAX_BYTES
            && let Some((run, oldest)) = self.sources.iter().filter_map(oldest_of).min_by_key(|(_, it)| it.time)
        {
            self.forget(run, oldest);
        }
        is_new
    }

    fn forget(&mut self, run: Run, last: Dated) {
        if self.change(run, |series| series.forget(last)) == Some(true) && last.time >= self.logins_since {
            self.miss = Some(Miss::Forgotten);
        }
    }

    fn change<R>(&mut self, run: Run, change: impl FnOnce(&mut Series) -> R) -> Option<R> {
        let Source { series, has_asked, waited, .. } = self.sources.get_mut(&run)?;
        let (bytes, complete) = (series.bytes, series.complete.number);
        let result = change(series);
        self.bytes = self.bytes + series.bytes - bytes;
        if series.complete.number > complete {
            (*has_asked, *waited) = (false, 0);
        }
        Some(result)
    }
}

impl Source {
    /// Returns the newest removal if the node gives up waiting for those that it lacks.
    fn handle_tick(&mut self) -> Option<Dated> {
        self.alive_for = self.alive_for.saturating_sub(1);
        self.has_asked = false;
        self.waited = if self.series.lacks_some() { self.waited + 1 } else { 0 };
        (self.waited > PATIENCE).then_some(self.series.newest)
    }
}
