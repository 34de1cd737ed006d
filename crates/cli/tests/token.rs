//! `wingbeat token`: its output and its exit status.

use std::io::Write;
use std::process::{Command, Output, Stdio};

use crate::support::place::Place;

const SECRET: &str = "abcdefghabcdefghabcdefghabcdefghabcdefghabcdefghabcdefghabcdefgh";
/// `Phoenix.Token.sign(secret, "user socket", 99, signed_at: 1_700_000_000)`
const SIGNED: &str = "SFMyNTY.g2gDYWNuBgAAaOXPiwFiAAFRgA.KiyL7EsFgkkZXwQ4MprBUGYECVHYTtPI83H-5QIZBik";
/// `Phoenix.Token.encrypt(secret, "user socket", 99, signed_at: 1_700_000_000)`
const ENCRYPTED: &str = "XCP.T86ELA-5Ok4n0l8XJbK7fr6f52UYP1g24mRz6IXVuIDf5xz5fUsj5saycYEifVKUzbLLwxzKMTB1yns";

fn token(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_wingbeat"));
    command.arg("token").args(args).env_clear().stdin(Stdio::null());
    command
}

fn with_secret(args: &[&str]) -> Output {
    token(args).env("WINGBEAT_SECRET", SECRET).output().unwrap()
}

/// Runs the command with this text on standard input.
fn fed(args: &[&str], input: &str) -> Output {
    let mut command = token(args);
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it starts");
    // The program may have ended without reading its input.
    let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
    child.wait_with_output().unwrap()
}

/// The output of a successful command, which must print nothing on standard error.
#[track_caller]
fn printed(output: &Output) -> &str {
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && stderr.is_empty(), "{stderr}");
    str::from_utf8(&output.stdout).unwrap().strip_suffix('\n').unwrap()
}

/// Checks the exit status and the error message, which must not contain the secret. Nothing else may be printed.
#[track_caller]
fn assert_refused(output: &Output, status: i32, expected: &str) {
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(status), "{stderr}");
    assert!(output.stdout.is_empty());
    assert!(stderr.contains(expected), "{stderr}");
    assert!(!stderr.contains(&SECRET[..16]), "{stderr}");
}

#[test]
fn ch_k2_k9_tokens_are_those_of_phoenix() {
    assert_eq!(printed(&with_secret(&["sign", "99", "--signed-at", "1700000000"])), SIGNED);
    assert_eq!(
        printed(&with_secret(&["sign", "-5", "--signed-at", "1700000000"])),
        "SFMyNTY.g2gDYv____tuBgAAaOXPiwFiAAFRgA.l1CFFayMZcxzXlWj-wTXUZPDzaSGLk-Yf0WZsnM7B4g"
    );
    assert_eq!(
        printed(&with_secret(&["sign", r#"{"id": 1}"#, "--signed-at", "1700000000"])),
        "SFMyNTY.g2gDdAAAAAFtAAAAAmlkYQFuBgAAaOXPiwFiAAFRgA.JvWcuHiUTnRh8oEKZ5lboSXRvozBnavjzhgLCdiwlNk"
    );
    assert_eq!(printed(&with_secret(&["verify", SIGNED, "--max-age", "infinity"])), "99");
    assert_eq!(printed(&with_secret(&["verify", ENCRYPTED, "--max-age", "infinity"])), "99");
}

#[test]
fn what_is_signed_or_encrypted_is_read_back() {
    for data in [r#"{"id":18446744073709551615,"name":"zoë","scores":[1.5,-1,null,true]}"#, "[]", "\"\"", "null"] {
        for encrypt in [None, Some("--encrypt")] {
            let args: Vec<_> = ["sign", "--salt", "a salt", data].into_iter().chain(encrypt).collect();
            let output = with_secret(&args);
            let token = printed(&output);
            assert_eq!(token.starts_with("XCP."), encrypt.is_some(), "{token}");
            assert_eq!(printed(&with_secret(&["verify", "--salt", "a salt", token])), data);
            assert_refused(&with_secret(&["verify", token]), 3, "token is invalid");
        }
    }
}

#[test]
fn ch_k5_k6_k7_k8_each_verdict_has_a_status() {
    assert_refused(&with_secret(&["verify", SIGNED]), 4, "token has expired");
    assert_refused(&with_secret(&["verify", ENCRYPTED]), 4, "token has expired");
    assert_refused(&with_secret(&["verify", &SIGNED.replace("YWN", "YWM")]), 3, "token is invalid");
    assert_refused(&with_secret(&["verify", "nonsense"]), 3, "token is invalid");
    assert_refused(&with_secret(&["verify"]), 5, "token is missing");
    assert_refused(&with_secret(&["verify", ""]), 5, "token is missing");
    assert_refused(&with_secret(&["verify", SIGNED, "--max-age", "0"]), 4, "token has expired");
    let other = token(&["verify", SIGNED]).env("WINGBEAT_SECRET", "another secret of twenty bytes").output().unwrap();
    assert_refused(&other, 3, "token is invalid");

    // This token is dated in the year 2096, and so in the future.
    let output = with_secret(&["sign", "7", "--signed-at", "4000000000"]);
    let ahead = printed(&output);
    assert_refused(&with_secret(&["verify", ahead]), 3, "the clock of the server that signed it is ahead");
    assert_eq!(printed(&with_secret(&["verify", ahead, "--leeway", "3000000000"])), "7");
}

#[test]
fn as_json() {
    let signed = with_secret(&["sign", "99", "--signed-at", "1700000000", "--json"]);
    assert_eq!(printed(&signed), format!(r#"{{"token":"{SIGNED}"}}"#));
    let good = with_secret(&["verify", SIGNED, "--max-age", "1e10", "--json"]);
    assert_eq!(printed(&good), r#"{"data":99,"expires_at_ms":11700000000000,"signed_at_ms":1700000000000}"#);
    let for_ever = with_secret(&["verify", SIGNED, "--max-age", "infinity", "--json"]);
    assert_eq!(printed(&for_ever), r#"{"data":99,"expires_at_ms":null,"signed_at_ms":1700000000000}"#);
    for (args, status, error) in
        [(&["verify", SIGNED][..], 4, "expired"), (&["verify", "no"], 3, "invalid"), (&["verify"], 5, "missing")]
    {
        let output = with_secret(&[args, &["--json"]].concat());
        assert_eq!(output.status.code(), Some(status));
        assert_eq!(String::from_utf8_lossy(&output.stdout), format!("{{\"error\":\"{error}\"}}\n"));
        assert!(output.stderr.is_empty());
    }
}

#[test]
fn where_the_secret_comes_from() {
    let verify = ["verify", SIGNED, "--max-age", "infinity"];
    assert_eq!(printed(&fed(&[&verify[..], &["--secret", SECRET]].concat(), "")), "99");
    let from_input = [&verify[..], &["--secret-file", "-"]].concat();
    assert_eq!(printed(&fed(&from_input, SECRET)), "99");
    assert_eq!(printed(&fed(&from_input, &format!("{SECRET}\n"))), "99");
    let place = Place::outside("secret");
    let file = place.0.join("a-secret");
    std::fs::write(&file, format!("{SECRET}\r\n")).unwrap();
    assert_eq!(printed(&fed(&[&verify[..], &["--secret-file", file.to_str().unwrap()]].concat(), "")), "99");
    let token_from_input = ["verify", "-", "--max-age", "infinity", "--secret", SECRET];
    assert_eq!(printed(&fed(&token_from_input, &format!("{SIGNED}\n"))), "99");

    assert_refused(&fed(&verify, ""), 1, "there is no secret: please set WINGBEAT_SECRET");
    assert_refused(&fed(&from_input, &SECRET[..19]), 1, "--secret-file -: secret key base is 19 bytes long, at least");
    let nowhere = [&verify[..], &["--secret-file", "/nowhere/at/all"]].concat();
    assert_refused(&fed(&nowhere, ""), 1, "/nowhere/at/all cannot be read");
    assert_refused(&fed(&["verify", "-", "--secret-file", "-"], SECRET), 1, "standard input can be read only once");
    assert_refused(&fed(&["verify", "--secret", SECRET, "--secret-file", "-"], ""), 2, "cannot be used with");
}

#[test]
fn what_cannot_be_signed_or_shown() {
    assert_refused(&with_secret(&["sign", "{"]), 1, "the data is not JSON");
    assert_refused(
        &with_secret(&["sign", "18446744073709551616"]),
        1,
        "18446744073709551616 does not fit into 64 bits",
    );
    assert_refused(&with_secret(&["sign", "1", "--max-age", "soon"]), 2, "expected a number of seconds");
    assert_refused(&with_secret(&["sign", "1", "--max-age", "-1"]), 2, "--max-age");
    // `<<0, 255>>`, signed on the BEAM.
    let bytes = "SFMyNTY.g2gDbQAAAAIA_24GAABo5c-LAWIAAVGA.Ze1gEn2NCOU_vIxuvc9AJMqlIQozrnP-R0356if_lDk";
    assert_refused(&with_secret(&["verify", bytes, "--max-age", "infinity"]), 1, "its data cannot be written as JSON");
}
