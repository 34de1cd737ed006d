//! How far a fresh token of the socket has come since a channel began its attempts to join. That decides whether
//! another renewal of the socket may help a refused join.
//!
//! | State          | Event                                         | Next state                        |
//! |----------------|-----------------------------------------------|-----------------------------------|
//! | `None`         | A join begins.                                | `First`                           |
//! | `First`        | The client asks for a fresh token.            | `AfterRequest`                    |
//! | `AfterRequest` | The server accepts that token in a renewal.   | `AfterRenewal`                    |
//! | any            | The join is refused, and a renewal may help.  | `AwaitsSocket`                    |
//! | `AwaitsSocket` | The renewal ends, or another join begins.     | `AfterRenewal`, or `AfterRequest` |
//! | any            | The join succeeds.                            | `None`                            |

use std::mem;

use super::refusal::RefusalKind;
use crate::error::PushError;

#[derive(Default)]
pub(super) enum JoinAttempt {
    /// The channel is joined, or has not tried to join.
    #[default]
    None,
    /// The client has not asked for a fresh token of the socket during these attempts.
    First,
    /// The client has asked for one, but the server has not accepted it in a renewal.
    AfterRequest,
    /// The refusal is kept from the application until the socket's renewal ends. `is_renewed` says whether the server
    /// has accepted a fresh token during these attempts.
    AwaitsSocket { refusal: PushError, is_renewed: bool },
    /// The server has accepted a fresh token of the socket.
    AfterRenewal,
}

impl JoinAttempt {
    pub(super) const fn is_first(&self) -> bool {
        matches!(self, Self::First)
    }

    pub(super) const fn awaits_socket(&self) -> bool {
        matches!(self, Self::AwaitsSocket { .. })
    }

    pub(super) const fn is_after_renewal(&self) -> bool {
        matches!(self, Self::AfterRenewal)
    }

    /// Whether a renewal of the socket may change a refusal of this kind.
    pub(super) const fn may_renewal_help(&self, kind: RefusalKind, is_renewal_running: bool) -> bool {
        match kind {
            RefusalKind::NoRight => !self.is_after_renewal(),
            RefusalKind::RevokedToken => self.is_first() || (is_renewal_running && !self.is_after_renewal()),
            RefusalKind::RevokedSocket => true,
            RefusalKind::InvalidToken | RefusalKind::TooManyChannels | RefusalKind::OtherUser | RefusalKind::Other => {
                false
            }
        }
    }

    /// Call this when a join begins. The refusal of an earlier join no longer counts.
    pub(super) fn handle_join(&mut self) {
        self.take_refusal();
        if matches!(self, Self::None) {
            *self = Self::First;
        }
    }

    pub(super) fn handle_fresh_token_requested(&mut self) {
        if self.is_first() {
            *self = Self::AfterRequest;
        }
    }

    pub(super) fn handle_fresh_token_accepted(&mut self) {
        match self {
            Self::AfterRequest => *self = Self::AfterRenewal,
            Self::AwaitsSocket { is_renewed, .. } => *is_renewed = true,
            Self::None | Self::First | Self::AfterRenewal => {}
        }
    }

    /// Ends the wait for the socket's renewal, if there is one, and returns the refusal that has caused it.
    pub(super) fn take_refusal(&mut self) -> Option<PushError> {
        match mem::take(self) {
            Self::AwaitsSocket { refusal, is_renewed } => {
                *self = if is_renewed { Self::AfterRenewal } else { Self::AfterRequest };
                Some(refusal)
            }
            other => {
                *self = other;
                None
            }
        }
    }
}
