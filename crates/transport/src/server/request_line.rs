//! Finds the path of a request without parsing its header fields, so that only hyper parses the requests that it
//! serves. This file does no IO. The fuzzer compiles it alone, so it imports nothing of this crate.

use std::io::BufRead as _;

use wingbeat_websocket::handshake::HeadLimits;

/// The path of the request at the start of `input`, if its head is complete, within `limits`, and of the usual form.
/// The head may still be malformed. After `None`, only a parser can tell what `input` is.
pub(crate) fn peek_path(input: &[u8], limits: HeadLimits) -> Option<&str> {
    let mut rest = &input[..input.len().min(limits.max_bytes)];
    let line = take_line(&mut rest)?;
    let line = line.strip_suffix(b" HTTP/1.1").or_else(|| line.strip_suffix(b" HTTP/1.0"))?;
    let (_, target) = str::from_utf8(line).ok()?.split_once(' ')?;
    let is_usual = target.starts_with('/') && !target.contains(' ') && target.len() <= limits.max_target_bytes;
    let is_complete = (0..=limits.max_headers).map_while(|_| take_line(&mut rest)).any(<[u8]>::is_empty);
    target.split(['?', '#']).next().filter(|_| is_usual && is_complete)
}

/// Removes the first line from `rest`, and returns it without its end. `None` unless it ends with CRLF.
fn take_line<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let all = *rest;
    all[..rest.skip_until(b'\n').ok()?].strip_suffix(b"\r\n")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use wingbeat_websocket::handshake::{HeadError, parse_head};

    use super::*;

    const LIMITS: HeadLimits = HeadLimits::DEFAULT.with_max_bytes(48).with_max_headers(2).with_max_target_bytes(6);

    #[test]
    fn only_a_whole_head_within_the_limits_has_a_path() {
        for (input, expected) in [
            ("POST /a?b=1 HTTP/1.1\r\na: 1\r\nb: 2\r\n\r\nbody", Some("/a")),
            ("GET / HTTP/1.0\r\n\r\n", Some("/")),
            ("GET / HTTP/1.1\r\na: 1\r\n", None),
            ("GET / HTTP/1.2\r\n\r\n", None),
            ("GET /a?b=12 HTTP/1.1\r\n\r\n", None),
            ("GET / HTTP/1.1\r\na: 1\r\nb: 2\r\nc: 3\r\n\r\n", None),
            ("GET / HTTP/1.1\r\na: 12345678901234567890123456\r\n\r\n", None),
        ] {
            assert_eq!(peek_path(input.as_bytes(), LIMITS), expected, "{input:?}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 2000, rng_seed: prop::test_runner::RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn the_parser_finds_the_same_path_and_no_exceeded_limit(
            input in r"GET /[a/?# ]{0,7} HTTP/1\.[012]\r\n(a:[b\n ]{0,12}\r\n){0,3}\r?\n?"
        ) {
            if let Some(path) = peek_path(input.as_bytes(), LIMITS) {
                match parse_head(input.as_bytes(), LIMITS) {
                    Ok(Some((request, _))) => prop_assert_eq!(request.uri().path(), path),
                    other => prop_assert_eq!(other.err(), Some(HeadError::Malformed)),
                }
            }
        }
    }
}
