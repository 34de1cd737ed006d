//! `wingbeat serve` and `wingbeat demo`: what they serve and print, how they end, and their errors.

use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Output};

use serde_json::{Value, json};
use wingbeat::client::{Message, OwnedMessage, WebSocket};
use wingbeat_engine::testing::Server;
use wingbeat_testkit::{Program, ask_to_end, eventually};

use crate::support::{SECRET, demo, run, serve, wingbeat};

const API_KEY: &str = "0123456789abcdef";

fn local() -> Program {
    serve(&["--listen", "127.0.0.1:0", "--public", "news:*"])
}

fn chat() -> Program {
    demo(&["--listen", "127.0.0.1:0"])
}

fn get(server: &Program, path: &str) -> String {
    let address = server.address();
    ask_to_end(address, &format!("GET {path} HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\n\r\n"))
}

fn post(server: &Program, path: &str, media_type: &str, body: &str) -> String {
    let head = format!("POST {path} HTTP/1.1\r\nhost: {}\r\nconnection: close", server.address());
    let content = format!("content-type: {media_type}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    ask_to_end(server.address(), &format!("{head}\r\n{content}"))
}

fn status(answer: &str) -> &str {
    answer.split(' ').nth(1).unwrap_or_default()
}

/// Checks that a start has failed with an error message of one line.
#[track_caller]
fn assert_refused(output: &Output, expected: &str) {
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success(), "{stderr}");
    assert!(output.stdout.is_empty());
    assert_eq!(stderr.lines().count(), 1, "{stderr}");
    assert!(stderr.contains(expected), "{stderr}");
}

#[test]
fn the_page_and_its_policy() {
    let server = chat();
    let answer = get(&server, "/");
    assert_eq!(status(&answer), "200");
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    assert!(
        head.contains("content-security-policy: default-src 'none'; script-src 'self'; style-src 'self';"),
        "{head}"
    );
    assert!(!head.contains("unsafe-"), "{head}");
    assert!(body.contains("<title>Wingbeat</title>"));
    for path in ["/page/chat.css", "/page/chat.js", "/page/session.js", "/page/wing.svg", "/wingbeat.js"] {
        assert_eq!(status(&get(&server, path)), "200", "{path}");
    }
    assert_eq!(status(&get(&server, "/nothing")), "404");
}

#[test]
fn the_login_returns_a_valid_token() {
    let server = chat();
    let answer = post(&server, "/login", "application/json", r#"{"name":" Ada  Lovelace "}"#);
    assert_eq!(status(&answer), "200", "{answer}");
    let body: Value = serde_json::from_str(answer.split_once("\r\n\r\n").unwrap().1).unwrap();
    assert_eq!(body["character"]["name"], "Ada Lovelace");
    let token = body["token"].as_str().unwrap();

    let holds = post(&server, "/session", "application/json", &format!(r#"{{"token":"{token}"}}"#));
    assert_eq!(status(&holds), "200");
    assert!(holds.contains("Ada Lovelace"), "{holds}");
    let forged = post(&server, "/session", "application/json", r#"{"token":"SFMyNTY.AAAA.AAAA"}"#);
    assert_eq!(status(&forged), "401");
    assert!(forged.ends_with(r#"{"reason":"the token is invalid"}"#), "{forged}");
}

#[test]
fn the_login_refuses_invalid_requests() {
    let server = chat();
    let long = format!(r#"{{"name":"{}"}}"#, "n".repeat(25));
    let longer = format!(r#"{{"name":"{}"}}"#, "n".repeat(3000));
    for (media_type, body, expected) in [
        ("application/json", long.as_str(), "422"),
        ("application/json", r#"{"name":""}"#, "422"),
        ("application/json", r#"{"name":5}"#, "422"),
        ("application/json", "{", "400"),
        ("application/json", &longer, "413"),
        ("text/plain", r#"{"name":"Ada"}"#, "415"),
    ] {
        let answer = post(&server, "/login", media_type, body);
        assert_eq!(status(&answer), expected, "{body}: {answer}");
        assert!(answer.contains(r#"{"reason":""#), "{answer}");
    }
    assert_eq!(status(&get(&server, "/login")), "405");
}

#[test]
fn serve_is_the_default_command() {
    let server = Program::listening(wingbeat(&[]).env("PORT", "0").env("WINGBEAT_PUBLIC", "news:*"));
    assert!(server.place.starts_with("http://127.0.0.1:"), "{}", server.place);
    assert_eq!(status(&get(&server, "/socket/longpoll?vsn=2.0.0")), "200");
    assert_eq!(status(&get(&server, "/")), "404");
}

#[test]
fn without_a_key_or_a_public_topic_serve_refuses_to_start_and_shows_the_command_of_the_readme() {
    let readme = include_str!("../../../README.md").lines();
    let commands = readme.skip_while(|line| !line.starts_with("export WINGBEAT_JWT_SECRET")).take(2);
    let commands: Vec<_> = commands.map(|line| line.split(" &").next().unwrap()).collect();
    assert_eq!(commands.len(), 2);
    for args in [
        &[][..],
        &["serve"],
        &["serve", "--check"],
        &["serve", "--api-key", API_KEY],
        &["serve", "--redis", "redis://127.0.0.1:1"],
        &["serve", "--inspect"],
        &["serve", "--supabase", "--standalone"],
        &["serve", "--supabase", "--allow", "inbox:{sub}"],
    ] {
        let output = wingbeat(args).env("PORT", "0").output().unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(1), "{args:?}: {stderr}");
        assert!(output.stdout.is_empty(), "{args:?}");
        for command in commands.iter().chain(&["wingbeat demo"]) {
            assert!(stderr.contains(command), "{args:?}: {stderr}");
        }
    }
}

#[test]
fn the_demo_takes_no_access_rules() {
    for args in [&["demo", "--public", "news:*"][..], &["demo", "--jwt-secret", SECRET], &["demo", "--supabase"]] {
        let ended = run(&[args, &["--check"]].concat(), b"");
        assert_eq!(ended.status, Some(2), "{ended:?}");
    }
}

#[test]
fn a_shared_port_requires_a_broker() {
    for command in [&["serve", "--public", "news:*"][..], &["serve", "--supabase"], &["demo"]] {
        let with_flag = wingbeat(command).args(["--listen", "127.0.0.1:0", "--shared-port"]).output().unwrap();
        assert_refused(&with_flag, "--shared-port or WINGBEAT_SHARED_PORT: expected --nats, --redis or --postgres");
        let variables = [("WINGBEAT_SHARED_PORT", "true"), ("WINGBEAT_REDIS", "")];
        let with_variable = wingbeat(command).arg("--check").envs(variables).output().unwrap();
        assert_refused(&with_variable, "stop the old server before you start the new one");
        for broker in ["nats", "redis", "postgres"] {
            let option = format!("--{broker}={broker}://ann@127.0.0.1:1");
            let ended = run(&[command, &["--check", "--shared-port", &option]].concat(), b"");
            assert_eq!(ended.status, Some(0), "{ended:?}");
        }
    }
}

#[test]
fn without_a_secret_the_demo_uses_a_random_one() {
    let mut server = Program::listening(wingbeat(&["demo", "--listen", "127.0.0.1:0"]).env("WINGBEAT_THREADS", "1"));
    assert_eq!(status(&get(&server, "/")), "200");
    server.signal("INT");
    assert!(server.wait().success());
    let stderr = server.stderr.rest();
    assert!(stderr.contains("the server uses a random one") && stderr.contains("WINGBEAT_SECRET"), "{stderr}");
}

#[test]
fn sigint_and_sigterm_end_it_before_the_drain_times_out() {
    for signal in ["INT", "TERM"] {
        let mut server = local();
        // An open connection with an incomplete request must not delay the end.
        let mut silent = TcpStream::connect(server.address()).unwrap();
        silent.write_all(b"GET / HT").unwrap();
        server.signal(signal);
        assert!(server.wait().success(), "{signal}");
        let log = server.stderr.rest();
        assert!(!log.contains("the time for the shutdown is over"), "{signal}: {log}");
    }
}

#[test]
fn a_port_in_use_is_an_error() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let output = wingbeat(&["demo", "--listen", &address]).env("WINGBEAT_SECRET", SECRET).output().unwrap();
    assert_refused(&output, &format!("cannot listen on {address}"));
}

#[test]
fn wrong_settings_are_errors() {
    for (args, variable, expected) in [
        (&["--listen", "nowhere"][..], ("WINGBEAT_SECRET", SECRET), "--listen is \"nowhere\""),
        (&["--listen", "127.0.0.1"], ("WINGBEAT_SECRET", SECRET), "--listen is \"127.0.0.1\""),
        (&[], ("WINGBEAT_SECRET", "short"), "WINGBEAT_SECRET: secret key base is 5 bytes long, at least 20"),
        (&[], ("PORT", "many"), "PORT is \"many\""),
        (&[], ("WINGBEAT_THREADS", "0"), "WINGBEAT_THREADS is \"0\""),
    ] {
        let output = wingbeat(args).env(variable.0, variable.1).output().unwrap();
        assert_refused(&output, expected);
    }
}

#[test]
fn empty_variables_count_as_not_set() {
    let help = String::from_utf8(wingbeat(&["serve", "--help"]).output().unwrap().stdout).unwrap();
    let words = help.split(|letter: char| !letter.is_ascii_uppercase() && letter != '_');
    let mut empty: Vec<_> = words.filter(|word| word.contains('_') || *word == "PORT").map(|name| (name, "")).collect();
    // The server needs a key or a public topic to start.
    empty.push(("WINGBEAT_PUBLIC", "news:*"));
    assert!(empty.contains(&("WINGBEAT_REDIS", "")) && empty.contains(&("WINGBEAT_SECRET", "")));
    for args in [&["serve", "--listen", "127.0.0.1:0"][..], &["--listen", "127.0.0.1:0"]] {
        let server = Program::listening(wingbeat(args).envs(empty.clone()));
        assert_eq!(status(&get(&server, "/ready")), "200");
    }
}

#[test]
fn serve_has_no_chat_and_only_the_sockets_that_its_options_ask_for() {
    let secret = "0f3c9a1d7b5e4826".repeat(2);
    for (flags, has_standalone, has_supabase) in [
        (&["--public", "news:*"][..], true, false),
        (&["--supabase"], false, true),
        (&["--supabase", "--public", "news:*"], true, true),
        (&["--supabase", "--standalone", "--jwt-secret", &secret], true, true),
    ] {
        let args = [&["serve", "--listen", "127.0.0.1:0", "--api-key", API_KEY], flags].concat();
        let server = Program::listening(wingbeat(&args).env("WINGBEAT_JWKS", ""));
        for path in ["/", "/page/chat.js", "/login", "/session"] {
            assert_eq!(status(&get(&server, path)), "404", "{flags:?}: {path}");
        }
        for path in ["/socket/websocket", "/socket/longpoll"] {
            assert_eq!(status(&get(&server, path)) != "404", has_standalone, "{flags:?}: {path}");
        }
        assert_eq!(status(&get(&server, "/ready")), "200");
        assert_eq!(status(&post(&server, "/api/broadcast", "application/json", "{}")), "401");
        let realtime = post(&server, "/realtime/v1/api/broadcast", "application/json", "{}");
        assert_eq!(status(&realtime), if has_supabase { "401" } else { "404" }, "{flags:?}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_full_disk_for_standard_output_does_not_stop_the_start() {
    let full = std::fs::File::create("/dev/full").unwrap();
    let mut server = Program::start(wingbeat(&["--listen", "127.0.0.1:0", "--public", "news:*"]).stdout(full));
    server.stderr.up_to("cannot write to standard output");
    server.signal("TERM");
    assert!(server.wait().success());
}

#[test]
fn a_server_that_listens_already_keeps_its_port() {
    let first = local();
    let mut second = wingbeat(&["--listen", &first.address().to_string(), "--public", "news:*", "--state", "off"]);
    let output = second.env("RUST_LOG", "warn").output().unwrap();
    assert_refused(&output, &format!("cannot listen on {}", first.address()));
}

/// The URL and the API key in the example code that the server prints.
fn client_example(lines: &mut impl Iterator<Item = String>) -> (String, String) {
    let line = lines.find(|line| line.contains("createClient(")).unwrap();
    let mut quoted = line.split('"').skip(1).step_by(2).map(str::to_owned);
    (quoted.next().unwrap(), quoted.next().unwrap())
}

#[test]
fn supabase_prints_a_url_and_a_valid_key() {
    let arguments = ["serve", "--supabase", "--listen", "127.0.0.1:0"];
    let secret = "a secret of the tests, long enough for a hash";
    for (more, environment, expected) in [
        (&[][..], None, None),
        (&["--supabase-anon-key", "sb_publishable_1"], None, Some("sb_publishable_1")),
        (&["--supabase-jwt-secret", secret], None, Some("YOUR ANON KEY")),
        (&[], Some(secret), Some("YOUR ANON KEY")),
        // An empty value counts as not set: the server creates a secret, and an empty API key is not accepted.
        (&["--supabase-anon-key", ""], Some(""), None),
    ] {
        let mut command = wingbeat(&[&arguments[..], more].concat());
        command.env("WINGBEAT_SECRET", SECRET).envs(environment.map(|secret| ("SUPABASE_JWT_SECRET", secret)));
        let mut server = Program::listening(&mut command);
        let (url, key) = client_example(&mut server.stdout);
        assert_eq!(url, format!("http://{}", server.address()));
        assert!(expected.is_none_or(|expected| expected == key), "{key}");
        let body = r#"{"messages":[{"topic":"a","event":"e","payload":{}}]}"#;
        let ask = |key: &str| {
            ask_to_end(
                server.address(),
                &format!(
                    "POST /realtime/v1/api/broadcast HTTP/1.1\r\nhost: h\r\nconnection: close\r\napikey: {key}\r\ncontent-length: {}\r\n\r\n{body}",
                    body.len()
                ),
            )
        };
        assert_eq!(status(&ask("nonsense")), "401");
        assert_eq!(status(&ask("x\r\nauthorization: Basic x")), "401", "a token of another scheme is an empty one");
        if expected != Some("YOUR ANON KEY") {
            assert_eq!(status(&ask(&key)), "202", "{key}");
        }
    }
}

#[test]
fn a_short_secret_for_supabases_clients_is_refused_in_one_line() {
    let output = wingbeat(&["serve", "--supabase", "--supabase-jwt-secret", "short"]).output().unwrap();
    assert_refused(&output, "--supabase-jwt-secret: the secret is 5 bytes long, at least 32 are needed");
}

#[test]
fn an_invalid_jwks_file_is_refused_in_one_line() {
    let output = wingbeat(&["serve", "--supabase", "--supabase-jwks", "/nowhere/jwks.json"]).output().unwrap();
    assert_refused(&output, "--supabase-jwks /nowhere/jwks.json: ");
    let output = wingbeat(&["serve", "--supabase", "--supabase-jwks", "Cargo.toml"]).output().unwrap();
    assert_refused(&output, "--supabase-jwks Cargo.toml: not a set of keys: ");
}

#[test]
fn supabase_is_off_by_default() {
    let mut command = wingbeat(&["serve", "--listen", "127.0.0.1:0", "--public", "news:*"]);
    let server = Program::listening(command.env("WINGBEAT_SECRET", SECRET).env("SUPABASE_JWT_SECRET", "short"));
    assert_eq!(status(&post(&server, "/realtime/v1/api/broadcast", "application/json", "{}")), "404");
}

#[test]
fn the_server_accepts_more_connections_than_the_soft_limit_for_files() {
    let mut command = Command::new("sh");
    command.args(["-c", "ulimit -Sn 64 && exec \"$0\" demo --listen 127.0.0.1:0", env!("CARGO_BIN_EXE_wingbeat")]);
    let server = Program::listening(command.env("WINGBEAT_SECRET", SECRET).env("WINGBEAT_THREADS", "1"));
    let waiting: Vec<_> = (0..100).map(|_| TcpStream::connect(server.address()).unwrap()).collect();
    assert!(get(&server, "/").starts_with("HTTP/1.1 200"));
    // The first connection is still open, so the server did not have to close it to accept the last one.
    waiting[0].set_nonblocking(true).unwrap();
    assert_eq!(waiting[0].peek(&mut [0]).map_err(|error| error.kind()), Err(std::io::ErrorKind::WouldBlock));
}

#[tokio::test]
async fn messages_that_a_silent_broker_does_not_take_are_refused_and_logged() {
    let Some(broker) = Server::redis("") else { return };
    let mut command = wingbeat(&["demo", "--listen", "127.0.0.1:0", "--redis", &broker.url()]);
    command.env("WINGBEAT_MEMORY", "64MiB");
    let mut server = Program::listening(command.env("WINGBEAT_RATE_LIMITS", "off").env("RUST_LOG", "warn"));
    // The chat accepts no token until it has read the logouts from the broker.
    eventually("the server is ready", || status(&get(&server, "/ready")) == "200");
    let answer = post(&server, "/login", "application/json", r#"{"name":"Ada"}"#);
    let login: Value = serde_json::from_str(answer.split_once("\r\n\r\n").unwrap().1).unwrap();
    let url =
        format!("ws://{}/socket/websocket?vsn=2.0.0&token={}", server.address(), login["token"].as_str().unwrap());
    let mut socket = wingbeat::client::connect(&url).await.unwrap();
    let topics: Vec<_> = (0..100).map(|room| format!("chat:{room}")).collect();
    for topic in &topics {
        socket.send(Message::Text(&json!(["1", "1", topic, "phx_join", {}]).to_string())).await.unwrap();
        assert_eq!(next_reply(&mut socket).await["status"], "ok");
    }
    broker.signal("STOP");

    // Fill the queue for the broker, which holds an eighth of the memory for up to 45 s. Each message has 4 kB, and the
    // rate limit allows a burst of 30 per topic, so the test uses many topics. It sends each burst before reading the
    // replies, because a round trip per message would take too long on a busy machine.
    let (message, mut refusal) = (json!({ "message": "😀".repeat(1000) }), None);
    'rooms: for topic in &topics {
        for _ in 0..30 {
            socket.send(Message::Text(&json!(["1", "1", topic, "broadcast", message]).to_string())).await.unwrap();
        }
        for _ in 0..30 {
            let reply = next_reply(&mut socket).await;
            if reply["status"] != "ok" {
                refusal = Some(reply["response"]["reason"].clone());
                break 'rooms;
            }
        }
    }
    assert_eq!(refusal.unwrap(), "the broadcast did not leave this node: the adapter's queue is full");

    drop(socket);
    server.signal("TERM");
    let log = server.stderr.rest();
    assert!(log.contains("a broadcast did not reach all subscribers"), "{log}");
    assert!(log.contains("any unconfirmed broadcasts may be lost"), "{log}");
}

/// The payload of the next `phx_reply`.
async fn next_reply(socket: &mut WebSocket) -> Value {
    loop {
        let Some(OwnedMessage::Text(text)) = socket.recv().await else { panic!("expected a reply") };
        let mut message: Value = serde_json::from_str(&text).unwrap();
        if message[3] == "phx_reply" {
            return message[4].take();
        }
    }
}
