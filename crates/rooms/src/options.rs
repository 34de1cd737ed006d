//! When the rooms of one pattern tick, are saved and are dropped, and their limits.

use std::time::Duration;

/// The upper bound of all durations in the options, so that adding one to an `Instant` cannot overflow.
pub(crate) const FOREVER: Duration = Duration::from_secs(30 * 365 * 24 * 3600);

/// The options of the rooms that match one pattern.
///
/// ```
/// use std::time::Duration;
/// use wingbeat_rooms::RoomOptions;
///
/// let ledger = RoomOptions::new();
/// let game = RoomOptions::new().with_tick(Duration::from_millis(50)).with_save_after(Duration::from_secs(30));
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct RoomOptions {
    pub(crate) tick: Option<Duration>,
    pub(crate) save_after: Duration,
    /// `None` unless the application has chosen, directly or by setting `save_after`.
    pub(crate) saves_before_reply: Option<bool>,
    pub(crate) unload_after: Duration,
    pub(crate) timeout: Duration,
    pub(crate) max_rooms: usize,
    pub(crate) max_waiting_calls: usize,
    /// Whether the application has set `max_waiting_calls`. It then expects refusals, so a member stays in the room
    /// after a refused call.
    pub(crate) has_own_call_limit: bool,
    pub(crate) max_snapshot_bytes: usize,
}

impl RoomOptions {
    /// The default options.
    pub fn new() -> Self {
        Self {
            tick: None,
            save_after: Duration::from_secs(1),
            saves_before_reply: None,
            unload_after: Duration::from_secs(30),
            timeout: Duration::from_secs(5),
            max_rooms: 250_000,
            max_waiting_calls: 20_000,
            has_own_call_limit: false,
            max_snapshot_bytes: 4 << 20,
        }
    }

    /// Sets the interval of [`Room::handle_tick`](crate::Room::handle_tick), at least 1 ms. Default: no ticks.
    pub fn with_tick(self, interval: Duration) -> Self {
        Self { tick: Some(interval.clamp(Duration::from_millis(1), FOREVER)), ..self }
    }

    /// Makes the room reply at once, and save `delay` after its first unsaved change. If a node is killed or a room
    /// panics, the changes of this time are lost, even those that were confirmed.
    ///
    /// With [`with_save_before_reply(true)`](Self::with_save_before_reply), replies still wait, and `delay` applies
    /// only to changes that no reply waits for. By default, those are saved after 1 s.
    pub fn with_save_after(self, delay: Duration) -> Self {
        Self { save_after: delay.min(FOREVER), saves_before_reply: self.saves_before_reply.or(Some(false)), ..self }
    }

    /// Sets whether the reply to a call or a join waits until all changes so far are saved. This also holds for a call
    /// that changes nothing, because its reply may report an earlier change. Default: yes, unless you call
    /// [`with_save_after`](Self::with_save_after).
    ///
    /// Broadcasts and pushes never wait. A call that returns `Outcome::NoReply` neither waits nor makes the room save
    /// sooner. Nothing waits in a room that does not implement [`save`](crate::Room::save).
    ///
    /// All waiting replies share one save. If that save fails, their callers get the error `not saved`, and so do later
    /// ones until a save succeeds. The room still keeps the changes of all these calls.
    pub fn with_save_before_reply(self, saves_before_reply: bool) -> Self {
        Self { saves_before_reply: Some(saves_before_reply), ..self }
    }

    /// Sets how long a room without members, tasks and timer stays in memory after its last call. Default: 30 s.
    pub fn with_unload_after(self, delay: Duration) -> Self {
        Self { unload_after: delay.min(FOREVER), ..self }
    }

    /// Sets how long a join or a call waits for the room. Default: 5 s, half the timeout of Phoenix clients. A
    /// member has one call at a time in the room's queue, so the timeout of a push begins only after the push before it.
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout: timeout.min(FOREVER), ..self }
    }

    /// Sets how many rooms of this pattern one node may have in memory. Default: 250,000. At this limit, the node
    /// unloads the rooms without members and tasks early. If there are none, joins and calls that need another room are
    /// refused with `too many rooms`.
    pub fn with_max_rooms(self, max_rooms: usize) -> Self {
        Self { max_rooms, ..self }
    }

    /// Sets how many joins and calls may wait for one room, at least 1. Default: 20,000. The server refuses further
    /// ones with `room busy`.
    ///
    /// By default, a member whose call is refused must also join again. If you set a limit here, the member stays in
    /// the room, and its later calls run without the refused one.
    ///
    /// The waiting joins and calls from other nodes may also take at most 32 MiB, or less if the node is short of
    /// memory.
    pub fn with_max_waiting_calls(self, max_calls: usize) -> Self {
        Self { max_waiting_calls: max_calls.max(1), has_own_call_limit: true, ..self }
    }

    /// Sets the size of the largest snapshot, as it is sent. Default: 4 MiB. A join that would get a larger one is
    /// refused with `snapshot too large`, and the server logs an error.
    pub fn with_max_snapshot_bytes(self, max_bytes: usize) -> Self {
        Self { max_snapshot_bytes: max_bytes, ..self }
    }
}

impl Default for RoomOptions {
    fn default() -> Self {
        Self::new()
    }
}
