//! A connection of the Redis library. The library takes no rustls configuration, so this module starts TLS itself, and
//! gives the stream to the library.

use std::io;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use redis::aio::{ConnectionLike, MultiplexedConnection};
use redis::{AsyncConnectionConfig, Client, Cmd, ConnectionAddr, Pipeline, RedisFuture, RedisResult, Value};
use tokio::task::JoinSet;
use tokio::time::timeout;
use wingbeat_engine::hooks::silence::{TIMEOUT, no_answer};

use crate::address::ServerAddress;
use crate::stream::secure;

/// A connection to one server. Clones share it, and it closes with the last clone.
#[derive(Clone, Debug)]
pub(crate) struct ServerConnection {
    connection: MultiplexedConnection,
    /// The task that does the IO of a connection with TLS. Dropping the set ends the task, which would otherwise keep
    /// waiting for the answers of a silent server.
    _driver: Option<Arc<JoinSet<()>>>,
}

impl ServerConnection {
    pub(crate) async fn open(address: &ServerAddress, config: AsyncConnectionConfig) -> RedisResult<Self> {
        let (ConnectionAddr::TcpTls { host, port, .. }, Some(tls)) = (address.addr(), &address.tls) else {
            let client = Client::open(address.info.clone())?;
            let connection = client.get_multiplexed_async_connection_with_config(&config).await?;
            return Ok(Self { connection, _driver: None });
        };
        let log_in = Box::pin(async {
            let stream = secure(host, *port, &tls.config.clone().into()).await?;
            MultiplexedConnection::new_with_config(address.info.redis_settings(), stream, config).await
        });
        let opened = timeout(TIMEOUT, log_in).await;
        let (connection, driver) =
            opened.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, no_answer(TIMEOUT)))??;
        let mut tasks = JoinSet::new();
        tasks.spawn(driver);
        Ok(Self { connection, _driver: Some(Arc::new(tasks)) })
    }
}

impl Deref for ServerConnection {
    type Target = MultiplexedConnection;

    fn deref(&self) -> &MultiplexedConnection {
        &self.connection
    }
}

impl DerefMut for ServerConnection {
    fn deref_mut(&mut self) -> &mut MultiplexedConnection {
        &mut self.connection
    }
}

impl ConnectionLike for ServerConnection {
    fn req_packed_command<'a>(&'a mut self, command: &'a Cmd) -> RedisFuture<'a, Value> {
        self.connection.req_packed_command(command)
    }

    fn req_packed_commands<'a>(
        &'a mut self,
        commands: &'a Pipeline,
        offset: usize,
        count: usize,
    ) -> RedisFuture<'a, Vec<Value>> {
        self.connection.req_packed_commands(commands, offset, count)
    }

    fn get_db(&self) -> i64 {
        self.connection.get_db()
    }
}

#[cfg(test)]
mod tests {
    use redis::IntoConnectionInfo as _;
    use wingbeat_engine::hooks::BrokerTls;
    use wingbeat_engine::testing::Server;
    use wingbeat_testkit::{Folder, Identity, eventually_async};

    use super::*;

    #[tokio::test]
    async fn a_dropped_connection_closes_although_a_command_has_no_answer() {
        let folder = Folder::new("dropped");
        let [chain, key] = Identity::localhost().save(&folder);
        let tls = format!("port 0\ntls-port PORT\ntls-auth-clients no\ntls-cert-file {chain:?}\ntls-key-file {key:?}");
        let Some(server) = Server::redis(&tls) else { return };
        let info = format!("rediss://{}/#insecure", server.address()).into_connection_info().unwrap();
        let address = ServerAddress::new(info, BrokerTls::default()).unwrap();
        let open = || ServerConnection::open(&address, AsyncConnectionConfig::new().set_response_timeout(None));
        let mut blocked = open().await.unwrap();
        let mut observer = open().await.unwrap();
        let mut is_blocked = async || {
            let clients: String = redis::cmd("INFO").arg("clients").query_async(&mut observer).await.unwrap();
            clients.contains("blocked_clients:1")
        };
        let waiting =
            tokio::spawn(async move { redis::cmd("BLPOP").arg("none").arg(0).exec_async(&mut blocked).await });
        eventually_async("the command waits", async || is_blocked().await).await;
        waiting.abort();
        eventually_async("the connection closes", async || !is_blocked().await).await;
    }
}
