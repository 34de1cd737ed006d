//! The program of the chat: its arguments and settings. `conformance/pages/browser` tests its page, and the tests of
//! `wingbeat demo` its routes.
#![cfg(unix)]

use std::process::{Command, Stdio};

use wingbeat_testkit::{Program, ask_to_end};

const SECRET: &str = "a secret of the tests, long enough";
const KEY: &str = "abcdefghijklmnopqrstuvwx";

fn chat(arguments: &[&str], variables: &[(&str, &str)]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_wingbeat-chat"));
    command.args(arguments).env_clear().env("WINGBEAT_SECRET", SECRET).envs(variables.iter().copied());
    command
}

fn start(arguments: &[&str], variables: &[(&str, &str)]) -> Program {
    Program::listening(&mut chat(arguments, variables))
}

/// The status of the response to a request, such as `GET /`, that has the key of the API.
fn status(chat: &Program, request: &str, body: &str) -> String {
    let headers = format!("host: chat\r\nconnection: close\r\nauthorization: Bearer {KEY}");
    let content = format!("content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    let response = ask_to_end(chat.address(), &format!("{request} HTTP/1.1\r\n{headers}\r\n{content}"));
    response.split(' ').nth(1).unwrap().to_owned()
}

#[test]
fn it_listens_where_the_option_or_a_variable_says() {
    for (arguments, variable) in [
        (&["--listen", "127.0.0.1:0"][..], ("PORT", "4000")),
        (&["--listen=127.0.0.1:0"], ("WINGBEAT_LISTEN", "127.0.0.1:4000")),
        (&[], ("PORT", "0")),
        (&[], ("WINGBEAT_LISTEN", "127.0.0.1:0")),
    ] {
        let chat = start(arguments, &[variable]);
        assert!(chat.place.starts_with("http://") && chat.place != "http://127.0.0.1:4000", "{}", chat.place);
        assert_eq!([status(&chat, "GET /", ""), status(&chat, "GET /ready", "")], ["200", "200"]);
    }
}

#[test]
fn a_key_turns_the_api_on() {
    let broadcast = r#"{"topic":"chat:a","event":"e","payload":{}}"#;
    let keys = format!("another-key-of-the-tests, {KEY}");
    for (keys, is_served) in [("", false), (&*keys, true)] {
        let chat = start(&[], &[("PORT", "0"), ("WINGBEAT_API_KEY", keys)]);
        let status = status(&chat, "POST /api/broadcast", broadcast);
        assert!(if is_served { status.starts_with('2') } else { status == "404" }, "{keys:?}: {status}");
    }
}

#[test]
fn a_key_can_come_from_a_file() {
    let folder = wingbeat_testkit::Folder::new("chat-key");
    folder.write("key", format!("{KEY}\n"));
    let path = folder.join("key").display().to_string();
    let chat = start(&[], &[("PORT", "0"), ("WINGBEAT_API_KEY_FILE", &path)]);
    assert_eq!(status(&chat, "POST /api/broadcast", r#"{"topic":"chat:a","event":"e","payload":{}}"#), "200");
}

#[test]
fn a_signal_ends_it_without_an_error() {
    for signal in ["INT", "TERM"] {
        let mut chat = start(&[], &[("PORT", "0")]);
        chat.signal(signal);
        assert!(chat.wait().success(), "{signal}");
    }
}

#[test]
fn a_local_start_mentions_no_secret_and_only_a_memory_limit_that_is_set() {
    for memory in ["", "512MiB"] {
        let mut command = chat(&[], &[("PORT", "0"), ("WINGBEAT_SECRET", ""), ("WINGBEAT_MEMORY", memory)]);
        let mut chat = Program::listening(command.stderr(Stdio::piped()));
        chat.signal("INT");
        let log = chat.stderr.rest();
        assert!(!log.contains("secret") && !log.contains("no memory limit"), "{log}");
        assert!(memory.is_empty() || log.contains("sized for 512 MiB, the memory limit"), "{log}");
    }
}

#[test]
fn a_hangup_does_not_end_it() {
    let chat = start(&[], &[("PORT", "0")]);
    chat.signal("HUP");
    assert_eq!(status(&chat, "GET /", ""), "200");
}

/// Runs the program, which must fail with one line. Returns the line.
fn refusal(arguments: &[&str], variables: &[(&str, &str)]) -> String {
    let output = chat(arguments, variables).output().unwrap();
    let line = String::from_utf8(output.stderr).unwrap();
    assert!(!output.status.success() && output.stdout.is_empty() && line.lines().count() == 1, "{line}");
    line
}

#[test]
fn other_arguments_and_brokers_get_the_command_that_takes_them() {
    let with_key = format!("--api-key={KEY}");
    for (arguments, variables, found) in [
        (&["--inspect"][..], &[][..], "found --inspect."),
        (&["new", "demo"], &[], "found new."),
        (&["--listen", "127.0.0.1:0", &with_key], &[], "found --api-key."),
        (&[KEY], &[], "found another argument."),
        (&[], &[("WINGBEAT_NATS", KEY)], "WINGBEAT_NATS is set"),
        (&[], &[("WINGBEAT_REDIS", KEY)], "WINGBEAT_REDIS is set"),
        (&[], &[("WINGBEAT_ROUTING", "by-topic")], "WINGBEAT_ROUTING is set"),
    ] {
        let line = refusal(arguments, variables);
        assert!(line.contains(found) && line.contains("cargo run --release -p wingbeat-cli"), "{line}");
        assert!(!line.contains(KEY), "{line}");
    }
}

#[test]
fn wrong_settings_are_named() {
    for (arguments, variable, expected) in [
        (&["--listen", "nowhere"][..], ("PORT", "0"), "--listen is \"nowhere\""),
        (&["--listen"], ("PORT", "0"), "--listen is \"\""),
        (&["--listen=127.0.0.1:0", "--listen=127.0.0.1:0"], ("PORT", "0"), "expected --listen once"),
        (&[], ("PORT", "many"), "PORT is \"many\""),
        (&[], ("WINGBEAT_SECRET", "short"), "WINGBEAT_SECRET: "),
        (&[], ("WINGBEAT_API_KEY", "short"), "WINGBEAT_API_KEY: "),
        (&[], ("WINGBEAT_API_KEY", "/run/secrets/wingbeat_api_key"), "found the path of a file"),
        (&[], ("WINGBEAT_THREDS", "1"), "WINGBEAT_THREDS"),
    ] {
        let line = refusal(arguments, &[variable]);
        assert!(line.contains(expected), "{line}");
    }
}
