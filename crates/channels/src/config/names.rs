//! The names of all environment variables. Other names that begin with `WINGBEAT_` are refused as misspelt.

use super::error::ConfigError;

/// The variables that `Config::from_env` reads, except `PORT`.
pub(super) const NAMES: [&str; 15] = [
    "WINGBEAT_LISTEN",
    "WINGBEAT_THREADS",
    "WINGBEAT_MEMORY",
    "WINGBEAT_SHARED_LOG_SIZE",
    "WINGBEAT_SEND_BUFFER_SIZE",
    "WINGBEAT_SECRET",
    "WINGBEAT_SECRET_FILE",
    "WINGBEAT_MAX_CONNECTIONS",
    "WINGBEAT_MAX_CONNECTIONS_PER_ADDRESS",
    "WINGBEAT_RATE_LIMITS",
    "WINGBEAT_CONNECT_RATE",
    "WINGBEAT_JOIN_RATE",
    "WINGBEAT_MESSAGE_RATE",
    "WINGBEAT_REFUSAL_RATE",
    "WINGBEAT_API_RATE",
];

/// The variables that `ApiOptions::from_env` and `wingbeat::log::init` read.
const LIBRARY_NAMES: &[&str] = &["WINGBEAT_API_KEY", "WINGBEAT_API_KEY_FILE", "WINGBEAT_LOG_FORMAT"];

/// The settings of `wingbeat serve`, except those for files. The program reads them itself.
const PROGRAM_NAMES: &[&str] = &[
    "WINGBEAT_CHECK",
    "WINGBEAT_SHARED_PORT",
    "WINGBEAT_UNIX",
    "WINGBEAT_DEV_CERT",
    "WINGBEAT_DRAIN_TIME",
    "WINGBEAT_PROXY_PROTOCOL",
    "WINGBEAT_TRUSTED_PROXY",
    "WINGBEAT_METRICS",
    "WINGBEAT_INSPECT",
    "WINGBEAT_SUPABASE",
    "WINGBEAT_NO_HTTP2_WEBSOCKETS",
    "WINGBEAT_NATS",
    "WINGBEAT_REDIS",
    "WINGBEAT_POSTGRES",
    "WINGBEAT_CLUSTER",
    "WINGBEAT_ROUTING",
    "WINGBEAT_BROKER_INSECURE",
    "WINGBEAT_NATS_REPLICAS",
    "WINGBEAT_STANDALONE",
    "WINGBEAT_JWT_SECRET",
    "WINGBEAT_JWT_SECRET_BASE64",
    "WINGBEAT_JWKS",
    "WINGBEAT_JWKS_INSECURE",
    "WINGBEAT_JWKS_ALLOW_HTTP",
    "WINGBEAT_ISSUER",
    "WINGBEAT_AUDIENCE",
    "WINGBEAT_AUDIENCE_CLAIM",
    "WINGBEAT_USER_CLAIM",
    "WINGBEAT_ALLOW",
    "WINGBEAT_PUBLIC",
    "WINGBEAT_HISTORY",
    "WINGBEAT_API_LISTEN",
    "WINGBEAT_ORIGIN",
    "WINGBEAT_REVOKE_FOR",
    "WINGBEAT_WEBHOOK",
    "WINGBEAT_WEBHOOK_SECRET",
    "WINGBEAT_WEBHOOK_INSECURE",
    "WINGBEAT_OFFLINE_AFTER",
    "WINGBEAT_ENV_PROXY",
    "WINGBEAT_MAX_CHANNELS",
    "WINGBEAT_MAX_PUSH_SIZE",
    "WINGBEAT_IDLE_TIMEOUT",
    "WINGBEAT_COMPRESS",
];

/// The settings of `wingbeat serve` whose value is the path of a file.
const PROGRAM_FILE_NAMES: &[&str] = &[
    "WINGBEAT_STATE",
    "WINGBEAT_TLS_CERT",
    "WINGBEAT_TLS_KEY",
    "WINGBEAT_INSPECT_FILE",
    "WINGBEAT_NATS_FILE",
    "WINGBEAT_REDIS_FILE",
    "WINGBEAT_POSTGRES_FILE",
    "WINGBEAT_BROKER_CA",
    "WINGBEAT_BROKER_CERT",
    "WINGBEAT_BROKER_KEY",
    "WINGBEAT_NATS_CREDENTIALS",
    "WINGBEAT_SUPABASE_JWKS",
    "WINGBEAT_JWT_SECRET_FILE",
    "WINGBEAT_JWT_SECRET_BASE64_FILE",
    "WINGBEAT_JWT_KEY",
    "WINGBEAT_JWKS_CA",
    "WINGBEAT_WEBHOOK_FILE",
    "WINGBEAT_WEBHOOK_SECRET_FILE",
    "WINGBEAT_WEBHOOK_CA",
];

/// A backend or a deployment that shares its env file with the server may use these names. None becomes a setting.
const BACKEND_NAMES: &[&str] = &[
    "WINGBEAT_URL",
    "WINGBEAT_API_URL",
    "WINGBEAT_PUBLIC_URL",
    "WINGBEAT_SOCKET_URL",
    "WINGBEAT_WS_URL",
    "WINGBEAT_IMAGE",
    "WINGBEAT_VERSION",
];

/// People add these words to the name of a setting, and still mean that setting.
const FILLERS: [&str; 7] = ["JWT_", "ALLOWED_", "_URL", "_URI", "_ADDRESS", "_ADDR", "_NAME"];

/// The variables that give `wingbeat serve` its broker.
pub(super) fn broker_names() -> impl Iterator<Item = &'static str> {
    let brokers = ["WINGBEAT_NATS", "WINGBEAT_REDIS", "WINGBEAT_POSTGRES"];
    settings().filter(move |name| brokers.contains(&name.trim_end_matches("_FILE")))
}

/// Refuses unknown names that begin with `WINGBEAT_`, unless they are empty or belong to a platform or a backend.
pub(super) fn check_name(name: &str, value: &str) -> Result<(), ConfigError> {
    let Some(rest) = name.strip_prefix("WINGBEAT_") else { return Ok(()) };
    let is_foreign = BACKEND_NAMES.contains(&name) || is_service_link(rest, value);
    if value.is_empty() || is_foreign || settings().any(|setting| setting == name) {
        return Ok(());
    }
    Err(ConfigError::Unknown { name: name.to_owned(), nearest: meant(&name.to_ascii_uppercase()).unwrap_or_default() })
}

fn settings() -> impl Iterator<Item = &'static str> {
    NAMES.into_iter().chain([LIBRARY_NAMES, PROGRAM_NAMES, PROGRAM_FILE_NAMES].concat())
}

/// The setting that differs from `name` only by a few wrong letters or one of the `FILLERS`. For the name of a file,
/// this is a setting that takes a file: otherwise the advice would turn a path into a key.
fn meant(name: &str) -> Option<&'static str> {
    match name {
        "WINGBEAT_PORT" => return Some("PORT"),
        "WINGBEAT_SECRET_KEY" | "WINGBEAT_SECRET_KEY_BASE" => return Some("WINGBEAT_SECRET"),
        _ => {}
    }
    let stem = name.strip_suffix("_FILE").or_else(|| name.strip_suffix("_PATH"));
    let takes_file = |setting: &str| setting.ends_with("_FILE") || PROGRAM_FILE_NAMES.contains(&setting);
    let candidates = settings().filter_map(|setting| {
        let slips = match stem {
            Some(stem) if takes_file(setting) => Slips::count(stem, setting.trim_end_matches("_FILE"))?,
            Some(_) => return None,
            None => Slips::count(name, setting)?,
        };
        Some((slips, setting))
    });
    let (_, nearest) = candidates.min()?;
    Some(nearest)
}

/// The numbers of wrong letters in a name, compared with a setting. The order of the fields ranks the settings.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Slips {
    /// If one of the `FILLERS` may be left out of the name.
    without_filler: usize,
    in_whole_name: usize,
}

impl Slips {
    /// Returns `None` if `name` has too many wrong letters to mean `setting`.
    fn count(name: &str, setting: &str) -> Option<Self> {
        let in_whole_name = distance(name, setting);
        let distances = FILLERS.iter().map(|filler| distance(&name.replacen(filler, "", 1), setting));
        let without_filler = distances.fold(in_whole_name, usize::min);
        // A longer name may have more wrong letters.
        let allowed = match setting.len() - "WINGBEAT_".len() {
            ..6 => 1,
            6..13 => 2,
            _ => 3,
        };
        (without_filler <= allowed).then_some(Self { without_filler, in_whole_name })
    }
}

/// Whether this is a variable that Kubernetes or Docker's `--link` sets for a service called `wingbeat` or
/// `wingbeat-*`. `rest` is the variable's name without `WINGBEAT_`.
fn is_service_link(rest: &str, value: &str) -> bool {
    let words: Vec<_> = rest.split('_').collect();
    // The words before `start` belong to the name of the service.
    (0..words.len()).any(|start| match words[start..] {
        ["SERVICE" | "PORT", _, ..] if start == 0 => true,
        ["SERVICE", "HOST"] | ["SERVICE", "PORT", ..] | ["PORT", _, "TCP" | "UDP" | "SCTP", ..] | ["ENV", _, ..] => {
            true
        }
        ["PORT"] => value.contains("://"),
        ["NAME"] => value.starts_with('/'),
        _ => false,
    })
}

/// How many letters have to be added, dropped or changed to get from `one` to `other` (the Levenshtein distance).
fn distance(one: &str, other: &str) -> usize {
    let mut row: Vec<usize> = (0..=other.len()).collect();
    for (index, letter) in one.bytes().enumerate() {
        let mut diagonal = std::mem::replace(&mut row[0], index + 1);
        for (column, other) in other.bytes().enumerate() {
            let change = diagonal + usize::from(letter != other);
            diagonal = row[column + 1];
            row[column + 1] = change.min(diagonal + 1).min(row[column] + 1);
        }
    }
    row[other.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_of_platforms_and_empty_ones_are_ignored() {
        for service in ["WINGBEAT", "WINGBEAT_REDIS", "WINGBEAT_NATS_SERVICE"] {
            for (suffix, value) in [
                ("SERVICE_HOST", "10.0.0.1"),
                ("SERVICE_PORT", "6379"),
                ("SERVICE_PORT_TCP_REDIS", "6379"),
                ("PORT", "tcp://10.0.0.1:6379"),
                ("PORT_53_UDP_PROTO", "udp"),
                ("NAME", "/app/wingbeat-redis"),
                ("ENV_REDIS_VERSION", "8"),
                ("ANYTHING", ""),
            ] {
                assert_eq!(check_name(&format!("{service}_{suffix}"), value), Ok(()));
            }
        }
    }

    #[test]
    fn a_name_that_does_not_fit_is_not_suggested() {
        for name in
            ["REDIS_PORT", "TOKEN", "HOST", "DEBUG", "PUBLIC_FILE", "PUBLIC_KEY", "JWT_PUBLIC_KEY", "API_SECRET"]
        {
            let error = check_name(&format!("WINGBEAT_{name}"), "1").unwrap_err().to_string();
            assert!(error.contains("is not a setting; remove it"), "{error}");
        }
    }

    #[test]
    fn ch_c36_a_misspelt_setting_is_refused() {
        for (name, nearest) in [
            ("WINGBEAT_LISTENS", "WINGBEAT_LISTEN"),
            ("WINGBEAT_THREAD", "WINGBEAT_THREADS"),
            ("WINGBEAT_SECRET_KEY", "WINGBEAT_SECRET"),
            ("WINGBEAT_listen", "WINGBEAT_LISTEN"),
            ("WINGBEAT_PORT", "PORT"),
            ("WINGBEAT_API_KEYS", "WINGBEAT_API_KEY"),
            ("WINGBEAT_REDIS_URL", "WINGBEAT_REDIS"),
            ("WINGBEAT_JWT_ISSUER", "WINGBEAT_ISSUER"),
            ("WINGBEAT_JWT_SECRETS", "WINGBEAT_JWT_SECRET"),
            ("WINGBEAT_TRUSTED_PROXIES", "WINGBEAT_TRUSTED_PROXY"),
            ("WINGBEAT_API_KEY_PATH", "WINGBEAT_API_KEY_FILE"),
            ("WINGBEAT_TLS_KEY_FILE", "WINGBEAT_TLS_KEY"),
            ("WINGBEAT_CLUSTER_NAME", "WINGBEAT_CLUSTER"),
        ] {
            let error = check_name(name, "8080").unwrap_err().to_string();
            assert_eq!(error, format!("{name} is not a setting, did you mean {nearest}?"));
        }
        for name in
            NAMES.into_iter().chain(["WINGBEAT_URL", "PORT", "PATH", "WINGBEAT_SERVICE_HOST", "WINGBEAT_PORT_4000_TCP"])
        {
            assert_eq!(check_name(name, "8080"), Ok(()), "{name}");
        }
        assert_eq!(check_name("WINGBEAT_PORT", "tcp://10.0.0.1:4000"), Ok(()), "Kubernetes sets it");
        assert_eq!(distance("kitten", "sitting"), 3);
    }
}
