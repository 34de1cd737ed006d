//! Tests the program's hints for a user who is new to it, or has made a common mistake.

use wingbeat_testkit::{Folder, Peer, Program, ask, ask_to_end, upgrade};

use crate::support::{Ended, run, serve, wingbeat};

const KEY: &str = "0f3c9a1d7b5e48260f3c9a1d7b5e4826";

fn standalone(options: &[&str]) -> Program {
    let secret = KEY.repeat(2);
    serve(
        &[&["--listen", "127.0.0.1:0", "--public", "news:*", "--api-key", KEY, "--jwt-secret", &secret], options]
            .concat(),
    )
}

fn call(server: &Program, key: &str, route: &str, body: &str) -> String {
    let head = format!("POST /api/{route} HTTP/1.1\r\nhost: h\r\nconnection: close\r\nauthorization: Bearer {key}");
    ask_to_end(server.address(), &format!("{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len()))
}

fn path_with_token(claims: &str) -> String {
    let token = run(&["token", "jwt", "--jwt-secret", &KEY.repeat(2), claims], b"").stdout;
    format!("/socket/websocket?vsn=2.0.0&token={}", token.trim())
}

fn log_in(server: &Program, claims: &str) -> String {
    ask(server.address(), &upgrade(&path_with_token(claims), "h", ""))
}

/// Waits for the first line of the log that contains `text`.
fn line_with(server: &mut Program, text: &str) -> String {
    server.stderr.up_to(text).lines().find(|line| line.contains(text)).unwrap().to_owned()
}

#[test]
fn the_help_fits_on_a_screen() {
    for flag in ["--help", "-h", "help"] {
        let help = run(&[flag], b"").stdout;
        assert!(help.lines().count() <= 24 && help.contains("\n  completions "), "{help}");
    }
    assert!(run(&["serve", "--help"], b"").stdout.contains("--listen"));
}

#[test]
fn a_plain_client_at_the_path_of_a_socket_is_logged_with_the_whole_path() {
    let mut server = standalone(&[]);
    for target in ["/other", "/socket/?token=hunter2"] {
        assert!(ask(server.address(), &upgrade(target, "h", "")).starts_with("HTTP/1.1 404"));
    }
    let line = line_with(&mut server, "add /websocket");
    assert!(line.contains(r#"path="/socket/websocket""#) && !line.contains("hunter2"), "{line}");
}

#[test]
fn a_client_of_version_2_is_told_to_add_vsn() {
    let mut server = standalone(&[]);
    let advice = "add vsn=2.0.0 to the URL";
    for (text, reason) in [(r#"["1","1","news:a","phx_join",{}]"#, advice), ("[1]", "")] {
        let mut client = Peer::open(server.address(), "/socket/websocket");
        client.send_text(text);
        assert_eq!(client.frame().1, [&1011_u16.to_be_bytes(), reason.as_bytes()].concat());
    }
    assert!(line_with(&mut server, "malformed").contains(advice));
}

#[test]
fn a_pattern_in_a_call_of_the_api_is_a_warning() {
    for (route, field) in [("broadcast", "event"), ("kick", "id")] {
        let mut server = standalone(&[]);
        for topic in ["news:m*a*s*h", "news:*"] {
            let answer = call(&server, KEY, route, &format!(r#"{{"topic":"{topic}","{field}":"a"}}"#));
            assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
        }
        assert!(line_with(&mut server, "no patterns").contains(r#"topic="news:*""#));
    }
}

#[test]
fn the_api_reads_the_nil_of_go_as_empty_except_in_a_revocation() {
    let server = standalone(&[]);
    for (route, body, expected) in [
        ("broadcast", r#"{"topic":"t","event":"e","payload":null}"#, r#"{"sent":1}"#),
        ("broadcast", r#"{"topic":"t","topics":null,"event":"e"}"#, r#"{"sent":1}"#),
        ("broadcast", r#"{"topic":null,"topics":["t"],"event":"e"}"#, r#"{"sent":1}"#),
        ("broadcast", r#"{"topics": null ,"event":"e"}"#, r#"{"sent":0}"#),
        ("batch", r#"{"messages":null}"#, r#"{"sent":0}"#),
        ("revoke", r#"{"ids":null}"#, "found null"),
    ] {
        let answer = call(&server, KEY, route, body);
        assert!(answer.contains(expected), "{body}: {answer}");
    }
}

#[test]
fn the_refusal_of_a_key_with_a_comma_names_the_comma() {
    let key = format!("{KEY},7b5e");
    let hint = "a comma separates two keys";
    assert!(run(&["--check", "--api-key", &key], b"").stderr.contains(hint));
    assert!(call(&standalone(&[]), &key, "batch", "{}").contains(hint));
}

#[test]
fn a_star_that_makes_a_pattern_needless_is_a_warning() {
    for (flag, patterns, warns) in [
        ("--allow", "org:{org_id}: *", true),
        ("--allow", "org:{org_id}: *=send", true),
        ("--public", "news: *", true),
        ("--allow", "* lobby doc:*=send", false),
    ] {
        let ended = run(&["--check", "--jwt-secret", KEY, flag, patterns], b"");
        assert_eq!((ended.status, ended.stderr.contains("is needless")), (Some(0), warns), "{patterns}: {ended:?}");
    }
}

#[test]
fn an_empty_key_beside_public_topics_is_a_warning() {
    let check = |variables: &[(&str, &str)]| {
        let mut command = wingbeat(&["--check", "--public", "news:*"]);
        let ended = Ended::of(command.envs(variables.iter().copied()).spawn().unwrap());
        assert_eq!(ended.status, Some(0), "{ended:?}");
        ended.stderr
    };
    for name in [
        "WINGBEAT_JWT_SECRET",
        "WINGBEAT_JWT_SECRET_FILE",
        "WINGBEAT_JWT_SECRET_BASE64",
        "WINGBEAT_JWT_KEY",
        "WINGBEAT_JWKS",
    ] {
        let log = check(&[(name, "")]);
        assert!(log.contains(&format!("{name} is empty, so the server refuses every token")), "{log}");
    }
    assert_eq!(check(&[]), "");
    assert_eq!(check(&[("WINGBEAT_JWT_SECRET", KEY), ("WINGBEAT_JWKS", "")]), "");
}

#[test]
fn the_log_names_iat_and_the_way_around_it_if_a_token_has_none() {
    let mut server = standalone(&[]);
    let token =
        wingbeat::supabase::sign(KEY.repeat(2), &serde_json::json!({ "sub": "7", "exp": 4_000_000_000_u64 })).unwrap();
    let path = format!("/socket/websocket?vsn=2.0.0&token={token}");
    assert!(ask(server.address(), &upgrade(&path, "h", "")).starts_with("HTTP/1.1 403"));
    let line = line_with(&mut server, "refused a JWT");
    assert!(line.contains("claim iat is missing"), "{line}");
    assert!(line.contains("--revoke-for off"), "{line}");
}

#[test]
fn the_log_has_the_reason_for_refusing_a_supabase_client() {
    let mut server = standalone(&["--supabase"]);
    assert!(ask(server.address(), &upgrade("/realtime/v1/websocket", "h", "")).starts_with("HTTP/1.1 4"));
    assert!(line_with(&mut server, "REFUSED CONNECTION").contains(" reason="));
}

#[test]
fn a_login_that_fails_without_the_shared_log_is_a_warning_in_real_time() {
    let (broker, _) = crate::support::listen();
    let mut server = standalone(&["--redis", &format!("redis://{}", broker.local_addr().unwrap())]);
    assert!(log_in(&server, r#"{"sub":"7"}"#).starts_with("HTTP/1.1 503"));
    assert!(line_with(&mut server, "--revoke-for off").contains("WARN"));
}

#[test]
fn an_empty_recording_is_an_error() {
    let folder = Folder::new("empty-har");
    for text in ["", r#"{"log":{"entries":[]}}"#] {
        folder.write("empty.har", text);
        let ended = run(&["inspect", "--text", &folder.join("empty.har").display().to_string()], b"");
        assert!(ended.status != Some(0) && ended.stderr.contains("found an empty one"), "{ended:?}");
    }
}
