//! A client that takes no part in a load, and only sends heartbeats. It has its own thread, so that it does not wait
//! for the crowd's tasks.

use std::io;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use super::{Client, Crowd, Login};

const USER: usize = 999_999;
/// The pause after each reply. A stall can begin in it, and so seem shorter by this time.
const PAUSE: Duration = Duration::from_millis(10);

pub(crate) struct Bystander {
    /// Dropping it ends the thread.
    running: Sender<()>,
    thread: JoinHandle<io::Result<Duration>>,
}

impl Bystander {
    pub(crate) fn start(login: Login) -> io::Result<Self> {
        let crowd = Crowd::new()?;
        let mut client = crowd.one(Client::connect(login, USER))?;
        let (running, end) = mpsc::channel();
        let thread = thread::spawn(move || {
            let mut longest = Duration::ZERO;
            loop {
                let sent_at = Instant::now();
                crowd.one(client.beat())?;
                longest = longest.max(sent_at.elapsed());
                if end.recv_timeout(PAUSE) != Err(RecvTimeoutError::Timeout) {
                    return Ok(longest);
                }
            }
        });
        Ok(Self { running, thread })
    }

    /// Returns the longest wait for a reply.
    pub(crate) fn stop(self) -> io::Result<Duration> {
        drop(self.running);
        self.thread.join().expect("a bystander does not panic")
    }
}
