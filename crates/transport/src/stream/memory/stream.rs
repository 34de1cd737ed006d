//! The worker's end of an in-memory connection.
//!
//! Both ends share one `MemoryState`. Three parties can wait for it, each with its own waker: the `worker`, the
//! client's `receiver`, and the client's `sender`. `change` locks the state for a closure, and afterwards wakes the
//! wakers that the closure has moved into `woken`.

use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use wingbeat_websocket::hooks::IncompleteMessage;

use super::state::{MemoryState, PendingWakers, SCARCE_BYTES, Transfer, change};
use crate::budget::InputCharge;
use crate::budget::output::{CopiedOutput, OutputLedger, StoredFrame};
use crate::clock;
use crate::stream::PolledIo;

/// The worker's end of an in-memory connection. Dropping it closes the client's connection.
#[derive(Debug)]
pub struct MemoryStream(pub(super) Arc<Mutex<MemoryState>>);

impl MemoryStream {
    /// Returns `Some` while the client is passing its last messages on to a remote peer, as long polling does with a
    /// response, and the time for that is not over.
    pub(crate) fn transfer(&self) -> Option<Transfer> {
        self.0.lock().transfer.filter(|transfer| clock::now() < transfer.until)
    }

    /// The size of the messages that the client has not taken yet.
    pub(crate) fn waiting_bytes(&self) -> usize {
        self.0.lock().waiting_bytes
    }

    /// Returns this as a stream of server-sent events if its client receives lines, and else as a long-poll session.
    pub(crate) fn into_polled(self) -> PolledIo {
        let takes_lines = self.0.lock().takes_lines;
        if takes_lines { PolledIo::Events(self) } else { PolledIo::LongPoll(self) }
    }

    /// Makes the memory of a long-poll session or a stream of server-sent events count in the ledger of its worker.
    pub(crate) fn count_in(&self, ledger: &Arc<OutputLedger>) {
        let mut state = self.0.lock();
        state.copies = Some(CopiedOutput::new(ledger));
        if let Some(charges) = &mut state.charges {
            charges.attach(ledger, Arc::downgrade(&self.0));
        }
    }

    /// Writes `frame` without a copy. Returns how many of its bytes the client has taken; the worker must write the
    /// rest as usual.
    pub(crate) fn share(&self, frame: &Arc<StoredFrame>) -> usize {
        change(&self.0, |state, woken| {
            if state.has_hung_up || state.is_full() {
                return 0;
            }
            woken.receiver = state.receiver.take();
            state.handle_frame(frame)
        })
    }
}

impl AsyncRead for MemoryStream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        change(&self.0, |state, woken| {
            let count = state.unread_bytes().min(buffer.remaining());
            if count == 0 && !state.has_hung_up {
                state.worker = Some(cx.waker().clone());
                return Poll::Pending;
            }
            buffer.put_slice(&state.unread[state.read..state.read + count]);
            state.read += count;
            if state.read == state.unread.len() {
                state.unread = Vec::new();
                state.read = 0;
            }
            woken.sender = state.sender.take();
            Poll::Ready(Ok(()))
        })
    }
}

impl AsyncWrite for MemoryStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        change(&self.0, |state, woken| {
            if state.has_hung_up {
                return Poll::Ready(Err(ErrorKind::BrokenPipe.into()));
            }

            state.is_held = may_hold_back(state, bytes) && state.has_copied_enough();
            if state.is_blocked() {
                state.worker = Some(cx.waker().clone());
                woken.sender = state.sender.take();
                return Poll::Pending;
            }

            let accepted = accepted_part(state, bytes);
            pass_to_client(state, accepted, woken);
            Poll::Ready(Ok(accepted.len()))
        })
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    /// Ends the client's sending side, too, as a real client does after the server has closed the connection (RFC 6455
    /// §7.1.1).
    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        change(&self.0, |state, woken| {
            state.has_hung_up = true;
            woken.worker = state.worker.take();
        });
        Poll::Ready(Ok(()))
    }
}

impl Drop for MemoryStream {
    fn drop(&mut self) {
        change(&self.0, |state, woken| {
            state.is_over = true;
            let MemoryState { receiver, sender, worker, .. } = state;
            *woken = PendingWakers { receiver: receiver.take(), sender: sender.take(), worker: worker.take() };
        });
    }
}

/// Whether `bytes` may wait in the worker while the client has copied enough output.
fn may_hold_back(state: &MemoryState, bytes: &[u8]) -> bool {
    let announced_bytes = state.protocol.announced_bytes();
    if announced_bytes > 0 {
        // The rest of a large message must pass, because no budget would count the half that is already here.
        return announced_bytes < InputCharge::UNCOUNTED_BYTES;
    }
    // Control frames must pass, because a drain needs the answer to its Close.
    let begins_frame = state.unfinished.is_empty();
    let is_control = begins_frame && are_control_frames(bytes);
    !is_control
}

/// The part of `bytes` that the client accepts in one write. While memory is scarce, a stream of server-sent events
/// copies only a little at a time.
fn accepted_part<'b>(state: &MemoryState, bytes: &'b [u8]) -> &'b [u8] {
    if state.takes_lines && state.is_scarce() { &bytes[..bytes.len().min(SCARCE_BYTES)] } else { bytes }
}

/// Decodes `bytes` for the client, and wakes each party that can continue afterwards.
fn pass_to_client(state: &mut MemoryState, bytes: &[u8], woken: &mut PendingWakers) {
    let earlier_pongs = state.pongs;
    state.handle_bytes(bytes);
    let has_new_pong = state.pongs > earlier_pongs;
    let has_close = state.closed.is_some();

    if !state.messages.is_empty() || has_close {
        woken.receiver = state.receiver.take();
    }
    if has_new_pong || has_close {
        woken.sender = state.sender.take();
    }
    // Wake the worker if it has input to read, such as the client's answer to a Ping or a Close.
    if state.unread_bytes() > 0 {
        woken.worker = state.worker.take();
    }
}

/// Whether `bytes`, which must start at a frame boundary, begin with a control frame and are about as short as a Pong
/// and a Close together. Later frames are not checked. The opcodes of control frames have their highest bit set (RFC
/// 6455 §5.5).
fn are_control_frames(bytes: &[u8]) -> bool {
    bytes.len() <= 256 && bytes.first().is_some_and(|first| first & 0x08 != 0)
}
