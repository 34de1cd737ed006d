//! Styles for text, with and without colours.

use ratatui::style::{Color, Modifier, Style};

use crate::console::Palette;

/// The role of a piece of text, which decides its style.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TextRole {
    Plain,
    /// Important.
    Strong,
    /// Less important.
    Faint,
    /// Sent by the client.
    Client,
    /// Sent by the server.
    Server,
    /// An error.
    Bad,
    /// A name in a tree.
    Name,
    /// A value in a tree.
    Value,
}

/// Converts roles to styles. There are no colours if the terminal has none or the user has set `NO_COLOR`
/// (<https://no-color.org>), so no information may depend on colours alone.
#[derive(Clone, Copy, Debug)]
pub(super) struct Theme {
    is_colourful: bool,
}

impl Theme {
    pub(super) const fn new(is_colourful: bool) -> Self {
        Self { is_colourful }
    }

    /// Detects whether the terminal has colours.
    pub(super) fn of_terminal() -> Self {
        Self::new(Palette::new(true).is_colourful())
    }

    /// The style for a role. The colours come from the terminal's own palette, so that they fit its background.
    pub(super) fn style(self, role: TextRole) -> Style {
        let (colour, modifier) = match role {
            TextRole::Plain => (None, Modifier::empty()),
            TextRole::Strong => (None, Modifier::BOLD),
            TextRole::Faint => (None, Modifier::DIM),
            TextRole::Client | TextRole::Name => (Some(Color::Cyan), Modifier::empty()),
            TextRole::Server | TextRole::Value => (Some(Color::Green), Modifier::empty()),
            TextRole::Bad => (Some(Color::Red), Modifier::BOLD),
        };
        let style = Style::new().add_modifier(modifier);
        match colour {
            Some(colour) if self.is_colourful => style.fg(colour),
            _ => style,
        }
    }

    /// The selected line has reversed colours, the same for all its text.
    pub(super) fn chosen(self) -> Style {
        Style::new().fg(Color::Reset).add_modifier(Modifier::REVERSED).remove_modifier(Modifier::DIM)
    }
}
