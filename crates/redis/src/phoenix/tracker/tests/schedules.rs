//! Runs three Phoenix nodes and two of Wingbeat on a channel that loses messages, while users come and go and nodes
//! restart. After a calm time, all lists must be right, and nobody may ask for a transfer any more.

use std::collections::VecDeque;

use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};
use wingbeat_token::hooks::etf::Term;

use super::model::{ModelTracker, PERIOD};
use super::{TestReplica, TrackerDestination, kind, presence};

/// The names of the nodes. The first `PHOENIX_NODES` are nodes of Phoenix.
const NAMES: [&str; 5] = ["a", "b", "c", "wingbeat:default:v", "wingbeat:default:w"];
const PHOENIX_NODES: usize = 3;

#[derive(Clone, Copy, Debug)]
enum Step {
    Track,
    Untrack,
    /// The node ends and starts again. With `true`, it first sends `graceful_permdown`.
    Restart(bool),
    /// The node neither sends nor receives for this number of the Tracker's periods (`PERIOD`).
    Cut(u32),
    /// Time advances by this number of the Tracker's periods (`PERIOD`).
    Wait(u32),
}

enum SimulatedReplica {
    Phoenix(Box<ModelTracker>),
    Wingbeat(Box<TestReplica>),
}

struct World {
    members: Vec<SimulatedReplica>,
    /// The ids of each node's users. The key of a user is its id as text.
    users: [Vec<u64>; 5],
    cut_for: [u32; 5],
    last_id: u64,
    /// For each delivery, in order: whether it is lost.
    losses: VecDeque<bool>,
    requests: usize,
}

impl SimulatedReplica {
    fn new(index: usize, incarnation: u64) -> Self {
        if index < PHOENIX_NODES {
            return Self::Phoenix(ModelTracker::new(NAMES[index], incarnation.into()).into());
        }
        let mut node = TestReplica::new(NAMES[index], incarnation.into());
        node.connect();
        Self::Wingbeat(node.into())
    }

    fn sent(&mut self) -> &mut Vec<(TrackerDestination, Term)> {
        match self {
            Self::Phoenix(node) => &mut node.sent,
            Self::Wingbeat(node) => &mut node.sent,
        }
    }
}

impl World {
    fn new(losses: Vec<bool>) -> Self {
        let members = (0..NAMES.len()).map(|index| SimulatedReplica::new(index, index as u64 + 1)).collect();
        Self { members, users: Default::default(), cut_for: [0; 5], last_id: 10, losses: losses.into(), requests: 0 }
    }

    fn step(&mut self, index: usize, step: Step) {
        self.last_id += 1;
        let (id, member, users) = (self.last_id, &mut self.members[index], &mut self.users[index]);
        match step {
            Step::Track => {
                users.push(id);
                match member {
                    SimulatedReplica::Phoenix(node) => node.track(&id.to_string()),
                    SimulatedReplica::Wingbeat(node) => node.changes.joins.push((id, presence(&id.to_string(), "{}"))),
                }
            }
            Step::Untrack if users.is_empty() => {}
            Step::Untrack => match (users.swap_remove(id as usize % users.len()), member) {
                (id, SimulatedReplica::Phoenix(node)) => node.untrack(&id.to_string()),
                (id, SimulatedReplica::Wingbeat(node)) => {
                    let is_unsent = node.changes.joins.extract_if(.., |(joined, _)| *joined == id).count() > 0;
                    node.changes.leaves.extend((!is_unsent).then_some(id));
                }
            },
            Step::Restart(says_goodbye) => {
                let goodbye = match member {
                    SimulatedReplica::Phoenix(node) => node.goodbye(),
                    SimulatedReplica::Wingbeat(node) => node.machine.goodbye(),
                };
                member.sent().extend(says_goodbye.then_some((TrackerDestination::All, goodbye)));
                self.deliver();
                self.users[index].clear();
                self.members[index] = SimulatedReplica::new(index, id);
            }
            Step::Cut(periods) => self.cut_for[index] = periods,
            Step::Wait(periods) => (0..periods).for_each(|_| self.pass_period()),
        }
    }

    fn pass_period(&mut self) {
        for index in 0..NAMES.len() {
            self.cut_for[index] = self.cut_for[index].saturating_sub(1);
            match &mut self.members[index] {
                SimulatedReplica::Phoenix(node) => node.tick(),
                SimulatedReplica::Wingbeat(node) => node.tick(PERIOD),
            }
            self.deliver();
        }
    }

    /// Delivers messages until no node sends any more.
    fn deliver(&mut self) {
        for _ in 0..200 {
            let Some(from) = self.members.iter_mut().position(|member| !member.sent().is_empty()) else { return };
            for (to, message) in std::mem::take(self.members[from].sent()) {
                self.requests += usize::from(kind(&message) == "transfer_req");
                for (index, member) in self.members.iter_mut().enumerate().filter(|(index, _)| *index != from) {
                    let is_addressed =
                        to == TrackerDestination::All || to == TrackerDestination::Node(Term::text(NAMES[index]));
                    let is_cut = self.cut_for[from] + self.cut_for[index] > 0;
                    if !is_addressed || is_cut || self.losses.pop_front() == Some(true) {
                        continue;
                    }
                    match member {
                        SimulatedReplica::Phoenix(node) => node.receive(&message),
                        SimulatedReplica::Wingbeat(node) if from < PHOENIX_NODES => node.receive(&message),
                        SimulatedReplica::Wingbeat(_) => {}
                    }
                }
            }
        }
        panic!("the nodes answer each other without end");
    }

    fn keys(&self, nodes: usize) -> Vec<String> {
        let mut keys = Vec::from_iter(self.users[..nodes].iter().flatten().map(u64::to_string));
        keys.sort();
        keys
    }
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        8 => Just(Step::Track),
        5 => Just(Step::Untrack),
        1 => any::<bool>().prop_map(Step::Restart),
        1 => (1..30_u32).prop_map(Step::Cut),
        8 => (1..3_u32).prop_map(Step::Wait),
    ]
}

proptest! {
    #![proptest_config(Config {
        cases: 150, rng_seed: RngSeed::Fixed(34), failure_persistence: None, ..Config::default()
    })]

    #[test]
    fn all_lists_agree_after_losses_and_restarts_and_transfers_end(
        steps in prop::collection::vec((0..NAMES.len(), step()), 0..120),
        losses in prop::collection::vec(prop::bool::weighted(0.25), 0..1_500),
    ) {
        let mut world = World::new(losses);
        steps.into_iter().for_each(|(index, step)| world.step(index, step));
        (world.cut_for, world.losses) = ([0; 5], VecDeque::new());
        world.step(0, Step::Wait(60));
        for member in &world.members {
            match member {
                SimulatedReplica::Phoenix(node) => prop_assert_eq!(node.keys(), world.keys(NAMES.len())),
                SimulatedReplica::Wingbeat(node) => prop_assert_eq!(node.keys(), world.keys(PHOENIX_NODES)),
            }
        }
        world.requests = 0;
        world.step(0, Step::Wait(25));
        prop_assert_eq!(world.requests, 0);
    }
}
