//! `wingbeat serve --supabase`: serves clients of Supabase Realtime.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::Args;
use serde_json::json;
use wingbeat::Endpoint;
use wingbeat::supabase::{Grants, KeyError, Keys, SharedKeys, Supabase as Dialect, hooks, policy_fn, sign};
use wingbeat_base::setting::secret;

use crate::files;
use crate::secret::{Secret, all_keys, random_secret};

/// How long the API key is valid that the server creates for development.
const DEVELOPMENT_KEY_AGE: Duration = Duration::from_hours(365 * 24);

/// The role of a backend. As on Supabase, it may use every private channel.
const SERVICE_ROLE: &str = "service_role";

/// The quotes that may remain around a key from an env file.
const QUOTES: [char; 2] = ['"', '\''];

/// Options for Supabase clients and their tokens.
#[derive(Args, Debug)]
pub(crate) struct SupabaseArgs {
    /// Serve Supabase Realtime clients at /realtime/v1, with broadcast and presence in public channels; without an
    /// option of the standalone server, such as --jwt-secret or --public, there is no /socket
    #[arg(long, env = "WINGBEAT_SUPABASE")]
    supabase: bool,
    /// Signing secret for Supabase client tokens, at least 32 bytes; if unset, the server generates a random secret and
    /// prints an API key
    #[arg(long, value_name = "SECRET", env = "SUPABASE_JWT_SECRET", hide_env_values = true)]
    supabase_jwt_secret: Option<Secret>,
    /// Also accept tokens signed with the keys in this JWKS file, which a Supabase project serves at
    /// /auth/v1/.well-known/jwks.json; reloaded on SIGHUP
    #[arg(long, value_name = "FILE", env = "WINGBEAT_SUPABASE_JWKS", hide_env_values = true)]
    supabase_jwks: Option<PathBuf>,
    /// API key for anonymous clients; does not have to be a token
    #[arg(long, value_name = "KEY", env = "SUPABASE_ANON_KEY", hide_env_values = true)]
    supabase_anon_key: Option<Secret>,
    /// API key (sb_secret_..) that gives backends the service role, which can use every private channel; separate
    /// multiple keys with commas
    #[arg(long, value_name = "KEY", env = "SUPABASE_SECRET_KEY", hide_env_values = true)]
    supabase_secret_key: Vec<Secret>,
}

/// The configured server for Supabase Realtime clients, which `mount` adds to the endpoint.
pub(crate) struct Realtime {
    dialect: Dialect,
    example: ClientExample,
    jwks: Option<JwksFile>,
}

/// The file of `--supabase-jwks`, with a handle through which `reload` replaces the keys of the running server.
pub(crate) struct JwksFile {
    path: PathBuf,
    /// The keys that come from other options than `--supabase-jwks`.
    others: Keys,
    in_use: SharedKeys,
}

/// Example code for a client, which the server prints when it starts.
pub(crate) struct ClientExample {
    key: Option<String>,
}

impl SupabaseArgs {
    pub(crate) fn is_enabled(&self) -> bool {
        self.supabase
    }

    pub(crate) fn realtime(&self) -> Result<Option<Realtime>, Box<dyn std::error::Error>> {
        if !self.supabase {
            return Ok(None);
        }
        // An empty value counts as not set: containers often define empty environment variables.
        let given =
            |value: &Option<Secret>| value.clone().map(|Secret(value)| value).filter(|value| !value.trim().is_empty());
        let (secret, generated_key) = match given(&self.supabase_jwt_secret) {
            Some(secret) => (secret, None),
            None => {
                let secret = random_secret()?;
                let key = anon_key(&secret)?;
                (secret, Some(key))
            }
        };
        secret::check(&secret).map_err(|why| format!("--supabase-jwt-secret: {why}"))?;
        let keys = Keys::new().with_secret(secret).map_err(|error| format!("--supabase-jwt-secret: {error}"))?;
        let given_key = given(&self.supabase_anon_key).map(|key| key.trim().to_owned());
        let others = self.with_api_keys(keys, given_key.as_deref().unwrap_or_default())?;
        let keys = match &self.supabase_jwks {
            Some(path) => others.clone().with_jwks(&read_jwks(path)?).map_err(|error| jwks_error(path, error))?,
            None => others.clone(),
        };
        let policy = policy_fn(|claims, _| if claims.role() == SERVICE_ROLE { Grants::ALL } else { Grants::NONE });
        let dialect = Dialect::new(keys).with_policy(policy);
        let jwks = self.supabase_jwks.clone().map(|path| JwksFile { path, others, in_use: dialect.keys() });
        Ok(Some(Realtime { dialect, example: ClientExample { key: given_key.or(generated_key) }, jwks }))
    }

    /// Adds the API keys to `keys`. Fails if the anonymous key and a secret key are swapped, because the anonymous key
    /// is public: the server prints it, and every web page contains it.
    fn with_api_keys(&self, keys: Keys, anon_key: &str) -> Result<Keys, String> {
        if anon_key.trim_start_matches(QUOTES).starts_with("sb_secret_") {
            return Err(
                "--supabase-anon-key: expected a publishable key, found a secret key; use --supabase-secret-key".into(),
            );
        }
        secret::check(anon_key).map_err(|why| format!("--supabase-anon-key: {why}"))?;
        let secret_keys = all_keys(&self.supabase_secret_key).map_err(|why| format!("--supabase-secret-key: {why}"))?;
        secret_keys.into_iter().try_fold(keys.with_api_key(anon_key, "anon"), |keys, key| {
            if key.trim().trim_start_matches(QUOTES).starts_with("sb_publishable_") {
                return Err(
                    "--supabase-secret-key: expected a secret key, found a publishable key; use --supabase-anon-key"
                        .into(),
                );
            }
            Ok(keys.with_api_key(key, SERVICE_ROLE))
        })
    }
}

fn read_jwks(path: &Path) -> Result<String, String> {
    if path.to_string_lossy().contains("\"kty\"") {
        return Err("--supabase-jwks: expected the name of a file, found JSON; write it into a file".into());
    }
    files::read_text(path).map_err(|error| jwks_error(path, error))
}

fn jwks_error(path: &Path, error: impl std::fmt::Display) -> String {
    format!("--supabase-jwks {}: {error}", path.display())
}

fn anon_key(secret: &str) -> Result<String, Box<dyn std::error::Error>> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?;
    let iat = now.as_secs();
    let exp = (now + DEVELOPMENT_KEY_AGE).as_secs();
    Ok(sign(secret, &json!({ "role": "anon", "iss": "wingbeat", "iat": iat, "exp": exp }))?)
}

impl Realtime {
    pub(crate) fn mount(self, endpoint: Endpoint) -> (Endpoint, Option<ClientExample>, Option<JwksFile>) {
        (hooks::mount(self.dialect, endpoint), Some(self.example), self.jwks)
    }
}

impl JwksFile {
    /// Reads the file again, and logs the result.
    pub(crate) fn reload(&self) {
        let keys = read_jwks(&self.path).and_then(|jwks| match self.others.clone().with_jwks(&jwks) {
            // If the new file has no usable key, still stop accepting the keys of the old file: keep only the keys from
            // other options. `with_jwks` has already logged why each new key is unusable.
            Err(KeyError::Unusable(..) | KeyError::Short(_)) => Ok(self.others.clone()),
            keys => keys.map_err(|error| jwks_error(&self.path, error)),
        });
        match keys {
            Ok(keys) => {
                self.in_use.replace(keys);
                tracing::info!("reloaded the keys of --supabase-jwks");
            }
            Err(error) => tracing::error!(%error, "cannot reload the keys; the old ones stay"),
        }
    }
}

impl ClientExample {
    /// The lines that show how a client connects to the server at `place`.
    pub(crate) fn lines(&self, place: &str) -> [String; 3] {
        let key = self.key.as_deref().unwrap_or("YOUR ANON KEY");
        let socket = place.replacen("http", "ws", 1);
        [
            format!("serving Supabase Realtime at {place}/realtime/v1"),
            format!("  createClient({place:?}, {key:?})"),
            format!("  new RealtimeClient(\"{socket}/realtime/v1\", {{ params: {{ apikey: {key:?} }} }})"),
        ]
    }
}
