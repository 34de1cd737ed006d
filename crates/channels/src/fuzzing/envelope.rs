//! Checks the envelopes that wrap messages between nodes: each envelope that can be decoded can be encoded, and then
//! decoded again.

use crate::envelope::{Envelope, EnvelopeError};

const MAX_BYTES: usize = 4096;

/// The input: an envelope.
pub fn envelope(data: &[u8]) {
    let Ok(envelope) = Envelope::decode(data, MAX_BYTES) else { return };
    let (origin, topic, event) = (envelope.origin(), envelope.topic(), envelope.event());
    let bytes =
        Envelope::encode(origin, topic, event, envelope.payload().borrow(), MAX_BYTES).expect("it was no longer");
    // Encoding removes the white space around JSON, and changes nothing else.
    assert!(bytes.len() <= data.len());
    if bytes.len() == data.len() {
        assert_eq!(bytes, data);
    }
    let again = Envelope::decode(&bytes, bytes.len()).expect("we read what we write");
    assert_eq!((again.origin(), again.topic(), again.event()), (origin, topic, event));
    assert_eq!(again.payload().as_json(), envelope.payload().as_json());
    assert_eq!(again.payload().as_binary(), envelope.payload().as_binary());
    assert!(matches!(Envelope::decode(&bytes, bytes.len() - 1), Err(EnvelopeError::TooLarge(_))));
}
