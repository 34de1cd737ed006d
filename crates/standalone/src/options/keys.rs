//! The options that say how tokens are verified.

use std::fs::File;
use std::io::Read as _;

use clap::Args;
use wingbeat::jwt::{Jwks, Verifier};

use super::{named, values};

/// The limit for the file of `--jwt-key`, in bytes.
const MAX_FILE_BYTES: u64 = 1 << 20;

#[derive(Args, Default, PartialEq)]
pub(super) struct VerifierOptions {
    /// Accepts tokens that are signed with this secret of at least 32 bytes; OLD,NEW accepts two secrets
    #[arg(long, value_name = "SECRET", env = "WINGBEAT_JWT_SECRET", hide_env_values = true)]
    jwt_secret: Option<String>,
    /// Accepts tokens that match a public key in this PEM file
    #[arg(long, value_name = "FILE", env = "WINGBEAT_JWT_KEY", hide_env_values = true)]
    jwt_key: Option<String>,
    /// Accepts the tokens of the identity provider whose keys are at this URL; needs --issuer and --audience
    #[arg(long, value_name = "URL", env = "WINGBEAT_JWKS", hide_env_values = true)]
    jwks: Option<String>,
    /// Accepts only tokens with this `iss`; repeat it or give a JSON list for several, which must share their user ids
    #[arg(long, value_name = "ISSUER", env = "WINGBEAT_ISSUER")]
    pub(super) issuer: Vec<String>,
    /// Accepts only tokens with this `aud`; repeat it or give a JSON list for several [default: only tokens without one]
    #[arg(long, value_name = "AUDIENCE", env = "WINGBEAT_AUDIENCE")]
    audience: Vec<String>,
    /// Reads the audience from this claim, such as client_id [default: aud]
    #[arg(long, value_name = "CLAIM", env = "WINGBEAT_AUDIENCE_CLAIM")]
    audience_claim: Option<String>,
    /// Reads the id of the user from this claim, such as user_id [default: sub]
    #[arg(long, value_name = "CLAIM", env = "WINGBEAT_USER_CLAIM")]
    user_claim: Option<String>,
}

impl VerifierOptions {
    /// One rule holds for all tokens: one of the keys, one of the issuers, and one of the audiences.
    pub(super) fn verifier(&self) -> Result<Verifier, String> {
        let mut issuers = names("issuer", &self.issuer)?.into_iter();
        let mut audiences = names("audience", &self.audience)?.into_iter();
        if self.audience_claim.is_some() && self.audience.is_empty() {
            return Err(named("audience-claim")("expected --audience AUDIENCE beside it, found none".into()));
        }
        if issuers.len() > 1 {
            tracing::warn!("all issuers share one set of user ids: the same id from two issuers is the same user");
        }
        let of_secrets = self.jwt_secret.as_deref().map(from_secrets).transpose().map_err(named("jwt-secret"))?;
        let of_file = self.jwt_key.as_deref().map(from_file).transpose().map_err(named("jwt-key"))?;
        let of_provider = self.jwks.as_deref().map(|url| from_provider(url, issuers.next(), audiences.next()));
        let verifiers = [of_provider.transpose().map_err(named("jwks"))?, of_file, of_secrets];
        let verifier = verifiers.into_iter().flatten().reduce(|first, other| first.with_keys_of(&other)).ok_or(
            "expected a key for tokens, found none or an empty one: set WINGBEAT_JWT_SECRET, or give --jwt-key FILE or \
             --jwks URL. A server needs no key if --public is its only rule",
        )?;
        let verifier = audiences.fold(issuers.fold(verifier, Verifier::with_issuer), Verifier::with_audience);
        Ok(self.audience_claim.iter().fold(verifier, Verifier::with_audience_claim))
    }

    pub(super) fn user_claim(&self) -> Result<&str, String> {
        match self.user_claim.as_deref().unwrap_or("sub") {
            name if name.is_empty()
                || name.contains(|letter: char| letter.is_whitespace() || "{}'\"".contains(letter)) =>
            {
                Err(named("user-claim")(format!("expected the name of a claim, such as user_id, found {name:?}")))
            }
            name => Ok(name),
        }
    }
}

/// Reads the values of `--issuer` or `--audience`. Only a JSON list holds several, because one name may have spaces
/// and commas: `My App` must not accept `App`.
fn names(flag: &str, given: &[String]) -> Result<Vec<String>, String> {
    let mut names = Vec::new();
    for text in given {
        let listed: Vec<String> = serde_json::from_str(text).unwrap_or_else(|_| vec![text.clone()]);
        if listed.is_empty() || listed.iter().any(String::is_empty) {
            return Err(named(flag)(format!("expected the {flag} of your tokens, found nothing")));
        }
        names.extend(listed);
    }
    Ok(names)
}

fn from_provider(url: &str, issuer: Option<String>, audience: Option<String>) -> Result<Verifier, String> {
    let (issuer, audience) = issuer.zip(audience).ok_or(
        "expected --issuer ISSUER and --audience AUDIENCE beside it, because a provider signs the tokens of other \
         applications with the same keys",
    )?;
    Jwks::danger_allow_http(url).map_err(|error| error.to_string())?;
    let jwks = Jwks::new(url).map_err(|_| "expected https://, found http:// with another host than this machine")?;
    Verifier::from_jwks(jwks, issuer, audience).map_err(|error| error.to_string())
}

fn from_secrets(text: &str) -> Result<Verifier, String> {
    if text.contains("-----BEGIN") {
        return Err("expected a secret, found PEM; use --jwt-key FILE".into());
    }
    let hint = "`openssl rand -hex 32` makes one, and a comma separates two";
    Verifier::from_secrets(values::secrets(text)?).map_err(|error| format!("{error}; {hint}"))
}

fn from_file(path: &str) -> Result<Verifier, String> {
    if path.contains("-----BEGIN") {
        return Err("expected the name of a file, found PEM; write it into a file".into());
    }
    let mut pem = Vec::new();
    match File::open(path).and_then(|file| file.take(MAX_FILE_BYTES + 1).read_to_end(&mut pem)) {
        // The value is not shown, because it may be a secret in the wrong variable.
        Err(error) => Err(format!("expected the name of a PEM file, but cannot read it: {error}")),
        Ok(bytes) if bytes as u64 > MAX_FILE_BYTES => {
            Err(format!("expected at most {MAX_FILE_BYTES} bytes in {path:?}, found more"))
        }
        Ok(_) => Verifier::from_pem(pem).map_err(|error| format!("{path:?}: {error}")),
    }
}
