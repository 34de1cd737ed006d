//! Logouts and kicks, which are both called *removals*.
//!
//! Applications, other nodes and the shared log express a removal as a broadcast to the topic whose name is the
//! sockets' id. [`Removal::of`] recognizes such a message once, where it enters the node. From there on, a removal has
//! its own functions, and the code for broadcasts does not look for one.

use wingbeat_phoenix::{Payload, Topic, events};

use super::scope::{Scope, SessionId};

/// A logout or a kick of the sockets with one id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Removal {
    pub(crate) id: Topic,
    /// A topic makes the removal a kick. The other scopes make it a logout.
    pub(crate) scope: Scope,
    pub(crate) cause: RemovalCause,
}

#[derive(serde::Deserialize)]
struct KickPayload {
    topic: String,
}

/// A node that knows no sessions ignores this field, and so logs out all sessions of the user.
#[derive(serde::Deserialize)]
struct SessionLogoutPayload {
    revoked_session: String,
}

impl Removal {
    pub(crate) fn logout(id: Topic) -> Self {
        Self { id, scope: Scope::Everywhere, cause: RemovalCause::Request }
    }

    /// Classifies a message to the topic `id`. Returns `None` for an ordinary broadcast. Call this only where a
    /// message enters the node, and pass the result on.
    #[inline]
    pub(crate) fn of(id: &Topic, event: &str, payload: &Payload) -> Option<Self> {
        match event {
            events::DISCONNECT => Some(Self::parse_logout(id, payload)),
            events::KICK => Self::parse_kick(id, payload),
            _ => None,
        }
    }

    #[cold]
    fn parse_logout(id: &Topic, payload: &Payload) -> Self {
        let named = payload.parse::<SessionLogoutPayload>().ok();
        let session = named.and_then(|named| SessionId::from_text(&named.revoked_session));
        let scope = session.map_or(Scope::Everywhere, Scope::Session);
        Self { id: id.clone(), scope, cause: RemovalCause::of(payload) }
    }

    #[cold]
    fn parse_kick(id: &Topic, payload: &Payload) -> Option<Self> {
        let KickPayload { topic } = payload.parse().ok()?;
        Some(Self { id: id.clone(), scope: Scope::Topic(topic.into()), cause: RemovalCause::of(payload) })
    }

    /// The event of the broadcast that carries this removal.
    pub(crate) fn event(&self) -> &'static str {
        if self.scope.topic().is_some() { events::KICK } else { events::DISCONNECT }
    }

    /// The payload of the broadcast that carries this removal.
    pub(crate) fn payload(&self) -> Payload {
        let mut payload = serde_json::json!({});
        if self.cause == RemovalCause::Revocation {
            payload["revoked"] = true.into();
        }
        match &self.scope {
            Scope::Everywhere => {}
            Scope::Session(session) => payload["revoked_session"] = session.to_text().into(),
            Scope::Topic(topic) => payload["topic"] = topic.as_str().into(),
        }
        Payload::json(&payload).expect("a string and a boolean")
    }
}

/// Why a removal was sent. A client that a revocation removes from a topic is told so, because it may return.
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
