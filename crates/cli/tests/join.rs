//! `wingbeat join` with the channels of the [`Reference`] app: what it pushes and prints, and the exit status for each
//! kind of end.

mod scripts;

use std::io::{BufRead as _, BufReader, Write as _};
use std::time::Duration;

use crate::support::reference::Reference;
use crate::support::screen::Screen;
use crate::support::{Ended, Peer, accept, listen, run, wingbeat};
use serde_json::{Value, json};
use wingbeat::websocket::Received;
use wingbeat_engine::testing::HeldPort;
use wingbeat_testkit::{Program, signal};

/// The lines without their times, sorted, because replies and events can arrive in any order.
fn sorted(stdout: &str) -> Vec<String> {
    let timeless = |line: &str| match line.strip_suffix(" ms").and_then(|line| line.rsplit_once(' ')) {
        Some((line, time)) => {
            assert!(time.parse::<f64>().is_ok_and(|time| time > 0.0), "{time}");
            format!("{line} T")
        }
        None => line.to_owned(),
    };
    let mut lines: Vec<_> = stdout.lines().map(timeless).collect();
    lines.sort();
    lines
}

#[test]
fn lines_are_pushed_and_replies_and_events_are_printed() {
    let server = Reference::start();
    let input = "echo {\"a\": 1}\n\nfail\nshout {\"b\":2}\nstop\n";
    let said = ["echo ok {\"a\": 1} T", "fail error {\"reason\":\"no\"} T", "phx_join ok {} T", "shout {\"b\":2}"];
    for args in [&[][..], &["--vsn", "1"], &["--long-poll"]] {
        let join = ["join", &server.url("/socket"), "room:lobby", "--linger", "infinity"];
        let ended = run(&[&join[..], args].concat(), input.as_bytes());
        assert_eq!(sorted(&ended.stdout), said, "{args:?}: {}", ended.stderr);
        let refusal = "wingbeat: the server answered fail with error: {\"reason\":\"no\"}\n";
        assert_eq!((ended.status, &*ended.stderr), (Some(4), refusal), "{args:?}");
    }
    let bytes = run(&["join", &server.url("/socket"), "room:lobby"], b"bin hex:00ff\n");
    assert_eq!(sorted(&bytes.stdout), ["bin ok hex:00ff T", "phx_join ok {} T"], "{}", bytes.stderr);
}

#[test]
fn it_waits_for_replies_and_nothing_else() {
    let server = Reference::start();
    // The event `silent` has no reply.
    let ended = run(&["join", &server.url("/socket"), "room:lobby"], b"echo\nsilent\necho 1\n");
    assert_eq!(sorted(&ended.stdout), ["echo ok 1 T", "echo ok {} T", "phx_join ok {} T"], "{}", ended.stderr);
    assert_eq!((ended.status, &*ended.stderr), (Some(0), ""));
}

/// Events without a reply delay neither later events nor the end of the program, even with a long timeout.
#[test]
fn events_without_a_reply_delay_nothing() {
    let server = Reference::start();
    let input = format!("{}echo 1\n{}", "silent\n".repeat(3_000), "silent\n".repeat(3_000));
    let ended = run(&["join", &server.url("/socket"), "room:lobby", "--timeout", "1000000"], input.as_bytes());
    assert_eq!((ended.status, &*ended.stderr), (Some(0), ""));
    assert_eq!(sorted(&ended.stdout), ["echo ok 1 T", "phx_join ok {} T"]);
}

#[test]
fn a_crash_at_the_end_is_an_error() {
    let server = Reference::start();
    let ended = run(&["join", &server.url("/socket"), "room:lobby"], b"echo 1\ncrash\n");
    assert!(ended.stdout.contains("echo ok 1 "), "{ended:?}");
    assert!(ended.status == Some(5) && ended.stderr.contains("crashed"), "{ended:?}");
}

#[test]
fn params_and_token_reach_the_server() {
    let server = Reference::start();
    let plain = run(&["join", &server.url("/socket"), "room:whoami", "--param", "uid=7", "--param", "a=b=c"], b"");
    let whoami = r#"phx_join ok {"id":"user_socket:7","params":{"a":"b=c","uid":"7"},"user_id":null} T"#;
    assert_eq!(sorted(&plain.stdout), [whoami], "{}", plain.stderr);

    let params = run(&["join", &server.url("/socket"), "room:params", "--params", r#"{"page":2}"#], b"");
    assert_eq!(sorted(&params.stdout), [r#"phx_join ok {"params":{"page":2}} T"#], "{}", params.stderr);

    let token = server.post("/admin/token?id=42");
    let bearer = run(&["join", &server.url("/bearer_socket"), "room:whoami", "--token", &token], b"");
    assert!(bearer.stdout.contains(r#""user_id":42"#), "{bearer:?}");
}

#[test]
fn each_kind_of_failure_has_its_status() {
    let server = Reference::start();
    let [socket, reject] = ["/socket", "/reject_socket"].map(|path| server.url(path));
    let port = HeldPort::take();
    let closed = format!("ws://{}/socket", port.address());
    for (args, input, status, said) in [
        (&[&*socket, "room:deny"][..], &b""[..], 4, r#"the server refused the join: {"reason":"unauthorized"}"#),
        (
            &[&reject, "room:a", "--param", "why=because"],
            b"",
            4,
            "the server answered 401 Unauthorized\ndenied: because",
        ),
        (&[&reject, "room:a", "--long-poll"], b"", 4, "answered 403"),
        (&[&closed, "room:a"], b"", 3, "Connection refused"),
        (&["localhost/socket", "room:a"], b"", 2, "is not the URL of a socket"),
        (&[&socket, "room:a", "--params", "{"], b"", 2, "expected JSON"),
        (&[&socket, "room:a"], b"echo {\n", 1, "line 1: expected EVENT [JSON]"),
        (&[&socket, "room:a"], b"echo\necho \"\xff\"\n", 1, "line 2 is not UTF-8"),
    ] {
        let ended = run(&[&["join"], args].concat(), input);
        assert_eq!(ended.status, Some(status), "{args:?}: {}", ended.stderr);
        assert!(ended.stderr.contains(said), "{args:?}: {}", ended.stderr);
    }
}

#[test]
fn json_has_both_sides_and_the_round_trips() {
    let server = Reference::start();
    let ended =
        run(&["join", "--json", &server.url("/socket"), "room:lobby", "--linger", "infinity"], b"echo 1\nstop\n");
    let mut records: Vec<Value> = ended.stdout.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    for record in &mut records {
        let record = record.as_object_mut().expect("an object");
        assert!(record.remove("time").is_some_and(|time| time.is_f64()));
        let is_reply = record["kind"] == "reply";
        assert_eq!(record.remove("rtt_ms").is_some_and(|rtt| rtt.as_f64() > Some(0.0)), is_reply);
    }
    let reply = |event: &str, data: Value| json!({ "direction": "in", "kind": "reply", "event": event, "status": "ok", "data": data });
    let push = |event: &str, data: Value| json!({ "direction": "out", "kind": "push", "event": event, "data": data });
    for expected in
        [reply("phx_join", json!({})), push("echo", json!(1)), reply("echo", json!(1)), push("stop", json!({}))]
    {
        assert!(records.contains(&expected), "{expected} is not in {}", ended.stdout);
    }
    assert_eq!(records.len(), 4);
}

#[test]
fn presences_are_printed_and_in_the_prompt() {
    let server = Reference::start();
    let url = server.url("/socket");
    let hall = |user: &str| format!(r#"{{"user":"{user}"}}"#);
    let mut ada = wingbeat(&["join", &url, "presence:hall", "--params", &hall("ada")]).spawn().expect("the binary");
    let input = ada.stdin.take().expect("piped");
    let mut lines = BufReader::new(ada.stdout.take().expect("piped")).lines().map(|line| line.expect("text"));
    assert!(lines.next().is_some_and(|line| line.starts_with("phx_join ok")));
    assert_eq!(lines.next().as_deref(), Some("+ ada"));

    // In a terminal, the presences are in the prompt.
    let mut bob = Screen::start(&["join", &url, "presence:hall", "--params", &hall("bob")]);
    bob.see("[ada, bob] > ");
    assert_eq!(lines.next().as_deref(), Some("+ bob"));
    bob.press("status {\"status\":\"away\"}\r");
    bob.see("= status ok {}");
    // The presence diff for the new status may arrive up to 50 ms after the reply, but always before the diff for a
    // later join. So the test lets carol join, and waits for her diff.
    let mut carol = wingbeat(&["join", &url, "presence:hall", "--params", &hall("carol")]).spawn().expect("the binary");
    bob.see("[ada, bob, carol] > ");
    assert_eq!(lines.next().as_deref(), Some("+ carol"));
    drop(carol.stdin.take());
    assert_eq!(Ended::of(carol).status, Some(0));
    assert_eq!(lines.next().as_deref(), Some("- carol"));
    bob.press("/who\r");
    bob.see(r#"bob [{"status":"away"}]"#);
    bob.press("/ping\r");
    bob.see("answered after ");
    bob.press("\u{4}");
    let (left, status) = bob.end();
    assert_eq!(status, Some(0), "{left}");
    assert_eq!(lines.next().as_deref(), Some("- bob"));

    drop(input);
    assert_eq!(lines.next(), None);
    assert_eq!(Ended::of(ada).status, Some(0));
}

#[test]
fn a_channel_that_crashes_is_joined_again() {
    let server = Reference::start();
    let mut child = wingbeat(&["join", "-v", &server.url("/socket"), "room:lobby"]).spawn().expect("the binary");
    let mut input = child.stdin.take().expect("piped");
    let mut remarks = BufReader::new(child.stderr.take().expect("piped")).lines().map(|line| line.expect("text"));
    input.write_all(b"crash\n").expect("space");
    assert!(remarks.by_ref().any(|line| line.ends_with("joining it again")));
    assert!(remarks.by_ref().any(|line| line == "* joined"));
    input.write_all(b"echo 2\n").expect("space");
    drop(input);
    let ended = Ended::of(child);
    assert!(ended.stdout.contains("echo ok 2 "), "{ended:?}");
    // The event without a reply may be lost, because the server may not have handled it.
    assert!(ended.status == Some(5) && ended.stderr.is_empty(), "{ended:?}");
    assert_eq!(
        remarks.last().as_deref(),
        Some("wingbeat: some events may be lost: crash: the connection or the channel was lost before an answer came")
    );
}

#[test]
fn since_continues_an_earlier_call() {
    let server = Reference::start();
    let url = server.url("/socket");
    let say = |from: u32, to: u32| {
        let input: String = (from..=to).map(|n| format!("say {{\"n\":{n}}}\n")).collect();
        let ended = run(&["join", &url, "log:1"], input.as_bytes());
        assert!(ended.status == Some(0) && !ended.stdout.contains("phx_history"), "{ended:?}");
    };
    /// The missed messages, and the position after them.
    fn missed(ended: &Ended) -> (Vec<&str>, String) {
        assert_eq!((ended.status, &*ended.stderr), (Some(0), ""), "{ended:?}");
        let mut lines: Vec<_> = ended.stdout.lines().skip(1).collect();
        let place: Value = serde_json::from_str(lines.pop().unwrap().strip_prefix("phx_history ").unwrap()).unwrap();
        (lines, place["at"].as_str().unwrap().to_owned())
    }
    say(1, 5);
    let first = run(&["join", &url, "log:1", "--last", "2"], b"");
    let (lines, at) = missed(&first);
    assert_eq!(lines, [r#"said {"n":4}"#, r#"said {"n":5}"#]);
    // More messages than a server sends at once.
    say(6, 305);
    let second = run(&["join", &url, "log:1", "--since", &at], b"");
    let expected: Vec<_> = (6..=305).map(|n| format!("said {{\"n\":{n}}}")).collect();
    let (lines, at) = missed(&second);
    assert_eq!(lines, expected);
    assert_eq!(missed(&run(&["join", &url, "log:1", "--since", &at], b"")), (vec![], at));

    let gap = run(&["join", &url, "log:1", "--since", "@0.0.0", "--last", "1"], b"");
    let (lines, at) = missed(&gap);
    assert!(lines[0].starts_with(r#"phx_history {"state":"gap","at":"#), "{gap:?}");
    assert_eq!(lines[1..], [r#"said {"n":305}"#]);
    let json = run(&["join", &url, "log:1", "--last", "1", "--json"], b"");
    let event: Value = serde_json::from_str(json.stdout.lines().nth(1).unwrap()).unwrap();
    assert_eq!((&event["data"], &event["position"]), (&json!({ "n": 305 }), &json!(at)));
}

#[test]
fn a_rejoin_asks_for_the_missed_messages_unless_that_is_turned_off() {
    for (flags, request) in [(&[][..], json!({ "at": "@a.2", "self": "me" })), (&["--no-history"], Value::Null)] {
        let (listener, url) = listen();
        let arguments = [&["join", &url, "log:1", "--linger", "infinity"], flags].concat();
        let child = wingbeat(&arguments).spawn().expect("the binary");
        // Accepts a join, and sends a history event with `state` and one message. Returns the join's payload.
        let serve = |state: &str, n: u32| {
            let mut peer = Peer::accept_on(&listener);
            let Some(Received::Text(text)) = peer.recv() else { panic!("expected a join") };
            let [join_ref, _, topic, _, payload]: [Value; 5] = serde_json::from_str(&text).expect("a message");
            for message in [
                json!([join_ref, join_ref, topic, "phx_reply", { "status": "ok", "response": {} }]),
                json!([join_ref, null, topic, "phx_history", { "state": state, "at": "@a.1", "self": "me" }]),
                json!([null, format!("@a.{n}"), topic, "said", { "n": n }]),
            ] {
                peer.send_text(&message.to_string());
            }
            (peer, payload)
        };
        let (peer, first) = serve("new", 2);
        drop(peer);
        let (mut peer, second) = serve("recovered", 3);
        assert_eq!((first, &second["phx_history"]), (json!({}), &request));
        peer.send_text(r#"[null,null,"log:1","phx_close",{}]"#);
        while peer.recv().is_some_and(|received| !matches!(received, Received::Close(_))) {}
        drop(peer);
        let ended = Ended::of(child);
        assert_eq!(sorted(&ended.stdout), ["phx_join ok {} T", r#"said {"n":2}"#, r#"said {"n":3}"#], "{ended:?}");
    }
}

#[test]
fn a_topic_without_a_history_is_reported() {
    let server = Reference::start();
    let ended = run(&["join", &server.url("/socket"), "room:lobby", "--last", "2"], b"");
    assert_eq!(sorted(&ended.stdout), ["phx_join ok {} T"]);
    assert!(ended.status == Some(0) && ended.stderr.contains("keeps no history"), "{ended:?}");
    let ended = run(&["join", &server.url("/socket"), "log:1", "--last", "2", "--params", "[]"], b"");
    assert!(ended.status == Some(2) && ended.stderr.contains("must be a JSON object"), "{ended:?}");
}

/// The program is stopped for longer than its timeout. After SIGCONT, its timers fire before it sees that its TCP
/// socket is readable. All other replies must really arrive within the timeout, so the timeout is long enough for a
/// busy machine.
#[test]
fn replies_that_arrive_while_the_program_is_stopped_are_not_late_in_real_time() {
    let check = |stopped_at: &str| {
        let (listener, url) = listen();
        let mut child = wingbeat(&["join", &url, "room:1", "--timeout", "6"]).spawn().expect("the binary");
        child.stdin.take().expect("piped").write_all(b"say\n").expect("space");
        let mut peer = Peer::accept_on(&listener);
        while let Some(Received::Text(text)) = peer.recv() {
            let [join_ref, message_ref, topic, event, _]: [Value; 5] = serde_json::from_str(&text).expect("a message");
            let reply = json!([join_ref, message_ref, topic, "phx_reply", { "status": "ok", "response": {} }]);
            if event == stopped_at {
                signal(&child, "STOP");
            }
            peer.send_text(&reply.to_string());
            if event == stopped_at {
                // Sleep until the program's timeout has passed. There is no event to wait for, because the program is
                // stopped.
                std::thread::sleep(Duration::from_millis(6_500));
                signal(&child, "CONT");
            }
        }
        drop(peer);
        let ended = Ended::of(child);
        assert_eq!((ended.status, &*ended.stderr), (Some(0), ""), "{stopped_at}");
        assert_eq!(sorted(&ended.stdout), ["phx_join ok {} T", "say ok {} T"]);
    };
    std::thread::scope(|scope| {
        scope.spawn(|| check("phx_join"));
        check("phx_leave");
    });
}

#[test]
fn ctrl_c_does_not_wait_for_a_server_that_keeps_sending() {
    let check = |is_closing: bool| {
        let (listener, url) = listen();
        let mut program = Program::start(&mut wingbeat(&["join", &url, "room:1", "--timeout", "1h"]));
        let mut stream = accept(&listener);
        let mut peer = Peer::accept(stream.try_clone().expect("a second handle"), None);
        let [join_ref, message_ref, topic, ..]: [Value; 5] = serde_json::from_str(&peer.recv_text()).expect("a join");
        if is_closing {
            let refusal = json!([join_ref, message_ref, topic, "phx_reply", { "status": "error", "response": {} }]);
            peer.send_text(&refusal.to_string());
            while !matches!(peer.recv_without_reply().expect("a Close"), Received::Close(_)) {}
        }
        // Each Pong restarts the close timeout.
        std::thread::spawn(move || {
            while stream.write_all(b"\x8a\x00").is_ok() {
                std::thread::sleep(Duration::from_millis(100));
            }
        });
        program.signal("INT");
        assert_eq!(program.wait().code(), Some(130), "closing: {is_closing}");
    };
    std::thread::scope(|scope| {
        scope.spawn(|| check(false));
        check(true);
    });
}
