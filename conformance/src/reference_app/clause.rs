//! Crashes a channel where the recorded Phoenix app crashes. Wingbeat itself replies with an error to a push that does
//! not parse, and sends a payload of any shape.

use wingbeat_channels::{Outcome, PayloadError, Reason};
use wingbeat_phoenix::{FromEvent, Name, PayloadRef};

/// An event of the type `T`, or `None` if no function clause of the Phoenix app would match the push.
pub(super) struct Clause<T>(pub(super) Option<T>);

impl<T: FromEvent> FromEvent for Clause<T> {
    fn from_event(event: &Name<'_>, payload: PayloadRef<'_>) -> Result<Self, PayloadError> {
        Ok(Self(T::from_event(event, payload).ok()))
    }

    fn from_unchecked_event(event: &str, payload: &str) -> Option<Self> {
        T::from_unchecked_event(event, payload).map(|event| Self(Some(event)))
    }
}

/// Crashes the channel, as Phoenix does if no function clause matches.
pub(super) fn no_clause() -> Outcome {
    Outcome::stop(Reason::Other("no function clause matches".into()))
}
