//! Brings one node into a chosen state, and describes what follows an event. The tables of `shared_log/node/tests.rs`
//! use this, and explain the words.

pub(in crate::history) use super::deploys::answer_new_node;
use super::*;
use crate::access::TokenVerdict;

/// How long a scene runs after its event.
const WATCH_FOR: Duration = Duration::from_secs(10);

pub(in crate::history) struct Scene {
    world: HistoryWorld,
    broker: HistoryBroker,
    /// The broker as it was before the revocation.
    backup: HistoryBroker,
    node: HistoryNode,
}

impl Scene {
    /// Runs a new node until it has read the revocation and has just reached `state`. Then lets `events` happen.
    pub(in crate::history) fn new(state: &str, events: &str) -> Self {
        let mut scene = Self::with_old_log();
        match state {
            "Rereads" => scene.lose_newest_entries_in("Ready"),
            "RereadsBeforeReady" => scene.lose_newest_entries_in("AwaitsCheckpoint"),
            _ => {}
        }
        if state != "New" {
            scene.run_until(state);
        }

        events.split(", ").for_each(|event| scene.apply(event));
        scene
    }

    fn apply(&mut self, event: &str) {
        let Self { world, broker, backup, node } = self;
        match event {
            "nothing" => {}
            "emptied" => {
                broker.flush(world);
                // In the worst case, the node's read has only just begun.
                node.link.waiting = None;
            }
            "restored" => broker.restore(backup.clone(), world),
            "full" | "jammed" => {
                broker.free_bytes = Some(0);
                broker.refuses_control = event == "jammed";
            }
            "away" => broker.go_away(),
            "back" => broker.recover(),
            "sends" => node.broadcast(0, None, world),
            "closed" => node.log.outbox().lock().close(),
            time => {
                let end = world.now + seconds(time);
                while world.now < end {
                    node.take_any_step(broker, world);
                }
            }
        }
    }

    /// Sends a broadcast, and returns the node's next states, the fate of the broadcast, and that of the revocation.
    pub(in crate::history) fn watch(mut self) -> [String; 3] {
        let begun = self.world.now;
        self.node.broadcast(0, None, &mut self.world);
        let was_revoked = self.is_revoked();
        let mut states = Vec::new();
        while self.world.now < begun + WATCH_FOR {
            let former = self.node.log.readiness();
            self.node.take_any_step(&mut self.broker, &mut self.world);
            if self.node.log.readiness() != former {
                states.push(self.state());
            }
        }
        assert!(self.is_revoked() || !was_revoked, "a running node never forgets a revocation");
        let broadcast = if self.node.unconfirmed() == 0 { "sent" } else { "waits" };
        [states.join(", "), broadcast.into(), self.revocation()]
    }

    /// Sends a broadcast, and returns how long it waits in whole seconds, its fate, and the node's state by then.
    pub(in crate::history) fn await_broadcast(mut self) -> [String; 3] {
        let begun = self.world.now;
        let confirmed = self.node.confirmed.len();
        self.node.broadcast(0, None, &mut self.world);
        while self.node.unconfirmed() > 0 {
            assert!(self.world.now < begun + 10 * WATCH_FOR, "the broadcast waits for ever");
            self.node.take_any_step(&mut self.broker, &mut self.world);
        }
        let broadcast = if self.node.confirmed.len() > confirmed { "sent" } else { "given up" };
        [format!("{} s", (self.world.now - begun).as_secs()), broadcast.into(), self.state()]
    }

    /// Stops the node, and returns how long that takes in whole seconds, its warning, and the fate of the revocation.
    pub(in crate::history) fn stop(mut self) -> [String; 3] {
        let begun = self.world.now;
        let warning = self.node.stop_within(WATCH_FOR, &mut self.broker, &mut self.world);
        let warning = warning.map(|warning| format!("{warning:?}")).unwrap_or_default();
        [format!("{} s", (self.world.now - begun).as_secs()), warning, self.revocation()]
    }

    fn with_old_log() -> Self {
        let mut world = HistoryWorld::new(0, None, connection());
        world.has_faults = false;
        let node = HistoryNode::with_revocations(History::new(), &mut world);
        let mut scene = Self { world, broker: HistoryBroker::default(), backup: HistoryBroker::default(), node };
        scene.send(8);
        scene.broker.trim(2);
        scene.backup = scene.broker.clone();
        scene.node.revoke("thief", &scene.world);
        scene.send(8);
        scene.node = HistoryNode::with_revocations(History::new(), &mut scene.world);
        scene.node.answered_at = scene.world.now + Duration::from_secs(2);
        scene
    }

    fn send(&mut self, count: usize) {
        for _ in 0..count {
            self.world.now += Duration::from_millis(10);
            self.node.broadcast(0, None, &mut self.world);
            while self.node.work(Some(&mut self.broker), &mut self.world) {}
        }
    }

    /// The log keeps the revocation, but loses the entries that the node appends in `state`.
    fn lose_newest_entries_in(&mut self, state: &str) {
        self.run_until(state);
        let snapshot = self.broker.clone();
        self.send(1);
        self.broker.restore(snapshot, &mut self.world);
    }

    fn run_until(&mut self, state: &str) {
        let end = self.world.now + WATCH_FOR;
        while self.state() != state || !self.is_revoked() {
            assert!(self.world.now < end, "the node never gets to {state}");
            self.node.take_any_step(&mut self.broker, &mut self.world);
        }
    }

    fn state(&self) -> String {
        format!("{:?}", self.node.log.readiness()).chars().take_while(char::is_ascii_alphabetic).collect()
    }

    fn is_revoked(&self) -> bool {
        self.node.accept("thief", None, self.world.moment().wall) != TokenVerdict::Valid
    }

    fn revocation(&mut self) -> String {
        self.broker.recover();
        let is_stored = self.broker.bytes() > 0 && crashes::check_stored(&self.broker, &self.world).is_ok();
        if is_stored { "stored" } else { "lost" }.into()
    }
}

/// Parses a time of the tables, such as `5 s`.
pub(super) fn seconds(cell: &str) -> Duration {
    let number = cell.strip_suffix(" s").and_then(|number| number.parse().ok());
    Duration::from_secs(number.unwrap_or_else(|| panic!("neither an event nor a time: {cell}")))
}
