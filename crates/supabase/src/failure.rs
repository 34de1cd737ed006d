//! The error that the sender of a failed broadcast gets. The cause stays in the log, because it may reveal how the
//! server is set up.

use http::StatusCode;
use wingbeat_channels::pubsub::{AdapterError, BroadcastError};

/// Why a valid broadcast has not reached all members.
#[derive(Clone, Copy)]
pub(crate) enum SendFailure {
    /// The broker takes no message of this size.
    TooLarge,
    /// The broker is away, or a queue is full.
    Unavailable,
    /// The broker has not answered in time, but may have stored the message.
    Unconfirmed,
}

impl SendFailure {
    pub(crate) fn of(error: &BroadcastError) -> Self {
        match error {
            BroadcastError::TooLarge(_) | BroadcastError::Adapter(AdapterError::TooLarge(_)) => Self::TooLarge,
            BroadcastError::Unconfirmed => Self::Unconfirmed,
            _ => Self::Unavailable,
        }
    }

    pub(crate) fn reason(self) -> &'static str {
        match self {
            Self::TooLarge => "payload_size_exceeded",
            Self::Unavailable => "unavailable",
            Self::Unconfirmed => "unconfirmed",
        }
    }

    /// The status with which Wingbeat's own HTTP API reports this failure.
    pub(crate) fn status(self) -> StatusCode {
        match self {
            Self::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            Self::Unconfirmed => StatusCode::GATEWAY_TIMEOUT,
        }
    }
}
