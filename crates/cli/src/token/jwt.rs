//! `wingbeat token jwt`: signs a token as a backend of the standalone server would.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use serde_json::Value;
use wingbeat_base::setting::secret;
use wingbeat_standalone::hooks::base64_secrets;

use super::{BoxError, parse, read};
use crate::output;
use crate::seconds::timeout_seconds;
use crate::secret::Secret;

#[derive(Args, Debug)]
pub(super) struct Jwt {
    /// The server's JWT secret; given OLD,NEW, the command signs with the new one
    #[arg(long, value_name = "SECRET", env = "WINGBEAT_JWT_SECRET", hide_env_values = true)]
    jwt_secret: Option<Secret>,
    /// Base64-encoded secret, as passed to the server; --jwt-secret takes precedence if both are set
    #[arg(long, value_name = "SECRET", env = "WINGBEAT_JWT_SECRET_BASE64", hide_env_values = true)]
    jwt_secret_base64: Option<Secret>,
    /// How long the token is valid, unless the claims include `exp`
    #[arg(long, value_name = "TIME", default_value = "3600", value_parser = timeout_seconds)]
    max_age: Duration,
    /// Claim that contains the user ID
    #[arg(long, value_name = "CLAIM", env = "WINGBEAT_USER_CLAIM", default_value = "sub")]
    user_claim: String,
    /// Claims as JSON, such as '{"sub": "7"}', or `-` to read from standard input; `iat` and `exp` are added
    /// automatically
    claims: String,
}

impl Jwt {
    pub(super) fn run(self) -> Result<ExitCode, BoxError> {
        let secret =
            self.newest_secret()?.ok_or("there is no secret: please set WINGBEAT_JWT_SECRET, or give --jwt-secret")?;
        let text = if self.claims == "-" { read("-".as_ref())? } else { self.claims };
        let user = self.user_claim;
        // A claim such as `user.id` is in a nested object. Only its outer key, `user`, is checked.
        let has_user = |key: &String| *key == user || user.starts_with(&format!("{key}."));
        let claims = match parse(&text)? {
            Value::Object(claims) if claims.keys().any(has_user) => claims,
            other => {
                return Err(
                    format!(r#"expected claims with a {user}, such as '{{"{user}": "7"}}', found {other}"#).into()
                );
            }
        };
        output::print(wingbeat::jwt::sign(secret, &claims, self.max_age)?)?;
        Ok(ExitCode::SUCCESS)
    }

    fn newest_secret(&self) -> Result<Option<Vec<u8>>, String> {
        match (&self.jwt_secret, &self.jwt_secret_base64) {
            (Some(text), _) => {
                let mut secrets =
                    secret::list(text).map_err(|why| format!("--jwt-secret or WINGBEAT_JWT_SECRET: {why}"))?;
                Ok(secrets.pop().map(Vec::from))
            }
            (None, Some(text)) => {
                let named = |why| format!("--jwt-secret-base64 or WINGBEAT_JWT_SECRET_BASE64: {why}");
                Ok(base64_secrets(text).map_err(named)?.pop())
            }
            (None, None) => Ok(None),
        }
    }
}
