//! Runs the binary in a simulated terminal.

use std::io::{Read as _, Write as _};
use std::num::NonZeroU16;
use std::process::Child;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::thread;

use pty_process::Size;
use pty_process::blocking::{Command, Pty, open};
use wingbeat_testkit::PATIENCE;

const ROWS: u16 = 24;
const COLUMNS: u16 = 80;

pub(crate) struct Screen {
    child: Child,
    keyboard: Arc<Pty>,
    output: Receiver<Vec<u8>>,
    shown: vt100::Parser,
}

impl Screen {
    /// Starts the binary in a terminal.
    pub(crate) fn start(args: &[&str]) -> Self {
        Self::start_with(args, |command| command)
    }

    /// Starts the binary in a terminal, after `change` has adapted the command.
    pub(crate) fn start_with(args: &[&str], change: impl FnOnce(Command) -> Command) -> Self {
        Self::run(change(Command::new(env!("CARGO_BIN_EXE_wingbeat")).args(args).env_clear()))
    }

    /// Starts the binary in a terminal, and runs the shell command `afterwards` in it when the binary has ended.
    pub(crate) fn start_before(afterwards: &str, args: &[&str]) -> Self {
        let script = format!("\"$0\" \"$@\"; {afterwards}");
        Self::run(Command::new("/bin/sh").args(["-c", &script, env!("CARGO_BIN_EXE_wingbeat")]).args(args))
    }

    fn run(command: Command) -> Self {
        let (pty, pts) = open().expect("a terminal");
        pty.resize(Size::new(ROWS, COLUMNS)).expect("a size");
        let child = command.env("TERM", "xterm-256color").spawn(pts).expect("the binary");
        let keyboard = Arc::new(pty);
        let (sender, output) = channel();
        let screen = keyboard.clone();
        thread::spawn(move || {
            let mut bytes = [0; 4096];
            // The read fails once all programs in the terminal have ended, which ends the loop.
            while let Ok(count @ 1..) = (&*screen).read(&mut bytes) {
                if sender.send(bytes[..count].to_vec()).is_err() {
                    return;
                }
            }
        });
        Self { child, keyboard, output, shown: vt100::Parser::new(positive(ROWS), positive(COLUMNS), 1000) }
    }

    pub(crate) fn press(&mut self, keys: &str) {
        (&*self.keyboard).write_all(keys.as_bytes()).expect("a keyboard");
    }

    /// Changes the size of the terminal.
    pub(crate) fn resize(&mut self, rows: u16, columns: u16) {
        self.shown.screen_mut().set_size(positive(rows), positive(columns));
        self.keyboard.resize(Size::new(rows, columns)).expect("a size");
    }

    /// Writes text to the screen, like another program in the same terminal.
    pub(crate) fn scribble(&mut self, text: &str) {
        self.shown.process(text.as_bytes());
    }

    /// The screen with its colours.
    pub(crate) fn cells(&self) -> &vt100::Screen {
        self.shown.screen()
    }

    /// The text on the screen.
    pub(crate) fn contents(&self) -> String {
        self.shown.screen().contents()
    }

    /// Waits until `is_there` returns `true` for the text on the screen. `what` describes it in the panic message.
    #[track_caller]
    pub(crate) fn watch(&mut self, what: &str, is_there: impl Fn(&str) -> bool) {
        while !is_there(&self.contents()) {
            match self.output.recv_timeout(PATIENCE) {
                Ok(bytes) => self.shown.process(&bytes),
                Err(error) => panic!("{what} is not to be seen ({error}):\n{}", self.contents()),
            }
        }
    }

    /// Waits until the screen contains this text.
    #[track_caller]
    pub(crate) fn see(&mut self, text: &str) {
        self.watch(&format!("{text:?}"), |shown| shown.contains(text));
    }

    /// Waits for the end of the program. Returns the remaining text on the screen, and the exit status.
    pub(crate) fn end(mut self) -> (String, Option<i32>) {
        while let Ok(bytes) = self.output.recv_timeout(PATIENCE) {
            self.shown.process(&bytes);
        }
        let status = self.child.wait().expect("it ends").code();
        (self.contents(), status)
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn positive(size: u16) -> NonZeroU16 {
    NonZeroU16::new(size).expect("a size above 0")
}
