//! Random connects, deploys, crashes, outages and failing reports. The backend must get exactly the visits of each user.
//! A seed chooses the events, but not the delays of retries. Unlike the simulation in `src/online`, this runs whole
//! endpoints, so it can afford only a few seeds.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use wingbeat_base::SeededRandom;
use wingbeat_channels::online::Retry;

use super::world::World;

const SEEDS: u64 = 12;
const USERS: usize = 12;

struct Run {
    world: World,
    random: SeededRandom,
    /// The expected reports of each user: `true` for online, `false` for offline.
    expected: BTreeMap<String, Vec<bool>>,
    /// The users who have gone offline in this round. They do not reconnect before the round is over, so they must be
    /// reported.
    gone: HashSet<String>,
}

impl Run {
    fn any_node(&mut self) -> usize {
        *self.world.nodes.keys().nth(self.random.index(self.world.nodes.len())).unwrap()
    }

    fn node_of(&self, id: &str) -> Option<usize> {
        self.world
            .nodes
            .iter()
            .find(|(_, node)| node.sockets.iter().any(|(other, _)| other == id))
            .map(|(node, _)| *node)
    }

    async fn pause(&mut self, most: f64) {
        let seconds = if self.random.chance(30) { 0.0 } else { most * self.random.fraction() };
        self.world.pass(seconds).await;
    }

    async fn connect(&mut self, id: &str) {
        let node = self.any_node();
        self.world.connect(node, id).await;
        let expected = self.expected.entry(id.into()).or_default();
        if expected.last() != Some(&true) {
            expected.push(true);
        }
    }

    /// Reconnects most of these users before they count as offline. Expects an offline report for each user who has no
    /// connection then.
    async fn reconnect(&mut self, ids: Vec<String>) {
        self.pause(4.0).await;
        for id in &ids {
            if self.random.chance(70) {
                self.connect(id).await;
            }
        }
        for id in ids {
            if self.node_of(&id).is_none() && self.gone.insert(id.clone()) {
                self.expected.get_mut(&id).unwrap().push(false);
            }
        }
    }

    async fn step(&mut self) {
        let id = format!("user{}", self.random.index(USERS));
        match (self.random.index(10), self.node_of(&id)) {
            (0..2, _) => {
                let old = self.any_node();
                self.world.start();
                self.pause(2.0).await;
                let ids = self.world.drain(old).await;
                self.reconnect(ids).await;
            }
            (2..8, Some(node)) => {
                self.world.close(node, &id).await;
                self.reconnect(vec![id]).await;
            }
            _ if !self.gone.contains(&id) => self.connect(&id).await,
            _ => {}
        }
        self.pause(1.0).await;
    }

    async fn crash(&mut self) {
        let node = self.any_node();
        self.world.start();
        self.world.pass(2.0).await;
        let ids = self.world.kill(node);
        self.reconnect(ids).await;
    }

    async fn outage(&mut self) {
        self.world.nodes.values().for_each(|node| node.adapter.disconnect());
        self.pause(25.0).await;
        for node in Vec::from_iter(self.world.nodes.keys().copied()) {
            self.world.nodes[&node].adapter.reconnect();
            self.pause(2.0).await;
        }
    }
}

async fn run(seed: u64) {
    let (world, has_faults) = (World::of(1 + seed as usize % 3).await, seed % 2 == 1);
    let (mut random, mut answers) = (SeededRandom::new(seed), SeededRandom::new(!seed));
    let failures = [0, 30, 90][random.index(3)];
    world.answer(move |_| if answers.chance(failures) { Err(Retry::new()) } else { Ok(()) });
    world.backend().latency = random.upto(Duration::from_millis(900));
    let mut run = Run { world, random, expected: BTreeMap::new(), gone: HashSet::new() };
    for _ in 0..4 {
        for _ in 0..20 {
            run.step().await;
        }
        if has_faults {
            run.world.pass(4.0).await;
            if run.random.chance(60) { run.crash().await } else { run.outage().await }
        }
        run.world.pass(25.0).await;
        run.gone.clear();
    }
    run.world.answer(|_| Ok(()));
    run.world.pass(75.0).await;
    let (backend, mut reported) = (run.world.backend(), BTreeMap::<String, Vec<_>>::new());
    backend.accepted.iter().for_each(|change| reported.entry(change.id().into()).or_default().push(change));
    let states = reported.into_iter().map(|(id, mut changes)| {
        // A fault may repeat the latest change of a user, with the same key.
        changes.dedup_by(|one, other| has_faults && one == other);
        (id, changes.iter().map(|change| change.is_online()).collect())
    });
    assert_eq!(states.collect::<BTreeMap<_, Vec<_>>>(), run.expected, "seed {seed}");
    assert!(!backend.has_overlapped, "seed {seed}");
}

#[test]
fn the_backend_gets_each_visit_once_and_in_order_under_load() {
    for seed in 0..SEEDS {
        tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .start_paused(true)
            .build()
            .unwrap()
            .block_on(run(seed));
    }
}
