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
use wingbeat::inspector::hooks::{Connection, Row};

pub(super) use self::connections::ConnectionList;
pub(super) use self::filter::FilterEditor;
pub(super) use self::opened::{DetailsPane, DetailsSubject};
pub(super) use self::rows::Rows;
use super::details::DetailsView;
use super::keys::{Focus, KeyAction, Motion, action};
use super::layout::{Layout, OpenDetails};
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
pub(super) enum TimeFormat {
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
    pub(super) connections: ConnectionList,
    pub(super) filter: FilterEditor,
    pub(super) opened: Option<DetailsPane>,
    pub(super) view: DetailsView,
    pub(super) times: TimeFormat,
    /// Number of frames that the recorder deleted before they were read.
    pub(super) missed: u64,
    /// Whether a client uses long polling or server-sent events, which the inspector does not show.
    pub(super) has_http_clients: bool,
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
            connections: ConnectionList::default(),
            filter: FilterEditor::default(),
            opened: None,
            view: DetailsView::default(),
            times: TimeFormat::default(),
            missed: 0,
            has_http_clients: false,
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
            Some(DetailsSubject::Frame(_)) => Focus::Frame,
            Some(DetailsSubject::Connection(_)) => Focus::Connection,
            None if self.lists_connections => Focus::Connections,
            None => Focus::Frames,
        }
    }

    /// The view (tab) that the details of a frame show. If the user chose "Header" but the header is already drawn in
    /// an area of its own, the result is "Meaning".
    pub(super) fn shown_view(&self) -> DetailsView {
        if self.layout.header.is_some() && self.view == DetailsView::Header { DetailsView::Meaning } else { self.view }
    }

    /// Adapts the layout to the size of the screen. Call it before drawing.
    pub(super) fn fit(&mut self, area: Rect) {
        let open = match self.opened.as_ref().map(|opened| &opened.subject) {
            None => OpenDetails::Nothing,
            Some(DetailsSubject::Connection(_)) => OpenDetails::Connection,
            Some(DetailsSubject::Frame(_)) => OpenDetails::Frame,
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

    /// Shows the current state of the recorded connections, in their list and in the open details.
    pub(super) fn update_connections(&mut self, known: Vec<Connection>) {
        self.connections.update(known);
        if let Some(opened) = &mut self.opened {
            opened.update(self.connections.known());
        }
    }

    /// Shows the details of a frame or connection. `subject` is `None` if the recorder has already deleted it.
    pub(super) fn open(&mut self, subject: Option<DetailsSubject>) {
        match subject {
            Some(subject) => self.opened = Some(DetailsPane::new(subject)),
            None => self.remark = Some("this frame was already deleted".to_owned()),
        }
    }

    pub(super) fn handle_key(&mut self, key: KeyEvent) -> Option<AppRequest> {
        self.remark = None;
        let focus = self.focus();
        let action = action(focus, key);
        if self.shows_keys && action != Some(KeyAction::Leave) {
            self.shows_keys = false;
            return None;
        }
        let Some(action) = action else {
            // While the user edits the filter, all other keys go to its editor.
            if focus != Focus::Filter {
                return None;
            }
            let has_changed = self.filter.handle_key(key);
            return has_changed.then_some(AppRequest::Read);
        };
        match (focus, action) {
            (_, KeyAction::Leave) => return Some(AppRequest::Leave),
            (_, KeyAction::Redraw) => return Some(AppRequest::Redraw),
            (_, KeyAction::Keys) => self.shows_keys = true,
            (_, KeyAction::Filter) => {
                self.opened = None;
                self.lists_connections = false;
                self.filter.edit();
            }
            (_, KeyAction::Pause) => self.is_paused = !self.is_paused,
            (_, KeyAction::Clear) => return Some(AppRequest::Clear),
            (_, KeyAction::Copy) => return self.rows.chosen().map(|row| AppRequest::Copy(Box::new(row.clone()))),
            (Focus::Filter, action) => return self.handle_filter_action(action),
            (Focus::Frames, action) => return self.handle_frames_action(action),
            (Focus::Connections, action) => return self.handle_connections_action(action),
            (Focus::Frame | Focus::Connection, action) => return self.handle_details_action(action),
        }
        None
    }

    fn handle_filter_action(&mut self, action: KeyAction) -> Option<AppRequest> {
        let has_changed = match action {
            KeyAction::Complete(motion) => self.filter.complete(motion),
            KeyAction::Back => self.filter.cancel(),
            _ => self.filter.accept(),
        };
        has_changed.then_some(AppRequest::Read)
    }

    fn handle_frames_action(&mut self, action: KeyAction) -> Option<AppRequest> {
        match action {
            KeyAction::Move(motion) => self.rows.step(motion),
            KeyAction::Enter => return self.open_chosen(),
            KeyAction::Handshake => return self.rows.chosen().map(|row| AppRequest::OpenConnection(row.connection)),
            KeyAction::Connections => self.lists_connections = true,
            KeyAction::Times => {
                self.times = match self.times {
                    TimeFormat::OfDay => TimeFormat::SinceOpen,
                    TimeFormat::SinceOpen => TimeFormat::SincePrevious,
                    TimeFormat::SincePrevious => TimeFormat::OfDay,
                }
            }
            KeyAction::Heartbeats => {
                self.rows.hides_heartbeats = !self.rows.hides_heartbeats;
                return Some(AppRequest::Read);
            }
            KeyAction::Messages => {
                self.rows.joins_messages = !self.rows.joins_messages;
                return Some(AppRequest::Read);
            }
            KeyAction::Back => {
                let was_single = self.connections.only.take().is_some();
                let had_filter = self.filter.set(String::new());
                return (had_filter || was_single).then_some(AppRequest::Read);
            }
            _ => {}
        }
        None
    }

    fn handle_connections_action(&mut self, action: KeyAction) -> Option<AppRequest> {
        match action {
            KeyAction::Move(motion) => self.connections.step(motion),
            KeyAction::Enter => {
                self.lists_connections = false;
                let only = self.connections.chosen().map(|connection| connection.id);
                let has_changed = self.connections.only != only;
                self.connections.only = only;
                return has_changed.then_some(AppRequest::Read);
            }
            KeyAction::Handshake => {
                return self.connections.chosen().map(|connection| AppRequest::OpenConnection(connection.id));
            }
            KeyAction::Connections | KeyAction::Back => self.lists_connections = false,
            _ => {}
        }
        None
    }

    fn handle_details_action(&mut self, action: KeyAction) -> Option<AppRequest> {
        let opened = self.opened.as_mut()?;
        match action {
            KeyAction::Move(motion) => opened.step(motion),
            KeyAction::View(motion) => self.view = self.next_view(motion),
            KeyAction::Handshake => {
                if let DetailsSubject::Frame(details) = &opened.subject {
                    return Some(AppRequest::OpenConnection(details.frame.connection));
                }
            }
            KeyAction::Neighbour(motion) if self.lists_connections => {
                self.connections.step(motion);
                return self.connections.chosen().map(|connection| AppRequest::OpenConnection(connection.id));
            }
            KeyAction::Neighbour(motion) => {
                self.rows.step(motion);
                return self.open_chosen();
            }
            KeyAction::Back => self.opened = None,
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

    fn next_view(&self, motion: Motion) -> DetailsView {
        let has_header = self.layout.header.is_none();
        let views: Vec<_> =
            DetailsView::ALL.into_iter().filter(|view| has_header || *view != DetailsView::Header).collect();
        let at = views.iter().position(|view| *view == self.shown_view()).unwrap_or_default();
        // Going forward by all views but one is the same as going back by one.
        let step = if motion == Motion::Up { views.len() - 1 } else { 1 };
        views[(at + step) % views.len()]
    }
}
