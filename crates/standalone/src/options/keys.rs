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
    /// Accepts only tokens with this `iss`
    #[arg(long, value_name = "ISSUER", env = "WINGBEAT_ISSUER")]
    pub(super) issuer: Option<String>,
    /// Accepts only tokens with this `aud` [default: only tokens without one]
    #[arg(long, value_name = "AUDIENCE", env = "WINGBEAT_AUDIENCE")]
    audience: Option<String>,
    /// Reads the audience from this claim, such as client_id [default: aud]
    #[arg(long, value_name = "CLAIM", env = "WINGBEAT_AUDIENCE_CLAIM")]
    audience_claim: Option<String>,
}

impl VerifierOptions {
    pub(super) fn verifier(&self) -> Result<Verifier, String> {
        if self.audience_claim.is_some() && self.audience.is_none() {
            return Err(named("audience-claim")("expected --audience AUDIENCE beside it, found none".into()));
        }
        for (flag, value) in [("issuer", &self.issuer), ("audience", &self.audience)] {
            if value.as_deref() == Some("") {
                return Err(named(flag)(format!("expected the {flag} of your tokens, found nothing")));
            }
        }
        let verifier = match (&self.jwt_secret, &self.jwt_key, &self.jwks) {
            (Some(secrets), None, None) => self.expecting(from_secrets(secrets).map_err(named("jwt-secret"))?),
            (None, Some(path), None) => self.expecting(from_file(path).map_err(named("jwt-key"))?),
            (None, None, Some(url)) => self.of_provider(url).map_err(named("jwks"))?,
            (None, None, None) => {
                return Err("expected a key for tokens, found none or an empty one: set WINGBEAT_JWT_SECRET, or give \
                            --jwt-key FILE or --jwks URL. A server needs no key if --public is its only rule"
                    .into());
            }
            _ => {
                return Err(
                    "expected one of --jwt-secret, --jwt-key and --jwks, or of their variables, found several".into()
                );
            }
        };
        Ok(self.audience_claim.iter().fold(verifier, Verifier::with_audience_claim))
    }

    fn expecting(&self, verifier: Verifier) -> Verifier {
        self.audience.iter().fold(self.issuer.iter().fold(verifier, Verifier::with_issuer), Verifier::with_audience)
    }

    fn of_provider(&self, url: &str) -> Result<Verifier, String> {
        let (issuer, audience) = self.issuer.as_ref().zip(self.audience.as_ref()).ok_or(
            "expected --issuer ISSUER and --audience AUDIENCE beside it, because a provider signs the tokens of other \
             applications with the same keys",
        )?;
        Jwks::danger_allow_http(url).map_err(|error| error.to_string())?;
        let jwks =
            Jwks::new(url).map_err(|_| "expected https://, found http:// with another host than this machine")?;
        Verifier::from_jwks(jwks, issuer, audience).map_err(|error| error.to_string())
    }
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
