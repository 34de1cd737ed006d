//! One direction of a WebSocket: forwards the bytes of one side to the other, records them, applies the fault rules and
//! inserts frames of the inspector. It reads no more while earlier output waits: this limits the memory, and makes a
//! fast sender wait for a slow receiver.

use std::cell::RefCell;
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead as _, AsyncWrite as _, ReadBuf};
use tokio::time::{Instant, Sleep, sleep_until};
use wingbeat_client::Io;

use super::commands::InjectedBytes;
use super::frame_observer::FrameObserver;
use crate::faults::{FaultStep, Shaper};
use crate::record::{Origin, Side};
use crate::recorder::Remote as _;

/// The size of a read, which also limits the output that can wait.
const READ_BYTES: usize = 64 << 10;
/// The output buffer keeps at most this capacity while it is empty.
const KEPT_BYTES: usize = 4 << 10;

thread_local! {
    /// The input buffer that all connections of a thread share, so that an idle connection has none.
    static INPUT: RefCell<Vec<u8>> = RefCell::new(vec![0; READ_BYTES]);
}

/// One direction of a WebSocket.
pub(super) struct TunnelDirection {
    stage: DirectionStage,
    observer: FrameObserver,
    /// Bytes that the receiver has not accepted yet.
    output: Vec<u8>,
    /// How many bytes at the start of `output` are already written.
    written: usize,
    is_flushed: bool,
    rules: Option<ActiveRules>,
}

/// The fault rules of a direction.
struct ActiveRules {
    shaper: Box<Shaper>,
    /// Wakes the task when the next action that a fault rule has delayed is due.
    timer: Option<Pin<Box<Sleep>>>,
}

/// The state of a direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DirectionStage {
    /// Frames are forwarded.
    Open,
    /// The rule `half-open` applies: nothing more is read from the sender, and its connection stays open.
    Stalled,
    /// The inspector has closed both sides. Further frames are recorded, but not forwarded.
    Closing,
    /// The sender has closed its connection. The receiver's connection is closed when all output is written.
    Ended,
    /// Nothing more is read or written.
    Over,
}

/// Why a direction ended.
pub(super) enum DirectionEnd {
    /// A stream has failed.
    Broken(BrokenStream),
    /// The rule `cut` applies: both connections must be closed.
    Cut,
}

/// The stream of `side` has failed.
pub(super) struct BrokenStream {
    pub(super) side: Side,
    pub(super) error: io::Error,
}

/// The result of `poll_rules`, which performs the next queued action of the fault rules.
enum RuleProgress {
    /// A queued action, such as forwarding a delayed message, was performed or has just become due. Call `poll_rules`
    /// again.
    Stepped,
    /// No queued action of the fault rules is due. More input may be read.
    Idle,
    /// No queued action of the fault rules is due, but the delayed ones must be performed before more input is read.
    Waiting,
}

impl TunnelDirection {
    /// Creates a direction. `early` is the bytes that were already read from the sender during the handshake.
    pub(super) fn new(observer: FrameObserver, shaper: Option<Box<Shaper>>, early: &[u8]) -> Self {
        let rules = shaper.map(|shaper| ActiveRules { shaper, timer: None });
        let mut direction =
            Self { stage: DirectionStage::Open, observer, output: Vec::new(), written: 0, is_flushed: true, rules };
        direction.handle_input(early);
        direction
    }

    pub(super) const fn stage(&self) -> DirectionStage {
        self.stage
    }

    /// Whether rules still delay some output.
    pub(super) fn has_delayed_output(&self) -> bool {
        self.rules.as_ref().is_some_and(|rules| !rules.shaper.is_empty())
    }

    /// The receiver is gone. Discards all output.
    pub(super) fn handle_receiver_lost(&mut self) {
        self.stage = DirectionStage::Over;
        self.output = Vec::new();
        self.is_flushed = true;
        self.rules = None;
    }

    /// The sender has closed its connection.
    pub(super) fn handle_end(&mut self) {
        if let Some(rules) = &mut self.rules {
            rules.shaper.handle_end(Instant::now());
        }
        self.stage = DirectionStage::Ended;
    }

    /// Forwards bytes from `from` to `to` until a stream or a fault rule makes it wait. Returns whether any input was
    /// read.
    pub(super) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        from: &mut Box<dyn Io>,
        to: &mut Box<dyn Io>,
    ) -> Result<bool, DirectionEnd> {
        let mut has_moved = false;
        let broken = |side, error| Err(DirectionEnd::Broken(BrokenStream { side, error }));
        let reading = self.observer.from;
        let writing = self.observer.from.peer();
        loop {
            match self.poll_write(cx, to) {
                Poll::Ready(Ok(())) => {}
                Poll::Ready(Err(error)) => return broken(writing, error),
                Poll::Pending => return Ok(has_moved),
            }
            if self.stage == DirectionStage::Over || self.stage == DirectionStage::Stalled {
                return Ok(has_moved);
            }
            if self.insert_next_frame() {
                continue;
            }
            match self.poll_rules(cx)? {
                RuleProgress::Stepped => continue,
                RuleProgress::Waiting => return Ok(has_moved),
                RuleProgress::Idle => {}
            }
            if self.stage == DirectionStage::Ended {
                self.observer.finish(Origin::Wire);
                // Ignore an error of the shutdown: it means that the receiver is already gone.
                if Pin::new(&mut *to).poll_shutdown(cx).is_ready() {
                    self.stage = DirectionStage::Over;
                }
                return Ok(has_moved);
            }
            match self.poll_read(cx, from, to) {
                Poll::Ready(Ok(())) => has_moved = true,
                Poll::Ready(Err(error)) => return broken(reading, error),
                Poll::Pending => return Ok(has_moved),
            }
        }
    }

    /// Writes the output. Ready when nothing is left.
    fn poll_write(&mut self, cx: &mut Context<'_>, to: &mut Box<dyn Io>) -> Poll<io::Result<()>> {
        while self.written < self.output.len() {
            match ready!(Pin::new(&mut *to).poll_write(cx, &self.output[self.written..]))? {
                0 => return Poll::Ready(Err(ErrorKind::WriteZero.into())),
                count => self.written += count,
            }
            self.is_flushed = false;
        }
        self.written = 0;
        self.output.clear();
        if self.output.capacity() > KEPT_BYTES {
            self.output = Vec::new();
        }
        if !self.is_flushed {
            ready!(Pin::new(&mut *to).poll_flush(cx))?;
            self.is_flushed = true;
        }
        Poll::Ready(Ok(()))
    }

    /// Performs the next action (forward, drop, close) that the fault rules have queued, if its time has come.
    fn poll_rules(&mut self, cx: &mut Context<'_>) -> Result<RuleProgress, DirectionEnd> {
        let Self { observer, rules: Some(ActiveRules { shaper, timer }), .. } = self else {
            return Ok(RuleProgress::Idle);
        };
        let now = Instant::now();
        let from = observer.from;
        for (held, decision) in observer.commands.take_decisions(from) {
            shaper.decide(now, held, decision);
        }
        let step = shaper.take(now, observer.is_between());
        if let Some(held) = shaper.take_held() {
            observer.commands.set_held(from, held);
        }
        if let Some(step) = step {
            return self.apply_step(step).map(|()| RuleProgress::Stepped);
        }
        *timer = match (shaper.due(observer.is_between()), timer.take()) {
            (None, _) => None,
            (Some(due), Some(timer)) if timer.deadline() == due => Some(timer),
            (Some(due), _) => Some(Box::pin(sleep_until(due))),
        };
        if timer.as_mut().is_some_and(|timer| timer.as_mut().poll(cx).is_ready()) {
            return Ok(RuleProgress::Stepped);
        }
        let is_busy = shaper.is_full() || (self.stage == DirectionStage::Ended && !shaper.is_empty());
        Ok(if is_busy { RuleProgress::Waiting } else { RuleProgress::Idle })
    }

    fn apply_step(&mut self, step: FaultStep) -> Result<(), DirectionEnd> {
        match step {
            FaultStep::Pass(bytes, origin) => {
                self.observer.observe(&bytes, origin);
                self.output.extend_from_slice(&bytes);
            }
            FaultStep::Drop(bytes) => self.observer.observe(&bytes, Origin::Dropped),
            // Ignore an error of `close`: it means that the connection is already closing.
            FaultStep::Close(code, reason) => {
                let _ = self.observer.commands.close(code, &reason);
            }
            FaultStep::Cut => return Err(DirectionEnd::Cut),
            FaultStep::Stall => {
                self.stage = DirectionStage::Stalled;
                self.rules = None;
            }
        }
        Ok(())
    }

    /// Reads once from the sender, and writes as much of the input as the receiver accepts immediately.
    fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        from: &mut Box<dyn Io>,
        to: &mut Box<dyn Io>,
    ) -> Poll<io::Result<()>> {
        INPUT.with_borrow_mut(|input| {
            let mut input = ReadBuf::new(input);
            match ready!(Pin::new(&mut *from).poll_read(cx, &mut input)) {
                Ok(()) if !input.filled().is_empty() => {}
                Err(error) if error.kind() != ErrorKind::UnexpectedEof => return Poll::Ready(Err(error)),
                // A sender may end its connection without a TLS close_notify. That also counts as closed.
                Ok(()) | Err(_) => {
                    self.handle_end();
                    return Poll::Ready(Ok(()));
                }
            }
            let input = input.filled();
            if self.stage != DirectionStage::Open
                || self.rules.is_some()
                || self.observer.commands.has_waiting(self.observer.from)
            {
                self.handle_input(input);
                return Poll::Ready(Ok(()));
            }
            // No fault rule applies and no frame waits to be inserted, so write straight from the input buffer, without
            // a copy.
            self.observer.observe(input, Origin::Wire);
            self.is_flushed = false;
            let written = match Pin::new(to).poll_write(cx, input) {
                Poll::Ready(Ok(written)) => written,
                // After an error, keep all bytes in the output. The next `poll_write` then gets the error again and
                // reports it.
                Poll::Ready(Err(_)) | Poll::Pending => 0,
            };
            self.output.extend_from_slice(&input[written..]);
            Poll::Ready(Ok(()))
        })
    }

    /// Processes input, and inserts frames of the inspector between those of the sender.
    fn handle_input(&mut self, mut input: &[u8]) {
        if self.stage == DirectionStage::Closing {
            return self.observer.observe(input, Origin::Dropped);
        }
        if let Some(rules) = &mut self.rules {
            return rules.shaper.handle_input(Instant::now(), input);
        }
        while !input.is_empty() {
            let used = self.observer.observe_frame(input, Origin::Wire);
            self.output.extend_from_slice(&input[..used]);
            input = &input[used..];
            while self.insert_next_frame() {}
            if self.stage == DirectionStage::Closing {
                return self.observer.observe(input, Origin::Dropped);
            }
        }
    }

    /// Inserts the next frame of the inspector, if that is allowed at this position. Returns whether it did.
    fn insert_next_frame(&mut self) -> bool {
        if !self.observer.is_between() {
            return false;
        }
        let command = self.observer.commands.take(self.observer.from, self.observer.is_within_message());
        let (bytes, is_close) = match command {
            None => return false,
            Some(InjectedBytes::Message(bytes) | InjectedBytes::Raw(bytes)) => (bytes, false),
            Some(InjectedBytes::Close(bytes)) => (bytes, true),
        };
        self.observer.observe(&bytes, Origin::Injected);
        // The inserted raw bytes may end within a frame. End that frame in the recording, so that the sender's next
        // bytes count as a new frame.
        self.observer.finish(Origin::Injected);
        self.output.extend_from_slice(&bytes);
        if is_close {
            self.rules = None;
            if self.stage == DirectionStage::Open {
                self.stage = DirectionStage::Closing;
            }
        }
        true
    }
}
