//! Streams answers while nodes are replaced and the broker drops entries for their age, as all real brokers do. Each
//! new node must have the same state and pieces as a node that has run all the time.

use std::collections::VecDeque;

use serde_json::{Value, json};
use wingbeat_phoenix::IntoPayload as _;

use super::*;

/// The time between two steps of a random schedule. No limit is a multiple of it, so small delays decide nothing.
const TICK: Duration = Duration::from_secs(7);

/// One token in the format of the AI SDK.
const DELTA: &str = "data: {\"type\":\"text-delta\",\"id\":\"t\",\"delta\":\"word \"}\n\n";

struct AnswerCluster {
    world: HistoryWorld,
    /// `None` for a single node.
    broker: Option<HistoryBroker>,
    history: History,
    nodes: Vec<HistoryNode>,
    /// The offset of the log's newest entry at earlier times.
    ends: VecDeque<(Instant, u64)>,
}

impl AnswerCluster {
    fn new(seed: u64, history: History, has_broker: bool) -> Self {
        let mut world = HistoryWorld::new(seed, None, connection());
        world.has_faults = false;
        let broker = has_broker.then(HistoryBroker::default);
        let mut cluster = Self { world, broker, history, nodes: Vec::new(), ends: VecDeque::new() };
        cluster.start_node();
        cluster
    }

    fn new_node(&mut self) -> HistoryNode {
        let mut node = HistoryNode::new(self.history, self.broker.is_some(), &mut self.world);
        node.is_old = false;
        node.max_entry_bytes = 1 << 19;
        node
    }

    /// Adds a node at the front, and waits until it is ready.
    fn start_node(&mut self) {
        let node = self.new_node();
        self.nodes.insert(0, node);
        while self.broker.is_some() && !self.nodes[0].is_ready() {
            self.pass(Duration::from_millis(10));
        }
    }

    fn pass(&mut self, time: Duration) {
        self.work();
        self.world.now += time;
        self.work();
        let Some(broker) = &mut self.broker else { return };
        self.ends.push_back((self.world.now, broker.bounds().expect("it runs").last));
        let max_age = self.nodes[0].feed.state().checkpoints.needed().max_age;
        while let Some((_, last)) = self.ends.pop_front_if(|(at, _)| *at + max_age < self.world.now) {
            broker.trim(last + 1);
        }
    }

    fn work(&mut self) {
        let Self { world, broker, nodes, .. } = self;
        while broker.is_some() && nodes.iter_mut().fold(false, |works, node| works | node.work(broker.as_mut(), world))
        {
        }
    }

    fn send(&mut self, chat: usize, piece: &Value) {
        let node = self.world.random.index(self.nodes.len());
        self.nodes[node].publish(&topic(chat), "piece", piece.into_payload().expect("JSON"), &self.world);
    }

    /// Writes the pieces with the `numbers` of an answer in each of the `chats`.
    fn stream(&mut self, chats: usize, numbers: std::ops::Range<u64>, interval: Duration) {
        // The model writes 50 tokens a second, and each tenth of a second gets a piece.
        let text = DELTA.repeat(5);
        for n in numbers {
            let piece = json!({ "answer": id(1), "attempt": id(1), "n": n, "text": text });
            (0..chats).for_each(|chat| self.send(chat, &piece));
            self.pass(interval);
        }
    }

    fn state(&self, node: &HistoryNode, chat: usize) -> Value {
        json!(node.feed.answer_report(&topic(chat), self.world.now))
    }

    fn pieces(&self, node: &HistoryNode, chat: usize) -> Vec<Value> {
        let read = |piece: &Broadcast| serde_json::from_str(piece.payload().as_json().expect("JSON")).expect("JSON");
        node.feed.recent(&topic(chat), self.world.now).iter().map(read).collect()
    }

    /// The number of pieces that each node has of the chat.
    fn counts(&self, chat: usize) -> Vec<u64> {
        let count = |node: &HistoryNode| json!(node.feed.describe(&topic(chat), self.world.now))["messages"].as_u64();
        self.nodes.iter().filter_map(count).collect()
    }
}

fn topic(chat: usize) -> Topic {
    format!("log:{chat}").into()
}

fn id(number: u64) -> String {
    format!("{number:020x}")
}

/// A piece of the chat's `latest` answer or of a neighbor, in any order.
fn random_piece(latest: &mut u64, random: &mut SeededRandom) -> Value {
    let answer = id(*latest - u64::from(random.chance(10)));
    let attempt = id(random.within(1..4));
    match random.within(0..100) {
        kind @ 0..6 => {
            *latest += 1;
            json!({ "answer": id(*latest), "continues": (kind < 3).then_some(answer) })
        }
        6..9 => json!({ "answer": answer, "end": "stopped", "reason": "user" }),
        kind @ 9..15 => {
            json!({ "answer": answer, "attempt": attempt, "n": 9, "text": "", "end": if kind < 12 { "ok" } else { "failed" } })
        }
        _ => json!({ "answer": answer, "attempt": attempt, "n": random.within(1..1_000), "text": DELTA }),
    }
}

fn run(seed: u64) -> Result<(), String> {
    // The chance of a piece in each tick. The answers of the quiet chats expire at times.
    const CHANCES: [u64; 4] = [90, 30, 5, 2];
    let mut cluster = AnswerCluster::new(seed, History::new().with_max_messages(3), true);
    let mut witness = cluster.new_node();
    let mut latest = [2; CHANCES.len()];
    let start = cluster.world.now;
    for tick in 1..400 {
        for (chat, chance) in CHANCES.into_iter().enumerate() {
            if cluster.world.random.within(0..100) < chance {
                let piece = random_piece(&mut latest[chat], &mut cluster.world.random);
                cluster.send(chat, &piece);
            }
        }
        cluster.pass(Duration::from_millis(10));
        while witness.read(cluster.broker.as_ref().expect("it has one"), &mut cluster.world) {}
        if cluster.world.random.chance(4) {
            cluster.nodes.truncate(cluster.world.random.index(3));
            cluster.start_node();
        }
        while cluster.world.now < start + tick * TICK {
            cluster.pass((start + tick * TICK - cluster.world.now).min(Duration::from_secs(1)));
        }

        for chat in 0..CHANCES.len() {
            let [new, old] =
                [&cluster.nodes[0], &witness].map(|node| (cluster.state(node, chat), cluster.pieces(node, chat)));
            if new != old {
                return Err(format!("chat {chat} in tick {tick}: the witness has {old:?}, the node {new:?}"));
            }
        }
    }
    Ok(())
}

#[test]
fn a_new_node_has_the_answers_of_one_that_has_run_all_the_time() {
    let seeds = env("HISTORY_SEED").map_or(0..env("HISTORY_SCHEDULES").unwrap_or(SCHEDULES) / 100, |it| it..it + 1);
    seeds.for_each(|seed| run(seed).unwrap_or_else(|broken| panic!("HISTORY_SEED={seed}: {broken}")));
}

/// Streams under the default limits. With a broker, a second node starts shortly before the end.
fn hold_by_default(chats: usize, seconds: u64, has_broker: bool) {
    let interval = Duration::from_millis(100);
    let count = 10 * seconds;
    let mut cluster = AnswerCluster::new(0, History::new(), has_broker);
    cluster.stream(chats, 0..count - 50, interval);
    if has_broker {
        cluster.start_node();
    }
    cluster.stream(chats, count - 50..count, interval);
    (0..chats).for_each(|chat| assert_eq!(cluster.counts(chat), vec![count; cluster.nodes.len()]));
}

#[test]
fn the_default_limits_hold_200_answers_of_a_minute_on_one_node() {
    hold_by_default(200, 60, false);
}

#[test]
fn the_default_limits_hold_200_answers_of_a_minute_on_several_nodes_under_load() {
    hold_by_default(200, 60, true);
}

#[test]
fn the_default_limits_hold_an_answer_of_an_hour_on_one_node() {
    hold_by_default(1, 3_600, false);
}

#[test]
fn the_default_limits_hold_an_answer_of_an_hour_on_several_nodes_under_load() {
    hold_by_default(1, 3_600, true);
}

#[test]
fn a_long_answer_survives_the_crash_of_all_nodes_at_any_time() {
    let mut cluster = AnswerCluster::new(0, History::new(), true);
    for n in 0..200 {
        cluster.stream(1, n..n + 1, Duration::from_secs(5));
        cluster.nodes.clear();
        cluster.start_node();
        assert_eq!(cluster.counts(0), [n + 1]);
    }
    assert!(cluster.broker.is_some_and(|broker| broker.has_dropped()));
    assert!((2..=4).contains(&cluster.world.reach.checkpoints), "{}", cluster.world.reach.checkpoints);
}

#[test]
fn a_new_node_asks_for_the_start_of_an_answer_although_the_log_has_expired_entries() {
    let mut cluster = AnswerCluster::new(0, History::new(), true);
    cluster.stream(1, 0..2, Duration::from_secs(10));
    let end = cluster.broker.as_ref().and_then(HistoryBroker::bounds).expect("it runs").last;
    cluster.stream(1, 2..35, Duration::from_secs(10));
    // An operator has set a lower age limit than the nodes ask for.
    cluster.broker.as_mut().expect("it has one").trim(end + 1);
    cluster.start_node();
    assert_eq!(cluster.counts(0), [35, 35]);
}

#[test]
fn a_new_node_knows_of_a_stop_that_the_history_has_evicted() {
    let mut cluster = AnswerCluster::new(0, History::new().with_max_bytes(20_000), true);
    cluster.send(8, &json!({ "answer": id(1), "end": "stopped", "reason": "user" }));
    cluster.stream(4, 0..200, Duration::from_millis(100));
    cluster.send(9, &json!({ "answer": id(1), "end": "stopped", "reason": "user" }));
    cluster.stream(4, 200..215, Duration::from_millis(100));
    cluster.nodes.clear();
    cluster.start_node();
    for chat in [8, 9] {
        assert_eq!(cluster.counts(chat), [0]);
        let expected = json!({ "answer": id(1), "attempt": "", "end": "stopped", "reason": "user" });
        assert_eq!(cluster.state(&cluster.nodes[0], chat), expected);
    }
}
