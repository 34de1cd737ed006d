//! The intake's parsers with seeded input, and the whole intake between an `h2` client and hyper.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use fastrand::Rng;
use http_body_util::{BodyExt as _, Full};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::frame::{
    CONNECTION, DATA, END_HEADERS, END_STREAM, FrameHead, HEAD_BYTES, HEADERS, PADDED, encode, window_update,
};
use super::simulation::{SimulatedClient, UploadEnd, simulate_http2_input};
use super::*;
use crate::budget::{InputBudgets, ServerMemory};
use crate::http::config::{Http2Config, PREFACE};

fn random_bytes(rng: &mut Rng, max_bytes: usize) -> Vec<u8> {
    let mut bytes = vec![0; rng.usize(1..=max_bytes)];
    rng.fill(&mut bytes);
    bytes
}

/// A sorter whose client has opened stream 1. Every request is accepted.
struct Sorting {
    sorter: FrameSorter,
    transit: Transit,
    streams: SharedStreams,
    readers: Vec<StreamReader>,
}

impl Sorting {
    fn new() -> Self {
        let streams = StreamTable::shared(Http2Config::default().intake_limits());
        let mut sorting =
            Self { sorter: FrameSorter::default(), transit: Transit::default(), streams, readers: Vec::new() };
        sorting.receive(&[PREFACE, &encode(HEADERS, END_HEADERS, 1, b"")].concat()).unwrap();
        sorting
    }

    /// Returns the frames that `h2` gets.
    fn receive(&mut self, input: &[u8]) -> Result<Vec<Bytes>, Reason> {
        self.transit.unsorted.extend_from_slice(input);
        let mut frames = Vec::new();
        loop {
            let next = self.sorter.sort(&mut self.transit, &mut self.streams.lock())?;
            match next {
                NextStep::Deliver => frames.extend(self.transit.for_h2.drain(..)),
                NextStep::Accept => self.readers.extend(StreamAcceptor(self.streams.clone()).accept()),
                NextStep::ReadSocket | NextStep::ReadAhead(_) => return Ok(frames),
            }
        }
    }
}

#[test]
fn h2_gets_one_frame_of_a_paused_stream_and_the_rest_as_one_when_the_reader_waits() {
    let mut sorting = Sorting::new();
    let small = encode(DATA, 0, 1, b"x");
    let passed: usize = (0..1000).map(|_| sorting.receive(&small).unwrap().len()).sum();
    assert_eq!(passed, 1);
    sorting.readers[0].note_taken(1);
    sorting.readers[0].note_waiting();
    assert_eq!(sorting.receive(b"").unwrap(), [encode(DATA, 0, 1, &[b'x'; 999])]);
}

#[test]
fn h2_gets_the_tiny_frames_of_an_ended_stream_as_full_ones() {
    let mut sorting = Sorting::new();
    sorting.receive(&encode(DATA, 0, 1, b"x")).unwrap();
    let input = [encode(DATA, 0, 1, b"x").repeat(20_000), encode(DATA, END_STREAM, 1, b"")].concat();
    let expected = [encode(DATA, 0, 1, &[b'x'; 16_384]), encode(DATA, END_STREAM, 1, &[b'x'; 3616])];
    assert_eq!(sorting.receive(&input).unwrap(), expected);
}

#[test]
fn the_client_gets_back_the_window_of_padding_and_of_dropped_input() {
    let mut sorting = Sorting::new();
    assert_eq!(sorting.receive(&encode(DATA, PADDED, 1, b"\x02hi\0\0")).unwrap(), [encode(DATA, 0, 1, b"hi")]);
    assert_eq!(sorting.streams.lock().take_updates(), [window_update(CONNECTION, 3), window_update(1, 3)].concat());
    sorting.receive(&encode(DATA, 0, 1, b"unread")).unwrap();
    sorting.readers.clear();
    assert_eq!(sorting.streams.lock().take_updates(), window_update(CONNECTION, 6));
}

#[test]
fn frames_that_break_the_protocol_end_the_connection() {
    for (input, reason) in [
        (encode(DATA, PADDED, 1, b"\x03hi"), Reason::PROTOCOL_ERROR),
        (encode(DATA, PADDED | END_STREAM, 1, b""), Reason::PROTOCOL_ERROR),
        ([encode(HEADERS, 0, 3, b""), encode(DATA, 0, 1, b"x")].concat(), Reason::PROTOCOL_ERROR),
        (
            [encode(DATA, 0, 1, &[0; 1024]).repeat(64), encode(DATA, END_STREAM, 1, b"")].concat(),
            Reason::FLOW_CONTROL_ERROR,
        ),
        (encode(DATA, 0, 1, &vec![0; 16_385]), Reason::FRAME_SIZE_ERROR),
        (encode(DATA, 0, 1, &[0; 1024]).repeat(257), Reason::FLOW_CONTROL_ERROR),
    ] {
        assert_eq!(Sorting::new().receive(&input), Err(reason));
    }
}

#[test]
fn h2_gets_only_whole_frames_whatever_the_client_sends() {
    for seed in 0..500 {
        let mut rng = Rng::with_seed(seed);
        let frame =
            |_| encode(rng.u8(..14).saturating_sub(4), rng.u8(..10), rng.u32(..4), &random_bytes(&mut rng, 300));
        let input: Vec<_> = (0..20).flat_map(frame).collect();
        let mut sorting = Sorting::new();
        for frame in input.chunks(rng.usize(1..400)).map_while(|piece| sorting.receive(piece).ok()).flatten() {
            assert_eq!(HEAD_BYTES + FrameHead::parse(&frame).unwrap().payload_bytes, frame.len(), "seed {seed}");
        }
    }
}

#[test]
fn window_updates_are_found_however_the_output_is_split() {
    let decoy = encode(DATA, 0, 1, &window_update(9, 9));
    let output = [window_update(1, 70_000), decoy, encode(DATA, END_STREAM, 1, b""), window_update(3, 1)].concat();
    for size in 1..=output.len() {
        let mut scanner = UpdateScanner::default();
        let mut found = Vec::new();
        for piece in output.chunks(size) {
            scanner.scan(piece, |stream, bytes| found.push((stream, bytes)));
        }
        assert_eq!(found, [(1, 70_000), (3, 1)]);
    }
}

#[tokio::test]
async fn h2_gets_the_last_input_of_a_client_that_has_left_although_writes_fail() {
    let input = [PREFACE, &encode(DATA, 0, 1, &[0; 1000]).repeat(200)].concat();
    let (mut near, far) = tokio::io::duplex(input.len());
    near.write_all(&input).await.unwrap();
    drop(near);
    let mut intake = Intake::new(far, Http2Config::default().intake_limits());
    let mut received = Vec::new();
    while intake.read_buf(&mut received).await.unwrap() > 0 {
        intake.write_all(&window_update(1, 1)).await.unwrap();
    }
    assert_eq!(received.len(), input.len());
}

/// Responds with the body of each request, which it reads with random pauses.
async fn serve_mirror(io: tokio::io::DuplexStream, config: Http2Config, seed: u64) {
    let budget = InputBudgets::new(&ServerMemory::default()).clients;
    let io = Intake::new(io, config.intake_limits());
    let acceptor = io.acceptor();
    let service = service_fn(move |request: http::Request<hyper::body::Incoming>| {
        let reader = acceptor.accept().unwrap();
        drop(reader.count_in(budget.clone()));
        let mut body = TrackedBody::new(request.into_body(), reader);
        async move {
            let mut rng = Rng::with_seed(seed);
            let mut whole = Vec::new();
            while let Some(frame) = body.frame().await {
                whole.extend_from_slice(&frame.unwrap().into_data().unwrap_or_default());
                if rng.u8(..40) == 0 {
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
            }
            Ok::<_, Infallible>(http::Response::new(Full::new(Bytes::from(whole))))
        }
    });
    let mut builder = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
    builder.initial_stream_window_size(config.stream_window_bytes());
    builder.initial_connection_window_size(config.connection_window_bytes());
    let _ = builder.serve_connection(TokioIo::new(io), service).await;
}

/// Returns whether a random body comes back unchanged.
async fn upload(client: h2::client::SendRequest<Bytes>, mut rng: Rng) -> Result<bool, h2::Error> {
    let body = random_bytes(&mut rng, 1_500_000);
    let request = http::Request::post("http://h/").header("content-length", body.len()).body(()).unwrap();
    let (response, mut output) = client.ready().await?.send_request(request, false)?;
    for piece in body.chunks(rng.usize(500..30_000)) {
        output.send_data(Bytes::copy_from_slice(piece), false)?;
    }
    if rng.bool() {
        output.send_trailers(http::HeaderMap::new())?;
    } else {
        output.send_data(Bytes::new(), true)?;
    }
    let mut input = response.await?.into_body();
    let mut mirrored = Vec::new();
    while let Some(data) = input.data().await.transpose()? {
        input.flow_control().release_capacity(data.len())?;
        mirrored.extend_from_slice(&data);
    }
    Ok(mirrored == body)
}

#[tokio::test(start_paused = true)]
async fn concurrent_uploads_arrive_whole_with_any_pauses_windows_and_trailers() {
    for seed in 0..10 {
        let mut rng = Rng::with_seed(seed);
        let config = Http2Config::default();
        let config = if seed % 4 == 0 { config.with_stream_window_bytes(rng.u32(5_000..100_000)) } else { config };
        let (near, far) = tokio::io::duplex((1 << rng.u8(10..20)) + 1);
        tokio::spawn(serve_mirror(far, config, seed));
        let (client, connection) = h2::client::handshake(near).await.unwrap();
        tokio::spawn(connection);
        let uploads = futures_util::future::try_join_all((0..3).map(|_| upload(client.clone(), rng.fork())));
        let results = tokio::time::timeout(Duration::from_secs(3600), uploads).await;
        assert!(matches!(&results, Ok(Ok(are_equal)) if *are_equal == [true; 3]), "seed {seed}: {results:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_body_that_was_sent_before_a_small_window_was_known_arrives() {
    for early_frames in [0, 1, usize::MAX] {
        let mut client =
            SimulatedClient::connect(Http2Config::default().with_stream_window_bytes(8192), READ_BYTES).await;
        client.open(60_000, true).await;
        client.send(0, 16_000, 0).await;
        client.end(0, UploadEnd::EndStream).await;
        client.read(0, early_frames).await;
        client.acknowledge_settings().await;
        client.read(0, usize::MAX).await;
        assert!(client.uploads[0].is_complete);
    }
}

/// The client has sent all of a body of 1 MB. The server has read the first 256 KiB, so the window has grown.
async fn paused_upload(has_content_length: bool) -> SimulatedClient {
    let mut client = SimulatedClient::connect(Http2Config::default(), READ_BYTES).await;
    client.acknowledge_settings().await;
    client.open(1_000_000, has_content_length).await;
    client.send(0, 16_000, 0).await;
    client.read(0, usize::MAX).await;
    client.send(0, 16_000, 0).await;
    assert_eq!(client.uploads[0].sent.len(), 1_000_000);
    client
}

#[tokio::test(start_paused = true)]
async fn trailers_behind_a_paused_body_do_not_hold_up_the_connection() {
    for has_content_length in [false, true] {
        let mut client = paused_upload(has_content_length).await;
        client.end(0, UploadEnd::Trailers).await;
        let hint = http_body::Body::size_hint(client.uploads[0].body.as_ref().unwrap());
        assert_eq!(hint.exact(), has_content_length.then_some(1_000_000 - (256 << 10)));
        client.read(0, usize::MAX).await;
        assert!(client.uploads[0].is_complete);
    }
}

#[tokio::test(start_paused = true)]
async fn a_paused_body_keeps_its_data_after_a_reset_and_after_the_end_of_the_connection() {
    let mut reset = paused_upload(true).await;
    reset.end(0, UploadEnd::EndStream).await;
    reset.end(0, UploadEnd::Reset).await;
    reset.read(0, usize::MAX).await;
    assert_eq!(reset.uploads[0].read_bytes, 1_000_000);

    let mut closed = paused_upload(false).await;
    closed.leave().await;
    assert_eq!(closed.uploads[0].read_bytes, 1_000_000);
}

#[tokio::test(start_paused = true)]
async fn the_end_of_a_body_that_the_handler_has_dropped_does_not_reset_the_stream() {
    for end in [UploadEnd::EndStream, UploadEnd::Trailers] {
        let mut client = paused_upload(true).await;
        client.uploads[0].body = None;
        client.end(0, end).await;
    }
}

#[tokio::test(start_paused = true)]
async fn any_order_of_frames_and_reads_loses_no_input_and_holds_up_nothing() {
    for seed in 0..300 {
        eprintln!("seed {seed}");
        let mut rng = Rng::with_seed(seed);
        let mut script: Vec<_> = (0..2 + 3 * rng.usize(..50)).map(|_| rng.u8(..u8::MAX)).collect();
        if seed % 3 == 0 {
            script.extend([u8::MAX; 3]);
            for _ in 0..5 {
                let kind = rng.u8(..16).saturating_sub(6);
                script.extend(encode(kind, rng.u8(..10), 2 * rng.u32(..2) + 1, &random_bytes(&mut rng, 5)));
            }
        }
        simulate_http2_input(&script).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_upload_goes_on_after_settings_have_shrunk_its_window() {
    let mut client = SimulatedClient::connect(Http2Config::default().with_stream_window_bytes(8192), READ_BYTES).await;
    client.open(20_000, true).await;
    tokio::spawn(client.uploads[0].body.take().unwrap().collect());
    client.send(0, 200, 0).await;
    client.acknowledge_settings().await;
    client.send(0, 200, 0).await;
    assert_eq!(client.uploads[0].sent.len(), 20_000);
}

#[test]
fn h2_gets_no_late_data_of_a_request_that_was_answered_early() {
    let mut sorting = Sorting::new();
    sorting.readers.clear();
    assert!(sorting.receive(&encode(DATA, END_STREAM, 1, b"late")).unwrap().is_empty());
    assert_eq!(sorting.streams.lock().take_updates(), window_update(CONNECTION, 4));
}
