//! The options that say how tokens are verified.

use std::fs::File;

use clap::Args;
use wingbeat::jwt::{Jwks, Verifier};
use wingbeat_base::setting::files;
use wingbeat_base::setting::secret::Secret;

use super::base64_secrets::base64_secrets;
use super::{named, values};
use crate::outgoing::{JwksTlsArgs, ProxyArgs};

/// The limit for the file of `--jwt-key`, in bytes.
const MAX_FILE_BYTES: usize = 1 << 20;

/// The environment variables that give a key.
pub(super) const KEY_VARIABLES: &[&str] = &[
    "WINGBEAT_JWT_SECRET",
    "WINGBEAT_JWT_SECRET_FILE",
    "WINGBEAT_JWT_SECRET_BASE64",
    "WINGBEAT_JWT_SECRET_BASE64_FILE",
    "WINGBEAT_JWT_KEY",
    "WINGBEAT_JWKS",
];

/// This is the first thing that `wingbeat` prints without arguments, so it includes the command of the README.
const NO_KEY: &str = "\
expected a key for tokens, found none or an empty one: set WINGBEAT_JWT_SECRET, or give --jwt-key FILE or --jwks URL. \
A server needs no key if --public is its only rule.

To start a server with an inbox for each user, run:
  export WINGBEAT_JWT_SECRET=$(openssl rand -hex 32) WINGBEAT_API_KEY=$(openssl rand -hex 32)
  wingbeat serve --allow 'inbox:{sub}' --history 'inbox:*'

To try the demo chat, run `wingbeat demo`.";

#[derive(Args, Default, PartialEq)]
pub(super) struct VerifierOptions {
    /// Accept tokens signed with this secret (at least 32 bytes); pass OLD,NEW to accept two secrets
    #[arg(long, value_name = "SECRET", env = "WINGBEAT_JWT_SECRET", hide_env_values = true)]
    jwt_secret: Option<Secret>,
    /// Like --jwt-secret, for a secret that your backend base64-decodes before signing
    #[arg(long, value_name = "SECRET", env = "WINGBEAT_JWT_SECRET_BASE64", hide_env_values = true)]
    jwt_secret_base64: Option<Secret>,
    /// Verify tokens against the public keys in this PEM file
    #[arg(long, value_name = "FILE", env = "WINGBEAT_JWT_KEY", hide_env_values = true)]
    jwt_key: Option<String>,
    /// Accept tokens from the identity provider that publishes its keys at this URL; requires --issuer and --audience
    #[arg(long, value_name = "URL", env = "WINGBEAT_JWKS", hide_env_values = true)]
    jwks: Option<String>,
    #[command(flatten)]
    jwks_tls: JwksTlsArgs,
    /// Accept only tokens with this `iss`; repeat or pass a JSON list for multiple issuers, which must use the same
    /// user IDs
    #[arg(long, value_name = "ISSUER", env = "WINGBEAT_ISSUER")]
    pub(super) issuer: Vec<String>,
    /// Accept only tokens with this `aud`; repeat or pass a JSON list for multiple audiences [default: only tokens
    /// without an audience]
    #[arg(long, value_name = "AUDIENCE", env = "WINGBEAT_AUDIENCE")]
    audience: Vec<String>,
    /// Claim that contains the audience, such as client_id [default: aud]
    #[arg(long, value_name = "CLAIM", env = "WINGBEAT_AUDIENCE_CLAIM")]
    audience_claim: Option<String>,
    /// Claim that contains the user ID, such as user_id [default: sub]
    #[arg(long, value_name = "CLAIM", env = "WINGBEAT_USER_CLAIM")]
    pub(super) user_claim: Option<String>,
}

/// The parts of a verifier. Unlike a verifier with a provider, they fetch nothing.
pub(super) struct VerifierParts {
    /// The verifiers of `--jwt-key`, `--jwt-secret` and `--jwt-secret-base64`.
    own: Vec<Verifier>,
    provider: Option<Jwks>,
    issuers: Vec<String>,
    audiences: Vec<String>,
    audience_claim: Option<String>,
}

impl VerifierParts {
    /// Combines the parts into one verifier, which starts to fetch the keys of the provider. It accepts a token that
    /// matches any of the keys, any of the issuers and any of the audiences.
    pub(super) fn start(self) -> Result<Verifier, String> {
        let mut issuers = self.issuers.into_iter();
        let mut audiences = self.audiences.into_iter();
        // The verifier of a provider takes the first issuer and audience. The others are added below.
        let provider =
            self.provider.and_then(|jwks| Some(Verifier::from_jwks(jwks, issuers.next()?, audiences.next()?)));
        let provider = provider.transpose().map_err(|error| named("jwks")(error.to_string()))?;
        let verifier = provider.into_iter().chain(self.own).reduce(|first, other| first.or_keys_of(&other));
        let mut verifier = verifier.ok_or(NO_KEY)?;

        for issuer in issuers {
            verifier = verifier.with_issuer(issuer);
        }
        for audience in audiences {
            verifier = verifier.with_audience(audience);
        }
        if let Some(claim) = &self.audience_claim {
            verifier = verifier.with_audience_claim(claim);
        }
        Ok(verifier)
    }
}

impl VerifierOptions {
    /// Reads the options, and describes them in `rules`.
    pub(super) fn check(&self, proxy: &ProxyArgs, rules: &mut Vec<String>) -> Result<VerifierParts, String> {
        let issuers = names("issuer", &self.issuer)?;
        let audiences = names("audience", &self.audience)?;
        if self.audience_claim.is_some() && audiences.is_empty() {
            return Err(named("audience-claim")("expected --audience AUDIENCE beside it, found none".into()));
        }
        if self.jwks.is_some() && (issuers.is_empty() || audiences.is_empty()) {
            let why = "expected --issuer ISSUER and --audience AUDIENCE beside it, because a provider signs the tokens \
                       of other applications with the same keys";
            return Err(named("jwks")(why.into()));
        }
        if issuers.len() > 1 {
            tracing::warn!("all issuers share one set of user ids: the same id from two issuers is the same user");
        }
        let mut own = Vec::new();
        if let Some(path) = &self.jwt_key {
            own.push(from_file(path).map_err(named("jwt-key"))?);
            rules.push(format!("public keys for tokens: in {path:?}"));
        }
        if let Some(text) = &self.jwt_secret {
            own.push(from_secrets(text).map_err(named("jwt-secret"))?);
            rules.push(format!("shared keys for tokens: {}", values::secrets(text)?.len()));
        }
        if let Some(text) = &self.jwt_secret_base64 {
            let secrets = base64_secrets(text).map_err(named("jwt-secret-base64"))?;
            rules.push(format!("shared keys for tokens, in base64: {}", secrets.len()));
            own.push(from_decoded(secrets).map_err(named("jwt-secret-base64"))?);
        }
        let url = self.jwks.as_deref();
        let provider = url.map(|url| self.jwks_tls.jwks(url, proxy)).transpose()?;
        let policy = self.jwks_tls.policy(url)?;
        if let Some(url) = url
            && let Some(policy) = policy
        {
            rules.push(format!("provider: {}, {policy}{}", values::host(url), proxy.describe(url)?));
        }
        if own.is_empty() && provider.is_none() {
            return Err(NO_KEY.into());
        }
        let or = |names: &[String], none: &str| if names.is_empty() { none.to_owned() } else { format!("{names:?}") };
        let claim = self.audience_claim.as_deref().unwrap_or("aud");
        rules.push(format!("issuer: {}", or(&issuers, "any")));
        rules.push(format!("audience: {} in the claim {claim:?}", or(&audiences, "none")));
        rules.push(format!("user id: in the claim {:?}", self.user_claim()?));
        Ok(VerifierParts { own, provider, issuers, audiences, audience_claim: self.audience_claim.clone() })
    }

    pub(super) fn user_claim(&self) -> Result<&str, String> {
        let name = self.user_claim.as_deref().unwrap_or("sub");
        let is_forbidden = |letter: char| letter.is_whitespace() || "{}'\"".contains(letter);
        if name.is_empty() || name.contains(is_forbidden) {
            return Err(named("user-claim")(format!("expected the name of a claim, such as user_id, found {name:?}")));
        }
        Ok(name)
    }
}

/// Reads the values of `--issuer` or `--audience`. Only a JSON list holds several, because one name may have spaces
/// and commas: `My App` must not accept `App`.
fn names(flag: &str, given: &[String]) -> Result<Vec<String>, String> {
    let mut names = Vec::new();
    for text in given {
        let listed: Vec<String> = serde_json::from_str(text).unwrap_or_else(|_| {
            if text.starts_with('[') {
                let why =
                    "the value is no JSON list, and counts as one name; in a shell, put single quotes around a list";
                tracing::warn!("{}", named(flag)(why.into()));
            }
            vec![text.clone()]
        });
        if listed.is_empty() || listed.iter().any(String::is_empty) {
            return Err(named(flag)(format!("expected the {flag} of your tokens, found nothing")));
        }
        names.extend(listed);
    }
    Ok(names)
}

fn from_secrets(text: &str) -> Result<Verifier, String> {
    if text.contains("-----BEGIN") {
        return Err("expected a secret, found PEM; use --jwt-key FILE".into());
    }
    let hint = "`openssl rand -hex 32` makes one, and a comma separates two";
    Verifier::from_secrets(values::secrets(text)?).map_err(|error| format!("{error}; {hint}"))
}

fn from_decoded(secrets: Vec<Vec<u8>>) -> Result<Verifier, String> {
    let hint = "`openssl rand -base64 32` makes one, and a comma separates two";
    Verifier::from_secrets(secrets).map_err(|error| format!("after decoding, {error}; {hint}"))
}

fn from_file(path: &str) -> Result<Verifier, String> {
    if path.contains("-----BEGIN") {
        return Err("expected the name of a file, found PEM; write it into a file".into());
    }
    // The value is not shown, because it may be a secret in the wrong variable.
    let pem = File::open(path).and_then(|file| files::read(file, MAX_FILE_BYTES));
    let pem = pem.map_err(|error| format!("expected the name of a PEM file, but cannot read it: {error}"))?;
    Verifier::from_pem(pem).map_err(|error| format!("{path:?}: {error}"))
}
