//! Creates random secrets. Also keeps secrets from the command line out of `Debug` output, and out of clap's errors,
//! which quote arguments.

use std::fmt;

use clap::error::{ContextKind, ContextValue, ErrorKind};

/// The options whose values may hold a password or a token.
const SECRET_OPTIONS: [&str; 7] = ["--header", "--inspect", "--param", "--params", "--proxy", "--set", "--token"];

/// An unexpected argument of at least this many bytes may be a secret. No command accepts a shorter secret.
const SECRET_BYTES: usize = 16;

/// The value of an option that is, or may hold, a secret.
#[derive(Clone)]
pub(crate) struct Secret(pub(crate) String);

impl From<String> for Secret {
    fn from(value: String) -> Self {
        Self(value)
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// Creates a secret of 32 random bytes, as hexadecimal digits.
pub(crate) fn random_secret() -> Result<String, getrandom::Error> {
    let mut bytes = [0_u8; 32];
    getrandom::fill(&mut bytes)?;
    Ok(bytes.iter().map(|byte| format!("{byte:02x}")).collect())
}

/// Masks the argument that `error` repeats, if it may be a secret.
pub(crate) fn mask(mut error: clap::Error) -> clap::Error {
    let context = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    let (kind, is_secret) = match error.kind() {
        ErrorKind::UnknownArgument => (ContextKind::InvalidArg, false),
        ErrorKind::InvalidSubcommand => (ContextKind::InvalidSubcommand, false),
        _ => {
            let option = context(ContextKind::InvalidArg);
            let name = option.split([' ', '=', '[']).next().unwrap_or_default();
            (ContextKind::InvalidValue, SECRET_OPTIONS.contains(&name))
        }
    };
    let text = context(kind);
    if !text.is_empty() && (is_secret || may_be_secret(&text)) {
        error.insert(kind, ContextValue::String("***".into()));
        // Remove clap's suggestions, because they quote the argument too.
        error.remove(ContextKind::Suggested);
    }
    error
}

/// Whether `text` is long, and neither a number nor the misspelt name of an option.
fn may_be_secret(text: &str) -> bool {
    let is_name = |name: &str| name.bytes().all(|byte| byte.is_ascii_lowercase() || matches!(byte, b'-' | b'_'));
    text.len() >= SECRET_BYTES && !text.strip_prefix("--").is_some_and(is_name) && text.parse::<f64>().is_err()
}
