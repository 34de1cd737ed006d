//! Loads whose clients want to get work done. Each client does one job after another. If a job fails, the client
//! connects again and repeats it.

use std::io;
use std::rc::Rc;
use std::time::Duration;

use serde_json::json;
use tokio::task::spawn_local;
use tokio::time::sleep;

use super::messages::{self, TOPIC};
use super::polling::PollingClient;
use super::tally::{Failures, RateWindow};
use super::websocket::WebSocketClient;
use super::{CALLBACK_TIME, SMALL_BYTES, random_share};
use crate::load::phoenix::{join_frame, push_frame};
use crate::load::target::Target;

const BYTES_PER_SECOND: usize = 1_000_000;
/// The sizes of the uploads and downloads, which each client takes in turn.
const JOB_BYTES: [usize; 5] = [1_000_000, 2_500_000, 1_500_000, 3_000_000, 2_000_000];
/// How many pushes a client sends to a slow callback at once.
const PUSHES: usize = 500;
/// With [`TOPIC`], these are as many joins as a client may have. Their topics are long, so that the server's memory is
/// full before the file descriptors run out.
const JOINS: usize = 99;
const TOPIC_BYTES: usize = 1000;
/// How long a client keeps its joins. The clients of each load begin one after another within this time, too.
const STAY: Duration = Duration::from_secs(5);

/// The job of each client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Work {
    /// Pushes a large message in one frame.
    Uploads,
    /// Pushes a large message in fragments, as Chromium does.
    FragmentedUploads,
    /// Pushes a large message that inflates to about twice its size.
    CompressedUploads,
    /// Posts a large message, and polls for the reply.
    LongPollUploads,
    /// Asks for a large reply.
    LargeReplies,
    /// Sends many small pushes at once to a slow callback.
    SlowCallbacks,
    /// Asks for many small messages, which the channel sends at once.
    SmallMessages,
    /// Connects, joins many topics, stays for a while, and disconnects.
    Joins,
}

struct Job {
    request: Vec<u8>,
    answers: usize,
    /// The work that is done when the last answer has arrived, in [`Work::unit`].
    amount: f64,
}

/// The state that the clients of one load share.
pub(super) struct Workload {
    work: Work,
    jobs: [Job; JOB_BYTES.len()],
    target: Target,
    failures: Rc<Failures>,
}

enum WorkingClient {
    WebSocket(WebSocketClient),
    Polling(PollingClient),
}

impl Work {
    /// All loads, with their names. The joins must come last, because they begin last when all run together.
    pub const ALL: [(&str, Self); 8] = [
        ("uploads in one frame", Self::Uploads),
        ("uploads in fragments", Self::FragmentedUploads),
        ("compressed uploads", Self::CompressedUploads),
        ("uploads by long poll", Self::LongPollUploads),
        ("large replies", Self::LargeReplies),
        ("small pushes to slow callbacks", Self::SlowCallbacks),
        ("small messages to slow readers", Self::SmallMessages),
        ("connects with joins", Self::Joins),
    ];

    /// The number of clients whose jobs just fit into the memory that a server with 256 MiB has for them.
    pub fn fitting_clients(self) -> usize {
        match self {
            // Large messages get 48 MiB. A job in progress has 2.25 MB on average, because larger ones take longer.
            Self::Uploads | Self::FragmentedUploads | Self::CompressedUploads => 20,
            // A POST counts twice, because the session gets a copy of its body.
            Self::LongPollUploads => 10,
            // Output gets 64 MiB, and on average half of a job is unread. Some space stays free, because the clients do
            // not spread evenly over the workers.
            Self::LargeReplies | Self::SmallMessages => 40,
            // The server slows clients down when their waiting pushes take 32 MiB.
            Self::SlowCallbacks => 30,
            // The server refuses new clients when connections and joins keep 112 MiB. It counts 205 KB for each client.
            Self::Joins => 530,
        }
    }

    /// The unit of the work. Large messages count by their bytes on the link, so preferring small ones gains nothing.
    pub fn unit(self) -> &'static str {
        match self {
            Self::SlowCallbacks | Self::SmallMessages => "messages",
            Self::Joins => "joins",
            _ => "MB",
        }
    }

    /// The work per second of a client that never has to wait for the server.
    pub fn ideal_rate(self) -> f64 {
        match self {
            Self::SlowCallbacks => 1.0 / CALLBACK_TIME.as_secs_f64(),
            Self::SmallMessages => (BYTES_PER_SECOND / SMALL_BYTES) as f64,
            Self::Joins => JOINS as f64 / STAY.as_secs_f64(),
            _ => BYTES_PER_SECOND as f64 / 1e6,
        }
    }

    fn job(self, bytes: usize) -> Job {
        let upload = |request: Vec<u8>| Job { amount: request.len() as f64 / 1e6, request, answers: 1 };
        match self {
            Self::Uploads => upload(messages::frame("store", bytes)),
            Self::FragmentedUploads => upload(messages::fragments("store", bytes)),
            Self::CompressedUploads => upload(messages::compressed("store", bytes * 7 / 4, 2)),
            Self::LongPollUploads => upload(messages::text("store", bytes)),
            Self::LargeReplies => {
                let request = push_frame(TOPIC, "load", &json!({ "bytes": bytes }));
                Job { request, answers: 1, amount: bytes as f64 / 1e6 }
            }
            Self::SlowCallbacks => {
                Job { request: messages::frame("save", SMALL_BYTES).repeat(PUSHES), answers: PUSHES, amount: 0.0 }
            }
            Self::SmallMessages => {
                let count = bytes / SMALL_BYTES;
                let request = push_frame(TOPIC, "list", &json!({ "count": count }));
                Job { request, answers: count + 1, amount: count as f64 }
            }
            Self::Joins => {
                let request = (0..JOINS).flat_map(|number| join_frame(&format!("{number:x<TOPIC_BYTES$}"))).collect();
                Job { request, answers: JOINS, amount: JOINS as f64 }
            }
        }
    }
}

impl Workload {
    pub(super) fn new(work: Work, target: Target, failures: &Rc<Failures>) -> Rc<Self> {
        Rc::new(Self { work, jobs: JOB_BYTES.map(|bytes| work.job(bytes)), target, failures: failures.clone() })
    }

    /// Starts `factor` times the clients that fit. They run until the runtime ends.
    pub(super) fn start(self: &Rc<Self>, factor: usize, done: &Rc<RateWindow>) {
        for index in 0..factor * self.work.fitting_clients() {
            spawn_local(self.clone().run_client(index, done.clone()));
        }
    }

    async fn run_client(self: Rc<Self>, index: usize, done: Rc<RateWindow>) {
        sleep(STAY.mul_f64(random_share(index))).await;
        let mut client = None;
        for job in self.jobs.iter().cycle().skip(index) {
            client = self.failures.retry(async || self.attempt(job, client.take(), &done).await).await;
            done.count(job.amount);
        }
    }

    /// Returns the client if it stays connected for its next job.
    async fn attempt(
        &self,
        job: &Job,
        client: Option<WorkingClient>,
        done: &RateWindow,
    ) -> io::Result<Option<WorkingClient>> {
        let mut client = match client {
            Some(client) => client,
            None => self.connect().await?,
        };
        match (&mut client, self.work) {
            (WorkingClient::Polling(client), _) => client.ask(&job.request).await?,
            (WorkingClient::WebSocket(client), Work::SlowCallbacks) => {
                // Each push counts by itself, because a client would not repeat one that has got its reply.
                client.ask(&job.request, job.answers, || done.count(1.0)).await?;
                client.ask(&messages::heartbeat(), 1, || {}).await?;
            }
            (WorkingClient::WebSocket(client), Work::Joins) => {
                client.ask(&job.request, job.answers, || {}).await?;
                sleep(STAY).await;
                client.ask(&messages::heartbeat(), 1, || {}).await?;
                return Ok(None);
            }
            (WorkingClient::WebSocket(client), _) => client.ask(&job.request, job.answers, || {}).await?,
        }
        Ok(Some(client))
    }

    async fn connect(&self) -> io::Result<WorkingClient> {
        if self.work == Work::LongPollUploads {
            return PollingClient::join(self.target, BYTES_PER_SECOND, TOPIC).await.map(WorkingClient::Polling);
        }
        let is_deflating = self.work == Work::CompressedUploads;
        WebSocketClient::join(self.target, BYTES_PER_SECOND, is_deflating).await.map(WorkingClient::WebSocket)
    }
}
