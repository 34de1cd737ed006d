//! The time at which the check of a login began. A logout after this time also closes a client that is still
//! connecting.

use std::time::Instant;

/// When your middleware began to check a login.
///
/// A user can log out after your middleware has read the session, and before the request reaches Wingbeat.
/// [`disconnect`](crate::EndpointHandle::disconnect) finds no connection then. So put this value into the extensions of
/// each request **before** you read the session. The server closes the connection if its id was disconnected after this
/// time.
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
/// You do not need this if you check the login in [`Socket::connect`](crate::Socket::connect) or in
/// [`MountOptions::with_session`](crate::MountOptions::with_session).
#[derive(Clone, Copy, Debug)]
pub struct LoginTime(pub(crate) Instant);

impl LoginTime {
    /// The current time. Call this for each request.
    #[must_use]
    pub fn now() -> Self {
        Self(Instant::now())
    }
}
