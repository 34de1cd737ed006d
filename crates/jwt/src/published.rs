//! Reads the key set that a provider publishes. Anybody can read such a set, so a secret in it is never used.

use std::collections::BTreeMap;

use serde_json::Value;
use wingbeat_phoenix::hooks::shorten;
use wingbeat_websocket::hooks::redact;

use crate::expected::show;
use crate::jwks::{self, JwkError};
use crate::key::Key;
use crate::pem;

/// The most unusable keys of one set that get a warning. Each warning is a line in the log.
const MAX_NAMED_KEYS: usize = 32;

/// The keys of a set that verify signatures.
#[derive(Default)]
pub struct Published {
    /// The usable keys. The list is empty if the provider has withdrawn all of them.
    pub keys: Vec<Key>,
    /// A warning for each signing key of the set that cannot be used (RFC 7517 §5), and a further warning if no usable
    /// key is left.
    pub warnings: Vec<String>,
}

impl Published {
    fn add(&mut self, kid: &str, key: Result<Key, String>) {
        match key {
            Ok(key) => self.keys.push(key),
            Err(why) if self.warnings.len() < MAX_NAMED_KEYS => {
                let kid = shorten(kid);
                self.warnings.push(format!("ignoring a key of the provider: the key {kid:?} cannot be used: {why}"));
            }
            Err(_) => {}
        }
    }
}

/// Reads the body of a provider's answer. The error says why it is not a set of keys.
pub fn read(body: &[u8]) -> Result<Published, String> {
    let text = String::from_utf8_lossy(body);
    let mut published = match read_certificates(&text) {
        Some(published) => published,
        None => read_set(&text)?,
    };
    if published.keys.is_empty() {
        published.warnings.push("the provider has no usable key for signatures, so all tokens are refused".to_owned());
    }
    Ok(published)
}

/// Reads the form in which Firebase publishes keys: an object with a certificate for each `kid`.
fn read_certificates(text: &str) -> Option<Published> {
    let certificates: BTreeMap<String, String> = serde_json::from_str(text).ok()?;
    if certificates.is_empty() || !certificates.values().all(|pem| pem.starts_with("-----BEGIN CERTIFICATE")) {
        return None;
    }
    let mut published = Published::default();
    for (kid, certificate) in certificates {
        match pem::read(certificate.as_bytes()) {
            Ok(keys) => published.keys.extend(keys.into_iter().map(|key| Key { kid: Some(kid.clone()), ..key })),
            Err(why) => published.add(&kid, Err(why)),
        }
    }
    Some(published)
}

fn read_set(text: &str) -> Result<Published, String> {
    let listed = jwks::list(text).map_err(|error| explain_other_document(text, error))?;
    let mut published = Published::default();
    // Keys for encryption are normal in a set, so they cause no warning.
    for jwk in listed.iter().filter(|jwk| !jwks::is_for_encryption(jwk)) {
        published.add(jwk["kid"].as_str().unwrap_or_default(), read_key(jwk));
    }
    Ok(published)
}

/// Says what the provider has sent instead of a set of keys.
fn explain_other_document(text: &str, error: JwkError) -> String {
    const ADVICE: &str = "use the jwks_uri in the provider's /.well-known/openid-configuration";

    let text = text.trim_start_matches('\u{FEFF}').trim();
    let json: Value = serde_json::from_str(text).unwrap_or_default();
    let found = if let Some(address) = json["jwks_uri"].as_str() {
        let address = show(Some(&redact::url(address).into()));
        format!("an OpenID configuration; use the address in its jwks_uri, {address}")
    } else if text.starts_with('<') {
        format!("an HTML or XML page, probably of a login, a website or a firewall; {ADVICE}")
    } else if text.starts_with("-----BEGIN") {
        format!("PEM; give it to --jwt-key or Verifier::from_pem, or {ADVICE}")
    } else if text.is_empty() {
        format!("an empty body; {ADVICE}")
    } else {
        return format!("expected a set of keys: {}; {ADVICE}", explain(error));
    };
    format!("expected a set of keys, found {found}")
}

fn read_key(jwk: &Value) -> Result<Key, String> {
    if let Some(usage) = jwks::other_use(jwk) {
        return Err(format!("expected the use sig, found {:?}", shorten(usage)));
    }
    jwks::read(jwk).map_err(explain).and_then(|key| key.check_public().map(|()| key))
}

fn explain(error: JwkError) -> String {
    match error {
        JwkError::Short(_) => "expected a public key, found a secret".to_owned(),
        JwkError::NoSet(error) => error.to_string(),
        JwkError::Unusable(_, error) => jwks::why_unusable(&error),
    }
}
