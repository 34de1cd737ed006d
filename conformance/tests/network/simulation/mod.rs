//! A plain WebSocket loses nothing at its end, and keeps a healthy peer. Our client talks to our server over real
//! sockets. Both run on the thread of the server's worker, so they share one paused clock.
//!
//! Each test in `promises.rs` runs with every transport and every pair of its styles. A seed determines these, and all
//! sizes and times. `NETWORK_SEED=n` runs only this seed. Each 2,000 `NETWORK_SCHEDULES` give each combination one
//! seed.

mod application;
mod promises;
mod scenario;
mod styles;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use fastrand::Rng;
use wingbeat_testkit::link::Link;

use scenario::{Scenario, Transport};
use styles::Style;

/// Calls `test` with a scenario for each seed. `test` completes the scenario, runs it, and checks the outcome.
fn simulate(servers: &[Style], clients: &[Style], test: fn(&mut Scenario, &mut Rng)) {
    if !Link::is_available() {
        return;
    }
    let mut combinations = Vec::new();
    for transport in [Transport::Tcp, Transport::Tls, Transport::Http2] {
        for &server in servers {
            combinations.extend(clients.iter().map(|&client| (transport, server, client)));
        }
    }
    // The callback client has no HTTP/2.
    combinations.retain(|combination| !matches!(combination, (Transport::Http2, _, Style::Callbacks)));
    let seeds: Vec<u64> = match crate::chosen_seed() {
        Some(seed) => vec![seed],
        None => (0..crate::schedules().div_ceil(2_000) * combinations.len() as u64).collect(),
    };
    let fails = |&seed: &u64| {
        let (transport, server, client) = combinations[seed as usize % combinations.len()];
        let mut scenario = Scenario::new(transport, server, client);
        let result = catch_unwind(AssertUnwindSafe(|| test(&mut scenario, &mut Rng::with_seed(seed))));
        result.inspect_err(|_| eprintln!("NETWORK_SEED={seed} fails: {scenario:?}")).is_err()
    };
    let failed: Vec<u64> = seeds.iter().copied().filter(fails).collect();
    assert!(failed.is_empty(), "{} of {} seeds fail: {failed:?}", failed.len(), seeds.len());
}

const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

const fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}
