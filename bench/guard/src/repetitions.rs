//! Counts all that a server's thread does for one exchange, from waking up to going to sleep.

use std::io::{self, Error};
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::{Duration, Instant};
use std::{fs, thread};

use wingbeat_transport::workers::Turn;

use crate::channels::{Server, TIMEOUT};

/// The numbers of the system calls that wait for epoll: two on x86-64, one on AArch64, and one on both.
const EPOLL_WAITS: [&str; 4] = ["232", "281", "22", "441"];
const CHECK_EVERY: Duration = Duration::from_micros(200);

pub(crate) fn count(server: &Server, count: usize, mut exchange: impl FnMut() -> io::Result<()>) -> io::Result<usize> {
    let worker = worker_folder(server)?;
    let mut call = || exchange().and_then(|()| wait_until_asleep(&worker));
    for _ in 0..count {
        // The first call after a pause makes the worker publish its statistics, so that call is not counted.
        call()?;
        crate::begin_repetition();
        call()?;
        crate::end_repetition();
    }
    Ok(count)
}

/// The folder of the worker's thread in `/proc`.
fn worker_folder(server: &Server) -> io::Result<PathBuf> {
    let workers = server.running.workers();
    let worker = workers.ids().next().ok_or_else(|| Error::other("the server has no worker"))?;
    let (done, folder) = mpsc::channel();
    let job = move |_: &mut Turn| drop(done.send(fs::canonicalize("/proc/thread-self")));
    workers.run(worker, job).map_err(Error::other)?;
    folder.recv_timeout(TIMEOUT).map_err(Error::other)?
}

/// Waits until the worker sleeps in epoll. A request that arrived earlier would save the worker the instructions of
/// going to sleep, so the count would depend on the scheduler.
fn wait_until_asleep(worker: &Path) -> io::Result<()> {
    let begun = Instant::now();
    while begun.elapsed() < TIMEOUT {
        let call = fs::read_to_string(worker.join("syscall"))?;
        if call.split_once(' ').is_some_and(|(number, _)| EPOLL_WAITS.contains(&number)) {
            return Ok(());
        }
        thread::sleep(CHECK_EVERY);
    }
    Err(Error::other("the worker does not go to sleep"))
}
