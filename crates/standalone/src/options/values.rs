//! Parses the values of options. Each error shows the right form.

use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::time::Duration;

use axum::http::Uri;
use wingbeat::History;
use wingbeat_base::setting::{self, format_duration, format_size, secret, unexpected};

use crate::gate::is_reserved;
use crate::rules::{Rights, TopicRule};

const MAX_TIME: Duration = Duration::from_secs(36_500 * 86_400);
const MIN_TIME: Duration = Duration::from_millis(1);

/// One value of `--history`.
pub(crate) struct KeptTopics {
    pub(crate) rule: TopicRule,
    pub(crate) history: History,
    /// The limits in words.
    pub(crate) limits: String,
}

/// Reads `PATTERN[=PERMISSIONS]`.
pub(crate) fn allowed(text: &str) -> Result<TopicRule, String> {
    let (pattern, rights) = text.split_once('=').unwrap_or((text, "join"));
    let rights = Rights::parse(rights.split(','))
        .map_err(|why| format!("{why}; the form is PATTERN or PATTERN=PERMISSIONS, such as doc:*=presence,send"))?;
    rule(pattern, rights)
}

/// Reads a pattern that is the same for all users, so it may have neither placeholders nor rights.
pub(crate) fn shared(text: &str) -> Result<TopicRule, String> {
    if text.contains(['{', '}', '=']) {
        let expected = "a pattern without {sub} or another claim, and without permissions, such as news:*";
        return Err(format!("expected {expected}, found {text:?}"));
    }
    rule(text, Rights::JOIN)
}

/// Reads `PATTERN[=MESSAGES/AGE[/BYTES]]`.
pub(crate) fn history(text: &str) -> Result<KeptTopics, String> {
    let (pattern, given) = text.split_once('=').unwrap_or((text, "100/5m"));
    let form = "PATTERN[=MESSAGES/AGE[/BYTES]], such as doc:*=500/10m or doc:*=500/10m/128MiB";
    with_limits(shared(pattern)?, given).ok_or_else(|| unexpected(form, text))
}

pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    let time = setting::duration(text).filter(|time| (MIN_TIME..=MAX_TIME).contains(time));
    time.ok_or_else(|| unexpected("a time such as 10s, 5m, 2h or 1d, from 1ms to 36500d", text))
}

pub(crate) fn address(text: &str) -> Result<SocketAddr, String> {
    text.trim().parse().map_err(|_| unexpected("an address and a port such as 127.0.0.1:4001", text))
}

/// The host of `url`. Its other parts may hold a password.
pub(crate) fn host(url: &str) -> String {
    url.trim().parse::<Uri>().ok().and_then(|uri| uri.host().map(str::to_owned)).unwrap_or_default()
}

/// Splits `OLD,NEW` into its secrets. One of the two may be empty, as from a deployment template. The error does not
/// show a secret.
pub(crate) fn secrets(text: &str) -> Result<Vec<&str>, String> {
    match secret::list(text)? {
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

fn with_limits(rule: TopicRule, text: &str) -> Option<KeptTopics> {
    let mut parts = text.splitn(3, '/');
    let messages = parts.next()?.parse::<NonZeroU32>().ok()?.get().try_into().ok()?;
    let age = duration(parts.next()?).ok()?;
    let mut history = History::new().with_max_messages(messages).with_max_age(age);
    let mut limits = format!("{messages} messages for {}", format_duration(age));
    if let Some(size) = parts.next() {
        let bytes = setting::size(size).filter(|bytes| *bytes > 0)?;
        history = history.with_max_bytes(bytes);
        limits = format!("{limits}, in {}", format_size(bytes));
    }
    Some(KeptTopics { rule, history, limits })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn a_history_without_limits_has_those_of_the_library() {
        assert_eq!(history("doc:*").unwrap().history, History::new());
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(7), ..ProptestConfig::default() })]

        #[test]
        fn a_history_has_the_limits_of_its_text(messages in 1..9_999usize, minutes in 1..9_999u64, mib in 1..999usize) {
            let expected = History::new().with_max_messages(messages).with_max_age(Duration::from_secs(60 * minutes));
            let text = format!("doc:*={messages}/{minutes}m");
            prop_assert_eq!(history(&text).unwrap().history, expected);
            prop_assert_eq!(history(&format!("{text}/{mib}MiB")).unwrap().history, expected.with_max_bytes(mib << 20));
        }

        #[test]
        fn each_error_says_what_was_expected(text in r"(a|ä|:|\*|=|,|/|\{sub\}|\{|0|99999|ms|d|GiB|send){0,9}") {
            let errors = [allowed(&text).err(), shared(&text).err(), history(&text).err(), duration(&text).err()];
            prop_assert!(errors.iter().flatten().all(|error| error.starts_with("expected ") && error.contains(", found ")));
        }
    }
}
