//! One schedule: clients and routes call rooms while faults happen. Then the faults end, and all clients and rooms must
//! recover.

mod recovery;
mod time;

use std::sync::LazyLock;
use std::time::Duration;

use wingbeat_base::SeededRandom;
use wingbeat_channels::Config;
use wingbeat_transport::hooks::set_read_buffer_bytes;

use super::client::BoardClient;
use super::node::{BoardNode, Setup};
use super::truth::{BrokenRule, CaseCounts, ScheduleRecord, TOPICS};
use super::world::{Millis, OutageKind, World, world};
use crate::RoomOptions;

const MAX_NODES: usize = 3;
/// One in this many schedules ends with a stalled room.
const STALL_EVERY: u64 = 25;

#[derive(Clone, Copy, Debug)]
enum Mishap {
    Outage(OutageKind),
    Cut {
        network: bool,
        broker: bool,
    },
    Forget,
    Pause,
    Kill,
    Drain,
    Start,
    /// Any node kicks a client, or logs it out.
    Removal,
}

const MISHAPS: [Mishap; 15] = [
    Mishap::Outage(OutageKind::Loss),
    Mishap::Outage(OutageKind::Delay),
    Mishap::Outage(OutageKind::Refusal),
    Mishap::Outage(OutageKind::Broker),
    Mishap::Outage(OutageKind::Store),
    Mishap::Outage(OutageKind::Callbacks),
    Mishap::Cut { network: true, broker: false },
    Mishap::Cut { network: false, broker: true },
    Mishap::Cut { network: true, broker: true },
    Mishap::Forget,
    Mishap::Pause,
    Mishap::Kill,
    Mishap::Drain,
    Mishap::Start,
    Mishap::Removal,
];

struct Script {
    /// The script's own random generator. It is separate from that of `World`, so that the script stays the same if a
    /// change to the server draws other numbers.
    random: SeededRandom,
    setup: Setup,
    /// The number of topics that clients join.
    topics: usize,
    clients: Vec<BoardClient>,
    nodes: Vec<BoardNode>,
}

/// Runs the schedule of `seed`.
pub(super) fn run(seed: u64) -> Result<CaseCounts, BrokenRule> {
    let truth = play(seed);
    truth.broken.map_or(Ok(truth.reach), Err)
}

/// As [`run`], but returns the whole record of the schedule.
pub(super) fn play(seed: u64) -> ScheduleRecord {
    let mut script = Script::new(SeededRandom::new(seed));
    script.play();
    if seed % STALL_EVERY == STALL_EVERY - 1 {
        script.stall_a_room();
    }
    script.recover();
    drop(script);
    World::end()
}

fn now() -> Millis {
    world(|world| world.now)
}

impl Script {
    fn new(mut random: SeededRandom) -> Self {
        // The configuration is created once, because its default asks the system for the number of cores, which is
        // slow.
        static CONFIG: LazyLock<Config> = LazyLock::new(|| {
            let mut config = Config::new().with_secret_key_base("0".repeat(64));
            set_read_buffer_bytes(&mut config.transport, 0);
            config
        });
        let (topics, saves_before_reply) = (1 + usize::from(random.chance(30)), random.chance(40));
        let mut options = RoomOptions::new()
            .with_save_before_reply(saves_before_reply)
            .with_save_after(Duration::from_millis([0, 200, 1_000, 5_000, 20_000][random.index(5)]))
            .with_unload_after(Duration::from_millis([0, 0, 300, 2_000][random.index(4)]))
            .with_max_rooms(if random.chance(20) { topics } else { TOPICS.len() })
            .with_max_waiting_calls(if random.chance(20) { 2 } else { 100 });
        // Without this flag, the small limit acts as the default one, which no schedule could reach.
        options.has_own_call_limit = random.chance(50);
        if random.chance(10) {
            options = options.with_tick(Duration::from_millis(700));
        }
        let interval = if random.chance(4) { 50 } else { 500 };
        let setup = Setup { config: CONFIG.clone(), options, has_adapter: random.chance(93), interval };
        tracing::debug!(?setup.options, setup.has_adapter, interval);
        let mut truth = ScheduleRecord::default();
        truth.saves_before_reply = saves_before_reply;
        truth.has_own_call_limit = setup.options.has_own_call_limit;
        World::begin(SeededRandom::new(random.next_u64()), truth);
        world(|world| {
            world.large_percent = if random.chance(10) { 60 } else { 3 };
            world.routes_by_topic = random.chance(30);
        });
        let clients =
            (0..random.within(2..5)).map(|_| BoardClient::new(random.index(topics), random.within(0..300))).collect();
        let mut script = Self { random, setup, topics, clients, nodes: Vec::new() };
        (0..if script.random.chance(30) { 3 } else { 2 }).for_each(|_| script.start_node());
        script
    }

    /// Plays random actions and faults. Each schedule has only a few kinds of faults, so that these kinds often
    /// coincide, and no other fault hides their effect.
    fn play(&mut self) {
        let kinds: Vec<_> = (0..self.random.within(1..5)).map(|_| MISHAPS[self.random.index(MISHAPS.len())]).collect();
        self.pass(200);
        for _ in 0..self.random.within(8..28) {
            if self.random.chance(20) {
                let mishap = kinds[self.random.index(kinds.len())];
                self.cause(mishap);
            } else {
                self.act();
            }
            let longest = match self.random.within(0..1000) {
                0..400 => 1,
                400..700 => 30,
                700..950 => 400,
                950..998 => 3_000,
                _ => 70_000,
            };
            let time = self.random.within(0..longest);
            self.pass(time);
        }
        // In only some schedules do the calls go on until the faults end, because both cases need a test. Without
        // further calls, a lost message can be a room's last one. With further calls, an owner that is cut off still
        // has work.
        if self.random.chance(60) {
            let end = world(|world| world.faults_until);
            while now() < end && world(|world| world.truth.broken.is_none()) {
                let time = self.random.within(0..1_500);
                self.pass(time);
                self.act();
            }
        }
    }

    /// Blocks a room for longer than a call may wait, while all clients have further calls. By chance alone, a call
    /// would hardly ever time out in the queue with another one behind it.
    fn stall_a_room(&mut self) {
        world(|world| world.next_stall = Some(7_000));
        self.nodes[0].call(0);
        self.pass(100);
        (0..self.clients.len()).for_each(|index| self.burst(index));
        self.pass(7_000);
        world(|world| world.next_stall = None);
    }

    /// Lets a random client or route take one action, such as a call or a leave.
    fn act(&mut self) {
        let (index, choice) = (self.random.index(self.clients.len()), self.random.within(0..100));
        let (client, node) = (&mut self.clients[index], self.random.index(self.nodes.len()));
        let connected = client.node();
        match choice {
            0..32 => client.call("add"),
            32..42 => self.burst(index),
            42..51 => client.call("point"),
            51..60 => client.call("whisper"),
            60..65 => client.leave(),
            65..70 => client.disconnect(),
            70..74 if connected.is_some() => client.join(now()),
            70..92 => return self.nodes[node].call(self.random.index(self.topics)),
            92..97 => return self.nodes[node].call(TOPICS.len() - 1),
            _ => return (0..4).for_each(|_| self.nodes[node].call(0)),
        }
        self.wake(connected);
    }

    /// Lets a client make several calls at once.
    fn burst(&mut self, index: usize) {
        for _ in 0..self.random.within(2..10) {
            let event = match self.random.within(0..100) {
                0..65 => "add",
                65..80 => "point",
                80..94 => "forbidden",
                _ => "kick",
            };
            self.clients[index].call(event);
        }
        self.wake(self.clients[index].node());
    }

    /// Kicks a client or logs it out, if possible one that has several calls under way.
    fn remove_client(&mut self, node: usize) {
        let any = &self.clients[self.random.index(self.clients.len())];
        let client = world(|World { truth, .. }| {
            let ahead = self.clients.iter().find(|client| truth.ahead.contains_key(&client.socket));
            truth.reach_if(ahead.is_some(), "calls ahead: the client is kicked or logged out");
            ahead.unwrap_or(any)
        });
        self.nodes[node].remove_client(client.socket, self.random.chance(50).then_some(TOPICS[client.topic]));
    }

    fn cause(&mut self, mishap: Mishap) {
        // Starts a slow save first. By chance alone, hardly any node would be killed or paused during a save.
        if matches!(mishap, Mishap::Kill | Mishap::Pause) && self.random.chance(60) {
            world(|world| world.begin_outage(OutageKind::Store, world.now + 1_200, 100));
            self.nodes[0].call(0);
            self.pass(1_200);
        }
        // By chance alone, few faults would hit calls that are under way.
        if matches!(mishap, Mishap::Removal) || self.random.chance(40) {
            (0..self.clients.len()).for_each(|index| self.burst(index));
            let time = self.random.within(1..20);
            self.pass(time);
        }
        let (now, index) = (now(), self.choose_victim());
        let time =
            if self.random.chance(35) { self.random.within(7_000..15_000) } else { self.random.within(20..3_000) };
        let (node, until) = (self.nodes[index].id, now + time);
        tracing::debug!(now, node, until, ?mishap, "FAULT");
        match mishap {
            Mishap::Outage(outage) => {
                let percent = [15, 40, 100][self.random.index(3)];
                world(|world| world.begin_outage(outage, until, percent));
            }
            Mishap::Cut { network, broker } => world(|world| {
                let link = &mut world.links[node];
                link.no_network_until = if network { until } else { link.no_network_until };
                link.has_queue = self.random.chance(50);
                link.no_broker_until = if broker { until } else { link.no_broker_until };
                world.note_fault(until, false);
            }),
            Mishap::Forget => world(|world| {
                world.broker.forget(now, self.random.chance(35));
                world.note_fault(now + 1_000, false);
            }),
            Mishap::Pause => {
                self.nodes[index].paused_until = until;
                world(|world| world.note_fault(until, true));
            }
            Mishap::Kill => self.remove_node(index),
            Mishap::Drain => self.nodes[index].begin_drain(),
            Mishap::Start => self.start_node(),
            Mishap::Removal => {
                self.remove_client(index);
                world(|world| world.note_fault(now + 1_000, false));
            }
        }
    }

    /// Chooses the node that a fault hits, and returns its index. More often than not, that node owns a room.
    fn choose_victim(&mut self) -> usize {
        let (any, prefers_owner) = (self.random.index(self.nodes.len()), self.random.chance(50));
        let owner = world(|world| world.truth.rooms.iter().rfind(|room| !room.has_ended).map(|room| room.node));
        self.nodes.iter().position(|node| prefers_owner && Some(node.id) == owner).unwrap_or(any)
    }

    fn start_node(&mut self) {
        if self.nodes.len() >= if self.setup.has_adapter { MAX_NODES } else { 1 } {
            return;
        }
        let takes_old_name = self.random.chance(50);
        let name = world(|World { links, truth, .. }| {
            let is_free = |name: &&String| links.iter().all(|link| link.is_dead || link.name != **name);
            let old = links.iter().map(|link| &link.name).rfind(is_free).filter(|_| takes_old_name);
            truth.reach_if(old.is_some(), "a node starts under an old name");
            old.cloned().unwrap_or_else(|| format!("node{}", links.len()))
        });
        self.nodes.push(BoardNode::start(name, &self.setup));
    }

    /// Kills a node, and often starts another.
    fn remove_node(&mut self, index: usize) {
        let node = self.nodes.remove(index);
        tracing::debug!(now = now(), node = node.id, "a node ends");
        self.clients.iter_mut().filter(|client| client.node() == Some(node.id)).for_each(BoardClient::disconnect);
        drop(node);
        world(|world| world.note_fault(world.now, false));
        if self.nodes.is_empty() || self.random.chance(70) {
            self.start_node();
        }
    }
}
