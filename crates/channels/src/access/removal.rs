//! Logouts and kicks, which are both called *removals*.
//!
//! Applications, other nodes and the shared log express a removal as a broadcast to the topic whose name is the
//! sockets' id. [`Removal::of`] recognizes such a message once, where it enters the node. From there on, a removal has
//! its own functions, and the code for broadcasts does not look for one.

use wingbeat_phoenix::{Payload, Topic, events};

/// A logout or a kick of all sockets with one id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Removal {
    pub(crate) id: Topic,
    /// The topic of a kick; `None` for a logout.
    pub(crate) topic: Option<Topic>,
}

#[derive(serde::Deserialize)]
struct KickPayload {
    topic: String,
}

impl Removal {
    /// Classifies a message to the topic `id`. Returns `None` for an ordinary broadcast. Call this only where a
    /// message enters the node, and pass the result on.
    #[inline]
    pub(crate) fn of(id: &Topic, event: &str, payload: &Payload) -> Option<Self> {
        match event {
            events::DISCONNECT => Some(Self { id: id.clone(), topic: None }),
            events::KICK => Self::parse_kick(id, payload),
            _ => None,
        }
    }

    #[cold]
    fn parse_kick(id: &Topic, payload: &Payload) -> Option<Self> {
        let KickPayload { topic } = payload.parse().ok()?;
        Some(Self { id: id.clone(), topic: Some(topic.into()) })
    }

    /// The event of the broadcast that carries this removal.
    pub(crate) fn event(&self) -> &'static str {
        if self.topic.is_some() { events::KICK } else { events::DISCONNECT }
    }

    /// The payload of the broadcast that carries this removal.
    pub(crate) fn payload(&self) -> Payload {
        let Some(topic) = &self.topic else { return Payload::empty() };
        Payload::json(&serde_json::json!({ "topic": topic.as_str() })).expect("a string")
    }

    /// As [`payload`](Self::payload), for the removal that follows a revocation.
    pub(crate) fn payload_of_revocation(&self) -> Payload {
        let mut payload = serde_json::json!({ "revoked": true });
        if let Some(topic) = &self.topic {
            payload["topic"] = topic.as_str().into();
        }
        Payload::json(&payload).expect("a string and a boolean")
    }
}

/// Why a removal was sent. Only the log tells the causes apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RemovalCause {
    /// The application has asked for a logout or a kick.
    Request,
    /// The payload of the removal has `"revoked": true`.
    Revocation,
}

impl RemovalCause {
    pub(crate) fn of(payload: &Payload) -> Self {
        #[derive(serde::Deserialize)]
        struct WithCause {
            revoked: bool,
        }
        if matches!(payload.parse(), Ok(WithCause { revoked: true })) { Self::Revocation } else { Self::Request }
    }
}
