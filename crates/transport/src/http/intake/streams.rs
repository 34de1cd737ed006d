//! The streams of one connection that receive data. The connection's task and the streams' readers share this table.
//!
//! The DATA of a stream waits in its *backlog* until the stream's *reader* (a WebSocket or a request body) wants more.
//! The stream is then *due*, and `feed` passes the data on to `h2` by adding frames to the queue `for_h2`. When the
//! client ends the stream, `handle_end` passes on the rest. Data that `h2` has got and the reader has not taken yet is
//! *lent*.
//!
//! A *window* is the number of bytes that the client may still send (RFC 9113 §6.9). `h2` renews the windows for the
//! data that it gets. For padding and dropped data, which `h2` never gets, the table records a *credit*, and
//! `take_updates` turns the credits into WINDOW_UPDATE frames.
//!
//! The `handle_*` methods each take one kind of frame. All come from the client, except that of `handle_update`.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::task::Waker;

use bytes::Bytes;
use h2::Reason;
use parking_lot::Mutex;
use tokio::runtime::Handle;

use super::entry::{ReaderLink, ReaderState, SenderState, StreamEntry};
use super::frame::{CONNECTION, END_STREAM, FrameHead, window_update};
use crate::http::config::{FIRST_WINDOW_BYTES, IntakeLimits, MAX_WINDOW_BYTES};

/// How many past streams may have a [`Credit`] that is not sent yet. Such credits pile up only if a client opens
/// streams and reads nothing.
const MAX_STALE_CREDITS: usize = 1024;

/// How many [abandoned](StreamTable::abandoned) streams a connection remembers.
const MAX_ABANDONED_STREAMS: usize = 1024;

pub(super) type SharedStreams = Arc<Mutex<StreamTable>>;

#[derive(Debug)]
pub(super) struct StreamTable {
    /// The table itself, for the input budget to call back when it refuses a stream.
    this: Weak<Mutex<Self>>,
    pub(super) limits: IntakeLimits,
    /// The window with which `h2` begins a stream. The configured one applies once the client has acknowledged it.
    first_window_bytes: u32,
    /// In the order of their ids.
    entries: Vec<StreamEntry>,
    /// The latest streams that the server has finished while the client was still sending. Their DATA must be ignored
    /// (RFC 9113 §5.1). `h2` remembers only 50, and ends the connection after 1,024 frames for the others.
    abandoned: Vec<u32>,
    /// The stream of the last request head that `h2` has got. If hyper accepts a request now, it is this one.
    pub(super) arriving: Option<u32>,
    /// At least one entry may be [due](StreamEntry::is_due).
    is_due: bool,
    credits: Vec<Credit>,
    /// The streams whose bodies must leave `h2`, because they have ended. `None` until the connection's window has
    /// grown. The client then has more window than `h2`, and could overflow it with bodies that wait after their
    /// responses: no limit of streams applies to those.
    ended: Option<Vec<u32>>,
    /// Wakes the connection's task.
    pub(super) task: Waker,
}

/// A WINDOW_UPDATE that the intake must send, beside those of `h2`.
#[derive(Debug)]
struct Credit {
    stream: u32,
    bytes: u32,
}

/// What the table has done with a DATA frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DataOutcome {
    /// Its data is in a backlog, or was dropped.
    Taken,
    /// Nothing: the frame must go on to `h2`.
    LeftToH2,
}

/// Whether `h2` has got all that must precede the end of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EndOutcome {
    Ready,
    /// `h2` has no window yet for the rest of the body.
    WaitForWindow,
}

/// Methods for the connection's task.
impl StreamTable {
    pub(super) fn shared(limits: IntakeLimits) -> SharedStreams {
        Arc::new_cyclic(|this| {
            Mutex::new(Self {
                this: this.clone(),
                limits,
                first_window_bytes: FIRST_WINDOW_BYTES,
                entries: Vec::new(),
                abandoned: Vec::new(),
                arriving: None,
                is_due: false,
                credits: Vec::new(),
                ended: None,
                task: Waker::noop().clone(),
            })
        })
    }

    /// Adds the arriving stream, and returns its id.
    pub(super) fn accept(&mut self) -> Option<u32> {
        let id = self.arriving.take()?;
        // Most connections have only one such stream.
        if self.entries.is_empty() {
            self.entries.reserve_exact(1);
        }
        self.entries.push(StreamEntry::new(id, self.first_window_bytes));
        Some(id)
    }

    /// Takes a DATA frame, unless it must go on to `h2`.
    pub(super) fn handle_data(&mut self, head: FrameHead, payload: &[u8]) -> Result<DataOutcome, Reason> {
        let limits = self.limits;
        let Some(entry) = self.entry(head.stream) else {
            if !self.abandoned.contains(&head.stream) {
                return Ok(DataOutcome::LeftToH2);
            }
            // Drop the data of an abandoned stream, and give its share of the connection's window back.
            self.credit(CONNECTION, payload.len());
            return Ok(DataOutcome::Taken);
        };
        if entry.sender != SenderState::Open {
            return Ok(DataOutcome::LeftToH2);
        }
        let data = head.data(payload)?;
        if head.has(END_STREAM) {
            entry.sender = SenderState::Ending;
        }

        // `h2` does not see this data yet, so check here that the client keeps within its window.
        let growth_bytes = if entry.has_grown { limits.growth_bytes } else { 0 };
        let max_bytes = limits.window_bytes.max(FIRST_WINDOW_BYTES) + growth_bytes;
        if entry.backlog_bytes() + entry.dropped_bytes as usize + data.len() > max_bytes as usize {
            return Err(Reason::FLOW_CONTROL_ERROR);
        }
        if entry.drops_input() {
            entry.dropped_bytes += data.len() as u32;
        } else {
            entry.backlog.get_or_insert_default().push(data);
        }
        self.is_due |= entry.is_due();
        self.update_charge(head.stream);

        // Padding uses up both windows (RFC 9113 §6.9.1).
        let padding_bytes = payload.len() - data.len();
        self.credit(CONNECTION, padding_bytes);
        if !head.has(END_STREAM) {
            self.credit(head.stream, padding_bytes);
        }
        if self.credits.len() > self.entries.len() + MAX_STALE_CREDITS {
            return Err(Reason::ENHANCE_YOUR_CALM);
        }
        Ok(DataOutcome::Taken)
    }

    /// Handles END_STREAM, on DATA or on trailers: gives `h2` the data before it, whether or not the reader asks. After
    /// `WaitForWindow`, call this again before any later frame is handled.
    pub(super) fn handle_end(&mut self, id: u32, for_h2: &mut VecDeque<Bytes>) -> Result<EndOutcome, Reason> {
        let Some(entry) = self.entry(id) else { return Ok(EndOutcome::Ready) };
        if entry.sender == SenderState::Ended {
            return Ok(EndOutcome::Ready);
        }
        entry.catch_up(for_h2);
        if !entry.has_grown && entry.backlog_bytes() + entry.owed_bytes() > 0 {
            // The client has had the same window as `h2`, and has exceeded it.
            return Err(Reason::FLOW_CONTROL_ERROR);
        }
        if entry.owed_bytes() > 0 {
            return Ok(EndOutcome::WaitForWindow);
        }
        self.end(id, for_h2);
        Ok(EndOutcome::Ready)
    }

    /// Handles the client's RST_STREAM: gives `h2` as much of the backlog as it may get, and ends the stream's input.
    pub(super) fn handle_reset(&mut self, id: u32, for_h2: &mut VecDeque<Bytes>) {
        if let Some(entry) = self.entry(id) {
            entry.lend(usize::MAX, for_h2);
            self.end(id, for_h2);
        }
    }

    /// Gives `h2` no more data of the stream.
    pub(super) fn end(&mut self, id: u32, for_h2: &mut VecDeque<Bytes>) {
        let Some(entry) = self.entry(id) else { return };
        entry.end(for_h2);
        if let Some(ended) = &mut self.ended {
            ended.push(id);
        }
    }

    /// The reader of one of the [`ended`](Self::ended) streams.
    pub(super) fn take_ended(&mut self) -> Option<ReaderLink> {
        loop {
            let id = self.ended.as_mut()?.pop()?;
            if let Some(link) = self.link(id) {
                return Some(link);
            }
        }
    }

    /// Changes all windows to the configured size, as `h2` is about to do. If they shrink, `h2` first gets the data
    /// that was sent with the old size.
    pub(super) fn handle_settings_ack(&mut self, for_h2: &mut VecDeque<Bytes>) {
        let change_bytes = self.limits.window_bytes.cast_signed() - self.first_window_bytes.cast_signed();
        self.first_window_bytes = self.limits.window_bytes;
        for entry in &mut self.entries {
            if change_bytes < 0 {
                entry.catch_up(for_h2);
            }
            entry.h2_window_bytes = entry.h2_window_bytes.saturating_add(change_bytes);
            self.is_due |= entry.is_due();
        }
    }

    /// Records that `h2` has sent a WINDOW_UPDATE.
    pub(super) fn handle_update(&mut self, id: u32, bytes: u32) {
        if let Some(entry) = self.entry(id) {
            entry.h2_window_bytes = entry.h2_window_bytes.saturating_add_unsigned(bytes);
            // The end of the stream may wait for this window, even if the reader does not.
            if entry.owed_bytes() > 0 {
                self.task.wake_by_ref();
            }
            self.wake_if_due(id);
        }
    }

    /// Gives `h2` the data for which readers wait.
    pub(super) fn feed(&mut self, for_h2: &mut VecDeque<Bytes>) {
        if !std::mem::take(&mut self.is_due) {
            return;
        }
        // `h2` sends no WINDOW_UPDATE until the reader has taken a third of the window, and does not check again when
        // SETTINGS shrink the window. If the new window is no larger than that third, the client could be left without
        // any window for ever. So the data then waits until the client has acknowledged the SETTINGS.
        let will_shrink = self.limits.shrinks_to_a_third(self.first_window_bytes);
        self.entries.retain_mut(|entry| {
            let must_wait = will_shrink && entry.reader != ReaderState::Untracked;
            if entry.is_due() && !must_wait {
                entry.feed(for_h2);
            }
            entry.reader != ReaderState::Untracked
        });
    }

    /// The WINDOW_UPDATE frames that the intake must send.
    pub(super) fn take_updates(&mut self) -> Vec<u8> {
        let credits = std::mem::take(&mut self.credits);
        credits.into_iter().flat_map(|credit| window_update(credit.stream, credit.bytes)).collect()
    }
}

/// Methods that the readers need, too.
impl StreamTable {
    pub(super) fn entry(&mut self, id: u32) -> Option<&mut StreamEntry> {
        let index = self.index(id)?;
        Some(&mut self.entries[index])
    }

    pub(super) fn link(&mut self, id: u32) -> Option<ReaderLink> {
        self.entry(id).map(|entry| entry.link.clone())
    }

    pub(super) fn wake_if_due(&mut self, id: u32) {
        if self.entry(id).is_some_and(|entry| entry.is_due()) {
            self.is_due = true;
            self.task.wake_by_ref();
        }
    }

    /// Brings the stream's charge in the input budget up to date, and frees a backlog that is no longer needed.
    pub(super) fn update_charge(&mut self, id: u32) {
        let Some(index) = self.index(id) else { return };
        let entry = &mut self.entries[index];
        if entry.backlog_bytes() == 0 && entry.lent_bytes == 0 {
            entry.backlog = None;
        }
        let (Some(backlog), Some(budget)) = (&mut entry.backlog, &entry.budget) else { return };
        backlog.charge(entry.lent_bytes as usize, || {
            let table = self.this.clone();
            let runtime = Handle::current();
            // The budget may decide while this table or another one is locked, so a task carries the decision out.
            budget.add_holder(move || {
                runtime.spawn(refuse(table.clone(), id));
            })
        });
    }

    /// Lets the window grow if it limits an upload: the reader has taken much, and now waits for the client. A window
    /// cannot be taken back, so it does not grow while memory is short.
    pub(super) fn grow_if_starved(&mut self, id: u32) {
        let IntakeLimits { window_bytes, growth_bytes, .. } = self.limits;
        if self.first_window_bytes != window_bytes {
            // The client has not acknowledged the configured window yet.
            return;
        }
        let Some(entry) = self.entry(id) else { return };
        let is_starved = entry.sender == SenderState::Open && entry.backlog_bytes() == 0;
        let has_taken_much = entry.taken_bytes >= window_bytes / 2;
        if growth_bytes == 0 || entry.has_grown || !has_taken_much || !is_starved {
            return;
        }
        if entry.budget.as_ref().is_some_and(|budget| !budget.is_short()) {
            entry.has_grown = true;
            let connection_bytes = std::mem::take(&mut self.limits.connection_growth_bytes);
            self.credit(CONNECTION, connection_bytes as usize);
            self.ended.get_or_insert_default();
            self.credit(id, growth_bytes as usize);
        }
    }

    /// Drops the stream's backlog and all its later input. Drop hyper's body first: `h2` may get zeros from now on,
    /// which nobody must read.
    pub(super) fn drop_input(&mut self, id: u32, reader: ReaderState) {
        let Some(entry) = self.entry(id).filter(|entry| entry.reader != ReaderState::Untracked) else { return };
        entry.dropped_bytes += entry.backlog_bytes() as u32;
        entry.backlog = None;
        if !entry.drops_input() {
            entry.reader = reader;
        }
        // The end of the stream may have waited for the backlog.
        if entry.dropped_bytes > 0 {
            self.task.wake_by_ref();
        }
    }

    /// Removes the entry if this was its last user.
    pub(super) fn release(&mut self, id: u32) {
        let Some(index) = self.index(id) else { return };
        let entry = &mut self.entries[index];
        entry.users -= 1;
        if entry.users == 0 && entry.reader != ReaderState::Untracked {
            let entry = self.entries.remove(index);
            self.credit(CONNECTION, entry.dropped_bytes as usize);
            if entry.sender == SenderState::Open {
                if self.abandoned.len() == MAX_ABANDONED_STREAMS {
                    self.abandoned.remove(0);
                }
                self.abandoned.push(id);
            }
        }
    }

    /// Gives the client more window. `h2` does that only for the bytes that it has seen.
    pub(super) fn credit(&mut self, id: u32, bytes: usize) {
        if bytes == 0 {
            return;
        }
        match self.credits.iter_mut().find(|credit| credit.stream == id) {
            Some(credit) => credit.bytes = credit.bytes.saturating_add(bytes as u32).min(MAX_WINDOW_BYTES),
            None => self.credits.push(Credit { stream: id, bytes: bytes as u32 }),
        }
        self.task.wake_by_ref();
    }

    fn index(&self, id: u32) -> Option<usize> {
        self.entries.binary_search_by_key(&id, |entry| entry.id).ok()
    }
}

/// Drops the input of a stream for which the budget has no memory, and tells its reader.
pub(super) async fn refuse(table: Weak<Mutex<StreamTable>>, id: u32) {
    let Some(table) = table.upgrade() else { return };
    let Some(link) = table.lock().link(id) else { return };
    if let ReaderLink::Body(slot) = &link {
        slot.clear();
    }
    table.lock().drop_input(id, ReaderState::Refused);
    if let ReaderLink::WebSocket(waker) = link {
        waker.wake();
    }
}
