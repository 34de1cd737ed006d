//! A log in memory, and the lines of a log that a test must ignore.

use std::io::{self, Write};
use std::sync::{Arc, Mutex};

/// Collects what a logger writes. All clones share one text.
#[derive(Clone, Default)]
pub struct LogBuffer(Arc<Mutex<Vec<u8>>>);

impl LogBuffer {
    /// The argument for `with_writer` of `tracing-subscriber`.
    pub fn writer(&self) -> impl Fn() -> Self + use<> {
        let log = self.clone();
        move || log.clone()
    }

    /// The text so far.
    pub fn text(&self) -> String {
        String::from_utf8(self.0.lock().expect("no panic").clone()).expect("text")
    }

    /// Returns the text so far, and removes it.
    pub fn take(&self) -> String {
        String::from_utf8(std::mem::take(&mut self.0.lock().expect("no panic"))).expect("text")
    }
}

/// Whether `line` is a worker's warning about a slow turn or task. On the real clock, a busy machine can cause one at
/// any time, so a test that counts warnings must ignore it.
pub fn is_slow_turn(line: &str) -> bool {
    line.contains(" worker=") && line.contains(" spent=")
}

impl Write for LogBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().expect("no panic").write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
