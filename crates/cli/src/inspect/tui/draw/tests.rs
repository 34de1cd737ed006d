//! Presses keys in a session with the recording of `script.rs`, and compares the screens with the files in `screens`.

use crossterm::event::{KeyCode, KeyEvent};
use ratatui::Terminal;
use ratatui::backend::TestBackend;
use ratatui::buffer::{Buffer, Cell};
use ratatui::layout::{Position, Rect};

use super::super::script::recording;
use super::super::session::TuiSession;
use super::super::theme::Theme;
use super::draw;

/// A simulated user at a terminal.
struct TestScreen {
    session: TuiSession,
    terminal: Terminal<TestBackend>,
}

impl TestScreen {
    fn new(width: u16, height: u16) -> Self {
        let session = TuiSession::new(recording(), "ws://127.0.0.1:4000", Theme::new(true));
        let terminal = Terminal::new(TestBackend::new(width, height)).expect("a terminal");
        let mut screen = Self { session, terminal };
        screen.press(&[]);
        screen
    }

    /// Presses keys, then draws the screen once.
    fn press(&mut self, keys: &[KeyCode]) -> &mut Self {
        for key in keys {
            assert_eq!(self.session.handle_key(KeyEvent::from(*key)), None);
        }
        while self.session.read() {}
        let app = &mut self.session.app;
        let show = |frame: &mut ratatui::Frame<'_>| {
            app.fit(frame.area());
            draw(app, frame.buffer_mut());
        };
        self.terminal.draw(show).expect("it is drawn");
        self
    }

    fn type_in(&mut self, text: &str) -> &mut Self {
        self.press(&text.chars().map(KeyCode::Char).collect::<Vec<_>>())
    }

    fn shown(&self) -> String {
        let buffer: &Buffer = self.terminal.backend().buffer();
        let lines = buffer.content().chunks(buffer.area().width.into());
        let line = |cells: &[Cell]| cells.iter().map(Cell::symbol).collect::<String>();
        lines.map(|cells| line(cells).trim_end().to_owned() + "\n").collect()
    }

    /// Compares the screen with the file of this name.
    #[track_caller]
    fn looks_like(&self, name: &str) {
        let path = format!("{}/src/inspect/tui/draw/screens/{name}.txt", env!("CARGO_MANIFEST_DIR"));
        let shown = self.shown();
        // `WINGBEAT_KEEP_SCREENS=1` writes the current screens to the files. Check them before you commit them.
        if std::env::var_os("WINGBEAT_KEEP_SCREENS").is_some() {
            std::fs::write(&path, &shown).expect("a file");
        }
        let expected = std::fs::read_to_string(&path).unwrap_or_default();
        assert!(shown == expected, "{name} should look like this:\n{expected}\nand looks like this:\n{shown}");
    }
}

const ENTER: KeyCode = KeyCode::Enter;
const TAB: KeyCode = KeyCode::Tab;
const ESC: KeyCode = KeyCode::Esc;

#[test]
fn cl_in2_tui_all_columns_of_a_scripted_session() {
    TestScreen::new(80, 24).looks_like("frames_80");
    TestScreen::new(140, 40).looks_like("frames_140");
    TestScreen::new(140, 40).type_in("t").looks_like("frames_140_since_open");
    TestScreen::new(80, 24).type_in("tt").looks_like("frames_80_since_previous");
}

#[test]
fn cl_in2_tui_a_header_is_drawn_bit_by_bit() {
    TestScreen::new(80, 24).press(&[KeyCode::Home, KeyCode::Down, ENTER]).looks_like("header_80");
    TestScreen::new(140, 40).press(&[KeyCode::Home, KeyCode::Down, ENTER]).looks_like("header_140");
}

#[test]
fn cl_in3_tui_a_message_and_the_frames_that_it_came_in() {
    let mut screen = TestScreen::new(80, 24);
    screen.type_in("m").looks_like("joined_80");
    screen.type_in("/said").press(&[ENTER, ENTER]).press(&[KeyCode::BackTab; 2]);
    screen.looks_like("pieces_80");
}

#[test]
fn cl_in4_in5_tui_how_a_connection_began_and_ended() {
    let mut screen = TestScreen::new(80, 24);
    screen.type_in("c").looks_like("connections_80");
    screen.press(&[KeyCode::Down, KeyCode::Down]).type_in("i").looks_like("connection_80");
    TestScreen::new(140, 40).type_in("c").looks_like("connections_140");
}

#[test]
fn cl_in7_tui_a_filter_is_typed() {
    let mut screen = TestScreen::new(80, 24);
    screen.type_in("/").looks_like("filter_keys_80");
    screen.type_in("is:v").press(&[TAB, ENTER]).looks_like("filter_80");
    screen.type_in("/ size:big").looks_like("filter_error_80");
    screen.press(&[ESC, ESC]);
    assert!(screen.shown().contains("18 lines"), "{}", screen.shown());
}

#[test]
fn cl_in7_tui_a_filter_may_be_longer_than_the_line() {
    let mut screen = TestScreen::new(30, 8);
    screen.type_in("/").type_in(&"0123456789".repeat(4));
    assert_eq!(screen.shown().lines().nth(1), Some("12345678901234567890123456789"));
    let mut buffer = Buffer::empty(Rect::new(0, 0, 30, 8));
    assert_eq!(draw(&screen.session.app, &mut buffer), Some(Position::new(29, 1)));
}

#[test]
fn cl_in8_tui_a_payload_in_many_ways() {
    let mut screen = TestScreen::new(80, 24);
    screen.type_in("/members").press(&[ENTER, ENTER]);
    for name in ["meaning_80", "text_80", "tree_80", "hex_80"] {
        screen.press(&[TAB]).looks_like(name);
    }
    let mut screen = TestScreen::new(80, 24);
    screen.type_in("/status:error").press(&[ENTER, ENTER, KeyCode::BackTab]).looks_like("changes_80");
    let mut screen = TestScreen::new(80, 24);
    screen.type_in("/is:compressed").press(&[ENTER, ENTER, TAB, TAB, TAB, TAB]).looks_like("compressed_80");
}

#[test]
fn the_help_lists_all_keys() {
    TestScreen::new(80, 24).type_in("?").looks_like("keys_80");
}

#[test]
fn no_terminal_is_too_small() {
    for (width, height) in [(1, 1), (2, 3), (7, 5), (30, 8), (79, 4)] {
        let mut screen = TestScreen::new(width, height);
        screen.type_in("?").press(&[ESC, ENTER, TAB, TAB, ESC]).type_in("c").press(&[ENTER]).type_in("/from:x");
    }
}
