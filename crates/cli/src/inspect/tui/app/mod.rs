//! The state of the screen, and how keys change it. `App` has no terminal, clock or recorder, so tests can drive it.
//! For work that needs one of these, it returns an [`AppRequest`].

mod completion;
mod connections;
mod cursor;
mod filter;
mod line_editor;
mod opened;
mod rows;
#[cfg(test)]
mod tests;

use crossterm::event::KeyEvent;
use ratatui::layout::Rect;
use wingbeat::inspector::record::Connection;
use wingbeat::inspector::view::Row;

pub(super) use self::connections::Connections;
pub(super) use self::filter::Filter;
pub(super) use self::opened::{Opened, Subject};
pub(super) use self::rows::Rows;
use super::details::View;
use super::keys::{Action, Focus, Motion, action};
use super::layout::{Layout, Open};
use super::theme::Theme;

/// Work that `App` leaves to its caller, because it needs the recorder or the terminal.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum AppRequest {
    /// Read all recorded frames again, because the filter has changed.
    Read,
    /// [Open](App::open) the details of this line.
    Open(Box<Row>),
    /// [Open](App::open) the details of this connection.
    OpenConnection(u64),
    /// Copy the payload of this line.
    Copy(Box<Row>),
    /// Delete all frames.
    Clear,
    Redraw,
    Leave,
}

/// What the time column shows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Times {
    #[default]
    OfDay,
    SinceOpen,
    SincePrevious,
}

/// The state of the screen.
#[derive(Debug)]
pub(super) struct App {
    pub(super) title: String,
    pub(super) theme: Theme,
    pub(super) layout: Layout,
    pub(super) rows: Rows,
    pub(super) connections: Connections,
    pub(super) filter: Filter,
    pub(super) opened: Option<Opened>,
    pub(super) view: View,
    pub(super) times: Times,
    /// Number of frames that the recorder deleted before they were read.
    pub(super) missed: u64,
    pub(super) is_paused: bool,
    pub(super) lists_connections: bool,
    pub(super) shows_keys: bool,
    /// A message for the user about the result of the last key press. The next key press removes the message.
    pub(super) remark: Option<String>,
}

impl App {
    pub(super) fn new(title: &str, theme: Theme) -> Self {
        let mut rows = Rows::default();
        rows.clear();
        Self {
            title: title.to_owned(),
            theme,
            layout: Layout::default(),
            rows,
            connections: Connections::default(),
            filter: Filter::default(),
            opened: None,
            view: View::default(),
            times: Times::default(),
            missed: 0,
            is_paused: false,
            lists_connections: false,
            shows_keys: false,
            remark: None,
        }
    }

    /// The part of the screen that receives the keys.
    pub(super) fn focus(&self) -> Focus {
        match self.opened.as_ref().map(|opened| &opened.subject) {
            _ if self.filter.is_edited() => Focus::Filter,
            Some(Subject::Frame(_)) => Focus::Frame,
            Some(Subject::Connection(_)) => Focus::Connection,
            None if self.lists_connections => Focus::Connections,
            None => Focus::Frames,
        }
    }

    /// The visible view of a frame. If the frame header is drawn in its own area, the view "Meaning" replaces the view
    /// "Header".
    pub(super) fn shown_view(&self) -> View {
        if self.layout.header.is_some() && self.view == View::Header { View::Meaning } else { self.view }
    }

    /// Adapts the layout to the size of the screen. Call it before drawing.
    pub(super) fn fit(&mut self, area: Rect) {
        let open = match self.opened.as_ref().map(|opened| &opened.subject) {
            None => Open::Nothing,
            Some(Subject::Connection(_)) => Open::Connection,
            Some(Subject::Frame(_)) => Open::Frame,
        };
        self.layout = Layout::new(area, open);
        // The column titles take one line.
        let height = usize::from(self.layout.list.height).saturating_sub(1);
        self.rows.fit(height);
        self.connections.fit(height);
        let view = self.shown_view();
        if let Some(opened) = &mut self.opened {
            opened.fit(view, &self.layout, self.theme);
        }
    }

    /// Replaces the connections.
    pub(super) fn update_connections(&mut self, known: Vec<Connection>) {
        self.connections.update(known);
        if let Some(opened) = &mut self.opened {
            opened.update(self.connections.known());
        }
    }

    /// Shows the details of a frame or connection. `subject` is `None` if the recorder has already deleted it.
    pub(super) fn open(&mut self, subject: Option<Subject>) {
        match subject {
            Some(subject) => self.opened = Some(Opened::new(subject)),
            None => self.remark = Some("this frame was already deleted".to_owned()),
        }
    }

    pub(super) fn handle_key(&mut self, key: KeyEvent) -> Option<AppRequest> {
        self.remark = None;
        let focus = self.focus();
        let action = action(focus, key);
        if self.shows_keys && action != Some(Action::Leave) {
            self.shows_keys = false;
            return None;
        }
        let Some(action) = action else {
            // While the user edits the filter, all other keys go to its editor.
            return (focus == Focus::Filter && self.filter.handle_key(key)).then_some(AppRequest::Read);
        };
        match (focus, action) {
            (_, Action::Leave) => return Some(AppRequest::Leave),
            (_, Action::Redraw) => return Some(AppRequest::Redraw),
            (_, Action::Keys) => self.shows_keys = true,
            (_, Action::Filter) => {
                (self.opened, self.lists_connections) = (None, false);
                self.filter.edit();
            }
            (_, Action::Pause) => self.is_paused = !self.is_paused,
            (_, Action::Clear) => return Some(AppRequest::Clear),
            (_, Action::Copy) => return self.rows.chosen().map(|row| AppRequest::Copy(Box::new(row.clone()))),
            (Focus::Filter, action) => return self.handle_filter_action(action),
            (Focus::Frames, action) => return self.handle_frames_action(action),
            (Focus::Connections, action) => return self.handle_connections_action(action),
            (Focus::Frame | Focus::Connection, action) => return self.handle_details_action(action),
        }
        None
    }

    fn handle_filter_action(&mut self, action: Action) -> Option<AppRequest> {
        let is_other = match action {
            Action::Complete(motion) => self.filter.complete(motion),
            Action::Back => self.filter.cancel(),
            _ => self.filter.accept(),
        };
        is_other.then_some(AppRequest::Read)
    }

    fn handle_frames_action(&mut self, action: Action) -> Option<AppRequest> {
        match action {
            Action::Move(motion) => self.rows.step(motion),
            Action::Enter => return self.open_chosen(),
            Action::Handshake => return self.rows.chosen().map(|row| AppRequest::OpenConnection(row.connection)),
            Action::Connections => self.lists_connections = true,
            Action::Times => {
                self.times = match self.times {
                    Times::OfDay => Times::SinceOpen,
                    Times::SinceOpen => Times::SincePrevious,
                    Times::SincePrevious => Times::OfDay,
                }
            }
            Action::Heartbeats => {
                self.rows.hides_heartbeats = !self.rows.hides_heartbeats;
                return Some(AppRequest::Read);
            }
            Action::Messages => {
                self.rows.joins_messages = !self.rows.joins_messages;
                return Some(AppRequest::Read);
            }
            Action::Back => {
                let was_single = self.connections.only.take().is_some();
                return (self.filter.set(String::new()) || was_single).then_some(AppRequest::Read);
            }
            _ => {}
        }
        None
    }

    fn handle_connections_action(&mut self, action: Action) -> Option<AppRequest> {
        match action {
            Action::Move(motion) => self.connections.step(motion),
            Action::Enter => {
                self.lists_connections = false;
                let only = self.connections.chosen().map(|connection| connection.id);
                return (std::mem::replace(&mut self.connections.only, only) != only).then_some(AppRequest::Read);
            }
            Action::Handshake => {
                return self.connections.chosen().map(|connection| AppRequest::OpenConnection(connection.id));
            }
            Action::Connections | Action::Back => self.lists_connections = false,
            _ => {}
        }
        None
    }

    fn handle_details_action(&mut self, action: Action) -> Option<AppRequest> {
        let opened = self.opened.as_mut()?;
        match action {
            Action::Move(motion) => opened.step(motion),
            Action::View(motion) => self.view = self.next_view(motion),
            Action::Handshake => {
                if let Subject::Frame(details) = &opened.subject {
                    return Some(AppRequest::OpenConnection(details.frame.connection));
                }
            }
            Action::Neighbour(motion) if self.lists_connections => {
                self.connections.step(motion);
                return self.connections.chosen().map(|connection| AppRequest::OpenConnection(connection.id));
            }
            Action::Neighbour(motion) => {
                self.rows.step(motion);
                return self.open_chosen();
            }
            Action::Back => self.opened = None,
            _ => {}
        }
        None
    }

    fn open_chosen(&mut self) -> Option<AppRequest> {
        let row = self.rows.chosen()?.clone();
        // Stop scrolling to new frames while the user reads the details of the selected frame.
        self.rows.is_following = false;
        Some(AppRequest::Open(Box::new(row)))
    }

    fn next_view(&self, motion: Motion) -> View {
        let has_header = self.layout.header.is_none();
        let views: Vec<_> = View::ALL.into_iter().filter(|view| has_header || *view != View::Header).collect();
        let at = views.iter().position(|view| *view == self.shown_view()).unwrap_or_default();
        let step = if motion == Motion::Up { views.len() - 1 } else { 1 };
        views[(at + step) % views.len()]
    }
}
