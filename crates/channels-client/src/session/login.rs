//! Finds out whether a connection has failed because the server refused its token, or because of an outage.
//!
//! A server refuses a token with the status 401 or 403, which a browser hides. So the client can ask a Wingbeat server
//! to accept the WebSocket instead, and to close it with a code that reports the refusal.

use wingbeat_websocket::CloseCode;

use super::TokenCall;

/// The close code of a refusal that the client has asked for.
const REQUESTED_REFUSAL: u16 = 3003;

#[derive(Default)]
pub(crate) struct Login {
    /// The HTTP status with which the current attempt has failed.
    pub(crate) status: Option<u16>,
    /// Whether the next handshake asks for a Close frame in place of the status 403, which a browser hides.
    pub(crate) asks_for_refusal: bool,
    /// Whether the latest connection has a token. A connection without one, that of a guest, cannot be renewed.
    pub(crate) has_token: bool,
    /// The call that has given the credentials of the latest attempt.
    pub(super) call: Option<TokenCall>,
}

impl Login {
    /// Call this when a connection or an attempt has ended. Returns whether the server has refused the token.
    pub(super) fn handle_end(&mut self, code: CloseCode, has_opened: bool, may_be_blocked: bool) -> bool {
        let status = self.status.take();
        let is_refused_by_status = matches!(status, Some(401 | 403)) && !may_be_blocked;
        let is_refused = is_refused_by_status || is_refusal(code);

        // A logout and an expiry close with 1001.
        let may_be_logged_out = code == CloseCode::GOING_AWAY;
        // While attempts fail, only every second one asks, because the server may refuse the additional param.
        let has_failed_without_asking = !has_opened && !self.asks_for_refusal;
        self.asks_for_refusal = is_refused || may_be_logged_out || has_failed_without_asking;
        is_refused
    }
}

/// Whether the server has accepted the connection only to say that it refuses the token.
pub(crate) fn is_refusal(code: CloseCode) -> bool {
    matches!(code.value(), REQUESTED_REFUSAL | 4401 | 4403)
}
