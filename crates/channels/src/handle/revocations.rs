//! Lets an application check whether a token is revoked.

use std::time::{Duration, SystemTime};

use wingbeat_base::{log_throttled, wall_time};
use wingbeat_transport::hooks::timeout;

use super::EndpointHandle;
use crate::access::{SessionId, TokenFacts, TokenVerdict};
use crate::refusal::Refusal;
use crate::telemetry::logged_id;
use crate::token::TokenError;

/// How long `check_revocation` waits for this node to read the old entries of the shared log, before it refuses the
/// client as `unavailable`.
const READY_WITHIN: Duration = Duration::from_secs(3);

impl EndpointHandle {
    /// Checks that a token for the user `id` hasn't been [revoked](crate::ApiOptions::with_revocations).
    ///
    /// [`ConnectInfo::login`](crate::ConnectInfo::login) does this for you, and also checks the token's session. For other credentials, call this
    /// method in [`Socket::connect`](crate::Socket::connect), with the [ID](crate::Socket::id) that the socket will have
    /// and the time the credentials were issued. An `issued_at` of `None` counts as older than every revocation, so for
    /// a cookie session, pass the time of the login. After the first eviction, `None` is rejected for every user.
    ///
    /// This method only waits while the node is reading the existing entries in the shared log.
    ///
    /// # Errors
    /// Returns a [`Refusal`] with one of these reasons:
    ///
    /// - `token is revoked`, if the user's tokens were revoked after `issued_at`. [`Refusal::is_revoked`] then returns
    ///   `true`. If the token may have been signed just after the revocation, within the same second, the refusal also
    ///   says [when to retry](Refusal::retry_after) with a new token.
    /// - `token has expired`, if the token is older than a revocation that was
    ///   [evicted](crate::ApiOptions::with_revocations) for lack of space.
    /// - [`unavailable`](Refusal::unavailable), if the endpoint hasn't started or the node hasn't read the shared log
    ///   within 3 seconds.
    pub async fn check_revocation(&self, id: &str, issued_at: Option<SystemTime>) -> Result<(), Refusal> {
        self.check_token(id, issued_at, SessionId::NONE).await
    }

    pub(crate) async fn check_token(
        &self,
        id: &str,
        issued_at: Option<SystemTime>,
        session: SessionId,
    ) -> Result<(), Refusal> {
        let unavailable =
            || Refusal::unavailable("not ready").with_retry_after(Duration::from_secs(1)).with_socket_id(id);
        if !self.pubsub().has_started() {
            return Err(unavailable());
        }
        let access = self.pubsub().access();
        if !access.has_revocations() {
            return Ok(());
        }
        let socket_id = logged_id(id);
        if let Some(driver) = self.pubsub().driver().filter(|driver| !driver.is_ready()) {
            let not_ready = |_| {
                log_throttled!(
                    info,
                    socket_id,
                    "refused a token: this node has not yet read the revocations from the broker"
                );
                unavailable()
            };
            Box::pin(timeout(READY_WITHIN, driver.ready())).await.map_err(not_ready)?;
        }

        let token = TokenFacts { user: id, issued_at, session };
        let now = wall_time();
        let verdict =
            access.revocations().map_or(TokenVerdict::Valid, |mut revocations| revocations.accept(&token, now));
        match verdict {
            TokenVerdict::Valid => Ok(()),
            TokenVerdict::Expired => {
                log_throttled!(
                    info,
                    socket_id,
                    "rejected a token as expired: it is older than a revocation that is no longer kept"
                );
                Err(Refusal::from(TokenError::Expired).with_socket_id(id))
            }
            TokenVerdict::Revoked => {
                let advice =
                    issued_at.is_none().then_some("give tokens an iat: without it, new tokens are revoked, too");
                log_throttled!(info, socket_id, advice, "refused a token: the token is revoked");
                let refusal = Refusal::revoked().with_socket_id(id);
                Err(match access.revocations().and_then(|revocations| revocations.retry_after(&token, now)) {
                    Some(wait) => refusal.with_retry_after(wait),
                    None => refusal,
                })
            }
        }
    }
}
