//! The names of all environment variables. Other names that begin with `WINGBEAT_` are refused as misspelt.

use super::error::ConfigError;
use crate::api::KEY_VARIABLE;

/// The variables that `Config::from_env` reads, except `PORT`.
pub(super) const NAMES: [&str; 13] = [
    "WINGBEAT_LISTEN",
    "WINGBEAT_THREADS",
    "WINGBEAT_MEMORY",
    "WINGBEAT_SHARED_LOG_SIZE",
    "WINGBEAT_SECRET",
    "WINGBEAT_MAX_CONNECTIONS",
    "WINGBEAT_MAX_CONNECTIONS_PER_ADDRESS",
    "WINGBEAT_RATE_LIMITS",
    "WINGBEAT_CONNECT_RATE",
    "WINGBEAT_JOIN_RATE",
    "WINGBEAT_MESSAGE_RATE",
    "WINGBEAT_REFUSAL_RATE",
    "WINGBEAT_API_RATE",
];

/// The setting that `wingbeat::log::init` reads.
const LOG_NAME: &str = "WINGBEAT_LOG_FORMAT";

/// The settings of `wingbeat serve` for HTTP/2, its broker and the standalone server. The program reads them itself.
const PROGRAM_NAMES: [&str; 25] = [
    "WINGBEAT_NO_HTTP2_WEBSOCKETS",
    "WINGBEAT_NATS",
    "WINGBEAT_REDIS",
    "WINGBEAT_POSTGRES",
    "WINGBEAT_CLUSTER",
    "WINGBEAT_ROUTING",
    "WINGBEAT_BROKER_CA",
    "WINGBEAT_NATS_CREDENTIALS",
    "WINGBEAT_NATS_REPLICAS",
    "WINGBEAT_STANDALONE",
    "WINGBEAT_JWT_SECRET",
    "WINGBEAT_JWT_KEY",
    "WINGBEAT_JWKS",
    "WINGBEAT_ISSUER",
    "WINGBEAT_AUDIENCE",
    "WINGBEAT_AUDIENCE_CLAIM",
    "WINGBEAT_ALLOW",
    "WINGBEAT_PUBLIC",
    "WINGBEAT_HISTORY",
    "WINGBEAT_API_LISTEN",
    "WINGBEAT_ORIGIN",
    "WINGBEAT_REVOKE_FOR",
    "WINGBEAT_WEBHOOK",
    "WINGBEAT_WEBHOOK_SECRET",
    "WINGBEAT_OFFLINE_AFTER",
];

/// Refuses unknown names that begin with `WINGBEAT_`, unless they are empty or a platform has set them.
pub(super) fn check_name(name: &str, value: &str) -> Result<(), ConfigError> {
    let Some(rest) = name.strip_prefix("WINGBEAT_") else { return Ok(()) };
    let known = || NAMES.into_iter().chain([KEY_VARIABLE, LOG_NAME]).chain(PROGRAM_NAMES);
    if value.is_empty() || known().any(|known| known == name) || is_service_link(rest, value) {
        return Ok(());
    }
    let nearest = match rest {
        "PORT" => "PORT",
        _ => known().min_by_key(|known| distance(known, &name.to_ascii_uppercase())).unwrap_or_default(),
    };
    Err(ConfigError::Unknown { name: name.to_owned(), nearest })
}

/// Whether this is a variable that Kubernetes or Docker's `--link` sets for a service called `wingbeat` or
/// `wingbeat-*`. `rest` is the variable's name without `WINGBEAT_`.
fn is_service_link(rest: &str, value: &str) -> bool {
    let words: Vec<_> = rest.split('_').collect();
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
    fn ch_c36_a_misspelt_setting_is_refused() {
        for (name, nearest) in [
            ("WINGBEAT_LISTENS", "WINGBEAT_LISTEN"),
            ("WINGBEAT_THREAD", "WINGBEAT_THREADS"),
            ("WINGBEAT_SECRET_KEY", "WINGBEAT_SECRET"),
            ("WINGBEAT_listen", "WINGBEAT_LISTEN"),
            ("WINGBEAT_PORT", "PORT"),
            ("WINGBEAT_API_KEYS", "WINGBEAT_API_KEY"),
            ("WINGBEAT_REDIS_URL", "WINGBEAT_REDIS"),
            ("WINGBEAT_REDIS_PORT", "WINGBEAT_REDIS"),
            ("WINGBEAT_CLUSTER_NAME", "WINGBEAT_CLUSTER"),
        ] {
            let error = check_name(name, "8080").unwrap_err().to_string();
            assert_eq!(error, format!("{name} is not a setting, did you mean {nearest}?"));
        }
        for name in
            NAMES.into_iter().chain([KEY_VARIABLE, "PORT", "PATH", "WINGBEAT_SERVICE_HOST", "WINGBEAT_PORT_4000_TCP"])
        {
            assert_eq!(check_name(name, "8080"), Ok(()), "{name}");
        }
        assert_eq!(check_name("WINGBEAT_PORT", "tcp://10.0.0.1:4000"), Ok(()), "Kubernetes sets it");
        assert_eq!(distance("kitten", "sitting"), 3);
    }
}
