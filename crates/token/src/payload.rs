//! The content of a signed or encrypted token: its data, when it was signed, and how long it is valid. It is encoded as
//! Phoenix.Token does it, and also decoded from two older forms. There is no clock here: callers pass the current time.
//! This file does no IO.
//!
//! Phoenix.Token accepts no fourth element in the tuple, but it ignores any bytes after it. So a session is a second
//! term, `{sid, Binary}`, which follows the tuple and is signed or encrypted with it.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::Serialize;

use super::validity::SessionId;
use super::{DEFAULT_MAX_AGE, MaxAge, SignError, SignOptions};
use crate::etf::{DecodeError, MAX_DEPTH, Term, decode_with_next, encode, to_term};

/// The atom that marks the term with the session.
const SESSION_TAG: &str = "sid";

/// The content of a token.
#[derive(Debug, PartialEq)]
pub(super) struct TokenPayload {
    pub(super) data: Term,
    /// Milliseconds since the epoch.
    pub(super) signed_at_ms: i128,
    pub(super) max_age: MaxAge,
    pub(super) session: Option<SessionId>,
}

impl TokenPayload {
    pub(super) fn new<T: Serialize + ?Sized>(
        data: &T,
        options: SignOptions,
        now: SystemTime,
    ) -> Result<Self, SignError> {
        let data = to_term(data).map_err(|error| SignError::Unserializable(error.to_string()))?;
        if data.depth() >= MAX_DEPTH {
            return Err(SignError::TooDeep);
        }
        let signed_at_ms = millis(options.signed_at.unwrap_or(now));
        let session = options.session.transpose().map_err(SignError::SessionBytes)?;
        Ok(Self { data, signed_at_ms, max_age: options.max_age, session })
    }

    pub(super) fn encode(self) -> Vec<u8> {
        let max_age = match self.max_age {
            MaxAge::Infinite => Term::atom("infinity"),
            MaxAge::Within(age) if age.subsec_nanos() == 0 => Term::Integer(age.as_secs().into()),
            MaxAge::Within(age) => Term::Float(age.as_secs_f64()),
        };
        let mut bytes = encode(&Term::Tuple(vec![self.data, Term::Integer(self.signed_at_ms), max_age]));
        if let Some(session) = self.session {
            let term = Term::Tuple(vec![Term::atom(SESSION_TAG), Term::Binary(session.as_str().into())]);
            // Only the first term has a version byte.
            bytes.extend_from_slice(&encode(&term)[1..]);
        }
        bytes
    }

    /// Decodes the tuple of data, time of signing and maximum age. Also accepts the two older forms: a pair without a
    /// maximum age, and a map with `data` and `signed`.
    pub(super) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let (term, next) = decode_with_next(bytes)?;
        let payload = match term {
            Term::Tuple(items) => Self::from_tuple(items)?,
            Term::Map(entries) => Self::from_map(entries)?,
            _ => return Err(DecodeError::Shape),
        };
        Ok(Self { session: next.as_ref().and_then(session_of), ..payload })
    }

    fn from_tuple(items: Vec<Term>) -> Result<Self, DecodeError> {
        let mut items = items.into_iter();
        match (items.next(), items.next(), items.next(), items.next()) {
            (Some(data), Some(Term::Integer(signed_at_ms)), None, None) => {
                Ok(Self { data, signed_at_ms, max_age: DEFAULT_MAX_AGE, session: None })
            }
            (Some(data), Some(Term::Integer(signed_at_ms)), Some(max_age), None) => {
                Ok(Self { data, signed_at_ms, max_age: max_age_of(&max_age)?, session: None })
            }
            _ => Err(DecodeError::Shape),
        }
    }

    fn from_map(entries: Vec<(Term, Term)>) -> Result<Self, DecodeError> {
        let mut data = None;
        let mut signed = None;
        for (key, value) in entries {
            match (key, value) {
                (Term::Atom(name), value) if name == "data" => data = Some(value),
                (Term::Atom(name), Term::Integer(at)) if name == "signed" => signed = Some(at),
                _ => {}
            }
        }
        let (data, signed_at_ms) = data.zip(signed).ok_or(DecodeError::Shape)?;
        Ok(Self { data, signed_at_ms, max_age: DEFAULT_MAX_AGE, session: None })
    }
}

fn session_of(term: &Term) -> Option<SessionId> {
    let Term::Tuple(items) = term else { return None };
    match &items[..] {
        [Term::Atom(tag), Term::Binary(id)] if tag == SESSION_TAG => SessionId::new(str::from_utf8(id).ok()?).ok(),
        _ => None,
    }
}

/// Reads a maximum age: seconds, with or without a fraction, or `infinity`. A negative age counts as zero.
fn max_age_of(term: &Term) -> Result<MaxAge, DecodeError> {
    let seconds = match term {
        Term::Atom(name) if name == "infinity" => return Ok(MaxAge::Infinite),
        Term::Integer(seconds) => *seconds as f64,
        Term::Float(seconds) => *seconds,
        _ => return Err(DecodeError::Shape),
    };
    // An age that is too large for a `Duration` becomes the largest `Duration`, which no token can reach either.
    Ok(MaxAge::Within(Duration::try_from_secs_f64(seconds.max(0.0)).unwrap_or(Duration::MAX)))
}

/// Converts milliseconds since the epoch to a time; `None` if the system's clock does not reach that far.
pub(super) fn time(millis: i128) -> Option<SystemTime> {
    let distance = Duration::from_millis(u64::try_from(millis.unsigned_abs()).ok()?);
    if millis < 0 { UNIX_EPOCH.checked_sub(distance) } else { UNIX_EPOCH.checked_add(distance) }
}

/// Milliseconds since the epoch, negative before it.
pub(super) fn millis(time: SystemTime) -> i128 {
    match time.duration_since(UNIX_EPOCH) {
        Ok(after) => after.as_millis() as i128,
        Err(before) => -(before.duration().as_millis() as i128),
    }
}
