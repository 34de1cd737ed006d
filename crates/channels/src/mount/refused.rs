//! Accepts a refused connection only to close it with the reason. A browser does not show a page the status or body of
//! a failed upgrade, but it does show the code and reason of a Close frame.

use wingbeat_transport::{Context, Handler, Message};
use wingbeat_websocket::CloseCode;

use crate::refusal::{Refusal, to_millis};

/// The subprotocol with which a client asks for a Close frame in place of a 401 or 403. The server selects it only for
/// a refusal, so the client knows at once that the connection is of no use.
pub(super) const SUBPROTOCOL: &str = "wingbeat.refusal";

/// The pair in the query that asks for the same, for a client that can offer no subprotocol.
pub(super) const QUERY_PAIR: &str = "_wingbeat_refusal=1";

/// The close code of a refusal is this number plus its HTTP status.
pub(crate) const STATUS_CODE_BASE: u16 = 4000;

/// "Forbidden" in IANA's registry of close codes.
const FORBIDDEN: u16 = 3003;

/// Closes the connection as soon as it is open.
pub(crate) struct RefusalHandler {
    code: CloseCode,
    reason: String,
}

impl RefusalHandler {
    /// The close code is 4000 plus the refusal's HTTP status, such as 4401, 4403 or 4429. The close reason is the
    /// refusal's reason, cut to the length that fits into a Close frame. Web pages read both.
    pub(crate) fn new(refusal: &Refusal) -> Self {
        let code = CloseCode::new(STATUS_CODE_BASE + refusal.status().as_u16()).unwrap_or(CloseCode::POLICY);
        let reason = refusal.as_reason().unwrap_or_default();
        let reason = match refusal.retry_after() {
            Some(after) => format!("retry_after_ms={}; {reason}", to_millis(after)),
            None => reason,
        };
        Self { code, reason }
    }

    /// For a client that has asked. The code is not 4403, at which pages show their login: the client first tries a
    /// fresh token. Anybody can ask, so the client gets the reason only if it `is_public`.
    pub(super) fn on_request(refusal: &Refusal, is_public: bool) -> Self {
        let reason = if is_public { Self::new(refusal).reason } else { String::new() };
        Self { code: CloseCode::new(FORBIDDEN).unwrap_or(CloseCode::POLICY), reason }
    }
}

impl Handler for RefusalHandler {
    fn handle_open(&mut self, cx: &mut Context<'_>) {
        cx.close(self.code, &self.reason);
    }

    fn handle_message(&mut self, _: Message<'_>, _: &mut Context<'_>) {}
}
