//! A simulated node. It has the state machines of the server, and carries out their steps in place of threads, timers
//! and sockets.

use std::cell::RefCell;
use std::collections::VecDeque;

use wingbeat_phoenix::{PayloadRef, events};
use wingbeat_transport::hooks::QueueAccount;

use super::*;
use crate::delivery::Interests;
use crate::envelope::Envelope;
use crate::history::revocations::Revocations;

/// The largest entry, in bytes. It is small, so that checkpoints have several parts.
const MAX_ENTRY_BYTES: usize = 1_500;

/// How long a read waits for an entry.
const READ_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a revocation lasts. No schedule takes that long.
const REVOKE_FOR: Duration = Duration::from_secs(86_400);

/// What the broker's confirmation of a message refers to.
#[derive(Debug)]
enum SentMessage {
    Number(u64),
    Revocation(RevocationKey, Revocation),
    Unchecked,
}

#[derive(Default)]
pub(super) struct Worker {
    pub(super) progress: WorkerProgress,
    pub(super) registry: Registry,
    pub(super) timer: Option<Instant>,
    /// For each event in the worker's inbox, the number of the last queued item that the event delivers.
    events: VecDeque<Serial>,
}

pub(super) struct HistoryNode {
    pub(super) feed: Feed,
    pub(super) interests: Arc<Interests>,
    pub(super) workers: Vec<Worker>,
    outbox: Outbox<SentMessage>,
    upkeep: LogUpkeep,
    /// How many losses the reader has reported.
    pub(super) losses: usize,
    /// The ids that the node has logged out.
    pub(super) logouts: RefCell<Vec<Topic>>,
    /// The messages that the broker has confirmed while this node was ready.
    pub(super) confirmed: Vec<u64>,
    reader: SharedLogReader,
    /// The limits that the node asks the broker to apply when it appends.
    pub(super) limits: Option<LogLimits>,
    pub(super) max_entry_bytes: usize,
    pub(super) others_share_bytes: usize,
    session: ReadSession,
    reads_since: Option<Instant>,
    has_broker: bool,
    /// The offset of the first entry that the node has read.
    first_read: Option<u64>,
    /// Keeps the node in the roster.
    _running: Arc<()>,
    /// The node has an older release, which cannot read all entries.
    pub(super) is_old: bool,
}

/// Returns an entry as a node of an older release gets it: one in eight has a version that it does not know.
fn of_newer_release(LogEntry { offset, entry }: LogEntry) -> LogEntry {
    let is_new = EntryContent::read_mark(&entry).is_multiple_of(8);
    let entry = if is_new { [&[u8::MAX], &entry[1..]].concat().into() } else { entry };
    LogEntry { offset, entry }
}

impl HistoryNode {
    pub(super) fn new(history: History, has_broker: bool, world: &mut HistoryWorld) -> Self {
        Self::with_histories(Vec::new(), history, has_broker, world)
    }

    /// A node of this release that has a broker and revocations.
    pub(super) fn with_revocations(history: History, world: &mut HistoryWorld) -> Self {
        Self::revoking_for(REVOKE_FOR, history, world)
    }

    pub(super) fn revoking_for(lasting: Duration, history: History, world: &mut HistoryWorld) -> Self {
        Self { is_old: false, ..Self::with_histories(vec![Revocation::history(lasting)], history, true, world) }
    }

    fn with_histories(
        mut others: Vec<(TopicPattern, History)>,
        history: History,
        has_broker: bool,
        world: &mut HistoryWorld,
    ) -> Self {
        let own_mark = (!has_broker).then(|| world.random.next_u64() as u32);
        own_mark.into_iter().for_each(|mark| world.truth.add(mark, 0, Vec::new()));
        others.push((TopicPattern::parse("log:*").expect("a pattern"), history));
        let patterns = Patterns::new(others);
        let running = Arc::new(());
        world.roster.push((patterns.summaries().to_vec(), Arc::downgrade(&running)));
        let context = BroadcastContext::default();
        let interests = context.interests.clone();
        let source = own_mark.map_or(FeedSource::Shared(LogShare::without_minimum()), |mark| FeedSource::Own { mark });
        let feed = Feed::new(patterns, source, Arc::new(context), world.now);
        let workers: Vec<_> = (0..world.random.within(1..4)).map(|_| Worker::default()).collect();
        feed.start(workers.len());
        let outbox = Outbox::new(feed.patterns().max_age(), QueueAccount::default(), world.now);
        Self {
            feed,
            interests,
            workers,
            reader: SharedLogReader::new(&outbox, world.now),
            outbox,
            upkeep: LogUpkeep::new(world.now),
            losses: 0,
            logouts: RefCell::default(),
            limits: None,
            max_entry_bytes: MAX_ENTRY_BYTES,
            others_share_bytes: 0,
            confirmed: Vec::new(),
            session: ReadSession::default(),
            reads_since: None,
            has_broker,
            first_read: None,
            _running: running,
            is_old: has_broker && world.random.chance(20),
        }
    }

    /// Broadcasts the next number to `topic`. `from` is the client that sends it and must not get it.
    pub(super) fn broadcast(&mut self, topic: usize, from: Option<(usize, SubscriberId)>, world: &mut HistoryWorld) {
        let number = world.messages.len() as u64;
        world.messages.push((topic, from.map(|(client, _)| client)));
        let (topic, event, except) = (world.topics[topic].clone(), number.to_string(), from.map(|(_, id)| id));
        if self.has_broker {
            let message = self.message(&topic, &event, except, world);
            return self
                .outbox
                .push_together([(message, SentMessage::Number(number))], None, world.now)
                .expect("there is space");
        }
        let history = self.feed.patterns().find(&topic).expect("it has one");
        let message = KeptBroadcast { history, topic: &topic, event: &event, payload: Payload::empty() };
        self.feed.append(message, except, world.moment(), |broadcast| {
            let Position { mark, place } = broadcast.stamp().expect("it has a history").position;
            world.truth.add(mark, place.offset, vec![(place.index, number)]);
        });
        self.post_events();
    }

    /// Broadcasts a message that fills half of an entry, and that no client checks.
    pub(super) fn broadcast_large(&mut self, world: &HistoryWorld) {
        let message = self.message(&world.topics[0], &"x".repeat(MAX_ENTRY_BYTES / 2 - 50), None, world);
        self.outbox.push_together([(message, SentMessage::Unchecked)], None, world.now).expect("there is space");
    }

    /// Whether the node has read the old entries of the log.
    pub(super) fn is_live(&self) -> bool {
        self.reader.is_live()
    }

    /// Broadcasts `number` to the first topic, with an id that is the same on all nodes.
    pub(super) fn call_with_key(&mut self, number: u64, world: &HistoryWorld) {
        let messages =
            vec![(self.message(&world.topics[0], &number.to_string(), None, world), SentMessage::Number(number))];
        self.outbox.push_together(messages, Some(number), world.now).expect("there is space");
    }

    /// Revokes the tokens of `id`, and logs it out.
    pub(super) fn revoke(&mut self, id: &str, world: &HistoryWorld) {
        let revocation = Revocation::at(world.moment().wall);
        let key = RevocationKey::new(id, None);
        let to_message = |RevocationBroadcast { topic, event, payload }| {
            let envelope = Envelope::encode("", &topic, event, PayloadRef::Json(&payload), usize::MAX);
            (self.feed.prepare(envelope.expect("it is small"), None, world.moment()), SentMessage::Unchecked)
        };
        let mut messages =
            Vec::from_iter(revocation.to_broadcasts(std::slice::from_ref(&key)).into_iter().map(to_message));
        messages[0].1 = SentMessage::Revocation(key, revocation);
        self.outbox.push_together(messages, None, world.now).expect("there is space");
    }

    fn message(&self, topic: &str, event: &str, except: Option<SubscriberId>, world: &HistoryWorld) -> LogMessage {
        let envelope = Envelope::encode("", topic, event, Payload::empty().borrow(), usize::MAX);
        self.feed.prepare(envelope.expect("it is small"), except, world.moment())
    }

    pub(super) fn handle_ending(&mut self, world: &HistoryWorld) {
        if !world.has(HistoryFault::TrustsBounds) {
            self.upkeep.begin_ending(&self.feed);
        }
        self.upkeep.handle_ending(&self.feed, self.reader.is_in_step(), world.now);
    }

    /// Shuts down in order, within the 3 s of the standalone server. Returns the number of revocations that the node
    /// reports as lost.
    pub(super) fn stop(mut self, broker: &mut HistoryBroker, world: &mut HistoryWorld) -> usize {
        self.handle_ending(world);
        let end = world.now + Duration::from_secs(3);
        while world.now < end && self.upkeep.delays_end(&self.feed, broker.bounds().is_some(), true, world.moment()) {
            let works = match world.random.index(3) {
                0 => self.send(broker, world),
                1 => self.read(broker, world),
                _ => self.maintain(broker, world),
            };
            if !works {
                world.now += Duration::from_millis(10);
            }
        }
        self.upkeep.lost_revocations(&self.feed)
    }

    /// The link to the broker stalls, so the next append times out. The broker may get it nevertheless.
    pub(super) fn time_out(&mut self, broker: &mut HistoryBroker, world: &mut HistoryWorld) {
        if let SendStep::Append { entries, .. } = self.outbox.poll_step(world.now, || world.random.next_u64()) {
            if world.random.chance(20) {
                broker.append_many(&entries, self.limits, world);
            }
            self.outbox.handle_failure(world.now);
        }
    }

    pub(super) fn fail_read(&mut self, world: &HistoryWorld) {
        self.reader.handle_failure(world.now);
    }

    /// Posts an event to each worker that has queued items, which makes the worker deliver them.
    fn post_events(&mut self) {
        let crate::history::WaitingItems { workers: to, newest: last, .. } = self.feed.waiting();
        for (_, worker) in self.workers.iter_mut().enumerate().filter(|(index, _)| to.contains(*index)) {
            if worker.events.back() != Some(&last) {
                worker.events.push_back(last);
            }
        }
    }

    /// Takes one step each of the outbox, the reader and the upkeep. Returns `false` if all wait.
    pub(super) fn work(&mut self, broker: Option<&mut HistoryBroker>, world: &mut HistoryWorld) -> bool {
        broker.is_some_and(|broker| self.send(broker, world) | self.read(broker, world) | self.maintain(broker, world))
    }

    /// Whether the node accepts clients.
    pub(super) fn is_ready(&self) -> bool {
        self.reader.is_live() && self.feed.is_settled()
    }

    /// The plan of the server, spoilt by the schedule's fault.
    fn plan(&self, world: &HistoryWorld) -> WritePlan {
        let view = WriterView {
            knows_log: self.reader.is_live() && self.upkeep.has_asked_capacity,
            is_current: self.reader.is_in_step(),
            nodes: world.running().count(),
            others_share_bytes: self.others_share_bytes,
            max_entry_bytes: self.max_entry_bytes,
            unread_bytes: if world.has(HistoryFault::WritesBlindly) { 0 } else { self.outbox.unread_bytes() },
        };
        let unheld = || WritePlan {
            permit: WritePermit::Broadcasts,
            limits: Some(LogLimits { keep_from: None, ..self.feed.log_limits(0, world.moment()) }),
            batch_bytes: self.max_entry_bytes,
        };
        let of_histories = || match self.feed.state().checkpoints.is_overdue(world.now) {
            true => WritePermit::Checkpoints,
            false => WritePermit::Broadcasts,
        };
        let fault = world.fault.filter(|_| view.knows_log);
        if fault == Some(HistoryFault::NeverRenews) {
            return WritePlan { permit: of_histories(), ..unheld() };
        }
        let plan = WritePlan::new(&self.feed, view, self.limits, world.moment());
        match (fault, plan.permit) {
            (Some(HistoryFault::NeverHolds), _) => unheld(),
            (Some(HistoryFault::OvertakesRenewal), WritePermit::Revocations) => {
                WritePlan { permit: of_histories(), ..plan }
            }
            _ => plan,
        }
    }

    /// The number of messages that are neither confirmed nor given up.
    pub(super) fn unconfirmed(&self) -> usize {
        self.outbox.unconfirmed()
    }

    pub(super) fn send(&mut self, broker: &mut HistoryBroker, world: &mut HistoryWorld) -> bool {
        let WritePlan { permit, limits, batch_bytes } = self.plan(world);
        self.limits = limits;
        self.outbox.set_permit(permit, batch_bytes);
        if self.upkeep.take_entry_request() {
            self.outbox.request_empty_entry();
        }
        if self.reader.is_live() {
            self.feed.handle_time(world.now);
            if self.outbox.takes_control()
                && !world.has(HistoryFault::NoControlMessages)
                && let Some(control) =
                    self.feed.poll_control(permit, self.max_entry_bytes, batch_bytes, world.moment(), || {
                        world.random.next_u64()
                    })
            {
                self.outbox.push_control(control);
            }
        }
        match self.outbox.poll_step(world.now, || world.random.next_u64()) {
            SendStep::Append { entries, .. } if broker.is_full_for(&entries[0]) => {
                self.upkeep.handle_full(&self.feed, world.now);
                self.outbox.handle_failure(world.now);
            }
            SendStep::Append { entries, .. } => match broker.append_many(&entries, self.limits, world) {
                Some(are_new) => self.handle_confirmed(are_new, world),
                None => self.outbox.handle_failure(world.now),
            },
            SendStep::GiveUp(_) => {}
            SendStep::Wait(_) => return false,
        }
        true
    }

    fn handle_confirmed(&mut self, mut are_new: Vec<bool>, world: &mut HistoryWorld) {
        if world.has(HistoryFault::ExpectsDuplicates) {
            are_new.fill(true);
        }
        for sent in self.outbox.handle_confirmed(&are_new, world.now) {
            match sent {
                SentMessage::Number(number) => self.confirmed.extend(self.reader.is_live().then_some(number)),
                SentMessage::Revocation(key, revocation) => {
                    self.feed.handle_confirmed_revocation(&key, revocation, world.moment());
                    world.revoked.push((key.user.clone(), revocation));
                    self.logouts.get_mut().push(key.user);
                }
                SentMessage::Unchecked => {}
            }
        }
    }

    fn maintain(&mut self, broker: &mut HistoryBroker, world: &HistoryWorld) -> bool {
        let running = Vec::from_iter(world.running().flatten().cloned());
        match (self.upkeep.poll_step(&self.feed, self.reader.is_in_step(), &running, world.moment()), broker.bounds()) {
            (UpkeepStep::Wait(_), _) => return false,
            (UpkeepStep::Interrupt, _) => self.fail_read(world),
            (_, None) => self.upkeep.handle_failure(),
            (UpkeepStep::Capacity, _) => self.upkeep.handle_capacity(broker.capacity, &self.feed, world.now),
            (UpkeepStep::Bounds, Some(bounds)) => self.upkeep.handle_bounds(bounds, &self.feed, world.moment()),
            (UpkeepStep::Trim { first }, _) => {
                broker.trim(first + u64::from(world.has(HistoryFault::TrimsTooFar)));
                self.feed.handle_trimmed(first);
            }
        }
        true
    }

    pub(super) fn read(&mut self, broker: &HistoryBroker, world: &mut HistoryWorld) -> bool {
        let now = world.now;
        match self.reader.poll_step(&self.feed, now) {
            ReadStep::Wait(_) => return false,
            ReadStep::Fill => match self.feed.first_control(MAX_ENTRY_BYTES, world.moment(), world.random.next_u64()) {
                Some(control) => self.outbox.push_control(control),
                None => self.outbox.request_entry(now),
            },
            ReadStep::ReportLoss { .. } if world.has(HistoryFault::NoLossReport) => {}
            ReadStep::ReportLoss { .. }
                if world.has(HistoryFault::ReportNeedsOverlap)
                    && broker.bounds().map(|it| it.last) < self.first_read => {}
            ReadStep::ReportLoss { id } => self.outbox.request_loss_report(id),
            ReadStep::Bounds => match broker.bounds() {
                Some(bounds) => self.reader.handle_bounds(bounds, &self.feed, now),
                None => self.reader.handle_failure(now),
            },
            ReadStep::Entries { after } => match broker.read(after, &mut self.session, world) {
                Some(entries) if entries.is_empty() => {
                    if now < *self.reads_since.get_or_insert(now) + READ_TIMEOUT
                        || world.has(HistoryFault::ReadsForEver)
                    {
                        return false;
                    }
                    self.reader.handle_entries(&[], &self.feed, world.moment(), |_| {});
                }
                Some(entries) => {
                    self.first_read.get_or_insert(entries[0].offset);
                    let read = |entry| if self.is_old { of_newer_release(entry) } else { entry };
                    let entries: Vec<_> = entries.into_iter().map(read).collect();
                    self.reader.handle_entries(&entries, &self.feed, world.moment(), |broadcast| {
                        if broadcast.event() == events::DISCONNECT {
                            self.logouts.borrow_mut().push(broadcast.topic().clone());
                        }
                    });
                    if self.upkeep.is_checking() {
                        self.upkeep.handle_read(entries.iter().map(|read| read.entry.len()).sum(), &self.feed, now);
                    }
                }
                None => self.reader.handle_failure(now),
            },
        }
        if !world.has(HistoryFault::NoLateLogout) {
            self.logouts.get_mut().extend(self.feed.take_removals().into_iter().map(|key| key.user));
        }
        for _ in self.reader.take_losses() {
            self.losses += 1;
            if world.has(HistoryFault::ForgetsRevocations) {
                *self.feed.revocations().unwrap() = Revocations::new(REVOKE_FOR);
            }
        }
        self.reads_since = None;
        self.post_events();
        true
    }

    /// Lets a worker handle its timer if that is due, and otherwise up to `most` events.
    pub(super) fn turn(&mut self, index: usize, most: usize, clients: &mut [HistoryClient], world: &HistoryWorld) {
        let Worker { progress, registry, timer, events } = &mut self.workers[index];
        let mut members = WorkerConnections { registry, clients };
        if timer.take_if(|at| *at <= world.now).is_some() && !world.has(HistoryFault::NoTimer) {
            progress.catch_up(&self.feed, index, &mut members);
            progress.handle_timeout(&self.feed, &mut members, world.now);
            *timer = progress.take_timer();
        } else if let Some(last) = events.drain(..most.min(events.len())).next_back() {
            progress.deliver(&self.feed, index, last, &mut members);
        }
    }

    /// A worker moves past the messages that it has skipped. Returns whether there were any.
    pub(super) fn catch_up(&self, index: usize, clients: &mut [HistoryClient]) -> bool {
        let Worker { progress, registry, .. } = &self.workers[index];
        let before = progress.delivered(&self.feed);
        progress.catch_up(&self.feed, index, &mut WorkerConnections { registry, clients });
        progress.delivered(&self.feed) != before
    }

    /// Sends a broadcast that no history keeps, as those of presence. All clients that have joined must get it.
    pub(super) fn announce(
        &self,
        node: usize,
        topic: usize,
        clients: &mut [HistoryClient],
        world: &mut HistoryWorld,
    ) -> Result<(), String> {
        for Worker { registry, .. } in &self.workers {
            let reach = |member: &Member| {
                WorkerConnections::find(clients, member).into_iter().for_each(HistoryClient::hear_announcement);
            };
            registry.visit(&world.topics[topic], |members| members.iter().for_each(reach));
        }
        clients.iter_mut().try_for_each(|client| client.check_announcement(node, topic, world))
    }
}

/// The connections of a worker.
struct WorkerConnections<'a> {
    registry: &'a Registry,
    clients: &'a mut [HistoryClient],
}

impl WorkerConnections<'_> {
    fn find<'a>(clients: &'a mut [HistoryClient], member: &Member) -> Option<&'a mut HistoryClient> {
        clients.iter_mut().find(|client| client.is_member(member.id))
    }
}

impl MemberSink for WorkerConnections<'_> {
    fn send(&mut self, broadcast: &Broadcast, excluded: Option<&Excluded<'_>>) -> Vec<Member> {
        let members = self.registry.visit(broadcast.topic(), |members| members.as_slice().to_vec());
        let mut members = members.unwrap_or_default();
        members.retain(|member| {
            let is_for = broadcast.except() != Some(member.id) && !excluded.is_some_and(|all| all.contains(member.id));
            is_for && Self::find(self.clients, member).is_some_and(|client| !client.offer(broadcast))
        });
        members
    }

    fn send_gap(&mut self, _: &Topic, member: &Member, at: Position) {
        Self::find(self.clients, member).into_iter().for_each(|client| client.send_gap(at));
    }

    fn with_positions(&mut self) -> Vec<(Topic, Member)> {
        let mut members = Vec::new();
        self.registry.for_each(|topic, member| members.push((topic.clone(), *member)));
        members
    }
}
