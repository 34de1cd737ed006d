//! `wingbeat inspect --tui`: the inspector in the terminal.
//!
//! ```text
//! keys ────► App ──AppRequest──► TuiSession ──► Recorder
//!             ▲                     │
//!             └── rows, frames, connections
//!             │
//!            draw ──► Screen, at most 30 times a second, and only after a change
//! ```

mod app;
mod details;
mod draw;
mod frame_details;
mod keys;
mod layout;
mod marks;
mod numbers;
mod screen;
#[cfg(test)]
mod script;
mod session;
mod theme;
mod wrapping;

use std::io;
use std::time::Duration;

use crossterm::event::{Event, EventStream, KeyEventKind};
use futures_util::StreamExt as _;
use tokio::time::{Instant, sleep_until};
use wingbeat::inspector::hooks::Recorder;
use wingbeat::transport::{Signal, Signals};

use self::screen::Screen;
use self::session::{TerminalCommand, TuiSession};
use self::theme::Theme;
use crate::exit::Failure;

/// Minimum time between two updates of the screen.
const REDRAW_INTERVAL: Duration = Duration::from_millis(33);

/// Shows the frames of `recorder`, also new ones, until the user quits. `title` is the address of the server or the
/// name of the file. Restores the terminal at the end.
///
/// Mouse events stay off, so that the user can select text as usual.
pub(crate) async fn run(recorder: Recorder, title: &str) -> Result<(), Failure> {
    let failed = |error: io::Error| Failure::input(format!("cannot open the terminal: {error}"));
    let mut terminated = Signals::new([Signal::Terminate]).map_err(failed)?;
    let mut screen = Screen::open().map_err(failed)?;
    let mut events = EventStream::new();
    let mut session = TuiSession::new(recorder, title, Theme::of_terminal());
    let mut is_stale = true;
    let mut shown_at = Instant::now();
    loop {
        tokio::select! {
            biased;
            event = events.next() => match event.transpose().map_err(failed)? {
                None => return Ok(()),
                Some(Event::Key(key)) if key.kind != KeyEventKind::Release => {
                    match session.handle_key(key) {
                        Some(TerminalCommand::Leave) => return Ok(()),
                        Some(TerminalCommand::Redraw) => screen.clear().map_err(failed)?,
                        Some(TerminalCommand::Copy(text)) => screen.copy(&text).map_err(failed)?,
                        None => {}
                    }
                    is_stale = true;
                }
                Some(_) => is_stale = true,
            },
            _ = terminated.recv() => return Ok(()),
            () = sleep_until(shown_at + REDRAW_INTERVAL), if is_stale => {
                screen.show(&mut session.app).map_err(failed)?;
                is_stale = false;
                shown_at = Instant::now();
            }
            () = session.ready() => is_stale |= session.read(),
        }
    }
}
