//! Tells a revocation from an ordinary logout or kick.

use wingbeat_phoenix::Payload;

/// Why a removal was sent. Only the log tells the causes apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RemovalCause {
    /// The application has asked for a logout or a kick.
    Request,
    /// The payload of the removal has `"revoked": true`. Nodes of earlier releases neither send nor read this field.
    Revocation,
}

impl RemovalCause {
    pub(crate) fn of(payload: &Payload) -> Self {
        #[derive(serde::Deserialize)]
        struct WithCause {
            revoked: bool,
        }
        if matches!(payload.parse(), Ok(WithCause { revoked: true })) { Self::Revocation } else { Self::Request }
    }
}
