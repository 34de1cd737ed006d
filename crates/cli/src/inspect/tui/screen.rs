//! Takes over the terminal for drawing, and restores it at the end.

use std::io::{self, IsTerminal as _, Stdout, Write as _};
use std::panic::{self, PanicHookInfo};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use crossterm::cursor::Show;
use crossterm::terminal::{
    BeginSynchronizedUpdate, EndSynchronizedUpdate, EnterAlternateScreen, LeaveAlternateScreen, disable_raw_mode,
    enable_raw_mode,
};
use crossterm::{execute, queue};
use parking_lot::Mutex;
use ratatui::Terminal;
use ratatui::backend::CrosstermBackend;
use ratatui::layout::Rect;

use super::app::App;
use super::draw::draw;
use crate::output;

/// The whole screen. Dropping it restores the terminal, and so does a panic, whose message then appears on the normal
/// screen.
pub(super) struct Screen {
    terminal: Terminal<CrosstermBackend<Stdout>>,
    /// Whether the terminal still has to be restored.
    is_taken: Arc<AtomicBool>,
    /// Messages of panics on other threads, which are printed at the end.
    panics: Arc<Mutex<Vec<String>>>,
    /// The previous panic hook, which is restored at the end.
    previous_hook: Arc<dyn Fn(&PanicHookInfo<'_>) + Send + Sync>,
}

impl Screen {
    pub(super) fn open() -> io::Result<Self> {
        if !io::stdout().is_terminal() {
            return Err(io::Error::other("standard output is not a terminal"));
        }
        let panics = Arc::new(Mutex::new(Vec::new()));
        let previous_hook: Arc<dyn Fn(&PanicHookInfo<'_>) + Send + Sync> = Arc::from(panic::take_hook());
        let is_taken = Arc::new(AtomicBool::new(true));
        let drawing_thread = thread::current().id();
        let hook = (panics.clone(), previous_hook.clone(), is_taken.clone());
        panic::set_hook(Box::new(move |panic| {
            let (panics, previous_hook, is_taken) = &hook;
            if thread::current().id() == drawing_thread {
                restore(is_taken);
                previous_hook(panic);
            } else {
                // The alternate screen stays open after a panic on another thread, so store the message and print it at
                // the end.
                panics.lock().push(panic.to_string());
            }
        }));
        let terminal = enable_raw_mode()
            .and_then(|()| execute!(io::stdout(), EnterAlternateScreen))
            .and_then(|()| Terminal::new(CrosstermBackend::new(io::stdout())));
        match terminal {
            Ok(terminal) => Ok(Self { terminal, is_taken, panics, previous_hook }),
            Err(error) => {
                restore(&is_taken);
                Err(error)
            }
        }
    }

    /// Draws the app. Only changes are written, as one synchronized update if the terminal supports it.
    pub(super) fn show(&mut self, app: &mut App) -> io::Result<()> {
        queue!(io::stdout(), BeginSynchronizedUpdate)?;
        self.terminal.draw(|frame| {
            app.fit(frame.area());
            if let Some(cursor) = draw(app, frame.buffer_mut()) {
                frame.set_cursor_position(cursor);
            }
        })?;
        execute!(io::stdout(), EndSynchronizedUpdate)
    }

    /// Makes the next [`show`](Self::show) write the whole screen.
    pub(super) fn clear(&mut self) -> io::Result<()> {
        // Not `Terminal::clear`: it asks the terminal for the cursor's position, and the event stream would consume the
        // answer.
        let size = self.terminal.size()?;
        self.terminal.resize(Rect::new(0, 0, size.width, size.height))
    }

    /// Copies text to the clipboard with the terminal's help (OSC 52), which also works over SSH. Some terminals ignore
    /// it or must be configured.
    pub(super) fn copy(&mut self, text: &str) -> io::Result<()> {
        let mut out = io::stdout();
        write!(out, "\x1b]52;c;{}\x07", STANDARD.encode(text))?;
        out.flush()
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        restore(&self.is_taken);
        if !thread::panicking() {
            let previous_hook = self.previous_hook.clone();
            panic::set_hook(Box::new(move |panic| previous_hook(panic)));
        }
        for message in self.panics.lock().drain(..) {
            output::remark(message);
        }
    }
}

/// Restores the terminal, but only once: a second time would move the cursor back over text that was printed since.
/// Errors are ignored, because they mean that the terminal is gone.
fn restore(is_taken: &AtomicBool) {
    if is_taken.swap(false, Ordering::Relaxed) {
        let _ = disable_raw_mode();
        let _ = execute!(io::stdout(), LeaveAlternateScreen, Show);
    }
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use std::io::Read as _;

    use pty_process::Size;
    use pty_process::blocking::{Command, open};

    use super::*;

    #[test]
    #[ignore = "panics, for the test below"]
    fn panics_at_a_terminal() {
        let _screen = Screen::open().expect("a terminal");
        let elsewhere = thread::spawn(|| panic!("said elsewhere")).join();
        assert!(elsewhere.is_err());
        panic!("said here");
    }

    #[test]
    fn cl_in2_tui_a_panic_gives_the_terminal_back_and_can_be_read() {
        let (mut pty, pts) = open().expect("a terminal");
        pty.resize(Size::new(50, 200)).expect("a size");
        let test = "inspect::tui::screen::tests::panics_at_a_terminal";
        let script = format!("\"$0\" --exact {test} --ignored --nocapture; stty -a");
        let binary = std::env::current_exe().expect("this binary");
        let command = Command::new("/bin/sh").args(["-c", &script]).arg(binary).env("TERM", "xterm-256color");
        let mut child = command.spawn(pts).expect("a shell");
        let mut shown = vt100::Parser::new(50.try_into().expect("rows"), 200.try_into().expect("columns"), 0);
        let mut bytes = [0; 4096];
        // The read fails once the shell has ended, which ends the loop.
        while let Ok(count @ 1..) = pty.read(&mut bytes) {
            shown.process(&bytes[..count]);
        }
        child.wait().expect("it ends");
        let left = shown.screen().contents();
        assert!(!shown.screen().alternate_screen() && !shown.screen().hide_cursor(), "{left}");
        for said in ["said here", "said elsewhere", " icanon", " echo "] {
            assert!(left.contains(said), "{said} is not to be read:\n{left}");
        }
    }
}
