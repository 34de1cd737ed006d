//! Reads a WebSocket from an HTTP/2 stream, so that its waiting input counts in the input budget.
//!
//! The input budget limits the memory for all input that the server has received and not handled yet. Where the input
//! of an HTTP/2 stream waits depends on who serves the HTTP/2 connection:
//!
//! - One of Wingbeat's own listeners. `http::intake::Intake` then lies between the socket and hyper. It keeps the
//!   waiting input, and charges it to the budget. `WebSocketStream` in `http/http2.rs` implements `Http2Input`.
//! - A *host server*: the application's own hyper or axum server in this process, which passes requests to Wingbeat.
//!   The input then waits inside hyper, where the budget cannot see it. `ForeignInput` implements `Http2Input`, and
//!   moves the input into a buffer that it can charge.

use std::io;
use std::sync::Arc;
use std::task::{Poll, Waker};

use tokio::io::ReadBuf;

use crate::budget::{InputBacklog, InputBudget};

/// How much the worker takes out of a host server's stream while reading is paused. For each byte that is taken,
/// HTTP/2 flow control lets the client send another one. So the rest must stay in hyper to slow the client down.
const MAX_AHEAD_BYTES: usize = 256 << 10;

const AHEAD_READ_BYTES: usize = 4 << 10;

/// Reads once from hyper's stream.
pub(crate) type HyperRead<'a> = &'a mut dyn FnMut(&mut ReadBuf<'_>) -> Poll<io::Result<()>>;

/// Keeps track of the waiting input of one WebSocket over HTTP/2.
///
/// The WebSocket's `PolledStream` owns this value, and the worker calls all methods through that stream: `set_waker`
/// when it takes over the connection, and `poll_read` for each read. To bring the budget up to date, it calls
/// `read_ahead` if reading is paused, and then `try_charge`.
///
/// The budget can refuse the input at any time and on any thread, and the worker must then be woken. `set_waker` and
/// `try_charge` both get the same waker for this, and each implementation uses only one of the two.
pub(crate) trait Http2Input: Send {
    /// Stores the waker for a refusal. `WebSocketStream` needs it from the start, because its input is charged as it
    /// arrives, without a call from the worker.
    fn set_waker(&self, _: &Waker) {}

    /// Reads the next input into `buffer`, either from hyper with `read`, or from the input that waits outside of
    /// hyper.
    fn poll_read(&mut self, buffer: &mut ReadBuf<'_>, read: HyperRead<'_>) -> Poll<io::Result<()>>;

    /// Moves input out of hyper while reading is paused, and keeps it for `poll_read`. Only `ForeignInput` needs this.
    fn read_ahead(&mut self, _: HyperRead<'_>) {}

    /// Charges the waiting input to `budget`. Returns `false` if the budget has refused it: the input is then
    /// discarded, and the caller must end the connection. A later refusal wakes `waker`, so that the worker calls this
    /// again.
    fn try_charge(&mut self, budget: &Arc<InputBudget>, waker: &Waker) -> bool;
}

/// The input of a stream whose HTTP/2 connection a host server serves. With hyper's defaults, about 2,000 small unread
/// frames would end that whole connection. So while reading is paused, the worker moves them into `backlog`.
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

    /// Fills the backlog until hyper has no more input, or the backlog has reached `MAX_AHEAD_BYTES`.
    fn read_ahead(&mut self, read: HyperRead<'_>) {
        let backlog = self.backlog.get_or_insert_default();
        let mut space = [0; AHEAD_READ_BYTES];
        while backlog.bytes() < MAX_AHEAD_BYTES {
            let mut input = ReadBuf::new(&mut space);
            // An error or the end of the stream leaves `input` empty. Neither needs to be remembered, because hyper
            // reports it again at the next read.
            if read(&mut input).is_pending() || input.filled().is_empty() {
                break;
            }
            backlog.push(input.filled());
        }
    }

    fn try_charge(&mut self, budget: &Arc<InputBudget>, waker: &Waker) -> bool {
        let Some(backlog) = &mut self.backlog else { return true };
        // A host server does not tell how much input still waits in hyper, so only the backlog is charged.
        let bytes_in_hyper = 0;
        backlog.charge(bytes_in_hyper, || {
            let waker = waker.clone();
            budget.add_holder(move || waker.wake_by_ref())
        });

        // Free an empty backlog, and discard a refused one. Dropping it also releases its charge.
        let is_refused = backlog.is_refused();
        if is_refused || backlog.bytes() == 0 {
            self.backlog = None;
        }
        !is_refused
    }
}
