//! Nodes send bursts through a small broker. They read late, pause, are killed during checkpoints, and come back with
//! lower limits or another share. In every second schedule, the broker goes back to a snapshot from before a trim.
//!
//! After each step, a node that starts from the broker alone must have every confirmed revocation, except those that
//! the snapshot lacks, until the running nodes have had time to write them back. In the end, no broadcast may still
//! wait, and only a restore may have caused a loss report.

use super::*;

const STEPS: usize = 300;
const SHARE_BYTES: usize = 32_000;

/// The steps at which the broker saves a snapshot and restores it, and at which all nodes get time to repair the log.
const SAVE_STEP: usize = 80;
const RESTORE_STEP: usize = 200;
const REPAIR_STEP: usize = 240;

fn new_node(world: &mut HistoryWorld) -> HistoryNode {
    let divisor = if world.random.chance(20) { 24 } else { 1 };
    let history = History::new().with_max_messages(120 / divisor as usize);
    let node = HistoryNode::revoking_for(Duration::from_hours(24) / divisor, history, world).with_late_answers(world);
    node.feed.state().checkpoints.share.setting =
        [None, Some(SHARE_BYTES / 2), Some(8 * SHARE_BYTES)][world.random.index(3)];
    node
}

fn rest(seconds: u32, nodes: &mut [HistoryNode], broker: &mut HistoryBroker, world: &mut HistoryWorld) {
    for _ in 0..seconds {
        world.now += Duration::from_secs(1);
        while nodes.iter_mut().fold(false, |works, node| works | node.work(Some(broker), world)) {}
    }
}

/// A node that has just read the log.
fn late_node(broker: &HistoryBroker, world: &HistoryWorld) -> HistoryNode {
    let apart = &mut HistoryWorld::new(0, None, world.connection);
    let mut late = HistoryNode::with_revocations(History::new().with_max_messages(0), apart);
    while !late.log.readiness().has_read_old() {
        apart.now += Duration::from_millis(10);
        late.read(broker, apart);
    }
    late
}

fn enforces(node: &HistoryNode, (id, revocation): &(Topic, Revocation)) -> bool {
    node.feed
        .state()
        .copies
        .as_ref()
        .unwrap()
        .after(None)
        .any(|(other, known)| other.user == *id && known >= *revocation)
}

/// Checks that a node which starts now gets all confirmed revocations. None expires within a schedule.
pub(super) fn check_stored(broker: &HistoryBroker, world: &HistoryWorld) -> Result<(), String> {
    let late = late_node(broker, world);
    match world.revoked.iter().find(|revoked| !enforces(&late, revoked)) {
        Some((id, _)) => Err(format!("the log lacks the revocation of {id}")),
        None => Ok(()),
    }
}

fn run(seed: u64, fault: Option<HistoryFault>, connection: ConnectionId) -> Result<(), String> {
    let world = &mut HistoryWorld::new(seed, fault, connection);
    let broker = &mut HistoryBroker::default();
    // NATS drops entries at the size of its stream. The other brokers do so at the limit that comes with an append.
    broker.capacity.log_bytes = world.random.chance(50).then_some(SHARE_BYTES);
    broker.capacity.broker_bytes = Some(3 * SHARE_BYTES);
    let mut nodes = Vec::from_iter((0..world.random.within(1..5)).map(|_| new_node(world)));
    let users = world.random.within(1..32) as usize;
    rest(3, &mut nodes, broker, world);
    (0..users).for_each(|user| nodes[0].revoke(&user.to_string(), world));
    let mut paused = None;
    let mut checked = None;
    let mut snapshot = None;
    let mut lost = None;
    for step in 0..STEPS {
        let first = |broker: &HistoryBroker| broker.bounds().map(|bounds| bounds.first);
        if step == SAVE_STEP && seed.is_multiple_of(2) {
            snapshot = Some(broker.clone());
        } else if let Some(snapshot) = snapshot.take_if(|it| step == RESTORE_STEP && first(it) < first(broker)) {
            broker.restore(snapshot, world);
            // The restart breaks all connections, so each node's pending read fails.
            nodes.iter_mut().for_each(|node| node.fail_read(broker, world));
            let late = late_node(broker, world);
            lost = Some(Vec::from_iter(world.revoked.extract_if(.., |revoked| !enforces(&late, revoked))));
        } else if let Some(lost) = lost.as_mut().filter(|_| step == REPAIR_STEP) {
            lost.retain(|revoked| nodes.iter().any(|node| enforces(node, revoked)));
            rest(10, &mut nodes, broker, world);
            world.revoked.append(lost);
        }
        let most = if world.random.chance(2) { 10_000 } else { 200 };
        world.now += world.random.upto(Duration::from_millis(most));
        let index = world.random.index(nodes.len());
        let node = &mut nodes[index];
        let mut sends = 1;
        match world.random.within(0..100) {
            0..2 => paused = world.random.chance(50).then_some(index),
            _ if paused == Some(index) => continue,
            2 => broker.capacity.broker_bytes = Some(2 * SHARE_BYTES),
            3..6 => node.revoke(&world.random.index(users).to_string(), world),
            6..8 => sends = 30,
            8..25 if node.feed.state().checkpoints.is_writing(&[], world.now) => *node = new_node(world),
            25..60 => while node.read(broker, world) {},
            _ => sends = 0,
        }
        for _ in 0..sends.max(1) {
            (node.unconfirmed()..6).for_each(|_| node.broadcast_large(world));
            if sends == 0 {
                node.work(Some(broker), world)
            } else {
                node.send(broker, world)
            };
            // An entry that drops no other cannot take a revocation away.
            let stored = broker.bounds().map(|bounds| (bounds.first, world.revoked.len()));
            if std::mem::replace(&mut checked, stored) != stored {
                check_stored(broker, world).map_err(|broken| format!("{broken} at step {step}"))?;
            }
        }
    }
    world.has_faults = false;
    rest(10, &mut nodes, broker, world);
    match (nodes.iter().map(HistoryNode::unconfirmed).sum(), world.reach.loss_reports) {
        (0_usize, loss_reports) if loss_reports == 0 || lost.is_some() => check_stored(broker, world),
        (waiting, loss_reports) => {
            Err(format!("{waiting} broadcasts still wait, and the log got {loss_reports} loss reports"))
        }
    }
}

#[test]
fn the_log_always_has_every_revocation_and_each_wait_ends() {
    let connection = connection();
    let schedules = env("HISTORY_SCHEDULES").unwrap_or(SCHEDULES) / 20;
    for seed in env("HISTORY_SEED").map_or(0..schedules, |seed| seed..seed + 1) {
        run(seed, None, connection).unwrap_or_else(|broken| panic!("HISTORY_SEED={seed}: {broken}"));
    }
}

#[test]
fn a_size_limit_that_spares_no_entries_is_noticed() {
    let connection = connection();
    let is_noticed =
        |seed| run(seed, Some(HistoryFault::SparesNothing), connection).is_err_and(|it| it.contains("lacks"));
    // To save time, the search begins at a schedule that has noticed the fault before.
    assert!((37..337).any(is_noticed));
}
