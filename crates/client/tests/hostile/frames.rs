//! Frames that violate the protocol or a limit. The client sends the right close code and ignores everything after the
//! frame. A test named `cl_wx27_…` covers row WX27 of `conformance/protocols/rows`: `cargo xtask spec` looks for this
//! name.

use std::io::Write as _;

use flate2::Compression;
use flate2::write::DeflateEncoder;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, duplex};
use wingbeat_client::{ConnectOptions, DeflateConfig, EndCause, Limits, OwnedMessage, ProtocolError, Received};

use super::script::{ACCEPTED_HEAD, Kind, Outcome, answer, listen_on, receive_all};
use crate::support::listen;

const MAX_BYTES: usize = 1000;

/// Invalid frames and the expected errors. [`serve`] sends a valid message before and after each.
fn broken() -> Vec<(Vec<u8>, ProtocolError)> {
    let ping = [&b"\x89\x7E\x00\x7E"[..], &[0; 126]].concat();
    let rows: &[(&[u8], ProtocolError)] = &[
        (b"\x81\x81\x01\x02\x03\x04`", ProtocolError::Masked),
        (b"\xA1\x01a", ProtocolError::ReservedBits(0xA1)),
        (b"\x91\x01a", ProtocolError::ReservedBits(0x91)),
        (b"\xC9\x01a", ProtocolError::ReservedBits(0xC9)),
        (b"\x83\x01a", ProtocolError::ReservedOpcode(3)),
        (b"\x8B\x00", ProtocolError::ReservedOpcode(11)),
        (b"\x82\x7E\x00\x01a", ProtocolError::LengthNotMinimal(1)),
        (b"\x82\x7F\x00\x00\x00\x00\x00\x00\x00\x01a", ProtocolError::LengthNotMinimal(1)),
        (b"\x82\x7F\x80\x00\x00\x00\x00\x00\x00\x00", ProtocolError::LengthOverflow(1 << 63)),
        (&ping, ProtocolError::ControlTooLong),
        (b"\x09\x01a", ProtocolError::ControlFragmented),
        (b"\x80\x01a", ProtocolError::UnexpectedContinuation),
        (b"\x01\x01a\x81\x01b", ProtocolError::MessageNotFinished),
        (b"\x88\x01a", ProtocolError::CloseTooShort),
        (b"\x88\x02\x03\xED", ProtocolError::InvalidCloseCode(1005)),
        (b"\x88\x03\x03\xE8\xFF", ProtocolError::InvalidCloseReason),
        (b"\x81\x02\xC3(", ProtocolError::InvalidUtf8),
        (b"\x01\x01\xC3\x80\x01(", ProtocolError::InvalidUtf8),
        (b"\x01\x01\xC3\x80\x00", ProtocolError::InvalidUtf8),
        (b"\x82\x7F\x00\x00\x00\xFF\x00\x00\x00\x00", ProtocolError::FrameTooBig { limit: MAX_BYTES }),
        (b"\xC1\x02ab", ProtocolError::InvalidDeflate),
    ];
    let mut rows: Vec<_> = rows.iter().map(|(frames, error)| (frames.to_vec(), *error)).collect();
    let half = [&b"\x02\x7E\x02\x58"[..], &[7; 600]].concat();
    let rest = [&b"\x80\x7E\x02\x58"[..], &[7; 600]].concat();
    rows.push(([half, rest].concat(), ProtocolError::MessageTooBig { limit: MAX_BYTES }));
    rows.push(([&b"\x02\x00"[..], &[0; 40]].concat(), ProtocolError::TooManyFragments { limit: 10 }));
    let bomb = deflated(&vec![0; 300_000]);
    rows.push((
        [&[0xC2, 126], &u16::to_be_bytes(bomb.len() as u16)[..], &bomb].concat(),
        ProtocolError::MessageTooBig { limit: MAX_BYTES },
    ));
    rows
}

/// Compresses `bytes` like the payload of a message (RFC 7692 §7.2.1).
fn deflated(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = DeflateEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn options() -> ConnectOptions {
    let limits =
        Limits::DEFAULT.with_max_frame_bytes(MAX_BYTES).with_max_message_bytes(MAX_BYTES).with_max_fragments(10);
    ConnectOptions::default().with_limits(limits).with_deflate(DeflateConfig::DEFAULT)
}

/// Sends a text message, `frames`, another message and `more` zero bytes. Returns what the client sends.
async fn serve<S: AsyncRead + AsyncWrite + Unpin>(mut stream: S, frames: &[u8], more: usize) -> Vec<Received<'static>> {
    let head =
        format!("{ACCEPTED_HEAD}Sec-WebSocket-Extensions: permessage-deflate; server_no_context_takeover\r\n\r\n");
    answer(&mut stream, &head, &[b"\x81\x02ok", frames, b"\x81\x04evil"].concat()).await.unwrap();
    // The client must go on reading these bytes. If it closed its socket with unread input, the kernel would send a
    // reset, and the client's Close frame could be lost.
    stream.write_all(&vec![0; more]).await.unwrap();
    receive_all(&mut stream).await
}

fn check(outcome: &Outcome, said: &[Received<'_>], expected: ProtocolError, frames: &[u8]) {
    let told = format!("{} {expected:?}: {outcome:?}, {said:?}", frames[..frames.len().min(12)].escape_ascii());
    assert_eq!(outcome.messages, [OwnedMessage::Text("ok".to_owned())], "{told}");
    let Ok(closed) = &outcome.end else { panic!("{told}") };
    assert_eq!((closed.cause, closed.code), (EndCause::Protocol(expected), expected.close_code()), "{told}");
    let [Received::Close(Some(frame))] = said else { panic!("{told}") };
    assert_eq!((frame.code(), frame.reason()), (expected.close_code(), &*expected.to_string()), "{told}");
}

#[tokio::test]
async fn cl_wx27_wx28_wx34_invalid_frames_are_reported_to_both_sides() {
    let (listener, url) = listen().await;
    for (frames, expected) in broken() {
        for kind in Kind::BOTH {
            let options = options();
            let server = async { serve(listener.accept().await.unwrap().0, &frames, 300_000).await };
            let (said, outcome) = tokio::join!(server, kind.listen(&url, &options));
            check(&outcome, &said, expected, &frames);
        }
    }
}

#[tokio::test]
async fn cl_wx27_wx28_wx34_invalid_frames_are_reported_if_they_arrive_byte_by_byte() {
    for (frames, expected) in broken() {
        let (stream, other) = duplex(1);
        let options = options().socket;
        let (said, outcome) = tokio::join!(serve(other, &frames, 1000), listen_on(stream, &options));
        check(&outcome, &said, expected, &frames);
    }
}

/// The client must keep reading after its Close frame: otherwise the kernel resets the connection, and the server may
/// never read the Close frame.
#[tokio::test]
async fn cl_wx27_bytes_after_an_invalid_frame_are_read_and_ignored() {
    let (listener, url) = listen().await;
    // This head is so long that the bytes read after it fill a buffer.
    let head = format!("{ACCEPTED_HEAD}X-Long: {}\r\n\r\n", "x".repeat(8 << 10));
    let frames = [&b"\x83\x00"[..], &[0; 100_000]].concat();
    for kind in Kind::BOTH {
        let server = async {
            let mut stream = listener.accept().await.unwrap().0;
            answer(&mut stream, &head, &frames).await.unwrap();
            stream.write_all(&vec![0; 10 << 20]).await.unwrap();
            receive_all(&mut stream).await
        };
        let options = ConnectOptions::default();
        let (said, outcome) = tokio::join!(server, kind.listen(&url, &options));
        assert!(matches!(said[..], [Received::Close(Some(_))]), "{said:?}, {outcome:?}");
    }
}
