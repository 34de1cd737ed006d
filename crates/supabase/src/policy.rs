//! Access control: the application decides who may connect and what each client may do. Without a policy, private
//! channels are closed.

use std::future::{Future, ready};
use std::pin::Pin;

use http::StatusCode;

use crate::claims::Claims;

/// What a client may do in a private channel.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Grants {
    /// The client receives broadcasts.
    pub(crate) broadcast_read: bool,
    /// The client may send broadcasts, through the channel or HTTP.
    pub(crate) broadcast_write: bool,
    /// The client receives presence events.
    pub(crate) presence_read: bool,
    /// The client may appear in the presence.
    pub(crate) presence_write: bool,
}

impl Grants {
    /// No access: the join is rejected.
    pub const NONE: Self =
        Self { broadcast_read: false, broadcast_write: false, presence_read: false, presence_write: false };
    /// Receive broadcasts and presence events, but send neither.
    pub const READ: Self = Self { broadcast_read: true, presence_read: true, ..Self::NONE };
    /// Full access.
    pub const ALL: Self =
        Self { broadcast_read: true, broadcast_write: true, presence_read: true, presence_write: true };

    /// Sets whether the client may receive broadcasts, and send them through the channel or HTTP.
    #[must_use]
    pub const fn with_broadcast(self, read: bool, write: bool) -> Self {
        Self { broadcast_read: read, broadcast_write: write, ..self }
    }

    /// Sets whether the client may receive presence events, and appear in the presence list.
    #[must_use]
    pub const fn with_presence(self, read: bool, write: bool) -> Self {
        Self { presence_read: read, presence_write: write, ..self }
    }

    pub(crate) const fn reads_any(self) -> bool {
        self.broadcast_read || self.presence_read
    }

    /// Whether these grants lack a right to read that the grants `before` had.
    pub(crate) const fn lost_reading(self, before: Self) -> bool {
        (before.broadcast_read && !self.broadcast_read) || (before.presence_read && !self.presence_read)
    }
}

/// Decides who may connect and what each client may do in a private channel. It replaces Supabase's row-level security
/// on `realtime.messages`.
///
/// Without a policy, every client with a valid token or key may connect, and all joins of private channels are
/// rejected.
///
/// A client that may not send to a private channel gets an error for each message. When a client renews its token,
/// changes to its write permissions take effect immediately. If the client loses a read permission, the server closes
/// the channel. If it gains one, it must rejoin to use it.
///
/// When a user signs out, `supabase-js` replaces their token with your project's API key, and the server calls the
/// policy again. If that key is a publishable key, which doesn't identify a user, the policy receives the claims from
/// the client's initial connection instead.
pub trait Policy: Send + Sync + 'static {
    /// Decides whether a client with a valid token may connect. Also called for each HTTP request. By default, every
    /// such client may connect.
    fn connect(&self, claims: &Claims) -> impl Future<Output = Result<(), Denied>> + Send {
        let _ = claims;
        ready(Ok(()))
    }

    /// Returns what the client with these `claims` may do in the private channel `name`. Called for each join, for each
    /// new token of a channel, and for each private topic of an HTTP request.
    fn authorize(&self, claims: &Claims, name: &str) -> impl Future<Output = Grants> + Send;
}

/// Creates a policy from a synchronous function. If your policy needs to query a database, implement [`Policy`]
/// instead.
///
/// ```
/// use wingbeat_supabase::{Grants, policy_fn};
///
/// let policy = policy_fn(|claims, name| match claims.sub() {
///     Some(user) if name == format!("user:{user}") => Grants::ALL,
///     _ => Grants::NONE,
/// });
/// ```
pub fn policy_fn(authorize: impl Fn(&Claims, &str) -> Grants + Send + Sync + 'static) -> impl Policy {
    PolicyFn(authorize)
}

struct PolicyFn<F>(F);

impl<F: Fn(&Claims, &str) -> Grants + Send + Sync + 'static> Policy for PolicyFn<F> {
    fn authorize(&self, claims: &Claims, name: &str) -> impl Future<Output = Grants> + Send {
        ready((self.0)(claims, name))
    }
}

/// The policy of an application that sets none.
pub(crate) struct NoPolicy;

impl Policy for NoPolicy {
    fn authorize(&self, _: &Claims, _: &str) -> impl Future<Output = Grants> + Send {
        ready(Grants::NONE)
    }
}

/// Why a client may not connect: an HTTP status and an error text. Browsers do not show the text to a page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Denied {
    pub(crate) status: StatusCode,
    pub(crate) error: String,
}

impl Denied {
    /// Returns status 401, which means that the client is unknown.
    pub fn unauthorized(error: impl Into<String>) -> Self {
        Self { status: StatusCode::UNAUTHORIZED, error: error.into() }
    }

    /// Returns status 403, which means that the client is known but not allowed.
    pub fn forbidden(error: impl Into<String>) -> Self {
        Self { status: StatusCode::FORBIDDEN, error: error.into() }
    }

    /// Returns status 404, which means that the project does not exist.
    pub fn not_found(error: impl Into<String>) -> Self {
        Self { status: StatusCode::NOT_FOUND, error: error.into() }
    }

    /// Returns status 429, which means that the client may try again later.
    pub fn too_many(error: impl Into<String>) -> Self {
        Self { status: StatusCode::TOO_MANY_REQUESTS, error: error.into() }
    }
}

type PolicyFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// An object-safe version of [`Policy`].
pub(crate) trait AnyPolicy: Send + Sync {
    fn connect<'a>(&'a self, claims: &'a Claims) -> PolicyFuture<'a, Result<(), Denied>>;
    fn authorize<'a>(&'a self, claims: &'a Claims, name: &'a str) -> PolicyFuture<'a, Grants>;
}

impl<P: Policy> AnyPolicy for P {
    fn connect<'a>(&'a self, claims: &'a Claims) -> PolicyFuture<'a, Result<(), Denied>> {
        Box::pin(Policy::connect(self, claims))
    }

    fn authorize<'a>(&'a self, claims: &'a Claims, name: &'a str) -> PolicyFuture<'a, Grants> {
        Box::pin(Policy::authorize(self, claims, name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_right_to_read_is_noticed() {
        for (before, after, is_lost) in [
            (Grants::ALL, Grants::ALL, false),
            (Grants::ALL, Grants::READ, false),
            (Grants::READ, Grants::NONE, true),
            (Grants::ALL, Grants::ALL.with_presence(false, true), true),
            (Grants::ALL, Grants::ALL.with_broadcast(false, true), true),
            (Grants::NONE, Grants::ALL, false),
        ] {
            assert_eq!(after.lost_reading(before), is_lost, "{before:?}, then {after:?}");
        }
    }
}
