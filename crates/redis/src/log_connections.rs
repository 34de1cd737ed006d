//! The two connections of the shared log: one waits for new entries, and one appends. The log's thread opens them and
//! does their IO, so an entry never passes through the link's thread.
//!
//! The log's thread can be busy, for example with a checkpoint. So these connections never end the session. If a
//! request is cancelled or gets no answer, only its own connection is replaced.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use redis::{Cmd, FromRedisValue, Pipeline, RedisResult, Value};
use tokio::sync::Mutex as AsyncMutex;
use tokio::time::sleep;
use wingbeat_channels::hooks::note_broker_delay;
use wingbeat_engine::hooks::silence::TIMEOUT;

use crate::address::ServerAddress;
use crate::line::PrimaryConnection;
use crate::log_connection::LogConnection;
use crate::search::within;

/// The timeout of a blocking read. Redis then returns no entries.
pub(crate) const BLOCK_TIMEOUT: Duration = Duration::from_secs(3);

/// The connections of the shared log in one session; see the [module](self). Each is opened at its first use.
#[derive(Debug)]
pub(crate) struct LogConnections {
    address: ServerAddress,
    /// `None` while a read runs.
    reader: Mutex<Option<LogConnection>>,
    /// Locked while a command runs, and while the connection is being opened.
    writer: Arc<AsyncMutex<Option<LogConnection>>>,
    /// The link's connection, which takes the commands while `writer` cannot. If an append had to open a connection
    /// first, each attempt could time out with a distant Redis.
    fallback: PrimaryConnection,
}

impl LogConnections {
    pub(crate) fn new(address: ServerAddress, fallback: PrimaryConnection) -> Self {
        Self { address, reader: Mutex::default(), writer: Arc::default(), fallback }
    }

    /// Runs commands that may block for [`BLOCK_TIMEOUT`].
    pub(crate) async fn read<T: FromRedisValue>(&self, commands: &Pipeline) -> RedisResult<T> {
        let kept = self.reader.lock().take();
        let mut reader = match kept {
            Some(reader) => reader,
            None => Box::pin(self.open_reader()).await?,
        };
        let replies = within(BLOCK_TIMEOUT + TIMEOUT, reader.run_all(commands)).await?;
        *self.reader.lock() = Some(reader);
        Ok(T::from_redis_value(Value::Array(replies))?)
    }

    /// If Redis refuses a further connection, the reader takes that of the appends, because they have a fallback.
    async fn open_reader(&self) -> RedisResult<LogConnection> {
        let error = match LogConnection::open(&self.address).await {
            Ok(reader) => return Ok(reader),
            Err(error) => error,
        };
        match self.writer.try_lock() {
            Ok(mut writer) => writer.take().ok_or(error),
            Err(_) => Err(error),
        }
    }

    /// Runs a command that does not block.
    pub(crate) async fn run<T: FromRedisValue>(&self, command: &Cmd) -> RedisResult<T> {
        if let Ok(mut kept) = self.writer.clone().try_lock_owned() {
            if let Some(mut writer) = kept.take() {
                let sent_at = Instant::now();
                let answer = within(TIMEOUT, writer.run(command)).await?;
                note_broker_delay(sent_at.elapsed());
                *kept = Some(writer);
                return Ok(T::from_redis_value(answer.extract_error()?)?);
            }
            let address = self.address.clone();
            tokio::spawn(async move {
                match LogConnection::open(&address).await {
                    Ok(writer) => *kept = Some(writer),
                    Err(error) => {
                        tracing::debug!(%error, "cannot open a connection for appends; using the one for broadcasts");
                        // The task still holds the lock, so this delays the next attempt.
                        sleep(TIMEOUT).await;
                    }
                }
            });
        }
        command.query_async(&mut self.fallback.clone()).await
    }
}
