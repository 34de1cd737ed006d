//! How `wingbeat serve` ends: the first Ctrl-C or SIGTERM drains the server, and a second one closes the remaining
//! connections at once.
//!
//! `Running::drain_at_signal` does not fit here. It takes the server, which `serve` still needs to reload certificates,
//! and it catches the signals only after clients can connect.

use std::time::Duration;

use wingbeat::transport::{self, Signal, Signals};
use wingbeat::{CloseCode, Drain, Running};

/// How long the drain may take. Sending the last broadcasts to a broker may take 1 s more. Both together fit into the
/// 5 s that Windows gives a process after its console is closed.
const DRAIN_TIME: Duration = Duration::from_secs(3);

/// Receives Ctrl-C and SIGTERM.
pub(crate) struct StopSignals(Signals);

impl StopSignals {
    /// Call this before the first client can connect, so that a signal always closes the connections in an orderly way.
    pub(crate) fn catch() -> Result<Self, transport::Error> {
        let signals = Signals::new([Signal::Interrupt, Signal::Terminate]).map_err(transport::Error::Signals)?;
        Ok(Self(signals))
    }

    /// Waits for the next signal. Cancel-safe.
    pub(crate) async fn recv(&mut self) {
        self.0.recv().await;
    }
}

/// Closes the connections evenly over `spread`, and ends within `DRAIN_TIME` more, or immediately if another signal
/// arrives. Clients are told to reconnect.
pub(crate) async fn drain(mut running: Running, spread: Duration, mut signals: StopSignals) {
    tracing::info!(connections = running.connections(), "shutting down: closing all connections");
    let is_hurried = tokio::select! {
        () = running.drain(Drain::default().with_spread(spread).with_within(DRAIN_TIME)) => false,
        () = signals.recv() => true,
    };
    if is_hurried {
        running.shutdown(CloseCode::SERVICE_RESTART, "", Duration::ZERO).await;
    }
}
