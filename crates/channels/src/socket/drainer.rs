//! How the connections of a mount are closed when the server drains.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tracing::Level;
use wingbeat_transport::Drain;
use wingbeat_transport::options::DrainRound;

use crate::telemetry::{Telemetry, enabled, log_at};

/// Fixed steps in which connections are closed when the server [drains](crate::Running::drain). The defaults are those of
/// Phoenix; [`Drainer::default`] takes smaller steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DrainOptions {
    batch_size: usize,
    batch_interval: Duration,
    shutdown: Duration,
    /// `None` stands for the level of the mount.
    log: Option<Option<Level>>,
}

impl Default for DrainOptions {
    fn default() -> Self {
        Self {
            batch_size: 10_000,
            batch_interval: Duration::from_secs(2),
            shutdown: Duration::from_secs(30),
            log: None,
        }
    }
}

impl DrainOptions {
    /// Sets how many connections are closed at once, over all workers, and the average time between two batches.
    /// Default: 10,000 every 2 s. The time varies randomly by up to half.
    #[must_use]
    pub fn with_batches(self, batch_size: usize, batch_interval: Duration) -> Self {
        Self { batch_size, batch_interval, ..self }
    }

    /// Sets how long the mount's drain may take. Default: 30 s. If the server's drain has a shorter time, that time
    /// applies. After half of the time, the server closes all remaining connections at once.
    #[must_use]
    pub fn with_shutdown(self, shutdown: Duration) -> Self {
        Self { shutdown, ..self }
    }

    /// Sets the level at which each batch is logged; `None` for not at all. Default: the level of
    /// [`MountOptions::log`](crate::MountOptions::log).
    #[must_use]
    pub fn with_log(self, log: Option<Level>) -> Self {
        Self { log: Some(log), ..self }
    }
}

/// Whether and how the connections of a mount are drained. Clients get the close code 1012 and reconnect. Channels end
/// with [`Reason::Draining`](crate::Reason::Draining).
///
/// The default closes 100 connections about every 100 ms, or up to 500 if that lets it finish within 5 s. It closes
/// still more if it would otherwise take more than half of the drain's time, or more than 15 s.
#[derive(Clone, Default)]
pub struct Drainer(Batches);

#[derive(Clone, Default)]
enum Batches {
    /// The transport's default batches, which it enlarges if there are many connections.
    #[default]
    Growing,
    /// The batches that the application's function returns.
    Fixed(Arc<dyn Fn() -> Option<DrainOptions> + Send + Sync>),
}

impl Drainer {
    /// Drains with fixed options.
    pub fn new(options: DrainOptions) -> Self {
        Self::dynamic(move || Some(options.clone()))
    }

    /// Does not drain: all connections are closed with 1001 as soon as the server starts to drain.
    pub fn off() -> Self {
        Self::dynamic(|| None)
    }

    /// Calls `plan` when the server drains, once for each worker. `None` does the same as [`off`](Self::off).
    pub fn dynamic(plan: impl Fn() -> Option<DrainOptions> + Send + Sync + 'static) -> Self {
        Self(Batches::Fixed(Arc::new(plan)))
    }

    /// Creates the transport's drainer for one mount. `socket` is the type of its sockets.
    pub(crate) fn to_transport(
        &self,
        socket: &'static str,
        log: Option<Level>,
        telemetry: &Arc<Telemetry>,
    ) -> Arc<dyn wingbeat_transport::hooks::Drainer> {
        let drainer = self.clone();
        let telemetry = telemetry.clone();
        Arc::new(MountDrainer { drainer, socket, log, planned_log: OnceLock::new(), telemetry })
    }
}

impl fmt::Debug for Drainer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Drainer")
    }
}

/// The transport's drainer for one mount.
struct MountDrainer {
    drainer: Drainer,
    socket: &'static str,
    log: Option<Level>,
    /// The log level of the batches, from the first plan. Unset as long as there is no plan.
    planned_log: OnceLock<Option<Level>>,
    telemetry: Arc<Telemetry>,
}

impl wingbeat_transport::hooks::Drainer for MountDrainer {
    fn plan(&self, _: &Drain) -> Option<Drain> {
        let Batches::Fixed(plan) = &self.drainer.0 else {
            self.planned_log.get_or_init(|| self.log);
            return Some(Drain::default());
        };
        let DrainOptions { batch_size, batch_interval, shutdown, log } = plan()?;
        self.planned_log.get_or_init(|| log.unwrap_or(self.log));
        Some(Drain::default().with_batches(batch_size, batch_interval).with_within(shutdown))
    }

    fn has_growing_batches(&self) -> bool {
        matches!(self.drainer.0, Batches::Growing)
    }

    fn handle_round(&self, round: &DrainRound) {
        // The mount does not drain if its `Drainer` has returned no options, so there is no batch to report.
        let Some(planned) = self.planned_log.get() else { return };
        self.telemetry.notify_observers(|observer| observer.handle_drain(self.socket, round));
        if let Some(level) = enabled(*planned) {
            let DrainRound { count, total, index, rounds, interval, .. } = round;
            let socket = self.socket;
            let worker = round.worker.index();
            log_at!(
                level,
                socket,
                worker,
                count,
                total,
                index,
                rounds,
                "DRAINING {count} of {total} total connection(s) for {socket} every {interval:?} - round {index} of {rounds}"
            );
        }
    }
}

impl fmt::Debug for MountDrainer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Drainer").field("socket", &self.socket).finish_non_exhaustive()
    }
}
