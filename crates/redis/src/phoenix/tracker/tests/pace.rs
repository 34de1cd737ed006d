//! Tests how long `TrackerMachine` waits for Phoenix at its start, and how often it sends heartbeats to other Trackers.

use std::time::Duration;

use super::model::ModelTracker;
use super::rules::{count, pair};
use super::{TestReplica, kind};

const TICK: Duration = Duration::from_millis(100);

#[test]
fn a_new_node_waits_a_second_for_trackers_and_up_to_ten_for_their_states() {
    let ready_after =
        |node: &TestReplica| (0..99).find(|&seconds| node.machine.has_greeted(Duration::from_secs(seconds)));
    let (mut node, mut phoenix) = (TestReplica::new("wingbeat:default:w", 1), ModelTracker::new("a", 1));
    phoenix.track("ann");
    assert_eq!(ready_after(&node), None);
    node.connect();
    assert_eq!(ready_after(&node), Some(1), "no Phoenix node may be running");
    // The node's first request is its probe, whose answer has no presences. The second request fetches the state.
    for expected in [(Some(10), 0), (Some(1), 1)] {
        let (_, request) = node.sent.drain(..).find(|(_, message)| kind(message) == "transfer_req").unwrap();
        phoenix.receive(&request);
        phoenix.sent.drain(..).for_each(|(_, message)| node.receive(&message));
        assert_eq!((ready_after(&node), node.keys().len()), expected);
    }
}

#[test]
fn heartbeats_keep_the_pace_of_a_faster_phoenix_node() {
    for (theirs, ours) in [(5, 5), (22, 22), (165, 50)] {
        let (mut node, mut phoenix) = pair();
        (0..11).for_each(|_| phoenix.tick());
        let (_, heartbeat) = phoenix.sent.iter().find(|(_, message)| kind(message) == "heartbeat").unwrap();
        for tick in 1..400 {
            node.tick(TICK);
            if tick % theirs == 0 {
                node.receive(heartbeat);
            }
            assert_eq!(count(&node, "heartbeat"), tick / ours, "Phoenix sends one every {theirs} ticks");
        }
    }
}
