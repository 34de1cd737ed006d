//! Reads a WebSocket from an HTTP/2 stream, so that its waiting input counts in the input budget.

use std::io;
use std::sync::Arc;
use std::task::{Poll, Waker};

use tokio::io::ReadBuf;

use crate::budget::{InputBacklog, InputBudget};

/// How much the worker takes out of another server's stream while reading is paused. That server opens the window for
/// each byte that is taken, so the rest must stay there to slow the client down.
const MAX_AHEAD_BYTES: usize = 256 << 10;

const AHEAD_READ_BYTES: usize = 4 << 10;

/// Where the input of a WebSocket over HTTP/2 waits.
pub(crate) enum Http2Input {
    /// In the intake of the server's own connection.
    Own(Box<dyn IntakeStream>),
    /// Another server has the connection. With hyper's defaults, about 2,000 small frames that wait would end it. So
    /// the worker moves them into a backlog.
    Foreign { backlog: Option<Box<InputBacklog>> },
}

/// A stream in the intake, which lies in a higher layer. The methods are those of its `StreamReader`.
pub(crate) trait IntakeStream: Send {
    fn wake_at_refusal(&self, waker: &Waker);
    fn is_refused(&self) -> bool;
    fn note_taken(&self, bytes: usize);
    fn note_waiting(&self);
    fn take_rest(&self, max_bytes: usize) -> Option<Vec<u8>>;
}

/// Reads once from hyper's stream.
type HyperRead<'a> = &'a mut dyn FnMut(&mut ReadBuf<'_>) -> Poll<io::Result<()>>;

impl Http2Input {
    pub(super) fn set_waker(&self, waker: &Waker) {
        if let Self::Own(reader) = self {
            reader.wake_at_refusal(waker);
        }
    }

    pub(super) fn poll_read(&mut self, buffer: &mut ReadBuf<'_>, read: HyperRead<'_>) -> Poll<io::Result<()>> {
        let piece = match self {
            Self::Own(reader) => {
                let before = buffer.filled().len();
                let Poll::Ready(result) = read(buffer) else {
                    reader.note_waiting();
                    return Poll::Pending;
                };
                if buffer.filled().len() > before {
                    reader.note_taken(buffer.filled().len() - before);
                    return Poll::Ready(result);
                }
                let Some(piece) = reader.take_rest(buffer.remaining()) else { return Poll::Ready(result) };
                piece
            }
            Self::Foreign { backlog } => match backlog.as_mut().and_then(|backlog| backlog.take(buffer.remaining())) {
                Some(piece) => piece,
                None => return read(buffer),
            },
        };
        buffer.put_slice(&piece);
        Poll::Ready(Ok(()))
    }

    /// Takes the waiting input out of another server. hyper reports the end or an error again at the next read.
    pub(super) fn read_ahead(&mut self, read: HyperRead<'_>) {
        let Self::Foreign { backlog } = self else { return };
        let backlog = backlog.get_or_insert_default();
        let mut space = [0; AHEAD_READ_BYTES];
        while backlog.bytes() < MAX_AHEAD_BYTES {
            let mut input = ReadBuf::new(&mut space);
            if read(&mut input).is_pending() || input.filled().is_empty() {
                break;
            }
            backlog.push(input.filled());
        }
    }

    /// Counts the waiting input. Returns `false` if the budget has refused it. A later refusal wakes `waker`.
    pub(super) fn count(&mut self, budget: &Arc<InputBudget>, waker: &Waker) -> bool {
        match self {
            Self::Own(reader) => !reader.is_refused(),
            Self::Foreign { backlog: slot } => {
                let Some(backlog) = slot else { return true };
                backlog.count(0, || {
                    let waker = waker.clone();
                    budget.add_holder(move || waker.wake_by_ref())
                });
                let is_refused = backlog.is_refused();
                if is_refused || backlog.bytes() == 0 {
                    *slot = None;
                }
                !is_refused
            }
        }
    }
}
