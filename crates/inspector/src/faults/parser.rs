//! Parses rules: an action, then conditions in any order. [The module](super) describes the syntax. Users keep rules in
//! files (`wingbeat inspect --faults`), so a later version must still accept each rule, with the same effect.

use std::str::FromStr;
use std::time::Duration;

use regex::bytes::{Regex, RegexBuilder};
use wingbeat_base::setting;
use wingbeat_websocket::{CloseCode, Opcode};

use super::rule::{Conditions, MESSAGES, Rule, RuleAction, bit};
use crate::record::Side;

/// The largest compiled regular expression, in bytes.
const MAX_REGEX_BYTES: usize = 512 << 10;
/// The default time of `hold`.
const DEFAULT_HOLD: Duration = Duration::from_secs(30);
/// The longest time in a rule: one day.
const MAX_TIME: Duration = Duration::from_hours(24);

const ACTION: &str =
    "drop, delay, duplicate, reorder, replace, inject, fragment, throttle, hold, close, cut or half-open";
const CONDITION: &str =
    "client, server, text, binary, ping, pong, close, a share such as 10%, every, \"a text\" or /a regex/";
const TIME: &str = "a time such as 200ms or 1.5s";
const SIZE: &str = "a number of bytes such as 512 or 10k";

/// A rule is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected {expected}, found {found}")]
pub struct RuleError {
    expected: &'static str,
    found: String,
}

/// One of several rules is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {error}")]
#[non_exhaustive]
pub struct RulesError {
    /// The number of the line, counted from 1.
    pub line: usize,
    /// What is wrong with the rule.
    pub error: RuleError,
}

/// A part of a rule.
enum RuleToken<'t> {
    Word(&'t str),
    /// `"..."`, without the quotes.
    Text(String),
    /// `/.../`, `/.../i`.
    Regex(Regex),
}

struct RuleTokens<'t>(&'t str);

impl<'t> RuleTokens<'t> {
    fn next(&mut self) -> Result<Option<RuleToken<'t>>, RuleError> {
        self.0 = self.0.trim_start();
        let end = self.0.find(char::is_whitespace).unwrap_or(self.0.len());
        match self.0.chars().next() {
            None => Ok(None),
            Some(quote @ ('"' | '/')) => self.quoted(quote).map(Some),
            Some(_) => {
                let (word, rest) = self.0.split_at(end);
                self.0 = rest;
                Ok(Some(RuleToken::Word(word)))
            }
        }
    }

    fn quoted(&mut self, quote: char) -> Result<RuleToken<'t>, RuleError> {
        let all = self.0;
        let mut text = String::new();
        let mut chars = all.char_indices().skip(1);
        while let Some((at, char)) = chars.next() {
            match char {
                '\\' => match chars.next() {
                    Some((_, 'n')) if quote == '"' => text.push('\n'),
                    Some((_, escaped)) if escaped == quote || quote == '"' => text.push(escaped),
                    // In a regular expression, keep all other backslashes, because the regex engine interprets them.
                    Some((_, escaped)) => text.extend(['\\', escaped]),
                    None => break,
                },
                _ if char == quote => {
                    self.0 = &all[at + 1..];
                    return if quote == '"' { Ok(RuleToken::Text(text)) } else { self.regex(&text) };
                }
                char => text.push(char),
            }
        }
        Err(RuleError { expected: "a closing quote or slash", found: format!("`{all}`") })
    }

    fn regex(&mut self, source: &str) -> Result<RuleToken<'t>, RuleError> {
        let ignores_case = self.0.strip_prefix('i');
        self.0 = ignores_case.unwrap_or(self.0);
        regex(source, ignores_case.is_some()).map(RuleToken::Regex)
    }

    /// Reads the next word and parses it.
    fn word<T>(&mut self, expected: &'static str, read: impl FnOnce(&str) -> Option<T>) -> Result<T, RuleError> {
        let (RuleToken::Word(word), _) = self.need(expected)? else {
            return Err(RuleError { expected, found: "a text".to_owned() });
        };
        read(word).ok_or_else(|| RuleError { expected, found: format!("`{word}`") })
    }

    fn text(&mut self) -> Result<String, RuleError> {
        let expected = "a text in quotes";
        match self.need(expected)? {
            (RuleToken::Text(text), _) => Ok(text),
            (RuleToken::Word(_) | RuleToken::Regex(_), found) => Err(RuleError { expected, found }),
        }
    }

    fn pattern(&mut self) -> Result<Regex, RuleError> {
        let expected = "\"a text\" or /a regex/";
        match self.need(expected)? {
            (RuleToken::Text(text), _) => literal_regex(&text),
            (RuleToken::Regex(regex), _) => Ok(regex),
            (RuleToken::Word(_), found) => Err(RuleError { expected, found }),
        }
    }

    /// The next token, and its original text.
    fn need(&mut self, expected: &'static str) -> Result<(RuleToken<'t>, String), RuleError> {
        let before = self.0.trim_start();
        let token = self.next()?.ok_or_else(|| RuleError { expected, found: "the end of the rule".to_owned() })?;
        Ok((token, format!("`{}`", &before[..before.len() - self.0.len()])))
    }

    /// Whether the first character of the next token satisfies `is_it`.
    fn has_next(&self, is_it: impl FnOnce(char) -> bool) -> bool {
        self.0.trim_start().chars().next().is_some_and(is_it)
    }
}

/// Builds a regex that matches exactly `text`.
fn literal_regex(text: &str) -> Result<Regex, RuleError> {
    let ignores_case = false;
    regex(&regex::escape(text), ignores_case)
}

fn regex(source: &str, ignores_case: bool) -> Result<Regex, RuleError> {
    let mut builder = RegexBuilder::new(source);
    let built = builder.case_insensitive(ignores_case).size_limit(MAX_REGEX_BYTES).build();
    built.map_err(|error| {
        // Keep only the last line of the regex error, which has the reason. The other lines only point to the position.
        let error = error.to_string();
        let reason = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
        RuleError { expected: "a regular expression", found: format!("`{source}`: {reason}") }
    })
}

impl FromStr for Rule {
    type Err = RuleError;

    fn from_str(text: &str) -> Result<Self, RuleError> {
        let mut tokens = RuleTokens(text);
        let action = action(&mut tokens)?;
        let mut conditions = Conditions { from: None, opcodes: 0, pattern: None, share: 1.0, every: 1 };
        while let Some(token) = tokens.next()? {
            match token {
                RuleToken::Text(text) => conditions.pattern = Some(literal_regex(&text)?),
                RuleToken::Regex(regex) => conditions.pattern = Some(regex),
                RuleToken::Word("every") => {
                    conditions.every =
                        tokens.word("a number from 1 on", |word| word.parse().ok().filter(|every| *every > 0))?;
                }
                RuleToken::Word(word) => condition(word, &mut conditions)
                    .ok_or_else(|| RuleError { expected: CONDITION, found: format!("`{word}`") })?,
            }
        }
        if conditions.opcodes & !MESSAGES != 0 && !action.supports_control_frames() {
            let expected = "text or binary, for this can be done to messages only";
            return Err(RuleError { expected, found: "a control frame".to_owned() });
        }
        if conditions.opcodes == 0 {
            conditions.opcodes = MESSAGES;
        }
        Ok(Self { text: text.trim().to_owned(), action, conditions })
    }
}

fn action(tokens: &mut RuleTokens<'_>) -> Result<RuleAction, RuleError> {
    let name = tokens.word(ACTION, |word| Some(word.to_owned()))?;
    Ok(match name.as_str() {
        "drop" => RuleAction::Drop,
        "delay" => {
            let (from, to) = tokens.word(TIME, |word| match word.split_once("..") {
                None => time(word).map(|time| (time, time)),
                Some((from, to)) => Some((time(from)?, time(to)?)),
            })?;
            RuleAction::Delay(from.min(to), from.max(to))
        }
        "duplicate" => RuleAction::Duplicate,
        "reorder" => RuleAction::Reorder,
        "replace" => RuleAction::Replace(tokens.pattern()?, tokens.text()?),
        "inject" => RuleAction::Inject(tokens.text()?),
        "fragment" => RuleAction::Fragment(tokens.word(SIZE, size)?),
        "throttle" => RuleAction::Throttle(tokens.word(SIZE, size)?),
        "hold" if tokens.has_next(|next| next.is_ascii_digit()) && !is_share(tokens.0) => {
            RuleAction::Hold(tokens.word(TIME, time)?)
        }
        "hold" => RuleAction::Hold(DEFAULT_HOLD),
        "close" => {
            let code = tokens.word("a close code that may be sent, such as 1012", |word| {
                word.parse().ok().and_then(CloseCode::new)
            })?;
            let reason = if tokens.has_next(|next| next == '"') { tokens.text()? } else { String::new() };
            RuleAction::Close(code, reason)
        }
        "cut" => RuleAction::Cut,
        "half-open" => RuleAction::HalfOpen,
        _ => return Err(RuleError { expected: ACTION, found: format!("`{name}`") }),
    })
}

/// Whether the next word is a percentage, such as `10%`. Its first character cannot tell, because a time such as `10s`
/// also begins with a digit.
fn is_share(text: &str) -> bool {
    text.split_whitespace().next().is_some_and(|word| word.ends_with('%'))
}

/// Adds the condition `word`; `None` if it is unknown.
fn condition(word: &str, conditions: &mut Conditions) -> Option<()> {
    match word {
        "client" => conditions.from = Some(Side::Client),
        "server" => conditions.from = Some(Side::Server),
        "text" => conditions.opcodes |= bit(Opcode::Text),
        "binary" => conditions.opcodes |= bit(Opcode::Binary),
        "ping" => conditions.opcodes |= bit(Opcode::Ping),
        "pong" => conditions.opcodes |= bit(Opcode::Pong),
        "close" => conditions.opcodes |= bit(Opcode::Close),
        _ => {
            let percent: f64 = word.strip_suffix('%')?.parse().ok()?;
            conditions.share = Some(percent / 100.0).filter(|share| (0.0..=1.0).contains(share))?;
        }
    }
    Some(())
}

/// A time needs its unit here, because `delay 200` hardly means seconds.
fn time(text: &str) -> Option<Duration> {
    setting::duration(text).filter(|time| *time <= MAX_TIME && text.ends_with(char::is_alphabetic))
}

/// In a rule, `k` and `M` stand for `Ki` and `Mi`.
fn size(text: &str) -> Option<usize> {
    let binary = if text.ends_with(['k', 'M']) { "i" } else { "" };
    setting::size(&format!("{text}{binary}")).filter(|size| *size > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cl_in16_rules_are_read() {
        for text in [
            "drop",
            "drop client 2.5% every 3 \"hello\"",
            "delay 200ms server ping pong",
            "delay 1.5s..100ms /jo(in|ined)\\/x/i",
            "replace \"a\\\"b\" \"\\n\" text",
            "replace /(\\d+)/ \"$1$1\"",
            "inject \"\"",
            "fragment 16 binary",
            "throttle 10k",
            "hold 10s client",
            "hold 10%",
            "close 1012 \"later\" every 100",
            "close 4000 close",
            "cut",
            "half-open server",
        ] {
            let rule: Rule = text.parse().unwrap_or_else(|error| panic!("{text}: {error}"));
            assert_eq!(rule.to_string(), text);
        }
        assert_eq!(["10k", "10KiB", "1M", "1MB"].map(size), [10_240, 10_240, 1 << 20, 1_000_000].map(Some));
        let rule: Rule = "delay 1.5s..100ms 50% close".parse().unwrap();
        assert!(
            matches!(rule.action, RuleAction::Delay(from, to) if from.as_millis() == 100 && to.as_millis() == 1500)
        );
        assert_eq!((rule.conditions.share, rule.conditions.opcodes), (0.5, 1 << 8));
    }

    #[test]
    fn cl_in16_what_is_wrong_with_a_rule_is_said() {
        for (text, expected) in [
            ("", "expected drop, delay, duplicate"),
            ("lose", "half-open, found `lose`"),
            ("delay", "expected a time such as 200ms or 1.5s, found the end of the rule"),
            ("delay fast", "or 1.5s, found `fast`"),
            ("delay 200", "or 1.5s, found `200`"),
            ("close 1006", "such as 1012, found `1006`"),
            ("drop every 0", "expected a number from 1 on, found `0`"),
            ("drop 101%", "or /a regex/, found `101%`"),
            ("drop \"hello", "expected a closing quote or slash, found `\"hello`"),
            ("drop /(/", "expected a regular expression, found "),
            ("replace a b", "expected \"a text\" or /a regex/, found `a`"),
            ("fragment 0", "such as 512 or 10k, found `0`"),
            ("fragment 5 ping", "messages only, found a control frame"),
        ] {
            let error = text.parse::<Rule>().unwrap_err().to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
        let error = "drop\n\n# all\ncut it".parse::<super::super::Rules>().unwrap_err();
        assert_eq!((error.line, error.to_string().starts_with("line 4: expected client, server")), (4, true));
    }
}
