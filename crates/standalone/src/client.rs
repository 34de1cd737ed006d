//! The socket: one connection, with the claims of its newest token.

use std::time::SystemTime;

use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderValue, Response};
use parking_lot::Mutex;
use tracing::Level;
use wingbeat::LongPollOptions;
use wingbeat::channels::hooks::{memory, note_session, standalone_mount_options};
use wingbeat::client::Bytes;
use wingbeat::phoenix::events;
use wingbeat::prelude::*;
use wingbeat::transport::hooks::ClientCharge;

use crate::claims::UserClaims;
use crate::gate::AccessRules;
use crate::member::{CLIENT_EVENT, MAX_PUSH_BYTES, Member};
use crate::presence::STATE_CHANGES;

/// How often a connection may push to one topic: enough for a cursor that moves in each frame at 60 Hz.
const PUSHES: Rate = Rate::per_second(60).with_burst(100);

/// The socket of the standalone server: one connected client, with the claims of its newest token.
pub(crate) struct Client {
    /// `None` if the client has no token.
    pub(crate) claims: Mutex<Option<UserClaims>>,
    /// Counts the claims in the server's memory, with the size of the first token.
    _charge: ClientCharge,
}

impl Client {
    pub(crate) fn mount_options(origins: CheckOrigin) -> MountOptions {
        standalone_mount_options()
            .with_check_origin(origins)
            .with_auth_token(true)
            .with_longpoll(LongPollOptions::new())
            .with_sse()
            // The frame limit is above the limit of a push, so that a push that is a little too large gets an error
            // reply and does not end the connection.
            .with_max_frame_size(4 * MAX_PUSH_BYTES)
            .with_log(Some(Level::DEBUG))
            .with_error_handler(explain)
    }
}

impl Socket for Client {
    type State = AccessRules;

    fn channels(routes: &mut Routes<Self>) {
        let route = routes.channel::<Member>("*").with_rate_limit(PUSHES);
        route.with_event_rate_limit(events::PRESENCE, STATE_CHANGES);
        // A slow member loses the oldest pushes of other clients. Otherwise one sender could make the server close the
        // connections of all members with a slow network.
        route.with_when_slow(WhenSlow::DropOldest).with_only_dropped([CLIENT_EVENT]);
    }

    async fn connect(params: &Params, cx: &ConnectInfo<AccessRules>) -> Result<Self, Refusal> {
        let token = cx.auth_token().into_iter().chain(params.get("token")).find(|token| !token.is_empty());
        let mut claims = match token {
            None if !cx.state().public.is_empty() => None,
            token => Some(cx.state().verify(token, cx.endpoint()).await?),
        };
        note_session(cx, claims.as_mut().and_then(|claims| claims.session.take()).as_deref());
        Ok(Self { claims: claims.into(), _charge: memory(cx.endpoint()).charge(token.map_or(0, str::len)) })
    }

    fn id(&self) -> Option<String> {
        self.claims.lock().as_ref().map(|claims| claims.sub.to_string()).filter(|sub| !sub.is_empty())
    }

    fn expires_at(&self) -> Option<SystemTime> {
        self.claims.lock().as_ref().map(|claims| claims.expires_at)
    }

    /// Replaces the claims by those of the new token. The client's channels then check their rights again, in
    /// [`Member::handle_socket_renewal`].
    fn reauth(&self, renewed: Self) -> Result<(), Refusal> {
        *self.claims.lock() = renewed.claims.into_inner();
        Ok(())
    }
}

/// Puts the reason of a refusal into the body of its response.
fn explain(refusal: &Refusal) -> Response<Bytes> {
    let mut response = Response::new(json!({ "reason": refusal.to_string() }).to_string().into());
    *response.status_mut() = refusal.status();
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}
