//! Slows down a client that pushes faster than its channels work. The server refuses no push for that reason, because
//! later pushes may depend on the refused one.
//!
//! Pushes first wait in memory, so that heartbeats and other topics are still served. When the client has used up its
//! own limit or its share of the server's input budget, the server stops reading, and TCP stops the client. The
//! client's next heartbeat then waits behind its pushes. Before the client would give up on that heartbeat, the server
//! ends the channel whose pushes take the most memory, and resumes reading.
//!
//! The *input budget* is the server's limit on the memory of all messages that it has received and not yet handled. A
//! `InputCharge` counts some bytes in that budget until it is dropped.

use std::time::Duration;

use wingbeat_transport as transport;
use wingbeat_transport::hooks::InputCharge;
use wingbeat_websocket::CloseCode;

use super::mailbox::Mailbox;
use super::open_socket::OpenSocket;
use super::slots::{SlotStage, TaskActivity, TopicSlot, WaitingPushes};
use crate::channel::{Alarm, FiredAlarm, LastWork};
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
    charge: Option<InputCharge>,
    pause: Option<Pause>,
    /// Whether the client is expected to send a heartbeat, which may be among the input that the server has not read.
    awaits_heartbeat: bool,
}

impl Backpressure {
    /// Whether the waiting pushes take more than the client's share of the input budget.
    #[inline]
    fn is_above_share(&self) -> bool {
        self.charge.as_ref().is_some_and(InputCharge::is_above_share)
    }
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
    pub(super) fn charge_for_task(&mut self, bytes: usize, cx: &mut transport::Context<'_>) -> LastWork {
        if bytes <= SMALL_BYTES {
            return LastWork { bytes, ..LastWork::default() };
        }
        let client_charge = self.rare.as_mut().and_then(|rare| rare.backpressure.as_mut()?.charge.as_mut());
        let mut charge = match client_charge {
            Some(client_charge) => client_charge.split_off(bytes),
            None => cx.charge_input(),
        };
        charge.set(bytes);
        LastWork { bytes, charge: Some(charge), ..LastWork::default() }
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
        let waiting = self.slots.waiting_pushes();
        let is_counted = waiting.memory_bytes > InputCharge::UNCOUNTED_BYTES;
        let has_work = is_counted || self.has_backpressure();
        if !has_work || self.ignores_messages(cx) {
            return;
        }

        let mut state = self.rare().backpressure.take().unwrap_or_default();
        if is_counted {
            let charge = state.charge.get_or_insert_with(|| cx.charge_input());
            charge.set(waiting.memory_bytes - waiting.handed_over_bytes);
        } else {
            state.charge = None;
        }

        let excess_bytes = self.excess_bytes(&waiting);
        if let Some(pause) = &state.pause {
            if excess_bytes <= pause.resume_bytes {
                cx.resume();
                state.pause = None;
            }
        } else if excess_bytes > MAX_CLIENT_BYTES || (excess_bytes > 0 && state.is_above_share()) {
            self.begin_pause(&mut state, excess_bytes, cx);
        }

        // Free the state if it holds nothing of use. Keep it while an expected heartbeat is overdue: `begin_pause`
        // would otherwise conclude that this client sends no heartbeats.
        let is_needed = state.pause.is_some() || is_counted || (state.awaits_heartbeat && self.is_overdue());
        self.rare().backpressure = is_needed.then_some(state);
    }

    /// The part of the waiting pushes' memory that can cause a pause.
    #[inline]
    fn excess_bytes(&self, waiting: &WaitingPushes) -> usize {
        // A single waiting push never causes a pause: its callback may take any time, but a pause has a time limit.
        if waiting.count <= 1 {
            return 0;
        }
        match self.client.mounted.options.max_waiting_bytes {
            // The application has set no limit.
            usize::MAX => waiting.memory_bytes,
            // Only memory beyond the application's limit counts. The memory can exceed that limit, because the limit
            // does not count the overhead of each push.
            max_waiting_bytes => waiting.memory_bytes.saturating_sub(max_waiting_bytes),
        }
    }

    /// Stops reading from the client, and sets the alarm for the time limit of the pause.
    #[inline]
    fn begin_pause(&self, state: &mut Backpressure, excess_bytes: usize, cx: &mut transport::Context<'_>) {
        self.client.note_limit("waiting_pushes", None);
        cx.pause();

        // An overdue heartbeat is still expected only if it was before, because an earlier pause may have held it up.
        // Otherwise, and after the whole timeout, assume that this client sends no heartbeats.
        let since_heartbeat = self.client.since_heartbeat();
        state.awaits_heartbeat =
            if self.is_overdue() { state.awaits_heartbeat && since_heartbeat < self.idle_timeout() } else { true };

        let max_pause = self.max_pause(state, since_heartbeat);
        let end = Alarm::silence(self.client.connection.clone(), SOCKET, max_pause);
        // Resume reading only when the memory of the waiting pushes has fallen by an eighth. Pausing and resuming for
        // each push would cost more than handling the push.
        state.pause = Some(Pause { resume_bytes: excess_bytes / 8 * 7, _end: end });
    }

    /// How long the server may stop reading from now on, without the client giving up the connection. A client sends a
    /// heartbeat after half of the mount's timeout, and gives up if it has no reply when the next heartbeat is due.
    fn max_pause(&self, state: &Backpressure, since_heartbeat: Duration) -> Duration {
        if self.client.transport == Transport::LongPoll || !state.awaits_heartbeat {
            return PAUSE_WITHOUT_HEARTBEATS;
        }
        // The heartbeat is sent at half of the timeout, and needs its reply by the end. Resume halfway between the two.
        (self.idle_timeout() / 4 * 3).saturating_sub(since_heartbeat)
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
        let Some(index) = self.fullest_slot() else { return Ok(()) };
        if !alarm.is_current() || !cx.can_pause() {
            return Ok(());
        }

        self.client.note_limit("pause_timeout", Some(&self.slots[index].topic));
        let SlotStage::Busy(mut busy) = self.slots.take(index) else { return Ok(()) };
        busy.mailbox = Mailbox::default();
        let is_join_answered = matches!(busy.activity, TaskActivity::Handling(..) | TaskActivity::Ending(_));
        if !is_join_answered {
            self.slots[index].stage = SlotStage::Busy(busy);
            return Err(CloseCode::TRY_AGAIN_LATER);
        }
        self.interrupt(index, busy, Reason::Other("too many pushes".into()), cx);

        if let Some(state) = &mut self.rare().backpressure {
            state.pause = None;
        }
        cx.resume();
        self.apply_backpressure(cx);
        Ok(())
    }

    /// The index of the slot whose channel would free the most memory by ending.
    #[inline]
    fn fullest_slot(&self) -> Option<usize> {
        let candidates = self.slots.iter().enumerate().filter_map(|(index, slot)| Some((index, freeable_bytes(slot)?)));
        candidates.max_by_key(|&(_, bytes)| bytes).map(|(index, _)| index)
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
