//! A backend revokes tokens, and repeats its calls on other nodes, while the links to the broker stall. That alone must
//! cause no gap. In every second schedule, the broker also loses data or keeps the log short, nodes restart, and some
//! cannot read all entries. Even then, no running node may accept a token that it has once refused.

use std::collections::HashSet;

use super::deploys::missed;
use super::*;
use crate::access::TokenVerdict;

const STEPS: usize = 250;
const USERS: usize = 8;

struct HiccupNode {
    node: HistoryNode,
    stalls_until: Instant,
    /// The tokens that the node has refused, each as its user and its time of issue.
    refused: HashSet<(usize, SystemTime)>,
    /// The tokens of the open sockets.
    sockets: HashSet<(usize, SystemTime)>,
}

impl HiccupNode {
    fn new(has_losses: bool, world: &mut HistoryWorld) -> Self {
        let history = History::new().with_max_messages(if has_losses { 3 } else { STEPS });
        let mut node = HistoryNode::with_revocations(history, world).with_late_answers(world);
        node.is_old = has_losses && world.random.chance(20);
        Self { node, stalls_until: world.now, refused: HashSet::new(), sockets: HashSet::new() }
    }

    fn work(&mut self, broker: &mut HistoryBroker, world: &mut HistoryWorld) -> bool {
        if world.now < self.stalls_until {
            self.node.time_out(broker, world);
            return false;
        }
        let works = self.node.work(Some(broker), world);
        for id in self.node.logouts.take() {
            self.sockets.retain(|(user, _)| user.to_string() != id.as_str());
        }
        works
    }

    fn log_in(&mut self, token: (usize, SystemTime), world: &HistoryWorld) {
        let tokens = if self.accepts(token, world) { &mut self.sockets } else { &mut self.refused };
        tokens.insert(token);
    }

    fn accepts(&self, (user, issued_at): (usize, SystemTime), world: &HistoryWorld) -> bool {
        self.node.accept(&user.to_string(), Some(issued_at), world.moment().wall) == TokenVerdict::Valid
    }

    fn check(&self, world: &HistoryWorld) -> Result<(), String> {
        if self.refused.iter().any(|token| self.accepts(*token, world)) {
            return Err("a node accepts a token that it has refused".into());
        }
        match self.sockets.iter().all(|token| self.accepts(*token, world)) {
            true => Ok(()),
            false => Err("a socket with a revoked token stays open".into()),
        }
    }
}

fn rest(seconds: u32, nodes: &mut [HiccupNode], broker: &mut HistoryBroker, world: &mut HistoryWorld) {
    for _ in 0..seconds {
        world.now += Duration::from_secs(1);
        while nodes.iter_mut().fold(false, |works, node| works | node.work(broker, world)) {}
    }
}

fn run(seed: u64, fault: Option<HistoryFault>, connection: ConnectionId) -> Result<(), String> {
    let world = &mut HistoryWorld::new(seed, fault, connection);
    let has_losses = seed % 2 == 1;
    let broker = &mut HistoryBroker::default();
    broker.capacity.broker_bytes = (has_losses && world.random.chance(50)).then_some(30_000);
    let mut nodes = Vec::from_iter((0..world.random.within(2..4)).map(|_| HiccupNode::new(has_losses, world)));
    while !nodes.iter().all(|it| it.node.is_ready()) {
        rest(1, &mut nodes, broker, world);
    }
    let start = nodes[0].node.feed.state().last();
    let mut tokens = Vec::from_iter((0..USERS).map(|user| (user, SystemTime::UNIX_EPOCH)));
    for _ in 0..STEPS {
        world.now += world.random.upto(Duration::from_millis(200));
        let index = world.random.index(nodes.len());
        let one = &mut nodes[index];
        let calls = world.messages.len() as u64;
        match world.random.within(0..100) {
            0..10 if calls < 60 => {
                world.messages.push((0, None));
                one.node.call_with_key(calls, world);
            }
            10..18 if calls > 0 => one.node.call_with_key(world.random.within(calls.saturating_sub(3)..calls), world),
            18..22 => one.node.revoke(&world.random.index(USERS).to_string(), world),
            22..24 => tokens.push((world.random.index(USERS), world.moment().wall)),
            24..38 => one.log_in(tokens[world.random.index(tokens.len())], world),
            38..40 => one.stalls_until = world.now + world.random.upto(Duration::from_secs(4)),
            40..43 if has_losses => broker.fail(world),
            43 if has_losses => broker.keep_bytes(world.random.index(2_000)),
            44 if has_losses => *one = HiccupNode::new(true, world),
            _ => _ = one.work(broker, world),
        }
        one.check(world)?;
    }
    world.has_faults = false;
    broker.recover();
    rest(25, &mut nodes, broker, world);
    nodes.iter().try_for_each(|node| node.check(world))?;
    let all = Some(Vec::from_iter(0..world.messages.len() as u64));
    if !has_losses && nodes.iter().any(|it| it.node.losses > 0 || missed(&it.node, &world.topics[0], start) != all) {
        return Err("stalls and retries have caused a gap, or a message is not there exactly once".into());
    }

    // All nodes stop, so only the broker can tell the next one.
    tokens.retain(|token| nodes.iter().any(|node| !node.accepts(*token, world)));
    let next = &mut [HiccupNode::new(false, world)];
    while !next[0].node.is_ready() {
        rest(1, next, broker, world);
    }
    match tokens.iter().any(|token| next[0].accepts(*token, world)) {
        true => Err("the log lacks a revocation that a node has known".into()),
        false => Ok(()),
    }
}

#[test]
fn a_revocation_outlasts_every_loss_and_a_stall_or_a_retry_causes_no_gap() {
    let connection = connection();
    let schedules = env("HISTORY_SCHEDULES").unwrap_or(SCHEDULES) / 4;
    for seed in env("HISTORY_SEED").map_or(0..schedules, |seed| seed..seed + 1) {
        run(seed, None, connection).unwrap_or_else(|broken| panic!("HISTORY_SEED={seed}: {broken}"));
    }
}

#[test]
fn each_rule_is_needed() {
    let connection = connection();
    for (fault, expected) in [
        (HistoryFault::ForgetsRevocations, "accepts a token that it has refused"),
        (HistoryFault::ExpectsDuplicates, "have caused a gap"),
        (HistoryFault::NoLateLogout, "stays open"),
    ] {
        let is_noticed = |seed| run(seed, Some(fault), connection).is_err_and(|broken| broken.contains(expected));
        assert!((0..1_000).any(is_noticed), "nobody notices {fault:?}");
    }
}
