//! `wingbeat inspect`: as a proxy between a client and a server, and with files that it has recorded.

use std::io::Write as _;
use std::thread;

use serde_json::Value;
use wingbeat_testkit::{Folder, Program, dial};

use crate::support::screen::Screen;
use crate::support::{Peer, listen, run, wingbeat};

/// A running `wingbeat inspect`, which is killed at the end of the test.
struct Inspecting {
    program: Program,
    /// The URL for clients.
    url: String,
}

impl Inspecting {
    fn new(args: &[&str]) -> Self {
        let mut program = Program::start(wingbeat(&["inspect", "--listen", "127.0.0.1:0"]).args(args));
        let line = program.stderr.next().expect("a line");
        Self { url: line.split(' ').find(|word| word.starts_with("ws://")).expect(&line).to_owned(), program }
    }
}

#[test]
fn cl_in1_in13_what_passes_is_a_recording_that_can_be_replayed() {
    let (listener, url) = listen();
    let echoing = thread::spawn(move || [(), ()].map(|()| Peer::accept_on(&listener).echo()));
    let mut inspecting = Inspecting::new(&["--json", &url]);
    let ended = run(&["connect", &inspecting.url], b"one\ntwo\n");
    assert_eq!((ended.status, &*ended.stdout), (Some(0), "one\ntwo\n"), "{}", ended.stderr);
    let lines = inspecting.program.stdout.up_to("\"kind\":\"end\"");
    let said: Vec<String> = lines
        .lines()
        .map(|line| {
            let line: Value = serde_json::from_str(line).expect("JSON");
            assert!(line["connection"] == 1 && line["time"].is_f64(), "{line}");
            let word = |name: &str| line[name].as_str().unwrap_or_default().to_owned();
            format!("{} {} {}{}", word("kind"), word("from"), word("data"), word("url"))
        })
        .collect();
    let mut texts: Vec<_> = said.iter().filter(|line| line.starts_with("text")).map(String::as_str).collect();
    texts.sort_unstable();
    assert_eq!(texts, ["text client one", "text client two", "text server one", "text server two"]);
    assert_eq!(said[0], format!("open  {url}"));

    let folder = Folder::new("replay");
    let path = &file(&folder, "recording.ndjson", &lines);
    let ended = run(&["inspect", path, "--replay", &url], b"");
    assert_eq!((ended.status, &*ended.stdout), (Some(0), ""), "{}", ended.stderr);
    assert_eq!(echoing.join().expect("it echoes"), [Some(1000); 2]);

    let (listener, url) = listen();
    let answering = thread::spawn(move || {
        let mut peer = Peer::accept_on(&listener);
        for answer in ["one", "three"] {
            peer.recv_text();
            peer.send_text(answer);
        }
        peer.recv_close()
    });
    let ended = run(&["inspect", path, "--replay", &url], b"");
    assert_eq!((ended.status, &*ended.stdout), (Some(1), "~ server 2: $ was two, is three\n"), "{}", ended.stderr);
    answering.join().expect("it answers");
}

/// Writes a file, and returns its path.
fn file(folder: &Folder, name: &str, content: impl AsRef<[u8]>) -> String {
    folder.write(name, content);
    folder.arg(name)
}

const RECORDING: &str = r#"{"kind":"open","connection":1,"time":1766439000.25,"url":"ws://h/echo","method":"GET","status":101}
{"kind":"text","connection":1,"time":1766439000.35,"from":"client","data":"hello","number":1}
{"kind":"text","connection":1,"time":1766439000.45,"from":"server","data":"hello","number":2}
"#;

#[test]
fn cl_in10_a_recording_is_shown_as_far_as_it_goes() {
    let folder = Folder::new("inspect");
    let cut = file(&folder, "cut.ndjson", &RECORDING[..RECORDING.len() - 20]);
    let ended = run(&["inspect", &cut, "--text"], b"");
    assert!(ended.status == Some(0) && ended.stdout.ends_with("→ hello\n"), "{ended:?}");
    assert_eq!(ended.stderr, format!("{cut} ends in the middle of line 3; all frames before it were read\n"));
}

#[test]
fn cl_in16_rules_in_a_file_can_be_utf16() {
    let (listener, url) = listen();
    let echoing = thread::spawn(move || Peer::accept_on(&listener).echo());
    let rules: Vec<u8> =
        "\u{feff}# mine\r\nreplace \"one\" \"zwölf\" client\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    let folder = Folder::new("inspect");
    let rules = file(&folder, "rules.txt", rules);
    let inspecting = Inspecting::new(&[&url, "--text", "--faults", &rules]);
    let ended = run(&["connect", &inspecting.url], b"one\n");
    assert_eq!((ended.status, &*ended.stdout), (Some(0), "zwölf\n"), "{}", ended.stderr);
    echoing.join().expect("it echoes");
}

#[test]
fn recorded_text_stays_text_at_a_terminal() {
    let said = |number| format!(r#"{{\"\\u001b[2J\":{number},\"b\":\"{}\"}}"#, '\u{202e}');
    let folder = Folder::new("inspect");
    let [one, other] = [1, 2].map(|it| file(&folder, &format!("signs-{it}"), RECORDING.replace("hello", &said(it))));
    for (args, expected) in [
        (&["inspect", &one, "--text"][..], r#""b":"\u{202e}""#),
        (&["inspect", &one, "--json"], r#"\"b\":\"\u{202e}\""#),
        (&["inspect", &one, "--compare", &other], r"$.\u{1b}[2J was 1, is 2"),
    ] {
        let (shown, _) = Screen::start(args).end();
        assert!(shown.contains(expected), "{args:?}: {shown}");
    }
    // In a pipe, the character that reverses the direction of text is not escaped.
    let ended = run(&["inspect", &one, "--text"], b"");
    assert!(ended.stdout.contains("\"b\":\"\u{202e}\""), "{}", ended.stdout);
}

/// Standard output has no reader, as after `| head` has ended.
#[test]
fn commands_end_quietly_without_a_reader() {
    let folder = Folder::new("inspect");
    let [one, other] = ["one", "other"].map(|said| file(&folder, said, RECORDING.replace("hello", said)));
    for (args, status) in [
        (&["inspect", &one, "--compare", &other][..], 1),
        (&["inspect", &one, "--text"], 0),
        (&["inspect", &one, "--json"], 0),
        (&["token", "sign", "--secret", "a secret of more than twenty bytes", "1"], 0),
    ] {
        let mut command = wingbeat(args);
        let (reader, writer) = std::io::pipe().expect("a pipe");
        drop(reader);
        let mut child = command.stdout(writer).spawn().expect("the binary");
        drop(command);
        drop(child.stdin.take());
        let ended = crate::support::Ended::of(child);
        assert_eq!(ended.status, Some(status), "{args:?}: {}", ended.stderr);
        assert!(!ended.stderr.contains("panicked"), "{args:?}: {}", ended.stderr);
    }
}

#[test]
fn ws_sec1_a_refused_name_is_told_with_the_option_that_allows_it() {
    let (_listener, url) = listen();
    let mut inspecting = Inspecting::new(&["--text", &url]);
    let mut client = dial(inspecting.url["ws://".len()..].parse().expect("an address"));
    client.write_all(b"GET / HTTP/1.1\r\nHost: host.docker.internal:4001\r\n\r\n").expect("space");
    let told = inspecting.program.stderr.next().expect("a line");
    assert!(told.contains("--name host.docker.internal"), "{told}");
}

#[test]
fn cl_in16_rules_are_given_on_the_command_line() {
    let (listener, url) = listen();
    let echoing = thread::spawn(move || Peer::accept_on(&listener).echo());
    let rules = ["--fault", "replace \"one\" \"two\" client", "--fault", "drop server \"three\""];
    let mut inspecting = Inspecting::new(&[&[&*url, "--text"], &rules[..]].concat());
    let ended = run(&["connect", &inspecting.url], b"one\nthree\nfour\n");
    assert_eq!((ended.status, &*ended.stdout), (Some(0), "two\nfour\n"), "{}", ended.stderr);
    let lines = inspecting.program.stdout.up_to("closed with");
    assert!(lines.contains("#1 → two (edited)") && lines.contains("#1 ← three (dropped)"), "{lines}");
    echoing.join().expect("it echoes");

    let ended = run(&["inspect", &url, "--fault", "delay soon"], b"");
    assert_eq!(ended.status, Some(2));
    assert!(ended.stderr.contains("expected a time such as 200ms or 1.5s, found `soon`"), "{}", ended.stderr);
    assert_eq!(run(&["inspect", "ftp://h"], b"").status, Some(2));
    assert_eq!(run(&["inspect", "/nowhere"], b"").status, Some(1));
    let ended = run(&["inspect", "localhost:4000"], b"");
    assert!(ended.stderr.contains("for a server, write ws://localhost:4000"), "{}", ended.stderr);
}

#[test]
fn the_proxy_accepts_clients_while_nobody_reads_its_output() {
    let (listener, url) = listen();
    thread::spawn(move || [(), ()].map(|()| Peer::accept_on(&listener).echo()));
    let (_unread, output) = std::io::pipe().expect("a pipe");
    let mut program = Program::start(wingbeat(&["inspect", "--listen", "127.0.0.1:0", "--text", &url]).stdout(output));
    let line = program.stderr.next().expect("a line");
    let url = line.split(' ').find(|word| word.starts_with("ws://")).expect(&line);
    // The frames of the first client fill the pipe.
    for input in ["a line\n".repeat(5000), "second\n".to_owned()] {
        let ended = run(&["connect", url], input.as_bytes());
        assert!(ended.stdout == input, "{}", ended.stderr);
    }
}

/// A HAR as Playwright writes it with `content: "attach"`.
fn har_with_attached(name: &str) -> String {
    let response = serde_json::json!({ "status": 101, "content": { "size": -1, "_file": name } });
    format!(r#"{{"log":{{"entries":[{{"request":{{"url":"ws://h/feed"}},"response":{response}}}]}}}}"#)
}

const ATTACHED: &str = r#"{"type":"send","time":1798898545361.9,"opcode":1,"data":"one"}
{"type":"receive","time":1798898545362.9,"opcode":1,"data":"two"}
"#;

#[test]
fn the_attached_messages_of_a_har_are_read_from_its_folder() {
    let folder = Folder::new("attached");
    let har = file(&folder, "session.har", har_with_attached("a.jsonl"));
    let windows = format!("\u{feff}{}", ATTACHED.replace('\n', "\r\n"));
    let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for content in [ATTACHED.as_bytes(), windows.as_bytes(), &utf16] {
        folder.write("a.jsonl", content);
        let ended = run(&["inspect", &har, "--text"], b"");
        assert_eq!(ended.status, Some(0), "{ended:?}");
        assert!(ended.stdout.contains("→ one\n"), "{ended:?}");
        assert!(ended.stdout.contains("← two\n"), "{ended:?}");
    }
    if cfg!(unix) {
        let piped = run(&["inspect", "/dev/stdin", "--text"], har_with_attached("a.jsonl").as_bytes());
        assert_eq!(piped.status, Some(1), "{piped:?}");
        assert!(piped.stderr.contains(r#""a.jsonl": the HAR is not a file on disk"#), "{piped:?}");
    }
}

#[test]
fn an_attached_file_that_is_outside_missing_or_malformed_is_an_error() {
    let outer = Folder::new("attached");
    let outside = outer.write("outside.jsonl", ATTACHED);
    let folder = Folder::within(outside.parent().expect("a folder"), "har");
    folder.write("cut.jsonl", &ATTACHED[..ATTACHED.len() - 9]);
    folder.write("other.jsonl", ATTACHED.replace("receive", "other"));
    #[cfg(unix)]
    std::os::unix::fs::symlink(&outside, folder.arg("link.jsonl")).expect("a link");
    for (name, expected) in [
        ("../outside.jsonl", "absolute or has `..`"),
        (&outer.arg("outside.jsonl"), "absolute or has `..`"),
        #[cfg(unix)]
        ("link.jsonl", "a link that leaves this folder"),
        (".", "a folder or a special file"),
        ("missing.jsonl", "found none"),
        ("cut.jsonl", "line 2: expected an object of JSON"),
        ("other.jsonl", "line 2: expected `send`, `receive` or `error`"),
    ] {
        let ended = run(&["inspect", &file(&folder, "session.har", har_with_attached(name)), "--text"], b"");
        assert_eq!((ended.status, &*ended.stdout), (Some(1), ""), "{ended:?}");
        assert!(ended.stderr.contains(&format!("{name:?}")), "{ended:?}");
        assert!(ended.stderr.contains(expected), "{ended:?}");
    }
}

#[test]
fn a_replay_or_comparison_without_messages_is_no_success() {
    let (listener, url) = listen();
    let echoing = thread::spawn(move || Peer::accept_on(&listener).echo());
    let folder = Folder::new("replay");
    let path = file(&folder, "silent.ndjson", RECORDING.lines().next().expect("the handshake"));
    for [option, other] in [["--replay", &url], ["--compare", &path]] {
        let ended = run(&["inspect", &path, option, other], b"");
        assert_eq!(ended.status, Some(1), "{ended:?}");
        assert!(ended.stderr.contains("has no messages, so none were compared"), "{ended:?}");
    }
    echoing.join().expect("it echoes");
}

#[test]
fn the_secrets_of_a_file_are_masked_unless_the_user_asks_for_them() {
    let folder = Folder::new("secrets");
    let open = r#"{"kind":"open","connection":7,"time":1.0,"url":"ws://h/?token=hunter2","status":101}"#;
    let text = r#"{"kind":"text","connection":7,"time":2.0,"from":"client","data":"Bearer hunter2","number":1}"#;
    let path = &file(&folder, "recording.ndjson", format!("{open}\n{text}\n"));
    for (option, mark) in [("--json", r#""masked_ranges":[[7,14]]"#), ("--text", "#7 → Bearer ******* (masked)")] {
        let masked = run(&["inspect", path, option], b"").stdout;
        assert!(masked.contains(mark), "{masked}");
        assert!(!masked.contains("hunter2"), "{masked}");
        assert_eq!(run(&["inspect", path, option, "--show-secrets"], b"").stdout.matches("hunter2").count(), 2);
    }
}
