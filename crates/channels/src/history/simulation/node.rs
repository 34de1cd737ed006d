//! A simulated node. It has the state machines of the server, and carries out their steps in place of threads, timers
//! and sockets.

use std::collections::VecDeque;

use super::*;
use crate::delivery::Interests;
use crate::envelope::Envelope;

/// The largest entry with a message between nodes, in bytes. It is small, so that checkpoints have several parts.
const MAX_NOTE_BYTES: usize = 1_500;

/// How long a read waits for an entry.
const READ_TIMEOUT: Duration = Duration::from_secs(3);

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
    /// The messages that wait for the shared log. A confirmation returns the number of each message.
    outbox: Outbox<u64>,
    /// The messages that the broker has confirmed while this node was ready.
    pub(super) confirmed: Vec<u64>,
    reader: SharedLogReader,
    /// The limits that the node asks the broker to apply when it appends.
    limits: Option<LogLimits>,
    session: ReadSession,
    reads_since: Option<Instant>,
    has_broker: bool,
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
        let own_mark = (!has_broker).then(|| world.random.next_u64() as u32);
        own_mark.into_iter().for_each(|mark| world.truth.add(mark, 0, Vec::new()));
        let patterns = Patterns::new(vec![(TopicPattern::parse("log:*").expect("a pattern"), history)]);
        let context = BroadcastContext::default();
        let interests = context.interests.clone();
        let source = own_mark.map_or(FeedSource::Shared { min_window: 0 }, |mark| FeedSource::Own { mark });
        let feed = Feed::new(patterns, source, Arc::new(context), world.now);
        let workers: Vec<_> = (0..world.random.within(1..4)).map(|_| Worker::default()).collect();
        feed.start(workers.len());
        let outbox = Outbox::new(history.max_age, world.now);
        Self {
            feed,
            interests,
            workers,
            reader: SharedLogReader::new(&outbox, world.now),
            outbox,
            limits: None,
            confirmed: Vec::new(),
            session: ReadSession::default(),
            reads_since: None,
            has_broker,
            is_old: has_broker && world.random.chance(20),
        }
    }

    /// Broadcasts the next number to `topic`. `from` is the client that sends it and must not get it.
    pub(super) fn broadcast(&mut self, topic: usize, from: Option<(usize, SubscriberId)>, world: &mut HistoryWorld) {
        let number = world.messages.len() as u64;
        world.messages.push((topic, from.map(|(client, _)| client)));
        let (topic, event, except) = (world.topics[topic].clone(), number.to_string(), from.map(|(_, id)| id));
        if self.has_broker {
            let envelope = Envelope::encode("", &topic, &event, Payload::empty().borrow(), usize::MAX);
            let message = self.feed.prepare(envelope.expect("it is small"), except, world.moment());
            return self.outbox.push(message, number, world.now).expect("there is space");
        }
        let history = self.feed.patterns().find(&topic).expect("it has one");
        let message = KeptBroadcast { history, topic: &topic, event: &event, payload: Payload::empty() };
        let appended = self.feed.append(message, except, world.moment(), |broadcast| {
            let Position { mark, place } = broadcast.stamp().expect("it has a history").position;
            world.truth.add(mark, place.offset, vec![(place.index, number)]);
        });
        appended.expect("there is space");
        self.post_events();
    }

    /// Posts an event to each worker that has queued items, which makes the worker deliver them.
    fn post_events(&mut self) {
        let (to, last) = self.feed.waiting();
        for (_, worker) in self.workers.iter_mut().enumerate().filter(|(index, _)| to.contains(*index)) {
            if worker.events.back() != Some(&last) {
                worker.events.push_back(last);
            }
        }
    }

    /// Takes one step of the outbox and one of the reader. Returns `false` if both wait.
    pub(super) fn work(&mut self, broker: Option<&mut HistoryBroker>, world: &mut HistoryWorld) -> bool {
        broker.is_some_and(|broker| self.send(broker, world) | self.read(broker, world))
    }

    /// Whether the node accepts clients.
    pub(super) fn is_ready(&self) -> bool {
        self.reader.is_live() && self.feed.is_settled()
    }

    fn send(&mut self, broker: &mut HistoryBroker, world: &mut HistoryWorld) -> bool {
        if self.reader.is_live() {
            self.limits = Some(self.feed.log_limits(world.now));
            self.feed.handle_time(world.now);
            if self.outbox.takes_note()
                && !world.has(HistoryFault::NoNotes)
                && let Some(note) = self.feed.poll_note(MAX_NOTE_BYTES, world.moment(), || world.random.next_u64())
            {
                self.outbox.push_note(note);
            }
        }
        match self.outbox.poll_step(world.now, || world.random.next_u64()) {
            SendStep::Append { id, entry, .. } => match broker.append(id, &entry, self.limits, world) {
                true => {
                    let confirmed = self.outbox.handle_confirmed(world.now);
                    self.confirmed.extend(confirmed.into_iter().filter(|_| self.reader.is_live()));
                }
                false => self.outbox.handle_failure(world.now),
            },
            SendStep::GiveUp(_) => {}
            SendStep::Wait(_) => return false,
        }
        true
    }

    pub(super) fn read(&mut self, broker: &HistoryBroker, world: &mut HistoryWorld) -> bool {
        let now = world.now;
        match self.reader.poll_step(&self.feed, now) {
            ReadStep::Wait(_) => return false,
            ReadStep::Fill => match self.feed.first_note(MAX_NOTE_BYTES, world.moment(), world.random.next_u64()) {
                Some(note) => self.outbox.push_note(note),
                None => self.outbox.request_entry(now),
            },
            ReadStep::Notice { .. } if world.has(HistoryFault::NoNotice) => {}
            ReadStep::Notice { id } => self.outbox.request_notice(id),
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
                    let read = |entry| if self.is_old { of_newer_release(entry) } else { entry };
                    let entries: Vec<_> = entries.into_iter().map(read).collect();
                    self.reader.handle_entries(&entries, &self.feed, world.moment(), |_| {});
                }
                None => self.reader.handle_failure(now),
            },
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
