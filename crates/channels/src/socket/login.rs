//! Runs the application's `connect`, and checks the socket that it returns. `access/login.rs` lists the steps.

use std::time::SystemTime;

use super::{ConnectInfo, Socket};
use crate::access::login::Login;
use crate::handle::EndpointHandle;
use crate::params::Params;
use crate::refusal::Refusal;
use crate::token::Validity;

/// A socket whose credentials have neither expired nor been revoked.
pub(crate) struct LoggedIn<S> {
    pub(crate) socket: S,
    pub(crate) id: Option<String>,
    pub(crate) expires_at: Option<SystemTime>,
    pub(crate) login: Login,
}

impl<A> ConnectInfo<A> {
    /// Logs the client in with a token that you have verified. End [`Socket::connect`] with this call.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// use wingbeat_channels::token::VerifyOptions;
    ///
    /// #[derive(PartialEq)]
    /// struct UserSocket {
    ///     user_id: u64,
    /// }
    ///
    /// impl Socket for UserSocket {
    /// #   type State = ();
    /// #   fn channels(_: &mut Routes<Self>) {}
    ///     async fn connect(params: &Params, cx: &ConnectInfo<()>) -> Result<Self, Refusal> {
    ///         let token = cx.tokens().verify_dated("user socket", params.get("token"), VerifyOptions::DEFAULT)?;
    ///         cx.login(&token, Self { user_id: token.data })
    ///     }
    ///
    ///     fn id(&self) -> Option<String> {
    ///         Some(format!("users:{}", self.user_id))
    ///     }
    /// }
    /// ```
    ///
    /// `token` is a [`Dated`](crate::token::Dated) token, a verified JWT or a [`Validity`]. After `connect` returns,
    /// the server does the following:
    ///
    /// - It rejects the client if the token was [revoked](EndpointHandle::check_revocation) for the socket's
    ///   [ID](Socket::id) or for the token's session. It also rejects a JWT without `iat`. A server without
    ///   revocations skips both checks.
    /// - It closes the connection when the token [expires](Socket::expires_at).
    /// - It asks the client for a new token before then. If the new socket equals the old one, the channels continue
    ///   untouched. Otherwise, the client [reconnects](Socket::reauth). So leave out any field that differs from token
    ///   to token, such as the expiry time.
    ///
    /// A socket without an ID only expires. It can't be revoked or renewed.
    ///
    /// # Errors
    /// Returns the reason `token has expired` if the token's expiry time has passed.
    pub fn login<S: Socket + PartialEq>(&self, token: &impl AsRef<Validity>, socket: S) -> Result<S, Refusal> {
        let login = Login::new::<S>(token.as_ref());
        login.expiry(None).map_err(|expired| name_user(expired.into(), socket.id().as_deref()))?;
        *self.login.lock() = login;
        Ok(socket)
    }
}

/// Calls `connect`, for a new connection or for a renewal.
pub(crate) async fn log_in<S: Socket>(params: &Params, info: &ConnectInfo<S::State>) -> Result<LoggedIn<S>, Refusal> {
    let socket = S::connect(params, info).await?;
    let id = socket.id();
    let login = std::mem::take(&mut *info.login.lock());
    let expires_at = check(&login, id.as_deref(), socket.expires_at(), info.endpoint()).await?;
    Ok(LoggedIn { socket, id, expires_at, login })
}

/// Returns the socket's expiry, unless its credentials have expired or are revoked.
async fn check(
    login: &Login,
    id: Option<&str>,
    socket_expiry: Option<SystemTime>,
    endpoint: &EndpointHandle,
) -> Result<Option<SystemTime>, Refusal> {
    let expires_at = login.expiry(socket_expiry).map_err(|expired| name_user(expired.into(), id))?;
    if let Some(token) = &login.token
        && let Some(id) = id
    {
        // Such a token would work until its user's first logout, and never afterward.
        if token.issued_at.is_none() && endpoint.pubsub().access().has_revocations() {
            return Err(
                Refusal::reason("the token has no time of issue (iat), so it cannot be revoked").with_socket_id(id)
            );
        }
        endpoint.check_token(id, token.issued_at, login.session).await?;
    }
    Ok(expires_at)
}

/// Adds the socket's id, if it has one, to the log lines about `refusal`.
pub(crate) fn name_user(refusal: Refusal, id: Option<&str>) -> Refusal {
    match id {
        Some(id) => refusal.with_socket_id(id),
        None => refusal,
    }
}
