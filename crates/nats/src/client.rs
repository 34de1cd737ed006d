//! The NATS client of one connection. The client ends with its session, and the next session creates another. The
//! client could reconnect by itself, but it cannot be made to leave a silent server while it still has data to write.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use async_nats::{ConnectOptions, Event, jetstream};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use wingbeat_engine::hooks::silence::{CHECK_INTERVAL, TIMEOUT};
use wingbeat_engine::{ConnectError, Session};

use crate::dial::{NatsServer, ServerDirectory};
use crate::failure::connect_error;
use crate::pings::Pings;
use crate::subjects::Subjects;

/// The size of the NATS client's own queue, in commands. When that queue is full, broadcasts wait in the queue of the
/// engine's `Link`, which also has a limit in bytes.
const CLIENT_CAPACITY: usize = 256;

/// The size of the client's read buffer. It is small, so that the messages that the client reads at once fit into the
/// buffer of a subscription.
const READ_BYTES: u16 = 16 << 10;

/// How long a node waits for the information about its account. If the hub of a leaf node denies the request, NATS
/// sends neither an answer nor an error.
const ACCOUNT_TIMEOUT: Duration = Duration::from_secs(1);

/// All that a client needs to connect to one server.
#[derive(Clone)]
pub(crate) struct ClientSettings {
    pub(crate) server: NatsServer,
    pub(crate) options: ConnectOptions,
    pub(crate) subjects: Subjects,
    /// The JetStream domain.
    pub(crate) domain: Option<String>,
    pub(crate) directory: Arc<ServerDirectory>,
    /// Set when the server announces that it will shut down. The clients that a node opens together share it, because
    /// a load balancer may give them different servers.
    pub(crate) is_announced: watch::Sender<bool>,
}

/// The NATS client of one connection, with its pings and its JetStream context. It does not reconnect. Clones share the
/// connection.
#[derive(Clone, Debug)]
pub(crate) struct NatsClient {
    pub(crate) nats: async_nats::Client,
    pub(crate) jetstream: jetstream::Context,
    pub(crate) pings: Arc<Pings>,
    /// How long it took to connect, which is more than a round trip.
    pub(crate) connect_time: Duration,
    is_announced: watch::Sender<bool>,
    server: NatsServer,
    directory: Arc<ServerDirectory>,
    end: watch::Sender<Option<ClientFailure>>,
    refusals: Arc<RefusedSubscriptions>,
    /// Whether NATS has denied a request for the information about the account.
    is_account_hidden: watch::Sender<bool>,
}

/// The subscriptions of one connection that NATS has refused because of `max_subscriptions`. NATS does not name them.
#[derive(Debug, Default)]
struct RefusedSubscriptions {
    /// Whether a refused subscription is only counted. Until the node subscribes to topics, it needs each of its
    /// subscriptions, so a refusal ends the connection instead.
    are_counted: AtomicBool,
    count: AtomicUsize,
}

/// Why a connection has ended.
#[derive(Clone, Debug)]
enum ClientFailure {
    Lost,
    /// The connection is open, but the node cannot go on with it.
    Unusable(String),
}

impl NatsClient {
    pub(crate) async fn connect(target: ClientSettings) -> Result<Self, ConnectError> {
        let ClientSettings { server, options, subjects, domain, directory, is_announced } = target;
        let end = watch::Sender::new(None);
        let refusals = Arc::<RefusedSubscriptions>::default();
        let is_account_hidden = watch::Sender::new(false);
        let events = ClientEventHandler {
            end: end.clone(),
            is_announced: is_announced.clone(),
            refusals: refusals.clone(),
            is_account_hidden: is_account_hidden.clone(),
            own_subject: format!("\"{subjects}."),
            is_slow: false.into(),
        };
        let reporter = server.clone();
        let learner = directory.clone();
        // The NATS client calls this closure before each attempt to connect. Once the client has been connected, the
        // returned future never completes, which keeps the client from reconnecting by itself.
        let before_attempt = move |pool: Vec<async_nats::Server>, _| {
            let has_connected = pool.iter().any(|server| server.did_connect);
            learner.learn(&reporter, pool);
            async move { if has_connected { std::future::pending().await } else { None } }
        };
        let options = server
            .apply(options)
            .no_echo()
            .reconnect_to_server_callback(before_attempt)
            .connection_timeout(TIMEOUT)
            .request_timeout(Some(TIMEOUT))
            .client_capacity(CLIENT_CAPACITY)
            .read_buffer_capacity(READ_BYTES)
            .custom_inbox_prefix(subjects.inbox_prefix())
            .event_callback(move |event| {
                events.handle(event);
                async {}
            });
        let began_at = Instant::now();
        let nats = options.connect(&server.address).await.map_err(connect_error)?;
        let mut jetstream = match domain {
            Some(domain) => jetstream::with_domain(nats.clone(), domain),
            None => jetstream::new(nats.clone()),
        };
        jetstream.set_timeout(TIMEOUT);
        let pings = Arc::new(Pings::new(&nats).await.map_err(ConnectError::Unreachable)?);
        let connect_time = began_at.elapsed();
        Ok(Self {
            nats,
            jetstream,
            pings,
            connect_time,
            is_announced,
            server,
            directory,
            end,
            refusals,
            is_account_hidden,
        })
    }

    /// Asks JetStream for the limits and the usage of the account. NATS logs each denied request, so after the first
    /// one this connection sends no more.
    pub(crate) async fn account(&self) -> Option<Value> {
        let mut is_hidden = self.is_account_hidden.subscribe();
        let request = timeout(ACCOUNT_TIMEOUT, self.jetstream.request("INFO".to_owned(), &Value::Null));
        let answer: Value = tokio::select! {
            biased;
            _ = is_hidden.wait_for(|is_hidden| *is_hidden) => return None,
            answer = request => answer.ok()?.ok()?,
        };
        answer["error"].is_null().then_some(answer)
    }

    /// Ends `session` when this connection is lost or unusable, or has been silent for `limit`. Until then, it
    /// regularly updates the node's list of the other servers in the NATS cluster.
    pub(crate) async fn watch(self, session: Session, limit: impl Fn() -> Duration) {
        let keep_learning = async {
            loop {
                self.learn().await;
                sleep(CHECK_INTERVAL).await;
            }
        };
        let error = tokio::select! {
            error = self.lost() => error,
            reason = self.pings.silence(limit) => ConnectError::Unreachable(reason.into()),
            never = keep_learning => never,
        };
        session.end(error);
    }

    /// Waits until the server of this client, or of one that was opened with it, announces that it will shut down.
    pub(crate) async fn announced(&self) {
        // This cannot fail, because `self` has a sender.
        let _ = self.is_announced.subscribe().wait_for(|is_announced| *is_announced).await;
    }

    /// Updates the node's list of the other servers in the NATS cluster.
    pub(crate) async fn learn(&self) {
        if let Ok(pool) = self.nats.server_pool().await {
            self.directory.learn(&self.server, pool);
        }
    }

    /// Returns how many subscriptions of this connection NATS has refused. From the first call on, a refusal does not
    /// end the connection.
    pub(crate) fn count_refusals(&self) -> usize {
        self.refusals.are_counted.store(true, Ordering::Relaxed);
        self.refusals.count.load(Ordering::Relaxed)
    }

    /// Waits until the connection is lost or unusable, and returns the reason.
    pub(crate) async fn lost(&self) -> ConnectError {
        match self.end.subscribe().wait_for(Option::is_some).await.as_deref() {
            Ok(Some(ClientFailure::Unusable(reason))) => ConnectError::Refused(reason.as_str().into()),
            _ => ConnectError::Unreachable("the connection was lost".into()),
        }
    }
}

/// Handles the events of the NATS client: logs errors, and reports when the connection is lost or unusable.
struct ClientEventHandler {
    is_announced: watch::Sender<bool>,
    end: watch::Sender<Option<ClientFailure>>,
    refusals: Arc<RefusedSubscriptions>,
    is_account_hidden: watch::Sender<bool>,
    /// The text that shows that an error of NATS names a subject of this cluster: an opening quote and the prefix of
    /// the subjects.
    own_subject: String,
    is_slow: AtomicBool,
}

impl ClientEventHandler {
    fn handle(&self, event: Event) {
        let end = match event {
            Event::Disconnected => ClientFailure::Lost,
            Event::LameDuckMode => {
                self.is_announced.send_replace(true);
                return;
            }
            // A node that may not use the subjects of its cluster cannot exchange broadcasts, so the connection is
            // unusable. A node that only lacks the permissions for JetStream can still exchange them.
            Event::ServerError(error) if error.to_string().contains(&self.own_subject) => {
                ClientFailure::Unusable(error.to_string())
            }
            Event::ServerError(error) if error.to_string().to_lowercase().contains("maximum subscriptions") => {
                if self.refusals.are_counted.load(Ordering::Relaxed) {
                    self.refusals.count.fetch_add(1, Ordering::Relaxed);
                    return;
                }
                ClientFailure::Unusable(format!("{error}; raise max_subscriptions"))
            }
            Event::ServerError(error) if error.to_string().contains(".API.INFO\"") => {
                self.is_account_hidden.send_replace(true);
                return;
            }
            Event::ServerError(error) if error.to_string().contains("Permissions Violation") => {
                return wingbeat_base::warn_throttled!(%error, "NATS does not allow all that histories or rooms need");
            }
            // NATS closes the connection after most errors, and only this event has the cause.
            Event::ServerError(error) => return wingbeat_base::warn_throttled!(%error, "NATS reports an error"),
            Event::SlowConsumer(_) if !self.is_slow.swap(true, Ordering::Relaxed) => {
                return tracing::warn!("broadcasts of other nodes are lost: they come faster than this node reads");
            }
            _ => return,
        };
        self.end.send_modify(|first| {
            first.get_or_insert(end);
        });
    }
}

/// Starts a task of a connection, which ends with `session`. The box lets all these tasks share one compiled copy of
/// tokio's code for tasks.
pub(crate) fn spawn(session: &Session, task: impl Future<Output = ()> + Send + 'static) {
    spawn_boxed(session.clone(), task.boxed());
}

fn spawn_boxed(session: Session, task: BoxFuture<'static, ()>) {
    tokio::spawn(async move {
        tokio::select! {
            () = task => {}
            _ = session.ended() => {}
        }
    });
}
