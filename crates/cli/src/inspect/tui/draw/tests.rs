//! Presses keys in a session with the recording of `script.rs`, and compares the screens with the files in `screens`.

use crossterm::event::{KeyCode, KeyEvent};
use ratatui::Terminal;
use ratatui::backend::TestBackend;
use ratatui::buffer::{Buffer, Cell};
use ratatui::layout::{Position, Rect};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use wingbeat::inspector::RecorderOptions;
use wingbeat::inspector::hooks::{Proxy, ProxyOptions, Recorder, read_recording};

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
        Self::of(recording(), width, height)
    }

    fn of(recorder: Recorder, width: u16, height: u16) -> Self {
        let session = TuiSession::new(recorder, "ws://127.0.0.1:4000", Theme::new(true));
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

/// A screen with a browser's HAR, in which the client has sent `message`.
fn screen_of_har(message: &str) -> TestScreen {
    let messages = serde_json::json!([{ "type": "send", "time": 1, "data": message }]);
    let har = serde_json::json!({ "log": { "entries": [{ "_webSocketMessages": messages }] } });
    let recorder = Recorder::new(RecorderOptions::default());
    let recording = read_recording(har.to_string().as_bytes(), &mut |_| Err("no folder".into()));
    recorder.load(recording.expect("a HAR").entries);
    TestScreen::of(recorder, 140, 40)
}

#[test]
fn a_browsers_har_has_no_invented_header_or_state() {
    let mut screen = screen_of_har("hello");
    let shown = screen.press(&[ENTER]).shown();
    assert!(shown.contains("not its frame header"), "{shown}");
    for invented in ["F····", "clients must", "Payload len"] {
        assert!(!shown.contains(invented), "{shown}");
    }
    let shown = screen.press(&[ESC]).type_in("c").shown();
    assert!(shown.contains("#1    ? "), "{shown}");
}

#[test]
fn no_view_shows_a_rounded_number_without_saying_so() {
    let mut screen = screen_of_har(r#"{"id":18446744073709551617,"a":1,"a":2}"#);
    screen.press(&[ENTER]);
    let views: Vec<_> = (0..7).map(|_| screen.press(&[TAB]).shown()).collect();
    assert!(views.iter().any(|shown| shown.contains("a tree would round")));
    for shown in views.iter().filter(|shown| shown.contains("1.8446744073709552e")) {
        assert!(shown.contains("see Text"), "{shown}");
    }
}

#[test]
fn each_view_marks_a_masked_secret() {
    let mut screen = screen_of_har(r#"{"code":404,"token":"hunter2"}"#);
    assert!(screen.shown().contains(r#"[masked] {"code":404,"token":"*******"}"#), "{}", screen.shown());
    screen.press(&[ENTER]);
    // A wide screen always shows the header, so Tab has six views.
    let views: Vec<_> = (0..6).map(|_| screen.press(&[TAB]).shown()).collect();
    let count = |text: &str| views.iter().filter(|shown| shown.contains(text)).count();
    assert_eq!(count("masked: 1 secret, shown as *"), 3, "Text, Tree and Hex");
    assert_eq!(count("masked         1 secret"), 1, "Meaning");
    assert_eq!(count("** ** ** ** ** ** **"), 1, "Hex");
    assert_eq!(count("hunter2"), 0);
}

#[tokio::test]
async fn long_polling_gets_a_hint() {
    let server = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let target = format!("http://{}", server.local_addr().expect("an address")).parse().expect("a target");
    let recorder = Recorder::new(RecorderOptions::default());
    let proxy = Proxy::bind("127.0.0.1:0", target, recorder.clone(), ProxyOptions::default()).await.expect("a port");
    let address = proxy.local_addr();
    tokio::spawn(proxy.serve());
    let mut screen = TestScreen::of(recorder, 80, 24);
    assert!(!screen.shown().contains("long polling"));

    let mut client = TcpStream::connect(address).await.expect("a connection");
    let request = format!("GET /socket.io/?EIO=4&transport=polling HTTP/1.1\r\nHost: {address}\r\n\r\n");
    client.write_all(request.as_bytes()).await.expect("a request");
    server.accept().await.expect("a connection").0.read_u8().await.expect("a request");
    screen.session.ready().await;
    assert!(screen.press(&[]).shown().contains("a client uses long polling"));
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
