//! A renewal: the client of an open socket sends new credentials, and the socket lives until those expire. A renewal
//! never rebuilds a channel.
//!
//! 1. `multiplexer/expiry.rs` asks the client for new credentials, and receives them in a `reauth` message.
//! 2. `socket/renewal.rs` checks them like any [login](super::login), which yields a new socket.
//! 3. [`check_same_user`] and [`decide`] choose the [`RenewalEffect`].
//! 4. `multiplexer/expiry.rs` carries it out.

use std::cell::Cell;
use std::num::NonZero;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, SystemTime};

use serde::Deserialize;
use serde_json::json;
use wingbeat_base::{ExpiryTime, LogThrottle};
use wingbeat_phoenix::PayloadRef;

use super::{LoginTime, SessionId};
use crate::refusal::Refusal;

/// The largest payload of a `reauth`, in bytes.
const MAX_PAYLOAD_BYTES: usize = 64 << 10;

/// The reason in the Close frame when a renewal makes the client reconnect.
pub(crate) const RECONNECT_REASON: &str = "socket_changed";

/// After this many renewals in a row have changed a socket, the server suspects that every renewal does.
const SUSPICIOUS_CHANGES: u32 = 3;

thread_local! {
    /// Whether the default `Socket::reauth` has run. Nothing else shows whether the application has implemented it.
    static IS_DEFAULT_REAUTH: Cell<bool> = const { Cell::new(false) };
}

/// A renewal whose credentials are valid.
pub(crate) struct Renewed {
    pub(crate) expires_at: Option<SystemTime>,
    pub(crate) effect: RenewalEffect,
    pub(crate) session: SessionId,
    pub(crate) login_time: LoginTime,
}

/// What a renewal does to its connection.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RenewalEffect {
    /// The application's `Socket::reauth` has accepted the new socket, so each channel runs `handle_socket_renewal`.
    Applied,
    /// The new socket equals the old one, so the channels notice nothing.
    Unchanged,
    /// The new socket differs from the old one or cannot be compared with it, so the client must join its topics again
    /// on a new connection.
    Reconnect,
}

/// Warns if the clients of a mount reconnect at every renewal.
pub(crate) struct ReconnectWatch {
    /// The name of the mount's socket type.
    socket: &'static str,
    /// How many renewals in a row have changed their socket.
    changes: AtomicU32,
    warnings: LogThrottle,
}

/// The payload of a `reauth` (protocol.md). The fields are named so that the log and the inspector mask their values as
/// secrets.
#[derive(Deserialize)]
pub(crate) struct ReauthCredentials {
    #[serde(default)]
    pub(crate) auth_query: String,
    pub(crate) auth_token: Option<String>,
}

impl ReauthCredentials {
    /// A refusal never quotes the payload, which holds credentials.
    pub(crate) fn read(payload: PayloadRef<'_>) -> Result<Self, Refusal> {
        if payload.len() > MAX_PAYLOAD_BYTES {
            let bytes = payload.len();
            return Err(Refusal::reason(format_args!("expected at most {MAX_PAYLOAD_BYTES} bytes, got {bytes}")));
        }
        let malformed = |_| Refusal::reason("expected an object with the strings auth_query and auth_token");
        payload.to_payload().parse().map_err(malformed)
    }
}

impl ReconnectWatch {
    pub(crate) const fn new(socket: &'static str) -> Self {
        Self { socket, changes: AtomicU32::new(0), warnings: LogThrottle::new(Duration::from_mins(1)) }
    }

    /// Records a renewal with an equal socket. It counts only if it extends the socket's life: a client may send its
    /// cached token again, and then even a socket that contains the token is equal.
    pub(crate) fn note_unchanged(&self, old_deadline: ExpiryTime, new_deadline: ExpiryTime) {
        if new_deadline > old_deadline + Duration::from_millis(500) {
            self.changes.store(0, Ordering::Relaxed);
        }
    }

    fn note_changed(&self) {
        if self.changes.fetch_add(1, Ordering::Relaxed) >= SUSPICIOUS_CHANGES - 1 {
            let remedy =
                "remove the fields that differ between tokens, such as the expiry, or implement Socket::reauth";
            self.warn("the new socket never equals the old one", remedy);
        }
    }

    fn note_incomparable(&self) {
        let remedy = "derive PartialEq and end connect with cx.login, or implement Socket::reauth";
        self.warn("the server cannot compare the sockets", remedy);
    }

    fn warn(&self, cause: &str, remedy: &str) {
        if let Some(suppressed) = self.warnings.admit() {
            let suppressed = NonZero::new(suppressed);
            tracing::warn!(socket = self.socket, cause, remedy, suppressed, "clients reconnect at every renewal");
        }
    }
}

/// The default of `Socket::reauth`.
pub(crate) fn default_reauth() {
    IS_DEFAULT_REAUTH.set(true);
}

/// Lets the application's `Socket::reauth` decide if there is one, and otherwise the comparison of the two sockets.
/// `is_equal` is `None` if they cannot be compared.
pub(crate) fn decide(
    is_equal: Option<bool>,
    reauth: impl FnOnce() -> Result<(), Refusal>,
    reconnects: &ReconnectWatch,
) -> Result<RenewalEffect, Refusal> {
    // A call from elsewhere, such as a unit test of the application, may have set the flag.
    IS_DEFAULT_REAUTH.set(false);
    reauth()?;
    // The flag is also set if `reauth` has passed the call on to a wrapped socket that has the default. In that case,
    // too, nobody has applied the new rights.
    if !IS_DEFAULT_REAUTH.get() {
        return Ok(RenewalEffect::Applied);
    }

    match is_equal {
        Some(true) => return Ok(RenewalEffect::Unchanged),
        Some(false) => reconnects.note_changed(),
        None => reconnects.note_incomparable(),
    }
    Ok(RenewalEffect::Reconnect)
}

/// Compares the id of the open socket with that of its new credentials. Clients reconnect at `other_user`, so the
/// refusal has that field only if there are two users.
pub(crate) fn check_same_user(open_id: Option<&str>, new_id: Option<&str>) -> Result<(), Refusal> {
    const REASON: &str = "reauth needs credentials with the id of this socket";
    match (open_id, new_id) {
        (Some(open_id), Some(new_id)) if open_id == new_id => Ok(()),
        (Some(_), Some(_)) => Err(Refusal::with(json!({ "reason": REASON, "other_user": true }))),
        _ => Err(Refusal::reason(REASON)),
    }
}
