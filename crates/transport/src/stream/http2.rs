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

/// Reads once from hyper's stream.
pub(crate) type HyperRead<'a> = &'a mut dyn FnMut(&mut ReadBuf<'_>) -> Poll<io::Result<()>>;

/// The place where the input of a WebSocket over HTTP/2 waits: the intake of the server's own connection, which lies in a
/// higher layer, or a [`ForeignInput`].
pub(crate) trait Http2Input: Send {
    /// Gives the input the waker of its stream.
    fn set_waker(&self, _: &Waker) {}

    fn poll_read(&mut self, buffer: &mut ReadBuf<'_>, read: HyperRead<'_>) -> Poll<io::Result<()>>;

    /// Takes the input that waits in hyper while reading is paused.
    fn read_ahead(&mut self, _: HyperRead<'_>) {}

    /// Counts the waiting input. Returns `false` if the budget has refused it. A later refusal wakes `waker`.
    fn count(&mut self, budget: &Arc<InputBudget>, waker: &Waker) -> bool;
}

/// The input of a stream whose connection another server has. With hyper's defaults, about 2,000 small frames that wait
/// would end that connection. So the worker moves them into a backlog.
#[derive(Default)]
pub(crate) struct ForeignInput {
    backlog: Option<Box<InputBacklog>>,
}

impl Http2Input for ForeignInput {
    fn poll_read(&mut self, buffer: &mut ReadBuf<'_>, read: HyperRead<'_>) -> Poll<io::Result<()>> {
        let Some(piece) = self.backlog.as_mut().and_then(|backlog| backlog.take(buffer.remaining())) else {
            return read(buffer);
        };
        buffer.put_slice(&piece);
        Poll::Ready(Ok(()))
    }

    /// hyper reports the end or an error again at the next read.
    fn read_ahead(&mut self, read: HyperRead<'_>) {
        let backlog = self.backlog.get_or_insert_default();
        let mut space = [0; AHEAD_READ_BYTES];
        while backlog.bytes() < MAX_AHEAD_BYTES {
            let mut input = ReadBuf::new(&mut space);
            if read(&mut input).is_pending() || input.filled().is_empty() {
                break;
            }
            backlog.push(input.filled());
        }
    }

    fn count(&mut self, budget: &Arc<InputBudget>, waker: &Waker) -> bool {
        let Some(backlog) = &mut self.backlog else { return true };
        backlog.count(0, || {
            let waker = waker.clone();
            budget.add_holder(move || waker.wake_by_ref())
        });
        let is_refused = backlog.is_refused();
        if is_refused || backlog.bytes() == 0 {
            self.backlog = None;
        }
        !is_refused
    }
}
