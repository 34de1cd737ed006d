//! Accepts the connections of all workers, and passes them to the workers round-robin. The server uses this where the
//! kernel does not spread connections over several listeners. It has its own thread, so that a busy worker delays only
//! its own connections.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use mio::{Events, Poll, Token, Waker};

use crate::clock;
use crate::server::accepting::{Acceptors, Arrival};
use crate::server::failure::run_or_exit;
use crate::server::state::ServerState;
use crate::system::Acceptor;
use crate::worker::command::Command;
use crate::worker::inbox::Inbox;

/// A handle to the thread that accepts connections for all workers. Dropping the handle does not stop the thread.
#[derive(Debug)]
pub(crate) struct Distributor {
    is_stopped: Arc<AtomicBool>,
    waker: Waker,
    thread: JoinHandle<()>,
}

impl Distributor {
    pub(crate) fn start(acceptors: Vec<Acceptor>, server: Arc<ServerState>) -> io::Result<Self> {
        let poll = Poll::new()?;
        let waker = Waker::new(poll.registry(), Token(0))?;
        let acceptors = Acceptors::new(acceptors, Some(poll.registry()))?;
        let is_stopped = Arc::<AtomicBool>::default();
        let must_stop = is_stopped.clone();
        let run = move || run_or_exit(|| distribute(poll, acceptors, &server, &must_stop));
        let thread = std::thread::Builder::new().name("wingbeat-accept".to_owned()).spawn(run)?;
        Ok(Self { is_stopped, waker, thread })
    }

    /// Accepts the waiting connections and closes the listeners. Each worker gets its connections before any command
    /// that is sent after this call. The call blocks only for a moment, because the thread runs no callbacks.
    pub(crate) fn stop(self) {
        self.is_stopped.store(true, Ordering::Release);
        if self.waker.wake().is_ok() {
            let _ = self.thread.join();
        }
    }
}

fn distribute(
    mut poll: Poll,
    mut acceptors: Acceptors,
    server: &ServerState,
    must_stop: &AtomicBool,
) -> io::Result<()> {
    let mut events = Events::with_capacity(16);
    let workers: Vec<_> = server.workers.ids().map(|worker| server.workers.inbox(worker)).collect();
    let mut workers = workers.iter().cycle();
    let mut pass_on = |arrival: Arrival| {
        let inbox = workers.next().expect("there is at least one worker");
        // Post an open connection even if the inbox is full, because the connection limit already bounds their number.
        // A connection that was refused and closed is posted only for the statistics, and only if the inbox has space.
        let post = if arrival.is_open() { Inbox::post_always } else { Inbox::post };
        let _ = post(inbox, Command::RunLater(Box::new(|turn| arrival.enter(turn))));
    };
    while !must_stop.load(Ordering::Acquire) {
        let timeout = acceptors.retry_at.map(|at| at.saturating_duration_since(clock::now()));
        // The events are not examined: after any wake-up, the thread simply tries to accept.
        match poll.poll(&mut events, timeout) {
            Err(error) if error.kind() != ErrorKind::Interrupted => return Err(error),
            _ => acceptors.accept(server, &mut pass_on),
        }
    }
    acceptors.accept_the_last(server, &mut pass_on);
    acceptors.end(Some(poll.registry()));
    Ok(())
}
