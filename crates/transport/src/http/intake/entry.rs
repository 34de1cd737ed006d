//! The input of one stream: what waits in its backlog, what `h2` has got, and how much more `h2` may get.
//!
//! The *backlog* is the data that has arrived for the stream, and that `h2` (hyper's HTTP/2 implementation) has not got
//! yet. The *reader* is the WebSocket or request body that takes the data from hyper. To *lend* data is to pass it on
//! to `h2`: it stays charged to the input budget until the reader has taken it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Poll, Waker};

use bytes::Bytes;

use super::body::BodySlot;
use super::frame::{DATA, END_STREAM, MAX_PAYLOAD_BYTES, encode};
use crate::budget::{InputBacklog, InputBudget, InputCharge};

/// How much `h2` gets at once for a reader that waits.
const BATCH_BYTES: usize = 128 << 10;

#[derive(Debug)]
pub(super) struct StreamEntry {
    pub(super) id: u32,
    pub(super) reader: ReaderState,
    pub(super) sender: SenderState,
    /// The entry stays while its reader or the task of its request exists.
    pub(super) users: u8,
    /// The client has got more window than `h2` knows of.
    pub(super) has_grown: bool,
    /// The stream's window as `h2` sees it. SETTINGS can make it negative (RFC 9113 §6.9.2).
    pub(super) h2_window_bytes: i32,
    /// The bytes that `h2` has got, and that the reader has not taken yet.
    pub(super) lent_bytes: u32,
    /// How much the reader has taken in total, up to 4 GiB.
    pub(super) taken_bytes: u32,
    /// The input that was dropped, and whose share of the connection's window the client has not got back yet.
    pub(super) dropped_bytes: u32,
    pub(super) backlog: Option<Box<InputBacklog>>,
    /// `None` until the request is routed.
    pub(super) budget: Option<Arc<InputBudget>>,
    pub(super) link: ReaderLink,
}

/// How the intake reaches a reader that is not reading. Use it only while the table is unlocked, because it may own a
/// body of hyper.
#[derive(Clone, Debug)]
pub(super) enum ReaderLink {
    WebSocket(Waker),
    Body(Arc<BodySlot>),
}

impl Default for ReaderLink {
    fn default() -> Self {
        Self::WebSocket(Waker::noop().clone())
    }
}

impl ReaderLink {
    /// See [`BodySlot::read_ahead`]. The data of a WebSocket stays in `h2`.
    pub(super) fn read_ahead(&self) -> Poll<()> {
        match self {
            Self::WebSocket(_) => Poll::Ready(()),
            Self::Body(slot) => slot.read_ahead(),
        }
    }

    /// Tells the reader that the budget has refused its stream.
    pub(super) fn refuse(self) {
        match self {
            Self::WebSocket(waker) => waker.wake(),
            Self::Body(slot) => slot.clear(),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReaderState {
    /// `h2` gets the first frame in advance, so that a small body is ready when its handler starts.
    New,
    /// The reader has taken all that `h2` has got, and wants more.
    Waiting,
    /// `h2` has got data since the reader last waited.
    Busy,
    /// The application reads from hyper itself, and reports nothing. `h2` gets everything, and the entry is removed.
    Untracked,
    /// The budget has no memory for the stream, so its input is dropped.
    Refused,
    /// The reader was dropped, and so is its input.
    Gone,
}

/// How far the client has come with sending on a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SenderState {
    Open,
    /// A DATA frame has ended the stream, and the rest of the connection's input waits until `h2` knows that.
    Ending,
    /// `h2` knows that the client sends no more, and accepts no more data. The reader takes what is left in the backlog
    /// after hyper has reported the end.
    Ended,
}

impl StreamEntry {
    pub(super) fn new(id: u32, h2_window_bytes: u32) -> Self {
        Self {
            id,
            reader: ReaderState::New,
            sender: SenderState::Open,
            users: 1,
            has_grown: false,
            h2_window_bytes: h2_window_bytes.cast_signed(),
            lent_bytes: 0,
            taken_bytes: 0,
            dropped_bytes: 0,
            backlog: None,
            budget: None,
            link: ReaderLink::default(),
        }
    }

    pub(super) fn backlog_bytes(&self) -> usize {
        self.backlog.as_deref().map_or(0, InputBacklog::bytes)
    }

    /// How much `h2` must still get before the end of the stream, because it compares a body with its
    /// `Content-Length`. A WebSocket has no length.
    pub(super) fn owed_bytes(&self) -> usize {
        match self.link {
            ReaderLink::Body(_) => self.backlog_bytes() + self.dropped_bytes as usize,
            ReaderLink::WebSocket(_) => 0,
        }
    }

    /// How much may be lent now. A grown stream keeps space for one frame: if its body is dropped, `h2` never renews
    /// the window, and must still get the zeros of [`catch_up`](Self::catch_up).
    fn h2_space_bytes(&self) -> usize {
        let reserved_bytes = if self.has_grown { MAX_PAYLOAD_BYTES } else { 0 };
        usize::try_from(self.h2_window_bytes).unwrap_or(0).saturating_sub(reserved_bytes)
    }

    pub(super) fn drops_input(&self) -> bool {
        matches!(self.reader, ReaderState::Refused | ReaderState::Gone)
    }

    /// Whether [`feed`](Self::feed) has something to do.
    pub(super) fn is_due(&self) -> bool {
        match self.reader {
            ReaderState::Untracked => true,
            ReaderState::New | ReaderState::Waiting => {
                self.sender == SenderState::Open && self.backlog_bytes() > 0 && self.h2_space_bytes() > 0
            }
            ReaderState::Busy | ReaderState::Refused | ReaderState::Gone => false,
        }
    }

    /// Gives `h2` what the reader is ready for.
    pub(super) fn feed(&mut self, for_h2: &mut VecDeque<Bytes>) {
        match self.reader {
            ReaderState::Untracked => {
                // If the client has exceeded its window, `h2` must find that out.
                self.h2_window_bytes = i32::MAX;
                self.lend(usize::MAX, for_h2);
                return;
            }
            ReaderState::New => self.lend(InputCharge::UNCOUNTED_BYTES, for_h2),
            _ => self.lend(BATCH_BYTES, for_h2),
        }
        self.reader = ReaderState::Busy;
    }

    /// Gives `h2` as much as it accepts. Zeros replace the input of a dropped body. `h2` discards them without using up
    /// the window, but each frame must fit.
    pub(super) fn catch_up(&mut self, for_h2: &mut VecDeque<Bytes>) {
        self.lend(usize::MAX, for_h2);
        while self.drops_input() && self.sender != SenderState::Ended && self.owed_bytes() > 0 {
            let bytes = MAX_PAYLOAD_BYTES.min(self.owed_bytes());
            if (bytes as u32).cast_signed() > self.h2_window_bytes {
                return;
            }
            self.dropped_bytes -= bytes as u32;
            self.pass_on(&vec![0; bytes], for_h2);
        }
    }

    /// Gives `h2` up to `max_bytes` of the backlog in full frames, as far as its window allows.
    pub(super) fn lend(&mut self, max_bytes: usize, for_h2: &mut VecDeque<Bytes>) {
        let mut left_bytes = max_bytes.min(self.h2_space_bytes());
        while self.sender != SenderState::Ended
            && let Some(piece) = self.backlog.as_mut().and_then(|backlog| backlog.take(left_bytes))
        {
            left_bytes -= piece.len();
            self.h2_window_bytes -= (piece.len() as u32).cast_signed();
            self.lent_bytes += piece.len() as u32;
            self.pass_on(&piece, for_h2);
        }
    }

    /// Gives `h2` no more data, and the END_STREAM that it has not got yet.
    pub(super) fn end(&mut self, for_h2: &mut VecDeque<Bytes>) {
        if self.sender == SenderState::Ending {
            for_h2.push_back(encode(DATA, END_STREAM, self.id, b"").into());
        }
        self.sender = SenderState::Ended;
    }

    /// Adds a DATA frame for `h2`. The last one of an ending stream carries END_STREAM.
    fn pass_on(&mut self, data: &[u8], for_h2: &mut VecDeque<Bytes>) {
        let is_last = self.sender == SenderState::Ending && self.backlog_bytes() == 0 && self.dropped_bytes == 0;
        if is_last {
            self.sender = SenderState::Ended;
        }
        let flags = if is_last { END_STREAM } else { 0 };
        for_h2.push_back(encode(DATA, flags, self.id, data).into());
    }
}
