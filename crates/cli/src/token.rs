//! `wingbeat token`: creates and verifies tokens in the format of Phoenix.Token, and signs JWTs for the standalone
//! server.

mod jwt;

use std::fs;
use std::io;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::{Args, Subcommand};
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use wingbeat::token::{Dated, MAX_TOKEN_BYTES, MaxAge, SignOptions, TokenError, Tokens, VerifyOptions};
use wingbeat_base::setting::{Leak, secret};

use crate::exit::BoxError;
use crate::seconds::seconds;
use crate::secret::Secret;
use crate::{files, output, variables};
use jwt::Jwt;

/// Prefixes of encrypted tokens: the current one, and that of plug_crypto 1.
const ENCRYPTED: [&str; 2] = ["XCP.", "QTEyOEdDTQ."];

/// Maximum size of a secret, a token or data, in bytes. No valid token is longer.
const MAX_INPUT_BYTES: usize = 4 * MAX_TOKEN_BYTES;

/// Sign, encrypt, verify, and decrypt Phoenix.Token tokens, and sign JWTs
#[derive(Args, Debug)]
pub(crate) struct Token {
    #[command(subcommand)]
    command: TokenSubcommand,
}

#[derive(Debug, Subcommand)]
enum TokenSubcommand {
    /// Sign or encrypt data and print the token
    Sign(Sign),
    /// Verify or decrypt a token and print its data as JSON
    #[command(after_help = "Exit status:
  0  the token is valid
  1  the token could not be checked, for example because no secret was set
  2  invalid command-line arguments
  3  the token is invalid: it was modified, signed with another secret or salt,
     or dated more than 60 seconds in the future
  4  the token has expired
  5  no token was provided")]
    Verify(Verify),
    /// Sign and print a JWT for `wingbeat serve --jwt-secret`
    Jwt(Jwt),
}

/// Options for the secret and the salt.
#[derive(Args, Debug)]
struct SecretArgs {
    /// Secret key base, at least 20 bytes; visible to other users of this machine in the process list [env:
    /// WINGBEAT_SECRET]
    #[arg(long, value_name = "SECRET", conflicts_with = "secret_file")]
    secret: Option<Secret>,
    /// Read the secret from a file (`-` for standard input), ignoring trailing newlines
    #[arg(long, value_name = "FILE")]
    secret_file: Option<PathBuf>,
    /// Purpose of the token; verification requires the salt that the token was signed with
    #[arg(long, default_value = "user socket")]
    salt: String,
}

#[derive(Args, Debug)]
struct Sign {
    #[command(flatten)]
    key: SecretArgs,
    /// How long the token is valid
    #[arg(long, value_name = "TIME|infinity", default_value = "86400", value_parser = max_age, allow_negative_numbers = true)]
    max_age: MaxAge,
    /// Signing time, in seconds since the Unix epoch [default: now]
    #[arg(long, value_name = "SECONDS", value_parser = seconds)]
    signed_at: Option<Duration>,
    /// Encrypt the token so that clients cannot read its data
    #[arg(long)]
    encrypt: bool,
    /// Print the token as JSON: {"token": ...}
    #[arg(long)]
    json: bool,
    /// Token data as JSON, such as 42, '"ada"' or '{"id": 1}'; use `-` to read from standard input
    #[arg(allow_negative_numbers = true)]
    data: String,
}

#[derive(Args, Debug)]
struct Verify {
    #[command(flatten)]
    key: SecretArgs,
    /// Maximum token age [default: the maximum age set when the token was signed]
    #[arg(long, value_name = "TIME|infinity", value_parser = max_age, allow_negative_numbers = true)]
    max_age: Option<MaxAge>,
    /// Allowed clock skew between the signer and this machine; the signer's clock can always be up to 60 seconds ahead
    #[arg(long, value_name = "TIME", default_value = "0", value_parser = seconds)]
    leeway: Duration,
    /// Print the result as JSON: {"data": ..., "signed_at_ms": ..., "expires_at_ms": ...} or {"error": ...}
    #[arg(long)]
    json: bool,
    /// Token to verify; use `-` to read from standard input
    token: Option<Secret>,
}

impl Token {
    /// Prints the result on standard output. Errors never contain the secret.
    pub(crate) fn run(self) -> Result<ExitCode, BoxError> {
        match self.command {
            TokenSubcommand::Sign(sign) => sign.run(),
            TokenSubcommand::Verify(verify) => verify.run(),
            TokenSubcommand::Jwt(jwt) => jwt.run(),
        }
    }
}

impl SecretArgs {
    fn tokens(&self) -> Result<Tokens, BoxError> {
        let (source, secret) = match (&self.secret, &self.secret_file) {
            (Some(Secret(secret)), _) => ("--secret".to_owned(), secret.clone()),
            (None, Some(path)) => (format!("--secret-file {}", path.display()), read(path)?),
            (None, None) => ("WINGBEAT_SECRET".to_owned(), secret_of_environment()?),
        };
        secret::check(&secret).map_err(|why| format!("{source}: {why}"))?;
        if let Some(leak) = Leak::find(&secret) {
            output::remark(format_args!("wingbeat: {source}: {leak}"));
        }
        Ok(Tokens::new(secret).map_err(|error| format!("{source}: {error}"))?)
    }

    /// The argument, or standard input if the argument is `-`.
    fn argument(&self, argument: String) -> Result<String, BoxError> {
        match argument.as_str() {
            "-" if self.secret_file.as_deref() == Some("-".as_ref()) => {
                Err("standard input can be read only once, and --secret-file reads it: please use `-` only once".into())
            }
            "-" => read("-".as_ref()),
            _ => Ok(argument),
        }
    }
}

fn secret_of_environment() -> Result<String, String> {
    let value = std::env::var("WINGBEAT_SECRET").ok().filter(|value| !value.is_empty());
    match variables::value("WINGBEAT_SECRET_FILE") {
        Some(path) => {
            secret::from_file(path.as_ref(), value.is_some()).map_err(|why| format!("WINGBEAT_SECRET_FILE: {why}"))
        }
        None => Ok(value.ok_or("there is no secret: please set WINGBEAT_SECRET, or give --secret or --secret-file")?),
    }
}

impl Sign {
    fn run(self) -> Result<ExitCode, BoxError> {
        let tokens = self.key.tokens()?;
        let data = parse(&self.key.argument(self.data)?)?;
        let mut options = SignOptions::DEFAULT.with_max_age(self.max_age);
        if let Some(since) = self.signed_at {
            options =
                options.with_signed_at(UNIX_EPOCH.checked_add(since).ok_or("--signed-at is too far in the future")?);
        }
        let token = if self.encrypt {
            tokens.encrypt_with(&self.key.salt, &data, options)?
        } else {
            tokens.sign_with(&self.key.salt, &data, options)?
        };
        if self.json {
            output::print(json!({ "token": token }))?;
        } else {
            output::print(token)?;
        }
        Ok(ExitCode::SUCCESS)
    }
}

impl Verify {
    fn run(self) -> Result<ExitCode, BoxError> {
        let tokens = self.key.tokens()?;
        let token =
            self.token.map(|Secret(token)| self.key.argument(token)).transpose()?.filter(|token| !token.is_empty());
        let mut options = VerifyOptions::DEFAULT.with_leeway(self.leeway);
        if let Some(max_age) = self.max_age {
            options = options.with_max_age(max_age);
        }
        match open(&tokens, &self.key.salt, token.as_deref(), options) {
            Ok(good) if self.json => {
                let expires_at = good.expires_at.map(millis);
                let signed_at = millis(good.signed_at);
                output::print(json!({ "data": good.data, "signed_at_ms": signed_at, "expires_at_ms": expires_at }))?;
            }
            Ok(good) => output::print(good.data)?,
            Err(VerifyFailure::NotJson) => {
                return Err("the token is valid, but its data cannot be written as JSON".into());
            }
            Err(VerifyFailure::Token(error)) => {
                let (word, status) = name_and_status(error);
                if self.json {
                    output::print(json!({ "error": word }))?;
                } else {
                    output::remark(format_args!("wingbeat: {error}"));
                }
                return Ok(ExitCode::from(status));
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Why `token verify` cannot print a token's data.
enum VerifyFailure {
    Token(TokenError),
    /// The token is valid, but JSON cannot represent its data, such as bytes or a map with numbers as keys.
    NotJson,
}

fn open(
    tokens: &Tokens,
    salt: &str,
    token: Option<&str>,
    options: VerifyOptions,
) -> Result<Dated<Value>, VerifyFailure> {
    let is_encrypted = token.is_some_and(|token| ENCRYPTED.iter().any(|prefix| token.starts_with(prefix)));
    // The token is opened twice: as JSON, and as any data. If only the first fails, the token is valid but no JSON.
    let (as_json, as_any) = if is_encrypted {
        (tokens.decrypt_dated(salt, token, options), tokens.decrypt_with::<IgnoredAny>(salt, token, options))
    } else {
        (tokens.verify_dated(salt, token, options), tokens.verify_with::<IgnoredAny>(salt, token, options))
    };
    match (as_json, as_any) {
        (Err(TokenError::Invalid), Ok(_)) => Err(VerifyFailure::NotJson),
        (as_json, _) => as_json.map_err(VerifyFailure::Token),
    }
}

/// The name of the error in Phoenix, and the exit status. Scripts depend on both.
fn name_and_status(error: TokenError) -> (&'static str, u8) {
    match error {
        TokenError::Expired => ("expired", 4),
        TokenError::Missing => ("missing", 5),
        _ => ("invalid", 3),
    }
}

/// Milliseconds since 1970, negative for an earlier time.
fn millis(time: SystemTime) -> i64 {
    let millis = |distance: Duration| i64::try_from(distance.as_millis()).unwrap_or(i64::MAX);
    match time.duration_since(UNIX_EPOCH) {
        Ok(after) => millis(after),
        Err(before) => -millis(before.duration()),
    }
}

/// Parses JSON. An integer beyond 64 bits is an error, because serde_json would round it to a float.
fn parse(data: &str) -> Result<Value, BoxError> {
    let value = serde_json::from_str(data).map_err(|error| format!("the data is not JSON: {error}"))?;
    match numbers(data).find(|number| number.bytes().all(is_integral) && !is_64_bits(number)) {
        Some(number) => Err(format!("{number} does not fit into 64 bits, and would become a float").into()),
        None => Ok(value),
    }
}

/// Finds the numbers in valid JSON: everything outside of strings that looks like a number.
fn numbers(json: &str) -> impl Iterator<Item = &str> {
    let mut place = JsonPlace::Outside;
    let is_separator = move |letter: char| {
        place = place.after(letter);
        place != JsonPlace::Outside || !matches!(letter, '0'..='9' | '-' | '+' | '.' | 'e' | 'E')
    };
    // The `e` of `true` and `false` also lies between separators, so check the first character.
    json.split(is_separator).filter(|number| number.starts_with(|first: char| first == '-' || first.is_ascii_digit()))
}

/// A position in JSON text, in relation to its strings.
#[derive(Clone, Copy, PartialEq, Eq)]
enum JsonPlace {
    Outside,
    InString,
    /// In a string, after a backslash that escapes the next character.
    AfterBackslash,
}

impl JsonPlace {
    fn after(self, letter: char) -> Self {
        match (self, letter) {
            (Self::Outside, '"') => Self::InString,
            (Self::Outside, _) | (Self::InString, '"') => Self::Outside,
            (Self::InString, '\\') => Self::AfterBackslash,
            (Self::InString | Self::AfterBackslash, _) => Self::InString,
        }
    }
}

fn is_integral(byte: u8) -> bool {
    byte == b'-' || byte.is_ascii_digit()
}

fn is_64_bits(number: &str) -> bool {
    number.parse::<u64>().is_ok() || number.parse::<i64>().is_ok()
}

/// Reads a file, or standard input for `-`, without line breaks at the end.
fn read(path: &std::path::Path) -> Result<String, BoxError> {
    let read = match path.to_str() {
        Some("-") => files::read_value(io::stdin(), MAX_INPUT_BYTES),
        _ => fs::File::open(path).and_then(|file| files::read_value(file, MAX_INPUT_BYTES)),
    };
    Ok(read.map_err(|error| format!("{} cannot be read: {error}", path.display()))?)
}

/// Parses a time, or `infinity`.
fn max_age(text: &str) -> Result<MaxAge, String> {
    if text == "infinity" { Ok(MaxAge::Infinite) } else { seconds(text).map(MaxAge::Within) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_stay_integers_or_are_refused() {
        for (data, good) in [
            ("18446744073709551615", true),
            ("-9223372036854775808", true),
            ("1e400000", false),
            ("1.5e3", true),
            (r#"{"18446744073709551616": ["-", "\"18446744073709551616", "a\\"]}"#, true),
            ("18446744073709551616", false),
            ("[1,-9223372036854775809]", false),
            (r#"["\\", 18446744073709551616]"#, false),
            ("{", false),
            ("", false),
        ] {
            assert_eq!(parse(data).is_ok(), good, "{data}");
        }
    }

    #[test]
    fn ages() {
        assert_eq!(max_age("infinity"), Ok(MaxAge::Infinite));
        assert_eq!(max_age("0"), Ok(MaxAge::Within(Duration::ZERO)));
        assert_eq!(max_age("1.5"), Ok(MaxAge::Within(Duration::from_millis(1500))));
        assert!(max_age("-1").is_err());
    }
}
