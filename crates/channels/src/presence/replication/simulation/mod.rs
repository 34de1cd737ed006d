//! Simulates replicas in a network that loses, delays, duplicates and reorders messages, and that splits and heals.
//! Nodes crash, restart and leave. A seed determines everything. In the end, all nodes must list the same presences:
//! all that exist, and no others. Whenever a node has published its collected changes, its clients must show the
//! presences that the node lists.
//!
//! `PRESENCE_SEED=n` runs only the schedule with this seed, `PRESENCE_SCHEDULES=n` runs n schedules.

mod node;

use std::collections::BTreeMap;
use std::thread;

use serde_json::json;
use tokio::time::Instant;
use wingbeat_base::SeededRandom;
use wingbeat_phoenix::Topic;

use super::options::CLOCK_SAMPLE_PERIODS;
use super::*;
use crate::presence::client::IgnoringTracker;
use crate::presence::meta::{Meta, MetaObject, Refs};
use crate::presence::options::PresenceRules;
use crate::presence::shard::PresenceShard;
use crate::presence::{PresenceMode, PresenceOptions};
use node::{NodeSettings, NodeView, PresenceNode};

const SCHEDULES: u64 = 200;

const PERIOD: Duration = Duration::from_millis(100);

/// There are few topics and keys, so that topics and keys can have one presence or many. The last topic is rarely
/// chosen, so it is often empty.
const TOPICS: [&str; 8] = ["t0", "t0", "t0", "t1", "t1", "t1", "t1", "t2"];

fn settings(random: &mut SeededRandom) -> NodeSettings {
    let rules = PresenceRules::default();
    for topic in ["t0", "t1", "t2"] {
        let mode = if random.chance(30) { PresenceMode::CountOnly } else { PresenceMode::Full };
        let diff_period = [Duration::ZERO, PERIOD / 2, PERIOD * 3, PERIOD * 8][random.index(4)];
        rules.add(topic, PresenceOptions { mode, ..PresenceOptions::new().with_window(diff_period) });
        if random.chance(30) {
            rules.add_tracker(topic, IgnoringTracker);
        }
    }
    let fetch = if random.chance(20) { PERIOD } else { Duration::ZERO };
    let object = MetaObject::new(json!({}), 10).expect("an object");
    NodeSettings { begun: Instant::now(), rules, refs: Refs::new(), object, fetch }
}

enum PresenceWorldEvent {
    Deliver { to: usize, from: usize, message: Bytes },
    Timeout { node: usize, vsn: u64 },
    Operation,
}

/// Counts rare cases over all schedules, because a case that never happens is not tested.
#[derive(Default)]
struct PresenceCoverage {
    restarts: u64,
    downs: u64,
    gaps: u64,
    /// The number of answers with only the missed changes (`small`), and with all presences (`whole`).
    small: u64,
    whole: u64,
    third_hand: u64,
    in_parts: u64,
    empty_lists: u64,
}

struct PresenceWorld {
    random: SeededRandom,
    now: Duration,
    settings: NodeSettings,
    options: ReplicationOptions,
    max_bytes: usize,
    loss: u64,
    doubles: u64,
    delay: Duration,
    is_calm: bool,
    nodes: Vec<Option<PresenceNode>>,
    /// `blocked[from][to]`: whether messages in this direction are lost.
    blocked: Vec<Vec<bool>>,
    /// The pending events, ordered by the time when they are due, then by the order in which they were created.
    events: BTreeMap<(Duration, u64), PresenceWorldEvent>,
    count: u64,
    reach: PresenceCoverage,
}

impl PresenceWorld {
    fn new(seed: u64) -> Self {
        let mut random = SeededRandom::new(seed);
        let nodes = match random.within(0..10) {
            0..6 => 3,
            6..8 => 4,
            8 => 5,
            _ => random.within(6..8),
        } as usize;
        let silent = random.within(1..5) as u32;
        let down = PERIOD * (2 * silent + random.within(0..3) as u32);
        let mut options = ReplicationOptions::new()
            .with_broadcast_period(PERIOD, silent)
            .with_down_period(down, down + PERIOD * random.within(1..16) as u32);
        options.max_delta_size = random.within(1..30) as usize;
        assert_eq!(options.check(), Ok(()));
        let mut world = Self {
            now: Duration::ZERO,
            settings: settings(&mut random),
            options,
            max_bytes: random.within(400..900) as usize,
            loss: [0, 5, 20, 50][random.within(0..4) as usize],
            doubles: [0, 10, 30][random.within(0..3) as usize],
            delay: PERIOD * [0, 1, 3][random.within(0..3) as usize] + Duration::from_millis(1),
            is_calm: false,
            nodes: (0..nodes).map(|_| None).collect(),
            blocked: vec![vec![false; nodes]; nodes],
            events: BTreeMap::new(),
            count: 0,
            random,
            reach: PresenceCoverage::default(),
        };
        for node in 0..nodes {
            world.begin(node);
        }
        world.later(Duration::ZERO, PresenceWorldEvent::Operation);
        world
    }

    fn number(&mut self) -> u64 {
        self.count += 1;
        self.count
    }

    fn later(&mut self, after: Duration, event: PresenceWorldEvent) {
        let number = self.number();
        self.events.insert((self.now + after, number), event);
    }

    /// Starts a new run of a node.
    fn begin(&mut self, node: usize) {
        let replica = Replica::new(&format!("n{node}"), self.number());
        let vsn = replica.vsn;
        let mut state = PresenceSet::new(replica.clone());
        state.replicate(replica, self.options.max_delta_size);
        let random = self.random.next_u64();
        let replication = Replication::new(self.options.clone(), 1, self.max_bytes, random, self.now);
        let timeout = replication.next_timeout() - self.now;
        self.nodes[node] = Some(PresenceNode::new(PresenceShard::new(state, |_| true), replication));
        self.later(timeout, PresenceWorldEvent::Timeout { node, vsn });
    }

    /// Runs the timers of all nodes up to the time `end`, which publish the collected changes to clients. These timers
    /// do not affect other nodes, so each node runs them on its own.
    fn publish_until(&mut self, end: Duration) {
        let begun = self.settings.begun;
        for life in self.nodes.iter_mut().flatten() {
            while let Some(due) = life.next_due().filter(|due| *due <= begun + end) {
                life.handle_due(&self.settings, due - begun);
            }
        }
    }

    fn run_until(&mut self, end: Duration) {
        while let Some(first) = self.events.first_entry().filter(|first| first.key().0 <= end) {
            let ((now, _), event) = first.remove_entry();
            self.publish_until(now);
            self.now = now;
            match event {
                PresenceWorldEvent::Deliver { to, from, message } => self.receive_at(to, from, &message),
                PresenceWorldEvent::Timeout { node, vsn } => self.timeout(node, vsn),
                PresenceWorldEvent::Operation => {
                    if !self.is_calm {
                        self.operate();
                        let pause = self.random.upto(PERIOD);
                        self.later(pause, PresenceWorldEvent::Operation);
                    }
                }
            }
        }
        self.publish_until(end);
        self.now = end;
    }

    fn timeout(&mut self, node: usize, vsn: u64) {
        let now = self.now;
        let Some(life) = self.nodes[node].as_mut().filter(|life| life.shard.state.replica().vsn == vsn) else { return };
        let output = life.replication.handle_timeout(&mut life.shard.state, now);
        let again = life.replication.next_timeout() - now;
        self.reach.downs += u64::from(!output.diff.leaves.is_empty());
        life.handle_diff(output.diff, output.is_goodbye, &self.settings, now);
        self.later(again, PresenceWorldEvent::Timeout { node, vsn });
        self.send(node, output.messages);
    }

    fn receive_at(&mut self, to: usize, from: usize, message: &[u8]) {
        let now = self.now;
        if self.blocked[from][to] {
            return;
        }
        let Some(life) = &mut self.nodes[to] else { return };
        let output = life.replication.handle_message(&mut life.shard.state, message, now).expect("a message");
        assert_eq!(output.too_long, 0);
        self.reach.gaps += u64::from(life.shard.state.cloud_len() > 0);
        life.handle_diff(output.diff, output.is_goodbye, &self.settings, now);
        self.send(to, output.messages);
    }

    fn send(&mut self, from: usize, messages: Vec<(MessageTarget, Bytes)>) {
        for (to, message) in messages {
            assert!(message.len() <= self.max_bytes, "{} bytes of {}", message.len(), self.max_bytes);
            self.note_coverage(from, &message);
            for node in (0..self.nodes.len()).filter(|node| *node != from) {
                if let MessageTarget::Node(name) = &to
                    && **name != format!("n{node}")
                {
                    continue;
                }
                let copies = match self.is_calm {
                    true => 1,
                    false if self.random.chance(self.loss) => 0,
                    false => 1 + u64::from(self.random.chance(self.doubles)),
                };
                for _ in 0..copies {
                    let delay = self.random.upto(self.delay);
                    self.later(delay, PresenceWorldEvent::Deliver { to: node, from, message: message.clone() });
                }
            }
        }
    }

    fn note_coverage(&mut self, from: usize, message: &[u8]) {
        // Only answers are counted. The second byte of a message is its kind, and 3 is an answer.
        if message[1] != 3 {
            return;
        }
        let ReplicationBody::Answer { part, sections, .. } =
            ReplicationMessage::<Meta>::decode(message).expect("a message").body
        else {
            return;
        };
        self.reach.in_parts += u64::from(part.index == 1);
        for section in sections.iter().filter(|section| section.to > 5) {
            self.reach.third_hand += u64::from(*section.replica.name != format!("n{from}"));
            *if section.from > 0 { &mut self.reach.small } else { &mut self.reach.whole } += 1;
        }
    }

    /// Adds a client, and performs a random operation: presences join, leave or are updated, nodes start or stop, or
    /// the network changes.
    fn operate(&mut self) {
        self.add_client();
        let node = self.random.within(0..self.nodes.len() as u64) as usize;
        match self.random.within(0..100) {
            0..34 => self.join(node),
            // So many joins at once that they do not fit into one message.
            34..37 => (0..15).for_each(|_| self.join(node)),
            37..55 => self.leave(node),
            55..57 => (0..15).for_each(|_| self.leave(node)),
            57..75 => self.update(node),
            75..82 => self.part(),
            82..88 => self.blocked.iter_mut().for_each(|row| row.fill(false)),
            88..90 => self.nodes[node] = None,
            90..92 => {
                let Some(life) = self.nodes[node].take() else { return };
                let goodbye = Replication::<Meta>::goodbye(1, life.shard.state.replica());
                self.send(node, vec![(MessageTarget::All, goodbye)]);
            }
            _ => {
                if self.nodes[node].is_none() {
                    self.reach.restarts += 1;
                    self.begin(node);
                }
            }
        }
    }

    fn topic(&mut self) -> Topic {
        TOPICS[self.random.index(TOPICS.len())].into()
    }

    fn add_client(&mut self) {
        let (node, topic) = (self.random.index(self.nodes.len()), format!("t{}", self.random.index(3)).into());
        let Some(life) = &mut self.nodes[node] else { return };
        self.reach.empty_lists += u64::from(life.add_client(&topic, &self.settings, self.now));
    }

    fn join(&mut self, node: usize) {
        let (topic, key, owner) = (self.topic(), format!("k{}", self.random.index(12)), self.random.within(1..4));
        let Some(life) = &mut self.nodes[node] else { return };
        life.track(topic, key.into(), owner, &self.settings, self.now);
    }

    fn leave(&mut self, node: usize) {
        let Some(life) = self.nodes[node].as_mut().filter(|life| !life.own.is_empty()) else { return };
        life.untrack(self.random.index(life.own.len()), &self.settings, self.now);
    }

    fn update(&mut self, node: usize) {
        let Some(life) = self.nodes[node].as_mut().filter(|life| !life.own.is_empty()) else { return };
        life.update(self.random.index(life.own.len()), &self.settings, self.now);
    }

    /// Splits the network in two, or blocks one direction between two nodes.
    fn part(&mut self) {
        let nodes = self.nodes.len() as u64;
        let sides = self.random.next_u64();
        match self.random.chance(50) {
            true => {
                let (from, to) = (self.random.within(0..nodes) as usize, self.random.within(0..nodes) as usize);
                self.blocked[from][to] = true;
            }
            false => {
                for (from, row) in self.blocked.iter_mut().enumerate() {
                    for (to, is_blocked) in row.iter_mut().enumerate() {
                        *is_blocked |= (sides >> from ^ sides >> to) & 1 == 1;
                    }
                }
            }
        }
    }

    /// Repairs the network, then checks that all running nodes list all existing presences, and no others.
    fn settle(&mut self) {
        self.is_calm = true;
        // Deliver the late messages of crashed nodes first, because such a message makes its sender seem alive.
        self.run_until(self.now + self.delay);
        // Limit the delay, because a node whose heartbeats are delayed for too long counts as down.
        let Self { options: ReplicationOptions { max_silent_periods, down_period, .. }, .. } = self;
        self.delay = self.delay.min((*down_period - PERIOD * *max_silent_periods) * 9 / 10);
        self.blocked.iter_mut().for_each(|row| row.fill(false));
        // The deadline is generous, because a node that has missed changes may have to ask several nodes, and wait for
        // each. Usually the nodes agree much sooner.
        let end = self.now + self.options.down_period + (20 + 6 * CLOCK_SAMPLE_PERIODS) * PERIOD + 40 * self.delay;
        let mut expected = NodeView::new();
        for life in self.nodes.iter().flatten() {
            expected.extend(life.own.iter().map(|(topic, _, key, meta)| (*meta, (topic.clone(), key.clone()))));
        }
        // First let every node receive a heartbeat from every other. Until then, a node that was cut off may still be
        // marked as down.
        self.run_until(self.now + PERIOD * (self.options.max_silent_periods + 1) + self.delay);
        while self.now < end && !self.is_settled() {
            self.run_until(self.now + 2 * PERIOD);
        }
        // Late messages must change nothing.
        self.run_until(self.now + PERIOD + self.delay);
        for life in self.nodes.iter().flatten() {
            let who = life.shard.state.replica();
            assert_same(&life.listed(), &expected, &format!("{who:?} lists"));
            assert_same(&life.told, &expected, &format!("{who:?} has told"));
        }
    }

    /// Whether all nodes have seen all changes of all others.
    fn is_settled(&self) -> bool {
        let running = || self.nodes.iter().flatten();
        let clocks: Vec<_> =
            running().map(|life| (life.shard.state.replica(), life.shard.state.clocks().next())).collect();
        running().all(|life| {
            let up = life.shard.state.clocks().collect::<BTreeMap<_, _>>();
            up.len() == clocks.len()
                && clocks.iter().all(|(replica, own)| up.get(replica).copied() == own.map(|(_, clock)| clock))
        })
    }

    /// Checks that the running nodes keep no data about nodes that have stopped permanently.
    fn forget(&mut self) {
        self.run_until(self.now + self.options.permdown_period + 2 * PERIOD);
        let running: Vec<_> = self.nodes.iter().flatten().map(|life| life.shard.state.replica().clone()).collect();
        for life in self.nodes.iter().flatten() {
            let mut known: Vec<_> = life.shard.state.known_replicas().cloned().collect();
            known.sort();
            assert_eq!(known, running);
            assert_eq!(life.shard.state.cloud_len(), 0);
            assert_eq!(life.listed(), life.told);
        }
    }
}

fn assert_same(view: &NodeView, expected: &NodeView, who: &str) {
    let lost: Vec<_> = expected.iter().filter(|(meta, _)| !view.contains_key(meta)).collect();
    let ghosts: Vec<_> = view.iter().filter(|(meta, _)| !expected.contains_key(meta)).collect();
    assert!(view == expected, "of what {who}, these are lost: {lost:?}, and these are ghosts: {ghosts:?}");
}

fn run(seed: u64) -> PresenceCoverage {
    struct Failing(u64);
    impl Drop for Failing {
        fn drop(&mut self) {
            if thread::panicking() {
                eprintln!("this schedule fails: PRESENCE_SEED={}", self.0);
            }
        }
    }
    let _failing = Failing(seed);
    let mut world = PresenceWorld::new(seed);
    let length = world.random.within(5..40) as u32;
    world.run_until(PERIOD * length);
    world.settle();
    if seed.is_multiple_of(4) {
        world.forget();
    }
    world.publish_until(world.now + 20 * PERIOD);
    world.reach
}

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|value| value.parse().unwrap_or_else(|_| panic!("{variable} is {value:?}")))
}

#[test]
fn ch_t17_to_t31_no_divergence_no_ghost_no_lost_member() {
    if let Some(seed) = number("PRESENCE_SEED") {
        run(seed);
        return;
    }
    let schedules = number("PRESENCE_SCHEDULES").unwrap_or(SCHEDULES);
    let threads = thread::available_parallelism().map_or(1, std::num::NonZero::get) as u64;
    let run_share = |share: u64| (share..schedules).step_by(threads as usize).map(run).collect::<Vec<_>>();
    let reached: Vec<PresenceCoverage> = thread::scope(|scope| {
        let threads: Vec<_> = (0..threads).map(|share| scope.spawn(move || run_share(share))).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("see the seed above")).collect()
    });
    let sum = |of: fn(&PresenceCoverage) -> u64| reached.iter().map(of).sum::<u64>();
    for (what, times) in [
        ("restarts", sum(|reach| reach.restarts)),
        ("nodes found down", sum(|reach| reach.downs)),
        ("gaps", sum(|reach| reach.gaps)),
        ("answers cut to the gap", sum(|reach| reach.small)),
        ("answers that told all", sum(|reach| reach.whole)),
        ("answers of a third", sum(|reach| reach.third_hand)),
        ("answers in parts", sum(|reach| reach.in_parts)),
        ("clients of empty topics", sum(|reach| reach.empty_lists)),
    ] {
        println!("{what}: {times}");
        assert!(times > schedules / 20, "{what}: {times}");
    }
}
