//! Runs nodes on a broker that is small, that others have filled, or that keeps the log shorter than it says.

use super::*;
use crate::access::TokenVerdict;

/// The limit of the broker, in bytes. The nodes' share is half of it.
const BROKER_BYTES: usize = 100_000;

const MINUTE: Duration = Duration::from_secs(60);

struct SmallCluster {
    world: HistoryWorld,
    broker: HistoryBroker,
    nodes: Vec<HistoryNode>,
    history: History,
}

impl SmallCluster {
    /// Starts `count` nodes, which revoke the user `thief`.
    fn new(count: usize, history: History, broker_bytes: Option<usize>) -> Self {
        let mut world = HistoryWorld::new(0, None, connection());
        world.has_faults = false;
        let nodes = (0..count).map(|_| HistoryNode::with_revocations(history, &mut world)).collect();
        let mut cluster = Self { world, broker: HistoryBroker::default(), nodes, history };
        cluster.broker.capacity.broker_bytes = broker_bytes;
        cluster.rest(3);
        cluster.nodes[0].revoke("thief", &cluster.world);
        cluster.nodes[0].broadcast(1, None, &mut cluster.world);
        cluster.rest(1);
        cluster
    }

    fn work(&mut self, after: Duration) {
        let Self { world, broker, nodes, .. } = self;
        world.now += after;
        while nodes.iter_mut().fold(false, |works, node| works | node.work(Some(broker), world)) {}
    }

    fn rest(&mut self, seconds: u32) {
        (0..seconds).for_each(|_| self.work(Duration::from_secs(1)));
    }

    /// Sends ten messages a second to the first topic.
    fn send(&mut self, count: usize) {
        for _ in 0..count {
            self.nodes[0].broadcast(0, None, &mut self.world);
            self.work(Duration::from_millis(100));
        }
    }

    fn kept(&self) -> [usize; 2] {
        [0, 1].map(|topic| self.nodes[0].feed.recent(&self.world.topics[topic], self.world.now).len())
    }

    /// Kills all nodes, and checks that a new one has the revocation and the same messages.
    #[track_caller]
    fn check_restart(&mut self) {
        assert!(self.nodes.iter().all(|node| node.losses == 0));
        let kept = self.kept();
        self.nodes = vec![HistoryNode::with_revocations(self.history, &mut self.world)];
        self.rest(4);
        assert!(self.nodes[0].is_ready());
        assert_eq!(self.nodes[0].accept("thief", None, self.world.moment().wall), TokenVerdict::Revoked);
        assert_eq!(self.kept(), kept);
    }
}

#[test]
fn histories_get_shorter_in_a_small_broker_and_their_space_is_freed_when_they_expire() {
    let mut cluster = SmallCluster::new(2, History::new().with_max_messages(1_000), Some(BROKER_BYTES));
    cluster.broker.free_bytes = Some(BROKER_BYTES / 2);
    cluster.send(800);
    assert_eq!(cluster.nodes[0].confirmed.len(), 801);
    assert!((100..200).contains(&cluster.kept()[0]), "{:?}", cluster.kept());
    cluster.check_restart();
    cluster.rest(310);
    assert!(cluster.broker.bytes() < 5_000, "{}", cluster.broker.bytes());
    cluster.check_restart();
}

#[test]
fn the_log_follows_its_kept_content_and_keeps_five_minutes_for_a_slow_node() {
    let mut cluster = SmallCluster::new(2, History::new().with_max_messages(2).with_max_age(60 * MINUTE), None);
    cluster.send(200);
    cluster.rest(100);
    let slow = cluster.nodes.remove(1);
    cluster.send(10);
    cluster.rest(290);
    assert!(cluster.broker.bytes() < cluster.broker.written() as usize / 2);
    cluster.nodes.push(slow);
    cluster.rest(1_000);
    assert!(cluster.broker.bytes() < 8_000, "{}", cluster.broker.bytes());
    cluster.check_restart();
}

#[test]
fn a_position_from_before_the_trimmed_entries_still_recovers_on_a_new_node() {
    let mut cluster = SmallCluster::new(1, History::new().with_max_age(MINUTE), None);
    let position = cluster.nodes[0].feed.state().last();
    cluster.send(100);
    cluster.rest(400);
    cluster.check_restart();
    assert!(cluster.broker.has_dropped());
    assert_eq!(deploys::missed(&cluster.nodes[0], &cluster.world.topics[1], position), Some(Vec::new()));
}

#[test]
fn a_node_does_not_trim_what_the_history_of_a_stopped_node_needs() {
    let mut cluster = SmallCluster::new(1, History::new().with_max_age(60 * MINUTE), None);
    cluster.send(50);
    let lower = HistoryNode::with_revocations(History::new().with_max_messages(1), &mut cluster.world);
    let stopped = std::mem::replace(&mut cluster.nodes, vec![lower]);
    cluster.rest(400);
    assert!(cluster.world.reach.checkpoints > 0);
    cluster.nodes = stopped;
    cluster.check_restart();
}

#[test]
fn in_a_full_broker_only_expired_entries_make_space() {
    let mut cluster = SmallCluster::new(1, History::new().with_max_age(MINUTE).with_max_messages(1_000), None);
    (0..500).for_each(|_| cluster.nodes[0].broadcast(0, None, &mut cluster.world));
    cluster.send(1);
    cluster.broker.free_bytes = Some(cluster.broker.bytes() / 2);
    cluster.send(1);
    cluster.rest(20);
    assert_eq!(cluster.kept(), [501, 1]);
    cluster.check_restart();
    cluster.rest(40);
    cluster.send(1);
    cluster.rest(10);
    assert_eq!(cluster.kept(), [1, 0]);
    cluster.check_restart();
}

#[test]
fn a_full_broker_keeps_the_positions_from_before_the_oldest_message() {
    let mut cluster = SmallCluster::new(1, History::new().with_max_age(MINUTE), None);
    cluster.rest(70);
    let position = cluster.nodes[0].feed.state().last();
    // The second revocation replaces the first, so that nothing holds the start of the log.
    cluster.nodes[0].revoke("thief", &cluster.world);
    cluster.rest(1);
    cluster.send(2);
    cluster.broker.free_bytes = Some(0);
    cluster.send(1);
    cluster.rest(10);
    cluster.check_restart();
    let missed = deploys::missed(&cluster.nodes[0], &cluster.world.topics[0], position);
    assert_eq!(missed.map(|missed| missed.len()), Some(2));
}

#[test]
fn a_log_that_exceeds_a_new_share_is_compacted_before_it_is_cut() {
    let mut cluster = SmallCluster::new(1, History::new().with_max_messages(2), None);
    cluster.send(400);
    cluster.broker.capacity.broker_bytes = Some(BROKER_BYTES);
    cluster.broker.loses_control = true;
    cluster.check_restart();
    cluster.send(1);
    cluster.broker.loses_control = false;
    cluster.check_restart();
    cluster.rest(10);
    assert!(cluster.broker.bytes() < BROKER_BYTES / 2);
    cluster.check_restart();
}

#[test]
fn checkpoints_that_the_log_drops_back_off_and_a_node_that_ends_writes_one_more() {
    let mut cluster = SmallCluster::new(2, History::new().with_max_age(60 * MINUTE), None);
    cluster.send(50);
    for _ in 0..300 {
        cluster.broker.keep_bytes(0);
        cluster.rest(1);
    }
    assert!((3..10).contains(&cluster.world.reach.checkpoints), "{:?}", cluster.world.reach);
    cluster.nodes[0].log.begin_stop();
    cluster.nodes[0].log.handle_flushed(cluster.world.now);
    cluster.work(Duration::ZERO);
    let node = &cluster.nodes[0];
    assert!(node.log.may_stop(&node.cluster(&cluster.broker, &cluster.world), cluster.world.moment()));
    cluster.check_restart();
}

/// Five nodes send as fast as they can. A new node must always get the quiet topic's messages.
#[test]
fn broadcasts_wait_rather_than_push_out_the_last_whole_checkpoint() {
    let mut cluster = SmallCluster::new(5, History::new().with_max_messages(60), Some(BROKER_BYTES));
    (0..60).for_each(|_| cluster.nodes[0].broadcast(1, None, &mut cluster.world));
    cluster.rest(1);
    for _ in 0..20 {
        let SmallCluster { world, broker, nodes, history } = &mut cluster;
        world.now += Duration::from_millis(1);
        for node in &mut *nodes {
            (0..30).for_each(|_| node.broadcast(0, None, world));
            while node.read(broker, world) {}
            node.work(Some(broker), world);
        }
        let mut late = HistoryNode::with_revocations(*history, world);
        while late.read(broker, world) {}
        assert_eq!(late.feed.recent(&world.topics[1], world.now).len(), 60, "a new node lacks messages");
    }
}

/// Asks for the space of a revocation, as the API does.
fn has_space(cluster: &SmallCluster, user: &str) -> bool {
    let mut revocations = cluster.nodes[0].access.revocations().unwrap();
    revocations.reserve([RevocationKey::new(user, None)].iter(), cluster.world.moment().wall).is_ok()
}

#[test]
fn revocations_that_would_not_fit_are_refused() {
    let mut cluster = SmallCluster::new(1, History::new(), Some(BROKER_BYTES));
    let mut count = 0;
    while has_space(&cluster, &count.to_string()) {
        cluster.nodes[0].revoke(&count.to_string(), &cluster.world);
        cluster.send(5);
        count += 1;
        assert!(count < 60);
    }
    cluster.check_restart();
    let now = cluster.world.moment().wall;
    assert!(
        count > 40 && !(0..count).any(|id| cluster.nodes[0].accept(&id.to_string(), None, now) == TokenVerdict::Valid)
    );
}

/// The snapshot ends before all that the running node has read.
#[test]
fn a_snapshot_from_before_a_trim_gives_a_gap() {
    let mut cluster = SmallCluster::new(1, History::new(), Some(BROKER_BYTES));
    let position = cluster.nodes[0].feed.state().last();
    let snapshot = cluster.broker.clone();
    cluster.send(300);
    cluster.check_restart();
    cluster.nodes[0].broadcast(1, None, &mut cluster.world);
    cluster.nodes[0].revoke("later", &cluster.world);
    cluster.rest(1);
    cluster.broker.restore(snapshot, &mut cluster.world);
    cluster.rest(5);
    assert_eq!(crashes::check_stored(&cluster.broker, &cluster.world), Ok(()));
    let missed = deploys::missed(&cluster.nodes[0], &cluster.world.topics[1], position);
    assert_eq!(missed, None, "the client is told of no gap");
}

#[test]
fn a_paused_node_that_is_behind_a_trim_appends_a_loss_report_only_if_the_log_has_lost_what_it_had_read() {
    for is_restored in [false, true] {
        let mut cluster = SmallCluster::new(1, History::new(), Some(BROKER_BYTES));
        let snapshot = cluster.broker.clone();
        cluster.send(3);
        let other = HistoryNode::with_revocations(cluster.history, &mut cluster.world);
        let paused = std::mem::replace(&mut cluster.nodes[0], other);
        if is_restored {
            cluster.broker.restore(snapshot, &mut cluster.world);
        }
        cluster.send(300);
        assert!(cluster.broker.bounds().expect("a log").first > paused.feed.state().last().place.offset);
        cluster.nodes.push(paused);
        cluster.rest(20);
        assert_eq!((cluster.nodes[1].losses, cluster.world.reach.loss_reports), (1, u64::from(is_restored)));
    }
}

#[test]
fn only_running_nodes_with_higher_limits_keep_a_full_broker_from_being_trimmed() {
    for (is_running, fault, expected) in
        [(false, None, true), (true, None, false), (false, Some(HistoryFault::CountsStoppedNodes), false)]
    {
        let mut cluster = SmallCluster::new(1, History::new().with_max_messages(2), None);
        let lower = HistoryNode::revoking_for(60 * MINUTE, cluster.history, &mut cluster.world);
        let _higher = is_running.then_some(std::mem::replace(&mut cluster.nodes[0], lower));
        cluster.world.fault = fault;
        cluster.broker.free_bytes = Some(30_000);
        cluster.send(200);
        cluster.rest(10);
        assert_eq!([cluster.broker.has_dropped(), cluster.nodes[0].confirmed.len() == 200], [expected; 2]);
        cluster.check_restart();
    }
}

#[test]
fn a_revocation_keeps_no_expired_entries_in_a_broker_that_refuses_every_entry() {
    let mut cluster = SmallCluster::new(1, History::new().with_max_age(MINUTE), None);
    cluster.send(200);
    cluster.broker.refuses_control = true;
    cluster.broker.free_bytes = Some(cluster.broker.bytes() * 3 / 4);
    for _ in 0..100 {
        cluster.send(1);
        cluster.rest(1);
        assert_eq!(crashes::check_stored(&cluster.broker, &cluster.world), Ok(()));
    }
    assert_eq!(cluster.nodes[0].unconfirmed(), 0, "broadcasts still wait");
}

#[test]
fn an_old_revocation_survives_each_loss_of_its_entry_and_keeps_no_old_entries_in_the_log() {
    let history = History::new().with_max_age(MINUTE);
    for event in ["none", "all nodes are down", "the log is emptied", "checkpoints", "the broker drops old entries"] {
        let mut world = HistoryWorld::new(0, None, connection());
        world.has_faults = false;
        let nodes = (0..2).map(|_| HistoryNode::revoking_for(MINUTE, history, &mut world)).collect();
        let mut cluster = SmallCluster { world, broker: HistoryBroker::default(), nodes, history };
        let max_age = |cluster: &SmallCluster| cluster.nodes[0].log.limits().expect("limits").max_age;
        cluster.rest(5);
        assert!(max_age(&cluster) < 10 * MINUTE, "without revocations, the broker drops old entries");
        let issued_at = Some(cluster.world.moment().wall - MINUTE);
        cluster.nodes[0].revoke("thief", &cluster.world);
        cluster.rest(2);
        assert!(max_age(&cluster) > 365 * 24 * 60 * MINUTE);
        let revoked_at = cluster.broker.bounds().expect("a log").last;

        if event == "all nodes are down" {
            cluster.nodes.clear();
            cluster.rest(1_000);
            cluster.nodes.push(HistoryNode::revoking_for(MINUTE, history, &mut cluster.world));
        }
        cluster.rest(1_000);
        assert!(cluster.broker.bounds().expect("a log").first > revoked_at, "{event}");
        match event {
            "the log is emptied" => cluster.broker.flush(&mut cluster.world),
            "checkpoints" => cluster.send(2_000),
            "the broker drops old entries" => cluster.broker.keep_bytes(0),
            _ => {}
        }
        cluster.rest(30);

        cluster.nodes = vec![HistoryNode::revoking_for(MINUTE, history, &mut cluster.world)];
        cluster.rest(5);
        let check = |user| cluster.nodes[0].accept(user, issued_at, cluster.world.moment().wall);
        assert_eq!(["thief", "other"].map(check), [TokenVerdict::Revoked, TokenVerdict::Valid], "{event}");
    }
}

#[test]
fn a_burst_in_a_roomy_broker_never_waits_and_needs_few_copies_of_a_revocation() {
    let mut cluster = SmallCluster::new(1, History::new(), None);
    let SmallCluster { world, broker, nodes, .. } = &mut cluster;
    for _ in 0..1_000 {
        nodes[0].broadcast(0, None, world);
        while nodes[0].send(broker, world) {}
        assert_eq!(nodes[0].unconfirmed(), 0);
        while nodes[0].read(broker, world) {}
    }
    assert!(broker.bounds().expect("a log").last < 1_015);
}

#[test]
fn a_node_lowers_the_size_limit_only_when_no_running_node_relies_on_a_higher_one() {
    let mut cluster = SmallCluster::new(1, History::new(), Some(BROKER_BYTES));
    for (of_others, expected) in [(BROKER_BYTES, BROKER_BYTES), (0, BROKER_BYTES / 2)] {
        cluster.nodes[0].others_share_bytes = of_others;
        cluster.rest(1);
        assert_eq!(cluster.nodes[0].log.limits().map(|limits| limits.max_bytes), Some(expected));
    }
}

#[test]
fn calls_and_parts_stay_small_in_a_small_share_however_large_an_entry_may_be() {
    let mut cluster = SmallCluster::new(1, History::new(), Some(BROKER_BYTES));
    let SmallCluster { world, broker, nodes, .. } = &mut cluster;
    nodes[0].max_entry_bytes = 1 << 20;
    (0..60).for_each(|_| nodes[0].broadcast_large(world));
    for _ in 0..80 {
        let before = broker.written();
        world.now += Duration::from_millis(10);
        nodes[0].work(Some(broker), world);
        assert!(broker.written() - before < BROKER_BYTES as u64 / 2 / 14);
    }
    assert!(nodes[0].unconfirmed() == 0 && world.reach.checkpoints > 0);
}

#[test]
fn entries_that_are_allowed_but_not_sent_cause_no_copies_of_a_revocation() {
    let written = [BROKER_BYTES / 32, 1 << 20].map(|max_entry_bytes| {
        let mut cluster = SmallCluster::new(1, History::new(), Some(BROKER_BYTES));
        cluster.nodes[0].max_entry_bytes = max_entry_bytes;
        (0..20).for_each(|id| cluster.nodes[0].revoke(&id.to_string(), &cluster.world));
        cluster.send(200);
        cluster.broker.written()
    });
    assert_eq!(written[0], written[1]);
}

#[test]
fn a_log_that_began_after_the_loss_gets_no_loss_report_but_a_backup_that_replaces_it_does() {
    let mut cluster = SmallCluster::new(2, History::new(), None);
    let late = cluster.nodes.remove(1);
    let backup = cluster.broker.clone();
    cluster.broker.restore(HistoryBroker::default(), &mut cluster.world);
    cluster.rest(5);
    cluster.send(3);
    cluster.nodes.push(late);
    cluster.rest(5);
    assert_eq!((cluster.nodes[1].losses, cluster.world.reach.loss_reports, cluster.kept()), (1, 0, [3, 0]));
    cluster.broker.restore(backup, &mut cluster.world);
    cluster.rest(5);
    assert_eq!(cluster.world.reach.loss_reports, 1);
}

#[test]
fn a_trimmed_backup_that_replaces_a_short_new_log_gets_a_loss_report() {
    let mut cluster = SmallCluster::new(1, History::new(), Some(BROKER_BYTES));
    cluster.send(300);
    let backup = cluster.broker.clone();
    cluster.send(3);
    cluster.broker.restore(HistoryBroker::default(), &mut cluster.world);
    cluster.rest(5);
    assert!(backup.bounds().expect("a log").first > cluster.broker.bounds().expect("a log").last);
    cluster.broker.restore(backup, &mut cluster.world);
    cluster.rest(5);
    assert_eq!(cluster.world.reach.loss_reports, 1);
}

#[test]
fn in_a_small_broker_old_revocations_give_way_and_a_new_node_still_rejects_their_tokens() {
    let history = History::new().with_max_age(MINUTE);
    let mut world = HistoryWorld::new(0, None, connection());
    world.has_faults = false;
    let nodes = (0..2).map(|_| HistoryNode::revoking_for(MINUTE, history, &mut world)).collect();
    let mut cluster = SmallCluster { world, broker: HistoryBroker::default(), nodes, history };
    cluster.broker.capacity.broker_bytes = Some(16 * BROKER_BYTES);
    cluster.rest(5);
    let mut tokens = Vec::new();
    for round in 0..20 {
        for user in (0..100).map(|user| format!("{round}-{user}")) {
            assert!(has_space(&cluster, &user), "{user}");
            cluster.nodes[round % 2].revoke(&user, &cluster.world);
            tokens.push((user, cluster.world.moment().wall - Duration::from_secs(1)));
        }
        cluster.send(20);
        cluster.rest(30);

        // Only what the broker has counts.
        cluster.nodes[round % 2] = HistoryNode::revoking_for(MINUTE, history, &mut cluster.world);
        cluster.rest(5);
        let now = cluster.world.moment().wall;
        for (node, (user, issued_at)) in cluster.nodes.iter().flat_map(|node| tokens.iter().map(move |it| (node, it))) {
            assert_ne!(node.accept(user, Some(*issued_at), now), TokenVerdict::Valid, "{user}");
        }
        assert_eq!(cluster.nodes[0].accept("other", Some(now - MINUTE), now), TokenVerdict::Valid);
    }
    let now = cluster.world.moment().wall;
    assert_eq!(cluster.nodes[1].accept("other", Some(tokens[0].1), now), TokenVerdict::Expired);
}
