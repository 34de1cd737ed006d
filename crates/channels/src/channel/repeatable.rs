//! The record that a channel keeps of its `join`, if its socket can be renewed. With it, [`repeat`](super::repeat) runs
//! `join` again for the new socket. The presences, subscriptions and room membership that both calls ask for continue
//! without a break.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use serde_json::value::RawValue;
use wingbeat_phoenix::{Payload, Topic};
use wingbeat_transport::hooks::{ClientCharge, ServerMemory};

use super::lineage::{JoinStage, Lineage, RoutedInfo};
use super::{Channel, Context};
use crate::info::Info;
use crate::presence::Tracked;

/// The largest join payload that a channel keeps, in bytes. With a larger one, the client has to rejoin at a renewal.
const MAX_PAYLOAD_BYTES: usize = 16 << 10;

/// A channel's membership in a room. The type belongs to the crate of rooms.
type Seat = dyn Any + Send + Sync;

pub(super) struct RepeatableJoin {
    /// `None` if the payload is too large.
    pub(super) payload: Option<Payload>,
    /// Counts this record in the server's memory.
    _charge: ClientCharge,
    pub(super) deaf_to: &'static [&'static str],
    /// Whether a callback has called [`Context::socket`]. If none has, the channel has no permission from the socket.
    pub(super) has_read_socket: AtomicBool,
    /// Whether the running callback is `join`, or handles an info that `join` has sent.
    pub(super) is_join_work: bool,
    /// The lineage of the handle through which the running callback has received its info.
    sender: Option<Arc<Lineage>>,
    pub(super) join_handles: OnceLock<Arc<Lineage>>,
    pub(super) later_handles: OnceLock<Arc<Lineage>>,
    pub(super) effects: Option<Box<JoinEffects>>,
    /// Set while `join` is repeated.
    pub(super) earlier: Option<Box<EarlierJoin>>,
}

/// What a channel has set up besides its own state.
#[derive(Default)]
pub(super) struct JoinEffects {
    /// The keys that `join` has tracked, each with the meta that it gave.
    pub(super) presences: Vec<(String, Payload)>,
    /// Each subscription. One that `join` has not made holds the lineage of its callback.
    pub(super) subscriptions: Vec<(Topic, Option<Arc<Lineage>>)>,
    /// The keys that other callbacks had tracked before the last renewal. The new channel does not know of them.
    pub(super) inherited_keys: Vec<String>,
    /// The membership in a room, and the member's meta.
    pub(super) seat: Option<(Weak<Seat>, Payload)>,
}

/// The effects of the earlier `join` that the repeated one has not taken over yet.
#[derive(Default)]
pub(super) struct EarlierJoin {
    pub(super) presences: Vec<(Tracked, Payload)>,
    pub(super) subscriptions: Vec<Topic>,
    pub(super) seat: Option<(Arc<Seat>, Payload)>,
}

impl RepeatableJoin {
    pub(super) fn new(payload: &Payload, memory: &ServerMemory) -> Self {
        let (payload, charge) = keep(payload, memory);
        Self {
            payload,
            _charge: charge,
            deaf_to: &[],
            has_read_socket: false.into(),
            is_join_work: true,
            sender: None,
            join_handles: OnceLock::new(),
            later_handles: OnceLock::new(),
            effects: None,
            earlier: None,
        }
    }

    pub(super) fn note_socket_read(&self) {
        self.has_read_socket.store(true, Ordering::Relaxed);
    }

    /// Copies the fields of an accepted `reauth` into the payload, so that a repeated `join` gets the newest token.
    pub(super) fn note_credentials(&mut self, credentials: &Payload, memory: &ServerMemory) {
        type Fields<'a> = BTreeMap<String, &'a RawValue>;
        let Some(payload) = &self.payload else { return };
        let (Ok(mut fields), Ok(newer)) = (payload.parse::<Fields<'_>>(), credentials.parse::<Fields<'_>>()) else {
            return;
        };
        fields.extend(newer);
        if let Ok(merged) = Payload::json(&fields) {
            (self.payload, self._charge) = keep(&merged, memory);
        }
    }

    /// The lineage of a handle that the running callback takes.
    pub(super) fn lineage(&self) -> Arc<Lineage> {
        if let Some(sender) = &self.sender {
            return sender.clone();
        }
        if !self.is_join_work {
            return self.later_lineage();
        }
        self.join_handles.get_or_init(|| Arc::new(Lineage::Join(JoinStage::First.into()))).clone()
    }

    /// The lineage of work that a repeated `join` does not do again.
    fn later_lineage(&self) -> Arc<Lineage> {
        if let Some(sender) = &self.sender
            && matches!(**sender, Lineage::Later(_))
        {
            return sender.clone();
        }
        self.later_handles.get_or_init(|| Arc::new(Lineage::Later(OnceLock::new()))).clone()
    }

    /// Call this before `handle_info`. Returns the info as its sender has passed it.
    ///
    /// Returns `None` if the channel must end, because a renewal has overtaken an info of its first `join`. Handling the
    /// info would finish that `join` with the old permissions, and dropping it would lose its pushes.
    pub(super) fn begin_info(&mut self, info: Info) -> Option<Info> {
        let RoutedInfo { info, lineage, is_after_join } = match info.take() {
            Ok(routed) => routed,
            Err(info) => return Some(info),
        };
        if is_after_join && lineage.is_replaced() {
            return None;
        }
        self.sender = Some(lineage);
        self.is_join_work = is_after_join;
        Some(info)
    }

    /// Call this after `handle_info`, and after the steps that `join` has deferred.
    pub(super) fn end_callback(&mut self) {
        self.sender = None;
        if std::mem::take(&mut self.is_join_work)
            && let Some(handles) = self.join_handles.get()
        {
            handles.advance(JoinStage::Joined);
        }
    }

    pub(super) fn note_tracked(&mut self, key: &str, meta: &Payload) {
        let presences = &mut self.effects.get_or_insert_default().presences;
        presences.retain(|(other, _)| other != key);
        presences.reserve_exact(1);
        presences.push((key.to_owned(), meta.clone()));
    }

    pub(super) fn has_earlier_presence(&self, key: &str) -> bool {
        self.earlier.as_ref().is_some_and(|earlier| earlier.presences.iter().any(|(tracked, _)| tracked.key() == key))
    }

    /// Takes over a presence of the earlier `join`. Returns it with the meta that this `join` gave.
    pub(super) fn take_earlier_presence(&mut self, key: &str) -> Option<(Tracked, Payload)> {
        let presences = &mut self.earlier.as_mut()?.presences;
        let index = presences.iter().position(|(tracked, _)| tracked.key() == key)?;
        Some(presences.swap_remove(index))
    }

    /// Takes over a presence that another callback than `join` had tracked before the last renewal. Returns `false` if
    /// there is none with this key.
    pub(super) fn take_inherited_key(&mut self, key: &str) -> bool {
        let Some(effects) = &mut self.effects else { return false };
        effects.inherited_keys.extract_if(.., |other| other == key).next().is_some()
    }

    /// Takes over a subscription that the channel has made with an earlier socket. Returns `false` if there is none to
    /// `topic`.
    pub(super) fn take_earlier_subscription(&mut self, topic: &Topic) -> bool {
        if let Some(earlier) = &mut self.earlier
            && earlier.subscriptions.extract_if(.., |other| other == topic).next().is_some()
        {
            return true;
        }
        let Some(effects) = &mut self.effects else { return false };
        let mut outdated = effects
            .subscriptions
            .extract_if(.., |(other, lineage)| other == topic && lineage.as_deref().is_some_and(Lineage::is_outdated));
        outdated.next().is_some()
    }

    pub(super) fn note_subscribed(&mut self, topic: Topic) {
        let lineage = if self.is_join_work { None } else { Some(self.later_lineage()) };
        self.effects.get_or_insert_default().subscriptions.push((topic, lineage));
    }

    pub(super) fn note_unsubscribed(&mut self, topic: &str) {
        if let Some(effects) = &mut self.effects {
            effects.subscriptions.retain(|(other, _)| other.as_str() != topic);
        }
        if let Some(earlier) = &mut self.earlier {
            earlier.subscriptions.retain(|other| other.as_str() != topic);
        }
    }
}

/// Copies `payload` unless it is too large, and counts it and its record in the server's memory.
fn keep(payload: &Payload, memory: &ServerMemory) -> (Option<Payload>, ClientCharge) {
    let bytes = payload.borrow().len();
    if bytes > MAX_PAYLOAD_BYTES {
        return (None, memory.charge(size_of::<RepeatableJoin>()));
    }
    (Some(payload.clone()), memory.charge(size_of::<RepeatableJoin>() + bytes))
}

pub(super) fn is_same(one: &Payload, other: &Payload) -> bool {
    one.as_json() == other.as_json() && one.as_binary() == other.as_binary()
}

impl<C: Channel> Context<C> {
    #[inline]
    pub(super) fn repeatable(&self) -> Option<&RepeatableJoin> {
        self.rare.as_ref()?.repeatable.as_deref()
    }

    #[inline]
    pub(super) fn repeatable_mut(&mut self) -> Option<&mut RepeatableJoin> {
        self.rare.as_mut()?.repeatable.as_deref_mut()
    }

    /// Whether the running `join` is a repetition for a renewed socket.
    pub(crate) fn is_repeating_join(&self) -> bool {
        self.repeatable().is_some_and(|repeatable| repeatable.earlier.is_some())
    }

    /// Records the membership that `join` has in a room.
    pub(crate) fn note_seat(&mut self, seat: Weak<Seat>, meta: Payload) {
        if let Some(repeatable) = self.repeatable_mut() {
            repeatable.effects.get_or_insert_default().seat = Some((seat, meta));
        }
    }

    /// The membership of the earlier `join`, if it has the same `meta`.
    pub(crate) fn take_earlier_seat(&mut self, meta: &Payload) -> Option<Arc<Seat>> {
        let (seat, earlier_meta) = self.repeatable_mut()?.earlier.as_mut()?.seat.take()?;
        is_same(meta, &earlier_meta).then_some(seat)
    }
}
