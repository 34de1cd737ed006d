//! A connection of the shared log, which has one request in flight. The caller's task writes the request and reads the
//! replies itself. A connection of the Redis library would pass both through a task of its own.

use std::{fmt, io};

use redis::{Cmd, ParsingError, Pipeline, RedisResult, Value};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::address::ServerAddress;
use crate::dial::{Hello, UNKNOWN_COMMAND, quotes_arguments};
use crate::replies::ReplyDecoder;
use crate::search::ServerSearch;
use crate::stream::ServerStream;

/// The least free space for a read, in bytes. Between two requests, the connection keeps at most twice as much.
const READ_BYTES: usize = 32 << 10;

/// Drop the connection if a request fails or is cancelled, because the next request would get the remaining replies.
pub(crate) struct LogConnection {
    stream: Box<dyn ServerStream>,
    /// The bytes that have arrived and are not decoded yet.
    input: Vec<u8>,
}

impl LogConnection {
    /// Connects to the primary at `address`.
    pub(crate) async fn open(address: &ServerAddress) -> RedisResult<Self> {
        ServerSearch::DEFAULT.connect(address, |stream| Self::log_in(address, stream)).await
    }

    async fn log_in(address: &ServerAddress, stream: Box<dyn ServerStream>) -> RedisResult<Self> {
        let settings = address.info.redis_settings();
        let mut connection = Self { stream, input: Vec::new() };
        let mut commands = redis::pipe();
        commands.cmd("HELLO").arg(2);
        if let Some(password) = settings.password() {
            commands.arg("AUTH").arg(settings.username().unwrap_or("default")).arg(password);
        }
        if settings.db() != 0 {
            commands.cmd("SELECT").arg(settings.db());
        }
        match connection.run_all(&commands).await {
            Ok(replies) => ServerSearch::DEFAULT.check(&Hello::from_replies(replies)?).map(|()| connection),
            Err(error) if quotes_arguments(&error) => Err(io::Error::other(UNKNOWN_COMMAND).into()),
            Err(error) => Err(error),
        }
    }

    /// Returns the reply to `command`. An error reply of Redis is a value, after which the connection is still usable.
    pub(crate) async fn run(&mut self, command: &Cmd) -> RedisResult<Value> {
        Ok(self.request(command.get_packed_command(), 1).await?.remove(0))
    }

    /// Returns the replies to `commands`, or the first error reply.
    pub(crate) async fn run_all(&mut self, commands: &Pipeline) -> RedisResult<Vec<Value>> {
        let replies = self.request(commands.get_packed_pipeline(), commands.len()).await?;
        for reply in &replies {
            if let Value::ServerError(error) = reply {
                return Err(error.clone().into());
            }
        }
        Ok(replies)
    }

    /// Sends `count` encoded commands, and returns as many replies.
    async fn request(&mut self, commands: Vec<u8>, count: usize) -> RedisResult<Vec<Value>> {
        self.stream.write_all(&commands).await?;
        self.stream.flush().await?;
        let mut decoder = ReplyDecoder::new(count);
        loop {
            self.input.reserve(READ_BYTES);
            let read = self.stream.read_buf(&mut self.input).await;
            if !matches!(read, Ok(1..)) {
                // Redis may have said why it closes the connection, for example that it has too many clients.
                if let Some(Value::ServerError(error)) = decoder.last_value() {
                    return Err(error.clone().into());
                }
                read?;
                return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "Redis has closed the connection").into());
            }
            let mut rest = &self.input[..];
            let replies = decoder.decode(&mut rest)?;
            self.input.drain(..self.input.len() - rest.len());
            let Some(replies) = replies else { continue };
            if !self.input.is_empty() {
                return Err(ParsingError::from(format!("expected {count} replies of Redis, got more")).into());
            }
            self.input.shrink_to(2 * READ_BYTES);
            return Ok(replies);
        }
    }
}

impl fmt::Debug for LogConnection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LogConnection").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use redis::IntoConnectionInfo as _;
    use wingbeat_engine::hooks::BrokerTls;
    use wingbeat_engine::testing::Server;

    use super::*;

    #[tokio::test]
    async fn a_server_without_space_for_a_client_says_so_with_any_database() {
        let Some(server) = Server::redis("maxclients 1") else { return };
        let _only = redis::Client::open(server.url()).unwrap().get_connection().unwrap();
        for database in [0, 3] {
            let info = format!("{}/{database}", server.url()).into_connection_info().unwrap();
            let error =
                LogConnection::open(&ServerAddress::new(info, BrokerTls::default()).unwrap()).await.unwrap_err();
            assert!(error.to_string().contains("max number of clients reached"), "{database}: {error}");
        }
    }

    /// Behind a proxy, this connection can reach another server than the one that the session has checked.
    #[tokio::test]
    async fn the_error_of_a_server_without_hello_shows_no_password() {
        let Some(server) = Server::redis("rename-command HELLO \"\"") else { return };
        let info = format!("redis://:s3cr3t@{}", server.address()).into_connection_info().unwrap();
        let address = ServerAddress::new(info, BrokerTls::default()).unwrap();
        let error = LogConnection::open(&address).await.unwrap_err();
        assert!(!format!("{error} {error:?}").contains("s3cr3t"), "{error}");
        assert!(error.to_string().contains("does not know a command, such as HELLO"), "{error}");
    }
}
