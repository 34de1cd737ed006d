//! Reads the header of a token, and checks its signature. A key is never taken from the header: `jwk`, `jku`, `x5c` and
//! `x5u` are ignored like all unknown fields, because anybody can write them.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::{Algorithm, AlgorithmFamily};
use wingbeat_phoenix::hooks::shorten;

use crate::error::Cause;
use crate::key::Key;
use crate::kind;
use crate::object::JsonObject;
use crate::parts::TokenParts;

/// A token that is not verified yet.
pub(crate) struct UnverifiedToken<'a> {
    algorithm: Algorithm,
    kid: Option<String>,
    /// Whether the header has a `nonce`, as that of a token for Microsoft Graph does.
    pub(crate) has_nonce: bool,
    pub(crate) parts: TokenParts<'a>,
}

/// Which keys may have signed a token that has no `kid`.
#[derive(Clone, Copy)]
pub(crate) enum WithoutKid {
    /// Only the keys that have no `kid` either.
    UnnamedKeys,
    #[cfg(feature = "jwks")]
    AllKeys,
}

impl<'a> UnverifiedToken<'a> {
    pub(crate) fn parse(token: &'a str) -> Result<Self, Cause> {
        let malformed = |why: &str| Cause::Malformed(why.to_owned());
        check_form(token).map_err(Cause::Malformed)?;
        let header = token.split('.').next().and_then(|header| URL_SAFE_NO_PAD.decode(header).ok());
        let header = header.as_deref().and_then(|header| JsonObject::parse(str::from_utf8(header).ok()?));
        let header = header.ok_or_else(|| malformed("expected a JSON object in base64url as its header"))?;
        // RFC 7515 §4.1.11: a recipient that does not understand a critical extension must refuse the token.
        if header.raw("crit").is_some() {
            return Err(malformed("its header has crit, and no extension is supported"));
        }
        if let Some(typ) = header.text("typ") {
            kind::check_type(&typ)?;
        }
        let algorithm = match &*header.text("alg").ok_or_else(|| malformed("its header has no alg"))? {
            "Ed25519" => Algorithm::EdDSA, // the name in RFC 9864
            name => name.parse().map_err(|_| Cause::UnknownAlgorithm(shorten(name).to_owned()))?,
        };
        let parts =
            TokenParts::split(token).ok_or_else(|| malformed("expected base64url without padding in its parts"))?;
        Ok(Self {
            algorithm,
            kid: header.text("kid").map(String::from),
            has_nonce: header.raw("nonce").is_some(),
            parts,
        })
    }

    /// Checks that one of `keys` has signed the token.
    pub(crate) fn check_signature(&self, keys: &[Key], without_kid: WithoutKid) -> Result<(), Cause> {
        let selected = self.select_keys(keys, without_kid);
        if selected.is_empty() {
            return Err(self.why_no_key_fits(keys));
        }
        if selected.iter().any(|key| self.parts.is_signed_by(key, self.algorithm)) {
            Ok(())
        } else {
            Err(Cause::Signature)
        }
    }

    /// Returns the keys that fit the token's algorithm and `kid`.
    fn select_keys<'k>(&self, keys: &'k [Key], without_kid: WithoutKid) -> Vec<&'k Key> {
        let algorithm = self.algorithm;
        let kid = self.kid.as_deref();
        // RFC 8725 §3.1: a key is used with one algorithm.
        let family = keys.iter().filter(|key| key.key.family() == algorithm.family());
        let fitting = family.clone().filter(|key| key.algorithm.is_none_or(|own| own == algorithm));
        match (kid, without_kid) {
            // If some key has the token's `kid`, keys without a `kid` are not tried. Several keys may have the same
            // `kid` (RFC 7517 §4.5).
            (Some(_), _) if family.clone().any(|key| key.kid.as_deref() == kid) => {
                fitting.filter(|key| key.kid.as_deref() == kid).collect()
            }
            (Some(_), _) | (None, WithoutKid::UnnamedKeys) => fitting.filter(|key| key.kid.is_none()).collect(),
            #[cfg(feature = "jwks")]
            (None, WithoutKid::AllKeys) => fitting.collect(),
        }
    }

    /// The cause of the refusal if `select_keys` finds none of `keys`.
    fn why_no_key_fits(&self, keys: &[Key]) -> Cause {
        let Some(kid) = self.kid.as_deref() else { return Cause::WrongAlgorithm(self.algorithm) };
        let is_known = keys.iter().any(|key| key.kid.as_deref() == Some(kid));
        // The error is "unknown key" only if the keys look like a provider's, which all have a `kid`, and the token
        // needs a public key, because a provider publishes no secrets.
        let may_lack_key = keys.iter().all(|key| key.kid.is_some()) && !self.needs_secret();
        if may_lack_key && !is_known {
            Cause::UnknownKey(shorten(kid).to_owned())
        } else {
            Cause::WrongAlgorithm(self.algorithm)
        }
    }

    /// Whether the token's algorithm uses a secret instead of a public key.
    pub(crate) fn needs_secret(&self) -> bool {
        self.algorithm.family() == AlgorithmFamily::Hmac
    }

    /// Whether newer keys of a provider could verify a token that `keys` do not.
    #[cfg(feature = "jwks")]
    pub(crate) fn may_have_new_key(&self, keys: &[Key]) -> bool {
        !keys.iter().any(|key| key.kid.is_some() && key.kid == self.kid)
    }
}

/// Refuses a token with one of the mistakes that are common in a new client: the prefix `Bearer `, or a token that is no
/// signed JWT. The error names the mistake.
fn check_form(token: &str) -> Result<(), String> {
    if token.get(..7).is_some_and(|start| start.eq_ignore_ascii_case("bearer ")) {
        return Err("it begins with \"Bearer \"; remove that".to_owned());
    }
    if token.starts_with("ya29.") {
        return Err("it is an opaque access token for Google's APIs: the page must send the ID token".to_owned());
    }
    match token.split('.').count() {
        3 => Ok(()),
        5 => Err("expected 3 parts between dots, found 5; it is probably an encrypted token for the provider itself, \
                  as Auth0 issues without an audience: the page must request a token for the audience of your API"
            .to_owned()),
        parts => Err(format!(
            "expected 3 parts between dots, found {parts}; if it is an opaque access token, only its provider can verify \
             it: the page must request a JWT for the audience of your API"
        )),
    }
}
