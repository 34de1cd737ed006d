//! A connection of the shared log, which has one request in flight. The caller's task writes the request and reads the
//! replies itself. A connection of the Redis library would pass both through a task of its own.

use std::{fmt, io};

use redis::{Cmd, ParsingError, Pipeline, RedisResult, Value};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::address::ServerAddress;
use crate::dial::{UNKNOWN_COMMAND, quotes_arguments};
use crate::replies::ReplyDecoder;
use crate::stream::{self, ServerStream};

/// The least free space for a read, in bytes. Between two requests, the connection keeps at most twice as much.
const READ_BYTES: usize = 32 << 10;

/// Drop the connection if a request fails or is cancelled, because the next request would get the remaining replies.
pub(crate) struct LogConnection {
    stream: Box<dyn ServerStream>,
    /// The bytes that have arrived and are not decoded yet.
    input: Vec<u8>,
}

impl LogConnection {
    /// Connects and logs in. It has no timeout.
    pub(crate) async fn open(address: &ServerAddress) -> RedisResult<Self> {
        let settings = address.info.redis_settings();
        let mut connection = Self { stream: stream::open(address).await?, input: Vec::new() };
        // Even without a password, the reply shows whether Redis accepts a further connection.
        let mut commands = redis::pipe();
        commands.cmd("HELLO").arg(2);
        if let Some(password) = settings.password() {
            commands.arg("AUTH").arg(settings.username().unwrap_or("default")).arg(password);
        }
        if settings.db() != 0 {
            commands.cmd("SELECT").arg(settings.db());
        }
        match connection.run_all(&commands).await {
            Ok(_) => Ok(connection),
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
            if self.stream.read_buf(&mut self.input).await? == 0 {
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
