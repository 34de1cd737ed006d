//! Carries the broadcasts of topics through the shards of a Redis Cluster, with `SPUBLISH` and `SSUBSCRIBE`.
//!
//! The channels of all topics are in 256 groups, each in one hash slot. The node sends a group's commands first to the
//! primary, and then to the server that a `MOVED` answer names. A server that answers `MOVED` has not run the command,
//! so repeating it duplicates nothing. The commands for a shard that is down are dropped; `owners.rs` explains when a
//! shard is down, and how the node recovers.

use std::sync::Arc;

use futures_util::future::try_join_all;
use redis::{Pipeline, RedisError, RedisResult};
use wingbeat_engine::TopicKey;

use crate::connections::{ShardConnections, failure};
use crate::names::{BrokerNames, GROUPS, group};
use crate::owners::{ShardHandle, ShardMap, redirect};

/// How many `MOVED` answers a command follows at most. Without a limit, servers that disagree about a slot would pass
/// the command back and forth.
const MAX_REDIRECTS: usize = 5;

/// A command for the channel of a topic.
#[derive(Clone, Copy)]
struct ShardCommand<'a> {
    key: TopicKey,
    /// The payload of `SPUBLISH`. `None` for a command that subscribes or unsubscribes.
    payload: Option<&'a [u8]>,
}

fn without_payloads<'a>(keys: &[TopicKey]) -> Vec<ShardCommand<'a>> {
    keys.iter().map(|&key| ShardCommand { key, payload: None }).collect()
}

/// Publishes and subscribes to topics on the shards of a Redis Cluster, for one session.
impl ShardMap {
    pub(crate) fn is_down(&self, key: TopicKey) -> bool {
        self.lock()[group(key)].is_down()
    }

    pub(crate) async fn publish(self: &Arc<Self>, packets: impl Iterator<Item = (TopicKey, &[u8])>) -> RedisResult<()> {
        self.run(packets.map(|(key, payload)| ShardCommand { key, payload: Some(payload) }).collect()).await
    }

    pub(crate) async fn subscribe(self: &Arc<Self>, keys: &[TopicKey]) -> RedisResult<()> {
        self.run(without_payloads(keys)).await
    }

    /// Unsubscribes from topics, and ignores the errors that a shard answers. After `MOVED` the subscription is gone
    /// anyway, and a subscription that remains only costs traffic.
    pub(crate) async fn unsubscribe(&self, keys: &[TopicKey]) -> RedisResult<()> {
        let unsubscribe = async |(shard, commands): (ShardHandle, Vec<ShardCommand<'_>>)| {
            let mut pipeline = Pipeline::with_capacity(3 * commands.len());
            for ShardCommand { key, .. } in commands {
                // The Redis library counts an error of `SUNSUBSCRIBE` as an answer, but not its confirmation, so the
                // number of answers would be unknown. Between `MULTI` and `EXEC`, each command has exactly one answer.
                pipeline.cmd("MULTI").cmd("SUNSUBSCRIBE").arg(self.names.sharded_topic(key)).cmd("EXEC");
            }
            self.unless_down(&shard, async |ShardConnections { mut subscriber, .. }: ShardConnections| {
                subscriber.send_packed_commands(&pipeline, 0, pipeline.len()).await.map(drop)
            })
            .await
        };
        try_join_all(self.by_shard(without_payloads(keys)).map(unsubscribe)).await.map(drop)
    }

    /// Runs each command on the shard of its topic. The commands of one topic keep their order.
    async fn run(self: &Arc<Self>, mut commands: Vec<ShardCommand<'_>>) -> RedisResult<()> {
        for _ in 0..=MAX_REDIRECTS {
            let runs = self.by_shard(commands).map(async |(shard, commands)| {
                self.unless_down(&shard, async |connections| self.run_on(&shard, connections, commands).await).await
            });
            commands = try_join_all(runs).await?.concat();
            if commands.is_empty() {
                return Ok(());
            }
        }
        Err(failure(format!("expected a server for a slot, got MOVED more than {MAX_REDIRECTS} times")))
    }

    /// Runs `work` on the connections to a shard. If the shard is down, or goes down meanwhile, the result is empty.
    async fn unless_down<T: Default>(
        &self,
        shard: &ShardHandle,
        work: impl AsyncFnOnce(ShardConnections) -> RedisResult<T>,
    ) -> RedisResult<T> {
        let run = async {
            let connections = shard.connections().await?;
            match work(connections.clone()).await {
                Err(error) if !self.is_fatal(&shard.server, &error) => {
                    connections.handle_error(error);
                    // This future never completes, so that the function returns through `shard.down()` below. Otherwise
                    // a flush of the adapter could end before the shard counts as down.
                    std::future::pending().await
                }
                result => result,
            }
        };
        let result = tokio::select! {
            biased;
            error = shard.down() => Err(error),
            result = run => result,
        };
        match result {
            Err(error) if !self.is_fatal(&shard.server, &error) => Ok(T::default()),
            result => result,
        }
    }

    /// Runs commands on a shard, either all `SPUBLISH` or all `SSUBSCRIBE`. Returns the commands that the shard has
    /// answered with `MOVED`.
    async fn run_on<'a>(
        self: &Arc<Self>,
        shard: &ShardHandle,
        ShardConnections { publisher, subscriber, .. }: ShardConnections,
        commands: Vec<ShardCommand<'a>>,
    ) -> RedisResult<Vec<ShardCommand<'a>>> {
        let names = &self.names;
        let is_publishing = commands.first().is_some_and(|command| command.payload.is_some());
        let mut connection = if is_publishing { publisher } else { subscriber };
        let mut pipeline = Pipeline::with_capacity(commands.len());
        for &ShardCommand { key, payload } in &commands {
            if let Some(payload) = payload {
                pipeline.cmd("SPUBLISH").arg(names.sharded_topic(key)).arg(payload);
            } else {
                shard.note_subscription(key);
                pipeline.cmd("SSUBSCRIBE").arg(names.sharded_topic(key));
            }
        }

        let answers = connection.send_packed_commands(&pipeline, 0, commands.len()).await?;
        let mut moved = Vec::new();
        let mut has_moved = [false; GROUPS];
        for (command, answer) in commands.into_iter().zip(answers) {
            let key = command.key;
            match answer.extract_error() {
                // An earlier command of the same group got `MOVED`, but this command has run. Repeating the earlier
                // command would now reverse their order, so the batch fails.
                Ok(_) if has_moved[group(key)] => return Err(failure("a slot has moved during a batch".into())),
                Ok(_) => {}
                Err(error) if error.code() == Some("NOPERM") => return Err(name_the_rule(&error, names)),
                Err(error) => {
                    let Some(owner) = redirect(&shard.server.address, &error) else { return Err(error) };
                    self.set(group(key), owner);
                    has_moved[group(key)] = true;
                    moved.push(command);
                }
            }
        }
        Ok(moved)
    }

    fn by_shard<'a>(
        &self,
        commands: Vec<ShardCommand<'a>>,
    ) -> impl Iterator<Item = (ShardHandle, Vec<ShardCommand<'a>>)> + use<'a> {
        let of_group = self.lock();
        let mut parts = Vec::<(ShardHandle, Vec<_>)>::new();
        for command in commands {
            let shard = &of_group[group(command.key)];
            match parts.iter_mut().find(|(other, _)| other.is(&shard.server)) {
                Some((_, commands)) => commands.push(command),
                None => parts.push((shard.clone(), vec![command])),
            }
        }
        parts.into_iter()
    }
}

/// Adds the missing ACL rule to the error `NOPERM`, which names no channel.
fn name_the_rule(error: &RedisError, names: &BrokerNames) -> RedisError {
    let reason = error.detail().unwrap_or_default();
    let pattern = names.sharded_topics();
    let detail = format!("{reason}; routing by topic in a Redis Cluster needs the ACL rule &{pattern}");
    redis::make_extension_error("NOPERM".into(), Some(detail))
}

#[cfg(test)]
mod tests {
    use wingbeat_engine::{Cluster, ConnectError};

    use super::*;
    use crate::dial::connect_error;

    #[test]
    fn a_missing_permission_is_a_refusal_that_names_the_rule() {
        let error = redis::parse_redis_value(b"-NOPERM No permissions\r\n").unwrap().extract_error().unwrap_err();
        let error =
            connect_error(name_the_rule(&error, &BrokerNames::new(&Cluster::parse("shop").unwrap(), &[0]).unwrap()));
        assert!(matches!(error, ConnectError::Refused(_)), "{error}");
        assert!(error.to_string().contains("needs the ACL rule &wingbeat:shop:*"), "{error}");
    }
}
