//! Tells a refused token from an outage, and decides when the application must skip its cache of tokens. The browser
//! client has the same rules in `login.js`.

use std::mem;
use std::time::Duration;

use wingbeat_websocket::CloseCode;

use crate::error::SocketError;
use crate::system::Instant;

/// The close code of a refusal that the client has asked for.
const TOLD: u16 = 3003;
/// A refusal is final if the server also refuses a token that was fetched this long after the first refusal. An earlier
/// token proves nothing, because a revocation covers the rest of its second.
const FINAL_AFTER: Duration = Duration::from_millis(1500);
/// After a final refusal, the application skips its cache only this often, to spare the issuer of its tokens.
const SKIP_INTERVAL: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(crate) struct Login {
    /// Whether the next call of the application's functions must skip the cache.
    pub(super) is_stale: bool,
    /// Whether the latest call had to skip it.
    was_stale: bool,
    /// When the latest call that skipped it began.
    skipped_at: Option<Instant>,
    /// When the present series of refusals began.
    refused_at: Option<Instant>,
    /// The HTTP status with which the current attempt has failed.
    status: Option<u16>,
    asks_for_refusal: bool,
    /// Whether the latest connection has a token. A guest cannot be renewed.
    pub(crate) has_token: bool,
}

impl Login {
    /// Call this before each call of the application's functions. Returns their argument.
    pub(crate) fn take_skip_cache(&mut self, now: Instant) -> bool {
        self.was_stale = mem::take(&mut self.is_stale);
        if self.was_stale {
            self.skipped_at = Some(now);
        }
        self.was_stale
    }

    /// Whether the next handshake asks for a Close frame in place of the status 403, which a browser hides.
    pub(crate) const fn asks_for_refusal(&self) -> bool {
        self.asks_for_refusal
    }

    /// Call this when an attempt to connect, or a function of the application, has failed.
    pub(crate) fn note_failure(&mut self, error: &SocketError) {
        self.status = error.status();
        self.is_stale |= self.was_stale && matches!(error, SocketError::Params(_));
    }

    /// Call this when a connection or an attempt has ended. Returns whether the server has refused the token.
    pub(super) fn handle_end(&mut self, code: CloseCode, has_opened: bool, may_be_blocked: bool) -> bool {
        let is_refused = (matches!(self.status.take(), Some(401 | 403)) && !may_be_blocked) || is_refusal(code);
        // A logout and an expiry close with 1001. Of failing attempts, only every second one asks, in case a server
        // takes no further param.
        self.asks_for_refusal = is_refused || code == CloseCode::GOING_AWAY || !(has_opened || self.asks_for_refusal);
        if has_opened && !is_refused {
            self.end_refusals();
        }
        is_refused
    }

    /// Returns whether the refusal is final. It is temporary if the server has named a time to try again.
    pub(super) fn handle_refusal(&mut self, is_temporary: bool, now: Instant) -> bool {
        let refused_at = *self.refused_at.get_or_insert(now);
        let skipped_at = self.skipped_at.unwrap_or(refused_at);
        let is_fresh = skipped_at.saturating_duration_since(refused_at) >= FINAL_AFTER
            && now.saturating_duration_since(skipped_at) < SKIP_INTERVAL;
        let is_final = is_fresh && !is_temporary;
        self.is_stale |= !is_final;
        is_final
    }

    pub(super) fn end_refusals(&mut self) {
        self.refused_at = None;
    }
}

/// Whether the server has accepted the connection only to say that it refuses the token.
pub(super) fn is_refusal(code: CloseCode) -> bool {
    matches!(code.value(), TOLD | 4401 | 4403)
}
