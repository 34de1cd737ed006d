//! Requests of the operating system to stop or to reload, with the same names on all systems.

use std::future::poll_fn;
use std::io;
use std::task::Poll;

use super::this::{SignalSource, signal_sources};

/// A signal from the operating system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Signal {
    /// SIGINT, sent when the user presses Ctrl-C.
    Interrupt,
    /// SIGTERM, which asks the process to exit.
    ///
    /// On Windows, this is Ctrl-Break, closing the console, or a system shutdown. After the last two, Windows
    /// terminates the process within about 5 s.
    Terminate,
    /// SIGHUP, which asks a server to read its files again. Windows has no such signal.
    Hangup,
}

/// Receives [`Signal`]s on Unix and on Windows.
///
/// ```no_run
/// use wingbeat_transport::{Config, Drain, Server, Signal, Signals, not_found};
///
/// # async fn serve() -> Result<(), Box<dyn std::error::Error>> {
/// let mut stop = Signals::new([Signal::Interrupt, Signal::Terminate])?;
/// let mut running = Server::new(Config::default()).start(not_found())?;
/// stop.recv().await;
/// running.drain(Drain::default()).await;
/// # Ok(())
/// # }
/// ```
pub struct Signals {
    sources: Vec<(Signal, SignalSource)>,
}

impl Signals {
    /// Starts catching `signals`, so that they no longer terminate the process.
    ///
    /// Keep the returned value until your work is done. After you drop it, these signals are ignored on Unix, and
    /// terminate the process again on Windows.
    ///
    /// # Errors
    /// Returns an error if a signal handler can't be installed.
    ///
    /// # Panics
    /// On Unix, panics if called outside a tokio runtime with IO enabled.
    pub fn new(signals: impl IntoIterator<Item = Signal>) -> io::Result<Self> {
        let mut sources = Vec::new();
        for signal in signals {
            sources.extend(signal_sources(signal)?.into_iter().map(|source| (signal, source)));
        }
        Ok(Self { sources })
    }

    /// Waits for the next signal. This method is cancel-safe.
    pub async fn recv(&mut self) -> Signal {
        poll_fn(|cx| {
            for (signal, source) in &mut self.sources {
                if source.poll_recv(cx).is_ready() {
                    return Poll::Ready(*signal);
                }
            }
            Poll::Pending
        })
        .await
    }
}

impl std::fmt::Debug for Signals {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Signals").finish_non_exhaustive()
    }
}
