//! Finds the frames in received and sent bytes, and reports them to an [`Observer`] without checking them.
//!
//! Received frames are reported before they are decoded, so with an observer the decoder gets one frame at a time. Sent
//! frames are found in the bytes that the socket has accepted.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Instant;

use wingbeat_websocket::hooks::FrameFinder;
use wingbeat_websocket::{ProtocolError, RawFrame};

use crate::id::ConnectionId;
use crate::observer::{Direction, Exchange, Frame, Observer};

/// Buffers up to this size are kept for the next frame.
const MAX_KEPT_BYTES: usize = 256 << 10;

/// The observer of a worker's connections, if there is one. An observer that panics gets no more events.
#[derive(Default)]
pub(crate) struct FrameReporter(Option<Box<ReporterState>>);

struct ReporterState {
    observer: Arc<dyn Observer>,
    /// The open connections, by their index in the worker's slab.
    open: Vec<Option<Box<WatchedConnection>>>,
    /// When the current input arrived. The clock is read once for each read of a socket, not for each frame.
    came_at: Instant,
    /// Whether all input that arrived at `came_at` was decoded. The next frame then gets a new time.
    needs_new_time: bool,
    /// A buffer for unmasked payloads.
    unmasked: Vec<u8>,
    /// A buffer for the bytes that are offered to a socket.
    offered: Vec<u8>,
}

/// The state for finding the frames of one open connection, in both directions.
struct WatchedConnection {
    id: ConnectionId,
    received: FrameFinder,
    /// The length of the frame at the front of the input, if it was reported but not decoded yet. It must not be
    /// reported twice.
    reported_bytes: Option<usize>,
    sent: FrameFinder,
    /// The number of bytes of the handshake response that are still to be written.
    head_bytes: usize,
}

impl ReporterState {
    fn watched(&mut self, index: u32) -> Option<(&Arc<dyn Observer>, &mut WatchedConnection)> {
        Some((&self.observer, self.open.get_mut(index as usize)?.as_deref_mut()?))
    }
}

impl FrameReporter {
    pub(crate) fn new(observer: Option<Arc<dyn Observer>>) -> Self {
        Self(observer.map(|observer| {
            Box::new(ReporterState {
                observer,
                open: Vec::new(),
                came_at: Instant::now(),
                needs_new_time: true,
                unmasked: Vec::new(),
                offered: Vec::new(),
            })
        }))
    }

    #[inline]
    pub(crate) fn is_on(&self) -> bool {
        self.0.is_some()
    }

    /// Calls the observer, if there is one.
    pub(crate) fn tell(&mut self, what: impl FnOnce(&dyn Observer)) {
        self.with(|watch| what(&*watch.observer));
    }

    /// Calls `act` if there is an observer. A panic in `act` removes the observer.
    fn with(&mut self, act: impl FnOnce(&mut ReporterState)) {
        let Some(mut watch) = self.0.take() else { return };
        if catch_unwind(AssertUnwindSafe(|| act(&mut watch))).is_ok() {
            self.0 = Some(watch);
        } else {
            tracing::error!("the observer panicked; it gets no more events");
        }
    }

    /// A connection opens. The first `head_bytes` of its output are the handshake response.
    pub(crate) fn open(&mut self, id: ConnectionId, head_bytes: usize, exchange: &Exchange<'_>) {
        self.with(|watch| {
            let index = id.index as usize;
            if watch.open.len() <= index {
                watch.open.resize_with(index + 1, || None);
            }
            watch.open[index] = Some(Box::new(WatchedConnection {
                id,
                received: FrameFinder::default(),
                reported_bytes: None,
                sent: FrameFinder::default(),
                head_bytes,
            }));
            watch.observer.handle_open(exchange);
        });
    }

    /// Records that new input has arrived. Its frames get a new arrival time, even if some earlier input is not decoded
    /// yet.
    #[inline]
    pub(crate) fn begin_input(&mut self) {
        if let Some(watch) = &mut self.0 {
            watch.needs_new_time = true;
        }
    }

    /// Reports the frame at the front of `input` to the observer. Returns how many bytes may be decoded before the next
    /// frame must be reported.
    pub(crate) fn find_received(&mut self, index: u32, input: &mut [u8]) -> usize {
        let mut end = input.len();
        self.with(|watch| {
            let ReporterState { observer, open, came_at, needs_new_time, unmasked, .. } = watch;
            let Some(WatchedConnection { id, received, reported_bytes, .. }) =
                open.get_mut(index as usize).and_then(Option::as_deref_mut)
            else {
                return;
            };
            if *needs_new_time {
                *came_at = Instant::now();
            }
            let tell = |frame: RawFrame<'_>| {
                observer.handle_frame(*id, &Frame::new(Direction::Received, *came_at, frame));
            };
            // All connections share one buffer, which the finder borrows for this frame.
            received.exchange_buffer(unmasked);
            let frame_bytes = match reported_bytes.take() {
                // An earlier call has reported this frame.
                Some(bytes) => Some(bytes),
                None => received.find_in_place(input, tell),
            };
            received.exchange_buffer(unmasked);
            if unmasked.capacity() > MAX_KEPT_BYTES {
                *unmasked = Vec::new();
            }

            // Without the end of a frame, all of `input` may be decoded.
            end = frame_bytes.unwrap_or(input.len());
            *needs_new_time = end == input.len();
            *reported_bytes = frame_bytes;
        });
        end
    }

    /// Records that the worker has decoded the received frame that was last reported to the observer.
    pub(crate) fn note_taken(&mut self, index: u32) {
        if let Some((_, watched)) = self.0.as_mut().and_then(|watch| watch.watched(index)) {
            watched.reported_bytes = None;
        }
    }

    /// Reports the received part of an incomplete frame, and then the protocol violation.
    pub(crate) fn note_violation(&mut self, index: u32, error: &ProtocolError) {
        self.with(|watch| {
            let Some((observer, WatchedConnection { id, received, .. })) = watch.watched(index) else { return };
            let at = Instant::now();
            received.finish(|frame| observer.handle_frame(*id, &Frame::new(Direction::Received, at, frame)));
            observer.handle_violation(*id, error);
        });
    }

    /// Returns an empty buffer for the bytes that are offered to a socket.
    pub(crate) fn take_buffer(&mut self) -> Vec<u8> {
        self.0.as_mut().map(|watch| std::mem::take(&mut watch.offered)).unwrap_or_default()
    }

    /// Keeps the `buffer` for the next write.
    pub(crate) fn keep_buffer(&mut self, mut buffer: Vec<u8>) {
        buffer.clear();
        if let Some(watch) = &mut self.0
            && buffer.capacity() <= MAX_KEPT_BYTES
        {
            watch.offered = buffer;
        }
    }

    /// Reports the sent frames. The socket has accepted the first `taken` bytes of `slices`. A payload in a slice of
    /// its own is not copied.
    pub(crate) fn note_written(
        &mut self,
        index: u32,
        slices: impl IntoIterator<Item = impl AsRef<[u8]>>,
        mut taken: usize,
    ) {
        self.with(|watch| {
            let Some((observer, WatchedConnection { id, sent, head_bytes, .. })) = watch.watched(index) else { return };
            let at = Instant::now();
            for slice in slices {
                let slice = slice.as_ref();
                let slice = &slice[..taken.min(slice.len())];
                taken -= slice.len();
                let skipped = slice.len().min(*head_bytes);
                *head_bytes -= skipped;
                let tell = |frame: RawFrame<'_>| observer.handle_frame(*id, &Frame::new(Direction::Sent, at, frame));
                sent.find_all(&slice[skipped..], tell);
            }
        });
    }

    /// Reports to the observer that the connection is gone. Call this when the worker removes the connection.
    pub(crate) fn end(&mut self, index: u32) {
        self.with(|watch| {
            if let Some(watched) = watch.open.get_mut(index as usize).and_then(Option::take) {
                watch.observer.handle_end(watched.id);
            }
        });
    }
}
