//! Colours for terminals that support them.

use anstyle::{AnsiColor, Style};

/// The meaning of a piece of text, which decides its colour.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Tone {
    /// Received from the server.
    Incoming,
    /// The prompt.
    Prompt,
    /// Less important than the messages.
    Faint,
    /// An error.
    Bad,
}

impl Tone {
    fn style(self) -> Style {
        match self {
            Self::Incoming => AnsiColor::Green.on_default(),
            Self::Prompt => AnsiColor::Cyan.on_default(),
            Self::Faint => Style::new().dimmed(),
            Self::Bad => AnsiColor::Red.on_default(),
        }
    }
}

/// Colours text, unless the terminal has no colours or the user has set `NO_COLOR` (<https://no-color.org>).
#[derive(Clone, Copy, Debug)]
pub(crate) struct Palette {
    is_colourful: bool,
}

impl Palette {
    /// Reads `NO_COLOR` and `TERM`. Output that is not a terminal gets no colours.
    pub(crate) fn new(is_terminal: bool) -> Self {
        let is_wanted = is_terminal && !anstyle_query::no_color() && anstyle_query::term_supports_color();
        // A console of Windows must be told to interpret colour codes.
        Self { is_colourful: is_wanted && anstyle_query::windows::enable_ansi_colors().unwrap_or(true) }
    }

    #[cfg(feature = "inspector")]
    pub(crate) const fn is_colourful(self) -> bool {
        self.is_colourful
    }

    pub(crate) fn paint(self, tone: Tone, text: &str) -> String {
        let style = tone.style();
        if self.is_colourful { format!("{style}{text}{style:#}") } else { text.to_owned() }
    }
}
