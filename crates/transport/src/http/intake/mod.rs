//! Keeps the input that waits in an HTTP/2 connection, and counts it in the input budget.
//!
//! A connection must be read even if some of its streams are paused. `h2` would keep their frames, where no budget can
//! see them. Each frame would take about 250 bytes beside its data, and keep a whole read buffer alive. With too many
//! small frames, `h2` would end the connection. So the intake lies between the socket and `h2`:
//!
//! ```text
//! socket ─► sorter ─┬─ other frames ──────────────────────────────┬─► h2 ─► hyper ─► reader
//!                   └─ DATA ─► backlog ─► when the reader waits, ─┘
//!                                         or the stream ends
//! ```
//!
//! The "reader" of a stream is the WebSocket or the request body that takes its data from hyper. The "backlog" is the
//! data that waits for that reader.
//!
//! To `h2`, the backlog looks like data that is still in the network, so its flow control works as usual. The intake
//! sends WINDOW_UPDATE itself only for bytes that `h2` never gets, and to let the window of an upload grow.
//!
//! The end of a stream never waits for the reader. When END_STREAM arrives, on DATA or on trailers, `h2` gets the
//! backlog and then the end, before any later frame. Otherwise `h2` would take the stream for open: it would count it
//! against the limit of streams, reset it after the response, and fail its body at the end of the connection. The data
//! comes in full frames, and counts in the budget until the reader has taken it.
//!
//! hyper does not say which stream a request has. So the intake interrupts the input after each request head: if hyper
//! then calls the service, the request belongs to that head. `h2` therefore never sees a reset before it has accepted
//! the stream, and the sorter has to limit such resets.

mod body;
mod entry;
mod frame;
mod reader;
#[cfg(any(test, feature = "__fuzzing"))]
pub(crate) mod simulation;
mod sorter;
mod streams;

use std::io::{self, ErrorKind, IoSlice};
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Buf as _;
use h2::Reason;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

pub(crate) use self::body::TrackedBody;
use self::frame::UpdateScanner;
pub(crate) use self::reader::{EntryGuard, StreamAcceptor, StreamReader};
use self::sorter::{FrameSorter, NextStep, Transit};
use self::streams::{SharedStreams, StreamTable};
use crate::http::config::IntakeLimits;

/// The size of a read from the socket, which is that of a TLS record.
const READ_BYTES: usize = 16 << 10;

/// After this much input, the task yields so that the readers can run. The backlog of a reader that keeps up then stays
/// small.
const YIELD_BYTES: u32 = 64 << 10;

/// A burst of input ends when the socket is empty, or after this many bytes.
const MAX_BURST_BYTES: u32 = 1 << 20;

/// The stream `io`, as `h2` gets to see it.
pub(crate) struct Intake<T> {
    io: T,
    streams: SharedStreams,
    /// The input that was read from `io`, and is not sorted or passed to `h2` yet. `None` while the connection is idle.
    transit: Option<Box<Transit>>,
    sorter: FrameSorter,
    /// Finds the WINDOW_UPDATE frames in the output of `h2`.
    scanner: UpdateScanner,
    /// How much was read in the current burst of input; see `MAX_BURST_BYTES`.
    burst_bytes: u32,
    /// The rest of the intake's own frames. It must leave before `h2` writes again.
    unsent: Vec<u8>,
    /// Why the client has lost its connection.
    failure: Option<Reason>,
}

impl<T: AsyncRead + AsyncWrite + Unpin> Intake<T> {
    pub(crate) fn new(io: T, limits: IntakeLimits) -> Self {
        Self {
            io,
            streams: StreamTable::shared(limits),
            transit: None,
            sorter: FrameSorter::default(),
            scanner: UpdateScanner::default(),
            burst_bytes: 0,
            unsent: Vec::new(),
            failure: None,
        }
    }

    pub(crate) fn acceptor(&self) -> StreamAcceptor {
        StreamAcceptor(self.streams.clone())
    }

    /// Waits until `transit` has something for `h2`, or the input has ended.
    fn poll_sorted(&mut self, transit: &mut Transit, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while transit.for_h2.is_empty() {
            if let Some(reason) = self.failure {
                return Poll::Ready(Err(io::Error::other(h2::Error::from(reason))));
            }
            let mut streams = self.streams.lock();
            if let Some(link) = streams.take_ended() {
                drop(streams);
                let _ = link.read_ahead();
                continue;
            }
            streams.task.clone_from(cx.waker());
            let next = self.sorter.sort(transit, &mut streams);
            drop(streams);
            match next {
                Ok(NextStep::Deliver) => {}
                Ok(NextStep::Accept) => return interrupt(cx),
                Ok(NextStep::ReadAhead(id)) => ready!(self.read_ahead(id, transit)),
                Ok(NextStep::ReadSocket) => {
                    if ready!(self.poll_socket(transit, cx))? == 0 {
                        break;
                    }
                }
                Err(reason) => {
                    // `h2` flushes before it reads again, which sends the GOAWAY.
                    self.failure = Some(reason);
                    return interrupt(cx);
                }
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Makes space in `h2` for the rest of the body of stream `id`. `h2` then sends a WINDOW_UPDATE, which wakes the
    /// task. A body that has failed in `h2` needs no space: it takes the rest from its backlog.
    fn read_ahead(&self, id: u32, transit: &mut Transit) -> Poll<()> {
        let link = self.streams.lock().link(id);
        if let Some(link) = link {
            ready!(link.read_ahead());
        }
        self.streams.lock().end(id, &mut transit.for_h2);
        Poll::Ready(())
    }

    /// Reads once from the socket, and returns the number of bytes.
    fn poll_socket(&mut self, transit: &mut Transit, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        let mut space = [MaybeUninit::uninit(); READ_BYTES];
        let mut input = ReadBuf::uninit(&mut space);
        let read = Pin::new(&mut self.io).poll_read(cx, &mut input);
        if read.is_pending() || self.burst_bytes >= MAX_BURST_BYTES {
            self.burst_bytes = 0;
            self.sorter.settle();
        }
        ready!(read)?;
        let input = input.filled();
        transit.unsorted.extend_from_slice(input);

        // Yield each time that the burst passes a multiple of `YIELD_BYTES`.
        let must_yield = self.burst_bytes % YIELD_BYTES + input.len() as u32 >= YIELD_BYTES;
        self.burst_bytes += input.len() as u32;
        if must_yield { interrupt(cx) } else { Poll::Ready(Ok(input.len())) }
    }

    fn poll_unsent(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.unsent.is_empty() {
            let result = ready!(Pin::new(&mut self.io).poll_write(cx, &self.unsent));
            match self.hide_in_burst(result, self.unsent.len())? {
                0 => return Poll::Ready(Err(ErrorKind::WriteZero.into())),
                written => self.unsent = self.unsent.split_off(written),
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Turns a failed write into `success` while the socket may have more input. The client may have sent and left, and
    /// `h2` reads nothing after an error.
    fn hide_in_burst<R>(&self, result: io::Result<R>, success: R) -> io::Result<R> {
        let is_in_burst = self.burst_bytes > 0;
        if is_in_burst && result.is_err() { Ok(success) } else { result }
    }

    fn note_written(&mut self, output: &[u8]) {
        self.scanner.scan(output, |stream, bytes| self.streams.lock().handle_update(stream, bytes));
    }
}

/// Makes `h2` stop reading for a moment: returns `Pending`, but wakes the task at once so that it is polled again.
fn interrupt<R>(cx: &Context<'_>) -> Poll<R> {
    cx.waker().wake_by_ref();
    Poll::Pending
}

impl<T: AsyncRead + AsyncWrite + Unpin> AsyncRead for Intake<T> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let mut transit = self.transit.take().unwrap_or_default();
        let sorted = self.poll_sorted(&mut transit, cx);
        while matches!(sorted, Poll::Ready(Ok(())))
            && buffer.remaining() > 0
            && let Some(frame) = transit.for_h2.front_mut()
        {
            let bytes = frame.len().min(buffer.remaining());
            buffer.put_slice(&frame[..bytes]);
            frame.advance(bytes);
            if frame.is_empty() {
                transit.for_h2.pop_front();
            }
        }

        // An idle connection frees its buffers.
        let is_idle = sorted.is_pending() && transit.unsorted.is_empty() && transit.for_h2.is_empty();
        if !is_idle {
            self.transit = Some(transit);
        }
        sorted
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Intake<T> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, output: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.poll_unsent(cx))?;
        let result = ready!(Pin::new(&mut self.io).poll_write(cx, output));
        let written = self.hide_in_burst(result, output.len())?;
        self.note_written(&output[..written]);
        Poll::Ready(Ok(written))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_unsent(cx))?;
        let result = ready!(Pin::new(&mut self.io).poll_write_vectored(cx, slices));
        let written = self.hide_in_burst(result, slices.iter().map(|slice| slice.len()).sum())?;
        let mut left = written;
        for slice in slices {
            let output = &slice[..left.min(slice.len())];
            self.note_written(output);
            left -= output.len();
        }
        Poll::Ready(Ok(written))
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    /// `h2` flushes each time that its task runs, and only between two frames. So the intake adds its own frames here.
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_unsent(cx))?;
        let frames = match self.failure {
            Some(reason) => frame::go_away(self.sorter.last_stream, reason),
            None => self.streams.lock().take_updates(),
        };
        self.unsent = frames;
        ready!(self.poll_unsent(cx))?;
        let result = ready!(Pin::new(&mut self.io).poll_flush(cx));
        Poll::Ready(self.hide_in_burst(result, ()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod ending_tests;
#[cfg(test)]
mod tests;
