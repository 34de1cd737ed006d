//! Publishes the statistics of a worker, ten times a second while it has work. Readers get the last published values,
//! so they never wait for the worker. Once a second, this also counts the queued output and frees large buffers that
//! were not used.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Instant;

use crate::connection::deadlines::Tick;
#[cfg(feature = "metrics")]
use crate::observer::stats::Stats;
use crate::worker::turn::Turn;

/// Ticks between two publications of a busy worker: 100 ms.
const INTERVAL: Tick = 5;
/// The queued output is counted once in this many publications, so once a second.
const PUBLICATIONS_PER_COUNT: u32 = 10;

#[derive(Default)]
pub(crate) struct StatsPublisher {
    #[cfg(feature = "metrics")]
    published: Stats,
    #[cfg(feature = "metrics")]
    published_output_bytes: usize,
    publish_at: Tick,
    /// The number of publications so far. It wraps around.
    publications: u32,
    /// The statistics may have changed since the last publication.
    is_stale: bool,
}

impl StatsPublisher {
    /// When to publish the statistics next; `None` if they cannot have changed.
    pub(crate) fn next(&self, turn: &Turn) -> Option<Instant> {
        self.is_stale.then(|| turn.state.deadlines.instant(self.publish_at))
    }

    /// Publishes the statistics if 100 ms have passed since the last time. The worker calls this at the end of each
    /// turn.
    #[inline]
    pub(crate) fn publish_in_time(&mut self, turn: &mut Turn) {
        if turn.state.deadlines.now >= self.publish_at {
            self.publish(turn);
        } else {
            self.is_stale = true;
        }
    }

    #[cold]
    pub(crate) fn publish(&mut self, turn: &mut Turn) {
        let is_time_to_count = self.publications.is_multiple_of(PUBLICATIONS_PER_COUNT);
        self.publications = self.publications.wrapping_add(1);
        let keeps_buffers = is_time_to_count && turn.state.large_buffers.release_unused();
        let has_uncounted_output = !turn.state.stalled.is_empty() && turn.state.stats.output_bytes == 0;
        if is_time_to_count || has_uncounted_output {
            count_output(turn);
        }

        let inbox = turn.workers.inbox(turn.state.worker);
        let stats = &mut turn.state.stats;
        stats.inbox_commands = inbox.waiting() as u64;
        stats.http_connections = inbox.http().publish();
        inbox.publish(stats);
        // Publish again even if no other turn follows, to count the queued output and to release unused buffers.
        self.is_stale = stats.output_bytes > 0 || keeps_buffers;
        #[cfg(feature = "metrics")]
        {
            crate::observer::metrics::record(&self.published, stats);
            self.published.clone_from(stats);
            self.is_stale |= record_memory(turn, &mut self.published_output_bytes);
        }
        self.publish_at = turn.state.deadlines.now.saturating_add(INTERVAL);

        for publish in &mut turn.publish_listeners {
            if catch_unwind(AssertUnwindSafe(publish)).is_err() {
                tracing::error!("the application's callback for metrics panicked");
            }
        }
    }
}

/// Reports the parts of the server's memory. `output_bytes` is what this worker has reported last as its output.
/// Returns whether memory is in use that may be freed without a turn of a worker.
#[cfg(feature = "metrics")]
fn record_memory(turn: &Turn, output_bytes: &mut usize) -> bool {
    use metrics::gauge;

    use crate::budget::Newcomer;
    use crate::observer::metrics::{MAX_MEMORY, USED_MEMORY};

    let memory = turn.workers.memory();
    let input_bytes = turn.state.input_budget.used_bytes();
    gauge!("wingbeat_memory_assumed_bytes").set(memory.assumed_bytes() as f64);
    for (part, used_bytes, max_bytes) in [
        ("clients", memory.client_bytes(), memory.max_client_bytes(Newcomer::Client)),
        ("input", input_bytes, memory.quarter_bytes()),
        ("queues", memory.queued_bytes(), memory.quarter_bytes()),
    ] {
        gauge!(USED_MEMORY, "part" => part).set(used_bytes as f64);
        gauge!(MAX_MEMORY, "part" => part).set(max_bytes as f64);
    }
    let before = std::mem::replace(output_bytes, turn.state.store.used_bytes());
    gauge!(USED_MEMORY, "part" => "output").increment(*output_bytes as f64 - before as f64);
    gauge!(MAX_MEMORY, "part" => "output").set(turn.state.output_budget.max_bytes() as f64 * turn.workers.len() as f64);
    *output_bytes > 0 || input_bytes > 0 || memory.queued_bytes() > 0
}

/// Counts the bytes that are queued for peers that do not read.
fn count_output(turn: &mut Turn) {
    turn.prune_stalled();
    let queued = |index: &u32| turn.slots[*index as usize].connection.output.len() as u64;
    turn.state.stats.output_bytes = turn.state.stalled.iter().map(queued).sum();
}
