//! Parses the values of options. Each error shows the right form.

use std::net::SocketAddr;
use std::time::Duration;

use wingbeat::History;

use crate::gate::is_reserved;
use crate::rules::{Rights, TopicRule};

const MAX_TIME: Duration = Duration::from_secs(365 * 86_400);
const MILLISECONDS: [(&str, u64); 5] = [("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000)];
const BYTES: [(&str, u64); 4] = [("", 1), ("KiB", 1 << 10), ("MiB", 1 << 20), ("GiB", 1 << 30)];

/// Reads `PATTERN[=RIGHTS]`.
pub(crate) fn allowed(text: &str) -> Result<TopicRule, String> {
    let (pattern, rights) = text.split_once('=').unwrap_or((text, "join"));
    let rights = Rights::parse(rights.split(','))
        .map_err(|why| format!("{why}; the form is PATTERN or PATTERN=RIGHTS, such as doc:*=presence,send"))?;
    rule(pattern, rights)
}

/// Reads a pattern that is the same for all users, so it may have neither placeholders nor rights.
pub(crate) fn shared(text: &str) -> Result<TopicRule, String> {
    if text.contains(['{', '}', '=']) {
        let expected = "a pattern without {sub} or another claim, and without rights, such as news:*";
        return Err(format!("expected {expected}, found {text:?}"));
    }
    rule(text, Rights::JOIN)
}

/// Reads `PATTERN[=MESSAGES/AGE[/BYTES]]`.
pub(crate) fn history(text: &str) -> Result<(TopicRule, History), String> {
    let Some((pattern, given)) = text.split_once('=') else { return Ok((shared(text)?, History::new())) };
    let form = "PATTERN[=MESSAGES/AGE[/BYTES]], such as doc:*=500/10m or doc:*=500/10m/128MiB";
    Ok((shared(pattern)?, limits(given).ok_or_else(|| format!("expected {form}, found {text:?}"))?))
}

pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    let time = amount(text, &MILLISECONDS).map(Duration::from_millis).filter(|time| *time <= MAX_TIME);
    time.ok_or_else(|| format!("expected a time such as 10s, 5m, 2h or 1d, from 1ms to 365d, found {text:?}"))
}

pub(crate) fn address(text: &str) -> Result<SocketAddr, String> {
    text.parse().map_err(|_| format!("expected an address and a port such as 127.0.0.1:4001, found {text:?}"))
}

/// Splits `OLD,NEW` into its secrets. One of the two may be empty, as from a deployment template. The error does not
/// show a secret.
pub(crate) fn secrets(text: &str) -> Result<Vec<&str>, String> {
    match Vec::from_iter(text.split(',').filter(|secret| !secret.is_empty())) {
        secrets if secrets.is_empty() => Err("expected SECRET or OLD,NEW, found nothing".into()),
        // White space around a secret is an error, because the server cannot know whether the backend signs with it or
        // without it.
        secrets if secrets.iter().any(|secret| secret.trim() != *secret) => {
            Err("expected SECRET or OLD,NEW, found a space or a line break around a secret".into())
        }
        secrets => Ok(secrets),
    }
}

/// Builds a rule from a pattern of the command line. It refuses reserved topics, and the commas and quotes that come
/// from a mistake in an option: such a pattern would silently match nothing.
fn rule(pattern: &str, rights: Rights) -> Result<TopicRule, String> {
    let expected = match pattern.chars().find(|letter| ",'\"".contains(*letter)) {
        None if is_reserved(pattern) => "topics that the server does not reserve, such as doc:*",
        None => return TopicRule::of_server(pattern, rights),
        Some(',') => "spaces between patterns, such as news:* prices:*",
        Some(_) => "a pattern without quotes, such as doc:*",
    };
    Err(format!("expected {expected}, found {pattern:?}"))
}

fn limits(text: &str) -> Option<History> {
    let mut parts = text.splitn(3, '/');
    let messages = amount(parts.next()?, &[("", 1)])?.try_into().ok()?;
    let history = History::new().with_max_messages(messages).with_max_age(duration(parts.next()?).ok()?);
    let Some(bytes) = parts.next() else { return Some(history) };
    Some(history.with_max_bytes(amount(bytes, &BYTES)?.try_into().ok()?))
}

/// Reads a whole number above 0 with one of `units` behind it.
fn amount(text: &str, units: &[(&str, u64)]) -> Option<u64> {
    let read =
        |(unit, factor): &(&str, u64)| u64::from(text.strip_suffix(unit)?.parse::<u32>().ok()?).checked_mul(*factor);
    units.iter().find_map(read).filter(|amount| *amount > 0)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(7), ..ProptestConfig::default() })]

        #[test]
        fn a_history_has_the_limits_of_its_text(messages in 1..9_999usize, minutes in 1..9_999u64, mib in 1..999usize) {
            let expected = History::new().with_max_messages(messages).with_max_age(Duration::from_secs(60 * minutes));
            let text = format!("doc:*={messages}/{minutes}m");
            prop_assert_eq!(history(&text).unwrap().1, expected);
            prop_assert_eq!(history(&format!("{text}/{mib}MiB")).unwrap().1, expected.with_max_bytes(mib << 20));
        }

        #[test]
        fn each_error_says_what_was_expected(text in r"(a|ä|:|\*|=|,|/|\{sub\}|\{|0|99999|ms|d|GiB|send){0,9}") {
            let errors = [allowed(&text).err(), shared(&text).err(), history(&text).err(), duration(&text).err()];
            prop_assert!(errors.iter().flatten().all(|error| error.starts_with("expected ") && error.contains(", found ")));
        }
    }
}
