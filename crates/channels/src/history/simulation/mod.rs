//! Runs the state machines of this folder with clients that connect, disconnect and read slowly while messages are
//! sent, on one node or on several that share the log of a broker. The broker loses answers, connections, its newest
//! entries or all of them. Its log is full at times. Nodes read late, restart, and have other limits, and nodes of an
//! older release cannot read all entries.
//!
//! Each client must get each message of its topic once and in order, or be told of a gap, at the latest [`QUIET`] after
//! the last fault. A seed determines the whole schedule: `HISTORY_SEED=n` runs only the schedule with this seed,
//! `HISTORY_SCHEDULES=n` runs n schedules. Each [`HistoryFault`] breaks one rule on purpose, and the simulation must
//! notice it. The patches `xtask/planted/history-*` do the same within the state machines.

mod answers;
mod broker;
mod client;
mod crashes;
mod deploys;
mod give_ups;
mod hiccups;
mod link;
mod loss_reports;
mod node;
pub(super) mod scene;
mod space;
mod stops;
mod truth;

use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use wingbeat_base::SeededRandom;
use wingbeat_phoenix::hooks::TopicPattern;
use wingbeat_phoenix::{Payload, Topic};
use wingbeat_transport::workers::ConnectionId;

use super::feed::Feed;
use super::moment::Moment;
use super::progress::{Excluded, MemberSink};
use super::shared_log::entry::EntryContent;
use super::state::Patterns;
use super::*;
use crate::access::{Revocation, RevocationKey};
use crate::delivery::{
    Author, Broadcast, BroadcastContext, LogPlace, Member, MemberId, Position, Registry, SubscriberId, connection,
};
use broker::{HistoryBroker, ReadSession};
use client::HistoryClient;
use node::{HistoryNode, Worker};
use truth::EntryTree;

const SCHEDULES: u64 = 200;
const STEPS: usize = 250;
const TOPICS: [&str; 2] = ["log:0", "log:1"];

/// The time at the end of a schedule in which nothing fails and nobody sends.
const QUIET: Duration = Duration::from_secs(15);

/// A deliberate mistake in the code around the state machines, which the simulation must notice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HistoryFault {
    /// A client joins again without the sender id that it got in its earlier join.
    ForgetsAuthor,
    /// A client takes the position of a heartbeat before its join is answered.
    EagerHeartbeat,
    /// A client is not told of a gap after its join.
    HidesGap,
    /// The broker appends an entry again that it has got before.
    ForgetsIds,
    /// A read continues with the entries of another log.
    ReadsAnyLog,
    /// A read waits for ever if there is no entry.
    ReadsForEver,
    /// A worker does not run its timer.
    NoTimer,
    /// A worker sends only the first share of the gaps that follow a loss.
    NoGapShares,
    /// A replay is not resumed when its client has read.
    NeverDrains,
    /// A worker does not move past the messages that it has skipped before it answers a client.
    NoCatchUp,
    /// A node trims the log beyond its checkpoint. Only [`deploys`] forbids the resulting gaps.
    TrimsTooFar,
    /// A node forgets its revocations together with its histories. [`hiccups`] tries this fault and the next two.
    ForgetsRevocations,
    /// A node expects to read back an entry that the broker has ignored as a duplicate.
    ExpectsDuplicates,
    /// A node closes no sockets when it learns of a revocation late.
    NoLateLogout,
    /// The size limit of an append spares no entries. [`crashes`] tries this fault.
    SparesNothing,
    /// The histories of stopped nodes count in a full broker, too. [`space`] tries this fault.
    CountsStoppedNodes,
    /// A node that stops only asks for the log's bounds. [`stops`] tries this fault.
    TrustsBounds,
    /// A node does not report a broadcast that a full queue has rejected. [`give_ups`] tries this fault.
    HidesLoss,
}

const FAULTS: [HistoryFault; 10] = [
    HistoryFault::ForgetsAuthor,
    HistoryFault::EagerHeartbeat,
    HistoryFault::HidesGap,
    HistoryFault::ForgetsIds,
    HistoryFault::ReadsAnyLog,
    HistoryFault::ReadsForEver,
    HistoryFault::NoTimer,
    HistoryFault::NoGapShares,
    HistoryFault::NeverDrains,
    HistoryFault::NoCatchUp,
];

/// State that all parts of the simulation share.
struct HistoryWorld {
    random: SeededRandom,
    start: Instant,
    now: Instant,
    fault: Option<HistoryFault>,
    /// Whether the broker still loses answers.
    has_faults: bool,
    /// Whether nodes [give up broadcasts](give_ups).
    has_give_ups: bool,
    connection: ConnectionId,
    instances: u32,
    topics: Vec<Topic>,
    /// For each message, by its number: its topic, and the client that has sent it and must not get it.
    messages: Vec<(usize, Option<usize>)>,
    /// The histories of each node that has started, and a reference that lives as long as the node.
    roster: Vec<(Vec<HistorySummary>, Weak<()>)>,
    /// The revocations that the broker has confirmed, each with its id.
    revoked: Vec<(Topic, Revocation)>,
    truth: EntryTree,
    reach: HistoryCoverage,
}

/// Counts how often each interesting case occurs: a case that never occurs is not tested.
#[derive(Clone, Copy, Debug, Default)]
struct HistoryCoverage {
    heard: u64,
    recovered: u64,
    gaps: u64,
    ahead: u64,
    lost_ends: u64,
    flushes: u64,
    announced_while_congested: u64,
    caught_up: u64,
    checkpoints: u64,
    checkpoint_bytes: u64,
    loss_reports: u64,
    gap_shares: u64,
}

impl HistoryCoverage {
    fn counts(self) -> [u64; 10] {
        [
            self.heard,
            self.recovered,
            self.gaps,
            self.ahead,
            self.lost_ends,
            self.flushes,
            self.announced_while_congested,
            self.caught_up,
            self.checkpoints,
            self.gap_shares,
        ]
    }
}

impl HistoryWorld {
    fn new(seed: u64, fault: Option<HistoryFault>, connection: ConnectionId) -> Self {
        let start = Instant::now();
        Self {
            random: SeededRandom::new(seed),
            start,
            now: start,
            fault,
            has_faults: true,
            has_give_ups: false,
            connection,
            instances: 0,
            topics: TOPICS.map(Topic::from).into(),
            messages: Vec::new(),
            roster: Vec::new(),
            revoked: Vec::new(),
            truth: EntryTree::default(),
            reach: HistoryCoverage::default(),
        }
    }

    fn has(&self, fault: HistoryFault) -> bool {
        self.fault == Some(fault)
    }

    /// The histories of each running node.
    fn running(&self) -> impl Iterator<Item = &Vec<HistorySummary>> {
        let counts_all = self.has(HistoryFault::CountsStoppedNodes);
        self.roster
            .iter()
            .filter(move |(_, node)| counts_all || node.strong_count() > 0)
            .map(|(histories, _)| histories)
    }

    fn moment(&self) -> Moment {
        Moment { instant: self.now, wall: SystemTime::UNIX_EPOCH + (self.now - self.start) }
    }

    fn new_member(&mut self) -> MemberId {
        self.instances += 1;
        MemberId { connection: self.connection, instance: self.instances }
    }
}

/// Runs one schedule. `Err` says which rule was broken.
fn run(seed: u64, fault: Option<HistoryFault>, connection: ConnectionId) -> Result<HistoryCoverage, String> {
    run_in(&mut HistoryWorld::new(seed, fault, connection))
}

fn run_in(world: &mut HistoryWorld) -> Result<HistoryCoverage, String> {
    let has_broker = world.random.chance(70);
    let mut broker = has_broker.then(HistoryBroker::default);
    let count = if has_broker { world.random.within(1..4) } else { 1 };
    let (usual, has_small_log) = (random_history(world), world.random.chance(30));
    let new_node = |world: &mut HistoryWorld| {
        let history = if world.random.chance(20) { random_history(world) } else { usual };
        let max_bytes = if has_small_log { world.random.within(500..2_000) as usize } else { history.max_bytes };
        HistoryNode::new(history.with_max_bytes(max_bytes), has_broker, world).with_late_answers(world)
    };
    let mut nodes: Vec<_> = (0..count).map(|_| new_node(world)).collect();
    let mut clients: Vec<_> = (0..world.random.within(1..6) as usize).map(HistoryClient::new).collect();
    for _ in 0..STEPS {
        let most = if world.random.chance(2) { 3_000 } else { 100 };
        world.now += world.random.upto(Duration::from_millis(most));
        let (node, client) = (world.random.index(nodes.len()), world.random.index(clients.len()));
        let (worker, topic) = (world.random.index(nodes[node].workers.len()), world.random.index(TOPICS.len()));
        match world.random.within(0..100) {
            0..2 if world.has_give_ups => nodes[node].give_up(topic, broker.as_mut(), world),
            0..12 => clients[client].say(&mut nodes, world),
            12..17 => nodes[node].broadcast(topic, None, world),
            17..20 => nodes[node].announce(node, topic, &mut clients, world)?,
            20..42 => drop(nodes[node].work(broker.as_mut(), world)),
            42..48 => nodes[node].turn(worker, 1, &mut clients, world),
            48..55 => nodes[node].turn(worker, usize::MAX, &mut clients, world),
            55..57 => drop(nodes[node].send_gaps(worker, &mut clients, world)),
            57..78 => drop(clients[client].receive(&nodes, world)?),
            78..90 => prepare(client, &mut clients, &nodes, world).join(&mut nodes, world),
            90..93 => prepare(client, &mut clients, &nodes, world).beat(&nodes),
            93..95 => clients[client].cut(&nodes, world),
            95 => {
                // A client that has read everything and returns at once is often ahead of its next worker.
                for client in 0..clients.len() {
                    while clients[client].receive(&nodes, world)? {}
                    clients[client].cut(&nodes, world);
                    (0..3).for_each(|_| prepare(client, &mut clients, &nodes, world).join(&mut nodes, world));
                }
            }
            96..98 => broker.iter_mut().for_each(|broker| broker.fail(world)),
            _ if world.random.chance(20) && has_broker => {
                clients.iter_mut().filter(|client| client.is_at(node)).for_each(|client| client.cut(&nodes, world));
                nodes[node] = new_node(world);
            }
            _ => {}
        }
    }
    world.has_faults = false;
    broker.iter_mut().for_each(HistoryBroker::recover);
    pass_quiet_time(broker.as_mut(), &mut nodes, &mut clients, world)?;
    clients.iter_mut().try_for_each(|client| client.check_all_heard(world))?;
    // Check confirmed messages only if the log has lost entries at most once, and has dropped no old ones. A second
    // loss can remove the report of the first, and a node that is behind cannot tell dropped entries from lost ones.
    let log_losses = world.reach.lost_ends + world.reach.flushes;
    let are_losses_noticed = broker.is_some_and(|broker| !broker.has_dropped()) && log_losses <= 1;
    for node in &nodes {
        let confirmed = if are_losses_noticed { &node.confirmed[..] } else { &[] };
        // The log can lose the report of a message that a node has given up, just as it can lose a confirmed message.
        let given_up = if are_losses_noticed || log_losses == 0 { &node.given_up[..] } else { &[] };
        for number in confirmed.iter().chain(given_up) {
            clients.iter().try_for_each(|client| client.check_confirmed(*number, world))?;
        }
    }
    Ok(world.reach)
}

fn random_history(world: &mut HistoryWorld) -> History {
    let max_age = Duration::from_secs(if world.random.chance(20) { 5 } else { 300 });
    History::new().with_max_messages(world.random.within(3..40) as usize).with_max_age(max_age)
}

/// Moves the client's worker past the messages that it has skipped, as a worker does before it answers. Returns the
/// client.
fn prepare<'a>(
    client: usize,
    clients: &'a mut [HistoryClient],
    nodes: &[HistoryNode],
    world: &mut HistoryWorld,
) -> &'a mut HistoryClient {
    if let Some((node, worker)) = clients[client].worker().filter(|_| !world.has(HistoryFault::NoCatchUp)) {
        world.reach.caught_up += u64::from(nodes[node].catch_up(worker, clients));
    }
    &mut clients[client]
}

/// Lets [`QUIET`] pass. All nodes, workers and clients do their pending work, and clients without a connection join.
fn pass_quiet_time(
    mut broker: Option<&mut HistoryBroker>,
    nodes: &mut [HistoryNode],
    clients: &mut [HistoryClient],
    world: &mut HistoryWorld,
) -> Result<(), String> {
    let end = world.now + QUIET;
    while world.now < end {
        world.now += Duration::from_millis(500);
        for client in 0..clients.len() {
            (0..3).for_each(|_| prepare(client, clients, nodes, world).join(nodes, world));
        }
        while nodes.iter_mut().any(|node| node.work(broker.as_deref_mut(), world)) {}
        for node in &mut *nodes {
            for worker in 0..node.workers.len() {
                node.turn(worker, usize::MAX, clients, world);
                while node.send_gaps(worker, clients, world) {}
            }
        }
        for client in &mut *clients {
            while client.receive(nodes, world)? {}
        }
    }
    Ok(())
}

fn env(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

#[test]
fn each_client_hears_each_message_once_and_in_order_or_is_told_of_a_gap() {
    let connection = connection();
    if let Some(seed) = env("HISTORY_SEED") {
        println!("{:?}", run(seed, None, connection).unwrap_or_else(|broken| panic!("{broken}")));
        return;
    }
    let schedules = env("HISTORY_SCHEDULES").unwrap_or(SCHEDULES);
    let threads = thread::available_parallelism().map_or(1, |count| count.get() as u64);
    let add = |sum: [u64; 10], counts: [u64; 10]| std::array::from_fn(|index| sum[index] + counts[index]);
    let one = |seed| run(seed, None, connection).unwrap_or_else(|broken| panic!("HISTORY_SEED={seed}: {broken}"));
    let some =
        |thread: u64| (thread..schedules).step_by(threads as usize).map(|seed| one(seed).counts()).fold([0; 10], add);
    let reach = thread::scope(|scope| {
        let running: Vec<_> = (0..threads).map(|thread| scope.spawn(move || some(thread))).collect();
        let results = running.into_iter().map(thread::ScopedJoinHandle::join);
        results.map(|result| result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))).fold([0; 10], add)
    });
    println!(
        "heard, recovered, gaps, ahead, lost ends, flushes, announced while congested, caught up, checkpoints, \
         shares of gaps: {reach:?}"
    );
    assert!(reach.iter().all(|count| *count * 50 > schedules), "something hardly ever happens: {reach:?}");
}

#[test]
fn each_rule_is_needed() {
    let connection = connection();
    for fault in FAULTS {
        let broken = (0..5_000).find_map(|seed| run(seed, Some(fault), connection).err());
        assert!(broken.is_some(), "nobody notices {fault:?}");
    }
}
