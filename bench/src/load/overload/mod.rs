//! Clients that together ask a server for more than its memory, and bystanders that use it normally meanwhile. The
//! server is the program `overloaded`.
//!
//! `work.rs`, `stalls.rs` and `crowds.rs` have the loads. Their clients are tasks on one thread. The bystanders have
//! threads of their own, so that they do not wait behind these tasks.

mod bystanders;
mod crowds;
mod link;
mod messages;
mod polling;
mod stalls;
mod tally;
mod websocket;
mod work;

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::io::{self, ErrorKind};
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use serde::Serialize;
use tokio::task::{LocalSet, spawn_blocking, spawn_local};
use tokio::time::{sleep, timeout};

pub use crowds::Crowd;
pub use stalls::Stall;
use tally::{Failures, RateWindow};
pub use work::Work;
use work::Workload;

use super::target::Target;
use super::tls;
use crate::process::{Usage, peak_bytes};

/// An overload is this many times a load that fits.
pub const FACTOR: usize = 10;
/// The size of a small message.
pub const SMALL_BYTES: usize = 2000;
/// The time that a slow callback takes.
pub const CALLBACK_TIME: Duration = Duration::from_millis(50);

/// The memory of the server, except for a [`Crowd`].
const MEMORY_BYTES: usize = 256 << 20;
const HANDSHAKES: usize = 5000;
const PATH: &str = "/socket/websocket?vsn=2.0.0";
/// A load fails if it takes this much longer than planned, so that a server that stops answering cannot hang it.
const TIMEOUT: Duration = Duration::from_secs(240);

/// The load on one server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overload {
    /// As many working clients as fit into the server's memory.
    Fitting(Work),
    /// [`FACTOR`] times as many.
    Excessive(Work),
    /// Clients that never finish.
    Stalled(Stall),
    /// 5,000 clients begin their TLS handshakes at the same time.
    Handshakes,
    /// All excessive and stalled loads, and the handshakes.
    Together,
    /// Clients that must all finish.
    Crowd(Crowd),
}

/// The result of an [`Overload`].
#[derive(Clone, Debug, Serialize)]
pub struct OverloadResult {
    /// For a [`Work`], how much was finished per second. For a [`Crowd`], how many clients have finished. Otherwise 0.
    pub done: f64,
    /// How many attempts of the load's clients have failed with each error.
    pub failures: BTreeMap<String, usize>,
    /// The duration of the load.
    pub seconds: f64,
    /// The server's CPU time, divided by that duration.
    pub cores: f64,
    /// The largest resident memory of the server.
    pub peak_bytes: u64,
    /// The pushes of bystanders that got the right reply.
    pub replies: u64,
    /// The bystanders that missed a reply or lost their connection.
    pub failed_bystanders: usize,
    /// The 99th percentile of the time from when a bystander's push was due to its reply.
    pub p99_ms: f64,
}

impl Overload {
    /// The memory that the server must be told.
    pub fn memory_bytes(self) -> usize {
        if matches!(self, Self::Crowd(_)) { 1 << 30 } else { MEMORY_BYTES }
    }

    /// Runs this load against a newly started server. A rate is measured for the time `window`, and the other times
    /// follow from that.
    pub fn run(self, target: Target, window: Duration) -> io::Result<OverloadResult> {
        let pid = target.pid.ok_or(ErrorKind::NotFound)?;
        let mut streams = target.open(PATH, bystanders::COUNT)?;
        let address = serde_json::from_value(bystanders::join_all(&mut streams)?["tls"].take())?;
        link::narrow_server(pid)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let failures = Rc::default();
        let is_over = AtomicBool::new(false);
        let begun_at = Instant::now();
        let (done, seen) = std::thread::scope(|scope| {
            let bystanders = scope.spawn(|| bystanders::run(streams, &is_over));
            let load = self.load(target, Target { address, ..target }, window, &failures);
            let done = LocalSet::new().block_on(&runtime, async { timeout(2 * window + TIMEOUT, load).await? });
            is_over.store(true, Ordering::Relaxed);
            (done, bystanders.join().expect("bystanders do not panic"))
        });
        Ok(OverloadResult {
            done: done?,
            failures: failures.0.take(),
            seconds: begun_at.elapsed().as_secs_f64(),
            cores: Usage::of(pid)?.ran.div_duration_f64(begun_at.elapsed()),
            peak_bytes: peak_bytes(pid)?,
            replies: seen.latency.len(),
            failed_bystanders: seen.failed,
            p99_ms: seen.latency.value_at_quantile(0.99) as f64 / 1e6,
        })
    }

    async fn load(self, target: Target, secure: Target, window: Duration, failures: &Rc<Failures>) -> io::Result<f64> {
        let warm_up = window / 2;
        let shake_hands = || spawn_blocking(move || tls::open_at_once(&secure, PATH, HANDSHAKES).map(drop));
        match self {
            Self::Fitting(work) | Self::Excessive(work) => {
                let load = Workload::new(work, target, failures);
                let done = Rc::new(RateWindow::after(warm_up, window));
                load.start(if self == Self::Fitting(work) { 1 } else { FACTOR }, &done);
                sleep(warm_up + window).await;
                return Ok(done.per_second());
            }
            Self::Crowd(crowd) => return Ok(crowd.run(target, failures).await? as f64),
            Self::Stalled(stall) => {
                stall.connect(target).await?.start(window / 4).await?;
                sleep(window / 4 + Duration::from_secs(2)).await;
            }
            Self::Handshakes => shake_hands().await??,
            Self::Together => {
                // The stalls would keep the working clients out of the budgets, and the joins would keep all others
                // from connecting. So these loads begin later.
                let [others @ .., joins] = Work::ALL.map(|(_, work)| Workload::new(work, target, failures));
                let stalls = all_at_once(Stall::ALL.map(|(_, stall)| stall.connect(target))).await?;
                let done = Rc::new(RateWindow::after(warm_up, window));
                others.iter().for_each(|load| load.start(FACTOR, &done));
                // This time is fixed, because the long-poll sessions of the stalls must not expire.
                sleep(Duration::from_secs(7)).await;
                all_at_once(stalls.into_iter().map(|clients| clients.start(window))).await?;
                // A server that is full may refuse a handshake.
                shake_hands().await?.unwrap_or_else(|error| failures.count(&error));
                joins.start(FACTOR, &done);
                sleep(window).await;
            }
        }
        Ok(0.0)
    }
}

/// Runs each future as a task, and collects the results.
async fn all_at_once<T: 'static>(
    futures: impl IntoIterator<Item: Future<Output = io::Result<T>> + 'static>,
) -> io::Result<Vec<T>> {
    let tasks: Vec<_> = futures.into_iter().map(spawn_local).collect();
    let mut results = Vec::new();
    for task in tasks {
        results.push(task.await??);
    }
    Ok(results)
}

/// A random number that depends only on `seed`.
fn random(seed: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(seed)
}

/// As [`random`], from 0 to 1.
fn random_share(seed: impl Hash) -> f64 {
    random(seed) as f64 / u64::MAX as f64
}
