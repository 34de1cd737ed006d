//! `wingbeat inspect --tui` in a simulated terminal: keys, colours, and that the terminal is restored. The tests in
//! `src/inspect/tui/draw` check what the screens contain.

use crate::support::picture::svg;
use crate::support::screen::Screen;

/// A recorded chat between `wingbeat join` and `wingbeat serve`.
const CHAT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/chat.ndjson");

const ENTER: &str = "\r";
const TAB: &str = "\t";

#[test]
fn cl_in2_tui_a_recording_is_read_through() {
    let mut screen = Screen::start(&["inspect", CHAT, "--tui"]);
    screen.see("following");
    screen.see("phx_join");
    screen.press("/event:phx_join");
    screen.see("event:phx_join");
    screen.press(ENTER);
    screen.press(ENTER);
    screen.see("0 1 2 3 4 5 6 7 8 9");
    screen.see("Masking-key");
    screen.press(TAB);
    screen.see("protocol       Phoenix");
    screen.resize(40, 140);
    screen.see("each byte of the payload is combined");
    screen.press("q");
    assert_eq!(screen.end().1, Some(0));
}

#[test]
fn cl_in2_tui_the_terminal_is_as_it_was() {
    for leave in ["q", "\u{3}"] {
        let mut screen = Screen::start_before("echo left with $?; stty -a", &["inspect", CHAT, "--tui"]);
        screen.see("following");
        assert!(screen.cells().alternate_screen());
        screen.press(leave);
        screen.see("left with 0");
        screen.see(" icanon");
        screen.see(" echo ");
        assert!(!screen.cells().alternate_screen() && !screen.cells().hide_cursor());
        let (left, _) = screen.end();
        assert!(!left.contains("-icanon") && !left.contains("-echo ") && !left.contains("following"), "{left}");
    }
}

#[test]
fn cl_in2_tui_without_colours_nothing_is_lost() {
    let args = ["inspect", CHAT, "--tui"];
    let mut screen = Screen::start_with(&args, |command| command.env("NO_COLOR", "1"));
    screen.see("following");
    screen.see("↑ text");
    let (rows, columns) = screen.cells().size();
    let cells = (0..rows.get()).flat_map(|row| (0..columns.get()).map(move |column| (row, column)));
    let colours = cells.filter_map(|(row, column)| screen.cells().cell(row, column)).map(vt100::Cell::fgcolor);
    assert!(colours.into_iter().all(|colour| colour == vt100::Color::Default));
    screen.press("q");
    assert_eq!(screen.end().1, Some(0));
}

#[test]
fn ctrl_l_redraws_the_whole_screen() {
    let mut screen = Screen::start(&["inspect", CHAT, "--tui"]);
    screen.see("following");
    screen.see("q leave");
    screen.scribble("\u{1b}[5;1Hsomebody was here");
    screen.see("somebody was here");
    screen.press("\u{c}");
    screen.watch("a screen without it", |shown| !shown.contains("somebody") && shown.contains("q leave"));
}

#[test]
fn a_file_without_a_recording_is_an_error() {
    let screen = Screen::start(&["inspect", concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml"), "--tui"]);
    let (left, status) = screen.end();
    assert!(left.contains("expected a recording"), "{left}");
    assert_eq!(status, Some(1));
}

/// Writes the screenshot of the guide again: `cargo test -p wingbeat-cli --test all pictures -- --ignored`.
#[test]
#[ignore = "writes to docs/guide/images/inspector"]
fn pictures_of_the_guide() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures");
    let mut screen = Screen::start_with(&["inspect", "chat.ndjson", "--tui"], |it| it.current_dir(folder));
    screen.resize(24, 80);
    screen.see("following");
    for (keys, sign) in [("g", "24.121 #1"), ("f", "message\":\"Me. How"), (&"j".repeat(11), "every bit of")] {
        screen.press(keys);
        screen.see(sign);
    }
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/guide/images/inspector/terminal.svg");
    std::fs::write(path, svg(screen.cells())).expect("a file");
}
