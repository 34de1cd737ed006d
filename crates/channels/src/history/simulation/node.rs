//! A simulated node with its workers. It runs the state machines of the server. [`link`](super::link) connects it to
//! the broker.

use std::cell::RefCell;
use std::collections::VecDeque;

use wingbeat_phoenix::PayloadRef;

use super::link::BrokerLink;
use super::*;
use crate::access::{Access, TokenFacts, TokenVerdict};
use crate::delivery::Interests;
use crate::envelope::Envelope;

/// The largest entry, in bytes. It is small, so that checkpoints have several parts.
const MAX_ENTRY_BYTES: usize = 1_500;

/// How long a revocation lasts. No schedule takes that long.
pub(super) const REVOKE_FOR: Duration = Duration::from_hours(24);

/// The message that the broker confirms.
#[derive(Debug)]
pub(super) enum SentMessage {
    Number(u64),
    Revocation(RevocationKey, Revocation),
    Unchecked,
}

#[derive(Default)]
pub(super) struct Worker {
    pub(super) progress: WorkerProgress,
    pub(super) registry: Registry,
    pub(super) timer: Option<Instant>,
    /// Whether the worker must send another share of gaps.
    has_gaps: bool,
    /// For each event in the worker's inbox, the number of the last queued item that the event delivers.
    events: VecDeque<Serial>,
}

pub(super) struct HistoryNode {
    pub(super) feed: Arc<Feed>,
    pub(super) interests: Arc<Interests>,
    pub(super) workers: Vec<Worker>,
    pub(super) log: LogNode<SentMessage>,
    pub(super) link: BrokerLink,
    /// How many losses the reader has reported.
    pub(super) losses: usize,
    /// The ids that the node has logged out.
    pub(super) logouts: RefCell<Vec<Topic>>,
    /// The messages that the broker has confirmed while this node was ready.
    pub(super) confirmed: Vec<u64>,
    /// The messages that this node has given up.
    pub(super) given_up: Vec<u64>,
    /// When the other nodes have had time to announce themselves.
    pub(super) answered_at: Instant,
    pub(super) max_entry_bytes: usize,
    pub(super) others_share_bytes: usize,
    has_broker: bool,
    /// Keeps the node in the roster.
    _running: Arc<()>,
    pub(super) access: Arc<Access>,
    /// The node has an older release, which cannot read all entries.
    pub(super) is_old: bool,
}

impl HistoryNode {
    pub(super) fn new(history: History, has_broker: bool, world: &mut HistoryWorld) -> Self {
        Self::with_histories(None, history, has_broker, world)
    }

    /// A node of this release that has a broker and revocations.
    pub(super) fn with_revocations(history: History, world: &mut HistoryWorld) -> Self {
        Self::revoking_for(REVOKE_FOR, history, world)
    }

    pub(super) fn revoking_for(lasting: Duration, history: History, world: &mut HistoryWorld) -> Self {
        Self { is_old: false, ..Self::with_histories(Some(lasting), history, true, world) }
    }

    fn with_histories(
        revoke_for: Option<Duration>,
        history: History,
        has_broker: bool,
        world: &mut HistoryWorld,
    ) -> Self {
        let own_mark = (!has_broker).then(|| world.random.next_u64() as u32);
        own_mark.into_iter().for_each(|mark| world.truth.add(mark, 0, Vec::new()));
        let access = Arc::new(Access::default());
        revoke_for.into_iter().for_each(|lasting| access.keep_revocations(lasting));
        let mut others = Vec::from_iter(revoke_for.map(Revocation::history));
        others.push((TopicPattern::parse("log:*").expect("a pattern"), history));
        let patterns = Patterns::new(others);
        let running = Arc::new(());
        world.roster.push((patterns.summaries().to_vec(), Arc::downgrade(&running)));
        let context = BroadcastContext::default();
        let interests = context.interests.clone();
        let source = own_mark.map_or(FeedSource::Shared(LogShare::without_minimum()), |mark| FeedSource::Own { mark });
        let feed = Arc::new(Feed::new(patterns, source, Arc::new(context), world.now).with_access(&access));
        let workers: Vec<_> = (0..world.random.within(1..4)).map(|_| Worker::default()).collect();
        feed.start(workers.len());
        Self {
            log: LogNode::new(feed.clone(), Duration::ZERO, world.random.next_u64(), world.now),
            link: BrokerLink::default(),
            feed,
            access,
            interests,
            workers,
            losses: 0,
            logouts: RefCell::default(),
            answered_at: world.now,
            max_entry_bytes: MAX_ENTRY_BYTES,
            others_share_bytes: 0,
            confirmed: Vec::new(),
            given_up: Vec::new(),
            has_broker,
            _running: running,
            is_old: has_broker && !world.has_give_ups && world.random.chance(20),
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
                .log
                .outbox()
                .lock()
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
        self.log
            .outbox()
            .lock()
            .push_together([(message, SentMessage::Unchecked)], None, world.now)
            .expect("there is space");
    }

    /// Broadcasts a message that no client checks.
    pub(super) fn publish(&mut self, topic: &Topic, event: &str, payload: Payload, world: &HistoryWorld) {
        if !self.has_broker {
            let history = self.feed.patterns().find(topic).expect("it has one");
            return self.feed.append(KeptBroadcast { history, topic, event, payload }, None, world.moment(), |_| {});
        }
        let envelope = Envelope::encode("", topic, event, payload.borrow(), usize::MAX).expect("it is small");
        let message = (self.feed.prepare(envelope, None, world.moment()), SentMessage::Unchecked);
        self.log.outbox().lock().push_together([message], None, world.now).expect("there is space");
    }

    /// Lets the other nodes take a while to announce themselves.
    pub(super) fn with_late_answers(self, world: &mut HistoryWorld) -> Self {
        Self { answered_at: world.now + world.random.upto(Duration::from_secs(2)), ..self }
    }

    /// Broadcasts `number` to the first topic, with an id that is the same on all nodes.
    pub(super) fn call_with_key(&mut self, number: u64, world: &HistoryWorld) {
        let messages =
            vec![(self.message(&world.topics[0], &number.to_string(), None, world), SentMessage::Number(number))];
        self.log.outbox().lock().push_together(messages, Some(number), world.now).expect("there is space");
    }

    /// Checks a token with which `user` logs in.
    pub(super) fn accept(&self, user: &str, issued_at: Option<SystemTime>, now: SystemTime) -> TokenVerdict {
        self.access.revocations().unwrap().accept(&TokenFacts::at(user, issued_at), now)
    }

    /// Revokes the tokens of `id`, and logs it out.
    pub(super) fn revoke(&mut self, id: &str, world: &HistoryWorld) {
        let revocation = Revocation::at(world.moment().wall);
        let key = RevocationKey::new(id, None);
        let to_message = |RevocationBroadcast { topic, event, payload }| {
            let envelope = Envelope::encode("", &topic, event, PayloadRef::Json(&payload), usize::MAX);
            (self.feed.prepare(envelope.expect("it is small"), None, world.moment()), SentMessage::Unchecked)
        };
        let mut messages = Vec::from_iter(revocation.to_broadcasts(&key).into_iter().map(to_message));
        messages[0].1 = SentMessage::Revocation(key, revocation);
        self.log.outbox().lock().push_together(messages, None, world.now).expect("there is space");
    }

    fn message(&self, topic: &str, event: &str, except: Option<SubscriberId>, world: &HistoryWorld) -> LogMessage {
        let envelope = Envelope::encode("", topic, event, Payload::empty().borrow(), usize::MAX);
        self.feed.prepare(envelope.expect("it is small"), except, world.moment())
    }

    /// Posts an event to each worker that has queued items, which makes the worker deliver them.
    pub(super) fn post_events(&mut self) {
        let crate::history::WaitingItems { workers: to, newest: last, .. } = self.feed.waiting();
        for (_, worker) in self.workers.iter_mut().enumerate().filter(|(index, _)| to.contains(*index)) {
            if worker.events.back() != Some(&last) {
                worker.events.push_back(last);
            }
        }
    }

    /// Whether the node accepts clients.
    pub(super) fn is_ready(&self) -> bool {
        self.log.readiness() == Readiness::Ready
    }

    /// The number of messages that are neither confirmed nor given up.
    pub(super) fn unconfirmed(&self) -> usize {
        self.log.outbox().lock().unconfirmed()
    }

    /// Lets a worker handle its timer if that is due, and otherwise up to `most` events.
    pub(super) fn turn(&mut self, index: usize, most: usize, clients: &mut [HistoryClient], world: &HistoryWorld) {
        let Worker { progress, registry, timer, has_gaps, events } = &mut self.workers[index];
        let mut members = WorkerConnections { registry, clients };
        if timer.take_if(|at| *at <= world.now).is_some() && !world.has(HistoryFault::NoTimer) {
            progress.catch_up(&self.feed, index, &mut members);
            progress.handle_timeout(&self.feed, &mut members, world.now);
            *timer = progress.take_timer();
        } else if let Some(last) = events.drain(..most.min(events.len())).next_back()
            && progress.send_queued(&self.feed, index, last, &mut members)
        {
            // The first share is empty, so that even the only member of a worker waits for its gap.
            *has_gaps = progress.send_gaps(0, &mut members);
        }
    }

    /// Lets a worker send its next share of gaps, which has one member. Returns whether it had one to send.
    pub(super) fn send_gaps(&mut self, index: usize, clients: &mut [HistoryClient], world: &mut HistoryWorld) -> bool {
        let Worker { progress, registry, has_gaps, .. } = &mut self.workers[index];
        if !*has_gaps || world.has(HistoryFault::NoGapShares) {
            return false;
        }
        *has_gaps = progress.send_gaps(1, &mut WorkerConnections { registry, clients });
        world.reach.gap_shares += 1;
        true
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

    fn send_gap(&mut self, _: &Topic, members: &[Member], at: Position) {
        for member in members {
            Self::find(self.clients, member).expect("only members get gaps").send_gap(at);
        }
    }

    fn with_positions(&self) -> Vec<ListedMember> {
        let mut members = Vec::new();
        self.registry.for_each(|topic, member| members.push(ListedMember { topic: topic.clone(), member: *member }));
        members
    }

    fn with_positions_in(&self, topic: &Topic) -> Vec<Member> {
        self.registry.visit(topic, |members| members.as_slice().to_vec()).unwrap_or_default()
    }
}
