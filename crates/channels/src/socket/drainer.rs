//! How the connections of a mount are closed when the server drains.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tracing::Level;
use wingbeat_transport::Drain;
use wingbeat_transport::options::DrainRound;

use crate::telemetry::{Telemetry, enabled, log_at};

/// Options for closing connections in fixed batches when the server [drains](crate::Running::drain).
///
/// The defaults match Phoenix's. [`Drainer::default`] uses smaller batches.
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
    /// Sets the number of connections to close per batch, across all workers, and the average time between batches.
    ///
    /// Default: 10,000 connections every 2 s. The interval varies randomly by up to 50%.
    #[must_use]
    pub fn with_batches(self, batch_size: usize, batch_interval: Duration) -> Self {
        Self { batch_size, batch_interval, ..self }
    }

    /// Sets the time limit for draining this mount.
    ///
    /// Default: 30 s. If the server's own drain timeout is shorter, that timeout applies instead. Once half of the time
    /// has passed, the server closes all remaining connections immediately.
    #[must_use]
    pub fn with_shutdown(self, shutdown: Duration) -> Self {
        Self { shutdown, ..self }
    }

    /// Sets the log level for batches, or `None` to disable this logging.
    ///
    /// Default: the level of [`MountOptions::log`](crate::MountOptions::log).
    #[must_use]
    pub fn with_log(self, log: Option<Level>) -> Self {
        Self { log: Some(log), ..self }
    }
}

/// Controls how a mount closes its connections during a drain.
///
/// Clients receive close code 1012 and reconnect. Their channels close with
/// [`Reason::Draining`](crate::Reason::Draining).
///
/// By default, the server closes 100 connections about every 100 ms, or up to 500 if that lets it finish within 5 s. It
/// uses even larger batches if it would otherwise need more than 15 s, or more than half of the drain timeout.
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

    /// Disables draining. The server closes all connections with code 1001 as soon as it starts to shut down.
    pub fn off() -> Self {
        Self::dynamic(|| None)
    }

    /// Chooses the options when the drain starts, by calling `plan` once per worker.
    ///
    /// Returning `None` has the same effect as [`off`](Self::off).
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
