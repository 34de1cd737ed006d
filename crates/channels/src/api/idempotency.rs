//! Reads the `Idempotency-Key` of a call, by which [`RecentCalls`](crate::pubsub::recent_calls::RecentCalls) recognizes
//! a retry.

use http::HeaderMap;
use sha2::{Digest as _, Sha256};

use super::failure::ApiFailure;
use super::request::InvalidField;
use crate::cluster::BatchMessage;
use crate::cluster::recent::KNOWN_FOR;
use crate::pubsub::recent_calls::{KeyedCall, KeyedCallError, MAX_KEYS};

pub(super) const HEADER: &str = "Idempotency-Key";

const MAX_KEY_BYTES: usize = 255;

impl KeyedCall {
    /// Reads the `Idempotency-Key` of a request that broadcasts `messages`; `None` if the request has no such key.
    pub(super) fn read(headers: &HeaderMap, messages: &[BatchMessage]) -> Result<Option<Self>, InvalidField> {
        let mut fields = headers.get_all(const { http::HeaderName::from_static("idempotency-key") }).iter();
        let Some(key) = fields.next() else { return Ok(None) };
        if fields.next().is_some() {
            return Err(InvalidField::new(HEADER, "expected this field once, found it twice"));
        }
        // The IETF's draft for this header field puts the key in quotes, but most callers do not. Accept both forms.
        let ([b'"', key @ .., b'"'] | key) = key.as_bytes();
        if !(1..=MAX_KEY_BYTES).contains(&key.len()) {
            return Err(InvalidField::new(HEADER, format!("expected 1 to {MAX_KEY_BYTES} bytes, found {}", key.len())));
        }
        let key = Sha256::digest(key);
        let mut call = Sha256::new_with_prefix(key);
        for BatchMessage { topic, event, payload } in messages {
            for part in [topic.as_str(), event.as_str(), payload.get()] {
                call.update((part.len() as u64).to_be_bytes());
                call.update(part);
            }
        }
        Ok(Some(Self { key: prefix(&key), id: prefix(&call.finalize()) }))
    }
}

fn prefix(hash: &[u8]) -> u64 {
    u64::from_be_bytes(std::array::from_fn(|index| hash[index]))
}

impl From<KeyedCallError> for ApiFailure {
    fn from(error: KeyedCallError) -> Self {
        match error {
            KeyedCallError::KeyReused => Self::key_reused(),
            KeyedCallError::TooManyKeys { retry_after } => {
                let why = format!("expected at most {MAX_KEYS} calls with an {HEADER} in {KNOWN_FOR:?}, found more");
                Self::rate_limited(&why, retry_after)
            }
            KeyedCallError::FirstAttempt(error) => error.into(),
            KeyedCallError::Retry(error) => {
                Self::unavailable(format!("the first call may still be sent, try again with the same key: {error}"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::value::RawValue;

    use super::*;

    #[test]
    fn too_many_keys_are_a_rate_limit() {
        let failure = ApiFailure::from(KeyedCallError::TooManyKeys { retry_after: KNOWN_FOR });
        assert_eq!(failure.status.as_u16(), 429);
    }

    #[test]
    fn the_id_of_a_call_keeps_its_value() {
        for key in ["k", "\"k\""] {
            let headers = HeaderMap::from_iter([(HEADER.parse().unwrap(), key.parse().unwrap())]);
            let payload = RawValue::from_string("{}".into()).unwrap();
            let call = KeyedCall::read(&headers, &[BatchMessage { topic: "t".into(), event: "e".into(), payload }]);
            assert_eq!(call.unwrap().unwrap().id, 0x07f8_5b1e_d56f_d2c6);
        }
    }
}
