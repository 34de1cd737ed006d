//! Decides which frames, handshakes and ends of connections count as errors. Lists highlight them, and the filter
//! `is:error` finds them.

use std::ops::Deref;

use crate::decode::Decoded;
use crate::record::{End, Frame, Handshake};

/// Whether a frame counts as an error. Lists highlight such frames, and the filter `is:error` finds them. `decoded` may
/// be a [`LazyCell`](std::cell::LazyCell): the frame is then only decoded if it has no protocol violation and no
/// abnormal close code.
pub(crate) fn is_error(frame: &Frame, decoded: &dyn Deref<Target = Decoded>) -> bool {
    let is_failure = |status: &String| status.get(..5).is_some_and(|start| start.eq_ignore_ascii_case("error"));
    frame.violation.is_some() || is_bad_close(frame) || decoded.status.as_ref().is_some_and(is_failure)
}

/// Whether the beginning of a connection counts as an error: the server refused it, or its response is invalid.
pub(crate) fn is_bad_handshake(handshake: &Handshake) -> bool {
    handshake.refusal().is_some() || !handshake.faults.is_empty()
}

/// Whether the end of a connection counts as an error: a Close is missing, or its code is abnormal.
pub(crate) fn is_bad_end(end: &End) -> bool {
    end.is_unclean() || !is_normal_code(end.code)
}

fn is_bad_close(frame: &Frame) -> bool {
    let code = frame.payload.as_deref().and_then(|payload| payload.first_chunk());
    frame.opcode == 8 && code.is_some_and(|code| !is_normal_code(u16::from_be_bytes(*code)))
}

/// Whether a close code means that the connection ended as intended. This includes 1001 (shutdown) and 1012 (restart of
/// the server).
fn is_normal_code(code: u16) -> bool {
    matches!(code, 1000 | 1001 | 1005 | 1012)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::ndjson;
    use crate::query::{Candidate, Query};
    use crate::record::{Connection, Entry};
    use crate::view::Row;

    #[test]
    fn cl_in7_is_error_finds_the_rows_that_are_marked_as_errors() {
        let (query, connection) = (Query::parse("is:error").expect("a filter"), Connection::default());
        for (line, status, expected) in [
            (r#""kind":"close","code":1000"#, None, false),
            (r#""kind":"close","code":1001"#, None, false),
            (r#""kind":"close","code":1011"#, None, true),
            (r#""kind":"close","code":1012"#, None, false),
            (r#""kind":"close","code":4000"#, None, true),
            (r#""kind":"close""#, None, false),
            (r#""kind":"text","data":"a""#, None, false),
            (r#""kind":"text","data":"a","violation":"why""#, None, true),
            (r#""kind":"text","data":"a""#, Some("ok"), false),
            (r#""kind":"text","data":"a""#, Some("Error"), true),
            (r#""kind":"text","data":"a""#, Some("error: why"), true),
        ] {
            let entry = ndjson::entry(&format!(r#"{{"connection":1,"time":1,"from":"server","number":1,{line}}}"#));
            let Ok(Entry::Frame(frame)) = entry else { panic!("{entry:?}") };
            let decoded = Decoded { status: status.map(str::to_owned), ..Decoded::default() };
            let is_found = query.matches(&Candidate::of_frame(&connection, &frame, &&decoded));
            assert_eq!(
                (Row::of(&connection, &frame, &decoded).is_error, is_found),
                (expected, expected),
                "{line} {status:?}"
            );
        }
    }
}
