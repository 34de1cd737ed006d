//! Gives the program a recognizable secret wherever it takes a secret, and where users put one by mistake. No error,
//! help text or log line may show the secret.

use wingbeat_engine::testing::Server;
use wingbeat_testkit::{Folder, Identity, Program, ask, upgrade};

use crate::support::{Ended, wingbeat};

/// The secret that the tests search for. It is valid base64, so that it can also be the content of a PEM key.
const MARKER: &str = "MarkedSecret0MarkedSecret0Marked";

#[track_caller]
fn assert_hidden(ended: &Ended, case: &str) {
    let said = format!("{}{}", ended.stdout, ended.stderr);
    let as_numbers = format!("{:?}", &MARKER.as_bytes()[..6]);
    assert!(!said.to_lowercase().contains("markedsecret"), "{case}: {said}");
    assert!(!said.contains(as_numbers.trim_matches(['[', ']'])), "{case}: {said}");
}

#[test]
fn no_error_repeats_a_secret_of_the_command_line_or_a_file() {
    let folder = Folder::new("secrets");
    let pem = format!("-----BEGIN PRIVATE KEY-----\n{MARKER}\n-----END PRIVATE KEY-----");
    let own = Identity::localhost();
    for (name, content) in [
        ("cert", own.certificate),
        ("cut", format!("-----BEGIN PRIVATE KEY-----\\n{MARKER}\\n")),
        ("label", format!("-----BEGIN PRIVATE KEY {MARKER} -----END PRIVATE KEY-----")),
        ("string", format!("\"{MARKER}\"")),
        ("keys", format!(r#"{{"keys":"{MARKER}"}}"#)),
        (
            "key",
            format!(r#"{{"keys":["{MARKER}",{{"kty":"oct","key_ops":"{MARKER}"}},{{"kty":"oct","k":"{MARKER}!"}}]}}"#),
        ),
    ] {
        folder.write(name, content);
    }
    // `$` is the secret, `PEM` the text of a key, and `~` a space within an argument.
    for (line, expected) in [
        ("serve --tls-cert cert --tls-key cut", "a BEGIN line without its END line"),
        ("serve --tls-cert cert --tls-key label", "no private key"),
        ("serve --tls-cert cut --tls-key cut", "no certificate"),
        ("serve --tls-cert cert --tls-key=PEM", "in place of a file name"),
        ("serve --tls-cert cert --tls-key PEM", "unexpected argument '***'"),
        ("serve --api-key $~$", "WINGBEAT_API_KEY: expected only visible ASCII"),
        ("serve --inspect $", "unexpected argument '***'"),
        ("serve --supabase=$", "unexpected value '***'"),
        ("serve --supabase-secret=$", "unexpected argument '--supabase-secret'"),
        ("serve --supabase-jwt-secrets", "unexpected argument '--supabase-jwt-secrets'"),
        ("$", "'***'"),
        ("serve --supabase --supabase-jwks string", "found a string"),
        ("serve --supabase --supabase-jwks keys", "without a list"),
        ("serve --supabase --supabase-jwks key", "cannot be used"),
        (r#"serve --supabase --supabase-jwks {"kty":"oct","k":"$"}"#, "expected the name of a file"),
        ("serve --supabase --supabase-anon-key sb_secret_$", "found a secret key"),
        ("serve --supabase --supabase-secret-key sb_publishable_$", "found a publishable key"),
        ("serve --nats nats://shop:$@127.0.0.1:port", "expected URLs"),
        ("serve --redis redis://:$/x@127.0.0.1", "percent-encode"),
        ("serve --postgres postgres://shop:$/x@127.0.0.1", "percent-encode"),
        ("serve --redis rediss://127.0.0.1:1 --broker-ca=PEM", "in place of a file name"),
        ("connect ws://127.0.0.1:1 --cert cert --key cut", "--key cut: expected a private key"),
        ("connect ws://127.0.0.1:1 --cert cert --key=PEM", "in place of a file name"),
        ("connect ws://127.0.0.1:1 -H Authorization~Bearer~$", "expected a name and a value"),
        ("connect ws://127.0.0.1:1 -H Authorization~$:password", "expected a header name"),
        ("connect ws://127.0.0.1:1 -H Authorization:~$\n$", "the value of authorization"),
        ("connect ws://127.0.0.1:1 -H Authorization: Bearer $", "unexpected argument"),
        ("connect ws://127.0.0.1:1 --proxy ftp://ada:$@127.0.0.1:1", "invalid value '***'"),
        ("inspect ws://ada:$@127.0.0.1:1", "user information"),
        ("token verify --secret $ $ $", "unexpected argument '***'"),
        ("token verify --secret $ $", "token is invalid"),
    ] {
        let expand = |word: &str| word.replace('~', " ").replace('$', MARKER).replace("PEM", &pem);
        let words: Vec<_> = line.split(' ').map(expand).collect();
        let ended = Ended::of(wingbeat(&[]).args(words).current_dir(&*folder).spawn().expect("the binary"));
        assert!(ended.status != Some(0) && ended.stderr.contains(expected), "{line}: {ended:?}");
        assert_hidden(&ended, line);
    }
}

#[test]
fn the_help_shows_no_secret_of_the_environment() {
    let ours =
        ["SECRET", "NATS", "REDIS", "POSTGRES", "BROKER_CA", "NATS_CREDENTIALS"].map(|name| format!("WINGBEAT_{name}"));
    let supabase = ["JWT_SECRET", "ANON_KEY", "SECRET_KEY"].map(|name| format!("SUPABASE_{name}"));
    for args in [&["--help"][..], &["serve", "--help"], &["demo", "--help"], &["token", "verify", "--help"]] {
        let variables = ours.iter().chain(&supabase).map(|name| (name, MARKER));
        let ended = Ended::of(wingbeat(args).envs(variables).spawn().expect("the binary"));
        assert!(ended.stdout.contains("Usage"), "{ended:?}");
        assert_hidden(&ended, "--help");
    }
}

/// Starts a server that logs everything, sends it the requests, and waits until it has logged all of `expected`.
/// Returns its log.
fn log_of(args: &[&str], requests: &[String], expected: &[&str]) -> Ended {
    let mut command = wingbeat(&["serve", "--listen", "127.0.0.1:0"]);
    command.args(args).env("RUST_LOG", "trace").env("WINGBEAT_SECRET", MARKER);
    let mut server = Program::listening(&mut command);
    for request in requests {
        assert!(ask(server.address(), request).starts_with("HTTP/1.1 "));
    }
    // Wait for the log lines, because a worker may send its response before it logs.
    let log = server.stderr.read_until(&expected.join(", "), |log| expected.iter().all(|text| log.contains(text)));
    server.signal("KILL");
    Ended { stderr: log + &server.stderr.rest(), stdout: server.stdout.rest(), status: None }
}

#[test]
fn the_log_shows_no_secret_of_a_request() {
    let headers = format!(
        "sec-websocket-protocol: {MARKER}\r\ncookie: a={MARKER}\r\n\
         authorization: Bearer {MARKER}\r\nx-original-uri: /?token={MARKER}\r\n"
    );
    let requests = [
        "GET /socket/websocket?vsn=2.0.0&token=$",
        "GET /socket/longpoll?vsn=2.0.0&token=$",
        "GET /realtime/v1/websocket?apikey=$",
        "GET /realtime/v1/websocket?apikey=sb_secret_$",
        "POST /realtime/v1/api/broadcast?apikey=$",
    ];
    let requests = requests.map(|start| {
        let (method, target) = start.split_once(' ').expect("two words");
        upgrade(&target.replace('$', MARKER), "localhost", &headers).replacen("GET", method, 1)
    });
    let secret_key = format!("sb_secret_{MARKER}");
    let args = ["--supabase", "--supabase-jwt-secret", MARKER, "--supabase-secret-key", &secret_key];
    let ended = log_of(&args, &requests, &["CONNECTED", "a handshake was refused"]);
    assert_hidden(&ended, "requests");
}

fn assert_password_is_hidden(option: &str, server: &Server) {
    let url = server.url().replace("://", &format!("://default:{MARKER}@"));
    assert_hidden(&log_of(&["--public", "news", option, &url], &[], &["refuses this node"]), option);
}

#[test]
fn the_log_shows_no_password_of_nats() {
    let Some(server) = Server::nats("authorization { token: another }") else { return };
    assert_password_is_hidden("--nats", &server);
}

#[test]
fn the_log_shows_no_password_of_postgres() {
    let Some(server) = Server::postgres("") else { return };
    let url = server.url().replace("postgres@", &format!("nobody:{MARKER}@"));
    assert_hidden(&log_of(&["--public", "news", "--postgres", &url], &[], &["refuses this node"]), "--postgres");
}

#[test]
fn the_log_shows_no_password_of_redis() {
    // A Redis server without the command HELLO quotes the command's arguments, including the password, in its error.
    for config in ["requirepass another", "rename-command HELLO \"\""] {
        let Some(server) = Server::redis(config) else { return };
        assert_password_is_hidden("--redis", &server);
    }
}
