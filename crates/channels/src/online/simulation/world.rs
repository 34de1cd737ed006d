//! Simulates the clock, the network, the broker's leases and records, and the calls of the backend.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant, UNIX_EPOCH};

use bytes::Bytes;
use wingbeat_base::SeededRandom;
use wingbeat_phoenix::Payload;

use super::backend::Backend;
use super::{Broken, OnlineRule};
use crate::cluster::Lease;
use crate::history::Moment;
use crate::online::Retry;
use crate::online::calls::ReportCall;
use crate::online::election::Candidacy;
use crate::online::link::CONFIRM_TIMEOUT;
use crate::online::node::{OnlineNode, Standing};
use crate::online::records::{MAX_RECORD_BYTES, RecordRequest};
use crate::online::sockets::{OnlineSocket, Sockets};
use crate::online::steps::{self, OnlineIo};
use crate::presence::Replica;
use crate::times::{LEASE_DURATION, LEASE_RENEWAL_INTERVAL, ONLINE_TICK};

pub(super) type Millis = u64;

pub(super) const STEP: Millis = 50;
pub(super) const OFFLINE_AFTER: Millis = 2_000;

/// So small that a copy of the ledger has several parts.
const MAX_MESSAGE_BYTES: usize = 600;
const MAX_CALLS: usize = 4;

thread_local! {
    static RANDOM: RefCell<SeededRandom> = const { RefCell::new(SeededRandom::new(0)) };
}

pub(super) fn within(range: Range<u64>) -> u64 {
    RANDOM.with_borrow_mut(|random| random.within(range))
}

pub(super) fn chance(percent: u64) -> bool {
    within(0..100) < percent
}

fn random() -> u64 {
    RANDOM.with_borrow_mut(SeededRandom::next_u64)
}

const fn ms(duration: Duration) -> Millis {
    duration.as_millis() as Millis
}

pub(super) struct World {
    pub(super) now: Millis,
    pub(super) nodes: Vec<Node>,
    pub(super) backend: Backend,
    /// The shares of the backend's calls that fail, and of the messages that are lost, in percent.
    pub(super) failing_calls: u64,
    pub(super) lost_messages: u64,
    /// The broker's records, by their keys.
    pub(super) records: Vec<Bytes>,
    /// Whether the broker refuses records that are not empty.
    pub(super) is_full: bool,
    /// The lease that has won the election, and when it expires.
    winner: Option<(u64, Millis)>,
    begun_at: Instant,
    /// Whether each reading of a wall clock is up to a minute ahead. Most schedules have exact clocks, because the
    /// backend needs true times to notice an early report.
    pub(super) has_unsteady_clocks: bool,
}

pub(super) struct Node {
    name: Arc<str>,
    pub(super) state: OnlineNode,
    pub(super) sockets: Arc<Sockets>,
    pub(super) open: Vec<(&'static str, OnlineSocket)>,
    /// Until then, the node has no connection to the broker.
    pub(super) cut_until: Millis,
    /// Until then, its messages wait on their way to the broker, while its lease is renewed.
    pub(super) stalled_until: Millis,
    pub(super) phase: Phase,
    /// Messages with the time at which they reach the broker, or this node.
    sent: VecDeque<(Millis, Rc<Message>)>,
    inbox: VecDeque<(Millis, Rc<Message>)>,
    tick_at: Millis,
    /// How many messages were ever added to `sent`.
    sent_count: usize,
    confirmation: Option<Confirmation>,
    /// A request with the time at which the broker answers it.
    record_request: Option<(Millis, RecordRequest)>,
    calls: Vec<(Millis, ReportCall, Result<(), Retry>)>,
    lease: Option<HeldLease>,
    candidacy: Candidacy,
    /// The time of the world's current step, and the node's own reading of it.
    now: Millis,
    moment: Moment,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Serving,
    /// A drain has closed the connections.
    Closed,
    FinishingCalls,
    CompletingRecords,
    /// The goodbye is on its way.
    Gone,
}

struct Message {
    from: Arc<str>,
    to: Option<Arc<str>>,
    payload: Payload,
}

struct HeldLease {
    lease: Arc<Lease>,
    /// The broker has forgotten the lease.
    is_lost: bool,
}

impl World {
    pub(super) fn new(seed: u64) -> Self {
        RANDOM.set(SeededRandom::new(seed));
        let backend = Backend::default();
        Self {
            now: 0,
            nodes: Vec::new(),
            backend,
            failing_calls: 0,
            lost_messages: 0,
            records: vec![Bytes::new(); 256],
            is_full: false,
            winner: None,
            begun_at: Instant::now(),
            has_unsteady_clocks: seed % 4 == 3,
        }
    }

    pub(super) fn start_node(&mut self) {
        let replica = Replica::new(&format!("{:x}", random()), self.now);
        let mut state = OnlineNode::new(replica.clone(), Duration::from_millis(OFFLINE_AFTER), true, random);
        state.output.max_message_bytes = MAX_MESSAGE_BYTES;
        state.output.max_record_bytes = MAX_RECORD_BYTES;
        self.nodes.push(Node {
            name: replica.name,
            state,
            sockets: Arc::default(),
            open: Vec::new(),
            cut_until: 0,
            stalled_until: 0,
            phase: Phase::Serving,
            sent: VecDeque::new(),
            inbox: VecDeque::new(),
            tick_at: self.now + within(0..ms(ONLINE_TICK)),
            sent_count: 0,
            confirmation: None,
            record_request: None,
            calls: Vec::new(),
            lease: None,
            candidacy: Candidacy::default(),
            now: self.now,
            moment: Moment { instant: self.begun_at, wall: UNIX_EPOCH },
        });
    }

    pub(super) fn lose_leases(&mut self) {
        self.winner = None;
        self.records.fill(Bytes::new());
        self.nodes.iter_mut().flat_map(|node| &mut node.lease).for_each(|lease| lease.is_lost = true);
    }

    /// Advances the time by one [`STEP`].
    pub(super) fn step(&mut self) -> Result<(), Broken> {
        self.now += STEP;
        let time = Duration::from_millis(self.now);
        for index in 0..self.nodes.len() {
            let ahead = Duration::from_secs(if self.has_unsteady_clocks { within(0..61) } else { 0 });
            let moment = Moment { instant: self.begun_at + time, wall: UNIX_EPOCH + time + ahead };
            self.nodes[index].now = self.now;
            self.nodes[index].moment = moment;
            self.carry_messages(index);
            self.serve_lease(index);
            self.serve_records(index);
            if self.nodes[index].run() {
                self.start_calls(index, moment)?;
            }
        }
        self.nodes.retain(|node| node.phase != Phase::Gone || node.lease.is_some() || !node.sent.is_empty());
        Ok(())
    }

    fn carry_messages(&mut self, index: usize) {
        let now = self.now;
        while let sender = &mut self.nodes[index]
            && let Some((_, message)) = sender.sent.pop_front_if(|(at, _)| now >= sender.stalled_until.max(*at))
        {
            let is_connected = now >= sender.cut_until;
            for node in &mut self.nodes {
                let is_receiver = message.to.as_ref().map_or(node.name != message.from, |to| *to == node.name);
                if is_receiver && is_connected && now >= node.cut_until && !chance(self.lost_messages) {
                    node.inbox.push_back((now + within(0..60), message.clone()));
                }
            }
        }
    }

    /// Plays the broker's part in the node's lease and its election.
    fn serve_lease(&mut self, index: usize) {
        let now = self.now;
        let node = &mut self.nodes[index];
        if node.phase == Phase::Gone {
            // The end of the lease can overtake the goodbye.
            let ended = node.lease.take();
            self.winner.take_if(|(id, _)| ended.is_some_and(|held| held.lease.id == *id));
            return;
        }
        let instant = tokio::time::Instant::from(node.moment.instant);
        let is_fresh = |held: &HeldLease| instant < held.lease.renewed_at() + LEASE_RENEWAL_INTERVAL;
        if now < node.cut_until || node.lease.as_ref().is_some_and(is_fresh) {
            return;
        }
        if let Some(ended) = node.lease.take_if(|held| held.is_lost || !held.lease.serves_at(instant)) {
            ended.lease.give_up();
        }
        // Unlike the `LeaseKeeper`, this does not pause after a lost lease, so the election is tested without that
        // help.
        let id = random();
        let begin = || HeldLease { lease: Arc::new(Lease::new(id, instant, instant)), is_lost: false };
        let lease = &node.lease.get_or_insert_with(begin).lease;
        lease.note_renewal(instant);
        let is_granted = node.candidacy.must_acquire(lease, instant) && self.winner.is_none_or(|(_, end)| now >= end);
        if is_granted {
            node.candidacy.handle_granted(lease.clone(), now * 1_000);
        }
        if is_granted || self.winner.is_some_and(|(id, _)| id == lease.id) {
            self.winner = Some((lease.id, now + ms(LEASE_DURATION)));
        }
    }

    fn serve_records(&mut self, index: usize) {
        let now = self.now;
        let node = &mut self.nodes[index];
        let Some((_, request)) = node.record_request.take_if(|(at, _)| now >= *at) else { return };
        let mut answer = Ok(Vec::new());
        match request {
            _ if now < node.cut_until => answer = Err("no connection".into()),
            RecordRequest::Load => answer = Ok(self.records.clone()),
            RecordRequest::Store(records) => {
                for (key, record) in records {
                    if self.is_full && !record.is_empty() {
                        answer = Err("full".into());
                    } else {
                        self.records[usize::from(key)] = record;
                    }
                }
            }
        }
        node.state.handle_record_answer(answer);
        match node.phase {
            Phase::Serving => steps::begin_confirmation(node),
            Phase::CompletingRecords => steps::request_records(node),
            _ => {}
        }
    }

    fn start_calls(&mut self, index: usize, moment: Moment) -> Result<(), Broken> {
        let standing = self.nodes[index].standing();
        while let Some((attempt, change)) = self.nodes[index].state.poll_call(standing, MAX_CALLS, moment) {
            if self.nodes.iter().flat_map(|node| &node.calls).any(|(_, (_, other), _)| other.id() == change.id()) {
                return Err((OnlineRule::Order, format!("{change:?} comes during another call")));
            }
            let result =
                if chance(self.failing_calls) { Err(Retry::new()) } else { Ok(self.backend.accept(&change)?) };
            self.nodes[index].calls.push((self.now + within(0..600), (attempt, change), result));
        }
        Ok(())
    }
}

/// A node waits for the broker to have its first `sent_count` messages.
struct Confirmation {
    sent_count: usize,
    until: Millis,
}

impl Node {
    /// Gives the state machine the input that is due. Returns whether it may start calls.
    fn run(&mut self) -> bool {
        let now = self.now;
        self.confirmation.take_if(|confirmation| now >= confirmation.until || now < self.cut_until);
        let oldest_unsent = self.sent_count - self.sent.len();
        if self.confirmation.take_if(|confirmation| confirmation.sent_count <= oldest_unsent).is_some() {
            self.state.handle_confirmed();
        }
        for (_, (attempt, _), result) in self.calls.extract_if(.., |(end, ..)| now >= *end) {
            self.state.handle_result(attempt, result, self.moment);
        }
        match self.phase {
            Phase::Serving if now >= self.tick_at => {
                self.tick();
                steps::begin_confirmation(self);
            }
            Phase::Closed => {
                self.tick();
                self.phase = Phase::FinishingCalls;
            }
            Phase::FinishingCalls if self.calls.is_empty() => {
                steps::begin_stop(self);
                self.phase = Phase::CompletingRecords;
            }
            Phase::CompletingRecords if self.record_request.is_none() => {
                steps::leave(self);
                self.phase = Phase::Gone;
            }
            _ => {}
        }
        self.phase == Phase::Serving
    }

    fn tick(&mut self) {
        self.tick_at = self.now + ms(ONLINE_TICK);
        let sockets = self.sockets.clone();
        steps::tick(self, || sockets.take_changes());
    }
}

impl OnlineIo for Node {
    fn node(&mut self) -> &mut OnlineNode {
        &mut self.state
    }

    fn moment(&self) -> Moment {
        self.moment
    }

    fn standing(&self) -> Standing {
        let lease = self.lease.as_ref().map(|held| &*held.lease);
        self.candidacy.standing(lease, self.now >= self.cut_until, self.moment.instant.into())
    }

    fn receive(&mut self) {
        let now = self.now;
        while let Some((_, message)) = self.inbox.pop_front_if(|(at, _)| now >= *at) {
            self.state.handle_message(&message.from, &message.payload).expect("a valid message");
        }
    }

    fn send(&mut self) {
        let now = self.now;
        for (to, payload) in self.state.take_messages().into_iter().filter(|_| now >= self.cut_until) {
            self.sent_count += 1;
            self.sent.push_back((now + within(0..60), Rc::new(Message { from: self.name.clone(), to, payload })));
        }
    }

    fn publish_state(&mut self) {
        self.candidacy.candidate = self.state.candidate();
    }

    fn cancel_calls(&mut self) {
        self.calls.clear();
    }

    fn is_confirming(&self) -> bool {
        self.confirmation.is_some()
    }

    fn request_records(&mut self, request: RecordRequest) {
        self.record_request = Some((self.now + within(0..150), request));
    }

    fn ask_broker(&mut self) {
        self.confirmation = Some(Confirmation { sent_count: self.sent_count, until: self.now + ms(CONFIRM_TIMEOUT) });
    }
}
