//! Handles to one stream's entry in the `StreamTable` of an HTTP/2 connection.
//!
//! For each request, the connection's service gets a `StreamReader` from the `StreamAcceptor`. The WebSocket or request
//! body that reads the stream then calls `note_taken` after hyper has returned data, and `note_waiting` when hyper has
//! none. From these calls, the `Intake` knows when to pass more of the waiting input on to `h2`, the crate that
//! implements HTTP/2 for hyper.

use std::sync::Arc;
use std::task::Waker;

use super::entry::{ReaderLink, ReaderState};
use super::frame::CONNECTION;
use super::streams::SharedStreams;
use crate::budget::InputBudget;

/// Finds the stream of a request, which hyper does not name.
pub(crate) struct StreamAcceptor(pub(super) SharedStreams);

/// Keeps the entry of a stream in its table.
pub(crate) struct EntryGuard {
    streams: SharedStreams,
    id: u32,
}

/// Reports how far a WebSocket or a body was read from hyper. Dropping this drops the stream's waiting input.
pub(crate) struct StreamReader(EntryGuard);

impl StreamAcceptor {
    /// Begins to keep the input of the request with which hyper calls the service. Call this before the service
    /// returns its future.
    pub(crate) fn accept(&self) -> Option<StreamReader> {
        let id = self.0.lock().accept()?;
        Some(StreamReader(EntryGuard { streams: self.0.clone(), id }))
    }
}

impl StreamReader {
    /// Counts the waiting input in `budget`. Keep the result until the response is sent.
    pub(crate) fn count_in(&self, budget: Arc<InputBudget>) -> EntryGuard {
        let mut streams = self.0.streams.lock();
        if let Some(entry) = streams.entry(self.0.id) {
            entry.budget = Some(budget);
            entry.users += 1;
        }
        streams.update_charge(self.0.id);
        EntryGuard { streams: self.0.streams.clone(), id: self.0.id }
    }

    /// Leaves the stream to `h2`, because code that reports nothing will read it.
    pub(crate) fn leave_to_h2(self) {
        let mut streams = self.0.streams.lock();
        if let Some(entry) = streams.entry(self.0.id)
            && !entry.drops_input()
        {
            entry.reader = ReaderState::Untracked;
        }
        streams.wake_if_due(self.0.id);
    }

    /// Wakes `waker` if the budget refuses the stream, or has done so.
    pub(crate) fn wake_at_refusal(&self, waker: &Waker) {
        self.set_link(ReaderLink::WebSocket(waker.clone()));
    }

    pub(super) fn set_link(&self, link: ReaderLink) {
        if let Some(entry) = self.0.streams.lock().entry(self.0.id) {
            entry.link = link.clone();
        }
        if self.is_refused() {
            link.refuse();
        }
    }

    pub(crate) fn is_refused(&self) -> bool {
        self.0.is_refused()
    }

    /// Records that hyper has returned `bytes`.
    pub(crate) fn note_taken(&self, bytes: usize) {
        let mut streams = self.0.streams.lock();
        if let Some(entry) = streams.entry(self.0.id) {
            entry.lent_bytes -= bytes as u32;
            entry.taken_bytes = entry.taken_bytes.saturating_add(bytes as u32);
        }
        streams.update_charge(self.0.id);
    }

    /// Records that hyper has no more data. `h2` gets more, and then wakes the reader.
    pub(crate) fn note_waiting(&self) {
        let mut streams = self.0.streams.lock();
        if let Some(entry) = streams.entry(self.0.id)
            && entry.lent_bytes == 0
            && !entry.drops_input()
        {
            entry.reader = ReaderState::Waiting;
            streams.grow_if_starved(self.0.id);
            streams.wake_if_due(self.0.id);
        }
    }

    /// Takes input that `h2` will never get, after hyper has reported the end of the stream or of the connection.
    pub(crate) fn take_rest(&self, max_bytes: usize) -> Option<Vec<u8>> {
        let mut streams = self.0.streams.lock();
        // If `h2` has dropped some input, the rest would follow a gap.
        let entry = streams.entry(self.0.id).filter(|entry| entry.lent_bytes == 0)?;
        let piece = entry.backlog.as_mut()?.take(max_bytes)?;
        streams.credit(CONNECTION, piece.len());
        streams.update_charge(self.0.id);
        Some(piece)
    }
}

impl EntryGuard {
    /// Whether the budget has refused the stream.
    pub(crate) fn is_refused(&self) -> bool {
        self.streams.lock().entry(self.id).is_some_and(|entry| entry.reader == ReaderState::Refused)
    }
}

impl Drop for StreamReader {
    fn drop(&mut self) {
        self.0.streams.lock().drop_input(self.0.id, ReaderState::Gone);
    }
}

impl Drop for EntryGuard {
    fn drop(&mut self) {
        self.streams.lock().release(self.id);
    }
}
