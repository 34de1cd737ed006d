//! Converts payloads for callbacks that cannot return an error. An invalid payload is a panic, which ends only the
//! channel whose callback passed it.

use serde::Serialize;
use wingbeat_base::escaped::Escaped;
use wingbeat_phoenix::{IntoPayload, Payload, RawEvent};

/// Converts a payload, or panics with the reason. A payload that cannot be serialized is a bug in the application, and
/// the panic ends only the channel.
#[track_caller]
pub(crate) fn payload_or_panic(payload: impl IntoPayload) -> Payload {
    match payload.into_payload() {
        Ok(payload) => payload,
        Err(error) => panic!("the payload cannot be serialized: {error}"),
    }
}

/// Converts the payload of a push or broadcast, or panics with the reason. It must be a JSON object or bytes.
#[track_caller]
pub(crate) fn object_or_panic(payload: impl IntoPayload) -> Payload {
    let payload = payload_or_panic(payload);
    if let Err(error) = payload.require_object() {
        panic!("{}", Escaped(error));
    }
    payload
}

/// Splits an event into its name and its payload, or panics with the reason.
#[track_caller]
pub(crate) fn event_or_panic(event: impl Serialize) -> RawEvent {
    match RawEvent::new(event) {
        Ok(event) => event,
        Err(error) => panic!("the event cannot be serialized: {error}"),
    }
}
