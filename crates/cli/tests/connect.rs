//! `wingbeat connect` in pipes: how input becomes messages, what is printed, and the exit status for each kind of end.
//! The server is a [`Peer`], which a thread of the test plays step by step.

mod secrets;

use std::io::{BufRead as _, BufReader, Write as _};
use std::thread;

use crate::support::{Ended, Peer, accept, listen, read_request, run, wingbeat};
use rustls::{ServerConnection, StreamOwned};
use serde_json::{Value, json};
use wingbeat::websocket::Received;
use wingbeat_engine::testing::HeldPort;
use wingbeat_testkit::{Folder, Identity, Program, read_some, signal};

/// Runs a server on its own thread. Tests join the thread, to check that the server ran to its end without a panic.
fn serving<T: Send + 'static>(serve: impl FnOnce() -> T + Send + 'static) -> thread::JoinHandle<T> {
    thread::spawn(serve)
}

#[test]
fn each_line_is_a_message() {
    let (listener, url) = listen();
    let server = serving(move || Peer::accept_on(&listener).echo());
    let ended = run(&["connect", &url], "one\nzwei, schön\r\n\nlast".as_bytes());
    assert_eq!((ended.status, &*ended.stdout, &*ended.stderr), (Some(0), "one\nzwei, schön\n\nlast\n", ""));
    assert_eq!(server.join().expect("it echoes"), Some(1000));
}

#[test]
fn binary_lines_can_be_hex_or_base64() {
    for (args, expected) in [
        (&["--binary"][..], "hex:6869ff\nhex:00ff\nhex:616263\n"),
        (&["--binary", "--base64"], "base64:aGn/\nbase64:AP8=\nbase64:YWJj\n"),
    ] {
        let (listener, url) = listen();
        let server = serving(move || Peer::accept_on(&listener).echo());
        let ended = run(&[&["connect", &url], args].concat(), b"hi\xff\nhex:00 ff\nbase64:YWJj\n");
        assert_eq!((ended.status, &*ended.stdout), (Some(0), expected), "{}", ended.stderr);
        server.join().expect("it echoes");
    }
}

#[test]
fn escapes_put_line_breaks_and_zero_bytes_into_one_text_message() {
    let line = r"SEND\ndestination:/a\\cb\n\nhello\0\r";
    for (args, expected) in [(&["--escapes"][..], "SEND\ndestination:/a\\cb\n\nhello\0\r"), (&[], line)] {
        let (listener, url) = listen();
        let server = serving(move || {
            let mut peer = Peer::accept_on(&listener);
            let text = peer.recv_text();
            peer.recv_close();
            text
        });
        let ended = run(&[&["connect", &url], args].concat(), format!("{line}\r\n").as_bytes());
        assert_eq!(ended.status, Some(0), "{ended:?}");
        assert_eq!(server.join().expect("its part"), expected);
    }
}

#[test]
fn an_unknown_escape_is_an_error_that_names_its_line() {
    let (listener, url) = listen();
    let server = serving(move || {
        let mut peer = Peer::accept_on(&listener);
        while !matches!(peer.recv(), Some(Received::Close(_)) | None) {}
    });
    let ended = run(&["connect", "--escapes", &url], b"one\na\\cb\n");
    assert_ne!(ended.status, Some(0), "{ended:?}");
    assert!(ended.stderr.contains(r"line 2: expected \n, \r, \t, \0 or \\, found 'c'"), "{ended:?}");
    server.join().expect("its part");
}

#[test]
fn json_has_the_messages_of_both_sides() {
    let (listener, url) = listen();
    let server = serving(move || {
        let mut peer = Peer::accept_on(&listener);
        assert_eq!(peer.recv_text(), "a \"b\"");
        peer.send_with(|connection, output| connection.send_ping(b"hi", output).expect("it is open"));
        assert!(matches!(peer.recv(), Some(Received::Pong(payload)) if *payload == *b"hi"));
        peer.send_text("two\nlines");
        peer.close(4000, "enough");
    });
    let mut child = wingbeat(&["connect", "--json", &url]).spawn().expect("the binary");
    let mut stdin = child.stdin.take().expect("piped");
    stdin.write_all(b"a \"b\"\n").expect("space");
    // The input stays open, so it is the server that ends the session.
    let ended = Ended::of(child);
    let records = ended.stdout.lines().map(|line| {
        let mut record: Value = serde_json::from_str(line).expect("JSON");
        assert!(record.as_object_mut().expect("an object").remove("time").is_some_and(|time| time.is_f64()));
        record
    });
    let expected = [
        json!({ "direction": "out", "kind": "text", "data": "a \"b\"" }),
        json!({ "direction": "in", "kind": "ping", "data": "aGk=" }),
        json!({ "direction": "in", "kind": "text", "data": "two\nlines" }),
        json!({ "direction": "in", "kind": "close", "code": 4000, "data": "enough" }),
    ];
    assert_eq!(records.collect::<Vec<_>>(), expected);
    assert_eq!((ended.status, &*ended.stderr), (Some(6), "wingbeat: the server closed with 4000: enough\n"));
    server.join().expect("its part");
}

/// Each case has the server's last bytes, and the expected exit status and error message. The server closes after it
/// has received all lines.
#[test]
fn an_abnormal_end_has_an_error_status() {
    for (last, status, said) in [
        (&b"\x88\x06\x03\xf3gone"[..], 6, "the server closed with 1011: gone"),
        (b"\x88\x02\x0f\xa0", 6, "the server closed with 4000"),
        (b"", 5, "the server did not answer the Close"),
    ] {
        let (listener, url) = listen();
        let server = serving(move || {
            let mut peer = Peer::accept_on(&listener);
            // The Close frame comes last, so the server has received all messages.
            while !matches!(peer.recv_without_reply(), Some(Received::Close(_)) | None) {}
            peer.stream.write_all(last).expect("space");
        });
        let ended = run(&["connect", &url], "a line\n".repeat(100).as_bytes());
        assert_eq!(ended.status, Some(status), "{ended:?}");
        assert!(ended.stderr.contains(said), "{ended:?}");
        server.join().expect("its part");
    }
}

#[test]
fn a_close_before_the_end_of_the_input_is_an_error() {
    let (listener, url) = listen();
    let server = serving(move || Peer::accept_on(&listener).close(1000, ""));
    // The input is larger than the output buffer, so some of it is still unsent when the server closes.
    let ended = run(&["connect", &url], "a line\n".repeat(1_000_000).as_bytes());
    let said = "wingbeat: the server closed with 1000 before all of the input was sent\n";
    assert_eq!((ended.status, &*ended.stderr), (Some(5), said));
    server.join().expect("its part");
}

#[test]
fn a_line_longer_than_the_output_buffer_is_sent() {
    let (listener, url) = listen();
    let server = serving(move || {
        let mut peer = Peer::accept_on(&listener).with_large_messages();
        let sizes = [(); 3].map(|()| peer.recv_text().len());
        peer.recv_close();
        sizes
    });
    let long = "x".repeat(20 << 20);
    let ended = run(&["connect", &url], format!("one\n{long}\ntwo\n").as_bytes());
    assert_eq!(ended.status, Some(0), "{}", ended.stderr);
    assert_eq!(server.join().expect("its part"), [3, long.len(), 3]);
}

#[test]
fn piped_text_can_have_any_encoding_and_line_breaks() {
    let text = "\u{feff}{\"a\":1}\r\ngrüß dich\r\n";
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for input in [text.as_bytes(), &utf16, text.replace("\r\n", "\r").as_bytes()] {
        let (listener, url) = listen();
        let server = serving(move || Peer::accept_on(&listener).echo());
        let ended = run(&["connect", &url], input);
        assert_eq!((ended.status, &*ended.stdout), (Some(0), "{\"a\":1}\ngrüß dich\n"), "{}", ended.stderr);
        server.join().expect("it echoes");
    }
}

#[test]
fn messages_of_several_lines_end_with_a_zero() {
    for (input, output) in
        [("{\n  \"a\": 1\n}\n", "{\n  \"a\": 1\n}\0"), ("one\n\0two\nlines\0", "one\n\0two\nlines\0")]
    {
        let (listener, url) = listen();
        let server = serving(move || Peer::accept_on(&listener).echo());
        let ended = run(&["connect", "--null", &url], input.as_bytes());
        assert_eq!((ended.status, &*ended.stdout), (Some(0), output), "{}", ended.stderr);
        server.join().expect("it echoes");
    }
}

#[test]
fn it_lingers_for_late_answers() {
    let (listener, url) = listen();
    let server = serving(move || {
        let mut peer = Peer::accept_on(&listener);
        // The input ends before the connection opens. The Ping shows that the client still waits for answers.
        assert!(matches!(peer.recv(), Some(Received::Ping(_))));
        peer.send_text("late");
        peer.close(1000, "");
    });
    let ended = run(&["connect", "--linger", "infinity", "--ping", "0.05", &url], b"");
    assert_eq!((ended.status, &*ended.stdout, &*ended.stderr), (Some(0), "late\n", ""));
    server.join().expect("its part");

    let (listener, url) = listen();
    let server = serving(move || Peer::accept_on(&listener).recv_close());
    assert_eq!(run(&["connect", "--linger", "0.05", &url], b"").status, Some(0));
    assert_eq!(server.join().expect("its part"), 1000);
}

#[test]
fn the_options_are_in_the_request() {
    let (listener, url) = listen();
    let server = serving(move || {
        let peer = Peer::accept(accept(&listener), Some("chat.v2"));
        let request = peer.request.headers().clone();
        peer.echo();
        request
    });
    let asked = [
        "--subprotocol",
        "chat.v1",
        "-s",
        "chat.v2",
        "--compress",
        "-H",
        "Cookie: a=b",
        "-H",
        "Origin: https://app.test",
    ];
    let ended = run(&[&["connect", "-v", &url], &asked[..]].concat(), b"");
    let request = server.join().expect("it echoes");
    let field = |name: &str| request[name].to_str().expect("text").to_owned();
    assert_eq!((&*field("cookie"), &*field("origin")), ("a=b", "https://app.test"));
    assert_eq!(field("sec-websocket-protocol").replace(' ', ""), "chat.v1,chat.v2");
    assert!(field("sec-websocket-extensions").starts_with("permessage-deflate"));
    assert_eq!((ended.status, &*ended.stdout), (Some(0), ""));
    for told in ["* connecting\n", "> GET /there HTTP/1.1\n", "< HTTP/1.1 101 ", "< sec-websocket-protocol: chat.v2\n"]
    {
        assert!(ended.stderr.contains(told), "{told:?} is not in {}", ended.stderr);
    }
}

#[test]
fn each_kind_of_failure_has_its_status() {
    let (listener, url) = listen();
    let refusing = serving(move || {
        let mut stream = accept(&listener);
        read_request(&mut stream);
        stream.write_all(b"HTTP/1.1 403 Forbidden\r\nContent-Length: 13\r\n\r\nmembers only\n").expect("space");
    });
    let ended = run(&["connect", &url], b"hello\n");
    let said = "wingbeat: the server answered 403 Forbidden\nmembers only\n";
    assert_eq!((ended.status, &*ended.stdout, &*ended.stderr), (Some(4), "", said));
    refusing.join().expect("its part");

    let closed = HeldPort::take();
    let url = format!("ws://{}/there", closed.address());
    for (args, status, said) in [
        (&["connect", "localhost:4000"][..], 2, "ws://"),
        (&["connect", "ws://h", "-H", "no colon"], 2, "expected a name and a value"),
        (&["connect", "ws://h", "-H", "Sec-WebSocket-Key: mine"], 2, "sec-websocket-key"),
        (&["connect", "ws://h", "--ca", "/nowhere/ca.pem"], 1, "cannot read /nowhere/ca.pem"),
        (&["connect", &url], 3, "Connection refused"),
    ] {
        let ended = run(args, b"");
        assert_eq!((ended.status, &*ended.stdout), (Some(status), ""), "{args:?}: {}", ended.stderr);
        assert!(ended.stderr.contains(said), "{args:?}: {}", ended.stderr);
    }

    let (listener, url) = listen();
    let hanging_up = serving(move || drop(Peer::accept_on(&listener)));
    let mut child = wingbeat(&["connect", &url]).spawn().expect("the binary");
    let _open = child.stdin.take();
    let ended = Ended::of(child);
    assert_eq!(
        (ended.status, &*ended.stderr),
        (Some(5), "wingbeat: the server dropped the connection without a Close\n")
    );
    hanging_up.join().expect("its part");

    let (listener, url) = listen();
    let server = serving(move || Peer::accept_on(&listener).echo());
    let ended = run(&["connect", &url], b"good\n\xff\n");
    assert!(ended.status == Some(1) && ended.stderr.contains("line 2 is not UTF-8"), "{ended:?}");
    server.join().expect("its part");
}

#[test]
fn errors_suggest_the_right_url() {
    for (scheme, answer, status, said) in [
        (
            "ws",
            "HTTP/1.1 302 Found\r\nLocation: wss://other.test/chat\r\nContent-Length: 0\r\n\r\n",
            4,
            "wss://other.test/chat",
        ),
        ("wss", "HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n", 3, "connect by ws:// instead of wss://"),
    ] {
        let (listener, url) = listen();
        let server = serving(move || {
            let mut stream = accept(&listener);
            assert!(read_some(&mut stream, &mut [0; 4096]).expect("a request, or a hello of TLS") > 0);
            stream.write_all(answer.as_bytes()).expect("space");
        });
        let ended = run(&["connect", &url.replace("ws:", &format!("{scheme}:"))], b"");
        assert!(ended.status == Some(status) && ended.stderr.contains(said), "{ended:?}");
        server.join().expect("its part");
    }
}

#[test]
fn without_a_reader_of_its_output_it_closes() {
    let (listener, url) = listen();
    let server = serving(move || {
        let mut peer = Peer::accept_on(&listener);
        assert_eq!(peer.recv_text(), "go on");
        peer.send_text("one");
        peer.recv_close()
    });
    let mut child = wingbeat(&["connect", &url]).spawn().expect("the binary");
    drop(child.stdout.take());
    let mut stdin = child.stdin.take().expect("piped");
    stdin.write_all(b"go on\n").expect("space");
    let ended = Ended::of(child);
    assert_eq!((ended.status, &*ended.stderr), (Some(0), ""));
    assert_eq!(server.join().expect("its part"), 1000);
}

#[test]
fn ctrl_c_closes_the_connection() {
    let (listener, url) = listen();
    let mut child = wingbeat(&["connect", &url]).spawn().expect("the binary");
    let mut peer = Peer::accept_on(&listener);
    let mut stdin = child.stdin.take().expect("piped");
    stdin.write_all(b"hello\n").expect("space");
    assert_eq!(peer.recv_text(), "hello");
    signal(&child, "INT");
    assert_eq!(peer.recv_close(), 1000);
    assert_eq!(Ended::of(child).status, Some(130));
}

#[test]
fn ctrl_c_does_not_wait_for_a_server_that_never_answers() {
    let (listener, url) = listen();
    let mut program = Program::start(&mut wingbeat(&["connect", &url]));
    let mut peer = Peer::accept_on(&listener);
    peer.send_text("welcome");
    program.stdout.up_to("welcome");
    program.signal("INT");
    assert_eq!(program.wait().code(), Some(130));
}

#[test]
fn after_a_reconnect_it_sends_the_rest_of_the_input() {
    let (listener, url) = listen();
    let mut child = wingbeat(&["connect", "--reconnect", &url]).spawn().expect("the binary");
    let mut stdin = child.stdin.take().expect("piped");
    let mut lines = BufReader::new(child.stderr.take().expect("piped")).lines();
    let mut peer = Peer::accept_on(&listener);
    stdin.write_all(b"one\n").expect("space");
    assert_eq!(peer.recv_text(), "one");
    peer.close(1012, "");
    let said = lines.next().expect("a line").expect("text");
    assert!(said.starts_with("the server closed with 1012; trying again in "), "{said}");
    stdin.write_all(b"two\n").expect("space");
    drop(stdin);
    let mut peer = Peer::accept_on(&listener);
    assert_eq!(peer.recv_text(), "two");
    assert_eq!(peer.recv_close(), 1000);
    assert_eq!(Ended::of(child).status, Some(0));
}

#[test]
fn tls_with_a_private_authority() {
    let own = Identity::localhost();
    let config = own.server_config();
    let (listener, url) = listen();
    let url = url.replace("ws://127.0.0.1", "wss://localhost");
    let folder = Folder::new("connect-tls");
    let ca = folder.arg("ca.pem");
    std::fs::write(&ca, own.certificate).expect("a file");

    let server = serving(move || {
        for is_trusted in [false, true, true] {
            let session = ServerConnection::new(config.clone()).expect("a session");
            let mut stream = StreamOwned::new(session, accept(&listener));
            if is_trusted {
                assert_eq!(Peer::accept(stream, None).echo(), Some(1000));
            } else {
                assert!(read_some(&mut stream, &mut [0]).is_err());
            }
        }
    });
    let stranger = run(&["connect", &url], b"secret\n");
    assert!(stranger.status == Some(3) && stranger.stderr.contains("certificate"), "{stranger:?}");
    for trust in [&["--ca", &ca][..], &["--insecure"]] {
        let ended = run(&[&["connect", &url], trust].concat(), b"secret\n");
        assert_eq!((ended.status, &*ended.stdout), (Some(0), "secret\n"), "{}", ended.stderr);
    }
    server.join().expect("its part");
}

#[test]
fn through_a_proxy() {
    let (listener, url) = listen();
    let proxy = url.replace("ws://", "http://ada:secret@").replace("/there", "");
    let server = serving(move || {
        let mut stream = accept(&listener);
        let (request, _) = read_request(&mut stream);
        stream.write_all(b"HTTP/1.1 200 Connected\r\n\r\n").expect("space");
        // The test's proxy is also the server, so it opens no further connection.
        Peer::accept(stream, None).echo();
        request
    });
    let ended = run(&["connect", "--proxy", &proxy, "ws://far.test/away"], b"hello\n");
    assert_eq!((ended.status, &*ended.stdout), (Some(0), "hello\n"), "{}", ended.stderr);
    let request = server.join().expect("its part");
    assert_eq!((request.method().as_str(), request.uri().to_string()), ("CONNECT", "far.test:80".to_owned()));
    assert_eq!(request.headers()["proxy-authorization"], "Basic YWRhOnNlY3JldA==");
}

#[test]
fn through_the_proxy_of_the_environment() {
    let (listener, url) = listen();
    let server = serving(move || {
        let mut stream = accept(&listener);
        let (request, _) = read_request(&mut stream);
        stream.write_all(b"HTTP/1.1 200 Connected\r\n\r\n").expect("space");
        Peer::accept(stream, None).echo();
        request.uri().to_string()
    });
    let proxy = url.replace("ws://", "http://").replace("/there", "");
    let mut command = wingbeat(&["connect", "--env-proxy", "ws://far.test/away"]);
    let mut child = command.env("HTTP_PROXY", proxy).env("NO_PROXY", "near.test").spawn().expect("the binary");
    drop(child.stdin.take());
    let ended = Ended::of(child);
    assert_eq!(ended.status, Some(0), "{}", ended.stderr);
    assert_eq!(server.join().expect("its part"), "far.test:80");
}

#[test]
fn a_unix_socket() {
    let folder = Folder::new("connect-unix");
    let path = folder.arg("a.sock");
    let listener = std::os::unix::net::UnixListener::bind(&path).expect("a socket");
    let server = serving(move || Peer::accept(listener.accept().expect("a connection").0, None).echo());
    let ended = run(&["connect", "--unix", &path, "ws://localhost/there"], b"hello\n");
    assert_eq!((ended.status, &*ended.stdout), (Some(0), "hello\n"), "{}", ended.stderr);
    server.join().expect("its part");
}

#[test]
fn reconnect_waits_as_long_as_the_server_asks() {
    let (listener, url) = listen();
    let mut program = Program::start(&mut wingbeat(&["connect", "--reconnect", &url]));
    let mut stream = accept(&listener);
    crate::support::read_request(&mut stream);
    stream.write_all(b"HTTP/1.1 503 Busy\r\nRetry-After: 600\r\nContent-Length: 0\r\n\r\n").expect("space");
    let remark = program.stderr.next().expect("a line");
    assert!(remark.contains("trying again in 60"), "{remark}");
}

#[test]
fn ping_timeout_ends_the_connection_to_a_silent_server() {
    let (listener, url) = listen();
    for command in [&["connect", &url, "--linger", "infinity"][..], &["join", &url, "room:1", "--timeout", "1h"]] {
        let mut program = Program::start(wingbeat(command).args(["--ping", "100ms", "--ping-timeout", "100ms"]));
        let mut peer = Peer::accept_on(&listener);
        let frame = loop {
            if let Received::Close(frame) = peer.recv_without_reply().expect("a Close") {
                break frame.expect("a code");
            }
        };
        assert_eq!(frame.reason(), "keep_alive: no answer to a Ping");
        if command[0] == "connect" {
            assert_eq!(program.wait().code(), Some(5));
        } else {
            assert!(Peer::accept_on(&listener).recv_text().contains("phx_join"));
        }
    }
}

#[test]
fn ping_timeout_needs_pings_and_a_time() {
    let (_listener, url) = listen();
    for (ping, timeout) in [("0", "5"), ("5", "0")] {
        let ended = run(&["connect", &url, "--ping", ping, "--ping-timeout", timeout], b"");
        assert_eq!(ended.status, Some(2));
        assert!(ended.stderr.contains("--ping 0 sends no"), "{}", ended.stderr);
    }
}
