//! Checks the API key with which a request to the HTTP API authenticates.

use http::HeaderMap;
use http::header::AUTHORIZATION;
use sha2::{Digest as _, Sha256};
use subtle::{Choice, ConstantTimeEq as _};
use wingbeat_base::setting::Leak;

/// The minimum length of an API key. Requests with a wrong key have no rate limit, so a key must be too long to guess.
const MIN_KEY_CHARACTERS: usize = 16;

/// The hashes of the API keys. All hashes are equally long, so the time of a comparison does not reveal the length of a
/// key.
pub(super) struct ApiKeys(Vec<[u8; 32]>);

impl ApiKeys {
    /// Checks and hashes the keys. The error describes why a key is invalid, but does not contain the key.
    pub(super) fn new(keys: &[Result<String, String>]) -> Result<Self, String> {
        let hash = |key: &String| match key.len() {
            _ if !key.bytes().all(|byte| byte.is_ascii_graphic()) => Err(format!(
                "expected only visible ASCII characters, found a space or another character{}",
                Leak::hint(key)
            )),
            length @ ..MIN_KEY_CHARACTERS => Err(format!(
                "expected at least {MIN_KEY_CHARACTERS} characters, found {length}; `openssl rand -hex 32` makes a key"
            )),
            _ => Ok(Sha256::digest(key).into()),
        };
        keys.iter().map(|key| hash(key.as_ref().map_err(String::clone)?)).collect::<Result<_, _>>().map(Self)
    }

    /// Compares the bearer token (RFC 6750 §2.1) with all keys, in constant time. The error is the text for the 401
    /// response.
    pub(super) fn check(&self, headers: &HeaderMap) -> Result<(), &'static str> {
        let field = headers.get(AUTHORIZATION).ok_or("expected `Bearer KEY`, found no such header field")?;
        let token = field.to_str().ok().and_then(|field| field.split_once(' '));
        let (_, token) = token
            .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"))
            .ok_or("expected `Bearer KEY`, found another form")?;
        let hash = Sha256::digest(token.trim());
        let is_known = self.0.iter().fold(Choice::from(0), |found, key| found | key[..].ct_eq(&hash[..]));
        if is_known.into() { Ok(()) } else { Err("the key is wrong") }
    }
}
