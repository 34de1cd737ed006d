//! `wingbeat join` in a script ends whatever the server does, and its exit status says what has happened.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::Child;

use serde_json::{Value, json};

use crate::support::{Ended, Peer, accept, listen, read_request, wingbeat};

/// The program, and the listener of a server that the test plays.
struct Script {
    child: Child,
    listener: TcpListener,
}

impl Script {
    fn start(args: &[&str]) -> Self {
        let (listener, url) = listen();
        Self { child: wingbeat(&["join", &url, "room:1"]).args(args).spawn().expect("the binary"), listener }
    }

    /// Accepts a connection, and answers its join with `status`.
    fn accept(&self, status: &str) -> Peer<TcpStream> {
        let mut peer = Peer::accept_on(&self.listener);
        answer(&mut peer, "phx_join", status);
        peer
    }

    /// Accepts a join and drops its connection. Returns the next connection, whose arrival shows that the program has
    /// noticed the loss.
    fn lose_connection(&self) -> TcpStream {
        drop(self.accept("ok"));
        accept(&self.listener)
    }

    fn write(&mut self, input: &str) {
        self.child.stdin.as_mut().expect("piped").write_all(input.as_bytes()).expect("space");
    }

    /// Ends the input, and checks the exit status and the last line of standard error.
    #[track_caller]
    fn assert_end(self, status: i32, said: &str) -> Ended {
        let ended = Ended::of(self.child);
        let last = ended.stderr.lines().last().unwrap_or_default();
        assert!(ended.status == Some(status) && last.contains(said), "{ended:?}");
        ended
    }
}

fn answer(peer: &mut Peer<TcpStream>, expected: &str, status: &str) {
    let [join_ref, message_ref, topic, event, _]: [Value; 5] = serde_json::from_str(&peer.recv_text()).expect("JSON");
    assert_eq!(event, expected);
    let reply = json!([join_ref, message_ref, topic, "phx_reply", { "status": status, "response": {} }]);
    peer.send_text(&reply.to_string());
}

fn refuse(mut stream: TcpStream, head: &str) {
    read_request(&mut stream);
    write!(stream, "HTTP/1.1 {head}\r\nContent-Length: 0\r\n\r\n").expect("space");
}

/// `--timeout` also applies to the first join, which must succeed. So the timeout is long enough for a busy machine.
#[test]
fn no_server_holds_up_a_script_beyond_its_timeout_in_real_time() {
    let start = |args: &[&str]| Script::start(&[&["--timeout", "4"], args].concat());
    let large = format!("say \"{}\"\nsay\n", "a".repeat(1 << 20));
    std::thread::scope(|scope| {
        for (args, input) in [(&[][..], ""), (&[], "say\n"), (&["--linger", "0.1"], "")] {
            scope.spawn(move || {
                let mut script = start(args);
                let _silent = script.lose_connection();
                script.write(input);
                script.assert_end(5, "closed with 1006");
            });
        }
        for (args, input) in [(&["--last", "1"][..], ""), (&[], &large)] {
            scope.spawn(move || {
                let mut script = start(args);
                let _silent = script.accept("ok");
                script.write(input);
                script.assert_end(5, "answered nothing for 4s");
            });
        }
        scope.spawn(|| start(&[]).assert_end(5, "did not answer in time"));
        scope.spawn(|| {
            let script = start(&["--linger", "infinity"]);
            drop(script.accept("ok"));
            let _open = script.accept("error");
            script.assert_end(4, "refused the join");
        });
        scope.spawn(|| {
            let script = start(&["--linger", "infinity"]);
            refuse(script.lose_connection(), "403 Forbidden");
            script.assert_end(4, "403");
        });
    });
}

#[test]
fn a_listener_outlasts_an_outage_beyond_its_timeout_in_real_time() {
    let mut script = Script::start(&["--timeout", "4", "--linger", "infinity"]);
    drop(script.child.stdin.take());
    refuse(script.lose_connection(), "503 Busy\r\nRetry-After: 5");
    script.accept("ok").close(1000, "");
    script.assert_end(0, "");
}

#[test]
fn a_listener_can_end_with_its_connection_and_prints_all_events_first() {
    for (code, status, said) in [(1000, 0, ""), (1001, 5, "1001"), (1012, 6, "1012"), (4001, 6, r"4001: a\nb")] {
        let script = Script::start(&["--linger", "infinity", "--rejoin-timeout", "0"]);
        let mut peer = script.accept("ok");
        for _ in 0..300 {
            peer.send_text("[null,null,\"room:1\",\"news\",{\n}]");
        }
        peer.close(code, "a\nb");
        let ended = script.assert_end(status, said);
        assert_eq!(ended.stdout.lines().filter(|line| *line == "news {}").count(), 300, "{code}");
    }
}

#[test]
fn after_a_new_join_an_error_close_still_counts_but_a_restart_does_not() {
    for (code, status) in [(1001, 0), (1012, 0), (1008, 6)] {
        let mut script = Script::start(&["--rejoin-timeout", "infinity"]);
        script.accept("ok").close(code, "why");
        let mut remarks = BufReader::new(script.child.stderr.take().expect("piped")).lines();
        assert!(remarks.next().expect("a line").expect("text").ends_with(&format!("{code}: why; reconnecting")));
        script.write("say\n");
        drop(script.child.stdin.take());
        let mut peer = script.accept("ok");
        answer(&mut peer, "say", "ok");
        answer(&mut peer, "phx_leave", "ok");
        assert_eq!(peer.recv_close(), 1000);
        script.assert_end(status, "");
    }
}

#[test]
fn a_revoked_topic_is_joined_once_more_in_real_time() {
    for (reply, status, said) in [("ok", 0, "joining the channel again"), ("error", 4, "refused the join")] {
        let mut script = Script::start(&["--linger", "infinity", "--rejoin-timeout", "infinity"]);
        drop(script.child.stdin.take());
        let mut peer = script.accept("ok");
        peer.send_text(r#"[null,null,"room:1","phx_close",{"reason":"revoked"}]"#);
        answer(&mut peer, "phx_join", reply);
        if reply == "ok" {
            // A kick is final.
            peer.send_text(r#"[null,null,"room:1","phx_close",{}]"#);
        }
        assert_eq!(peer.recv_close(), 1000);
        let ended = script.assert_end(status, said);
        assert!(ended.stderr.contains("revoked the tokens"), "{ended:?}");
        assert!(!ended.stderr.contains("trying again"), "{ended:?}");
    }
}

#[test]
fn an_error_close_counts_during_the_join_and_during_the_leave() {
    for is_joined in [false, true] {
        let mut script = Script::start(&[]);
        drop(script.child.stdin.take());
        let mut peer = if is_joined { script.accept("ok") } else { Peer::accept_on(&script.listener) };
        peer.recv_text();
        peer.close(1008, "no");
        script.assert_end(6, "the server closed with 1008: no");
    }
}
