//! Decodes the body of a POST: one text message, or one frame per line, as `phoenix.js` sends them.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::HeaderMap;
use http::header::CONTENT_TYPE;
use serde::Deserialize;
use wingbeat_transport::Message;

/// The content type of bodies with one frame per line. It must match exactly, without parameters.
const NDJSON: &[u8] = b"application/x-ndjson";

/// One message from the body of a POST.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum PostedFrame<'a> {
    Text(&'a str),
    Binary(Cow<'a, [u8]>),
}

impl PostedFrame<'_> {
    pub(super) fn as_message(&self) -> Message<'_> {
        match self {
            Self::Text(text) => Message::Text(text),
            Self::Binary(bytes) => Message::Binary(bytes),
        }
    }
}

/// The client has sent an invalid frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum FrameError {
    #[error("a line that does not begin with `[` is not base64")]
    Base64,
    #[error("text is not UTF-8")]
    Utf8,
}

/// Decodes the frames of `body`, one at a time. Empty lines are skipped, for example the one after the last line break.
/// (Phoenix takes them for empty binary frames and crashes.)
pub(super) fn frames<'a>(
    headers: &HeaderMap,
    body: &'a [u8],
) -> impl Iterator<Item = Result<PostedFrame<'a>, FrameError>> {
    let is_ndjson = headers.get(CONTENT_TYPE).is_some_and(|value| value.as_bytes() == NDJSON);
    // The body is either one frame or a list of lines, so one of `whole` and `lines` is empty.
    let whole = (!is_ndjson).then(|| text(body));
    let lines = is_ndjson.then(|| body.split(|byte| *byte == b'\n')).into_iter().flatten();
    let lines = lines.map(|line| line.strip_suffix(b"\r").unwrap_or(line)).filter(|line| !line.is_empty());
    whole.into_iter().chain(lines.map(frame))
}

/// A text frame of version 2.0.0 is a JSON array, so a line that begins with `[` is text. All other lines are binary
/// frames in base64: as plain base64, which `phoenix.js` sends, or as `{"binary": "<base64>"}`, which polls return.
fn frame(line: &[u8]) -> Result<PostedFrame<'_>, FrameError> {
    #[derive(Deserialize)]
    struct BinaryLine<'a> {
        #[serde(borrow)]
        binary: Cow<'a, str>,
    }
    let bytes = match line.first() {
        Some(b'[') => return text(line),
        Some(b'{') => {
            let BinaryLine { binary } = serde_json::from_slice(line).map_err(|_| FrameError::Base64)?;
            STANDARD.decode(&*binary)
        }
        _ => STANDARD.decode(line),
    };
    bytes.map(|bytes| PostedFrame::Binary(bytes.into())).map_err(|_| FrameError::Base64)
}

fn text(bytes: &[u8]) -> Result<PostedFrame<'_>, FrameError> {
    std::str::from_utf8(bytes).map(PostedFrame::Text).map_err(|_| FrameError::Utf8)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(body: &[u8]) -> Vec<Result<PostedFrame<'_>, FrameError>> {
        let headers = [(CONTENT_TYPE, "application/x-ndjson".parse().expect("a value"))].into_iter().collect();
        frames(&headers, body).collect()
    }

    fn binary(bytes: &[u8]) -> Result<PostedFrame<'_>, FrameError> {
        Ok(PostedFrame::Binary(bytes.into()))
    }

    #[test]
    fn lines() {
        assert_eq!(read(b"[1]\n[2]"), [Ok(PostedFrame::Text("[1]")), Ok(PostedFrame::Text("[2]"))]);
        assert_eq!(read(b"[1]\r\nAAE=\r\n"), [Ok(PostedFrame::Text("[1]")), binary(&[0, 1])]);
        assert_eq!(read(br#"{"binary":"AAE="}"#), [binary(&[0, 1])]);
        assert_eq!(read(b"{\"binary\":\"*\"}\n{}\n{"), [(); 3].map(|()| Err(FrameError::Base64)));
        assert_eq!(read(b"[1]\n"), [Ok(PostedFrame::Text("[1]"))], "a line break ends a line");
        assert_eq!(read(b"\n\r\n[1]\n\n"), [Ok(PostedFrame::Text("[1]"))]);
        assert_eq!(read(b""), []);
        assert_eq!(read(b"***\n[2]"), [Err(FrameError::Base64), Ok(PostedFrame::Text("[2]"))]);
        assert_eq!(read(b"[\xFF"), [Err(FrameError::Utf8)]);
    }

    #[test]
    fn any_other_type_is_one_text() {
        for content_type in ["application/json", "application/x-ndjson; charset=utf-8", "text/plain"] {
            let headers = [(CONTENT_TYPE, content_type.parse().expect("a value"))].into_iter().collect();
            let frames: Vec<_> = frames(&headers, b"{}\n[]").collect();
            assert_eq!(frames, [Ok(PostedFrame::Text("{}\n[]"))], "{content_type}");
        }
        assert_eq!(frames(&HeaderMap::new(), b"\xFF").collect::<Vec<_>>(), [Err(FrameError::Utf8)]);
    }

    proptest! {
        /// Whatever bytes a body has, each decoded text message begins with `[`, and no decoded binary message is
        /// empty.
        #[test]
        fn any_body(body: Vec<u8>) {
            for frame in read(&body).into_iter().flatten() {
                match frame {
                    PostedFrame::Text(text) => prop_assert!(text.starts_with('[') && !text.contains('\n')),
                    PostedFrame::Binary(bytes) => prop_assert!(!bytes.is_empty()),
                }
            }
        }

        /// Valid lines are decoded unchanged and in order, whatever the line breaks between them.
        #[test]
        fn valid_lines_are_decoded_unchanged(
            said in prop::collection::vec(prop_oneof![
                "\\[[^\r\n]{0,20}".prop_map(|text| (text, Vec::new())),
                prop::collection::vec(any::<u8>(), 1..30).prop_map(|bytes| (String::new(), bytes)),
            ], 0..9),
            breaks in prop::collection::vec(prop_oneof![Just("\n"), Just("\r\n"), Just("\n\n")], 9),
        ) {
            let mut body = String::new();
            for ((text, bytes), end) in said.iter().zip(&breaks) {
                body += &if text.is_empty() { STANDARD.encode(bytes) } else { text.clone() };
                body += end;
            }
            let heard = read(body.as_bytes());
            prop_assert_eq!(heard.len(), said.len());
            for (heard, (text, bytes)) in heard.into_iter().zip(&said) {
                let expected = if text.is_empty() { PostedFrame::Binary(bytes.into()) } else { PostedFrame::Text(text) };
                prop_assert_eq!(heard, Ok(expected));
            }
        }
    }
}
