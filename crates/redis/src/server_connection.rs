//! A connection of the Redis library, on a stream that the node has opened. The library's own streams take no rustls
//! configuration, and their timeout includes the DNS lookup.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use redis::aio::{ConnectionLike, MultiplexedConnection};
use redis::{AsyncConnectionConfig, Cmd, Pipeline, RedisFuture, RedisResult, Value};
use tokio::task::JoinSet;

use crate::address::ServerAddress;
use crate::stream::ServerStream;

/// A connection to one server. Clones share it, and it closes with the last clone.
#[derive(Clone, Debug)]
pub(crate) struct ServerConnection {
    connection: MultiplexedConnection,
    /// The task that does the IO. Dropping the set ends the task, which would otherwise keep
    /// waiting for the answers of a silent server.
    _driver: Arc<JoinSet<()>>,
}

impl ServerConnection {
    /// Logs in, but selects no database. The library would send both commands together, and lose the answer of a server
    /// that refuses the first and closes the connection.
    pub(crate) async fn log_in(
        address: &ServerAddress,
        stream: Box<dyn ServerStream>,
        config: AsyncConnectionConfig,
    ) -> RedisResult<Self> {
        let login = address.info.redis_settings().clone().set_db(0);
        let (connection, driver) = MultiplexedConnection::new_with_config(&login, stream, config).await?;
        let mut tasks = JoinSet::new();
        tasks.spawn(driver);
        Ok(Self { connection, _driver: Arc::new(tasks) })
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
    use crate::search::ServerSearch;

    #[tokio::test]
    async fn a_dropped_connection_closes_although_a_command_has_no_answer() {
        let folder = Folder::new("dropped");
        let [chain, key] = Identity::localhost().save(&folder);
        let tls = format!("port 0\ntls-port PORT\ntls-auth-clients no\ntls-cert-file {chain:?}\ntls-key-file {key:?}");
        let Some(server) = Server::redis(&tls) else { return };
        let info = format!("rediss://{}/#insecure", server.address()).into_connection_info().unwrap();
        let address = ServerAddress::new(info, BrokerTls::default()).unwrap();
        let config = AsyncConnectionConfig::new().set_response_timeout(None);
        let open = || {
            ServerSearch::DEFAULT.connect(&address, |stream| ServerConnection::log_in(&address, stream, config.clone()))
        };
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
