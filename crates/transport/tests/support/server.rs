//! A server that belongs to one test. The tests of `wingbeat-channels` use this file, too.

use std::net::SocketAddr;
use std::ops::Deref;
use std::time::Duration;

use wingbeat_testkit::{Peer, block_on};
use wingbeat_transport::{CloseCode, Drain, Running, Server, not_found};

use super::clock::{Clock, begin};

/// A running server with a paused clock, which is shut down at the end of the test.
///
/// No timeout of the server ends unless the test advances the [clock](Self::clock). So a test that sees an event
/// without doing so has also shown that the event waits for no timer.
pub(crate) struct TestServer {
    running: Option<Running>,
    clock: Option<Clock>,
}

impl TestServer {
    pub(crate) fn start(server: Server) -> Self {
        Self::of(server.start(not_found()).expect("a loopback port"))
    }

    pub(crate) fn of(running: Running) -> Self {
        let mut server = Self::in_real_time(running);
        server.clock = Some(Clock::pause(server.workers()));
        server
    }

    /// Leaves the server on the real clock.
    pub(crate) fn in_real_time(running: Running) -> Self {
        // Tests share their process, and many systems allow it only 1,024 open files by default.
        let _ = wingbeat_transport::listen::raise_open_files_limit();
        Self { running: Some(running), clock: None }
    }

    pub(crate) fn clock(&self) -> Clock {
        self.clock.clone().expect("a server with a paused clock")
    }

    pub(crate) fn addr(&self) -> SocketAddr {
        self.local_addr()
    }

    pub(crate) fn connect(&self) -> Peer {
        Peer::connect(self.addr())
    }

    /// A peer whose WebSocket at `path` is open.
    pub(crate) fn open(&self, path: &str) -> Peer {
        Peer::open(self.addr(), path)
    }

    /// Begins a shutdown with the reason "bye", and returns a future that waits for its end. Several workers learn by a
    /// timer that all have finished, so they end only when some time passes.
    pub(crate) fn shutdown(mut self, code: CloseCode, within: Duration) -> impl Future<Output = ()> {
        self.end(move |running| running.shutdown(code, "bye", within))
    }

    /// Like [`shutdown`](Self::shutdown), for a drain.
    pub(crate) fn drain(&mut self, drain: Drain) -> impl Future<Output = ()> + use<> {
        self.end(|mut running| async move { running.drain(drain).await })
    }

    /// Begins the future that `end` makes of the server, and returns a future that finishes it.
    pub(crate) fn end<F: Future, E: FnOnce(Running) -> F>(
        &mut self,
        end: E,
    ) -> impl Future<Output = F::Output> + use<F, E> {
        // The first poll computes the deadline, and must do so from the server's clock.
        let _runtime = self.clock.as_ref().map(Clock::enter);
        begin(end(self.running.take().expect("not stopped yet")))
    }
}

impl Deref for TestServer {
    type Target = Running;

    fn deref(&self) -> &Running {
        self.running.as_ref().expect("not stopped yet")
    }
}

impl Drop for TestServer {
    fn drop(&mut self) {
        if self.running.is_none() {
            return;
        }
        let stopping = self.end(|running| running.shutdown(CloseCode::GOING_AWAY, "bye", Duration::ZERO));
        // After a failed assertion, do not wait for a worker that hangs: its timeout would hide the failure.
        if !std::thread::panicking() {
            // Another thread waits, because an async test cannot start a second runtime on its own thread.
            std::thread::spawn(|| block_on(stopping)).join().expect("the server stops");
        }
    }
}
