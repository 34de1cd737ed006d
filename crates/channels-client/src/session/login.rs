//! Tells a refused token from an outage.

use wingbeat_websocket::CloseCode;

/// The close code of a refusal that the client has asked for.
const TOLD: u16 = 3003;

#[derive(Default)]
pub(crate) struct Login {
    /// The HTTP status with which the current attempt has failed.
    pub(crate) status: Option<u16>,
    /// Whether the next handshake asks for a Close frame in place of the status 403, which a browser hides.
    pub(crate) asks_for_refusal: bool,
    /// Whether the latest connection has a token. A guest cannot be renewed.
    pub(crate) has_token: bool,
}

impl Login {
    /// Call this when a connection or an attempt has ended. Returns whether the server has refused the token.
    pub(super) fn handle_end(&mut self, code: CloseCode, has_opened: bool, may_be_blocked: bool) -> bool {
        let is_refused = (matches!(self.status.take(), Some(401 | 403)) && !may_be_blocked) || is_refusal(code);
        // A logout and an expiry close with 1001. Of failing attempts, only every second one asks, in case a server
        // takes no further param.
        self.asks_for_refusal = is_refused || code == CloseCode::GOING_AWAY || !(has_opened || self.asks_for_refusal);
        is_refused
    }
}

/// Whether the server has accepted the connection only to say that it refuses the token.
pub(super) fn is_refusal(code: CloseCode) -> bool {
    matches!(code.value(), TOLD | 4401 | 4403)
}
