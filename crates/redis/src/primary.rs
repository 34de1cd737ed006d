//! Finds the primary: the one server on which all nodes publish, and which has the log. A message that is published on
//! a replica does not reach the other servers.

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use redis::{ConnectionAddr, RedisError, RedisResult};
use wingbeat_engine::{ConnectError, Fault};

use crate::address::ServerAddress;
use crate::dial::{Hello, ServerMode, connect_error};
use crate::line::{PrimaryConnection, PrimaryConnections};
use crate::search::{OnReplica, ServerSearch, WantedServer, is_replica};
use crate::{sentinel, slots};

/// The servers that a node can ask for the primary.
pub(crate) struct ServerDirectory {
    pub(crate) addresses: Vec<ServerAddress>,
    /// The name of the primary, if the addresses are those of Sentinels.
    pub(crate) sentinel: Option<String>,
    /// The servers of a Redis Cluster, from the list in the latest answer to `CLUSTER SLOTS`.
    pub(crate) learnt: Mutex<Vec<ServerAddress>>,
}

/// The primary, and the connections to it.
pub(crate) struct Primary {
    pub(crate) address: ServerAddress,
    pub(crate) lines: PrimaryConnections,
}

impl ServerDirectory {
    /// Asks one server after the other for the primary that has `key`, and connects to that primary with `open`. If all
    /// fail, the error lists the reason for each server. It is `ConnectError::Refused` if any server has refused the
    /// node.
    pub(crate) async fn primary(
        &self,
        key: &str,
        open: impl AsyncFn(&ServerAddress, ServerSearch) -> RedisResult<PrimaryConnections>,
    ) -> Result<Primary, ConnectError> {
        let mut addresses = self.addresses.clone();
        let learnt = self.learnt.lock().clone();
        addresses.extend(learnt.into_iter().filter(|new| self.addresses.iter().all(|old| old.addr() != new.addr())));
        let open = &open;
        let ask = |address: ServerAddress, on_replica| async move {
            let search = ServerSearch { on_replica, ..ServerSearch::DEFAULT };
            self.ask(&address, search, key, open).await.map_err(|error| (address, error))
        };

        // An address that leads to a replica is tried again only after all others, one of which is usually the primary.
        // These retries run together, because a failover may promote any of their servers.
        let at_first = if addresses.len() == 1 { OnReplica::Retry } else { OnReplica::GiveUp };
        let mut retries = FuturesUnordered::new();
        let mut failures = Vec::new();
        for address in addresses {
            match ask(address, at_first).await {
                Ok(primary) => return Ok(primary),
                Err((address, error)) if at_first == OnReplica::GiveUp && has_reached_replica(&error) => {
                    retries.push(ask(address, OnReplica::Retry));
                }
                Err(failure) => failures.push(failure),
            }
        }
        while let Some(retried) = retries.next().await {
            match retried {
                Ok(primary) => return Ok(primary),
                Err(failure) => failures.push(failure),
            }
        }

        let is_refused = failures.iter().any(|(_, error)| matches!(error, ConnectError::Refused(_)));
        let reasons = Vec::from_iter(failures.iter().map(|(address, error)| format!("{}: {error}", address.addr())));
        let reasons = reasons.join("; ").into();
        Err(if is_refused { ConnectError::Refused(reasons) } else { ConnectError::Unreachable(reasons) })
    }

    async fn ask(
        &self,
        address: &ServerAddress,
        search: ServerSearch,
        key: &str,
        open: &impl AsyncFn(&ServerAddress, ServerSearch) -> RedisResult<PrimaryConnections>,
    ) -> Result<Primary, ConnectError> {
        if let Some(name) = &self.sentinel {
            return open_named(sentinel::primary(address, name).await?, search, key, open).await;
        }
        // A single server is the primary itself. So the node asks on the connections that it would keep: connecting
        // twice would take three more round trips, while the node's lease runs out.
        let first = ServerSearch { wanted: WantedServer::PrimaryOrCluster, ..search };
        let mut lines = open(address, first).await.map_err(connect_error)?;
        match lines.commands.hello.mode {
            ServerMode::Standalone => Ok(Primary { address: address.clone(), lines }),
            ServerMode::Sentinel => {
                let error = "it is a Sentinel: add ?sentinel=NAME to the URL, with the name of the primary";
                Err(ConnectError::Refused(error.into()))
            }
            ServerMode::Cluster => {
                let (primary, all) = slots::owner(&mut lines.commands, address, key).await?;
                *self.learnt.lock() = all;
                drop(lines);
                open_named(primary, search, key, open).await
            }
        }
    }
}

/// The failure of the server that a Sentinel or a Redis Cluster has named as the primary.
#[derive(Debug, thiserror::Error)]
#[error("it names {address} as the primary: {cause}")]
struct NamedServerError {
    address: ConnectionAddr,
    cause: ConnectError,
}

fn has_reached_replica(error: &ConnectError) -> bool {
    let ConnectError::Unreachable(error) = error else { return false };
    match error.downcast_ref() {
        Some(NamedServerError { cause, .. }) => has_reached_replica(cause),
        None => error.downcast_ref().is_some_and(is_replica),
    }
}

/// Connects to the server that a Sentinel or a Redis Cluster has named as the primary. The node verifies that answer,
/// because a server that is cut off from the others names a former primary.
async fn open_named(
    address: ServerAddress,
    search: ServerSearch,
    key: &str,
    open: &impl AsyncFn(&ServerAddress, ServerSearch) -> RedisResult<PrimaryConnections>,
) -> Result<Primary, ConnectError> {
    let explain = |error| {
        let error = NamedServerError { address: address.addr().clone(), cause: connect_error(error) };
        match error.cause {
            ConnectError::Refused(_) => ConnectError::Refused(error.into()),
            ConnectError::Unreachable(_) => ConnectError::Unreachable(error.into()),
        }
    };
    let mut lines = open(&address, search).await.map_err(explain)?;
    check_slot(&mut lines.commands, key).await.map_err(explain)?;
    Ok(Primary { address, lines })
}

/// Checks that the server answers, and is still the primary that has `key`.
pub(crate) async fn check(connection: &mut PrimaryConnection, key: &str) -> Result<(), Fault> {
    check_role(&Hello::ask(connection).await?)?;
    Ok(check_slot(connection, key).await?)
}

/// Checks that the subscriber's server answers, and is still a primary. If the node has connected through a load
/// balancer during a failover, this may be another server than that of the commands.
pub(crate) async fn check_subscriber(connection: &mut PrimaryConnection) -> Result<(), Fault> {
    match Hello::ask(connection).await {
        Ok(hello) => check_role(&hello),
        // A proxy may allow a subscriber only the commands of pub/sub.
        Err(_) => Ok(redis::cmd("PING").exec_async(connection).await?),
    }
}

fn check_role(hello: &Hello) -> Result<(), Fault> {
    if hello.is_replica { Err("the server has become a replica".into()) } else { Ok(()) }
}

/// Checks that a server of a Redis Cluster has `key`.
async fn check_slot(connection: &mut PrimaryConnection, key: &str) -> RedisResult<()> {
    if connection.hello.mode == ServerMode::Cluster
        && let Err(error) = redis::cmd("EXISTS").arg(key).exec_async(connection).await
        && is_elsewhere(&error)
    {
        return Err(error);
    }
    Ok(())
}

/// Whether the error says that the server is no longer the primary. `ASK` and `TRYAGAIN` do not: while a slot moves,
/// all nodes keep using its old server.
pub(crate) fn is_elsewhere(error: &RedisError) -> bool {
    error.code().is_some_and(|code| ["READONLY", "MOVED", "CLUSTERDOWN"].contains(&code))
}
