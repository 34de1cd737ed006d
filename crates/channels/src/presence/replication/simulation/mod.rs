//! Simulates replicas in a network that loses, delays, duplicates and reorders messages, and that splits and heals.
//! Nodes crash, restart and leave. A seed determines everything. In the end, all nodes must list the same presences:
//! all that exist, and no others.
//!
//! `PRESENCE_SEED=n` runs only the schedule with this seed, `PRESENCE_SCHEDULES=n` runs n schedules.

use std::collections::BTreeMap;
use std::thread;

use super::*;
use crate::presence::delta::{Change, Key};
use crate::random::Random;
use wingbeat_phoenix::Topic;

const SCHEDULES: u64 = 10_000;

const PERIOD: Duration = Duration::from_millis(100);

/// A unique meta.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct Word([u8; 8]);

impl WireMeta for Word {
    fn bytes(&self) -> &[u8] {
        &self.0
    }

    fn read(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self)
    }
}

/// The listed presences: each meta with its topic and key.
type View = BTreeMap<Word, (Topic, Key)>;

/// One run of a node.
struct Life {
    state: State<Word>,
    replication: Replication<Word>,
    /// The presences that were tracked on this node, with their owners.
    own: Vec<(Topic, u64, Key, Word)>,
    /// The presences according to all diffs so far.
    told: View,
}

impl Life {
    fn tell(&mut self, diff: Diff<Word>) {
        for Change { topic, key, meta, .. } in diff.joins {
            assert!(self.told.insert(meta, (topic, key)).is_none(), "{meta:?} joins again");
        }
        for Change { topic, key, meta, .. } in diff.leaves {
            assert_eq!(self.told.remove(&meta), Some((topic, key)), "{meta:?} leaves");
        }
    }

    fn listed(&self) -> View {
        let mut view = View::new();
        for topic in self.state.topics() {
            let (mut keys, mut members) = (0, 0);
            for (key, listed) in self.state.list(topic) {
                keys += 1;
                members += listed.len();
                view.extend(listed.iter().map(|member| (member.meta, (topic.clone(), key.clone()))));
            }
            assert_eq!((keys, members), (self.state.key_count(topic), self.state.member_count(topic)));
            assert!(members > 0, "{topic} is empty");
        }
        view
    }
}

enum Event {
    Deliver { to: usize, from: usize, message: Bytes },
    Timeout { node: usize, vsn: u64 },
    Operation,
}

/// Counts rare cases over all schedules, because a case that never happens is not tested.
#[derive(Default)]
struct Reach {
    restarts: u64,
    downs: u64,
    gaps: u64,
    /// Answers with only the missed changes, and answers with all presences.
    small: u64,
    whole: u64,
    third_hand: u64,
    in_parts: u64,
}

struct World {
    random: Random,
    now: Duration,
    options: ReplicationOptions,
    max_bytes: usize,
    loss: u64,
    doubles: u64,
    delay: Duration,
    is_calm: bool,
    nodes: Vec<Option<Life>>,
    /// `blocked[from][to]`: whether messages in this direction are lost.
    blocked: Vec<Vec<bool>>,
    /// By the time when they are due, then by the order in which they were created.
    events: BTreeMap<(Duration, u64), Event>,
    count: u64,
    reach: Reach,
}

impl World {
    fn new(seed: u64) -> Self {
        let mut random = Random(seed);
        let nodes = match random.within(0..10) {
            0..6 => 3,
            6..8 => 4,
            8 => 5,
            _ => random.within(6..8),
        } as usize;
        let silent = random.within(1..5) as u32;
        let down = PERIOD * (2 * silent + random.within(0..3) as u32);
        let options = ReplicationOptions::new()
            .with_broadcast_period(PERIOD, silent)
            .with_down_period(down, down + PERIOD * random.within(1..16) as u32)
            .with_clock_sample_periods(random.within(1..4) as u32)
            .with_max_delta_size(random.within(1..30) as usize);
        assert_eq!(options.check(), Ok(()));
        let mut world = Self {
            now: Duration::ZERO,
            options,
            max_bytes: random.within(280..700) as usize,
            loss: [0, 5, 20, 50][random.within(0..4) as usize],
            doubles: [0, 10, 30][random.within(0..3) as usize],
            delay: PERIOD * [0, 1, 3][random.within(0..3) as usize] + Duration::from_millis(1),
            is_calm: false,
            nodes: (0..nodes).map(|_| None).collect(),
            blocked: vec![vec![false; nodes]; nodes],
            events: BTreeMap::new(),
            count: 0,
            random,
            reach: Reach::default(),
        };
        for node in 0..nodes {
            world.begin(node);
        }
        world.later(Duration::ZERO, Event::Operation);
        world
    }

    fn number(&mut self) -> u64 {
        self.count += 1;
        self.count
    }

    fn later(&mut self, after: Duration, event: Event) {
        let number = self.number();
        self.events.insert((self.now + after, number), event);
    }

    /// Starts a new run of a node.
    fn begin(&mut self, node: usize) {
        let replica = Replica::new(&format!("n{node}"), self.number());
        let vsn = replica.vsn;
        let mut state = State::new(replica.clone());
        state.replicate(replica, self.options.max_delta_size);
        let random = self.random.next();
        let replication = Replication::new(self.options.clone(), 1, self.max_bytes, random, self.now);
        let timeout = replication.next_timeout() - self.now;
        self.nodes[node] = Some(Life { state, replication, own: Vec::new(), told: View::new() });
        self.later(timeout, Event::Timeout { node, vsn });
    }

    fn run_until(&mut self, end: Duration) {
        while let Some(first) = self.events.first_entry().filter(|first| first.key().0 <= end) {
            self.now = first.key().0;
            match first.remove() {
                Event::Deliver { to, from, message } => self.deliver(to, from, &message),
                Event::Timeout { node, vsn } => self.timeout(node, vsn),
                Event::Operation => {
                    if !self.is_calm {
                        self.operate();
                        let pause = self.random.upto(PERIOD);
                        self.later(pause, Event::Operation);
                    }
                }
            }
        }
        self.now = end;
    }

    fn timeout(&mut self, node: usize, vsn: u64) {
        let now = self.now;
        let Some(life) = self.nodes[node].as_mut().filter(|life| life.state.replica().vsn == vsn) else { return };
        let output = life.replication.handle_timeout(&mut life.state, now);
        let again = life.replication.next_timeout() - now;
        self.reach.downs += u64::from(!output.diff.leaves.is_empty());
        life.tell(output.diff);
        self.later(again, Event::Timeout { node, vsn });
        self.send(node, output.messages);
    }

    fn deliver(&mut self, to: usize, from: usize, message: &[u8]) {
        let now = self.now;
        if self.blocked[from][to] {
            return;
        }
        let Some(life) = &mut self.nodes[to] else { return };
        let output = life.replication.handle_message(&mut life.state, message, now).expect("a message");
        assert_eq!(output.too_long, 0);
        self.reach.gaps += u64::from(life.state.cloud_len() > 0);
        life.tell(output.diff);
        self.send(to, output.messages);
    }

    fn send(&mut self, from: usize, messages: Vec<(To, Bytes)>) {
        for (to, message) in messages {
            assert!(message.len() <= self.max_bytes, "{} bytes of {}", message.len(), self.max_bytes);
            self.note(from, &message);
            for node in (0..self.nodes.len()).filter(|node| *node != from) {
                if let To::Node(name) = &to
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
                    self.later(delay, Event::Deliver { to: node, from, message: message.clone() });
                }
            }
        }
    }

    fn note(&mut self, from: usize, message: &[u8]) {
        // Only answers are counted.
        if message[1] != 3 {
            return;
        }
        let Body::Answer { part, sections, .. } = Message::<Word>::decode(message).expect("a message").body else {
            return;
        };
        self.reach.in_parts += u64::from(part.index == 1);
        for section in sections.iter().filter(|section| section.to > 5) {
            self.reach.third_hand += u64::from(*section.replica.name != format!("n{from}"));
            *if section.from > 0 { &mut self.reach.small } else { &mut self.reach.whole } += 1;
        }
    }

    /// Performs a random operation: presences join, leave or are updated, nodes start or stop, or the network changes.
    fn operate(&mut self) {
        let node = self.random.within(0..self.nodes.len() as u64) as usize;
        match self.random.within(0..100) {
            0..34 => self.join(node),
            // Many at once, which do not fit into one message.
            34..37 => (0..15).for_each(|_| self.join(node)),
            37..55 => self.leave(node),
            55..57 => (0..15).for_each(|_| self.leave(node)),
            57..75 => self.update(node),
            75..82 => self.part(),
            82..88 => self.blocked.iter_mut().for_each(|row| row.fill(false)),
            88..90 => self.nodes[node] = None,
            90..92 => {
                let Some(life) = self.nodes[node].take() else { return };
                let goodbye = Replication::<Word>::goodbye(1, life.state.replica());
                self.send(node, vec![(To::All, goodbye)]);
            }
            _ => {
                if self.nodes[node].is_none() {
                    self.reach.restarts += 1;
                    self.begin(node);
                }
            }
        }
    }

    fn join(&mut self, node: usize) {
        // There are few topics and keys, so that topics and keys can have one presence or many.
        let topic: Topic = format!("t{}", self.random.within(0..3)).into();
        let key: Key = format!("k{}", self.random.within(0..12)).into();
        let owner = self.random.within(1..4);
        let meta = Word(self.number().to_be_bytes());
        let Some(life) = &mut self.nodes[node] else { return };
        if life.state.join(&topic, owner, &key, meta).is_ok() {
            life.told.insert(meta, (topic.clone(), key.clone()));
            life.own.push((topic, owner, key, meta));
        }
    }

    fn leave(&mut self, node: usize) {
        let random = self.random.next() as usize;
        let Some(life) = self.nodes[node].as_mut().filter(|life| !life.own.is_empty()) else { return };
        let (topic, owner, key, meta) = life.own.swap_remove(random % life.own.len());
        assert_eq!(life.state.leave(&topic, owner, &key), Some(meta));
        life.told.remove(&meta);
    }

    fn update(&mut self, node: usize) {
        let random = self.random.next() as usize;
        let meta = Word(self.number().to_be_bytes());
        let Some(life) = self.nodes[node].as_mut().filter(|life| !life.own.is_empty()) else { return };
        let index = random % life.own.len();
        let (topic, owner, key, before) = &mut life.own[index];
        assert_eq!(life.state.update(topic, *owner, key, meta), Some(*before));
        life.told.remove(before);
        life.told.insert(meta, (topic.clone(), key.clone()));
        *before = meta;
    }

    /// Splits the network in two, or blocks one direction between two nodes.
    fn part(&mut self) {
        let nodes = self.nodes.len() as u64;
        let sides = self.random.next();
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
        // Deliver late messages of crashed nodes first, because these nodes seem alive when they arrive.
        self.run_until(self.now + self.delay);
        // Limit the delay, because a node whose heartbeats are delayed for too long counts as down.
        let Self { options: ReplicationOptions { max_silent_periods, down_period, .. }, .. } = self;
        self.delay = self.delay.min((*down_period - PERIOD * *max_silent_periods) * 9 / 10);
        self.blocked.iter_mut().for_each(|row| row.fill(false));
        let sample = self.options.clock_sample_periods;
        // A node that is behind may have to ask several others, and wait for each. Usually it takes much less time.
        let end = self.now + self.options.down_period + (20 + 6 * sample) * PERIOD + 40 * self.delay;
        let mut expected = View::new();
        for life in self.nodes.iter().flatten() {
            expected.extend(life.own.iter().map(|(topic, _, key, meta)| (*meta, (topic.clone(), key.clone()))));
        }
        // First all nodes must hear each other again, before one that was cut off counts as down.
        self.run_until(self.now + PERIOD * (self.options.max_silent_periods + 1) + self.delay);
        while self.now < end && !self.is_settled() {
            self.run_until(self.now + 2 * PERIOD);
        }
        // Late messages must change nothing.
        self.run_until(self.now + PERIOD + self.delay);
        for life in self.nodes.iter().flatten() {
            let who = life.state.replica();
            assert_same(&life.listed(), &expected, &format!("{who:?} lists"));
            assert_same(&life.told, &expected, &format!("{who:?} has told"));
        }
    }

    /// Whether all nodes have seen all changes of all others.
    fn is_settled(&self) -> bool {
        let running = || self.nodes.iter().flatten();
        let clocks: Vec<_> = running().map(|life| (life.state.replica(), life.state.clocks().next())).collect();
        running().all(|life| {
            let up = life.state.clocks().collect::<BTreeMap<_, _>>();
            up.len() == clocks.len()
                && clocks.iter().all(|(replica, own)| up.get(replica).copied() == own.map(|(_, clock)| clock))
        })
    }

    /// Checks that nothing is left of nodes that have stopped for good.
    fn forget(&mut self) {
        self.run_until(self.now + self.options.permdown_period + 2 * PERIOD);
        let running: Vec<_> = self.nodes.iter().flatten().map(|life| life.state.replica().clone()).collect();
        for life in self.nodes.iter().flatten() {
            let mut known: Vec<_> = life.state.known_replicas().cloned().collect();
            known.sort();
            assert_eq!(known, running);
            assert_eq!(life.state.cloud_len(), 0);
            assert_eq!(life.listed(), life.told);
        }
    }
}

fn assert_same(view: &View, expected: &View, who: &str) {
    let lost: Vec<_> = expected.iter().filter(|(meta, _)| !view.contains_key(meta)).collect();
    let ghosts: Vec<_> = view.iter().filter(|(meta, _)| !expected.contains_key(meta)).collect();
    assert!(view == expected, "of what {who}, these are lost: {lost:?}, and these are ghosts: {ghosts:?}");
}

fn run(seed: u64) -> Reach {
    struct Failing(u64);
    impl Drop for Failing {
        fn drop(&mut self) {
            if thread::panicking() {
                eprintln!("this schedule fails: PRESENCE_SEED={}", self.0);
            }
        }
    }
    let _failing = Failing(seed);
    let mut world = World::new(seed);
    let length = world.random.within(5..40) as u32;
    world.run_until(PERIOD * length);
    world.settle();
    if seed.is_multiple_of(4) {
        world.forget();
    }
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
    let reached: Vec<Reach> = thread::scope(|scope| {
        let threads: Vec<_> = (0..threads).map(|share| scope.spawn(move || run_share(share))).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("see the seed above")).collect()
    });
    let sum = |of: fn(&Reach) -> u64| reached.iter().map(of).sum::<u64>();
    for (what, times) in [
        ("restarts", sum(|reach| reach.restarts)),
        ("nodes found down", sum(|reach| reach.downs)),
        ("gaps", sum(|reach| reach.gaps)),
        ("answers cut to the gap", sum(|reach| reach.small)),
        ("answers that told all", sum(|reach| reach.whole)),
        ("answers of a third", sum(|reach| reach.third_hand)),
        ("answers in parts", sum(|reach| reach.in_parts)),
    ] {
        println!("{what}: {times}");
        assert!(times > schedules / 20, "{what}: {times}");
    }
}
