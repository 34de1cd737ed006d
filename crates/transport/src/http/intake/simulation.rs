//! A client that uploads to hyper through the intake, and also decides when the server reads or drops each body, and
//! when it responds.
//!
//! It needs a runtime with paused time, in which a sleep ends when all tasks have nothing left to do.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Either, Empty};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::frame::{
    ACK, CONNECTION, DATA, END_HEADERS, END_STREAM, FrameHead, GOAWAY, HEAD_BYTES, HEADERS, PADDED, RST_STREAM,
    SETTINGS, WINDOW_UPDATE, encode,
};
use super::streams::{SharedStreams, refuse};
use super::{Intake, TrackedBody};
use crate::budget::{InputBudgets, ServerMemory};
use crate::http::config::{FIRST_WINDOW_BYTES, Http2Config, PREFACE};
use crate::http::http2;
use crate::http::timer::{HyperTimer, WriteProgress};

const PING: u8 = 6;

const MAX_UPLOADS: usize = 4;

const MAX_HEAD_BYTES: usize = 16 << 10;

/// `:method: POST`, `:scheme: http`, `:path: /` and `:authority: h` (RFC 7541, appendix A).
const POST_FIELDS: &[u8] = b"\x83\x86\x84\x01\x01h";

/// The name `content-length`, which the length and the bytes of its value must follow.
const CONTENT_LENGTH_NAME: &[u8] = b"\x0f\x0d";

/// The client keeps to the windows of its streams. Its methods panic if the server holds up or ends the connection,
/// resets a stream that the client has ended, or reads other bytes than were sent.
pub(super) struct SimulatedClient {
    io: DuplexStream,
    server: JoinHandle<hyper::Result<()>>,
    requests: UnboundedReceiver<AcceptedRequest>,
    /// `None` if hyper serves the connection without the intake.
    streams: Option<SharedStreams>,
    /// The size with which windows begin.
    first_window_bytes: u32,
    /// The window in the server's SETTINGS, until the client has acknowledged them.
    announced_window_bytes: Option<u32>,
    pub(super) uploads: Vec<Upload>,
}

type SimulatedBody = Either<TrackedBody, Incoming>;

struct AcceptedRequest {
    body: SimulatedBody,
    /// The server responds when this is dropped.
    gate: oneshot::Sender<Infallible>,
}

pub(super) struct Upload {
    id: u32,
    /// `None` after the server has dropped it.
    pub(super) body: Option<SimulatedBody>,
    /// `None` after the server has responded.
    gate: Option<oneshot::Sender<Infallible>>,
    pub(super) sent: Vec<u8>,
    pub(super) read_bytes: usize,
    total_bytes: usize,
    /// The sum of the stream's window updates, less all that was sent.
    credit_bytes: i64,
    pub(super) is_open: bool,
    /// The server has sent RST_STREAM.
    pub(super) is_reset: bool,
    /// The server has read the end of the body.
    pub(super) is_complete: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum UploadEnd {
    EndStream,
    Trailers,
    Reset,
}

/// Runs `script` on one HTTP/2 connection, for the fuzzer and the seeded tests. The runtime's time must be paused.
///
/// The first two bytes select the window and the size of reads. Each step then has three bytes: an action, an upload
/// and a size. The action 255 sends the rest of the script as it is.
///
/// # Panics
/// The server has lost or changed input, or has held up or ended a client that keeps to the protocol.
pub(crate) async fn simulate_http2_input(script: &[u8]) {
    let Some((&[window, read_size], mut steps)) = script.split_first_chunk() else { return };
    let mut config = Http2Config::default();
    if window >= 192 {
        config = config.with_stream_window_bytes(u32::from(window - 191) * 2000);
    }
    let mut client = SimulatedClient::connect(config, 1001 + usize::from(read_size) * 500).await;
    client.open(700_000, true).await;
    while let Some((&[action, upload, size], rest)) = steps.split_first_chunk() {
        if action == u8::MAX {
            return client.break_protocol(rest).await;
        }
        steps = rest;
        let index = usize::from(upload) % client.uploads.len();
        let size = usize::from(size);
        match action % 32 {
            0 if client.uploads.len() < MAX_UPLOADS => client.open(size * 5000, upload < 128).await,
            1 if size < 192 => client.drop_body(index).await,
            1 => client.refuse(index).await,
            2 => client.end(index, UploadEnd::Reset).await,
            3..5 => client.end(index, UploadEnd::EndStream).await,
            5..10 => client.end(index, UploadEnd::Trailers).await,
            10..14 => client.acknowledge_settings().await,
            // With a small window, readers wait for the acknowledgement.
            14..20 if config.intake_limits().shrinks_to_a_third(client.first_window_bytes) => {
                client.acknowledge_settings().await;
            }
            14..20 => client.read(index, size / 4).await,
            31 => client.respond(index).await,
            _ => {
                let padding = if upload >= 128 { PADDED } else { 0 };
                let end = if action >= 128 { END_STREAM } else { 0 };
                client.send(index, 1 + size * 64, padding | end).await;
            }
        }
    }
    client.leave().await;
}

/// Returns `None` if `future` still waits when all tasks are idle, so a lost wake-up is not hidden.
async fn before_idle<T>(future: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        () = tokio::time::sleep(Duration::from_secs(1)) => None,
        output = future => Some(output),
    }
}

impl SimulatedClient {
    /// A read of the server returns at most `read_bytes`.
    pub(super) async fn connect(config: Http2Config, read_bytes: usize) -> Self {
        Self::connect_to(config, read_bytes, config.connection_window_bytes(), true).await
    }

    /// Without the intake, hyper shows what the server should do.
    pub(super) async fn connect_to(
        config: Http2Config,
        read_bytes: usize,
        connection_window_bytes: u32,
        has_intake: bool,
    ) -> Self {
        let (io, server_io) = tokio::io::duplex(read_bytes);
        let (accepted, requests) = unbounded_channel();
        let budget = InputBudgets::new(&ServerMemory::default()).clients;
        let service = |acceptor: Option<super::StreamAcceptor>| {
            service_fn(move |request: http::Request<Incoming>| {
                let reader = acceptor.as_ref().map(|acceptor| acceptor.accept().expect("each request has a stream"));
                let entry = reader.as_ref().map(|reader| reader.count_in(budget.clone()));
                let body = match reader {
                    Some(reader) => Either::Left(TrackedBody::new(request.into_body(), reader)),
                    None => Either::Right(request.into_body()),
                };
                let (gate, opened) = oneshot::channel();
                let _ = accepted.send(AcceptedRequest { body, gate });
                async move {
                    let _entry = entry;
                    let _ = opened.await;
                    Ok::<_, Infallible>(http::Response::new(Empty::<Bytes>::new()))
                }
            })
        };
        let timer = HyperTimer::waiting_for(WriteProgress::default());
        let mut builder = http2::builder(config, MAX_HEAD_BYTES, timer);
        // Each step takes a second of the paused clock, and this client answers no PING.
        builder.keep_alive_interval(None);
        builder.initial_connection_window_size(connection_window_bytes);
        let mut streams = None;
        let server = if has_intake {
            let intake = Intake::new(server_io, config.intake_limits());
            streams = Some(intake.streams.clone());
            let service = service(Some(intake.acceptor()));
            tokio::spawn(builder.serve_connection(TokioIo::new(intake), service))
        } else {
            tokio::spawn(builder.serve_connection(TokioIo::new(server_io), service(None)))
        };
        let mut client = Self {
            io,
            server,
            requests,
            streams,
            first_window_bytes: FIRST_WINDOW_BYTES,
            announced_window_bytes: Some(config.stream_window_bytes()),
            uploads: Vec::new(),
        };
        client.exchange(&[PREFACE, &encode(SETTINGS, 0, CONNECTION, b"")].concat()).await;
        client
    }

    pub(super) async fn acknowledge_settings(&mut self) {
        if let Some(window_bytes) = self.announced_window_bytes.take() {
            self.first_window_bytes = window_bytes;
            self.exchange(&encode(SETTINGS, ACK, CONNECTION, b"")).await;
        }
    }

    pub(super) async fn open(&mut self, total_bytes: usize, has_content_length: bool) {
        let id = 2 * self.uploads.len() as u32 + 1;
        let mut fields = POST_FIELDS.to_vec();
        if has_content_length {
            let value = total_bytes.to_string();
            fields.extend([CONTENT_LENGTH_NAME, &[value.len() as u8], value.as_bytes()].concat());
        }
        self.exchange(&encode(HEADERS, END_HEADERS, id, &fields)).await;
        let request = self.requests.try_recv().expect("the server accepts the request");
        self.uploads.push(Upload {
            id,
            body: Some(request.body),
            gate: Some(request.gate),
            sent: Vec::new(),
            read_bytes: 0,
            total_bytes,
            credit_bytes: 0,
            is_open: true,
            is_reset: false,
            is_complete: false,
        });
    }

    /// Sends up to 80 frames with `data_bytes` each, as far as the body and the window reach. Of the `flags`, only the
    /// last frame of the body gets END_STREAM.
    pub(super) async fn send(&mut self, index: usize, data_bytes: usize, flags: u8) {
        let (before, after) = if flags & PADDED != 0 { (&[2][..], &[0, 0][..]) } else { (&[][..], &[][..]) };
        let upload = &mut self.uploads[index];
        let mut frames = Vec::new();
        for number in 0..80 {
            let window_bytes = usize::try_from(i64::from(self.first_window_bytes) + upload.credit_bytes).unwrap_or(0);
            let space_bytes = window_bytes.saturating_sub(before.len() + after.len());
            let data = vec![number; data_bytes.min(space_bytes).min(upload.total_bytes - upload.sent.len())];
            if data.is_empty() || !upload.is_open {
                break;
            }
            let payload = [before, &data, after].concat();
            upload.credit_bytes -= i64::from(payload.len() as u32);
            upload.sent.extend_from_slice(&data);
            let flags = if upload.sent.len() == upload.total_bytes { flags } else { flags & !END_STREAM };
            upload.is_open = flags & END_STREAM == 0;
            frames.extend_from_slice(&encode(DATA, flags, upload.id, &payload));
        }
        self.exchange(&frames).await;
    }

    /// Only a reset can end an upload that is not sent in full.
    pub(super) async fn end(&mut self, index: usize, end: UploadEnd) {
        let upload = &mut self.uploads[index];
        let frame = match end {
            UploadEnd::Reset => encode(RST_STREAM, 0, upload.id, &[0; 4]),
            _ if !upload.is_open || upload.sent.len() < upload.total_bytes => return,
            UploadEnd::EndStream => encode(DATA, END_STREAM, upload.id, b""),
            UploadEnd::Trailers => encode(HEADERS, END_HEADERS | END_STREAM, upload.id, b"\0\x01a\x01b"),
        };
        upload.is_open = false;
        self.exchange(&frame).await;
    }

    /// Lets the server read up to `max_frames` of the body.
    pub(super) async fn read(&mut self, index: usize, max_frames: usize) {
        let upload = &mut self.uploads[index];
        upload.read(max_frames).await;
        assert!(!upload.is_complete || !upload.is_open, "stream {} has ended early", upload.id);
        self.exchange(b"").await;
    }

    pub(super) async fn respond(&mut self, index: usize) {
        self.uploads[index].gate = None;
        self.exchange(b"").await;
    }

    pub(super) async fn drop_body(&mut self, index: usize) {
        self.uploads[index].body = None;
        self.exchange(b"").await;
    }

    /// Refuses the stream as the input budget does. The server drops the body when its next read has failed.
    pub(super) async fn refuse(&mut self, index: usize) {
        let upload = &mut self.uploads[index];
        if let Some(streams) = &self.streams
            && let Some(body) = &mut upload.body
        {
            refuse(Arc::downgrade(streams), upload.id).await;
            assert!(matches!(body.frame().await, Some(Err(_))), "stream {} goes on after a refusal", upload.id);
        }
        self.drop_body(index).await;
    }

    /// Closes the connection, and then lets the server read all bodies.
    pub(super) async fn leave(&mut self) {
        self.io.shutdown().await.expect("a stream in memory does not fail");
        self.send_raw(b"").await;
        for upload in &mut self.uploads {
            upload.read(usize::MAX).await;
        }
    }

    /// Sends any bytes, and closes the connection. The server must not panic, and each body must come to an end.
    async fn break_protocol(mut self, input: &[u8]) {
        self.send_raw(input).await;
        drop(self.io);
        let _ = before_idle(self.server).await.expect("the connection ends").expect("the server does not panic");
        let later_bodies = std::iter::from_fn(|| self.requests.try_recv().ok()).map(|request| request.body);
        for body in self.uploads.into_iter().filter_map(|upload| upload.body).chain(later_bodies) {
            assert!(before_idle(body.collect()).await.is_some(), "a body waits for a closed connection");
        }
    }

    /// Sends `frames` and a PING, and handles the server's frames until it is idle.
    async fn exchange(&mut self, frames: &[u8]) {
        let output = self.send_raw(&[frames, &encode(PING, 0, CONNECTION, &[0; 8])].concat()).await;
        let mut rest = &output[..];
        let mut is_answered = false;
        while let Some(head) = FrameHead::parse(rest) {
            let payload;
            (payload, rest) = rest[HEAD_BYTES..].split_at(head.payload_bytes);
            assert_ne!(head.kind, GOAWAY, "the server has ended the connection with {payload:?}");
            if head.kind == RST_STREAM {
                self.uploads.get_mut(head.stream as usize / 2).expect("no stream is refused").handle_reset(payload);
            }
            is_answered |= head.kind == PING;
            if head.kind == WINDOW_UPDATE && head.stream != CONNECTION {
                let increment = u32::from_be_bytes(payload.try_into().expect("an increment has four bytes"));
                self.uploads[head.stream as usize / 2].credit_bytes += i64::from(increment);
            }
        }
        assert!(is_answered, "the connection is held up");
    }

    /// Returns all that the server sends until it is idle.
    pub(super) async fn send_raw(&mut self, input: &[u8]) -> Vec<u8> {
        let (mut reading, mut writing) = tokio::io::split(&mut self.io);
        let mut output = Vec::new();
        before_idle(futures_util::future::join(writing.write_all(input), reading.read_to_end(&mut output))).await;
        output
    }
}

impl Upload {
    /// A server that has responded and dropped the body may ask the client to stop sending (RFC 9113 §8.1).
    fn handle_reset(&mut self, code: &[u8]) {
        assert_eq!(code, [0; 4], "stream {} is reset with an error", self.id);
        assert!(self.is_open, "stream {} is reset after its end", self.id);
        assert!(self.gate.is_none(), "stream {} is reset before its response", self.id);
        self.is_open = false;
        self.is_reset = true;
    }

    async fn read(&mut self, max_frames: usize) {
        let Some(body) = &mut self.body else { return };
        for _ in 0..max_frames {
            let polled = before_idle(body.frame()).await;
            self.is_complete |= matches!(polled, Some(None));
            let Some(Some(Ok(frame))) = polled else {
                assert_eq!(self.read_bytes, self.sent.len(), "stream {} lacks some input", self.id);
                return;
            };
            let data = frame.into_data().unwrap_or_default();
            assert!(self.sent[self.read_bytes..].starts_with(&data), "stream {} has wrong input", self.id);
            self.read_bytes += data.len();
        }
    }
}
