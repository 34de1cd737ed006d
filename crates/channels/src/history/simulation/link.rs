//! Carries out the steps of a [`LogNode`] on the simulated broker, as `cluster/driver` does on a real one. It decides
//! nothing, except where the schedule has a [`HistoryFault`].

use super::node::{REVOKE_FOR, SentMessage};
use super::*;
use crate::access::Revocations;
use crate::history::shared_log::copies::{RevocationCopies, RevocationSource};

/// How long a read waits for an entry.
const READ_TIMEOUT: Duration = Duration::from_secs(3);

/// The time that the standalone server has for a stop.
const STOP_WITHIN: Duration = Duration::from_secs(3);

/// The state of a node's connection to the broker.
#[derive(Default)]
pub(super) struct BrokerLink {
    session: ReadSession,
    /// The read that waits for an entry, and when it began.
    pub(super) waiting: Option<(ReadStep, Instant)>,
    /// Whether the current or the next read fails.
    is_interrupted: bool,
}

/// The cluster as one node sees it at one moment.
pub(super) struct SimulatedCluster<'a> {
    world: &'a HistoryWorld,
    answered_at: Instant,
    others_share_bytes: usize,
    max_envelope_bytes: usize,
    is_connected: bool,
}

impl ClusterView for SimulatedCluster<'_> {
    fn have_nodes_answered(&self) -> bool {
        self.answered_at <= self.world.now
    }

    fn node_count(&self) -> usize {
        self.world.running().count()
    }

    fn others_share_bytes(&self) -> usize {
        self.others_share_bytes
    }

    fn others_histories(&self) -> Vec<HistorySummary> {
        self.world.running().flatten().cloned().collect()
    }

    fn max_envelope_bytes(&self) -> usize {
        self.max_envelope_bytes
    }

    fn is_connected(&self) -> bool {
        self.is_connected
    }
}

impl HistoryNode {
    pub(super) fn cluster<'a>(&self, broker: &HistoryBroker, world: &'a HistoryWorld) -> SimulatedCluster<'a> {
        SimulatedCluster {
            world,
            answered_at: self.answered_at,
            others_share_bytes: self.others_share_bytes,
            max_envelope_bytes: self.max_entry_bytes,
            is_connected: broker.bounds().is_some(),
        }
    }

    /// Takes one step of each loop. Returns `false` if all wait.
    pub(super) fn work(&mut self, broker: Option<&mut HistoryBroker>, world: &mut HistoryWorld) -> bool {
        match broker {
            Some(broker) => self.send(broker, world) | self.read(broker, world) | self.maintain(broker, world),
            None => self.report_alone(world),
        }
    }

    /// Shuts down in order, within [`STOP_WITHIN`].
    pub(super) fn stop(mut self, broker: &mut HistoryBroker, world: &mut HistoryWorld) -> Option<StopWarning> {
        self.stop_within(STOP_WITHIN, broker, world)
    }

    pub(super) fn stop_within(
        &mut self,
        limit: Duration,
        broker: &mut HistoryBroker,
        world: &mut HistoryWorld,
    ) -> Option<StopWarning> {
        let begun = world.now;
        if begun < self.answered_at {
            // The task that waits for the other nodes has ended with the workers.
            self.answered_at = begun + 2 * limit;
        }
        if !world.has(HistoryFault::TrustsBounds) {
            self.log.begin_stop();
        }
        while world.now < begun + limit && self.log.outbox().lock().poll_flush(begun, world.now) == FlushStep::Wait {
            self.take_any_step(broker, world);
        }
        self.log.handle_flushed(world.now);
        while world.now < begun + limit && !self.log.may_stop(&self.cluster(broker, world), world.moment()) {
            self.take_any_step(broker, world);
        }
        self.log.stop_warning()
    }

    /// Takes one step of a random loop, or lets time pass if that loop waits.
    pub(super) fn take_any_step(&mut self, broker: &mut HistoryBroker, world: &mut HistoryWorld) {
        let works = match world.random.index(3) {
            0 => self.send(broker, world),
            1 => self.read(broker, world),
            _ => self.maintain(broker, world),
        };
        if !works {
            world.now += Duration::from_millis(10);
        }
    }

    /// The link to the broker stalls, so the next append times out. The broker may get it nevertheless.
    pub(super) fn time_out(&mut self, broker: &mut HistoryBroker, world: &mut HistoryWorld) {
        if let AppendStep::Append { entries, .. } = self.poll_append(broker, world) {
            if world.random.chance(20) {
                broker.append_many(&entries, self.log.limits(), world);
            }
            self.log.handle_append(AppendAnswer::Failed, world.now);
        }
    }

    /// The connection breaks, so the node's pending read fails.
    pub(super) fn fail_read(&mut self, broker: &HistoryBroker, world: &HistoryWorld) {
        self.answer_read(&ReadAnswer::Failed, broker, world);
    }

    pub(super) fn send(&mut self, broker: &mut HistoryBroker, world: &mut HistoryWorld) -> bool {
        let entries = match self.poll_append(broker, world) {
            AppendStep::Append { entries, .. } => entries,
            AppendStep::GiveUp(messages) => {
                self.note_given_up(messages);
                return true;
            }
            AppendStep::Wait(_) => return false,
        };
        if broker.is_full_for(&entries[0]) {
            self.log.handle_append(AppendAnswer::Full, world.now);
        } else if let Some(are_new) = broker.append_many(&entries, self.log.limits(), world) {
            self.confirm(are_new, world);
        } else {
            self.log.handle_append(AppendAnswer::Failed, world.now);
        }
        true
    }

    pub(super) fn poll_append(&mut self, broker: &HistoryBroker, world: &mut HistoryWorld) -> AppendStep<SentMessage> {
        let mut random = SeededRandom::new(world.random.next_u64());
        self.log.poll_append(&self.cluster(broker, world), world.moment(), || random.next_u64())
    }

    fn confirm(&mut self, mut are_new: Vec<bool>, world: &mut HistoryWorld) {
        if world.has(HistoryFault::ExpectsDuplicates) {
            are_new.fill(true);
        }
        for sent in self.log.handle_append(AppendAnswer::Confirmed { are_new: &are_new }, world.now) {
            match sent {
                SentMessage::Number(number) if self.log.readiness().has_read_old() => self.confirmed.push(number),
                SentMessage::Revocation(key, revocation) => {
                    self.feed.add_revocation(&key, revocation, RevocationSource::Confirmation, world.moment());
                    world.revoked.push((key.user.clone(), revocation));
                    self.logouts.get_mut().push(key.user);
                }
                SentMessage::Number(_) | SentMessage::Unchecked => {}
            }
        }
    }

    fn maintain(&mut self, broker: &mut HistoryBroker, world: &HistoryWorld) -> bool {
        let answer = match (self.log.poll_upkeep(&self.cluster(broker, world), world.moment()), broker.bounds()) {
            (UpkeepStep::Wait(_), _) => return false,
            (UpkeepStep::Interrupt, _) => {
                self.link.is_interrupted = true;
                return true;
            }
            (_, None) => UpkeepAnswer::Failed,
            (UpkeepStep::Capacity, _) => UpkeepAnswer::Capacity(broker.capacity),
            (UpkeepStep::Bounds, Some(bounds)) => UpkeepAnswer::Bounds(bounds),
            (UpkeepStep::Trim { first }, _) => {
                broker.trim(first + u64::from(world.has(HistoryFault::TrimsTooFar)));
                UpkeepAnswer::Trimmed { first }
            }
        };
        self.log.handle_upkeep(answer, world.moment());
        true
    }

    pub(super) fn read(&mut self, broker: &HistoryBroker, world: &mut HistoryWorld) -> bool {
        let (step, since) = self.link.waiting.unwrap_or_else(|| (self.poll_read(broker, world), world.now));
        let may_wait = world.now < since + READ_TIMEOUT || world.has(HistoryFault::ReadsForEver);
        let answer = match step {
            ReadStep::Wait(_) => return false,
            ReadStep::Fill | ReadStep::ReportLoss { .. } => return true,
            ReadStep::Bounds => broker.bounds().map_or(ReadAnswer::Failed, ReadAnswer::Bounds),
            ReadStep::Entries { .. } if std::mem::take(&mut self.link.is_interrupted) => ReadAnswer::Failed,
            ReadStep::Entries { after } => match broker.read(after, &mut self.link.session, world) {
                Some(entries) if entries.is_empty() && may_wait => {
                    self.link.waiting = Some((step, since));
                    return false;
                }
                Some(entries) => {
                    let read = |entry| if self.is_old { of_newer_release(entry) } else { entry };
                    ReadAnswer::Entries(entries.into_iter().map(read).collect())
                }
                None => ReadAnswer::Failed,
            },
        };
        self.answer_read(&answer, broker, world);
        true
    }

    fn poll_read(&mut self, broker: &HistoryBroker, world: &mut HistoryWorld) -> ReadStep {
        let random = world.random.next_u64();
        let step = self.log.poll_read(&self.cluster(broker, world), world.moment(), || random);
        for _ in self.log.take_losses() {
            self.losses += 1;
            if world.has(HistoryFault::ForgetsRevocations) {
                *self.access.revocations().unwrap() = Revocations::new(REVOKE_FOR);
                self.feed.state().copies = Some(RevocationCopies::new(self.access.clone()));
            }
        }
        step
    }

    fn answer_read(&mut self, answer: &ReadAnswer, broker: &HistoryBroker, world: &HistoryWorld) {
        self.link.waiting = None;
        let outcome = self.log.handle_read(answer, &self.cluster(broker, world), world.moment(), |broadcast| {
            if broadcast.logout_in_log().is_some() {
                self.logouts.borrow_mut().push(broadcast.topic().clone());
            }
        });
        if !world.has(HistoryFault::NoLateLogout) {
            self.logouts.get_mut().extend(outcome.removals.into_iter().map(|removal| removal.id));
        }
        self.post_events();
    }
}

/// Returns an entry as a node of an older release gets it: one in eight has a version that it does not know.
fn of_newer_release(LogEntry { offset, entry }: LogEntry) -> LogEntry {
    let is_new = EntryContent::read_mark(&entry).is_multiple_of(8);
    let entry = if is_new { [&[u8::MAX], &entry[1..]].concat().into() } else { entry };
    LogEntry { offset, entry }
}
