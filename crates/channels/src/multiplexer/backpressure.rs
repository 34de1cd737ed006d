//! Slows down a client that pushes faster than its channels work. The server refuses no push for that reason, because
//! later pushes may depend on the refused one.
//!
//! Pushes first wait in memory, so that heartbeats and other topics are still served. When the client has used up its
//! own limit or its share of the server's input budget, the server stops reading, and TCP stops the client. The
//! client's next heartbeat then waits behind its pushes. Before the client would give up on that heartbeat, the server
//! ends the channel whose pushes take the most memory, and resumes reading.
//!
//! The *input budget* is the server's limit on the memory of all messages that it has received and not yet handled. A
//! `Claim` counts some bytes in that budget until it is dropped.

use std::time::Duration;

use wingbeat_transport as transport;
use wingbeat_transport::hooks::Claim;
use wingbeat_websocket::CloseCode;

use super::mailbox::Mailbox;
use super::open_socket::OpenSocket;
use super::slots::{SlotStage, TaskActivity, TopicSlot, WaitingPushes};
use crate::channel::{Alarm, AlarmKind, FiredAlarm, LastWork};
use crate::delivery::SOCKET;
use crate::reason::Reason;
use crate::socket::{DEFAULT_TIMEOUT, Transport};

/// The memory that the waiting pushes of one client may take before the server stops reading from the client.
const MAX_CLIENT_BYTES: usize = 16 << 20;

/// A message of up to this size is checked against the memory limits only if it has to wait in a mailbox. Otherwise it
/// costs little memory, because a channel's callback holds at most one message.
pub(super) const SMALL_BYTES: usize = 4 << 10;

/// How long the server may stop reading from a client that sends no heartbeats, such as a long-poll client. By default,
/// a long-poll POST waits twice as long before it times out.
const PAUSE_WITHOUT_HEARTBEATS: Duration = Duration::from_secs(5);

/// The state of a client whose waiting pushes count in the server's input budget.
#[derive(Default)]
pub(super) struct Backpressure {
    /// Counts the memory of the waiting pushes in the input budget, as long as it exists.
    claim: Option<Claim>,
    pause: Option<Pause>,
    /// Whether the client is expected to send a heartbeat, which may be among the input that the server has not read.
    awaits_heartbeat: bool,
}

/// A period in which the server does not read from the client.
struct Pause {
    /// The server reads again when the memory of the waiting pushes has fallen to this many bytes.
    resume_bytes: usize,
    /// Fires when the pause has reached its time limit.
    _end: Alarm,
}

impl OpenSocket<'_> {
    /// Passes `bytes` of the client's messages on to the task of an ending channel, which can outlive the connection. They
    /// count in the server's input budget as long as the result exists.
    pub(super) fn claim_for_task(&mut self, bytes: usize, cx: &mut transport::Context<'_>) -> LastWork {
        if bytes <= SMALL_BYTES {
            return LastWork { bytes, ..LastWork::default() };
        }
        let client_claim = self.rare.as_mut().and_then(|rare| rare.backpressure.as_mut()?.claim.as_mut());
        let mut claim = match client_claim {
            Some(client_claim) => client_claim.split_off(bytes),
            None => cx.claim_input(),
        };
        claim.set(bytes);
        LastWork { bytes, claim: Some(claim), ..LastWork::default() }
    }

    pub(super) fn has_backpressure(&self) -> bool {
        self.rare.as_ref().is_some_and(|rare| rare.backpressure.is_some())
    }

    /// Whether the server has to ignore the client's messages. That is the case if it should pause reading, but has
    /// sent its Close frame, and so must keep reading to get the client's Close. The messages are ignored until the
    /// connection ends, so no later push runs after a skipped one.
    #[inline]
    pub(super) fn ignores_messages(&self, cx: &transport::Context<'_>) -> bool {
        let state = self.rare.as_ref().and_then(|rare| rare.backpressure.as_ref());
        state.is_some_and(|state| state.pause.is_some()) && !cx.can_pause()
    }

    /// Stops counting the waiting pushes, because the connection has ended.
    pub(super) fn end_backpressure(&mut self) {
        if let Some(rare) = self.rare.as_mut() {
            rare.backpressure = None;
        }
    }

    /// Counts the memory of the waiting pushes, and pauses or resumes reading. Call this whenever that memory has
    /// grown, and also when it has shrunk while the client has a `Backpressure`.
    pub(super) fn apply_backpressure(&mut self, cx: &mut transport::Context<'_>) {
        let WaitingPushes { memory_bytes, handed_over_bytes, count } = self.slots.waiting_pushes();
        let is_counted = memory_bytes > Claim::UNCOUNTED_BYTES;
        if (!is_counted && !self.has_backpressure()) || self.ignores_messages(cx) {
            return;
        }

        let mut state = self.rare().backpressure.take().unwrap_or_default();
        if is_counted {
            state.claim.get_or_insert_with(|| cx.claim_input()).set(memory_bytes - handed_over_bytes);
        } else {
            state.claim = None;
        }

        // If the application has set `max_waiting_bytes`, only memory beyond that limit pauses the reading. The memory
        // can exceed that limit, because the limit does not count the overhead of each push. A single waiting push
        // never causes a pause: its callback may take any time, but a pause has a time limit.
        let allowed_bytes = match self.client.mounted.options.max_waiting_bytes {
            usize::MAX => 0,
            max_waiting_bytes => max_waiting_bytes,
        };
        let excess_bytes = if count > 1 { memory_bytes.saturating_sub(allowed_bytes) } else { 0 };
        let is_above_share = || excess_bytes > 0 && state.claim.as_ref().is_some_and(Claim::is_above_share);
        match &state.pause {
            None if excess_bytes > MAX_CLIENT_BYTES || is_above_share() => {
                self.client.note_limit("waiting_pushes", None);
                cx.pause();
                let max_pause = self.max_pause(&mut state);
                let end = Alarm::set(self.client.connection.clone(), SOCKET, AlarmKind::Silence, max_pause);
                // Resume reading only when the memory of the waiting pushes has fallen by an eighth. Pausing and
                // resuming for each push would cost more than handling the push.
                state.pause = Some(Pause { resume_bytes: excess_bytes / 8 * 7, _end: end });
            }
            Some(pause) if excess_bytes <= pause.resume_bytes => {
                cx.resume();
                state.pause = None;
            }
            _ => {}
        }

        // Free the state if it holds nothing of use. Keep it while an expected heartbeat is overdue: `max_pause` would
        // otherwise conclude that this client sends no heartbeats.
        let is_needed = state.pause.is_some() || is_counted || (state.awaits_heartbeat && self.is_overdue());
        self.rare().backpressure = is_needed.then_some(state);
    }

    /// How long the server may stop reading from now on, without the client giving up the connection. A client sends a
    /// heartbeat after half of the mount's timeout, and gives up if it has no reply when the next heartbeat is due.
    fn max_pause(&self, state: &mut Backpressure) -> Duration {
        let timeout = self.idle_timeout();
        let since = self.client.since_heartbeat();
        // If the heartbeat is overdue although the server has been reading, assume that this client sends no
        // heartbeats.
        state.awaits_heartbeat = !self.is_overdue() || (state.awaits_heartbeat && since < timeout);
        if self.client.transport == Transport::LongPoll || !state.awaits_heartbeat {
            return PAUSE_WITHOUT_HEARTBEATS;
        }
        // The heartbeat is sent at half of the timeout, and needs its reply by the end. Resume halfway between the two.
        (timeout / 4 * 3).saturating_sub(since)
    }

    /// Whether the client's next heartbeat should have come by now. It is due after half of the timeout, and counts as
    /// overdue after two thirds.
    fn is_overdue(&self) -> bool {
        self.client.since_heartbeat() > self.idle_timeout() / 3 * 2
    }

    fn idle_timeout(&self) -> Duration {
        self.client.mounted.options.timeout.unwrap_or(DEFAULT_TIMEOUT)
    }

    /// Ends a pause in reading that has lasted too long, by ending the channel whose waiting pushes take the most
    /// memory. Returns a close code if that channel cannot be ended, because its join has no reply yet.
    pub(super) fn end_pause(&mut self, alarm: &FiredAlarm, cx: &mut transport::Context<'_>) -> Result<(), CloseCode> {
        // The pairs are `(bytes, index)`, so the largest pair belongs to the slot that holds the most memory.
        let fullest =
            self.slots.iter().enumerate().filter_map(|(index, slot)| Some((freeable_bytes(slot)?, index))).max();
        let Some((_, index)) = fullest else { return Ok(()) };
        if !alarm.is_current() || !cx.can_pause() {
            return Ok(());
        }

        self.client.note_limit("pause_timeout", Some(&self.slots[index].topic));
        let SlotStage::Busy(mut busy) = self.slots.take(index) else { return Ok(()) };
        busy.mailbox = Mailbox::default();
        if matches!(busy.activity, TaskActivity::Handling(..) | TaskActivity::Ending(_)) {
            self.interrupt(index, busy, Reason::Other("too many pushes".into()), cx);
        } else {
            self.slots[index].stage = SlotStage::Busy(busy);
            return Err(CloseCode::TRY_AGAIN_LATER);
        }
        if let Some(state) = &mut self.rare().backpressure {
            state.pause = None;
        }
        cx.resume();
        self.apply_backpressure(cx);
        Ok(())
    }
}

/// The memory of the client's messages that `slot` holds. `None` if ending its channel would free nothing: the channel
/// is not busy, or is already ending and has no messages in its mailbox.
fn freeable_bytes(slot: &TopicSlot) -> Option<usize> {
    let SlotStage::Busy(busy) = &slot.stage else { return None };
    let is_ending = matches!(busy.activity, TaskActivity::Ending(_));
    if is_ending && busy.mailbox.bytes() == 0 {
        return None;
    }
    Some(busy.memory_bytes())
}
