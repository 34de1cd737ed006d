//! A rule: its action and its conditions, and which frames it can match.

use std::fmt;
use std::time::Duration;

use regex::bytes::Regex;
use wingbeat_websocket::{CloseCode, Opcode};

use crate::record::Side;

/// A rule, in the syntax of `wingbeat inspect --fault`.
#[derive(Clone, Debug)]
pub struct Rule {
    /// The original text.
    pub(super) text: String,
    pub(super) action: RuleAction,
    pub(super) conditions: Conditions,
}

/// The action of a rule.
#[derive(Clone, Debug)]
pub(super) enum RuleAction {
    Drop,
    /// The shortest and the longest delay.
    Delay(Duration, Duration),
    Duplicate,
    Reorder,
    Replace(Regex, String),
    Inject(String),
    /// The largest payload of a frame, in bytes.
    Fragment(usize),
    /// Bytes per second.
    Throttle(usize),
    /// The longest time to hold a message.
    Hold(Duration),
    Close(CloseCode, String),
    Cut,
    HalfOpen,
}

/// The conditions of a rule.
#[derive(Clone, Debug)]
pub(super) struct Conditions {
    /// The sender; `None` for both sides.
    pub(super) from: Option<Side>,
    /// The opcodes, with one bit for each.
    pub(super) opcodes: u16,
    pub(super) pattern: Option<Regex>,
    /// The fraction of the messages that match at random, from 0 to 1: `10%` is 0.1.
    pub(super) share: f64,
    pub(super) every: u32,
}

impl Rule {
    /// Whether the rule can match frames of `from`.
    pub(super) fn applies_to(&self, from: Side) -> bool {
        self.conditions.from.is_none_or(|side| side == from)
    }

    /// Whether the rule can match a frame, as far as its header tells.
    pub(super) fn can_match(&self, from: Side, opcode: u8) -> bool {
        self.applies_to(from) && self.conditions.opcodes & (1 << opcode) != 0
    }
}

/// Writes the original text of the rule.
impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl RuleAction {
    /// Whether the action can also be applied to control frames.
    pub(super) const fn supports_control_frames(&self) -> bool {
        match self {
            Self::Drop | Self::Delay(..) | Self::Duplicate | Self::Close(..) | Self::Cut | Self::HalfOpen => true,
            // `inject` is not supported: a control frame may come between two fragments, where no text message may be
            // inserted (RFC 6455 §5.4).
            Self::Inject(_)
            | Self::Reorder
            | Self::Replace(..)
            | Self::Fragment(_)
            | Self::Throttle(_)
            | Self::Hold(_) => false,
        }
    }
}

/// The bit of an opcode in [`Conditions::opcodes`].
pub(super) const fn bit(opcode: Opcode) -> u16 {
    1 << opcode as u8
}

/// The opcode bits of text and binary messages.
pub(super) const MESSAGES: u16 = bit(Opcode::Text) | bit(Opcode::Binary);
