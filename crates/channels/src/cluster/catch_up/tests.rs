//! Runs the journals of several nodes on a broker that loses messages.

use std::collections::{BTreeMap, VecDeque};

use wingbeat_base::SeededRandom;
use wingbeat_transport::hooks::ServerMemory;

use super::*;
use crate::access::catch_up::{MissCause, Offer};
use crate::cluster::announcer::TICK;
use crate::times::ANNOUNCEMENT_INTERVAL;

struct JournalNode {
    journal: Journal,
    started_at: Time,
    is_cut: bool,
    removed: Vec<String>,
    misses: Vec<MissCause>,
}

struct JournalNetwork {
    nodes: BTreeMap<NodeRunId, JournalNode>,
    now: Time,
    random: SeededRandom,
    loss_percent: u64,
}

impl JournalNetwork {
    /// Starts the nodes 0 to `count - 1`.
    fn of(count: u64) -> Self {
        let mut network = Self { nodes: BTreeMap::new(), now: 0, random: SeededRandom::new(0), loss_percent: 0 };
        (0..count).for_each(|run| network.start(run));
        network.wait(3);
        network
    }

    fn at<R>(&mut self, run: NodeRunId, change: impl FnOnce(&mut JournalNode, Time) -> R) -> R {
        let node = self.nodes.get_mut(&run).unwrap();
        let result = change(node, self.now - node.started_at);
        node.misses.extend(node.journal.take_miss(self.now - node.started_at));
        result
    }

    fn runs(&self) -> Vec<NodeRunId> {
        self.nodes.keys().copied().collect()
    }

    fn start(&mut self, run: NodeRunId) {
        self.now += 1;
        let (removed, misses) = Default::default();
        self.nodes.insert(
            run,
            JournalNode {
                journal: Journal::new(run, &ServerMemory::default()),
                started_at: self.now,
                is_cut: true,
                removed,
                misses,
            },
        );
        self.connect(run);
    }

    fn stop(&mut self, run: NodeRunId) {
        self.at(run, |node, _| node.journal.announce(true));
        self.exchange();
        self.nodes.remove(&run);
    }

    fn cut(&mut self, run: NodeRunId) {
        self.at(run, |node, now| node.journal.handle_disconnected(now));
        self.at(run, |node, _| node.is_cut = true);
    }

    fn connect(&mut self, run: NodeRunId) {
        self.at(run, |node, now| node.journal.handle_connected(now));
        self.at(run, |node, _| node.is_cut = false);
        self.nodes.values_mut().for_each(|node| node.journal.announce(false));
        self.exchange();
    }

    fn reaches(&mut self, from: NodeRunId, to: NodeRunId) -> bool {
        from != to && !self.nodes[&from].is_cut && !self.nodes[&to].is_cut && !self.random.chance(self.loss_percent)
    }

    fn log_out(&mut self, from: NodeRunId, id: &str) {
        let (label, removal) = (self.nodes[&from].journal.next_label(), Removal::logout(id.into()));
        for to in self.runs() {
            if (to == from || self.reaches(from, to)) && self.at(to, |node, now| node.journal.add(label, &removal, now))
            {
                self.at(to, |node, _| node.removed.push(id.into()));
            }
        }
    }

    fn exchange(&mut self) {
        let mut senders = VecDeque::from(self.runs());
        while let Some(from) = senders.pop_front() {
            for (receiver, message) in self.at(from, |node, now| node.journal.take_messages(200, now)) {
                for to in self.runs() {
                    if receiver.as_ref().is_none_or(|name| *name == to.to_string()) && self.reaches(from, to) {
                        self.at(to, |node, now| {
                            let removals = node.journal.handle_message(&from.to_string(), message.clone(), now);
                            node.removed.extend(removals.iter().map(|removal| removal.id.to_string()));
                        });
                        senders.push_back(to);
                    }
                }
            }
        }
    }

    fn wait(&mut self, seconds: u32) {
        for _ in 0..1_000 * Time::from(seconds) / millis(TICK) {
            self.now += millis(TICK);
            for run in self.runs() {
                self.at(run, |node, now| {
                    node.journal.handle_tick(now);
                    if now % millis(ANNOUNCEMENT_INTERVAL) < millis(TICK) {
                        node.journal.announce(false);
                    }
                });
            }
            self.exchange();
        }
    }

    /// Waits until all timeouts have passed. Returns the socket ids of the removals that the node `run` has carried
    /// out, and the cause of each time that it may have missed one.
    fn outcome(&mut self, run: NodeRunId) -> String {
        self.wait(400);
        format!("{:?} {:?}", self.nodes[&run].removed, self.nodes[&run].misses)
    }
}

#[test]
fn a_node_catches_up_after_a_cut_or_makes_its_clients_log_in_again() {
    type During = fn(&mut JournalNetwork);
    let replace: During = |network| {
        network.start(7);
        network.stop(1);
    };
    let crash: During = |network| {
        network.nodes.remove(&1);
        network.start(7);
    };
    let cases: [(&str, u64, During, &str); 7] = [
        ("five minutes", 2, |network| network.wait(300), r#"["ada"] []"#),
        ("longer", 2, |network| network.wait(301), r#"["ada"] [LongCut]"#),
        ("an hour", 2, |network| network.wait(3_700), "[] [LongCut]"),
        ("the sender is replaced", 2, replace, r#"["ada"] []"#),
        ("the sender crashes, and a third node stays", 3, crash, r#"["ada"] []"#),
        ("the only other node crashes", 2, crash, "[] [NoWitness]"),
        ("the only other node stops", 2, |network| network.stop(1), "[] [NoWitness]"),
    ];
    for (name, nodes, during, expected) in cases {
        let mut network = JournalNetwork::of(nodes);
        network.cut(0);
        network.log_out(1, "ada");
        during(&mut network);
        network.connect(0);
        assert_eq!(network.outcome(0), expected, "{name}");
    }
}

#[test]
fn a_pause_of_the_process_counts_as_a_cut() {
    for (paused, cut, expected) in [(290, 0, r#"["ada"] []"#), (370, 0, "[] [LongCut]"), (200, 170, "[] [LongCut]")] {
        let mut network = JournalNetwork::of(3);
        let frozen = network.nodes.remove(&0).unwrap();
        network.log_out(1, "ada");
        network.stop(1);
        network.wait(paused);
        network.nodes.insert(0, frozen);
        network.at(0, |node, now| node.journal.handle_pause(now - 1_000 * Time::from(paused), now));
        network.cut(0);
        network.wait(cut);
        network.connect(0);
        assert_eq!(network.outcome(0), expected, "{paused} s and {cut} s");
    }
}

#[test]
fn the_time_between_a_pause_and_a_cut_does_not_count() {
    let mut network = JournalNetwork::of(2);
    network.at(0, |node, now| node.journal.handle_pause(now - 12_000, now));
    network.wait(55);
    network.cut(0);
    network.wait(240);
    network.connect(0);
    assert_eq!(network.outcome(0), "[] []");
}

#[test]
fn pauses_in_close_succession_add_up() {
    let mut journal = Journal::new(0, &ServerMemory::default());
    journal.handle_pause(0, 200_000);
    journal.handle_pause(202_000, 402_000);
    journal.handle_disconnected(403_000);
    journal.handle_connected(404_000);
    assert_eq!(journal.take_miss(404_000), Some(MissCause::LongCut));
}

#[test]
fn a_node_gives_up_its_witnesses_only_while_it_is_connected() {
    let mut network = JournalNetwork::of(2);
    network.cut(0);
    network.stop(1);
    network.connect(0);
    network.wait(200);
    network.cut(0);
    network.wait(150);
    assert_eq!(network.nodes[&0].misses, []);
    network.connect(0);
    assert_eq!(network.outcome(0), "[] [NoWitness]");
}

#[test]
fn reconnects_do_not_prolong_the_wait_for_a_witness() {
    let mut network = JournalNetwork::of(2);
    network.cut(0);
    network.stop(1);
    for _ in 0..7 {
        network.connect(0);
        network.wait(45);
        network.cut(0);
    }
    assert_eq!(network.nodes[&0].misses, [MissCause::NoWitness]);
}

#[test]
fn the_cut_of_one_node_closes_no_client_of_another() {
    for (seconds, other_reconnects) in [(200, true), (7_200, false)] {
        let mut network = JournalNetwork::of(2);
        network.log_out(1, "before");
        network.wait(400);
        network.cut(1);
        network.log_out(1, "unsent");
        if other_reconnects {
            network.cut(0);
            network.connect(0);
        }
        network.wait(seconds);
        network.connect(1);
        assert_eq!(network.outcome(0), r#"["before", "unsent"] []"#, "{seconds} s");
    }
}

#[test]
fn a_new_node_does_not_need_the_old_removals_of_a_node_that_stops() {
    let mut network = JournalNetwork::of(1);
    network.log_out(0, "old");
    network.loss_percent = 100;
    network.start(1);
    network.loss_percent = 0;
    network.log_out(0, "ada");
    network.nodes.remove(&0);
    assert_eq!(network.outcome(1), r#"["ada"] []"#);
}

#[test]
fn a_cut_that_the_node_does_not_notice_has_the_same_limit() {
    for (seconds, expected) in [(300, r#"["ada"] []"#), (400, "[] [Forgotten]")] {
        let mut network = JournalNetwork::of(2);
        network.loss_percent = 100;
        network.log_out(1, "ada");
        network.wait(seconds);
        network.loss_percent = 0;
        assert_eq!(network.outcome(0), expected);
    }
}

#[test]
fn a_removal_that_no_node_can_supply_counts_as_missed() {
    let mut network = JournalNetwork::of(2);
    network.loss_percent = 100;
    network.log_out(1, "ada");
    network.loss_percent = 0;
    network.log_out(1, "bob");
    network.nodes.remove(&1);
    assert_eq!(network.outcome(0), r#"["bob"] [Forgotten]"#);
}

#[test]
fn what_happened_before_the_start_of_a_node_does_not_concern_it() {
    let mut network = JournalNetwork::of(1);
    network.log_out(0, "forgotten");
    network.wait(400);
    network.log_out(0, "kept");
    network.start(1);
    network.log_out(0, "ada");
    network.nodes.remove(&0);
    assert_eq!(network.outcome(1), r#"["ada"] []"#);
    network.cut(1);
    network.connect(1);
    assert_eq!(network.outcome(1), r#"["ada"] []"#, "a node that crashed long ago is no witness");
}

#[test]
fn the_journal_keeps_its_share_beside_full_queues_and_takes_no_more() {
    let memory = ServerMemory::new(64 << 20);
    let other = memory.queue();
    other.add(memory.quarter_bytes());
    let mut journal = Journal::new(0, &memory);
    let large = Removal::logout("x".repeat(1 << 16).into());
    (0..200).for_each(|_| assert!(journal.add(journal.next_label(), &large, 0)));
    drop(other);
    assert_eq!((memory.queued_bytes().div_ceil(1 << 20), journal.take_miss(0)), (4, None));
}

#[test]
fn a_full_journal_lets_nobody_through() {
    let mut network = JournalNetwork::of(2);
    network.cut(0);
    let large = Removal::logout("x".repeat(1 << 16).into());
    network.at(1, |JournalNode { journal, .. }, now| {
        (0..ServerMemory::default().history_bytes() >> 16)
            .for_each(|_| assert!(journal.add(journal.next_label(), &large, now)));
        journal.announce(false);
    });
    for (from, to) in [(1, 0), (0, 1), (1, 0)] {
        let (_, message) = network.at(from, |node, now| node.journal.take_messages(0, now)).remove(0);
        network.at(to, |node, now| node.journal.handle_message("other", message, now));
    }
    assert_eq!(network.nodes[&0].misses, [MissCause::Forgotten]);
}

#[test]
fn each_node_gets_each_removal_once_through_random_cuts_and_losses() {
    for seed in 0..200 {
        let (mut network, mut random, mut made) = (JournalNetwork::of(3), SeededRandom::new(seed), Vec::new());
        (network.random, network.loss_percent) = (SeededRandom::new(!seed), 20);
        for _ in 0..100 {
            let run = random.within(0..3);
            match random.index(6) {
                0 => network.cut(run),
                1 => network.connect(run),
                2 => network.wait(1),
                _ => {
                    made.push(format!("{:03}", made.len()));
                    network.log_out(run, &made[made.len() - 1]);
                }
            }
        }
        network.loss_percent = 0;
        (0..3).for_each(|run| network.connect(run));
        network.wait(10);
        for node in network.nodes.values_mut() {
            node.removed.sort();
            assert_eq!((&node.removed, &node.misses[..]), (&made, &[][..]), "seed {seed}");
        }
    }
}

#[test]
fn no_number_in_a_message_makes_the_journal_panic() {
    for seed in 0..500 {
        let (mut journal, mut random) = (Journal::new(0, &ServerMemory::default()), SeededRandom::new(seed));
        for now in (0..100).map(|step| step * 20_000) {
            let mut any = || [0, 1, 2, 3, u64::MAX - 1, u64::MAX][random.index(6)];
            let (run, [at, other]) = (any() % 2, [(); 2].map(|()| AgedNumber(any(), any() as u32)));
            let message = match any() {
                0 => CatchUpMessage::Ask { run, after: at.0 },
                1 => CatchUpMessage::Status {
                    from: any(),
                    offers: vec![Offer { run, up_to: at, has_ended: any() == 0 }],
                },
                _ => CatchUpMessage::Answer {
                    run,
                    forgotten: other,
                    records: vec![RemovalRecord {
                        at,
                        id: "a".into(),
                        topic: None,
                        session: None,
                        is_revocation: false,
                    }],
                },
            };
            assert!(journal.handle_message("other", message, now).len() <= 1);
            journal.handle_tick(now);
            journal.take_messages(100, now);
        }
    }
}

#[test]
fn the_formats() {
    for json in [
        r#"{"removals":{"status":{"from":1,"offers":[{"run":1,"up_to":[8,250],"has_ended":false}]}}}"#,
        r#"{"removals":{"ask":{"run":1,"after":7}}}"#,
        r#"{"removals":{"answer":{"run":1,"forgotten":[2,400000],"records":[{"at":[8,250],"id":"a","topic":null}]}}}"#,
        r#"{"removals":{"copy":{"run":1,"record":{"at":[9,0],"id":"a","topic":"t"}}}}"#,
    ] {
        assert_eq!(serde_json::to_string(&serde_json::from_str::<Announcement>(json).unwrap()).unwrap(), json);
    }
    let label = RemovalId { run: 255, number: 16 };
    assert_eq!(label.to_origin(), "\0ff:10");
    assert_eq!(["\0ff:10", "ff:10", "\0", "\0ff:"].map(RemovalId::from_origin), [Some(label), None, None, None]);
}
