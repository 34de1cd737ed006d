//! Makes a round trip to the server. The answer shows that the server has read all earlier commands of the connection.
//!
//! The NATS client does not report the answers to its pings. So the node sends a request to a subject without
//! subscribers, which NATS answers with "no responders". But any subscriber of a wide subject, such as `>`, suppresses
//! that answer, and a connection does not receive its own messages. If the answer is overdue, the node therefore opens
//! another connection, the *responder*, and sends its requests there.
//!
//! The connection for leases cannot be the responder: the requests would count as its input, and hide its silence.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_nats::{Client, RequestErrorKind, Subject};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use parking_lot::Mutex;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout};
use wingbeat_base::warn_throttled;
use wingbeat_channels::hooks::note_broker_delay;
use wingbeat_engine::Fault;
use wingbeat_engine::hooks::silence::CHECK_INTERVAL;

use crate::client::{ClientSettings, NatsClient};

/// An answer is overdue if it takes this much longer than it took to connect.
const OVERDUE_AFTER: Duration = Duration::from_millis(250);

/// Once NATS has answered on a connection, a late answer more likely waits behind broadcasts. So it is overdue only
/// after this time, which leaves a responder the rest of the request's timeout.
const OVERDUE_WHEN_BUSY: Duration = Duration::from_secs(2);

/// Nothing waits for a measurement of the delay. So it opens a responder only after this many timeouts in a row.
const MAX_FAILED_MEASUREMENTS: usize = 3;

/// How much longer than it took to connect the node waits before it repeats a request to a new responder.
const REPEAT_AFTER: Duration = Duration::from_millis(50);

/// The round trips of one connection.
pub(crate) struct Probe {
    nats: Client,
    connect_time: Duration,
    /// Whether a request has had an answer without a responder.
    has_answered: AtomicBool,
    /// Where the responder connects first.
    target: ClientSettings,
    /// The responder that overdue requests share. It closes when they get their answers after all.
    trial: tokio::sync::Mutex<Weak<Responder>>,
    /// A responder that has answered before NATS answered an earlier request. That proves that NATS will not.
    needed: Mutex<Option<Arc<Responder>>>,
}

/// A connection that answers each request to `subject`. Dropping it closes the connection.
struct Responder {
    subject: Subject,
    task: AbortHandle,
}

/// Prints no credentials.
impl fmt::Debug for Probe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Probe").finish_non_exhaustive()
    }
}

impl Probe {
    pub(crate) fn new(client: &NatsClient, target: ClientSettings) -> Self {
        Self {
            nats: client.nats.clone(),
            connect_time: client.connect_time,
            has_answered: false.into(),
            target,
            trial: tokio::sync::Mutex::default(),
            needed: Mutex::default(),
        }
    }

    /// Waits until the server has read all earlier commands, and the client has received all earlier answers.
    pub(crate) async fn round_trip(&self) -> Result<(), Fault> {
        self.measure("", true).await.map(drop)
    }

    /// Measures the delay of NATS for the metrics. NATS answers no broadcast, so this needs round trips of its own.
    pub(crate) async fn measure_delays(self: Arc<Self>) {
        let mut failures = 0;
        loop {
            sleep(CHECK_INTERVAL).await;
            let measured = self.measure("delay", failures >= MAX_FAILED_MEASUREMENTS).await;
            failures = if measured.is_ok() { 0 } else { failures + 1 };
            if let Ok(Some(delay)) = measured {
                note_broker_delay(delay);
            }
        }
    }

    /// Makes a round trip with this payload, and returns the delay of the server. That is `None` if the time includes
    /// opening a responder.
    async fn measure(&self, payload: &'static str, may_open_responder: bool) -> Result<Option<Duration>, Fault> {
        let responder = self.needed.lock().clone().filter(|responder| responder.is_open());
        let sent_at = Instant::now();
        if let Some(responder) = responder {
            self.request(responder.subject.clone(), payload).await?;
            // The request and its answer each travel to the server and back.
            return Ok(Some(sent_at.elapsed() / 2));
        }
        tokio::select! {
            biased;
            answer = self.request(self.target.subjects.flush_probe().into(), payload) => {
                answer?;
                self.has_answered.store(true, Ordering::Relaxed);
                Ok(Some(sent_at.elapsed()))
            }
            responder = self.ask_responder(payload), if may_open_responder => {
                *self.needed.lock() = Some(responder);
                Ok(None)
            }
        }
    }

    /// Any answer will do: that of NATS, of the responder, or of a stream that has stored the request.
    async fn request(&self, subject: Subject, payload: &'static str) -> Result<(), Fault> {
        match self.nats.request(subject, payload.into()).await {
            Err(error) if error.kind() != RequestErrorKind::NoResponders => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Waits until an answer is overdue, and then until a responder has answered.
    async fn ask_responder(&self, payload: &'static str) -> Arc<Responder> {
        let mut patience = self.connect_time + OVERDUE_AFTER;
        if self.has_answered.load(Ordering::Relaxed) {
            patience = patience.max(OVERDUE_WHEN_BUSY);
        }
        let responder = loop {
            sleep(patience).await;
            match self.trial_responder().await {
                Ok(responder) => break responder,
                Err(error) => warn_throttled!(
                    %error,
                    "NATS has not answered a check, and takes no further connection; a node needs one if something \
                     subscribes to a wide subject such as `>`"
                ),
            }
        };
        // A request is lost if it reaches the server before the responder's subscription does.
        let mut requests = FuturesUnordered::new();
        loop {
            requests.push(self.nats.request(responder.subject.clone(), payload.into()));
            let answered = async {
                while let Some(answer) = requests.next().await {
                    if answer.is_ok() {
                        return;
                    }
                }
                std::future::pending::<()>().await;
            };
            if timeout(self.connect_time + REPEAT_AFTER, answered).await.is_ok() {
                return responder;
            }
        }
    }

    async fn trial_responder(&self) -> Result<Arc<Responder>, Fault> {
        let mut trial = self.trial.lock().await;
        if let Some(responder) = trial.upgrade().filter(|responder| responder.is_open()) {
            return Ok(responder);
        }
        let responder = Arc::new(Responder::open(self.target.clone()).await?);
        *trial = Arc::downgrade(&responder);
        Ok(responder)
    }
}

impl Responder {
    async fn open(target: ClientSettings) -> Result<Self, Fault> {
        let connect = |server| NatsClient::connect(ClientSettings { server, ..target.clone() }).boxed();
        // A server that is full or in lame duck mode takes no connection, but passes requests on to the other servers.
        let client = match connect(target.server.clone()).await {
            Ok(client) => client,
            Err(_) => target.directory.find(connect).await?.1,
        };
        let subject = Subject::from(client.nats.new_inbox());
        let mut requests = client.nats.subscribe(subject.clone()).await?;
        let task = tokio::spawn(async move {
            let answer = async {
                while let Some(request) = requests.next().await {
                    if let Some(reply) = request.reply {
                        // This fails only if the client has ended, which `lost` reports.
                        let _ = client.nats.publish(reply, Default::default()).await;
                    }
                }
            };
            tokio::select! {
                () = answer => {}
                _ = client.lost() => {}
            }
        });
        Ok(Self { subject, task: task.abort_handle() })
    }

    fn is_open(&self) -> bool {
        !self.task.is_finished()
    }
}

impl Drop for Responder {
    fn drop(&mut self) {
        self.task.abort();
    }
}
