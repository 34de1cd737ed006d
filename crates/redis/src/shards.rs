//! Carries the broadcasts of topics through the shards of a Redis Cluster, with `SPUBLISH` and `SSUBSCRIBE`.
//!
//! The channels of all topics are in 256 groups, each in one hash slot. A group is first looked for on the primary, and
//! then where the answer `MOVED` points to. A server that answers so has not run the command, so repeating it duplicates
//! nothing. Any other failure ends the session.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::future::try_join_all;
use redis::aio::MultiplexedConnection;
use redis::cluster::NodeAddress;
use redis::{ConnectionAddr, ConnectionInfo, ErrorKind, Pipeline, RedisError, RedisResult, Value};
use tokio::sync::OnceCell;
use tokio::time::sleep;
use wingbeat_engine::{Session, TopicKey};

use crate::dial::{CHECK_INTERVAL, listen};
use crate::names::{GROUPS, Names, group};
use crate::slots;

/// How often a command follows `MOVED`. Servers that disagree about a slot would pass it back and forth.
const MAX_REDIRECTS: usize = 5;

/// The servers that one session has needed so far.
#[derive(Debug)]
pub(crate) struct Shards {
    names: Names,
    session: Session,
    owners: Mutex<Owners>,
}

#[derive(Debug)]
struct Owners {
    shards: Vec<Arc<Shard>>,
    /// For each group, the index of its shard.
    of_group: [usize; GROUPS],
}

#[derive(Debug)]
struct Shard {
    address: ConnectionInfo,
    connections: OnceCell<Connections>,
}

/// The two connections to a shard. Valkey 9.1 garbles the answers of a connection that gets its own large messages.
#[derive(Clone, Debug)]
struct Connections {
    publisher: MultiplexedConnection,
    subscriber: MultiplexedConnection,
}

/// A command for the channel of a topic: `SPUBLISH` if it has a payload, otherwise `SSUBSCRIBE`.
type Command<'a> = (TopicKey, Option<&'a [u8]>);

impl Shards {
    pub(crate) fn new(primary: ConnectionInfo, names: Names, session: Session) -> Self {
        let owners = Owners { shards: vec![Shard::new(primary)], of_group: [0; GROUPS] };
        Self { names, session, owners: Mutex::new(owners) }
    }

    pub(crate) async fn publish(&self, packets: impl Iterator<Item = (TopicKey, &[u8])>) -> RedisResult<()> {
        self.run(packets.map(|(key, payload)| (key, Some(payload))).collect()).await
    }

    pub(crate) async fn subscribe(&self, keys: &[TopicKey]) -> RedisResult<()> {
        self.run(keys.iter().map(|key| (*key, None)).collect()).await
    }

    pub(crate) async fn unsubscribe(&self, keys: &[TopicKey]) -> RedisResult<()> {
        let unsubscribe = async |(shard, commands): (Arc<Shard>, Vec<Command<'_>>)| {
            let mut pipeline = Pipeline::with_capacity(commands.len() + 1);
            for (key, _) in commands {
                pipeline.cmd("SUNSUBSCRIBE").arg(self.names.sharded_topic(key));
            }
            // The library takes no confirmation of `SUNSUBSCRIBE` for an answer, so only that to `PING` is expected.
            pipeline.cmd("PING");
            let answers = shard.connect(&self.session).await?.subscriber.send_packed_commands(&pipeline, 0, 1).await?;
            match Value::Array(answers).extract_error()?.as_sequence() {
                Some([Value::SimpleString(_)]) => Ok(()),
                other => Err(failure(format!("expected PONG after SUNSUBSCRIBE, got {other:?}"))),
            }
        };
        try_join_all(self.by_shard(keys.iter().map(|key| (*key, None)).collect()).map(unsubscribe)).await.map(drop)
    }

    /// Runs each command on the shard of its topic. The commands of one topic keep their order.
    async fn run(&self, mut commands: Vec<Command<'_>>) -> RedisResult<()> {
        for _ in 0..=MAX_REDIRECTS {
            let runs = self.by_shard(commands).map(|(shard, commands)| self.run_on(shard, commands));
            commands = try_join_all(runs).await?.concat();
            if commands.is_empty() {
                return Ok(());
            }
        }
        Err(failure(format!("expected a server for a slot, got MOVED more than {MAX_REDIRECTS} times")))
    }

    /// Runs commands of one kind on a shard. Returns those that belong to another one.
    async fn run_on<'a>(&self, shard: Arc<Shard>, commands: Vec<Command<'a>>) -> RedisResult<Vec<Command<'a>>> {
        let Connections { publisher, subscriber } = shard.connect(&self.session).await?;
        let mut connection = if matches!(commands[..], [(_, Some(_)), ..]) { publisher } else { subscriber };
        let mut pipeline = Pipeline::with_capacity(commands.len());
        for (key, payload) in &commands {
            let name = if payload.is_some() { "SPUBLISH" } else { "SSUBSCRIBE" };
            pipeline.cmd(name).arg(self.names.sharded_topic(*key)).arg(payload);
        }
        let answers = connection.send_packed_commands(&pipeline, 0, commands.len()).await?;
        let (mut moved, mut has_moved) = (Vec::new(), [false; GROUPS]);
        for (command @ (key, _), answer) in commands.into_iter().zip(answers) {
            match answer.extract_error() {
                // The commands that would be repeated must not come after this one.
                Ok(_) if has_moved[group(key)] => return Err(failure("a slot has moved during a batch".into())),
                Ok(_) => {}
                Err(error) => {
                    let Some(owner) = redirect(&shard.address, &error) else { return Err(error) };
                    self.owners().set(group(key), owner);
                    has_moved[group(key)] = true;
                    moved.push(command);
                }
            }
        }
        Ok(moved)
    }

    fn by_shard<'a>(
        &self,
        commands: Vec<Command<'a>>,
    ) -> impl Iterator<Item = (Arc<Shard>, Vec<Command<'a>>)> + use<'a> {
        let (owners, mut parts) = (self.owners(), BTreeMap::new());
        for command @ (key, _) in commands {
            let index = owners.of_group[group(key)];
            parts.entry(index).or_insert_with(|| (owners.shards[index].clone(), Vec::new())).1.push(command);
        }
        parts.into_values()
    }

    fn owners(&self) -> MutexGuard<'_, Owners> {
        self.owners.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Owners {
    fn set(&mut self, group: usize, address: ConnectionInfo) {
        let known = self.shards.iter().position(|shard| shard.address.addr() == address.addr());
        self.of_group[group] = known.unwrap_or_else(|| {
            self.shards.push(Shard::new(address));
            self.shards.len() - 1
        });
    }
}

impl Shard {
    fn new(address: ConnectionInfo) -> Arc<Self> {
        Arc::new(Self { address, connections: OnceCell::new() })
    }

    /// Returns the connections. The first call opens them.
    async fn connect(&self, session: &Session) -> RedisResult<Connections> {
        let open = async || {
            let (publisher, subscriber) =
                (listen(&self.address, session).await?, listen(&self.address, session).await?);
            let connections = Connections { publisher, subscriber };
            tokio::spawn(watch(connections.clone(), session.clone()));
            Ok(connections)
        };
        self.connections.get_or_try_init(open).await.cloned()
    }
}

/// Checks a shard again and again. A connection can be lost without an error, and a server that is cut off from the
/// others keeps its subscribers while another one takes its slots.
async fn watch(Connections { mut publisher, mut subscriber }: Connections, session: Session) {
    loop {
        sleep(CHECK_INTERVAL).await;
        for connection in [&mut publisher, &mut subscriber] {
            match redis::cmd("CLUSTER").arg("INFO").query_async::<String>(connection).await {
                Ok(info) if info.contains("cluster_state:ok") => {}
                Ok(_) => return session.end("a shard says that the Cluster is down"),
                Err(error) => return session.end(error),
            }
        }
    }
}

/// The server that an answer `MOVED` of the server `from` names. An empty host is that of `from`.
fn redirect(from: &ConnectionInfo, error: &RedisError) -> Option<ConnectionInfo> {
    let (address, _) = error.redirect_node().filter(|_| error.code() == Some("MOVED"))?;
    let (host, port) = address.rsplit_once(':')?;
    let host = match (host, from.addr()) {
        ("", ConnectionAddr::Tcp(host, _) | ConnectionAddr::TcpTls { host, .. }) => host,
        _ => host.trim_matches(['[', ']']),
    };
    Some(slots::moved(from, &NodeAddress::new(host, port.parse().ok()?)))
}

fn failure(reason: String) -> RedisError {
    (ErrorKind::Client, "sharded pub/sub has failed", reason).into()
}

#[cfg(test)]
mod tests {
    use redis::IntoConnectionInfo as _;

    use super::*;

    #[test]
    fn only_moved_with_an_address_is_a_redirect() {
        let from = "redis://10.0.0.5".into_connection_info().unwrap();
        for (answer, expected) in [
            ("MOVED 7 10.0.0.6:7000", Some(("10.0.0.6", 7000))),
            ("MOVED 7 :7000", Some(("10.0.0.5", 7000))),
            ("MOVED 7 ::1:7000", Some(("::1", 7000))),
            ("MOVED 7 10.0.0.6", None),
            ("ASK 7 10.0.0.6:7000", None),
            ("CLUSTERDOWN The cluster is down", None),
        ] {
            let error = redis::parse_redis_value(format!("-{answer}\r\n").as_bytes()).unwrap().extract_error();
            let found = redirect(&from, &error.unwrap_err()).map(|owner| owner.addr().clone());
            assert_eq!(found, expected.map(|(host, port)| ConnectionAddr::Tcp(host.into(), port)), "{answer}");
        }
    }
}
