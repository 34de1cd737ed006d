//! `connect`, `join` and `bench` print no secret. The tests use the same secret, `hunter2`, wherever one can occur, and
//! search the output for it.

use std::io::Write as _;

use crate::support::{Ended, accept, listen, read_request, run, wingbeat};

const REDIRECT: &str = "HTTP/1.1 302 Found\r\nLocation: wss://ann:hunter2@other.test/?code=hunter2\r\n\
    Set-Cookie: id=hunter2\r\nContent-Length: 22\r\n\r\nMoved to ?code=hunter2";

/// The arguments of each command, with secrets in its own options. Each test replaces `URL`, and appends options for
/// the connection.
const COMMANDS: [&[&str]; 4] = [
    &["connect", "URL", "-v", "-s", "base64url.bearer.phx.hunter2"],
    &["join", "URL", "room:1", "-v", "--token", "hunter2", "--param", "token=hunter2"],
    &["join", "URL", "room:1", "-v", "--token", "hunter2", "--params", r#"{"a":"hunter2"}"#, "--long-poll"],
    &["bench", "URL", "--topic", "room:1"],
];

fn args<'a>(command: &[&'a str], url: &'a str, more: &[&'a str]) -> Vec<&'a str> {
    command.iter().map(|arg| if *arg == "URL" { url } else { arg }).chain(more.iter().copied()).collect()
}

#[track_caller]
fn check(ended: &Ended, useful: &str) {
    let printed = format!("{}{}", ended.stdout, ended.stderr);
    // `aHVudGVy` is the beginning of the secret in base64.
    assert!(!printed.contains("hunter2") && !printed.contains("aHVudGVy"), "{printed}");
    assert!(printed.contains(useful) && ended.status != Some(0), "{useful} is not in {printed}");
}

#[test]
fn a_refused_connection_shows_no_secret() {
    let headers = ["-H", "Cookie: hunter2", "-H", "Proxy-Authorization: hunter2", "-H", "X-Anything: hunter2"];
    for command in COMMANDS {
        for has_proxy in [false, true] {
            let (listener, url) = listen();
            let url = format!("{}?apikey=hunter2", url.replace("//", "//hunter2:hunter2@"));
            let mut program = wingbeat(&args(command, &url, &headers));
            if has_proxy {
                let proxy = format!("http://hunter2:hunter2@{}", listener.local_addr().expect("bound"));
                program.arg("--env-proxy").env("http_proxy", proxy);
            }
            let child = program.spawn().expect("the binary");
            let mut stream = accept(&listener);
            read_request(&mut stream);
            stream.write_all(REDIRECT.as_bytes()).expect("space");
            check(&Ended::of(child), "302");
        }
    }
}

#[test]
fn invalid_arguments_are_not_repeated() {
    for command in COMMANDS {
        for url in ["ftp://127.0.0.1/?token=hunter2", "ws://ann:hunter2/@127.0.0.1", "ann:hunter2@127.0.0.1"] {
            check(&run(&args(command, url, &[]), b""), "wingbeat: ");
        }
    }
    let (_listener, url) = listen();
    check(&run(&["connect", &url, "-s", "Bearer hunter2"], b""), "is not a token");
}
