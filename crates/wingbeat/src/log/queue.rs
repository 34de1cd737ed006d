//! The bounded queue between the threads that log and the one that writes.
//!
//! The locks are those of the standard library, because the exit handler runs after thread-local values are destroyed.

use std::io::{self, ErrorKind, Write};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::warning;

/// The maximum size of the queued lines. The writer thread holds at most as many bytes again.
const MAX_BYTES: usize = 4 << 20;
/// The maximum size of one write, unless a single line is longer. Up to this size, Linux does not mix a write to a pipe
/// with the writes of other processes.
const WRITE_BYTES: usize = 4096;
/// How long the writer thread waits for more lines after a write. Waking the thread for each line would cost more than
/// writing the line.
const GATHER_TIME: Duration = Duration::from_millis(5);
/// How long the process waits at its exit for the queued lines to be written.
const EXIT_TIME: Duration = Duration::from_millis(800);
/// If the writer thread has not emptied the queue for this long, threads that log no longer wait for it.
const BEHIND_AFTER: Duration = Duration::from_millis(100);

pub(super) struct LogQueue {
    state: Mutex<LogQueueState>,
    has_work: Condvar,
    is_written: Condvar,
}

struct LogQueueState {
    lines: Vec<u8>,
    /// The number of lines that were dropped, because the queue was full, since the writer thread last emptied the
    /// queue.
    dropped: u64,
    /// The time since which there have been lines to write without a pause; `None` if all lines are written.
    busy_since: Option<Instant>,
    /// Whether the writer thread waits without a timeout, so that the next line must wake it.
    is_asleep: bool,
}

impl LogQueue {
    pub(super) const fn new() -> Self {
        let state = LogQueueState { lines: Vec::new(), dropped: 0, busy_since: None, is_asleep: false };
        Self { state: Mutex::new(state), has_work: Condvar::new(), is_written: Condvar::new() }
    }

    /// Adds a line with its line feed, or drops it if the queue is full.
    pub(super) fn push(&self, line: &[u8]) {
        let mut state = self.lock();
        let fits = state.lines.len() + line.len() <= MAX_BYTES;
        if fits {
            state.lines.extend_from_slice(line);
        } else {
            state.dropped += 1;
        }
        state.busy_since.get_or_insert_with(Instant::now);
        let was_asleep = std::mem::take(&mut state.is_asleep);
        drop(state);
        if was_asleep {
            self.has_work.notify_one();
        }
        if !fits {
            count_lost(1);
        }
    }

    /// Waits until all queued lines are written, for at most [`EXIT_TIME`].
    pub(super) fn finish(&self) {
        self.wait(self.lock(), EXIT_TIME);
    }

    /// Waits until all lines are written, or until the writer thread is behind ([`BEHIND_AFTER`]). If standard error
    /// blocks, only the first callers therefore wait.
    pub(super) fn wait_unless_behind(&self) {
        let state = self.lock();
        if let Some(since) = state.busy_since {
            self.wait(state, BEHIND_AFTER.saturating_sub(since.elapsed()));
        }
    }

    /// Writes the lines until the process ends.
    pub(super) fn write_to(&self, output: impl Write) {
        let mut output = BlockingWriter(output);
        let mut lost = 0;
        loop {
            let (lines, dropped) = self.take();
            lost = write(&mut output, &lines, lost + dropped);
            let mut state = self.lock();
            if state.lines.is_empty() && state.dropped == 0 {
                state.busy_since = None;
                self.is_written.notify_all();
                drop(self.has_work.wait_timeout(state, GATHER_TIME));
            }
        }
    }

    /// Waits until the writer thread has work, and empties the queue. Returns the queued lines, and the number of lines
    /// that were dropped because the queue was full.
    fn take(&self) -> (Vec<u8>, u64) {
        let state = self.has_work.wait_while(self.lock(), |state| {
            state.is_asleep = state.busy_since.is_none();
            state.is_asleep
        });
        let mut state = state.unwrap_or_else(PoisonError::into_inner);
        (std::mem::take(&mut state.lines), std::mem::take(&mut state.dropped))
    }

    fn wait(&self, state: MutexGuard<'_, LogQueueState>, timeout: Duration) {
        self.has_work.notify_one();
        drop(self.is_written.wait_timeout_while(state, timeout, |state| state.busy_since.is_some()));
    }

    fn lock(&self) -> MutexGuard<'_, LogQueueState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A writer that waits while its pipe is full, even if a parent process has made the pipe non-blocking.
struct BlockingWriter<W>(W);

impl<W: Write> Write for BlockingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        loop {
            match self.0.write(bytes) {
                // Sleep and retry, because the standard library cannot wait until a non-blocking pipe has space.
                Err(error) if error.kind() == ErrorKind::WouldBlock => std::thread::sleep(GATHER_TIME),
                written => return written,
            }
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Writes `lines`, and then a warning with the number of `lost` lines, if any. Returns the number of lost lines for
/// which no warning has been written yet.
fn write(output: &mut impl Write, mut lines: &[u8], mut lost: u64) -> u64 {
    let is_end = |byte: &u8| *byte == b'\n';
    while !lines.is_empty() {
        // Write as many whole lines as fit into `WRITE_BYTES`, and at least one.
        let end = lines[..lines.len().min(WRITE_BYTES)].iter().rposition(is_end);
        let end = end.or_else(|| lines.iter().position(is_end));
        let (part, rest) = lines.split_at(end.map_or(lines.len(), |end| end + 1));
        if output.write_all(part).is_err() {
            let count = part.split_inclusive(is_end).count() as u64;
            count_lost(count);
            lost += count;
        }
        lines = rest;
    }
    if lost == 0 {
        return 0;
    }
    let report = warning("log lines were dropped: standard error was too slow or failed", Some(lost));
    if output.write_all(report.as_bytes()).is_ok() { 0 } else { lost }
}

#[cfg_attr(not(feature = "metrics"), expect(unused_variables))]
fn count_lost(lines: u64) {
    #[cfg(feature = "metrics")]
    metrics::counter!("wingbeat_log_lines_lost_total").increment(lines);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(unix)]
    fn a_non_blocking_output_loses_nothing() {
        let (output, reader) = std::os::unix::net::UnixStream::pair().unwrap();
        output.set_nonblocking(true).unwrap();
        let lines = "a line\n".repeat(MAX_BYTES / 7);
        let reading = std::thread::spawn(|| io::read_to_string(reader).unwrap());
        assert_eq!(write(&mut BlockingWriter(output), lines.as_bytes(), 0), 0);
        assert!(reading.join().unwrap() == lines);
    }

    #[test]
    fn lines_that_a_full_disk_refused_are_reported_when_it_has_space() {
        let mut full: &mut [u8] = &mut [];
        let lost = write(&mut full, b"one\ntwo\n", 1);
        let (mut output, lines) = (Vec::new(), format!("a\n{}\nb\n", "x".repeat(WRITE_BYTES)));
        assert_eq!(write(&mut output, lines.as_bytes(), lost), 0);
        assert!(output.starts_with(lines.as_bytes()) && output.ends_with(b" lost=3\n"));
    }
}
