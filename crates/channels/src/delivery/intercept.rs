//! Broadcasts that go through `handle_out`. Channels can share the payload that they derive from a broadcast. That
//! payload is encoded once for each serializer and `join_ref`. Clients with the same serializer and `join_ref` share
//! the frame, so the frame must depend on nothing else.

use std::any::{Any, TypeId};
use std::collections::HashMap;
use std::fmt;
use std::hash::Hash;
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use wingbeat_base::error_throttled;
use wingbeat_phoenix::{IntoPayload, Outgoing, Payload, PayloadError, RefBuf};
use wingbeat_transport::EncodedMessage;
use wingbeat_transport::hooks::Shedding;

use super::broadcast::Broadcast;
use super::when_slow::SlowPolicy;
use crate::reason::Reason;
use crate::serializers::{SerializerId, encode};

/// A broadcast that [`handle_out`](crate::Channel::handle_out) can change or drop before it reaches the client.
///
/// ```
/// # use wingbeat_channels::*;
/// # fn example(broadcast: &Intercepted, blocked_users: &[u64]) -> Delivery {
/// #[derive(serde::Deserialize)]
/// struct Said {
///     from: u64,
/// }
///
/// // In `handle_out` of a channel whose `INTERCEPT` is `&["said"]`:
/// match broadcast.payload().parse::<Said>() {
///     Ok(said) if !blocked_users.contains(&said.from) => Delivery::Pass,
///     _ => Delivery::Drop,
/// }
/// # }
/// ```
///
/// This type dereferences to [`Broadcast`]. All channels on one worker share the same `Intercepted`, including the
/// views that [`once`](Self::once) has cached.
pub struct Intercepted {
    broadcast: Broadcast,
    frames: PushFrames,
    /// Caches how the broadcast may be dropped for slow clients. The number is the memory address of the `SlowPolicy`
    /// for which that was computed.
    shedding: OnceLock<(usize, Shedding)>,
    /// The results of [`once`](Self::once). Each type of key has its own map from keys to results.
    views: Mutex<HashMap<TypeId, Box<dyn Any + Send>>>,
}

impl Intercepted {
    pub(super) fn new(broadcast: Broadcast) -> Self {
        Self { broadcast, frames: PushFrames::default(), shedding: OnceLock::new(), views: Mutex::default() }
    }

    #[cfg(test)]
    pub(crate) fn of(payload: Payload) -> Self {
        Self::new(Broadcast::new(Arc::default(), "t".into(), "e", payload, None))
    }

    /// Builds a payload once, and shares it with all channels that pass the same cache `key`.
    ///
    /// ```
    /// # use wingbeat_channels::{Delivery, Intercepted};
    /// # fn example(broadcast: &Intercepted, is_moderator: bool) -> Delivery {
    /// broadcast.once(is_moderator, || serde_json::json!({ "can_delete": is_moderator })).into()
    /// # }
    /// ```
    ///
    /// On each worker, only the first channel to use a key calls `make`. The payload must therefore depend only on the
    /// broadcast and the key.
    pub fn once<K, P>(&self, key: K, make: impl FnOnce() -> P) -> View
    where
        K: Eq + Hash + Send + 'static,
        P: IntoPayload,
    {
        if let Some(view) = self.with_views(|views: &mut HashMap<K, View>| views.get(&key).cloned()) {
            return view;
        }
        // Do not hold the lock: `make` may panic, or call `once` itself.
        let view = View::new(make());
        self.with_views(|views| views.entry(key).or_insert(view).clone())
    }

    fn with_views<K: Send + 'static, R>(&self, use_views: impl FnOnce(&mut HashMap<K, View>) -> R) -> R {
        let mut views = self.views.lock();
        let views = views.entry(TypeId::of::<K>()).or_insert_with(|| Box::new(HashMap::<K, View>::new()));
        match views.downcast_mut() {
            Some(views) => use_views(views),
            None => unreachable!("entries are keyed by their type"),
        }
    }

    /// How the broadcast may be dropped for slow clients under the policy `slow`. Computed once for all channels with
    /// the same policy.
    pub(crate) fn shedding(&self, slow: &Arc<SlowPolicy>) -> Shedding {
        let address = Arc::as_ptr(slow) as usize;
        let (cached_address, cached) = *self.shedding.get_or_init(|| (address, slow.shedding(self)));
        if cached_address == address { cached } else { slow.shedding(self) }
    }

    /// The frame for one client; `None` if the client gets nothing.
    pub(crate) fn frame(
        &self,
        delivery: &Delivery,
        serializer: SerializerId,
        join_ref: &RefBuf,
    ) -> Option<EncodedMessage> {
        let (payload, frames) = match delivery {
            Delivery::Pass => (self.payload(), &self.frames),
            Delivery::Change(view) => (&view.0.payload, &view.0.frames),
            Delivery::Drop | Delivery::Stop(_) => return None,
        };
        frames.once(serializer, join_ref, || {
            let topic = self.topic().as_str();
            let event = self.event();
            let push = Outgoing::Push { join_ref: join_ref.as_ref(), topic, event, payload };
            let encoded = encode(&**self.serializers().get(serializer), &push);
            if let Err(error) = &encoded {
                let error = error.to_string();
                error_throttled!(topic, event, error, "an intercepted broadcast cannot be sent");
            }
            encoded.ok()
        })
    }
}

impl Deref for Intercepted {
    type Target = Broadcast;

    fn deref(&self) -> &Broadcast {
        &self.broadcast
    }
}

impl fmt::Debug for Intercepted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Intercepted").field(&self.broadcast).finish()
    }
}

/// A payload that replaces a broadcast's payload for some clients.
///
/// Cloning is cheap, because clones share the encoded frames.
#[derive(Clone)]
pub struct View(Arc<ViewData>);

struct ViewData {
    payload: Payload,
    /// Why the application's payload could not be serialized. `payload` is then empty, and is never sent.
    error: Option<PayloadError>,
    frames: PushFrames,
}

impl View {
    /// Creates a view for a single client. If several clients receive the same view, [`Intercepted::once`] is cheaper.
    ///
    /// If `payload` can't be serialized, delivering the view logs an error and closes the channel.
    pub fn new(payload: impl IntoPayload) -> Self {
        let (payload, error) = match payload.into_payload() {
            Ok(payload) => (payload, None),
            Err(error) => (Payload::empty(), Some(error)),
        };
        Self(Arc::new(ViewData { payload, error, frames: PushFrames::default() }))
    }

    pub(crate) fn error(&self) -> Option<&PayloadError> {
        self.0.error.as_ref()
    }

    /// Returns the payload.
    pub fn payload(&self) -> &Payload {
        &self.0.payload
    }
}

impl fmt::Debug for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("View")
    }
}

/// What to send to a client when its channel intercepts a broadcast.
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_channels::*;
/// # fn example(role: &str) -> Delivery {
/// // In `handle_out`:
/// match role {
///     "subscriber" => Delivery::Pass,
///     "guest" => Delivery::Change(View::new(json!({ "text": "Subscribe to read this." }))),
///     _ => Delivery::Drop,
/// }
/// # }
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub enum Delivery {
    /// Sends the broadcast unchanged.
    Pass,
    /// Sends nothing.
    Drop,
    /// Sends the same event with a different payload.
    Change(View),
    /// Sends nothing, and closes the channel.
    Stop(Reason),
}

impl From<View> for Delivery {
    fn from(view: View) -> Self {
        Self::Change(view)
    }
}

/// The number of join_refs for which the frames of one payload are kept. Clients choose their join_ref, so there may be
/// many. Frames for further join_refs are not kept.
const MAX_JOIN_REFS: usize = 16;

/// The encoded frames of one payload, by `join_ref`. A push contains the client's `join_ref`, but most clients use the
/// same value, and so share a frame.
#[derive(Default)]
struct PushFrames(Mutex<HashMap<Box<str>, Vec<PushFrame>>>);

/// A serializer and its frame; `None` if the serializer cannot encode the payload.
type PushFrame = (SerializerId, Option<EncodedMessage>);

impl PushFrames {
    fn once(
        &self,
        serializer: SerializerId,
        join_ref: &RefBuf,
        encode: impl FnOnce() -> Option<EncodedMessage>,
    ) -> Option<EncodedMessage> {
        let mut frames = self.0.lock();
        let join_ref = join_ref.as_ref();
        if !frames.contains_key(join_ref.as_json()) {
            if frames.len() >= MAX_JOIN_REFS {
                drop(frames);
                return encode();
            }
            frames.insert(join_ref.as_json().into(), Vec::new());
        }
        let frames = frames.get_mut(join_ref.as_json())?;
        if let Some((_, frame)) = frames.iter().find(|(other, _)| *other == serializer) {
            return frame.clone();
        }
        let frame = encode();
        frames.push((serializer, frame.clone()));
        frame
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::delivery::BroadcastContext;
    use serde_json::json;
    use std::cell::Cell;
    use wingbeat_phoenix::{Serializer, V2Json};

    fn intercepted() -> (Intercepted, SerializerId) {
        let context = Arc::new(BroadcastContext::default());
        let v2 = context.serializers.intern(&(Arc::new(V2Json) as Arc<dyn Serializer>)).unwrap();
        let payload = Payload::json(&json!({ "m": 1 })).unwrap();
        (Intercepted::new(Broadcast::new(context, "room:1".into(), "icpt", payload, None)), v2)
    }

    fn join_ref(json: &str) -> RefBuf {
        let text = format!(r#"[{json},null,"t","e",{{}}]"#);
        V2Json.decode_text(&text, &mut Vec::new()).unwrap().join_ref.to_buf()
    }

    #[test]
    fn ch_a12_equal_results_are_made_once_and_framed_once_per_join_ref() {
        let (intercepted, v2) = intercepted();
        let made = Cell::new(0);
        let view = |mine: bool| -> Delivery {
            let make = || {
                made.set(made.get() + 1);
                json!({ "mine": mine })
            };
            intercepted.once(mine, make).into()
        };
        let frame = |delivery: &Delivery, json| intercepted.frame(delivery, v2, &join_ref(json)).unwrap();
        let first = frame(&view(true), r#""1""#);
        let text = br#"["1",null,"room:1","icpt",{"mine":true}]"#;
        assert_eq!(first.as_frame()[2..], text[..]);
        for _ in 0..100 {
            assert_eq!(frame(&view(true), r#""1""#).as_frame().as_ptr(), first.as_frame().as_ptr());
        }
        assert_eq!(made.get(), 1);
        let other = frame(&view(true), r#""2""#);
        assert_ne!(other.as_frame(), first.as_frame());
        assert_ne!(frame(&view(false), r#""1""#).as_frame(), first.as_frame());
        assert_eq!(made.get(), 2);
        // A key of another type must not collide with the `bool` keys above.
        let _ = intercepted.once(1_u8, || json!({}));
        let passed = frame(&Delivery::Pass, r#""1""#);
        assert_eq!(passed.as_frame()[2..], br#"["1",null,"room:1","icpt",{"m":1}]"#[..]);
        assert_eq!(frame(&Delivery::Pass, r#""1""#).as_frame().as_ptr(), passed.as_frame().as_ptr());
    }

    #[test]
    fn ch_a12_frames_are_kept_for_some_join_refs_only() {
        let (intercepted, v2) = intercepted();
        for n in 0..2 * MAX_JOIN_REFS {
            let frame = intercepted.frame(&Delivery::Pass, v2, &join_ref(&format!(r#""{n}""#))).unwrap();
            let expected = format!(r#"["{n}",null,"room:1","icpt",{{"m":1}}]"#);
            assert_eq!(frame.as_frame()[2..], *expected.as_bytes());
        }
        assert_eq!(intercepted.frames.0.lock().len(), MAX_JOIN_REFS);
    }

    #[test]
    fn ch_a13_what_is_dropped_has_no_frame() {
        let (intercepted, v2) = intercepted();
        for delivery in [Delivery::Drop, Delivery::Stop(Reason::Normal)] {
            assert!(intercepted.frame(&delivery, v2, &join_ref("null")).is_none(), "{delivery:?}");
        }
    }

    #[test]
    fn a_view_may_be_made_of_another() {
        let (intercepted, _) = intercepted();
        let view =
            intercepted.once("outer", || intercepted.once("inner", || json!({ "deep": true })).payload().clone());
        assert_eq!(view.payload().as_json(), Some(r#"{"deep":true}"#));
    }
}
