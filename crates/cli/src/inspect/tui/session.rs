//! Connects the app with the recorder: reads new frames, and executes what the app requests.

use std::time::Duration;

use crossterm::event::KeyEvent;
use futures_util::FutureExt as _;
use tokio::time::{Instant, sleep_until};
use wingbeat::inspector::hooks::{Frame, Recorder, Row, Watcher};

use super::REDRAW_INTERVAL;
use super::app::{App, AppRequest, DetailsSubject};
use super::frame_details::FrameDetails;
use super::numbers::counted;
use super::theme::Theme;
use crate::notation::Notation;

/// Number of entries that are read between two checks of the time.
const ENTRIES_AT_ONCE: usize = 2000;
/// Maximum size of copied text, in bytes: 64 KiB. Few terminals accept more.
const MAX_COPIED_BYTES: usize = 64 << 10;
/// Maximum time for reading entries before keys are handled and the screen is drawn.
const MAX_READ_TIME: Duration = Duration::from_millis(20);
/// Minimum time between two updates of the connections. There may be thousands.
const CONNECTIONS_INTERVAL: Duration = Duration::from_millis(250);

/// The app and its recorder.
pub(super) struct TuiSession {
    pub(super) app: App,
    recorder: Recorder,
    watcher: Watcher,
    /// Number of frames that the user has deleted. They do not count as missed.
    cleared: u64,
    /// Whether some frames that were already recorded at the last change of the filter are still unread.
    is_behind: bool,
    /// The earliest time for the next read of new frames.
    read_at: Instant,
    /// When to read the state of the connections from the recorder again. `None` if nothing has happened since the last
    /// time.
    connections_at: Option<Instant>,
    /// When the state of the connections was last read.
    last_connections: Option<Instant>,
}

/// Work that [`TuiSession`] leaves to its caller, because only the caller has the terminal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum TerminalCommand {
    /// Copies this text to the clipboard.
    Copy(String),
    Redraw,
    Leave,
}

impl TuiSession {
    pub(super) fn new(recorder: Recorder, title: &str, theme: Theme) -> Self {
        let app = App::new(title, theme);
        let watcher = Watcher::new(&recorder, app.filter.query().clone(), None);
        let now = Instant::now();
        Self {
            app,
            recorder,
            watcher,
            cleared: 0,
            is_behind: true,
            read_at: now,
            connections_at: Some(now),
            last_connections: None,
        }
    }

    /// Handles a key. Returns a command if the key's action needs the terminal.
    pub(super) fn handle_key(&mut self, key: KeyEvent) -> Option<TerminalCommand> {
        match self.app.handle_key(key)? {
            AppRequest::Leave => return Some(TerminalCommand::Leave),
            AppRequest::Redraw => return Some(TerminalCommand::Redraw),
            AppRequest::Copy(row) => return self.copy(&row),
            AppRequest::Read => self.begin(),
            AppRequest::Clear => {
                self.recorder.clear();
                self.cleared = self.recorder.connections().iter().map(|connection| connection.forgotten_frames).sum();
                self.begin();
            }
            AppRequest::Open(row) if row.number.is_some() => {
                let details = FrameDetails::find(&self.recorder, &row);
                self.app.open(details.map(|details| DetailsSubject::Frame(Box::new(details))));
            }
            AppRequest::Open(row) => self.open_connection(row.connection),
            AppRequest::OpenConnection(id) => self.open_connection(id),
        }
        None
    }

    fn open_connection(&mut self, id: u64) {
        let connection = self.recorder.connection(id);
        self.app.open(connection.map(|connection| DetailsSubject::Connection(Box::new(connection))));
    }

    /// Copies the payload: text unchanged, bytes as `hex:..`, which `wingbeat connect` accepts.
    fn copy(&mut self, row: &Row) -> Option<TerminalCommand> {
        let frame = row.number.and_then(|number| self.recorder.frame(row.connection, number));
        let text = frame.as_ref().and_then(Frame::content).map(|content| match std::str::from_utf8(content) {
            Ok(text) => text.to_owned(),
            Err(_) => Notation::Hex.write(content),
        });
        let (command, remark) = match text {
            None => (None, "there is nothing to copy".to_owned()),
            Some(text) if text.len() > MAX_COPIED_BYTES => {
                (None, format!("this is too long to copy: {} of at most {MAX_COPIED_BYTES} bytes", text.len()))
            }
            Some(text) => {
                let bytes = counted(text.len() as u64, "byte");
                (Some(TerminalCommand::Copy(text)), format!("copied {bytes}, if the terminal allows it"))
            }
        };
        self.app.remark = Some(remark);
        command
    }

    /// Reads all recorded frames again, with the current filter. Reads the first ones at once, so that the next key
    /// already finds them in the list.
    fn begin(&mut self) {
        self.app.rows.clear();
        self.watcher = Watcher::new(&self.recorder, self.app.filter.query().clone(), self.app.connections.only);
        self.is_behind = true;
        self.read_at = Instant::now();
        self.connections_at = Some(self.read_at);
        self.read();
    }

    /// Waits until [`read`](Self::read) has work: new frames, or an update of the connections. New frames count only
    /// after a short pause since the last read. Cancel-safe.
    pub(super) async fn ready(&mut self) {
        let connections_at = self.connections_at;
        let connections = async {
            match connections_at {
                Some(at) => sleep_until(at).await,
                None => std::future::pending().await,
            }
        };
        let read_at = self.read_at;
        let is_paused = self.is_reading_paused();
        let watcher = &mut self.watcher;
        let frames = async move {
            if is_paused {
                std::future::pending::<()>().await;
            }
            sleep_until(read_at).await;
            watcher.ready().await;
        };
        tokio::select! {
            () = frames => {}
            () = connections => {}
            () = self.recorder.wait_for_http_client(), if !self.app.has_http_clients => {}
        }
    }

    /// Reads new entries for at most [`MAX_READ_TIME`]. Returns whether the screen must be drawn again.
    pub(super) fn read(&mut self) -> bool {
        let began = Instant::now();
        let has_http_clients = self.recorder.has_http_clients();
        let mut needs_redraw = has_http_clients != self.app.has_http_clients;
        self.app.has_http_clients = has_http_clients;
        if self.connections_at.is_some_and(|at| at <= began) {
            let connections = self.recorder.connections();
            self.app.connections.are_live = connections.iter().any(|connection| self.recorder.is_live(connection.id));
            self.app.update_connections(connections);
            self.connections_at = None;
            self.last_connections = Some(began);
            needs_redraw = true;
        }
        if self.is_reading_paused() {
            return needs_redraw;
        }

        let mut has_more = self.has_unread_entries();
        if has_more {
            self.schedule_connections_update(began);
        }
        while has_more {
            let rows = self.watcher.take(ENTRIES_AT_ONCE);
            needs_redraw |= !rows.is_empty();
            self.app.rows.extend(rows);
            has_more = self.has_unread_entries();
            // Check the time after reading, so that each call reads at least one batch, even if this thread was
            // delayed.
            if began.elapsed() >= MAX_READ_TIME {
                break;
            }
        }
        if !has_more {
            self.is_behind = false;
        }

        let missed = self.watcher.missed().saturating_sub(self.cleared);
        if self.app.missed != missed {
            self.app.missed = missed;
            needs_redraw = true;
        }
        self.read_at = if has_more { began } else { began + REDRAW_INTERVAL };
        needs_redraw
    }

    /// A pause takes effect only after the frames from before the last change of the filter have been read.
    fn is_reading_paused(&self) -> bool {
        self.app.is_paused && !self.is_behind
    }

    fn has_unread_entries(&mut self) -> bool {
        self.watcher.ready().now_or_never().is_some()
    }

    /// Plans an update of the connections for the earliest time that `CONNECTIONS_INTERVAL` allows, unless one is
    /// planned already.
    fn schedule_connections_update(&mut self, now: Instant) {
        if self.connections_at.is_some() {
            return;
        }
        self.connections_at = Some(match self.last_connections {
            Some(last) => now.max(last + CONNECTIONS_INTERVAL),
            None => now,
        });
    }
}

#[cfg(test)]
mod tests {
    use crossterm::event::KeyCode;
    use wingbeat::inspector::RecorderOptions;

    use super::super::script::{CLIENT, open, record_frame};
    use super::*;

    fn press(session: &mut TuiSession, key: char) -> Option<TerminalCommand> {
        let command = session.handle_key(KeyCode::Char(key).into());
        while session.read() {}
        command
    }

    #[test]
    fn frames_during_a_pause_appear_after_it() {
        let recorder = Recorder::new(RecorderOptions::default());
        let tape = open(&recorder, 0, "ws://a/b", 101, 1);
        let mut session = TuiSession::new(recorder, "", Theme::new(false));
        while session.read() {}
        press(&mut session, ' ');
        record_frame(&tape, 1, CLIENT, 0x81, b"hello");
        assert!(!session.read() && session.app.rows.len() == 1);
        // A change of the filter also applies to frames that were recorded during the pause.
        press(&mut session, 'h');
        assert_eq!(session.app.rows.len(), 2);
        record_frame(&tape, 2, CLIENT, 0x81, b"again");
        assert!(!session.read());
        press(&mut session, ' ');
        assert_eq!(session.app.rows.len(), 3);
    }

    #[test]
    fn copied_payloads_can_be_sent_again() {
        let recorder = Recorder::new(RecorderOptions::default());
        let tape = open(&recorder, 0, "ws://a/b", 101, 1);
        record_frame(&tape, 1, CLIENT, 0x81, "schön".as_bytes());
        record_frame(&tape, 2, CLIENT, 0x82, b"\x01\xFF");
        record_frame(&tape, 3, CLIENT, 0x82, &[b' '; MAX_COPIED_BYTES + 1]);
        let mut session = TuiSession::new(recorder, "", Theme::new(false));
        while session.read() {}
        for (key, copied) in [('g', None), ('j', Some("schön")), ('j', Some("hex:01ff")), ('j', None)] {
            press(&mut session, key);
            let expected = copied.map(|text| TerminalCommand::Copy(text.to_owned()));
            assert_eq!(press(&mut session, 'y'), expected, "{:?}", session.app.remark);
        }
    }

    #[test]
    fn cl_in9_tui_what_was_missed_is_told_and_what_was_cleared_is_not() {
        let recorder = Recorder::new(RecorderOptions::default().with_max_connection_frames(10));
        let tape = open(&recorder, 0, "ws://a/b", 101, 1);
        let speak = |count: u64| (1..=count).for_each(|at| record_frame(&tape, at, CLIENT, 0x81, b"hello"));
        speak(30);
        let mut session = TuiSession::new(recorder, "", Theme::new(false));
        while session.read() {}
        // The 11 lines are the last 10 frames and the line for the opening of the connection.
        assert_eq!((session.app.rows.len(), session.app.missed), (11, 20));
        press(&mut session, 'x');
        assert_eq!((session.app.rows.len(), session.app.missed), (1, 0));
        speak(11);
        while session.read() {}
        assert_eq!((session.app.rows.len(), session.app.missed), (11, 1));
    }
}
