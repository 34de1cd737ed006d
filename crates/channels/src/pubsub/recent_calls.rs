//! Recognizes the retry of a call by its `Idempotency-Key`.
//!
//! A node remembers the keys of the calls that it has received. Other nodes do not know these keys, but they compute
//! the same id for the call. The broker appends each id to the shared log only once, and each node delivers a bundle
//! with an id only once. The same id also makes it safe to retry a call whose outcome is unknown.
//!
//! A node without a broker passes its keys to the next server, in the state file.

use std::cmp::Reverse;
use std::fmt;
use std::time::{Duration, Instant};

use bytes::{Buf as _, BufMut as _};

use super::{BatchAttempt, BatchError};
use crate::cluster::ConfirmReceiver;
use crate::cluster::recent::{KNOWN_FOR, RecentHashes, held_at_rate};

/// The most idempotency keys that are remembered; they take about 50 MiB. That is enough for the API's default rate
/// limit, with its burst. At the limit, the node rejects new keys, because forgetting a key early would make a retry
/// unsafe.
pub(crate) const MAX_KEYS: usize = held_at_rate(11_000);

/// The size of a call in a state file: its key (u64), its id (u64) and its age in milliseconds (u32), all big-endian.
const SAVED_CALL_BYTES: usize = 20;

/// A call with an `Idempotency-Key`. Nodes of all releases must compute the same `id` for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KeyedCall {
    /// A hash of the key.
    pub(crate) key: u64,
    /// A hash of the key and the messages. With a hash of the key alone, the broker and the other nodes would drop
    /// different messages that reuse the key, although the call has succeeded.
    pub(crate) id: u64,
}

/// The keys of this node's recent calls.
#[derive(Default)]
pub(crate) struct RecentCalls {
    calls: RecentHashes<RememberedCall>,
}

#[derive(Clone, Copy)]
struct RememberedCall {
    /// Unlike a `u64`, bytes need no padding.
    id: [u8; 8],
    /// Whether the messages are known to be sent. If the broker must confirm them, this is `false` until a request has
    /// seen that confirmation.
    is_sent: bool,
}

/// Why the messages of a [`KeyedCall`] are not sent.
#[derive(Debug)]
pub(crate) enum KeyedCallError {
    /// An earlier call with this key had other messages.
    KeyReused,
    TooManyKeys {
        retry_after: Duration,
    },
    FirstAttempt(BatchError),
    /// The messages of the first attempt may still be sent.
    Retry(BatchError),
}

impl RecentCalls {
    /// Calls `send`, unless an earlier call with the same key is known to have sent the messages. If `send` fails, it
    /// has sent nothing, so a new key is not remembered.
    pub(crate) fn begin(
        &mut self,
        KeyedCall { key, id }: KeyedCall,
        now: Instant,
        send: impl FnOnce(BatchAttempt) -> Result<Option<ConfirmReceiver>, BatchError>,
    ) -> Result<Option<ConfirmReceiver>, KeyedCallError> {
        match self.calls.find(key, now).copied() {
            Some(begun) if begun.id != id.to_ne_bytes() => Err(KeyedCallError::KeyReused),
            Some(begun) if begun.is_sent => Ok(None),
            Some(_) => send(BatchAttempt { id: Some(id), is_retry: true }).map_err(KeyedCallError::Retry),
            None if self.calls.len() >= MAX_KEYS => {
                Err(KeyedCallError::TooManyKeys { retry_after: self.calls.next_release().unwrap_or(now) - now })
            }
            None => {
                let confirmed =
                    send(BatchAttempt { id: Some(id), is_retry: false }).map_err(KeyedCallError::FirstAttempt)?;
                self.calls.insert(key, RememberedCall { id: id.to_ne_bytes(), is_sent: confirmed.is_none() }, now);
                Ok(confirmed)
            }
        }
    }

    /// Records that the broker has confirmed the messages of `call`. A retry then succeeds without contacting the
    /// broker.
    pub(crate) fn handle_confirmed(&mut self, call: KeyedCall) {
        if let Some(begun) = self.calls.find(call.key, Instant::now())
            && begun.id == call.id.to_ne_bytes()
        {
            begun.is_sent = true;
        }
    }

    /// Encodes the calls of a node without a broker, oldest first.
    pub(crate) fn save(&self, now: Instant) -> Vec<u8> {
        let calls = self.calls.iter().map(|(key, call, at)| (now.saturating_duration_since(at), key, call.id));
        let mut calls = Vec::from_iter(calls.filter(|(age, ..)| *age < KNOWN_FOR));
        calls.sort_unstable_by_key(|(age, ..)| Reverse(*age));
        let mut output = Vec::with_capacity(calls.len() * SAVED_CALL_BYTES);
        for (age, key, id) in calls {
            output.put_u64(key);
            output.put_u64(u64::from_ne_bytes(id));
            output.put_u32(age.as_millis() as u32);
        }
        output
    }

    /// Reads what [`save`](Self::save) has returned `downtime` ago.
    pub(crate) fn load(mut saved: &[u8], downtime: Duration, now: Instant) -> Self {
        let mut recent = Self::default();
        while saved.len() >= SAVED_CALL_BYTES {
            let key = saved.get_u64();
            let id = saved.get_u64().to_ne_bytes();
            let age = downtime + Duration::from_millis(saved.get_u32().into());
            if age < KNOWN_FOR {
                recent.calls.insert(key, RememberedCall { id, is_sent: true }, now.checked_sub(age).unwrap_or(now));
            }
        }
        recent
    }
}

impl fmt::Debug for RecentCalls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RecentCalls").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use wingbeat_base::SeededRandom;

    use super::*;

    /// Begins a call with the idempotency key `key`. Returns whether its messages are sent, or `None` if there are too many
    /// keys.
    fn sends(recent: &mut RecentCalls, key: u64, now: Instant) -> Option<bool> {
        let mut is_sent = false;
        let begun = recent.begin(KeyedCall { key, id: 1 }, now, |_| {
            is_sent = true;
            Ok(None)
        });
        assert!(matches!(begun, Ok(_) | Err(KeyedCallError::TooManyKeys { .. })));
        begun.ok().map(|_| is_sent)
    }

    #[test]
    fn a_key_is_known_for_two_minutes_even_if_there_are_too_many() {
        let (mut recent, start) = (RecentCalls::default(), Instant::now());
        assert_eq!(sends(&mut recent, 1, start), Some(true));
        let mut random = SeededRandom::new(1);
        for _ in 1..MAX_KEYS {
            recent.calls.insert(random.next_u64(), RememberedCall { id: [0; 8], is_sent: true }, start);
        }
        let late = start + KNOWN_FOR - Duration::from_millis(1);
        assert_eq!([2, 1].map(|key| sends(&mut recent, key, late)), [None, Some(false)]);
        let freed_at = recent.calls.next_release().unwrap();
        assert_eq!([2, 1].map(|key| sends(&mut recent, key, freed_at)), [Some(true); 2]);
    }

    #[test]
    fn a_restart_does_not_change_when_a_key_expires() {
        let (mut recent, start) = (RecentCalls::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        for second in 0..100 {
            assert_eq!(sends(&mut recent, second, at(second)), Some(true));
        }
        let mut loaded = RecentCalls::load(&recent.save(at(100)), Duration::from_secs(30), at(130));
        for key in 0..100 {
            assert_eq!(sends(&mut loaded, key, at(170)), Some(key <= 50), "{key}");
        }
    }
}
