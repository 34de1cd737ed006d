//! When the rooms of one pattern tick, are saved and are dropped, and their limits.

use std::time::Duration;

/// The upper bound of all durations in the options, so that adding one to an `Instant` cannot overflow.
pub(crate) const FOREVER: Duration = Duration::from_hours(30 * 365 * 24);

/// Options for all rooms that match one pattern.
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
    /// Returns the default options.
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

    /// Sets the interval between calls to [`Room::handle_tick`](crate::Room::handle_tick). Default: no ticks. The
    /// minimum is 1 ms.
    pub fn with_tick(self, interval: Duration) -> Self {
        Self { tick: Some(interval.clamp(Duration::from_millis(1), FOREVER)), ..self }
    }

    /// Makes the room reply immediately, and save once `delay` has passed since its first unsaved change. If the node
    /// is killed or the room panics, any unsaved changes are lost, even if a reply has confirmed them.
    ///
    /// With [`with_save_before_reply(true)`](Self::with_save_before_reply), replies still wait, and `delay` applies
    /// only to changes that no reply waits for. By default, those are saved after 1 s.
    pub fn with_save_after(self, delay: Duration) -> Self {
        Self { save_after: delay.min(FOREVER), saves_before_reply: self.saves_before_reply.or(Some(false)), ..self }
    }

    /// Sets whether replies to calls and joins wait until all earlier changes are saved. Default: `true`, unless you
    /// call [`with_save_after`](Self::with_save_after).
    ///
    /// Even a call that changes nothing waits, because its reply may reveal an earlier change. Broadcasts and pushes
    /// never wait. A call that returns `Outcome::NoReply` neither waits nor makes the room save sooner. If the room
    /// doesn't implement [`save`](crate::Room::save), nothing waits.
    ///
    /// All waiting replies share one save. If that save fails, their callers get the `not saved` error, and so do later
    /// callers until a save succeeds. The room still keeps the changes that these calls made.
    pub fn with_save_before_reply(self, saves_before_reply: bool) -> Self {
        Self { saves_before_reply: Some(saves_before_reply), ..self }
    }

    /// Sets how long a room with no members, tasks or timer stays in memory after its last call. Default: 30 s.
    pub fn with_unload_after(self, delay: Duration) -> Self {
        Self { unload_after: delay.min(FOREVER), ..self }
    }

    /// Sets how long a join or a call waits for the room. Default: 5 s, which is half the timeout of Phoenix clients.
    ///
    /// Each member has only one call in the room's queue at a time, so a push's timeout doesn't start until the
    /// previous push has been handled.
    ///
    /// The server cancels a callback after 30 s, because one that hangs would block its room forever. To give the
    /// `handle_*` callbacks more time, set this timeout to more than 30 s. During a shutdown, the server needs to leave
    /// time to save the room, so it cancels a `handle_*` callback as soon as it exceeds this timeout.
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout: timeout.min(FOREVER), ..self }
    }

    /// Sets how many rooms that match this pattern each node keeps in memory. Default: 250,000.
    ///
    /// At the limit, the node unloads rooms that have no members or tasks early. If there are none, joins and calls
    /// that would load another room are rejected with `too many rooms`.
    pub fn with_max_rooms(self, max_rooms: usize) -> Self {
        Self { max_rooms, ..self }
    }

    /// Sets how many joins and calls can be queued for one room. Default: 20,000. The minimum is 1.
    ///
    /// When the queue is full, the server rejects new ones with `room busy`. By default, a member whose call is
    /// rejected also has to rejoin. If you set this limit explicitly, the member stays in the room, and its later calls
    /// run without the rejected one.
    ///
    /// Queued joins and calls from other nodes are also limited to 32 MiB, or less if the node is low on memory.
    pub fn with_max_waiting_calls(self, max_calls: usize) -> Self {
        Self { max_waiting_calls: max_calls.max(1), has_own_call_limit: true, ..self }
    }

    /// Sets the maximum size of a serialized snapshot, in bytes. Default: 4 MiB.
    ///
    /// Above the limit, the server rejects the join with `snapshot too large` and logs an error.
    pub fn with_max_snapshot_bytes(self, max_bytes: usize) -> Self {
        Self { max_snapshot_bytes: max_bytes, ..self }
    }
}

impl Default for RoomOptions {
    fn default() -> Self {
        Self::new()
    }
}
