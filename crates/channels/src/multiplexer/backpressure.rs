//! Slows down a client that pushes faster than its channels work. No push is refused for that, because later ones would
//! run without it.
//!
//! Pushes first wait in memory, so that heartbeats and other topics go on. When that memory is used up, the server
//! stops reading, and TCP stops the client. Its next heartbeat then waits behind its pushes. Before the client would
//! give up on that heartbeat, the server ends the channel with the most pushes, and reads on.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::OwnedSemaphorePermit;
use wingbeat_transport::{self as transport, note_limit};
use wingbeat_websocket::CloseCode;

use super::mailbox::Mailbox;
use super::open_socket::OpenSocket;
use super::slots::{Activity, Slot, Stage};
use crate::channel::{Alarm, AlarmKind, FiredAlarm, Units};
use crate::delivery::SOCKET;
use crate::reason::Reason;
use crate::socket::{DEFAULT_TIMEOUT, Transport};

/// The memory for the waiting pushes of one client.
const MAX_CLIENT_BYTES: usize = 16 << 20;

/// Each client has one such unit of its own. It borrows further ones from those that all clients of the mount share.
const UNIT_BYTES: usize = 16 << 10;

/// The number of units that the clients of a mount share: 128 MiB.
pub(crate) const SHARED_UNITS: usize = (128 << 20) / UNIT_BYTES;

/// The longest pause for a client that does not depend on heartbeats. A POST of long polling waits twice as long.
const PAUSE_WITHOUT_HEARTBEATS: Duration = Duration::from_secs(5);

/// The state of a client whose waiting pushes need more than its own unit.
#[derive(Default)]
pub(super) struct Backpressure {
    borrowed: Option<OwnedSemaphorePermit>,
    /// The mount had too few units for what waits.
    lacks_units: bool,
    pause: Option<Pause>,
    /// The next heartbeat may be among the input that the server has not read.
    awaits_heartbeat: bool,
}

/// The server does not read from the client.
struct Pause {
    /// It reads again when no more than this waits.
    resume_bytes: usize,
    _end: Alarm,
}

impl Backpressure {
    fn units(&self) -> usize {
        self.borrowed.as_ref().map_or(0, OwnedSemaphorePermit::num_permits)
    }
}

impl OpenSocket<'_> {
    pub(super) fn has_backpressure(&self) -> bool {
        self.rare.as_ref().is_some_and(|rare| rare.backpressure.is_some())
    }

    /// Whether the server has to ignore the client's messages, because it cannot stop reading after its own Close. This
    /// lasts until the connection ends, so it leaves no hole.
    #[inline]
    pub(super) fn ignores_messages(&self, cx: &transport::Context<'_>) -> bool {
        let state = self.rare.as_ref().and_then(|rare| rare.backpressure.as_ref());
        state.is_some_and(|state| state.pause.is_some()) && !cx.is_open()
    }

    /// The connection has ended. Returns the units of its waiting pushes, which channels must hold while they still
    /// handle them, or `None` if the mount has no memory for that.
    pub(super) fn take_units(&mut self) -> Option<Units> {
        let state = self.rare.as_mut().and_then(|rare| rare.backpressure.take()).unwrap_or_default();
        (!state.lacks_units).then(|| state.borrowed.map(Arc::new))
    }

    /// Stops or continues reading. Call this when more waits than before, or less while there is backpressure.
    pub(super) fn regulate(&mut self, cx: &mut transport::Context<'_>) {
        // The application's `max_waiting_bytes` does not count the overhead of each push. Only memory beyond that
        // limit stops the reading.
        let allowed = Some(self.client.mounted.options.max_waiting_bytes).filter(|bytes| *bytes != usize::MAX);
        let bytes = self.slots.queued_bytes().saturating_sub(allowed.unwrap_or(0));
        if (bytes <= UNIT_BYTES && !self.has_backpressure()) || self.ignores_messages(cx) {
            return;
        }
        let mut state = self.rare().backpressure.take().unwrap_or_default();
        state.lacks_units = !self.borrow(&mut state, bytes);
        match &state.pause {
            None if state.lacks_units || bytes > MAX_CLIENT_BYTES => {
                note_limit("waiting_pushes", None);
                cx.pause();
                let max_pause = self.max_pause(&mut state);
                let end = Alarm::set(self.client.connection.clone(), SOCKET, AlarmKind::Silence, max_pause);
                // Resuming for each single push would cost more than the push.
                state.pause = Some(Pause { resume_bytes: bytes / 8 * 7, _end: end });
            }
            Some(pause) if bytes <= pause.resume_bytes => {
                cx.resume();
                state.pause = None;
            }
            _ => {}
        }
        let is_needed = state.pause.is_some() || state.units() > 0 || state.awaits_heartbeat && self.is_overdue();
        self.rare().backpressure = is_needed.then_some(state);
    }

    /// Borrows or returns units, so that they suffice for `bytes`. Returns `false` if the mount has too few.
    fn borrow(&self, state: &mut Backpressure, bytes: usize) -> bool {
        let (needed, units) = (bytes.saturating_sub(1).min(MAX_CLIENT_BYTES) / UNIT_BYTES, state.units());
        if needed <= units {
            drop(state.borrowed.as_mut().and_then(|borrowed| borrowed.split(units - needed)));
            return true;
        }
        let shared = self.client.mounted.waiting_units.clone();
        let Ok(more) = shared.try_acquire_many_owned((needed - units) as u32) else { return false };
        match &mut state.borrowed {
            Some(borrowed) => borrowed.merge(more),
            none => *none = Some(more),
        }
        true
    }

    /// How long the server may stop reading from now on. A client sends a heartbeat after half of the mount's timeout,
    /// and gives up when the next one is due.
    fn max_pause(&self, state: &mut Backpressure) -> Duration {
        let (timeout, since) = (self.idle_timeout(), self.client.since_heartbeat());
        // If the heartbeat is overdue although the server has been reading, the client sends none.
        state.awaits_heartbeat = !self.is_overdue() || state.awaits_heartbeat && since < timeout;
        if self.client.transport == Transport::LongPoll || !state.awaits_heartbeat {
            return PAUSE_WITHOUT_HEARTBEATS;
        }
        (timeout / 4 * 3).saturating_sub(since)
    }

    /// Whether the client's next heartbeat should have come by now.
    fn is_overdue(&self) -> bool {
        self.client.since_heartbeat() > self.idle_timeout() / 3 * 2
    }

    fn idle_timeout(&self) -> Duration {
        self.client.mounted.options.timeout.unwrap_or(DEFAULT_TIMEOUT)
    }

    /// A pause has lasted too long: ends the channel with the most waiting pushes. Returns a close code if that is not
    /// possible, because its join has no reply yet.
    pub(super) fn end_pause(&mut self, alarm: &FiredAlarm, cx: &mut transport::Context<'_>) -> Result<(), CloseCode> {
        let can_free = |slot: &Slot| match &slot.stage {
            Stage::Busy(busy) if busy.mailbox.bytes() > 0 || !matches!(busy.activity, Activity::Ending(_)) => {
                Some(busy.memory_bytes())
            }
            _ => None,
        };
        let fullest = self.slots.iter().enumerate().filter_map(|(index, slot)| Some((can_free(slot)?, index))).max();
        let Some((_, index)) = fullest.filter(|_| alarm.is_current() && cx.is_open()) else { return Ok(()) };
        note_limit("pause_timeout", Some(wingbeat_phoenix::shorten(&self.slots[index].topic)));
        let Stage::Busy(mut busy) = self.slots.take(index) else { return Ok(()) };
        busy.mailbox = Mailbox::default();
        if matches!(busy.activity, Activity::Handling(..) | Activity::Ending(_)) {
            self.interrupt(index, busy, Reason::Other("too many pushes".into()), cx);
        } else {
            self.slots[index].stage = Stage::Busy(busy);
            return Err(CloseCode::TRY_AGAIN_LATER);
        }
        if let Some(state) = &mut self.rare().backpressure {
            state.pause = None;
        }
        cx.resume();
        self.regulate(cx);
        Ok(())
    }
}
