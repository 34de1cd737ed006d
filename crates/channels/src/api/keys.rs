//! Checks the API key with which a request to the HTTP API authenticates.

use http::HeaderMap;
use http::header::AUTHORIZATION;
use subtle::{Choice, ConstantTimeEq as _};
use wingbeat_base::setting::Leak;

/// The minimum length of an API key. Requests with a wrong key have no rate limit, so a key must be too long to guess.
const MIN_KEY_CHARACTERS: usize = 16;

/// Each key is filled with zeros to a multiple of this size, so the time of a comparison does not reveal its length. A
/// header field cannot contain zeros.
const PADDED_BYTES: usize = 128;

/// The API keys, each with its padding.
pub(super) struct ApiKeys(Vec<Vec<u8>>);

impl ApiKeys {
    /// Checks the keys. The error describes why a key is invalid, but does not contain the key.
    pub(super) fn new(keys: &[Result<String, String>]) -> Result<Self, String> {
        let comma = if keys.len() > 1 { ", and a comma separates two keys" } else { "" };
        let mut padded_keys = Vec::new();
        for key in keys {
            let key = key.as_ref().map_err(String::clone)?;
            if !key.bytes().all(|byte| byte.is_ascii_graphic()) {
                return Err(format!(
                    "expected only visible ASCII characters, found a space or another character{}",
                    Leak::hint(key)
                ));
            }
            let length = key.len();
            if length < MIN_KEY_CHARACTERS {
                return Err(format!(
                    "expected at least {MIN_KEY_CHARACTERS} characters, found {length}; \
                     `openssl rand -hex 32` makes a key{comma}"
                ));
            }
            padded_keys.push(padded(key.as_bytes()));
        }
        Ok(Self(padded_keys))
    }

    /// Compares the bearer token (RFC 6750 §2.1) with all keys, in constant time. The error is the text for the 401
    /// response.
    pub(super) fn check(&self, headers: &HeaderMap) -> Result<(), &'static str> {
        let field = headers.get(AUTHORIZATION).ok_or("expected `Bearer KEY`, found no such header field")?;
        let token = match field.as_bytes().split_at_checked("bearer ".len()) {
            Some((scheme, token)) if scheme.eq_ignore_ascii_case(b"bearer ") => token.trim_ascii(),
            _ => return Err("expected `Bearer KEY`, found another form"),
        };
        let is_known = self.0.iter().fold(Choice::from(0), |found, key| found | are_equal(key, token));
        if bool::from(is_known) {
            Ok(())
        } else if token.contains(&b',') {
            Err("the key is wrong: a comma separates two keys, so send only one")
        } else {
            Err("the key is wrong")
        }
    }
}

fn padded(key: &[u8]) -> Vec<u8> {
    let padded_len = key.len().next_multiple_of(PADDED_BYTES);
    let mut bytes = Vec::with_capacity(padded_len);
    bytes.extend_from_slice(key);
    bytes.resize(padded_len, 0);
    bytes
}

/// Compares a padded key with a token, in a time that depends only on the length of the token.
fn are_equal(key: &[u8], token: &[u8]) -> Choice {
    let mut difference = u128::from(key.len() != token.len().next_multiple_of(PADDED_BYTES));
    for (of_key, of_token) in key.as_chunks::<PADDED_BYTES>().0.iter().zip(token.chunks(PADDED_BYTES)) {
        let mut padded = [0; PADDED_BYTES];
        padded[..of_token.len()].copy_from_slice(of_token);
        for (one, other) in of_key.as_chunks().0.iter().zip(padded.as_chunks().0) {
            difference |= u128::from_ne_bytes(*one) ^ u128::from_ne_bytes(*other);
        }
    }
    difference.ct_eq(&0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_whole_key_is_accepted() {
        for length in [16, 17, 127, 128, 129, 256] {
            let key = "k".repeat(length);
            let keys = ApiKeys::new(&[Ok("another-key-of-the-api".into()), Ok(key.clone())]).unwrap();
            let accepts = |token: &str| {
                keys.check(&HeaderMap::from_iter([(AUTHORIZATION, format!("Bearer {token}").parse().unwrap())])).is_ok()
            };
            assert!(accepts(&key) && !accepts(&format!("{key}k")), "{length}");
            for at in 0..length {
                assert!(!accepts(&key[..at]) && !accepts(&format!("{}x{}", &key[..at], &key[at + 1..])), "{at}");
            }
        }
    }
}
