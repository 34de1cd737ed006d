//! `wingbeat connect` at a simulated terminal: the line editor, the commands, and how received messages are shown.

use std::process::Stdio;
use std::thread;

use crate::support::screen::Screen;
use crate::support::{Peer, listen};

const UP: &str = "\u{1b}[A";

#[test]
fn typed_lines_are_sent_and_answers_are_shown() {
    let (listener, url) = listen();
    let server = thread::spawn(move || Peer::accept_on(&listener).echo());
    let mut screen = Screen::start(&["connect", &url]);
    screen.see("connected; /help lists commands, Ctrl-D closes");
    screen.press("hello\r");
    screen.see("< hello");
    screen.press("/binary hex:01ff\r");
    screen.see("< hex:01ff (2 bytes)");
    screen.press("/ping\r");
    screen.see("pong after ");
    screen.press("/nothing\r");
    screen.see("there is no command /nothing");
    screen.press("/help\r");
    screen.see("/close [CODE] [WHY]");
    // Go back in the line editor's history to the first message, and send it again.
    screen.press(&UP.repeat(5));
    screen.press("\r");
    screen.watch("a second hello", |shown| shown.matches("< hello").count() == 2);
    screen.press("/close 4001 that is all\r");
    let (left, status) = screen.end();
    assert!(left.trim_end().ends_with("closed with 4001"), "{left}");
    assert_eq!(status, Some(0));
    assert_eq!(server.join().expect("it echoes"), Some(4001));
}

#[test]
fn a_typed_line_can_have_escapes() {
    let (listener, url) = listen();
    let mut screen = Screen::start(&["connect", "--escapes", &url]);
    let mut peer = Peer::accept_on(&listener);
    screen.see("connected");
    screen.press("a\\cb\r");
    screen.see("found 'c'");
    screen.press("CONNECT\\n\\n\\0\r");
    assert_eq!(peer.recv_text(), "CONNECT\n\n\0");
    peer.close(1000, "");
    assert_eq!(screen.end().1, Some(0));
}

#[test]
fn messages_do_not_disturb_the_typed_line() {
    let (listener, url) = listen();
    let mut screen = Screen::start(&["connect", &url]);
    let mut peer = Peer::accept_on(&listener);
    screen.press("half a li");
    screen.see("> half a li");
    // Control characters in a message must not change the terminal.
    peer.send_text("\u{1b}[2Jboo");
    screen.see("< \\u{1b}[2Jboo");
    screen.press("ne\r");
    assert_eq!(peer.recv_text(), "half a line");
    peer.close(1000, "");
    let (left, status) = screen.end();
    let lines: Vec<&str> = left.lines().map(str::trim_end).skip_while(|line| line.starts_with("connected")).collect();
    let expected = ["< \\u{1b}[2Jboo", "> half a line", "the server closed with 1000"];
    assert_eq!((&lines[..], status), (&expected[..], Some(0)), "{left}");
}

#[test]
fn control_characters_are_escaped_without_a_keyboard() {
    let (listener, url) = listen();
    let args = ["connect", "--linger", "infinity", &url];
    let screen = Screen::start_with(&args, |command| command.stdin(Stdio::null()));
    let mut peer = Peer::accept_on(&listener);
    peer.send_text("\u{1b}[2Jboo");
    peer.close(1000, "");
    let (left, status) = screen.end();
    assert_eq!((left.trim_end(), status), ("\\u{1b}[2Jboo", Some(0)));
}

#[test]
fn ctrl_d_closes_and_ctrl_c_does_too() {
    for (key, expected) in [("\u{4}", 0), ("\u{3}", 130)] {
        let (listener, url) = listen();
        let mut screen = Screen::start(&["connect", &url]);
        let peer = Peer::accept_on(&listener);
        screen.see("connected");
        screen.press(key);
        assert_eq!(peer.recv_close(), 1000);
        assert_eq!(screen.end().1, Some(expected));
    }
}

#[test]
fn a_long_pasted_line_needs_no_further_key() {
    let (listener, url) = listen();
    let mut screen = Screen::start(&["connect", &url]);
    let mut peer = Peer::accept_on(&listener);
    screen.see("connected");
    let line = "x".repeat(2100);
    screen.press(&format!("{line}\r"));
    assert_eq!(peer.recv_text(), line);
}

#[test]
#[cfg(target_os = "linux")]
fn a_line_that_the_terminal_has_cut_is_an_error_and_is_not_sent() {
    let (listener, url) = listen();
    let mut screen = Screen::start_with(&["connect", &url], |command| command.stdout(Stdio::null()));
    let mut peer = Peer::accept_on(&listener);
    screen.press(&format!("{}\r", "x".repeat(4094)));
    assert_eq!(peer.recv_text().len(), 4094);
    screen.press(&format!("{}\r", "x".repeat(5000)));
    assert_eq!(peer.recv_close(), 1001);
    let (left, status) = screen.end();
    assert!(left.contains("cuts a line at 4095 bytes") && status == Some(1), "{status:?}: {left}");
}
