//! Tracks which shard of a Redis Cluster serves each group of topics, and keeps the connections to these shards. A
//! group is the topics whose channels share a hash slot.
//!
//! A server that has become a replica does not answer `MOVED` for the slots of its new primary. So the node checks each
//! server regularly, and takes the groups from a server that has no slots. It closes the connections to a server
//! without groups.
//!
//! "The primary" below is the server that has the shared log and the leases. Its failure ends the session, and so does
//! any server that refuses this node. Any other shard that fails is *down*: it gets no commands until it answers again,
//! or the primary names another server for its groups. Then the session subscribes to their topics again.

use std::array;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use redis::{Pipeline, RedisError, RedisResult};
use tokio::sync::watch;
use tokio::time::sleep;
use wingbeat_base::OutageCauses;
use wingbeat_engine::hooks::silence::{CHECK_INTERVAL, MIN_TIMEOUT, TIMEOUT};
use wingbeat_engine::{ConnectError, Session, TopicKey};

use crate::address::ServerAddress;
use crate::connections::{ShardConnections, failure};
use crate::dial::connect_error;
use crate::names::{BrokerNames, GROUPS, group};
use crate::slots;

/// The time between two attempts to reach a shard that is down, or to find another server for its topics.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Which server of a Redis Cluster has each group of topics (the topics that share a hash slot), as far as this node
/// knows. At first, all groups are assigned to the primary, the server with the shared log.
#[derive(Debug)]
pub(crate) struct ShardMap {
    pub(crate) names: BrokerNames,
    session: Session,
    primary: ShardHandle,
    of_group: Mutex<[ShardHandle; GROUPS]>,
}

/// A handle to a server that serves groups of topics. The server's [`ShardSupervisor`] ends when the last clone is
/// dropped.
#[derive(Clone, Debug)]
pub(crate) struct ShardHandle {
    pub(crate) server: Arc<ShardServer>,
    state: watch::Receiver<ShardStatus>,
}

#[derive(Debug)]
pub(crate) struct ShardServer {
    pub(crate) address: ServerAddress,
    /// The groups of topics that may have subscriptions on this server. After a group has moved to another server, its
    /// subscriptions remain here for a while.
    subscribed: [AtomicBool; GROUPS],
}

/// The connections to a shard, or the reason why the shard is down. `None` until the first attempt to connect has
/// ended.
type ShardStatus = Option<RedisResult<ShardConnections>>;

impl ShardMap {
    pub(crate) fn start(primary: ServerAddress, names: BrokerNames, session: Session) -> Arc<Self> {
        let (primary, state) = ShardHandle::new(primary);
        let of_group = Mutex::new(array::from_fn(|_| primary.clone()));
        let owners = Arc::new(Self { names, session, primary, of_group });
        tokio::spawn(ShardSupervisor { owners: owners.clone(), server: owners.primary.server.clone(), state }.run());
        owners
    }

    /// Locks the table that has the server of each group.
    pub(crate) fn lock(&self) -> MutexGuard<'_, [ShardHandle; GROUPS]> {
        self.of_group.lock()
    }

    /// Records that the server at `address` serves this group of topics, and connects to that server if it is new.
    pub(crate) fn set(self: &Arc<Self>, group: usize, address: ServerAddress) {
        let mut of_group = self.lock();
        let known = of_group.iter().chain([&self.primary]).find(|shard| shard.server.address.addr() == address.addr());
        of_group[group] = known.cloned().unwrap_or_else(|| {
            let (shard, state) = ShardHandle::new(address);
            tokio::spawn(ShardSupervisor { owners: self.clone(), server: shard.server.clone(), state }.run());
            shard
        });
    }

    /// Whether `error` from `server` ends all connections to Redis: the server has the shared log, or refuses this
    /// node's login. A shard whose TLS fails is only unavailable.
    pub(crate) fn is_fatal(&self, server: &Arc<ShardServer>, error: &RedisError) -> bool {
        self.primary.is(server)
            || (!error.is_io_error() && matches!(connect_error(error.clone()), ConnectError::Refused(_)))
    }

    /// Makes the session subscribe again to the topics of each group whose flag in `groups` is set.
    fn subscribe_again(&self, groups: [bool; GROUPS]) {
        if groups.contains(&true) {
            self.session.handle_unsubscribed_if(|key| groups[group(key)]);
        }
    }
}

impl ShardHandle {
    fn new(address: ServerAddress) -> (Self, watch::Sender<ShardStatus>) {
        let (sender, state) = watch::channel(None);
        let server = Arc::new(ShardServer { address, subscribed: array::from_fn(|_| AtomicBool::new(false)) });
        (Self { server, state }, sender)
    }

    pub(crate) fn is(&self, server: &Arc<ShardServer>) -> bool {
        Arc::ptr_eq(&self.server, server)
    }

    pub(crate) fn is_down(&self) -> bool {
        matches!(*self.state.borrow(), Some(Err(_)))
    }

    /// Returns the connections to the shard, or an error if the shard is down. It waits for the first attempt to
    /// connect, but not for a reconnect.
    pub(crate) async fn connections(&self) -> RedisResult<ShardConnections> {
        let mut state = self.state.clone();
        let state = state.wait_for(Option::is_some).await.ok().and_then(|state| state.clone());
        state.unwrap_or_else(|| Err(failure("the session has ended".into())))
    }

    /// Waits until the shard is down, and returns the reason.
    pub(crate) async fn down(&self) -> RedisError {
        let mut state = self.state.clone();
        let state = state.wait_for(|state| matches!(state, Some(Err(_)))).await.ok().and_then(|state| state.clone());
        state.and_then(Result::err).unwrap_or_else(|| failure("the session has ended".into()))
    }

    pub(crate) fn note_subscription(&self, key: TopicKey) {
        self.server.subscribed[group(key)].store(true, Ordering::Relaxed);
    }
}

/// The task that connects to one server, checks it, and connects again.
struct ShardSupervisor {
    owners: Arc<ShardMap>,
    server: Arc<ShardServer>,
    state: watch::Sender<ShardStatus>,
}

impl ShardSupervisor {
    /// Alternates between serving and reconnecting, until no group needs the server or its failure ends the session.
    async fn run(self) {
        let mut opened = self.open().await;
        loop {
            let served = match opened {
                Ok(connections) => self.serve(connections).await,
                Err(error) => Err(error),
            };
            let Err(error) = served else { return };

            // The shard is down.
            self.state.send_replace(Some(Err(error.clone())));
            if self.owners.is_fatal(&self.server, &error) {
                return self.owners.session.end(error);
            }
            let own_groups = self.groups();
            self.resubscribe_moved_groups(own_groups);
            if !own_groups.contains(&true) {
                return;
            }
            let Some(connections) = self.wait_for_recovery(&error).await else { return };

            // This call only requests the subscriptions. They are sent after `serve` has marked the shard as up again,
            // because both run on this thread, and this task does not yield before that.
            self.owners.subscribe_again(self.groups());
            opened = Ok(connections);
        }
    }

    /// Forgets all subscriptions on this server, which has failed. Some may belong to groups that have already moved to
    /// another server, so this subscribes to those groups again there.
    fn resubscribe_moved_groups(&self, own_groups: [bool; GROUPS]) {
        let must_resubscribe = array::from_fn(|group| {
            let was_subscribed = self.server.subscribed[group].swap(false, Ordering::Relaxed);
            was_subscribed && !own_groups[group]
        });
        self.owners.subscribe_again(must_resubscribe);
    }

    /// Logs the outage that began with `error`, and waits for its end. Returns the new connections, or `None` if all
    /// groups have moved to other servers instead.
    async fn wait_for_recovery(&self, error: &RedisError) -> Option<ShardConnections> {
        let mut causes = OutageCauses::default();
        self.log_outage(error, &mut causes);
        let since = Instant::now();
        let connections = tokio::select! {
            connections = self.reopen(&mut causes) => Some(connections),
            // The last `ShardHandle` was dropped, so no group needs this server any more.
            () = self.state.closed() => None,
            never = self.relocate() => match never {},
        };
        let shard = self.server.address.addr();
        tracing::warn!(%shard, away = ?since.elapsed(), "the topics of a shard of Redis can be reached again");
        connections
    }

    async fn open(&self) -> RedisResult<ShardConnections> {
        // All broadcasts of the node wait while a shard is silent. So the shards other than the primary, whose failure
        // does not end the session, get a shorter timeout.
        let timeout = if self.owners.primary.is(&self.server) { TIMEOUT } else { MIN_TIMEOUT };
        ShardConnections::open(&self.server.address, &self.owners.session, timeout).await
    }

    /// Makes the connections available for commands until they fail, or until no group of topics and no running command
    /// needs this server.
    async fn serve(&self, connections: ShardConnections) -> RedisResult<()> {
        self.state.send_replace(Some(Ok(connections.clone())));
        tokio::select! {
            error = connections.failed() => Err(error),
            result = self.check(&connections) => result,
            () = self.state.closed() => connections.unsubscribe_all().await,
        }
    }

    /// Checks the server regularly until a check fails. If the server has lost all its slots, it loses its groups of
    /// topics.
    async fn check(&self, connections: &ShardConnections) -> RedisResult<()> {
        loop {
            sleep(CHECK_INTERVAL).await;
            if !connections.check().await? {
                // The server has no slots, so its groups of topics return to the primary, whose `MOVED` answers will
                // name their new servers.
                for shard in self.owners.lock().iter_mut().filter(|shard| shard.is(&self.server)) {
                    shard.clone_from(&self.owners.primary);
                }
            }
        }
    }

    /// Reconnects to the server until it answers and has hash slots again, and returns the new connections.
    async fn reopen(&self, causes: &mut OutageCauses) -> ShardConnections {
        loop {
            sleep(RETRY_DELAY).await;
            let attempt = async {
                let connections = self.open().await?;
                Ok(connections.check().await?.then_some(connections))
            };
            match attempt.await {
                Ok(Some(connections)) => return connections,
                Ok(None) => {}
                Err(error) => self.log_outage(&error, causes),
            }
        }
    }

    fn log_outage(&self, error: &RedisError, causes: &mut OutageCauses) {
        if causes.admit(&error.to_string(), Instant::now()) {
            tracing::warn!(
                shard = %self.server.address.addr(),
                %error,
                "a shard of Redis cannot be reached; other nodes get no broadcasts of its topics, trying again"
            );
        }
    }

    /// While this server is down, regularly asks the primary which servers now have this server's groups of topics, and
    /// assigns the groups to them.
    async fn relocate(&self) -> Infallible {
        loop {
            sleep(RETRY_DELAY).await;
            // Errors can be ignored here, because the task that checks the primary notices when the primary fails.
            let _ = self.reassign_moved_groups().await;
        }
    }

    /// Publishes an empty probe on the primary for each group of this server. Success means that the primary now has
    /// the group, and a `MOVED` error names the server that has it. Reassigns the groups that have moved, and
    /// subscribes to their topics again.
    async fn reassign_moved_groups(&self) -> RedisResult<()> {
        let ShardMap { names, primary, .. } = &*self.owners;
        let is_own = self.groups();
        let groups = Vec::from_iter((0..GROUPS).filter(|group| is_own[*group]));
        let mut pipeline = Pipeline::with_capacity(groups.len());
        for group in &groups {
            pipeline.cmd("SPUBLISH").arg(names.sharded_probe(*group)).arg("");
        }
        if groups.is_empty() {
            return Ok(());
        }
        let answers = primary.connections().await?.publisher.send_packed_commands(&pipeline, 0, groups.len()).await?;
        let mut has_moved = [false; GROUPS];
        for (group, answer) in groups.into_iter().zip(answers) {
            let owner = match answer.extract_error() {
                Ok(_) => Some(primary.server.address.clone()),
                Err(error) => redirect(&primary.server.address, &error),
            };
            if let Some(owner) = owner.filter(|owner| owner.addr() != self.server.address.addr()) {
                self.owners.set(group, owner);
                has_moved[group] = true;
            }
        }
        self.owners.subscribe_again(has_moved);
        Ok(())
    }

    /// For each group of topics, whether it is assigned to this server.
    fn groups(&self) -> [bool; GROUPS] {
        self.owners.lock().each_ref().map(|shard| shard.is(&self.server))
    }
}

/// Returns the address in a `MOVED` error from the server `from`, or `None` for any other error. An empty host in the
/// error stands for the host of `from`.
pub(crate) fn redirect(from: &ServerAddress, error: &RedisError) -> Option<ServerAddress> {
    if error.code() != Some("MOVED") {
        return None;
    }
    let (address, _) = error.redirect_node()?;
    let (host, port) = address.rsplit_once(':')?;
    Some(slots::moved(from, host.trim_matches(['[', ']']), port.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use redis::{ConnectionAddr, IntoConnectionInfo as _};

    use super::*;

    #[test]
    fn only_moved_with_an_address_is_a_redirect() {
        let from = ServerAddress { info: "redis://10.0.0.5".into_connection_info().unwrap(), tls: None };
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
