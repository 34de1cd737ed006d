//! The only node that knows the revocations stops in order, just after the broker has lost them. Meanwhile a new node
//! may have begun another log, which can be shorter than the lost one, as long, or longer.

use super::crashes::check_stored;
use super::*;

const USERS: usize = 20;

fn new_node(world: &mut HistoryWorld) -> HistoryNode {
    HistoryNode::with_revocations(History::new(), world).with_late_answers(world)
}

fn rest(seconds: u32, node: &mut HistoryNode, broker: &mut HistoryBroker, world: &mut HistoryWorld) {
    for _ in 0..seconds {
        world.now += Duration::from_secs(1);
        while node.work(Some(broker), world) {}
    }
}

/// A node that has revoked [`USERS`] users, and has read that back.
fn revoking_node(broker: &mut HistoryBroker, world: &mut HistoryWorld) -> HistoryNode {
    let mut node = new_node(world);
    rest(3, &mut node, broker, world);
    (0..USERS).for_each(|user| node.revoke(&user.to_string(), world));
    while world.revoked.len() < USERS {
        rest(1, &mut node, broker, world);
    }
    rest(3, &mut node, broker, world);
    node
}

fn run(seed: u64, fault: Option<HistoryFault>, connection: ConnectionId) -> Result<(), String> {
    let world = &mut HistoryWorld::new(seed, fault, connection);
    let broker = &mut HistoryBroker::default();
    let mut old = revoking_node(broker, world);
    if world.random.chance(30) {
        // This node has only just read the log, and may still wait for the other nodes.
        old = new_node(world);
        while old.read(broker, world) {}
    }
    let length = broker.bounds().expect("a log").last;
    match world.random.index(4) {
        0 => broker.keep_bytes(0),
        1 => broker.restore(HistoryBroker::default(), world),
        _ => broker.flush(world),
    }
    let mut new = new_node(world);
    let new_length = world.random.within(0..length + 3);
    while broker.bounds().is_some_and(|bounds| bounds.last < new_length) {
        new.broadcast(0, None, world);
        world.now += Duration::from_millis(10);
        new.work(Some(broker), world);
    }
    for _ in 0..world.random.index(3) {
        old.work(Some(broker), world);
    }
    match old.stop(broker, world) {
        None => check_stored(broker, world),
        Some(warning) => Err(format!("the node gives up: {warning:?}")),
    }
}

#[test]
fn a_node_that_stops_first_writes_back_the_revocations_that_the_broker_has_lost() {
    let connection = connection();
    let schedules = env("HISTORY_SCHEDULES").unwrap_or(SCHEDULES);
    for seed in env("HISTORY_SEED").map_or(0..schedules, |seed| seed..seed + 1) {
        run(seed, None, connection).unwrap_or_else(|broken| panic!("HISTORY_SEED={seed}: {broken}"));
    }
    assert!((0..SCHEDULES).any(|seed| run(seed, Some(HistoryFault::TrustsBounds), connection).is_err()));
}

#[test]
fn a_stop_waits_for_no_timer_and_reports_no_loss_if_the_broker_is_healthy_full_or_away() {
    let changes: [fn(&mut HistoryBroker); 3] =
        [|_| {}, |broker| broker.free_bytes = Some(0), |broker| broker.go_away()];
    for (index, change) in changes.into_iter().enumerate() {
        let world = &mut HistoryWorld::new(0, None, connection());
        world.has_faults = false;
        let broker = &mut HistoryBroker::default();
        let mut node = revoking_node(broker, world);
        change(broker);
        rest(3, &mut node, broker, world);
        let begun = world.now;
        assert_eq!(node.stop(broker, world), (index == 2).then_some(StopWarning::Unchecked(USERS)), "{index}");
        assert!(world.now - begun < Duration::from_millis(500), "{index}: {:?}", world.now - begun);
    }
}

#[test]
fn a_node_waits_a_second_for_a_broker_that_has_just_gone_away() {
    let world = &mut HistoryWorld::new(0, None, connection());
    let broker = &mut HistoryBroker::default();
    let node = revoking_node(broker, world);
    broker.go_away();
    let begun = world.now;
    assert_eq!(node.stop(broker, world), Some(StopWarning::Unchecked(USERS)));
    assert_eq!((world.now - begun).as_secs(), 1);
}

#[test]
fn a_node_that_cannot_write_its_revocations_back_uses_all_its_time_and_reports_their_number() {
    let world = &mut HistoryWorld::new(0, None, connection());
    let broker = &mut HistoryBroker::default();
    let node = revoking_node(broker, world);
    broker.flush(world);
    broker.append(1, &EntryContent { mark: 1, messages: Vec::new() }.encode(), None, world);
    broker.free_bytes = Some(0);
    broker.refuses_control = true;
    let begun = world.now;
    assert_eq!(node.stop(broker, world), Some(StopWarning::Lost(USERS)));
    assert!(world.now - begun >= Duration::from_secs(3));
}

#[test]
fn thousands_of_revocations_are_written_back_in_a_few_round_trips() {
    let world = &mut HistoryWorld::new(0, None, connection());
    world.has_faults = false;
    let broker = &mut HistoryBroker::default();
    let mut node = revoking_node(broker, world);
    node.max_entry_bytes = 1 << 20;
    (USERS..10_000).for_each(|user| node.revoke(&user.to_string(), world));
    rest(3, &mut node, broker, world);
    broker.flush(world);
    assert_eq!(node.stop(broker, world), None);
    // A report of the loss makes the node write them twice.
    assert!(broker.bounds().expect("a log").last < 16, "{:?}", broker.bounds());
}
