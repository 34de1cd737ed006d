//! Recognizes the pieces of answers. Other applications may have a `piece` event too, so only a payload with the exact
//! shape counts.

use serde::{Deserialize, Serialize, Serializer};
use serde_json::value::RawValue;

pub(crate) const PIECE_EVENT: &str = "piece";

const ID_DIGITS: usize = 20;
const MAX_REASON_BYTES: usize = 256;

/// The highest number of a piece: the highest integer that JavaScript reads exactly.
const MAX_NUMBER: f64 = 9_007_199_254_740_991.0;

/// The ID of an answer or an attempt. The default is the missing ID, which is lower than all others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct AnswerId(Option<[u8; ID_DIGITS]>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", try_from = "String")]
pub(super) enum AnswerEnd {
    Ok,
    Stopped,
    Failed,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Ending {
    pub(super) end: AnswerEnd,
    pub(super) reason: Option<Box<str>>,
}

/// The part of a piece that matters to the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Piece {
    pub(super) answer: AnswerId,
    pub(super) action: PieceAction,
    /// Whether the piece begins an answer that continues no other, so that pages need no earlier piece.
    pub(in crate::history) is_fresh_start: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum PieceAction {
    /// An ask counts as a write whose attempt is missing.
    Write {
        attempt: AnswerId,
        ending: Option<Ending>,
    },
    Stop(Ending),
}

/// All fields of all shapes. A `null` counts as missing, because some languages write it for an empty variable.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct PiecePayload<'a> {
    answer: Option<AnswerId>,
    attempt: Option<AnswerId>,
    continues: Option<AnswerId>,
    n: Option<f64>,
    #[serde(borrow)]
    text: Option<&'a RawValue>,
    end: Option<AnswerEnd>,
    reason: Option<Box<str>>,
}

impl Piece {
    /// Reads the JSON payload of a [`PIECE_EVENT`]. `None` if it is no piece.
    pub(crate) fn parse(json: &[u8]) -> Option<Self> {
        // serde would also read the fields from an array.
        if !json.trim_ascii_start().starts_with(b"{") {
            return None;
        }
        let PiecePayload { answer, attempt, continues, n, text, end, reason } = serde_json::from_slice(json).ok()?;
        if reason.as_ref().is_some_and(|reason| end.is_none() || reason.len() > MAX_REASON_BYTES) {
            return None;
        }
        let ending = end.map(|end| Ending { end, reason });

        if let Some(n) = n {
            let is_valid = n.fract() == 0.0 && (0.0..=MAX_NUMBER).contains(&n) && text?.get().starts_with('"');
            let action = PieceAction::Write { attempt: attempt.unwrap_or_default(), ending };
            let is_fresh_start = n == 0.0 && continues.is_none();
            return is_valid.then_some(Self { answer: answer.unwrap_or_default(), action, is_fresh_start });
        }
        if attempt.is_some() || text.is_some() {
            return None;
        }
        match ending {
            None => {
                let action = PieceAction::Write { attempt: AnswerId::default(), ending: None };
                Some(Self { answer: answer?, action, is_fresh_start: continues.is_none() })
            }
            Some(ending) if ending.end == AnswerEnd::Stopped && continues.is_none() => Some(Self {
                answer: answer.unwrap_or_default(),
                action: PieceAction::Stop(ending),
                is_fresh_start: false,
            }),
            Some(_) => None,
        }
    }

    /// A payload without text that [`parse`](Self::parse) reads as this piece.
    pub(crate) fn to_payload(&self) -> Box<RawValue> {
        let empty_text = RawValue::from_string(r#""""#.into()).expect("valid JSON");
        let mut payload = PiecePayload {
            answer: self.answer.if_given(),
            attempt: None,
            continues: None,
            n: None,
            text: None,
            end: None,
            reason: None,
        };
        let ending = match &self.action {
            PieceAction::Write { attempt, ending } => {
                payload.attempt = attempt.if_given();
                payload.n = Some(if self.is_fresh_start { 0.0 } else { 1.0 });
                payload.text = Some(&empty_text);
                ending.as_ref()
            }
            PieceAction::Stop(ending) => Some(ending),
        };
        if let Some(Ending { end, reason }) = ending {
            payload.end = Some(*end);
            payload.reason.clone_from(reason);
        }
        serde_json::value::to_raw_value(&payload).expect("strings and numbers")
    }
}

impl AnswerId {
    fn if_given(self) -> Option<Self> {
        self.0.is_some().then_some(self)
    }
}

impl TryFrom<String> for AnswerId {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        match <[u8; ID_DIGITS]>::try_from(text.as_bytes()) {
            Ok(digits) if digits.iter().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f')) => {
                Ok(Self(Some(digits)))
            }
            _ => Err("expected 20 lowercase hex digits"),
        }
    }
}

impl Serialize for AnswerId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let digits = self.0.as_ref().map_or(&[][..], |digits| digits);
        serializer.serialize_str(str::from_utf8(digits).expect("hex digits"))
    }
}

/// serde's own reader of enums would also accept `{"ok": null}`.
impl TryFrom<String> for AnswerEnd {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        match text.as_str() {
            "ok" => Ok(Self::Ok),
            "stopped" => Ok(Self::Stopped),
            "failed" => Ok(Self::Failed),
            _ => Err("expected ok, stopped or failed"),
        }
    }
}
