//! Replaces nodes while a busy topic pushes all other entries out of the log, many times over. The broker loses only
//! its answers and no data, so each new node must give clients the same messages as a node that has run all the time.

use super::*;
use crate::history::marks::PositionCheck;
use crate::history::shared_log::control::{CheckpointPart, ControlMessage, HeldHistory};

const STEPS: usize = 600;

/// The number of topics. The first topic is the busy one.
const TOPICS: usize = 12;

/// A memory limit, in bytes, so high that only the limit on the number of messages drops any. With a lower limit, nodes
/// may differ by a few messages.
const ROOMY: usize = 8_000;

struct DeployCluster {
    broker: HistoryBroker,
    /// The first node has the full limits of the history. The other nodes may have lower limits.
    nodes: Vec<HistoryNode>,
    /// The node that new nodes are compared with. It has the full limits and runs all the time, but appends nothing.
    witness: HistoryNode,
    history: History,
    /// Positions that clients may have.
    positions: Vec<Position>,
}

impl DeployCluster {
    fn new(world: &mut HistoryWorld) -> Self {
        world.topics = (0..TOPICS).map(|number| format!("log:{number}").into()).collect();
        let max_bytes = if world.random.chance(70) { ROOMY } else { ROOMY / 2 };
        let history = History::new().with_max_age(Duration::from_hours(24)).with_max_bytes(max_bytes);
        let history = history.with_max_messages(world.random.within(1..5) as usize);
        let nodes = (0..world.random.within(1..4)).map(|_| new_node(history, world)).collect();
        Self {
            broker: HistoryBroker::default(),
            nodes,
            witness: new_node(history, world),
            history,
            positions: Vec::new(),
        }
    }

    fn step(&mut self, world: &mut HistoryWorld) {
        world.now += world.random.upto(Duration::from_millis(200));
        let topic = if world.random.chance(92) { 0 } else { world.random.index(TOPICS) };
        let sender = world.random.index(self.nodes.len());
        self.nodes[sender].broadcast(topic, None, world);
        for _ in 0..3 * self.nodes.len() {
            let node = world.random.index(self.nodes.len());
            self.nodes[node].work(Some(&mut self.broker), world);
        }
        while self.witness.read(&self.broker, world) {}
        if self.witness.feed.state().last().place.offset > 0 && world.random.chance(4) {
            self.positions.push(self.witness.feed.state().last());
        }
    }

    /// Lets time pass in which nobody sends.
    fn rest(&mut self, world: &mut HistoryWorld) {
        for _ in 0..20 {
            world.now += Duration::from_secs(1);
            while self.nodes.iter_mut().fold(false, |works, node| works | node.work(Some(&mut self.broker), world)) {}
            while self.witness.read(&self.broker, world) {}
        }
    }

    /// Kills one node or all, at any point of their work, and starts others.
    fn replace(&mut self, world: &mut HistoryWorld) -> Result<(), String> {
        let (one, is_all) = (world.random.index(self.nodes.len()), world.random.chance(40));
        for index in (0..self.nodes.len()).filter(|index| is_all || *index == one) {
            let is_lower = index > 0 && world.random.chance(50);
            let lower = self.history.with_max_messages(1).with_max_bytes(1_000).with_max_age(Duration::from_secs(9));
            self.nodes[index] = new_node(if is_lower { lower } else { self.history }, world).with_late_answers(world);
        }
        self.rest(world);
        self.check(world)
    }

    /// Compares the messages that the first node recovers with those that were sent, and with those of the node that
    /// has run all the time.
    fn check(&self, world: &HistoryWorld) -> Result<(), String> {
        if !self.nodes.iter().all(HistoryNode::is_ready) {
            return Err("a node is not ready".into());
        }
        let end = self.nodes[0].feed.state().last();
        for after in &self.positions {
            let mut sent = world.truth.between(*after, end).ok_or("the log has lost entries")?;
            sent.sort_unstable();
            for (index, topic) in world.topics.iter().enumerate() {
                let sent = Vec::from_iter(sent.iter().copied().filter(|it| world.messages[*it as usize].0 == index));
                let [new, old] = [&self.nodes[0], &self.witness].map(|node| missed(node, topic, *after));
                if new.as_ref().is_some_and(|new| *new != sent) || (self.history.max_bytes == ROOMY && new != old) {
                    return Err(format!(
                        "{topic} after {after}: sent {sent:?}, the witness has {old:?}, the node {new:?}"
                    ));
                }
            }
        }
        Ok(())
    }
}

fn new_node(history: History, world: &mut HistoryWorld) -> HistoryNode {
    let mut node = HistoryNode::new(history, true, world);
    node.is_old = false;
    node
}

/// The sorted numbers of the messages that a client with the position `after` recovers; `None` for a gap.
pub(super) fn missed(node: &HistoryNode, topic: &Topic, after: Position) -> Option<Vec<u64>> {
    let (history, mut state) = (node.feed.patterns().find(topic)?, node.feed.state());
    let end = (state.marks.check(after) == PositionCheck::Known).then(|| state.last())?;
    let missed = state.next_missed(history, topic, after.place, end, |_| true)?;
    let mut numbers = Vec::from_iter(missed.iter().map(|it| it.event().parse::<u64>().expect("a number")));
    numbers.sort_unstable();
    Some(numbers)
}

fn run(seed: u64, fault: Option<HistoryFault>) -> Result<(), String> {
    let world = &mut HistoryWorld::new(seed, fault, connection());
    let mut cluster = DeployCluster::new(world);
    cluster.rest(world);
    for _ in 0..STEPS {
        cluster.step(world);
        if world.random.within(0..150) == 0 {
            cluster.replace(world)?;
        }
    }
    cluster.replace(world)?;
    let (of_checkpoints, written) = (world.reach.checkpoint_bytes, cluster.broker.written());
    match cluster.broker.has_dropped() && 2 * of_checkpoints <= written {
        true => Ok(()),
        false => Err(format!("checkpoints are {of_checkpoints} of {written} bytes, or the log was never full")),
    }
}

#[test]
fn a_new_node_answers_as_one_that_has_run_all_the_time() {
    let seeds = env("HISTORY_SEED").map_or(0..env("HISTORY_SCHEDULES").unwrap_or(SCHEDULES) / 20, |it| it..it + 1);
    seeds.for_each(|seed| run(seed, None).unwrap_or_else(|broken| panic!("HISTORY_SEED={seed}: {broken}")));
}

#[test]
fn a_trim_beyond_the_checkpoint_is_noticed() {
    assert!((0..SCHEDULES).any(|seed| run(seed, Some(HistoryFault::TrimsTooFar)).is_err()));
}

#[test]
fn a_node_gets_ready_although_the_log_drops_entries_before_each_of_its_calls() {
    let world = &mut HistoryWorld::new(0, None, connection());
    world.has_faults = false;
    let history = History::new().with_max_bytes(2_000);
    let (mut broker, mut sender, mut late) =
        (HistoryBroker::default(), new_node(history, world), new_node(history, world));
    for step in 0..300 {
        world.now += Duration::from_millis(100);
        sender.broadcast(0, None, world);
        while sender.work(Some(&mut broker), world) {}
        if step >= 100 {
            late.work(Some(&mut broker), world);
        }
    }
    assert!(broker.has_dropped() && late.is_ready());
}

#[test]
fn frequent_checkpoints_do_not_delay_a_node_with_higher_limits() {
    let world = &mut HistoryWorld::new(0, None, connection());
    world.has_faults = false;
    let history = History::new().with_max_messages(2).with_max_bytes(2_000);
    let mut broker = HistoryBroker::default();
    let mut nodes = vec![new_node(history, world)];
    let mut step = |nodes: &mut [HistoryNode], world: &mut HistoryWorld| {
        world.now += Duration::from_millis(20);
        nodes[0].broadcast(0, None, world);
        while nodes.iter_mut().fold(false, |works, node| works | node.work(Some(&mut broker), world)) {}
    };
    (0..200).for_each(|_| step(&mut nodes, world));
    nodes.push(new_node(history.with_max_messages(3), world));
    let begun = world.now;
    let checkpoints = world.reach.checkpoints;
    while !nodes[1].is_ready() {
        step(&mut nodes, world);
    }
    assert!(world.reach.checkpoints > checkpoints + 2);
    assert!((2..4).contains(&(world.now - begun).as_secs()), "{:?}", world.now - begun);
}

/// Returns a cluster with a new node and a running node, whose log has lost all but its last entry. An operator, or a
/// node of an older release, may keep the log shorter than the nodes ask for.
fn with_short_log(max_messages: usize, world: &mut HistoryWorld) -> DeployCluster {
    let mut cluster = DeployCluster::new(world);
    cluster.history = cluster.history.with_max_bytes(ROOMY).with_max_messages(max_messages);
    (cluster.nodes, cluster.witness) = (vec![new_node(cluster.history, world)], new_node(cluster.history, world));
    cluster.rest(world);
    (0..STEPS).for_each(|_| cluster.step(world));
    cluster.rest(world);
    cluster.broker.keep_bytes(0);
    cluster.nodes.insert(0, new_node(cluster.history, world));
    cluster
}

fn work_until_the_first_is_ready(cluster: &mut DeployCluster, world: &mut HistoryWorld) {
    while !cluster.nodes[0].is_ready() {
        world.now += Duration::from_millis(10);
        cluster.nodes.iter_mut().for_each(|node| _ = node.work(Some(&mut cluster.broker), world));
    }
}

/// Plays a row of the table `LATE_CHECKPOINT` in `shared_log/node/tests.rs`.
pub(in crate::history) fn answer_new_node(other_node: &str, pause: &str) -> [String; 3] {
    let world = &mut HistoryWorld::new(0, None, connection());
    world.has_faults = false;
    let mut cluster = with_short_log(4, world);
    if other_node == "is gone" {
        cluster.nodes.truncate(1);
    }
    let begun = world.now;
    let step = |cluster: &mut DeployCluster, world: &mut HistoryWorld| {
        world.now += Duration::from_millis(10);
        let running = if world.now < begun + scene::seconds(pause) { 1 } else { 2 };
        for node in cluster.nodes.iter_mut().take(running) {
            node.work(Some(&mut cluster.broker), world);
        }
    };
    let answer = |cluster: &DeployCluster, world: &HistoryWorld| {
        if cluster.check(world).is_ok() { "messages" } else { "gap" }.to_owned()
    };

    while !cluster.nodes[0].is_ready() {
        step(&mut cluster, world);
    }
    let ready_after = format!("{} s", (world.now - begun).as_secs());
    let at_first = answer(&cluster, world);
    (0..2_000).for_each(|_| step(&mut cluster, world));
    [ready_after, at_first, answer(&cluster, world)]
}

#[test]
fn a_new_node_asks_for_a_checkpoint_that_the_log_has_lost() {
    let world = &mut HistoryWorld::new(0, None, connection());
    let mut cluster = with_short_log(4, world);
    work_until_the_first_is_ready(&mut cluster, world);
    cluster.nodes.truncate(1);
    cluster.rest(world);
    assert_eq!(cluster.check(world), Ok(()));
}

#[test]
fn a_checkpoint_takes_time_and_a_new_node_waits_for_the_next_writer_if_the_first_dies() {
    let world = &mut HistoryWorld::new(0, None, connection());
    let mut cluster = with_short_log(50, world);
    let before = world.reach;
    world.has_faults = false;
    while cluster.nodes.iter_mut().fold(false, |works, node| works | node.work(Some(&mut cluster.broker), world)) {}
    assert!(world.reach.checkpoint_bytes > before.checkpoint_bytes && world.reach.checkpoints == before.checkpoints);
    // Replace the node that writes the checkpoint with `witness`, which has all messages and from now on may append.
    cluster.nodes[1] = std::mem::replace(&mut cluster.witness, new_node(cluster.history, world));
    work_until_the_first_is_ready(&mut cluster, world);
    assert_eq!(world.reach.checkpoints, before.checkpoints + 1);
}

#[test]
fn a_control_message_about_a_former_log_causes_no_checkpoints() {
    let world = &mut HistoryWorld::new(0, None, connection());
    world.has_faults = false;
    let mut cluster = DeployCluster::new(world);
    cluster.rest(world);
    let history = cluster.nodes[0].feed.patterns().summaries()[0].clone();
    let control = ControlMessage::Histories(vec![HeldHistory { history, lacks: 500 }]).encode(1, world.moment().wall);
    cluster.broker.append(1, &EntryContent { mark: 1, messages: vec![control] }.encode(), None, world);
    let before = cluster.broker.bounds().expect("a log").last;
    cluster.rest(world);
    assert_eq!(cluster.broker.bounds().expect("a log").last, before);
}

#[test]
fn a_new_node_finds_the_checkpoint_although_the_log_begins_with_a_bid_that_has_lost() {
    let world = &mut HistoryWorld::new(0, None, connection());
    let mut node = new_node(History::new(), world);
    let of = HeldHistory { history: node.feed.patterns().summaries()[0].clone(), lacks: 0 };
    let bid = |id, seen| ControlMessage::Bid { id, seen, of: of.clone() };
    let part = |id| ControlMessage::Part(CheckpointPart { id, number: 0, is_last: true, bytes: bytes::Bytes::new() });
    let mut broker = HistoryBroker::default();
    for (mark, control) in (1..).zip([bid(1, 0), part(1), bid(2, 0), bid(3, 2), part(3)]) {
        let messages = vec![control.encode(1, world.moment().wall)];
        broker.append(mark.into(), &EntryContent { mark, messages }.encode(), None, world);
    }
    broker.trim(3);
    while node.read(&broker, world) {}
    assert_eq!(node.feed.state().checkpoints.newest_checkpoint(), 4);
}

#[test]
fn the_log_of_an_older_release_gets_no_checkpoint_at_once() {
    let world = &mut HistoryWorld::new(0, None, connection());
    world.has_faults = false;
    let mut cluster = DeployCluster::new(world);
    cluster.broker.loses_control = true;
    cluster.rest(world);
    (0..STEPS).for_each(|_| cluster.step(world));
    cluster.rest(world);
    cluster.broker.keep_bytes(cluster.history.max_bytes * 2);
    cluster.broker.loses_control = false;
    cluster.nodes = vec![new_node(cluster.history, world)];
    cluster.rest(world);
    assert!(cluster.nodes[0].is_ready() && world.reach.checkpoint_bytes == 0);
}
