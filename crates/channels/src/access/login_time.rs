//! The time at which the check of a login began. A logout after this time also closes a client that is still
//! connecting.

use std::time::Instant;

/// The time at which your middleware started checking a user's session.
///
/// ```
/// use axum::{extract::Request, middleware::Next, response::Response};
/// use wingbeat_channels::LoginTime;
///
/// # async fn find_user(_: &http::HeaderMap) -> u64 { 7 }
/// async fn log_in(mut request: Request, next: Next) -> Response {
///     request.extensions_mut().insert(LoginTime::now());
///     let user = find_user(request.headers()).await;
///     request.extensions_mut().insert(user);
///     next.run(request).await
/// }
/// ```
///
/// A user can log out after your middleware has read the session, but before the request reaches Wingbeat. At that
/// point, [`disconnect`](crate::EndpointHandle::disconnect) has no connection to close. To avoid this race, insert a
/// `LoginTime` into each request's extensions **before** you read the session. The server then closes the connection if
/// its ID was disconnected after that time.
///
/// You don't need this if you authenticate in [`Socket::connect`](crate::Socket::connect) or
/// [`MountOptions::with_session`](crate::MountOptions::with_session).
#[derive(Clone, Copy, Debug)]
pub struct LoginTime(pub(crate) Instant);

impl LoginTime {
    /// Returns the current time. Call this for each request.
    #[must_use]
    pub fn now() -> Self {
        Self(Instant::now())
    }
}
