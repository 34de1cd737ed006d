//! A login: the application's `connect` verifies a client's token, and passes it to `ConnectInfo::login`.
//!
//! 1. That call only records the token in a [`Login`].
//! 2. When `connect` has returned, `socket/login.rs` rejects the socket if it has [expired](Login::expiry), or if its
//!    token is revoked. Every transport takes this path, and so does each [renewal](super::renewal).
//! 3. When the connection opens, `multiplexer/access.rs` looks for a logout since the [`LoginTime`](super::LoginTime).
//! 4. `multiplexer/expiry.rs` closes the connection at the expiry.

use std::any::Any;
use std::time::SystemTime;

use wingbeat_base::wall_time;

use super::SessionId;
use crate::token::{TokenError, Validity};

/// What `connect` has told the server about a client's credentials. It is dropped when the connection opens.
#[derive(Default)]
pub(crate) struct Login {
    /// `None` if `connect` has not called `ConnectInfo::login`, so the server checks no revocations.
    pub(crate) token: Option<LoginToken>,
    pub(crate) session: SessionId,
}

pub(crate) struct LoginToken {
    pub(crate) issued_at: Option<SystemTime>,
    expires_at: Option<SystemTime>,
    /// The `PartialEq` of the application's socket, which the trait `Socket` does not require.
    compare: fn(&dyn Any, &dyn Any) -> Option<bool>,
}

impl Login {
    /// The login of a socket of the type `S`.
    pub(crate) fn new<S: PartialEq + 'static>(validity: &Validity) -> Self {
        let token = LoginToken {
            issued_at: validity.issued_at(),
            expires_at: validity.expires_at(),
            compare: |old, new| Some(old.downcast_ref::<S>()? == new.downcast_ref::<S>()?),
        };
        Self { token: Some(token), session: SessionId::of(validity.session()) }
    }

    /// The earlier of the token's expiry and `of_socket`. If that time has passed, the client is refused. Accepting the
    /// connection and closing it at once would be worse, because a client retries sooner after a connection that has
    /// opened.
    pub(crate) fn expiry(&self, of_socket: Option<SystemTime>) -> Result<Option<SystemTime>, TokenError> {
        let of_token = self.token.as_ref().and_then(|token| token.expires_at);
        match of_token.into_iter().chain(of_socket).min() {
            Some(at) if at <= wall_time() => Err(TokenError::Expired),
            expires_at => Ok(expires_at),
        }
    }

    /// Whether two sockets are equal. `None` if `ConnectInfo::login` was not called for their type. It may have been
    /// called for a socket that they wrap, but that says nothing about their other fields.
    pub(crate) fn are_equal(&self, old: &dyn Any, new: &dyn Any) -> Option<bool> {
        (self.token.as_ref()?.compare)(old, new)
    }
}
