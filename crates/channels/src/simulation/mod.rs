//! Runs plain broadcasts, a history, a room and kicks together on one real worker, and checks their order. Messages
//! come from the worker's callbacks, from its thread outside a turn, and from another thread, also while a callback
//! runs.
//!
//! Messages are numbered in the order in which they are sent, so each client must get rising numbers across all its
//! topics. Within a topic, a client must get exactly the messages between the start and the end of its join.
//!
//! A seed determines the whole schedule: `DELIVERY_SEED=n` runs only the schedule with this seed, and
//! `DELIVERY_SCHEDULES=n` runs n schedules. The patches `xtask/planted/delivery-*` break the order on purpose, to prove
//! that the simulation notices.

mod application;
mod client;
mod world;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::json;
use tokio::time::sleep;

use crate::config::Config;
use crate::endpoint::Endpoint;
use crate::history::History;
use crate::testing::TestEndpoint;
use application::IndexedSocket;
use client::OrderClient;
use world::{CLIENTS, OrderWorld, SimulatedTopic};

const SCHEDULES: u64 = 300;
const STEPS: usize = 120;

/// The cases that the schedules must reach: one that never happens is not tested.
const CASES: [&str; 6] = [
    "a client is kicked",
    "a room ends a member",
    "a room ends a joiner",
    "a room pushes",
    "a change waits for the reply to a join",
    "a history is replayed",
];

/// Runs one schedule, and returns the cases that it has reached. `Err` says which rule was broken.
async fn run(seed: u64) -> Result<BTreeSet<&'static str>, String> {
    let endpoint = crate::hooks::shard_presence(Endpoint::new(Config::new()), 1);
    let endpoint = endpoint.with_history(SimulatedTopic::History.topic(), History::new().with_max_messages(10_000));
    let shared = Arc::new(Mutex::new(OrderWorld::new(seed)));
    let endpoint = TestEndpoint::start(endpoint.with_state(shared.clone()).socket::<IndexedSocket>("/socket"));
    let (world, handle) = (|| shared.lock(), endpoint.handle());
    let mut clients = Vec::new();
    for index in 0..CLIENTS {
        let socket = endpoint.connect::<IndexedSocket>(json!({ "client": index })).await.expect("all may connect");
        clients.push(OrderClient::new(index, socket));
    }
    // This sleep waits until the worker and all tasks are idle, because only then does a paused clock advance.
    let run_until_idle = || endpoint.run(sleep(Duration::from_millis(1)));
    for _ in 0..STEPS {
        let (step, client) = world().choose_step();
        match step {
            0..25 => world().act_anywhere(handle),
            25..55 => clients[client].send(&mut world()),
            55..70 => endpoint.run(async {}).await,
            70..80 => run_until_idle().await,
            _ => clients.iter_mut().try_for_each(|client| client.receive(&mut world()))?,
        }
    }
    run_until_idle().await;
    for client in &mut clients {
        client.receive(&mut world())?;
        client.check_open_joins(&world())?;
    }
    Ok(world().reached.clone())
}

fn run_on_own_runtime(seed: u64) -> Result<BTreeSet<&'static str>, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
    runtime.expect("a runtime").block_on(run(seed))
}

fn env(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("expected a number in {name}, got {text:?}")))
}

#[test]
fn each_client_gets_its_messages_in_the_order_in_which_they_were_made() {
    let run = |seed| run_on_own_runtime(seed).unwrap_or_else(|broken| panic!("DELIVERY_SEED={seed}: {broken}"));
    if let Some(seed) = env("DELIVERY_SEED") {
        return println!("{:?}", run(seed));
    }
    let reached: BTreeSet<_> = (0..env("DELIVERY_SCHEDULES").unwrap_or(SCHEDULES)).flat_map(run).collect();
    assert_eq!(reached, BTreeSet::from(CASES));
}
