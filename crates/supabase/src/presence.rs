//! How clients appear in a channel's presence: the events `track` and `untrack`, their limits, and the presence key.

use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use wingbeat_base::random_bytes;
use wingbeat_channels::presence::{Presence, PresenceOptions, TrackError};
use wingbeat_channels::{Context, Outcome, Payload, Reply};

use crate::channel::{RealtimeChannel, TOO_MANY_EVENTS, shut_down};
use crate::join::RealtimeJoin;
use crate::limits::Limits;
use crate::policy::Grants;

/// The bytes that a presence's meta may have for `phx_ref` and `phx_ref_prev`, in addition to the client's data.
const REF_BYTES: usize = 128;

/// The presence options of all channels.
pub(crate) fn options(limits: &Limits) -> impl Presence + use<> {
    PresenceOptions::new()
        .with_max_bytes(limits.max_presence_bytes + REF_BYTES, limits.max_presence_key_bytes)
        .with_max_keys_per_channel(1)
}

/// One client's presence in one channel.
#[derive(Debug)]
pub(crate) struct ClientPresence {
    /// The presence key; `None` until the server generates one.
    key: Option<Box<str>>,
    /// The hash of the tracked data; `None` if nothing is tracked.
    tracked: Option<u64>,
    shows_state: bool,
}

impl ClientPresence {
    pub(crate) fn new(join: &RealtimeJoin, grants: Grants) -> Self {
        let key = join.presence_key.as_deref().map(Into::into);
        let shows_state = join.presence && grants.presence_read;
        Self { key, tracked: None, shows_state }
    }

    /// Whether the client receives presence events.
    pub(crate) fn shows_state(&self) -> bool {
        self.shows_state
    }

    /// Sends the client the list of everybody who is present, if it receives presence events.
    pub(crate) async fn show_state<A: Send + Sync + 'static>(&self, cx: &mut Context<RealtimeChannel<A>>) {
        if self.shows_state {
            cx.push_presences().await;
        }
    }

    /// Handles the events `track` and `untrack`. Always replies, unless the channel ends.
    pub(crate) fn handle<A: Send + Sync + 'static>(
        &mut self,
        payload: &Payload,
        grants: Grants,
        cx: &mut Context<RealtimeChannel<A>>,
    ) -> Outcome {
        if !cx.socket().may_send() {
            return shut_down(cx, TOO_MANY_EVENTS);
        }
        if !cx.socket().may_track(cx.topic()) {
            return shut_down(cx, "Client presence rate limit exceeded");
        }
        #[derive(Default, Deserialize)]
        struct PresenceEvent<'a> {
            #[serde(default)]
            event: Value,
            #[serde(borrow, default)]
            payload: Option<&'a RawValue>,
        }
        let PresenceEvent { event, payload } = payload.parse().unwrap_or_default();
        match event.as_str().unwrap_or_default().to_ascii_lowercase().as_str() {
            "track" if !grants.presence_write => refused("unauthorized"),
            "track" => self.track(payload.map_or("{}", RawValue::get), cx),
            "untrack" => {
                self.untrack(cx);
                Reply::status("ok").into()
            }
            _ => refused("expected the event track or untrack"),
        }
    }

    /// Removes the client from the channel's presence.
    pub(crate) fn untrack<A: Send + Sync + 'static>(&mut self, cx: &mut Context<RealtimeChannel<A>>) {
        let was_tracked = self.tracked.take().is_some();
        if was_tracked && let Some(key) = &self.key {
            cx.untrack(key);
        }
    }

    /// Tracks the client's data, or updates it. Does nothing if the data is unchanged, so that repeated calls cause no
    /// traffic.
    fn track<A: Send + Sync + 'static>(&mut self, json: &str, cx: &mut Context<RealtimeChannel<A>>) -> Outcome {
        if !json.starts_with('{') {
            return refused("Presence track payload must be a map");
        }
        if json.len() > cx.socket().dialect.limits.max_presence_bytes {
            return shut_down(cx, "Track message size exceeded");
        }
        let Ok(meta) = RawValue::from_string(json.to_owned()) else { return refused("invalid_payload") };
        let hash = cx.socket().dialect.hash(json);
        let key = &*self.key.get_or_insert_with(unique_key);
        let tracked = match self.tracked {
            Some(same) if same == hash => Ok(None),
            Some(_) => cx.update(key, meta).map(Some),
            None => cx.track(key, meta).map(Some),
        };
        match tracked {
            Ok(_) => {
                self.tracked = Some(hash);
                Reply::status("ok").into()
            }
            Err(error) => self.refuse(&error, cx.socket_id()),
        }
    }

    fn refuse(&self, error: &TrackError, socket_id: Option<&str>) -> Outcome {
        tracing::debug!(error = error.to_string(), socket_id, "a presence is not tracked");
        refused(&error.to_string())
    }
}

fn refused(reason: &str) -> Outcome {
    Outcome::error(json!({ "reason": reason }))
}

/// Generates a random key for a client without one.
fn unique_key() -> Box<str> {
    format!("{:032x}", u128::from_be_bytes(random_bytes())).into()
}
