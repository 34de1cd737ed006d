//! Fault injection: rules that delay, change or drop messages in a [proxy](crate::proxy).
//!
//! A rule is one line. It begins with an action:
//!
//! | action | effect |
//! |---|---|
//! | `drop` | drops the message |
//! | `delay 200ms`, `delay 100ms..1s` | delays the message and those after it |
//! | `duplicate` | sends the message twice |
//! | `reorder` | sends the next message first, if it arrives within a second |
//! | `replace "a" "b"`, `replace /a(.)/i "b$1"` | replaces text in the message |
//! | `inject "text"` | sends a text message after it |
//! | `fragment 16` | splits the message into frames of at most this many bytes |
//! | `throttle 10k` | sends the message with this many bytes per second |
//! | `hold`, `hold 10s` | holds the message until a [decision](crate::recorder::Remote::decide), but at most this time. Default: 30 s. Then it passes |
//! | `close 1012 "later"` | drops the message, and closes both sides with this code and reason |
//! | `cut` | drops the message, and ends both connections without a Close |
//! | `half-open` | drops this and all later messages of the side, and keeps the connections open |
//!
//! Conditions follow. All of them must match:
//!
//! | condition | matches |
//! |---|---|
//! | `client`, `server` | messages that this side sends |
//! | `text`, `binary`, `ping`, `pong`, `close` | frames of this kind. Default: text and binary messages |
//! | `"hello"`, `/jo(in\|ined)/i` | messages that contain this text |
//! | `10%` | a random part of the messages; see [`Rules::with_seed`] |
//! | `every 3` | each third message that matches the other conditions |
//!
//! ```text
//! # A slow network that sometimes loses messages of the client.
//! delay 50ms..200ms
//! drop client 5%
//! close 1012 server every 100
//! ```
//!
//! - **Messages without a matching rule pass unchanged**, byte for byte. If a rule depends on the content, fragments
//!   wait until the message is complete.
//! - **Pings and Pongs overtake delayed messages**, so that a slow connection is not taken for a dead one.
//! - **Compressed messages stay compressed.** If a message is dropped or changed and later ones may refer to it
//!   (context takeover), these are compressed again.
//! - **Rules stop for one side** after a frame that violates RFC 6455, or a message of more than 8 MiB. Its further
//!   frames pass unchanged.

mod effects;
mod message_codec;
mod parser;
mod queue;
mod rule;
mod shaper;
#[cfg(test)]
mod tests;

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, RwLock};
use wingbeat_websocket::deflate::DeflatePool;

use self::parser::RulesError;
pub(crate) use self::queue::FaultStep;
pub use self::rule::Rule;
pub(crate) use self::shaper::Shaper;
use crate::record::Side;
use crate::recorder::deflate_pool;

/// A list of rules. All matching rules are applied to a message, in order.
#[derive(Clone, Debug, Default)]
pub struct Rules {
    rules: Vec<Rule>,
    seed: u64,
}

impl Rules {
    /// Appends a rule.
    #[must_use]
    pub fn with(mut self, rule: Rule) -> Self {
        self.rules.push(rule);
        self
    }

    /// Sets the seed for percentages and random delays. Default: 0. With the same seed, the rules affect the same
    /// messages of the same connections.
    #[must_use]
    pub fn with_seed(self, seed: u64) -> Self {
        Self { seed, ..self }
    }

    /// The number of rules.
    #[must_use]
    pub fn len(&self) -> usize {
        self.rules.len()
    }

    /// Whether there are no rules.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rules.is_empty()
    }
}

/// Parses one rule per line. Empty lines and those that begin with `#` are ignored.
impl FromStr for Rules {
    type Err = RulesError;

    fn from_str(text: &str) -> Result<Self, RulesError> {
        let lines = text.lines().enumerate().map(|(index, line)| (index + 1, line.trim()));
        let wanted = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
        let rules = wanted.map(|(line, text)| text.parse().map_err(|error| RulesError { line, error }));
        Ok(Self { rules: rules.collect::<Result<_, _>>()?, seed: 0 })
    }
}

/// Writes one rule per line.
impl fmt::Display for Rules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for rule in &self.rules {
            writeln!(f, "{rule}")?;
        }
        Ok(())
    }
}

/// The rules of a proxy. They can be replaced while it runs. Clones share them.
#[derive(Clone, Default)]
pub struct Faults(Arc<SharedFaults>);

struct SharedFaults {
    rules: RwLock<Arc<Rules>>,
    /// The number of connections so far. It is mixed into the seed, so that each connection has its own sequence of
    /// random numbers.
    connections: AtomicU64,
    pool: Arc<Mutex<DeflatePool>>,
}

impl Default for SharedFaults {
    fn default() -> Self {
        let pool = Arc::new(Mutex::new(deflate_pool()));
        Self { rules: RwLock::default(), connections: AtomicU64::new(0), pool }
    }
}

impl Faults {
    /// Creates a shared list of rules.
    #[must_use]
    pub fn new(rules: Rules) -> Self {
        let faults = Self::default();
        faults.set(rules);
        faults
    }

    /// Replaces the rules. This affects only connections that open later.
    pub fn set(&self, rules: Rules) {
        *self.0.rules.write() = Arc::new(rules);
    }

    /// The current rules.
    #[must_use]
    pub fn rules(&self) -> Arc<Rules> {
        self.0.rules.read().clone()
    }

    /// Creates the two `Shaper`s that apply the rules to a new connection: one for the client's frames, one for the
    /// server's. A side to which no rule applies gets `None`. `extensions` are the negotiated WebSocket extensions.
    pub(crate) fn shapers(&self, extensions: Option<&str>) -> [Option<Box<Shaper>>; 2] {
        let connection = self.0.connections.fetch_add(1, Ordering::Relaxed);
        let rules = self.rules();
        [Side::Client, Side::Server].map(|from| {
            let is_ruled = rules.rules.iter().any(|rule| rule.applies_to(from));
            is_ruled.then(|| Box::new(Shaper::new(from, rules.clone(), connection, extensions, self.0.pool.clone())))
        })
    }
}

impl fmt::Debug for Faults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Faults").field(&self.rules()).finish()
    }
}
