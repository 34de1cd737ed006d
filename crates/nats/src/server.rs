//! The connection to NATS: it sends the broadcasts of this node, and delivers those of other nodes in order. They
//! arrive through one wildcard subscription and, with routing by topic, one subscription for each topic. `connect`
//! checks the limits and permissions of the server.

use std::convert::Infallible;
use std::fmt;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_nats::{Message, Subject, Subscriber, jetstream};
use futures_util::StreamExt as _;
use parking_lot::Mutex;
use tokio::sync::watch;
use wingbeat_engine::hooks::silence::TIMEOUT;
use wingbeat_engine::{ConnectError, Engine, Fault, Packet, Routing, Session, TopicChanges, TopicKey};

use crate::OVERHEAD_BYTES;
use crate::client::{ClientSettings, NatsClient, spawn};
use crate::dial::{NatsServer, ServerDirectory};
use crate::feed::OrderedSubscription;
use crate::leases::LeaseClient;
use crate::login::LoginFiles;
use crate::moving::MovableConnection;
use crate::probe::Probe;
use crate::reader::JetStreamReader;
use crate::subjects::Subjects;
use crate::topics::TopicSubscriptions;
use crate::urls::Urls;

/// A node does not lower its limit for envelopes below this size.
const MIN_ENVELOPE_BYTES: usize = 4 << 10;

/// The servers of one cluster, and how to log in.
pub(crate) struct BrokerEngine {
    pub(crate) urls: Urls,
    pub(crate) directory: Arc<ServerDirectory>,
    pub(crate) files: LoginFiles,
    pub(crate) subjects: Subjects,
    pub(crate) node: String,
    pub(crate) max_envelope_bytes: usize,
    /// The largest envelope that fits the `max_payload` of the last connection.
    pub(crate) allowed_envelope_bytes: AtomicUsize,
    pub(crate) routing: Routing,
}

/// Prints no credentials.
impl fmt::Debug for BrokerEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Servers").field("addresses", &self.urls.addresses).finish_non_exhaustive()
    }
}

/// The connection to one of the servers.
#[derive(Clone, Debug)]
pub(crate) struct BrokerConnection {
    pub(crate) client: NatsClient,
    /// A fork of the link's session. The tasks of this connection end with it.
    pub(crate) session: Session,
    pub(crate) probe: Arc<Probe>,
    pub(crate) topics: TopicSubscriptions,
    pub(crate) jetstream: jetstream::Context,
    pub(crate) leases: Arc<LeaseClient>,
    /// The reader of the shared log, stored between two reads. `None` before the first read, and while a read uses it.
    pub(crate) reader: Arc<Mutex<Option<JetStreamReader>>>,
}

impl BrokerEngine {
    /// Connects to one of the servers, and subscribes to the messages for this node and for all nodes.
    pub(crate) async fn open(&self, session: Session) -> Result<BrokerConnection, ConnectError> {
        let options = self.files.apply(&self.urls).map_err(ConnectError::Refused)?;
        let is_announced = watch::Sender::new(false);
        let target = |server: &NatsServer, purpose: &str| ClientSettings {
            server: server.clone(),
            options: options.clone().name(format!("wingbeat {}{purpose}", self.node)),
            subjects: self.subjects.clone(),
            domain: self.urls.domain.clone(),
            directory: self.directory.clone(),
            is_announced: is_announced.clone(),
        };
        let connect = async |server: NatsServer| {
            spawn(&session, server.clone().warn_of_slow_lookup());
            let for_leases = async {
                if session.has_leases() { NatsClient::connect(target(&server, " leases")).await.ok() } else { None }
            };
            match tokio::join!(NatsClient::connect(target(&server, "")), for_leases) {
                // With `max_connections`, NATS may have accepted only the connection for the leases. That connection
                // then carries the broadcasts, too.
                (Err(_), Some(only)) => Ok((only, None)),
                (client, for_leases) => Ok((client?, for_leases)),
            }
        };
        let (server, (client, for_leases)) = self.directory.find(connect).await?;
        spawn(&session, client.clone().watch(session.clone(), || TIMEOUT));
        let probe = Arc::new(Probe::new(&client, target(&server, " responder")));
        spawn(&session, probe.clone().measure_delays());
        let jetstream = client.jetstream.clone();
        let leases = Arc::new(LeaseClient::new(target(&server, " leases"), client.clone(), session.clone()));
        if session.has_leases() {
            let leases = leases.clone();
            spawn(&session, async move { drop(leases.records(for_leases).await) });
        }
        self.listen(&client.nats, session.clone()).await.map_err(ConnectError::Unreachable)?;
        let connection = BrokerConnection {
            client,
            session: session.clone(),
            probe,
            topics: TopicSubscriptions::new(&session),
            jetstream,
            leases,
            reader: Arc::default(),
        };
        let confirm = async {
            let confirmed = connection.probe.round_trip().await;
            // Yielding lets the client's task handle the errors that NATS has reported. A second round trip, as in
            // `wait_for_errors`, would delay the renewal of the lease.
            tokio::task::yield_now().await;
            confirmed
        };
        tokio::select! {
            biased;
            // This branch comes first, because NATS reports a refused subscription before it answers the probe.
            error = connection.client.lost() => Err(error),
            confirmed = confirm => {
                confirmed.map_err(ConnectError::Unreachable)?;
                self.adopt_max_payload(connection.client.nats.max_payload())?;
                Ok(connection.clone())
            }
        }
    }
}

impl Engine for BrokerEngine {
    const NAME: &'static str = "NATS";

    type Connection = MovableConnection;

    async fn connect(&self, session: Session) -> Result<MovableConnection, ConnectError> {
        let first = self.open(session.fork()).await?;
        Ok(MovableConnection::new(session, first))
    }

    async fn maintain(&self, connection: &MovableConnection) -> Infallible {
        connection.follow_announcements(self).await
    }

    fn max_packet_bytes(&self, connection: &MovableConnection) -> usize {
        connection.current().client.nats.max_payload()
    }

    async fn send(&self, connection: &MovableConnection, packets: &[Packet]) -> Result<(), Fault> {
        self.publish(connection, packets.iter().map(|packet| (None, packet))).await
    }

    async fn confirm(&self, connection: &MovableConnection) -> Result<(), Fault> {
        connection.current().probe.round_trip().await
    }

    fn sends_while_confirming(&self) -> bool {
        true
    }

    fn routing(&self) -> Routing {
        self.routing
    }

    async fn send_by_topic(
        &self,
        connection: &MovableConnection,
        packets: &[(Option<TopicKey>, Packet)],
    ) -> Result<(), Fault> {
        self.publish(connection, packets.iter().map(|(key, packet)| (*key, packet))).await
    }

    async fn subscribe(&self, connection: &MovableConnection, changes: &TopicChanges) -> Result<(), ConnectError> {
        let (connection, _guard) = connection.for_subscribing().await;
        let refused = tokio::select! {
            biased;
            error = connection.client.lost() => return Err(error),
            refused = self.change_topics(&connection, changes) => refused.map_err(ConnectError::Unreachable)?,
        };
        connection.session.handle_refused(refused);
        Ok(())
    }
}

impl BrokerEngine {
    /// Fits the limit for envelopes to NATS. Call this after a round trip, because NATS names the limit of an account
    /// only after the login.
    fn adopt_max_payload(&self, max_payload: usize) -> Result<(), ConnectError> {
        let least = self.max_envelope_bytes.min(MIN_ENVELOPE_BYTES) + OVERHEAD_BYTES;
        if max_payload < least {
            let error = format!("expected a max_payload of {least} bytes or more, the server has {max_payload}");
            return Err(ConnectError::Refused(error.into()));
        }
        let allowed = max_payload - OVERHEAD_BYTES;
        let allowed_before = self.allowed_envelope_bytes.swap(allowed, Ordering::Relaxed);
        if allowed != allowed_before && allowed < self.max_envelope_bytes {
            tracing::info!("NATS has a max_payload of {max_payload} bytes, so a broadcast can have up to {allowed}");
        }
        Ok(())
    }

    /// Waits until the client has handled the errors that NATS reports for the commands so far.
    async fn wait_for_errors(&self, connection: &BrokerConnection) -> Result<(), Fault> {
        connection.probe.round_trip().await?;
        // The client handles reported errors in the background. When the second answer arrives, it has handled all
        // errors from before the first.
        connection.probe.round_trip().await
    }

    /// Unsubscribes from the removed topics, and subscribes to as many new topics as `max_subscriptions` allows.
    /// Returns the remaining new topics.
    ///
    /// NATS does not say which subscription it refuses. So after a refusal the node unsubscribes from the whole batch,
    /// and tries a smaller batch.
    pub(crate) async fn change_topics<'a>(
        &self,
        connection: &BrokerConnection,
        changes: &'a TopicChanges,
    ) -> Result<&'a [TopicKey], Fault> {
        let BrokerConnection { client, topics, .. } = connection;
        topics.remove(&changes.removed).await?;
        if changes.added.is_empty() {
            return connection.probe.round_trip().await.map(|()| &[][..]);
        }
        let mut rest = &changes.added[..];
        let mut size = if client.count_refusals() == 0 { rest.len() } else { 1 };
        while size > 0 {
            let (batch, later) = rest.split_at(size);
            let refusals = client.count_refusals();
            topics.add(&client.nats, &self.subjects, batch).await?;
            self.wait_for_errors(connection).await?;
            if client.count_refusals() == refusals {
                rest = later;
                size = later.len().min(2 * size);
            } else {
                topics.remove(batch).await?;
                size /= 2;
            }
        }
        Ok(rest)
    }

    /// Subscribes to the messages for this node and for all nodes, until the session ends.
    async fn listen(&self, client: &async_nats::Client, session: Session) -> Result<(), Fault> {
        let subscriber = client.subscribe(self.subjects.wildcard()).await?;
        let all_nodes = self.subjects.all_nodes();
        let this_node = self.subjects.node(&self.node);
        let receiver = session.clone();
        let handle = move |message: Message| {
            if *message.subject == *all_nodes || *message.subject == *this_node {
                receiver.deliver(&message.payload);
            }
        };
        if self.routing == Routing::AllNodes {
            // Without `unconstrained`, tokio interrupts this task during a burst, and the buffer of the subscription
            // overflows.
            tokio::spawn(tokio::task::unconstrained(deliver(subscriber, handle, session)));
            return Ok(());
        }
        // Through an `OrderedSubscription`, the messages of this subscription stay in order with those of the
        // subscriptions to topics.
        let feed = OrderedSubscription::new(subscriber, Arc::new(handle));
        spawn(&session, async move {
            let _feed = feed;
            std::future::pending::<()>().await;
        });
        // This test message makes a missing permission for the subjects of topics show now, and not at the first
        // broadcast.
        Ok(client.publish(self.subjects.members_probe(), Default::default()).await?)
    }

    async fn publish(
        &self,
        connection: &MovableConnection,
        packets: impl Iterator<Item = (Option<TopicKey>, &Packet)>,
    ) -> Result<(), Fault> {
        let (connection, _guard) = connection.for_sending().await;
        let NatsClient { nats, pings, .. } = &connection.client;
        let all_nodes = Subject::from(self.subjects.all_nodes());
        for (key, Packet { node, payload }) in packets {
            let subject = match (key, node) {
                (Some(key), _) => self.subjects.members(key).into(),
                (None, Some(node)) => self.subjects.node(node).into(),
                (None, None) => all_nodes.clone(),
            };
            connection.session.handle_sent(payload);
            nats.publish(subject, payload.clone()).await?;
            pings.handle_published(payload.len()).await;
        }
        Ok(nats.flush().await?)
    }
}

/// Handles the messages of a subscription until the session ends.
async fn deliver(mut subscriber: Subscriber, handle: impl Fn(Message), session: Session) {
    let mut ended = pin!(session.ended());
    // `biased` handles the messages that have arrived before it checks for the end of the session, so that a lost
    // connection loses none of them.
    loop {
        let message = tokio::select! {
            biased;
            message = subscriber.next() => message,
            _ = &mut ended => None,
        };
        let Some(message) = message else { break };
        handle(message);
    }
    session.end("the subscription ended");
}
