//! The text of the details of a frame or connection, with one file per view.

mod changes;
mod connection;
mod header;
mod meaning;
mod message_frames;
mod payload;
mod tree;

use ratatui::text::{Line, Span};
use wingbeat::inspector::hooks::View;

use super::frame_details::FrameDetails;
use super::keys::Motion;
use super::theme::{TextRole, Theme};
use super::wrapping::{Wrap, wrap};

pub(super) use self::connection::lines as connection;

/// Maximum number of lines. Longer text is cut, with a remark at the end.
const MAX_LINES: usize = 20_000;

/// A view of a frame.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum DetailsView {
    #[default]
    Header,
    Meaning,
    Text,
    Tree,
    Hex,
    Frames,
    Changes,
}

impl DetailsView {
    pub(super) const ALL: [Self; 7] =
        [Self::Header, Self::Meaning, Self::Text, Self::Tree, Self::Hex, Self::Frames, Self::Changes];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Header => "Header",
            Self::Meaning => "Meaning",
            Self::Text => "Text",
            Self::Tree => "Tree",
            Self::Hex => "Hex",
            Self::Frames => "Frames",
            Self::Changes => "Changes",
        }
    }

    /// Formats a frame for this view, in lines of at most `width` columns.
    pub(super) fn lines(self, details: &FrameDetails, width: usize, theme: Theme) -> Vec<Line<'static>> {
        let is_lossy = || details.frame.content().is_some_and(|content| View::new(content).is_lossy_json());
        let after_remark = |text: &str, lines| [vec![remark(text, theme)], lines].concat();
        let (lines, how) = match self {
            Self::Meaning if is_lossy() => {
                let text = "a number is rounded or a repeated key is missing here; see Text";
                (after_remark(text, meaning::lines(details, theme)), Wrap::Words(2))
            }
            Self::Tree if is_lossy() => {
                let text = "shown as text, because a tree would round a number or drop a repeated key";
                (after_remark(text, payload::text(details, theme)), Wrap::Anywhere)
            }
            Self::Header => header::lines(&details.frame, theme),
            Self::Meaning => (meaning::lines(details, theme), Wrap::Words(2)),
            Self::Text => (payload::text(details, theme), Wrap::Anywhere),
            Self::Tree => (payload::tree(details, theme), Wrap::Anywhere),
            Self::Hex => (payload::hex(details, theme), Wrap::Anywhere),
            Self::Frames => (message_frames::lines(details, theme), Wrap::Words(2)),
            Self::Changes => (changes::lines(details, theme), Wrap::Words(2)),
        };
        wrapped(lines, width, how, theme)
    }
}

/// Wraps the lines, up to [`MAX_LINES`].
fn wrapped(lines: Vec<Line<'static>>, width: usize, how: Wrap, theme: Theme) -> Vec<Line<'static>> {
    let mut wrapped = Vec::with_capacity(lines.len());
    for line in lines {
        wrapped.extend(wrap(line, width, how));
        if wrapped.len() >= MAX_LINES {
            wrapped.truncate(MAX_LINES);
            wrapped.push(remark(format!("… and so on: {MAX_LINES} lines are shown"), theme));
            break;
        }
    }
    wrapped
}

/// A line that tells the user something about the shown text, such as that it was cut.
fn remark(text: impl Into<String>, theme: Theme) -> Line<'static> {
    Span::styled(text.into(), theme.style(TextRole::Faint)).into()
}

/// Text that can be scrolled.
#[derive(Debug, Default)]
pub(super) struct ScrollPane {
    lines: Vec<Line<'static>>,
    top: usize,
    height: usize,
}

impl ScrollPane {
    /// Replaces the text and keeps the scroll position.
    pub(super) fn replace(&mut self, lines: Vec<Line<'static>>) {
        self.lines = lines;
    }

    pub(super) fn fit(&mut self, height: usize) {
        self.height = height;
        self.top = self.top.min(self.lines.len().saturating_sub(height));
    }

    pub(super) fn step(&mut self, motion: Motion) {
        let page = self.height.saturating_sub(1).max(1);
        let top = match motion {
            Motion::Up => self.top.saturating_sub(1),
            Motion::Down => self.top + 1,
            Motion::PageUp => self.top.saturating_sub(page),
            Motion::PageDown => self.top + page,
            Motion::First => 0,
            Motion::Last => self.lines.len(),
        };
        self.top = top.min(self.lines.len().saturating_sub(self.height));
    }

    pub(super) fn shown(&self) -> &[Line<'static>] {
        &self.lines[self.top..self.lines.len().min(self.top + self.height)]
    }

    /// The first and last visible line, counted from 1, and the number of lines. `None` if all are visible.
    pub(super) fn visible_range(&self) -> Option<(usize, usize, usize)> {
        let last = self.top + self.shown().len();
        (self.shown().len() < self.lines.len()).then_some((self.top + 1, last, self.lines.len()))
    }
}
