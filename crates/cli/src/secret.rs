//! Creates random secrets. Also keeps secrets from the command line out of clap's errors, which quote arguments.

use clap::error::{ContextKind, ContextValue, ErrorKind};
pub(crate) use wingbeat_base::setting::secret::Secret;
use wingbeat_base::setting::secret::list;

/// The options whose values may hold a password or a token.
const SECRET_OPTIONS: [&str; 7] = ["--header", "--inspect", "--param", "--params", "--proxy", "--set", "--token"];

/// An unexpected argument of at least this many bytes may be a secret. No command accepts a shorter secret.
const SECRET_BYTES: usize = 16;

/// The keys of an option that takes a list, and may be repeated.
pub(crate) fn all_keys(given: &[Secret]) -> Result<Vec<&str>, String> {
    Ok(given.iter().map(|text| list(text)).collect::<Result<Vec<_>, _>>()?.concat())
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
