//! Finds the primary: the one server on which all nodes publish, and which has the log. A message that is published on
//! a replica does not reach the other servers.

use parking_lot::Mutex;
use redis::{RedisError, RedisResult};
use wingbeat_engine::{ConnectError, Fault};

use crate::address::ServerAddress;
use crate::dial::{Hello, ServerMode, connect_error};
use crate::line::{PrimaryConnection, PrimaryConnections};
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
    pub(crate) hello: Hello,
}

impl ServerDirectory {
    /// Asks one server after the other for the primary that has `key`, and connects to that primary with `open`. If all
    /// fail, the error lists the reason for each server. It is `ConnectError::Refused` if any server has refused the
    /// node.
    pub(crate) async fn primary(
        &self,
        key: &str,
        open: impl AsyncFn(&ServerAddress) -> RedisResult<PrimaryConnections>,
    ) -> Result<Primary, ConnectError> {
        let mut addresses = self.addresses.clone();
        let learnt = self.learnt.lock().clone();
        addresses.extend(learnt.into_iter().filter(|new| self.addresses.iter().all(|old| old.addr() != new.addr())));
        let mut reasons = Vec::new();
        let mut is_refused = false;
        for address in &addresses {
            match self.ask(address, key, &open).await {
                Ok(primary) => return Ok(primary),
                Err(error) => {
                    is_refused |= matches!(error, ConnectError::Refused(_));
                    reasons.push(format!("{}: {error}", address.addr()));
                }
            }
        }
        let reasons = reasons.join("; ").into();
        Err(if is_refused { ConnectError::Refused(reasons) } else { ConnectError::Unreachable(reasons) })
    }

    async fn ask(
        &self,
        address: &ServerAddress,
        key: &str,
        open: &impl AsyncFn(&ServerAddress) -> RedisResult<PrimaryConnections>,
    ) -> Result<Primary, ConnectError> {
        if let Some(name) = &self.sentinel {
            return open_named(sentinel::primary(address, name).await?, key, open).await;
        }
        // A single server is the primary itself. So the node asks on the connections that it would keep: connecting
        // twice would take three more round trips, while the node's lease runs out.
        let mut lines = open(address).await.map_err(connect_error)?;
        let hello = Hello::ask(&mut lines.commands).await.map_err(connect_error)?;
        match hello.mode {
            ServerMode::Standalone if hello.is_replica => {
                Err(ConnectError::Unreachable("expected a primary, it is a replica".into()))
            }
            ServerMode::Standalone => Ok(Primary { address: address.clone(), lines, hello }),
            ServerMode::Sentinel => {
                let error = "it is a Sentinel: add ?sentinel=NAME to the URL, with the name of the primary";
                Err(ConnectError::Refused(error.into()))
            }
            ServerMode::Cluster => {
                let (primary, all) = slots::owner(&mut lines.commands, address, key).await?;
                *self.learnt.lock() = all;
                drop(lines);
                open_named(primary, key, open).await
            }
        }
    }
}

/// Connects to the server that a Sentinel or a Redis Cluster has named as the primary.
async fn open_named(
    address: ServerAddress,
    key: &str,
    open: &impl AsyncFn(&ServerAddress) -> RedisResult<PrimaryConnections>,
) -> Result<Primary, ConnectError> {
    let mut lines = open(&address).await.map_err(connect_error)?;
    // The node verifies the answer, because a server that is cut off from the others names a former primary. After the
    // error, the node asks the next server.
    let hello = check(&mut lines.commands, key).await.map_err(|error| {
        ConnectError::Unreachable(format!("it names {} as the primary: {error}", address.addr()).into())
    })?;
    Ok(Primary { address, lines, hello })
}

/// Checks that the server answers, and is the primary that has `key`.
pub(crate) async fn check(connection: &mut PrimaryConnection, key: &str) -> Result<Hello, Fault> {
    let hello = Hello::ask(connection).await?;
    if hello.is_replica {
        return Err("the server has become a replica".into());
    }
    if hello.mode == ServerMode::Cluster
        && let Err(error) = redis::cmd("EXISTS").arg(key).exec_async(connection).await
        && is_elsewhere(&error)
    {
        return Err(error.into());
    }
    Ok(hello)
}

/// Whether the error says that the server is no longer the primary. `ASK` and `TRYAGAIN` do not: while a slot moves,
/// all nodes keep using its old server.
pub(crate) fn is_elsewhere(error: &RedisError) -> bool {
    error.code().is_some_and(|code| ["READONLY", "MOVED", "CLUSTERDOWN"].contains(&code))
}
