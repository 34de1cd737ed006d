//! Runs the schedules of the [parent module](super) with nodes that give up broadcasts: after a long outage, because
//! the broker can never store them, or because a queue is full. Each client of the topic must get a gap, whether it
//! stays connected, is behind or ahead of its worker, or returns later.

use super::node::SentMessage;
use super::*;

impl HistoryNode {
    /// Makes the node give up broadcasts in a random way.
    pub(super) fn give_up(&mut self, topic: usize, broker: Option<&mut HistoryBroker>, world: &mut HistoryWorld) {
        let (Some(broker), true) = (broker, world.random.chance(70)) else {
            // The queue is full.
            let number = world.messages.len() as u64;
            world.messages.push((topic, None));
            self.given_up.push(number);
            if !world.has(HistoryFault::HidesLoss) {
                if world.random.chance(30) {
                    // The node has no space for another topic, so it reports the whole history.
                    self.feed.strays().add(None, "log:*");
                }
                self.feed.handle_lost(&world.topics[topic], &number.to_string());
            }
            return;
        };
        self.broadcast(topic, None, world);
        if world.random.chance(50) {
            self.time_out(broker, world);
            world.now += Duration::from_secs(46);
        } else if let AppendStep::Append { .. } = self.poll_append(broker, world) {
            let messages = self.log.handle_append(AppendAnswer::TooLarge, world.now);
            self.note_given_up(messages);
        }
    }

    pub(super) fn note_given_up(&mut self, messages: Vec<SentMessage>) {
        for message in messages {
            if let SentMessage::Number(number) = message {
                self.given_up.push(number);
            }
        }
    }

    /// Lets a node without a broker report its lost broadcasts. Returns whether there were any.
    pub(super) fn report_alone(&mut self, world: &mut HistoryWorld) -> bool {
        if !self.feed.has_unreported() {
            return false;
        }
        self.feed.append_lost();
        let Position { mark, place } = self.feed.state().last();
        world.truth.add(mark, place.offset, Vec::new());
        self.post_events();
        true
    }
}

fn run_with_give_ups(seed: u64, fault: Option<HistoryFault>) -> Result<HistoryCoverage, String> {
    run_in(&mut HistoryWorld { has_give_ups: true, ..HistoryWorld::new(seed, fault, connection()) })
}

#[test]
fn each_client_gets_a_gap_for_a_broadcast_that_a_node_has_given_up() {
    let schedules = env("HISTORY_SCHEDULES").unwrap_or(SCHEDULES);
    for seed in env("HISTORY_SEED").map_or(0..schedules, |seed| seed..seed + 1) {
        run_with_give_ups(seed, None).unwrap_or_else(|broken| panic!("HISTORY_SEED={seed}: {broken}"));
    }
}

#[test]
fn the_report_is_needed() {
    assert!((0..1_000).any(|seed| run_with_give_ups(seed, Some(HistoryFault::HidesLoss)).is_err()));
}

fn recover(node: &HistoryNode, topic: &Topic, at: Position, now: Instant) -> RecoveryState {
    let join = Payload::json(&serde_json::json!({ "phx_history": { "at": at.to_string() } })).expect("JSON");
    let request = HistoryRequest::read(join.borrow()).expect("it is right").expect("it asks");
    let history = node.feed.patterns().find(topic).expect("it has one");
    let mut state = node.feed.state();
    let last = state.last();
    state.answer(history, topic, &request, last, |_| true, now).expect("it is the same log").state
}

/// A node has a broadcast that it cannot append when it stops. Only another node can tell the clients after that.
#[test]
fn a_node_that_stops_reports_the_broadcasts_that_a_full_broker_rejects() {
    for is_full in [false, true] {
        let world = &mut HistoryWorld::new(0, None, connection());
        world.has_faults = false;
        let broker = &mut HistoryBroker::default();
        let mut nodes = [(); 2].map(|()| HistoryNode::with_revocations(History::new(), world));
        pass_quiet_time(Some(broker), &mut nodes, &mut [], world).expect("there are no clients");
        let [mut stopping, mut other] = nodes;
        let before = other.feed.state().last();
        broker.free_bytes = is_full.then_some(0);
        stopping.broadcast(0, None, world);
        stopping.stop(broker, world);
        while other.read(broker, world) {}
        let states = [0, 1].map(|topic| recover(&other, &world.topics[topic], before, world.now));
        assert_eq!(
            states,
            [if is_full { RecoveryState::Gap } else { RecoveryState::Recovered }, RecoveryState::Recovered]
        );
    }
}
