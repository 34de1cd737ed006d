//! `wingbeat bench`: the counts and latencies in its report, the progress at a terminal, and its errors, but not its
//! speed.

use std::thread;

use crate::support::reference::Reference;
use crate::support::screen::Screen;
use crate::support::{Ended, Peer, listen, run};
use serde_json::Value;

fn report(ended: &Ended) -> Value {
    serde_json::from_str(&ended.stdout).unwrap_or_else(|error| panic!("{error}: {ended:?}"))
}

#[test]
fn messages_are_sent_on_schedule() {
    let server = Reference::start();
    for (path, talk) in [("/echo", &[][..]), ("/socket", &["--topic", "room:{}"])] {
        let pace = ["bench", "--json", "-c", "3", "--rate", "200", "--duration", "0.5", "--size", "100"];
        let ended = run(&[&pace[..], talk, &[&server.url(path)]].concat(), b"");
        assert_eq!(ended.status, Some(0), "{ended:?}");
        let report = report(&ended);
        let count = |name: &str| report[name].as_u64();
        assert_eq!((count("connections"), count("sent"), count("answered")), (Some(3), Some(100), Some(100)), "{path}");
        assert_eq!((count("missing"), count("refused"), count("lost_connections")), (Some(0), Some(0), Some(0)));
        let time = |name: &str| report["latency_us"][name].as_f64().expect("a number");
        assert!(0.0 < time("p50") && time("p50") <= time("p99") && time("p99") <= time("max"), "{report}");
    }
}

#[test]
fn without_a_rate_each_waits_for_its_answer() {
    let server = Reference::start();
    let ended = run(&["bench", "-c", "2", "--duration", "0.2", &server.url("/echo")], b"");
    assert_eq!((ended.status, &*ended.stderr), (Some(0), ""), "{ended:?}");
    for said in ["connections  2, open after ", "each connection waiting for its last answer", "latency "] {
        assert!(ended.stdout.contains(said), "{said:?} is not in {}", ended.stdout);
    }
}

#[test]
fn a_terminal_shows_the_progress() {
    let (listener, url) = listen();
    let mut screen = Screen::start(&["bench", "--rate", "100", "--duration", "0.3", &url]);
    let peer = Peer::accept_on(&listener);
    // The bar stays while the program waits for answers.
    screen.watch("a bar", |shown| shown.contains('█') && shown.contains(" answers, "));
    peer.echo();
    let (left, status) = screen.end();
    assert!(status == Some(0) && left.starts_with("connections  1, open after ") && !left.contains('█'), "{left}");
}

#[test]
fn latency_counts_from_when_a_message_was_due() {
    let (listener, url) = listen();
    let server = thread::spawn(move || {
        let mut peer = Peer::accept_on(&listener);
        // Answers only after all messages have arrived, so the oldest ones wait the longest.
        let texts: Vec<_> = (0..20).map(|_| peer.recv_text()).collect();
        for text in &texts {
            peer.send_text(text);
        }
        peer.recv_close()
    });
    let ended = run(&["bench", "--json", "--rate", "100", "--duration", "0.2", &url], b"");
    assert_eq!(server.join().expect("its part"), 1000);
    let report = report(&ended);
    assert_eq!(report["answered"], 20);
    // The messages are due 10 ms apart and are answered together, after 190 ms, 180 ms, and so on.
    let latency = |name: &str| report["latency_us"][name].as_f64().expect("a number");
    assert!(latency("max") >= 190_000.0 && latency("p50") >= 90_000.0, "{report}");
}

#[test]
fn wrong_and_refused_answers_are_errors() {
    let (listener, url) = listen();
    let server = thread::spawn(move || {
        let mut peer = Peer::accept_on(&listener);
        peer.recv_text();
        peer.send_text("what?");
        peer.close(1011, "");
    });
    let ended = run(&["bench", "--duration", "0.1", &url], b"");
    server.join().expect("its part");
    assert_eq!(ended.status, Some(5));
    assert!(ended.stderr.contains("1 connections were lost: the server closed with 1011"), "{}", ended.stderr);

    let server = Reference::start();
    let socket = server.url("/socket");
    let refused = run(&["bench", "--topic", "room:deny", &socket], b"");
    assert_eq!((refused.status, &*refused.stderr), (Some(4), "wingbeat: the server refused the join\n"));
    let failing = run(&["bench", "--topic", "room:a", "--event", "fail", "--duration", "0.1", &socket], b"");
    assert!(failing.status == Some(5) && failing.stderr.contains("messages with an error"), "{failing:?}");
}
