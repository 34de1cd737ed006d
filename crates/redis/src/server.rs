//! The connection to Redis: it sends the broadcasts of this node, and delivers those of other nodes in order, through
//! one connection to the primary.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, Client, ConnectionAddr, ConnectionInfo, PushInfo, PushKind, RedisError, Value};
use tokio::time::sleep;
use wingbeat_engine::{ConnectError, Engine, Fault, Packet, Session};

use crate::names::Names;

/// The timeout for connecting to each server, and for each response.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The time between two pings, which detect a lost connection.
const PING_INTERVAL: Duration = Duration::from_secs(10);

/// The servers of one cluster. At any time one of them is the primary.
#[derive(Debug)]
pub(crate) struct Servers {
    pub(crate) addresses: Vec<ConnectionInfo>,
    pub(crate) names: Names,
    pub(crate) node: String,
}

impl Engine for Servers {
    const NAME: &'static str = "Redis";

    type Connection = Connection;

    async fn connect(&self, session: Session) -> Result<Connection, ConnectError> {
        let (mut connection, address) = self.connect_to_primary(&session).await?;
        // One connection for both channels keeps the order in which their messages were sent.
        let channels = [self.names.all_nodes(), self.names.node(&self.node)];
        connection.subscribe(&channels[..]).await.map_err(connect_error)?;
        tokio::spawn(ping(connection.clone(), session));
        let connection = Connection { commands: connection, address, reader: Arc::default() };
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

impl Servers {
    /// Connects to the server that is the primary. A message that is published on a replica does not reach the other
    /// servers.
    async fn connect_to_primary(
        &self,
        session: &Session,
    ) -> Result<(MultiplexedConnection, ConnectionInfo), ConnectError> {
        let mut last_error = ConnectError::Refused("expected the URL of a server".into());
        for address in &self.addresses {
            match connect(address, Some(session)).await {
                Ok((connection, Role::Primary)) => return Ok((connection, address.clone())),
                Ok((_, Role::Replica)) => {
                    let error = format!("expected a primary, {} is a replica", address.addr());
                    last_error = ConnectError::Unreachable(error.into());
                }
                Err(error) => last_error = error,
            }
        }
        Err(last_error)
    }
}

/// The connection to the primary.
#[derive(Clone, Debug)]
pub(crate) struct Connection {
    pub(crate) commands: MultiplexedConnection,
    address: ConnectionInfo,
    /// A second connection, for commands that block. It is `None` while such a command runs.
    reader: Arc<Mutex<Option<MultiplexedConnection>>>,
}

impl Connection {
    /// Returns a connection for a command that blocks.
    pub(crate) async fn take_reader(&self) -> Result<MultiplexedConnection, Fault> {
        let reader = self.reader.lock().unwrap_or_else(PoisonError::into_inner).take();
        match reader {
            Some(reader) => Ok(reader),
            None => Ok(connect(&self.address, None).await?.0),
        }
    }

    /// Stores the connection for the next command that blocks.
    pub(crate) fn keep_reader(&self, reader: MultiplexedConnection) {
        *self.reader.lock().unwrap_or_else(PoisonError::into_inner) = Some(reader);
    }
}

enum Role {
    Primary,
    Replica,
}

/// Connects to one server. Its published messages go to `session`.
async fn connect(
    address: &ConnectionInfo,
    session: Option<&Session>,
) -> Result<(MultiplexedConnection, Role), ConnectError> {
    let mut config =
        AsyncConnectionConfig::new().set_connection_timeout(Some(TIMEOUT)).set_response_timeout(Some(TIMEOUT));
    if let Some(session) = session.cloned() {
        config = config.set_push_sender(move |push| {
            handle_push(&session, push);
            Ok::<_, ()>(())
        });
    }
    if let ConnectionAddr::TcpTls { .. } = address.addr() {
        wingbeat_engine::prepare_tls();
    }
    let client = Client::open(address.clone()).map_err(connect_error)?;
    let mut connection = client.get_multiplexed_async_connection_with_config(&config).await.map_err(connect_error)?;
    let hello: HashMap<String, Value> =
        redis::cmd("HELLO").query_async(&mut connection).await.map_err(connect_error)?;
    let is_replica =
        hello.get("role").is_some_and(|role| !matches!(role, Value::BulkString(role) if role == b"master"));
    Ok((connection, if is_replica { Role::Replica } else { Role::Primary }))
}

fn handle_push(session: &Session, push: PushInfo) {
    match (push.kind, &push.data[..]) {
        (PushKind::Message, [_, Value::BulkString(payload)]) => session.deliver(payload),
        (PushKind::Disconnection, _) => session.end("the connection was lost"),
        _ => {}
    }
}

/// Sends pings, because a connection can be lost without an error.
async fn ping(mut connection: MultiplexedConnection, session: Session) {
    loop {
        sleep(PING_INTERVAL).await;
        if let Err(error) = redis::cmd("PING").exec_async(&mut connection).await {
            return session.end(error);
        }
    }
}

fn connect_error(error: RedisError) -> ConnectError {
    let is_refusal = error.kind() == redis::ErrorKind::AuthenticationFailed
        || error.kind() == redis::ErrorKind::InvalidClientConfig
        || error.kind() == redis::ErrorKind::RESP3NotSupported
        || error.code().is_some_and(|code| ["NOAUTH", "NOPERM", "WRONGPASS"].contains(&code));
    if is_refusal { ConnectError::Refused(error.into()) } else { ConnectError::Unreachable(error.into()) }
}
