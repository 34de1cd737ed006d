//! The connection to Redis: it sends the broadcasts of this node through one connection to the primary, and delivers
//! those of other nodes through another. So both keep their order.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use redis::aio::MultiplexedConnection;
use redis::{ConnectionInfo, PushInfo, PushKind, RedisError, Value};
use tokio::time::sleep;
use wingbeat_engine::{ConnectError, Engine, Fault, Packet, Session};

use crate::dial::{connect_error, dial};
use crate::names::Names;
use crate::primary::{self, Directory};
use crate::sentinel;
use crate::settings::Warnings;

/// The time between two checks that the server still answers, and is still the primary.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The servers of one cluster. At any time one of them is the primary.
pub(crate) struct Servers {
    pub(crate) directory: Directory,
    pub(crate) names: Names,
    pub(crate) node: String,
    pub(crate) warnings: Warnings,
}

/// Prints no credentials.
impl fmt::Debug for Servers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Servers").field("names", &self.names).finish_non_exhaustive()
    }
}

impl Engine for Servers {
    const NAME: &'static str = "Redis";

    type Connection = Connection;

    async fn connect(&self, session: Session) -> Result<Connection, ConnectError> {
        let key = self.names.log("state");
        let address = self.directory.primary(&key).await?;
        let open = async || {
            let session = session.clone();
            dial(&address, move |push| handle_push(&session, push)).await.map_err(connect_error)
        };
        let mut commands = open().await?;
        let hello = primary::check(&mut commands, &key).await.map_err(ConnectError::Unreachable)?;
        self.warnings.check(&mut commands, &hello.version).await;
        // Not the connection that publishes: Valkey 9.1 garbles its answers when it gets a large message of its own.
        let mut subscriber = open().await?;
        // One connection for both channels keeps the order in which their messages were sent.
        let channels = [self.names.all_nodes(), self.names.node(&self.node)];
        subscriber.subscribe(&channels[..]).await.map_err(connect_error)?;
        tokio::spawn(watch(commands.clone(), subscriber, key, session.clone()));
        if let Some(name) = &self.directory.sentinel {
            for sentinel in &self.directory.addresses {
                tokio::spawn(sentinel::watch(sentinel.clone(), name.clone(), address.addr().clone(), session.clone()));
            }
        }
        let connection = Connection { commands, address, session, reader: Arc::default() };
        self.confirm(&connection).await.map_err(ConnectError::Refused)?;
        Ok(connection)
    }

    async fn send(&self, connection: &Connection, packets: &[Packet]) -> Result<(), Fault> {
        let all_nodes = self.names.all_nodes();
        let mut commands = redis::Pipeline::with_capacity(packets.len());
        for Packet { node, payload } in packets {
            let command = commands.cmd("PUBLISH");
            match node {
                Some(node) => command.arg(self.names.node(node)),
                None => command.arg(&all_nodes),
            };
            command.arg(&payload[..]).ignore();
        }
        Ok(commands.exec_async(&mut connection.commands.clone()).await?)
    }

    async fn confirm(&self, connection: &Connection) -> Result<(), Fault> {
        let mut command = redis::cmd("PUBLISH");
        command.arg(self.names.probe_channel()).arg("");
        Ok(command.exec_async(&mut connection.commands.clone()).await?)
    }
}

/// The connection to the primary.
#[derive(Clone, Debug)]
pub(crate) struct Connection {
    pub(crate) commands: MultiplexedConnection,
    address: ConnectionInfo,
    session: Session,
    /// A further connection, for commands that block. It is `None` while such a command runs.
    reader: Arc<Mutex<Option<MultiplexedConnection>>>,
}

impl Connection {
    /// Handles the error of a command. If it shows that another server is the primary, the connection ends.
    pub(crate) fn handle_error(&self, error: RedisError) -> Fault {
        if primary::is_elsewhere(&error) {
            self.session.end(&error);
        }
        error.into()
    }

    /// Returns a connection for a command that blocks.
    pub(crate) async fn take_reader(&self) -> Result<MultiplexedConnection, Fault> {
        let reader = self.reader.lock().unwrap_or_else(PoisonError::into_inner).take();
        match reader {
            Some(reader) => Ok(reader),
            None => Ok(dial(&self.address, drop).await?),
        }
    }

    /// Stores the connection for the next command that blocks.
    pub(crate) fn keep_reader(&self, reader: MultiplexedConnection) {
        *self.reader.lock().unwrap_or_else(PoisonError::into_inner) = Some(reader);
    }
}

fn handle_push(session: &Session, push: PushInfo) {
    match (push.kind, &push.data[..]) {
        (PushKind::Message, [_, Value::BulkString(payload)]) => session.deliver(payload),
        (PushKind::Disconnection, _) => session.end("the connection was lost"),
        _ => {}
    }
}

/// Checks the server again and again. A connection can be lost without an error, and a primary that becomes a replica
/// keeps its connections and accepts `PUBLISH`.
async fn watch(
    mut commands: MultiplexedConnection,
    mut subscriber: MultiplexedConnection,
    key: String,
    session: Session,
) {
    loop {
        sleep(CHECK_INTERVAL).await;
        if let Err(error) = primary::check(&mut commands, &key).await {
            return session.end(error);
        }
        if let Err(error) = redis::cmd("PING").exec_async(&mut subscriber).await {
            return session.end(error);
        }
    }
}
