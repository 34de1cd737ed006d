//! The output formats of `connect` and `join`.

use crate::console::{Console, Palette};

/// The output format.
#[derive(Clone, Copy, Debug)]
pub(crate) enum OutputFormat {
    /// For pipes: only the received data, without prefixes.
    Plain,
    /// Everything in both directions, as lines of JSON.
    Json,
    /// For terminals: with a prefix before each line, and with control characters escaped.
    Terminal(Palette),
}

impl OutputFormat {
    /// The format for `console`, unless the user has asked for `--json`.
    pub(crate) fn choose(is_json: bool, console: &Console) -> Self {
        if is_json {
            Self::Json
        } else if console.is_terminal() {
            Self::Terminal(Palette::new(true))
        } else {
            Self::Plain
        }
    }
}
