//! The events of a schedule: what the users do, and the incidents that befall the cluster meanwhile.

use bytes::Bytes;

use super::world::{Millis, Phase, STEP, World, chance, within};
use super::{Broken, OnlineRule};
use crate::online::Change;

const USERS: [&str; 6] = ["ada", "bob", "cat", "dan", "eve", "fay"];

/// How long the cluster may take to settle after an incident. The longest delay of a retry is a minute.
const SETTLES_WITHIN: Millis = 90_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Incident {
    /// Each node is replaced.
    Deploy,
    Crash,
    /// All nodes lose the broker, and return one after the other.
    Outage,
    /// One node loses the broker.
    Cut,
    /// The messages of one node are late.
    Stall,
    LostMessages,
    /// The broker loses its leases and its records.
    LostLeases,
    /// The broker stores no records for a while.
    FullBroker,
    /// All nodes shut down at about the same time, and new ones start.
    Restart,
    /// All nodes crash, and the records still have some users who are reported offline.
    CrashOfAll,
}

/// Runs a schedule, and returns the reports that the backend has accepted.
pub(super) fn run(seed: u64) -> Result<Vec<Change>, Broken> {
    use Incident::*;
    let mut script = Script { world: World::new(seed), cut_off: None };
    let mut incidents = Vec::new();
    (0..[1, 2, 2, 3][pick(4)]).for_each(|_| script.world.start_node());
    script.until("a node reports", |world| world.nodes.iter().any(|node| node.state.term().is_some()))?;
    while incidents.is_empty() || chance(30) {
        let all =
            [Deploy, Deploy, Crash, Outage, Cut, Stall, LostMessages, LostLeases, FullBroker, Restart, CrashOfAll];
        // After all nodes have stopped, only the clocks keep the times of the reports growing.
        let incident = all[pick(if script.world.has_unsteady_clocks { all.len() - 2 } else { all.len() })];
        incidents.push((script.world.now, incident));
        script
            .play(incident)
            .map_err(|(rule, how)| (rule, format!("{incidents:?}, at {}: {how}", script.world.now)))?;
    }
    Ok(script.world.backend.accepted)
}

fn pick(count: usize) -> usize {
    within(0..count as u64) as usize
}

fn stored_users(records: &[Bytes]) -> Vec<&'static str> {
    let parts = records.iter().filter(|record| !record.is_empty()).map(|record| String::from_utf8_lossy(record));
    let text: String = parts.collect();
    USERS.into_iter().filter(|id| text.contains(&format!("\"{id}\""))).collect()
}

struct Script {
    world: World,
    /// The node whose users may count as absent, because the others give it up.
    cut_off: Option<usize>,
}

impl Script {
    fn play(&mut self, incident: Incident) -> Result<(), Broken> {
        self.world.failing_calls = [0, 0, 50][pick(3)];
        self.world.backend.has_seen_failure =
            !matches!(incident, Incident::Deploy | Incident::Stall | Incident::FullBroker);
        let earlier_records = self.world.records.clone();
        self.bustle(within(1_000..3_000))?;
        let now = self.world.now;
        let count = self.world.nodes.len();
        let mut lasts = within(0..7_000);
        match incident {
            Incident::Deploy => (0..count).try_for_each(|replaced| self.replace(pick(count - replaced), false))?,
            Incident::Crash => self.replace(pick(count), true)?,
            Incident::Outage => {
                lasts *= 2;
                self.world.nodes.iter_mut().for_each(|node| node.cut_until = now + lasts + within(0..7_000));
            }
            Incident::Cut => {
                let index = pick(count);
                lasts *= 3;
                self.world.nodes[index].cut_until = now + lasts;
                self.cut_off = (lasts > 8_000).then_some(index);
                USERS.into_iter().for_each(|id| self.tell_backend(id));
            }
            Incident::Stall => self.world.nodes[pick(count)].stalled_until = now + lasts,
            Incident::LostMessages => self.world.lost_messages = 20,
            Incident::LostLeases => self.world.lose_leases(),
            Incident::FullBroker => self.world.is_full = true,
            Incident::Restart => self.replace_all(None)?,
            Incident::CrashOfAll => self.replace_all(Some(earlier_records))?,
        }
        self.bustle(lasts)?;
        self.settle()
    }

    /// Starts a node, and ends the node `index` once the new one is ready. Most of its users connect again.
    fn replace(&mut self, index: usize, crashes: bool) -> Result<(), Broken> {
        self.world.start_node();
        self.until("the new node is ready", |world| world.nodes.iter().all(|node| node.state.is_ready))?;
        self.bustle(within(0..600))?;
        let users: Vec<_> = self.world.nodes[index].open.drain(..).map(|(id, _)| id).collect();
        users.iter().for_each(|id| self.tell_backend(id));
        if crashes {
            self.world.nodes.remove(index);
        } else {
            self.world.nodes[index].phase = Phase::Closed;
            self.until("the old node ends", |world| world.nodes.iter().all(|node| node.phase == Phase::Serving))?;
        }
        self.bustle(within(0..1_000))?;
        users.into_iter().filter(|_| chance(70)).for_each(|id| self.connect(id));
        Ok(())
    }

    /// Ends all nodes, and then starts new ones, to which most users connect again. With `earlier_records`, the nodes
    /// crash, and the broker misses the removals since then.
    fn replace_all(&mut self, earlier_records: Option<Vec<Bytes>>) -> Result<(), Broken> {
        let users: Vec<_> =
            self.world.nodes.iter_mut().flat_map(|node| node.open.drain(..)).map(|(id, _)| id).collect();
        USERS.into_iter().for_each(|id| self.tell_backend(id));
        if let Some(earlier_records) = earlier_records {
            self.world.nodes.clear();
            self.world.backend.has_lost_all_nodes = true;
            for (record, earlier) in self.world.records.iter_mut().zip(earlier_records) {
                if record.is_empty() {
                    *record = earlier;
                }
            }
        }
        while self.world.nodes.iter().any(|node| node.phase == Phase::Serving) {
            for node in self.world.nodes.iter_mut().filter(|node| node.phase == Phase::Serving && chance(10)) {
                node.phase = Phase::Closed;
            }
            self.world.step()?;
        }
        self.until("all nodes end", |world| world.nodes.is_empty())?;
        (0..=pick(2)).for_each(|_| self.world.start_node());
        users.into_iter().filter(|_| chance(70)).for_each(|id| self.connect(id));
        Ok(())
    }

    /// Lets users come, go, move to another node, and visit for a moment.
    fn bustle(&mut self, time: Millis) -> Result<(), Broken> {
        for _ in 0..time / STEP {
            let id = USERS[pick(USERS.len())];
            match within(0..50) {
                0..3 => self.connect(id),
                3..6 => self.close(id),
                6 => {
                    self.close(id);
                    self.connect(id);
                }
                7 => {
                    self.connect(id);
                    self.close(id);
                }
                _ => {}
            }
            self.world.step()?;
        }
        Ok(())
    }

    fn connect(&mut self, id: &'static str) {
        let index = pick(self.world.nodes.len());
        let node = &mut self.world.nodes[index];
        node.open.push((id, node.sockets.count(id).unwrap()));
        self.tell_backend(id);
    }

    fn close(&mut self, id: &str) {
        let nodes = self.world.nodes.iter_mut();
        if nodes.flat_map(|node| node.open.extract_if(.., |(other, _)| *other == id)).count() > 0 {
            self.tell_backend(id);
        }
    }

    fn tell_backend(&mut self, id: &str) {
        let mut nodes = self.world.nodes.iter().enumerate().filter(|(index, _)| self.cut_off != Some(*index));
        let is_present = nodes.any(|(_, node)| node.open.iter().any(|(other, _)| *other == id));
        self.world.backend.set_present(id, is_present, self.world.now);
    }

    /// Ends all failures, and waits until everybody has known the connected users for a second.
    fn settle(&mut self) -> Result<(), Broken> {
        self.world.failing_calls = 0;
        self.world.lost_messages = 0;
        self.world.is_full = false;
        let has_socket = |id: &&str| self.world.nodes.iter().flat_map(|node| &node.open).any(|(other, _)| other == id);
        let connected: Vec<_> = USERS.into_iter().filter(has_socket).collect();
        let mut wrong_at = self.world.now;
        self.until("all know who is online", |world| {
            let mut states = world.nodes.iter().map(|node| &node.state);
            let is_true = |list: Vec<std::sync::Arc<str>>| list.iter().map(|id| &**id).eq(connected.iter().copied());
            let is_right = states.clone().any(|state| state.term().is_some())
                && world.backend.online() == connected
                && stored_users(&world.records) == connected
                && states.all(|state| state.is_settled() && state.list(None, usize::MAX).is_some_and(is_true));
            wrong_at = if is_right { wrong_at } else { world.now };
            world.now >= wrong_at + 1_000
        })?;
        self.cut_off = None;
        self.world.backend.handle_settled()
    }

    fn until(&mut self, what: &str, mut is_so: impl FnMut(&World) -> bool) -> Result<(), Broken> {
        let deadline = self.world.now + SETTLES_WITHIN;
        while !is_so(&self.world) {
            if self.world.now > deadline {
                let lists: Vec<_> = self.world.nodes.iter().map(|node| node.state.list(None, usize::MAX)).collect();
                let online = self.world.backend.online();
                return Err((OnlineRule::Truth, format!("expected that {what}; backend {online:?}, nodes {lists:?}")));
            }
            (0..5).try_for_each(|_| self.world.step())?;
        }
        Ok(())
    }
}
