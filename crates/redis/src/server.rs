//! The connection to Redis: it sends the broadcasts of this node through one connection to the primary, and delivers
//! those of other nodes through another. So broadcasts keep their order in both directions. The exception is routing by
//! topic in a Redis Cluster, where the broadcasts of topics go through `shards.rs`.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use redis::{RedisError, RedisResult};
use tokio::time::{Instant, sleep};
use wingbeat_engine::hooks::silence::CHECK_INTERVAL;
use wingbeat_engine::{ConnectError, Engine, Fault, Packet, Routing, Session, TopicChanges, TopicKey};

use crate::address::ServerAddress;
use crate::dial::{ServerMode, connect_error};
use crate::line::PrimaryConnections;
use crate::log_connections::LogConnections;
use crate::names::BrokerNames;
use crate::owners::ShardMap;
use crate::phoenix::PhoenixBridge;
use crate::primary::{self, Primary, ServerDirectory};
use crate::publisher::Publisher;
use crate::sentinel;
use crate::settings::{ServerWarnings, is_before};

/// The most topics in one command that subscribes or unsubscribes. The limit keeps commands short, because Redis serves
/// no other client during a command.
const BATCH_TOPICS: usize = 2_000;

/// The first version with `SSUBSCRIBE`.
const SHARDED_VERSION: [u32; 2] = [7, 0];

/// The servers of one cluster. At any time one of them is the primary.
pub(crate) struct BrokerEngine {
    pub(crate) directory: ServerDirectory,
    pub(crate) names: BrokerNames,
    pub(crate) node: String,
    pub(crate) routing: Routing,
    pub(crate) phoenix: Option<Arc<PhoenixBridge>>,
    pub(crate) warnings: ServerWarnings,
    pub(crate) has_connected: AtomicBool,
}

/// Prints no credentials.
impl fmt::Debug for BrokerEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Servers").field("names", &self.names).finish_non_exhaustive()
    }
}

impl Engine for BrokerEngine {
    const NAME: &'static str = "Redis";

    type Connection = BrokerConnection;

    async fn connect(&self, session: Session) -> Result<BrokerConnection, ConnectError> {
        let key = self.names.log("state");
        let open = async |address: &ServerAddress, search| {
            PrimaryConnections::open(address, search, &session, self.phoenix.as_ref()).await
        };
        let Primary { address, lines } = self.directory.primary(&key, open).await?;
        let hello = &lines.commands.hello;
        let is_sharded = hello.mode == ServerMode::Cluster && self.routing != Routing::AllNodes;
        if is_sharded && is_before(&hello.version, SHARDED_VERSION) {
            let error = format!("expected Redis 7.0 or later to route by topic in a Cluster, got {}", hello.version);
            return Err(ConnectError::Refused(error.into()));
        }
        // The check of the server's settings, the subscription and the test message run concurrently. That saves round
        // trips, which would delay the renewal of the node's lease.
        let mut commands = lines.commands.clone();
        let probe = async { self.probe().exec_async(&mut lines.commands.clone()).await };
        let ((), subscribed, probed) =
            tokio::join!(self.warnings.check(&mut commands, &hello.version), self.listen(&lines), probe);
        subscribed?;
        probed.map_err(
            |error| if error.is_io_error() { connect_error(error) } else { ConnectError::Refused(error.into()) },
        )?;

        tokio::spawn(watch(lines.clone(), key, session.clone()));
        if let Some(name) = &self.directory.sentinel {
            for sentinel in &self.directory.addresses {
                tokio::spawn(sentinel::watch(sentinel.clone(), name.clone(), address.addr().clone(), session.clone()));
            }
        }
        let shards =
            if is_sharded { Some(ShardMap::start(address.clone(), self.names.clone(), session.clone())) } else { None };
        let is_reconnect = self.has_connected.swap(true, Ordering::Relaxed);
        let reconnected_at = is_reconnect.then(Instant::now);
        let log = Arc::new(LogConnections::new(address, commands));
        let publisher = Publisher::start(lines.commands.clone(), session.clone());
        Ok(BrokerConnection { lines, publisher, log, reconnected_at, shards, session })
    }

    async fn send(&self, connection: &BrokerConnection, packets: &[Packet]) -> Result<(), Fault> {
        Ok(self.publish(connection, packets.iter().map(|packet| (None, packet))).await?)
    }

    async fn confirm(&self, connection: &BrokerConnection) -> Result<(), Fault> {
        Ok(connection.publisher.confirm(self.probe()).await?)
    }

    async fn send_foreign(&self, connection: &BrokerConnection, packets: &[Bytes]) -> Result<(), Fault> {
        let Some(phoenix) = &self.phoenix else { return Ok(()) };
        let mut commands = redis::Pipeline::with_capacity(packets.len());
        for packet in packets {
            commands.cmd("PUBLISH").arg(phoenix.channel()).arg(&packet[..]).ignore();
        }
        Ok(connection.publisher.send(commands, packets.iter().map(Bytes::len).sum()).await?)
    }

    fn sends_while_confirming(&self) -> bool {
        true
    }

    fn routing(&self) -> Routing {
        self.routing
    }

    async fn send_by_topic(
        &self,
        connection: &BrokerConnection,
        packets: &[(Option<TopicKey>, Packet)],
    ) -> Result<(), Fault> {
        let packets = packets.iter().map(|(key, packet)| (*key, packet));
        let Some(shards) = &connection.shards else { return Ok(self.publish(connection, packets).await?) };
        let of_topics = packets.clone().filter_map(|(key, packet)| Some((key?, &packet.payload[..])));
        let others = packets.filter(|(key, _)| key.is_none());
        tokio::try_join!(shards.publish(of_topics), self.publish(connection, others))?;
        Ok(())
    }

    fn is_topic_down(&self, connection: &BrokerConnection, key: TopicKey) -> bool {
        connection.shards.as_ref().is_some_and(|shards| shards.is_down(key))
    }

    async fn subscribe(&self, connection: &BrokerConnection, changes: &TopicChanges) -> Result<(), ConnectError> {
        let subscriber = &connection.lines.subscriber;
        let channels = |keys: &[TopicKey]| Vec::from_iter(keys.iter().map(|key| self.names.topic(*key)));
        for keys in changes.removed.chunks(BATCH_TOPICS) {
            let removed = match &connection.shards {
                Some(shards) => shards.unsubscribe(keys).await,
                None => subscriber.unsubscribe(&channels(keys)).await,
            };
            removed.map_err(connect_error)?;
        }
        for keys in changes.added.chunks(BATCH_TOPICS) {
            let added = match &connection.shards {
                Some(shards) => shards.subscribe(keys).await,
                None => subscriber.subscribe(&channels(keys)).await,
            };
            added.map_err(connect_error)?;
        }
        Ok(())
    }
}

impl BrokerEngine {
    /// Subscribes to the messages for this node and for all nodes, and to those of Phoenix.
    async fn listen(&self, lines: &PrimaryConnections) -> Result<(), ConnectError> {
        // One connection for all channels keeps the order in which their messages were sent.
        let mut channels = vec![self.names.all_nodes(), self.names.node(&self.node)];
        if let Some(phoenix) = &self.phoenix {
            phoenix.check_name(&mut lines.commands.clone()).await;
            channels.push(phoenix.channel().into());
        }
        lines.subscriber.subscribe(&channels).await.map_err(|error| match connect_error(error) {
            ConnectError::Refused(error) => ConnectError::Refused(format!("{error}: {}", channels.join(", ")).into()),
            error => error,
        })?;
        if let Some(phoenix) = &self.phoenix {
            phoenix.handle_subscribed();
        }
        Ok(())
    }

    /// The command that publishes an empty message on a channel without subscribers. The answer shows that the node may
    /// publish, and that Redis has handled the earlier commands on the connection.
    fn probe(&self) -> redis::Pipeline {
        let mut commands = redis::Pipeline::with_capacity(1);
        commands.cmd("PUBLISH").arg(self.names.probe_channel()).arg("").ignore();
        commands
    }

    /// Publishes packets on the primary.
    async fn publish(
        &self,
        connection: &BrokerConnection,
        packets: impl Iterator<Item = (Option<TopicKey>, &Packet)>,
    ) -> RedisResult<()> {
        let all_nodes = self.names.all_nodes();
        let mut commands = redis::Pipeline::with_capacity(packets.size_hint().0);
        let mut bytes = 0;
        for (key, Packet { node, payload }) in packets {
            bytes += payload.len();
            let command = commands.cmd("PUBLISH");
            match (key, node) {
                (Some(key), _) => command.arg(self.names.topic(key)),
                (None, Some(node)) => command.arg(self.names.node(node)),
                (None, None) => command.arg(&all_nodes),
            };
            command.arg(&payload[..]).ignore();
        }
        if commands.is_empty() { Ok(()) } else { connection.publisher.send(commands, bytes).await }
    }
}

/// The connection to the primary.
#[derive(Clone, Debug)]
pub(crate) struct BrokerConnection {
    pub(crate) lines: PrimaryConnections,
    publisher: Publisher,
    pub(crate) log: Arc<LogConnections>,
    /// When this connection was opened, if it replaces an earlier one. `None` for the node's first connection.
    pub(crate) reconnected_at: Option<Instant>,
    /// The shards that carry the broadcasts of topics. `Some` only with routing by topic in a Redis Cluster.
    shards: Option<Arc<ShardMap>>,
    session: Session,
}

impl BrokerConnection {
    /// Handles the error of a command. If it shows that another server is the primary, the connection ends.
    pub(crate) fn handle_error(&self, error: RedisError) -> Fault {
        if primary::is_elsewhere(&error) {
            self.session.end(&error);
        }
        error.into()
    }
}

/// Checks the primary regularly, and ends the session when a check or a connection fails. The checks are needed because
/// a connection can be lost without an error, and because a primary that becomes a replica keeps its connections and
/// accepts `PUBLISH`.
async fn watch(lines: PrimaryConnections, key: String, session: Session) {
    let PrimaryConnections { mut commands, mut subscriber, .. } = lines.clone();
    let check = async {
        loop {
            sleep(CHECK_INTERVAL).await;
            let checked =
                tokio::try_join!(primary::check(&mut commands, &key), primary::check_subscriber(&mut subscriber));
            if let Err(error) = checked {
                return error.to_string();
            }
        }
    };
    session.end(tokio::select! {
        biased;
        reason = lines.failed() => reason,
        reason = check => reason,
    });
}
