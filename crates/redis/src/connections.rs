//! The connections to one shard of a Redis Cluster, for the broadcasts of its topics.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, select};
use redis::{ErrorKind, Pipeline, PushKind, RedisError, RedisResult, Value};
use tokio::sync::watch;
use wingbeat_base::grace::timeout;
use wingbeat_engine::Session;
use wingbeat_engine::hooks::silence::no_answer;

use crate::address::ServerAddress;
use crate::dial::listen;
use crate::search::ServerSearch;
use crate::server_connection::ServerConnection;

/// The two connections to a shard: one publishes, and one subscribes. They are separate because Valkey 9.1 garbles the
/// answers on a connection that receives a large message that it has published itself.
#[derive(Clone, Debug)]
pub(crate) struct ShardConnections {
    pub(crate) publisher: ServerConnection,
    pub(crate) subscriber: ServerConnection,
    /// How long the shard (one primary of a Redis Cluster) may leave a request unanswered before these connections
    /// fail.
    patience: Duration,
    error: watch::Sender<Option<RedisError>>,
}

impl ShardConnections {
    pub(crate) async fn open(address: &ServerAddress, session: &Session, patience: Duration) -> RedisResult<Self> {
        let error = watch::Sender::new(None);
        let search = ServerSearch { patience, ..ServerSearch::DEFAULT };
        let open = || {
            let error = error.clone();
            listen(address, search, session, None, move |push| {
                if push.kind == PushKind::Disconnection {
                    error.send_replace(Some(failure("the connection was lost".into())));
                }
            })
        };
        let ((publisher, _), (subscriber, _)) = tokio::try_join!(open(), open())?;
        Ok(Self { publisher, subscriber, patience, error })
    }

    /// Reports that a command has failed, so that these connections are given up.
    pub(crate) fn handle_error(&self, error: RedisError) {
        self.error.send_replace(Some(error));
    }

    /// Waits until a connection is lost, or a command has failed.
    pub(crate) async fn failed(&self) -> RedisError {
        let mut error = self.error.subscribe();
        let error = error.wait_for(Option::is_some).await.ok().and_then(|error| error.clone());
        error.unwrap_or_else(|| failure("the connection was lost".into()))
    }

    /// Checks that both connections answer, and returns whether the server has slots. The check is needed because a
    /// connection can be lost without an error, and because a server that is cut off from the Redis Cluster keeps its
    /// subscribers while another server takes its slots.
    pub(crate) async fn check(&self) -> RedisResult<bool> {
        let ask = |mut connection: ServerConnection, subject: &'static str| async move {
            redis::cmd("CLUSTER").arg(subject).query_async::<String>(&mut connection).await
        };
        let info = pin!(ask(self.subscriber.clone(), "INFO"));
        let nodes = pin!(ask(self.publisher.clone(), "NODES"));
        // Only the first of the two answers must arrive in time, because the other may be queued behind a large
        // message.
        let (info, nodes) = match timeout(self.patience, select(info, nodes)).await {
            Ok(Either::Left((info, nodes))) => (info?, nodes.await?),
            Ok(Either::Right((nodes, info))) => (info.await?, nodes?),
            Err(_) => return Err(silence(self.patience)),
        };
        let has_slots = has_slots(&nodes);
        if has_slots && !info.contains("cluster_state:ok") {
            return Err(failure("a shard says that the Cluster is down".into()));
        }
        Ok(has_slots)
    }

    /// Ends all subscriptions on this server. The server confirms each of them, and that makes the session subscribe to
    /// the topic again, on the server that has it now.
    pub(crate) async fn unsubscribe_all(&self) -> RedisResult<()> {
        let mut pipeline = Pipeline::new();
        // The Redis library does not count the confirmations of `SUNSUBSCRIBE` as answers, so `PING` gives it an answer
        // to wait for.
        pipeline.cmd("SUNSUBSCRIBE").cmd("PING");
        Value::Array(self.subscriber.clone().send_packed_commands(&pipeline, 0, 1).await?).extract_error().map(drop)
    }
}

pub(crate) fn failure(reason: String) -> RedisError {
    (ErrorKind::Client, "sharded pub/sub has failed", reason).into()
}

fn silence(patience: Duration) -> RedisError {
    failure(no_answer(patience))
}

/// Whether the server that gave this answer to `CLUSTER NODES` has slots. The slots follow the eighth field of the
/// server's own line. Entries in brackets only mark a migration in progress, and do not count.
fn has_slots(nodes: &str) -> bool {
    let is_own = |line: &&str| line.split(' ').nth(2).is_some_and(|flags| flags.contains("myself"));
    let mut slots = nodes.lines().filter(is_own).flat_map(|line| line.split_whitespace().skip(8));
    slots.any(|slot| !slot.starts_with('['))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_own_line_shows_the_slots_of_a_server() {
        for (own, expected) in [
            ("myself,master - 0 0 2 connected 7", true),
            ("myself,master - 0 0 2 connected 0-7 [7->-a]", true),
            ("myself,master - 0 0 2 connected [8-<-a]", false),
            ("myself,master - 0 0 2 connected", false),
            ("myself,slave a 0 0 1 connected", false),
        ] {
            let nodes = format!("a 10.0.0.5:1@2 master - 0 0 1 connected 8-16383\nb 10.0.0.6:1@2 {own}\n");
            assert_eq!(has_slots(&nodes), expected, "{own}");
        }
    }
}
