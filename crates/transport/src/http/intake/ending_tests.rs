//! The ways in which a stream can end. hyper without the intake is the judge: both get the same steps, and must read
//! the same bodies whole and reset the same streams.

use http_body_util::BodyExt as _;

use super::READ_BYTES;
use super::frame::{CONNECTION, END_STREAM, PADDED, go_away};
use super::simulation::{SimulatedClient, UploadEnd};
use crate::http::config::Http2Config;

/// A body of this size fits only into a grown window. The server reads its start, so that the window grows.
const LARGE_BYTES: usize = 1_000_000;

const ENDS: [End; 4] = [
    End::OnLastData(END_STREAM),
    End::OnLastData(END_STREAM | PADDED),
    End::OwnFrame(UploadEnd::EndStream),
    End::OwnFrame(UploadEnd::Trailers),
];

#[derive(Clone, Copy, Debug)]
enum End {
    /// The flags of the frame with the last data.
    OnLastData(u8),
    OwnFrame(UploadEnd),
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// The client sends the rest of the body, and ends the stream.
    Finish,
    Respond,
    Read,
    Drop,
    Refuse,
    Reset,
    GoAway,
    /// The client closes the connection, and the server then reads the body.
    Leave,
}

#[derive(Clone, Copy, Debug)]
struct Case {
    body_bytes: usize,
    has_content_length: bool,
    end: End,
}

#[derive(Debug, PartialEq, Eq)]
struct Outcome {
    is_complete: bool,
    is_reset: bool,
}

fn cases() -> Vec<Case> {
    let mut cases = Vec::new();
    for body_bytes in [100, 50_000, LARGE_BYTES] {
        for has_content_length in [false, true] {
            cases.extend(ENDS.map(|end| Case { body_bytes, has_content_length, end }));
        }
    }
    cases
}

/// The server allows one stream, so it refuses the next request if it still counts an earlier one.
async fn connect(has_intake: bool) -> SimulatedClient {
    let mut config = Http2Config::default().with_max_concurrent_streams(1);
    if !has_intake {
        config = config.with_stream_window_bytes(1 << 20);
    }
    let mut client =
        SimulatedClient::connect_to(config, READ_BYTES, config.connection_window_bytes(), has_intake).await;
    client.acknowledge_settings().await;
    client
}

impl Case {
    /// Opens the next upload, sends its start, and returns its index.
    async fn begin(self, client: &mut SimulatedClient) -> usize {
        let index = client.uploads.len();
        client.open(self.body_bytes, self.has_content_length).await;
        if self.body_bytes == LARGE_BYTES {
            client.send(index, 2000, 0).await;
            client.read(index, usize::MAX).await;
        }
        client.send(index, self.body_bytes / 200, 0).await;
        index
    }

    async fn finish(self, client: &mut SimulatedClient, index: usize) {
        match self.end {
            End::OnLastData(flags) => client.send(index, 16_000, flags).await,
            End::OwnFrame(end) => {
                client.send(index, 16_000, 0).await;
                client.end(index, end).await;
            }
        }
        assert!(!client.uploads[index].is_open, "the window has no space for the body");
    }

    async fn run(self, steps: &[Step], has_intake: bool) -> Outcome {
        let mut client = connect(has_intake).await;
        self.begin(&mut client).await;
        for step in steps {
            match step {
                Step::Finish => self.finish(&mut client, 0).await,
                Step::Respond => client.respond(0).await,
                Step::Read => client.read(0, usize::MAX).await,
                Step::Drop => client.drop_body(0).await,
                Step::Refuse => client.refuse(0).await,
                Step::Reset => client.end(0, UploadEnd::Reset).await,
                Step::GoAway => _ = client.send_raw(&go_away(CONNECTION, h2::Reason::NO_ERROR)).await,
                Step::Leave => client.leave().await,
            }
        }
        Outcome { is_complete: client.uploads[0].is_complete, is_reset: client.uploads[0].is_reset }
    }
}

async fn assert_as_on_hyper(orders: &[&[Step]], expected: Outcome) {
    for steps in orders {
        for case in cases() {
            eprintln!("{case:?}, {steps:?}");
            assert_eq!(case.run(steps, false).await, expected, "without the intake");
            assert_eq!(case.run(steps, true).await, expected, "with the intake");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_body_that_has_arrived_is_read_whole_whatever_the_client_does_next() {
    use Step::{Finish, GoAway, Leave, Read, Reset, Respond};
    let orders: &[&[Step]] = &[
        &[Finish, Read, Respond],
        &[Finish, Respond, Read],
        &[Finish, Respond, Leave],
        &[Respond, Finish, Leave],
        &[Finish, Respond, GoAway, Leave],
        &[Finish, Reset, Read],
        &[Finish, Respond, Reset, Leave],
    ];
    assert_as_on_hyper(orders, Outcome { is_complete: true, is_reset: false }).await;
}

#[tokio::test(start_paused = true)]
async fn a_stream_that_the_client_has_ended_is_not_reset_although_nobody_reads_its_body() {
    use Step::{Drop, Finish, Refuse, Respond};
    let orders: &[&[Step]] = &[
        &[Drop, Finish, Respond],
        &[Finish, Drop, Respond],
        &[Finish, Respond, Drop],
        &[Respond, Finish, Drop],
        &[Refuse, Finish, Respond],
        &[Finish, Refuse, Respond],
    ];
    assert_as_on_hyper(orders, Outcome { is_complete: false, is_reset: false }).await;
}

#[tokio::test(start_paused = true)]
async fn a_client_that_still_sends_after_the_response_is_told_to_stop() {
    use Step::{Drop, Respond};
    assert_as_on_hyper(&[&[Drop, Respond], &[Respond, Drop]], Outcome { is_complete: false, is_reset: true }).await;
}

#[tokio::test(start_paused = true)]
async fn a_body_that_the_client_has_cut_off_fails() {
    use Step::{Leave, Respond};
    assert_as_on_hyper(&[&[Leave], &[Respond, Leave]], Outcome { is_complete: false, is_reset: false }).await;
}

#[tokio::test(start_paused = true)]
async fn bodies_that_wait_after_their_responses_do_not_count_as_open_streams() {
    for has_intake in [false, true] {
        let mut client = connect(has_intake).await;
        for case in cases() {
            let index = case.begin(&mut client).await;
            case.finish(&mut client, index).await;
            client.respond(index).await;
        }
        client.leave().await;
        assert!(client.uploads.iter().all(|upload| upload.is_complete));
    }
}

#[tokio::test(start_paused = true)]
async fn waiting_bodies_may_fill_a_connection_window_that_has_grown_beyond_that_of_h2() {
    for end in ENDS.into_iter().chain([End::OwnFrame(UploadEnd::Reset)]) {
        // The first upload adds 3 MiB to the client's window.
        let config = Http2Config::default().with_max_concurrent_streams(4);
        let mut client = SimulatedClient::connect_to(config, READ_BYTES, 1536 << 10, true).await;
        client.acknowledge_settings().await;
        for body_bytes in [LARGE_BYTES].into_iter().chain([200_000; 12]) {
            let case = Case { body_bytes, has_content_length: true, end };
            let index = case.begin(&mut client).await;
            case.finish(&mut client, index).await;
            client.respond(index).await;
        }
        let mut body = client.uploads[12].body.take().unwrap();
        let mut data = Vec::new();
        let last = loop {
            match body.frame().await {
                Some(Ok(frame)) if frame.is_data() => data.extend(frame.into_data().unwrap()),
                last => break last,
            }
        };
        assert_eq!(data, client.uploads[12].sent);
        match end {
            End::OwnFrame(UploadEnd::Trailers) => assert!(last.unwrap().unwrap().is_trailers()),
            End::OwnFrame(UploadEnd::Reset) => assert!(last.unwrap().is_err()),
            _ => assert!(last.is_none()),
        }
        client.leave().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_body_may_be_dropped_at_any_moment_while_h2_catches_up() {
    for yields in 0..8 {
        for end in [UploadEnd::EndStream, UploadEnd::Trailers] {
            let mut client = connect(true).await;
            let case = Case { body_bytes: LARGE_BYTES, has_content_length: true, end: End::OwnFrame(end) };
            case.begin(&mut client).await;
            client.send(0, 16_000, 0).await;
            let body = client.uploads[0].body.take();
            tokio::spawn(async move {
                for _ in 0..yields {
                    tokio::task::yield_now().await;
                }
                drop(body);
            });
            case.finish(&mut client, 0).await;
            client.respond(0).await;
            client.open(0, false).await;
        }
    }
}
