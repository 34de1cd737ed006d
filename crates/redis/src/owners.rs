//! Knows the shard of each group of topics in a Redis Cluster, and keeps the connections to these shards.
//!
//! A replica answers no `MOVED` for the slots of its primary. So a server that has no slots loses its groups at the
//! next check. The connections to a server without groups close.
//!
//! A failure of the primary, which has the shared log and the leases, ends the session. So does a refusal. Any other
//! shard that fails is *down*: it gets no commands until it answers again, or the primary names another server for its
//! groups. Then the session subscribes to their topics again.

use std::array;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use redis::{ConnectionInfo, Pipeline, RedisError, RedisResult};
use tokio::sync::watch;
use tokio::time::sleep;
use wingbeat_base::OutageCauses;
use wingbeat_engine::silence::{CHECK_INTERVAL, MIN_TIMEOUT, TIMEOUT};
use wingbeat_engine::{ConnectError, Session, TopicKey};

use crate::connections::{Connections, failure};
use crate::dial::connect_error;
use crate::names::{GROUPS, Names, group};
use crate::slots;

/// The time between two attempts to reach the groups of a shard that is down.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// The shards that one session has needed so far.
#[derive(Debug)]
pub(crate) struct Owners {
    pub(crate) names: Names,
    session: Session,
    primary: Shard,
    of_group: Mutex<[Shard; GROUPS]>,
}

/// A server with groups. Its [`Tender`] ends when the last clone is dropped.
#[derive(Clone, Debug)]
pub(crate) struct Shard {
    pub(crate) server: Arc<Server>,
    state: watch::Receiver<State>,
}

#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) address: ConnectionInfo,
    /// The groups that may have subscriptions on this server. A group keeps them for a while after it has moved.
    subscribed: [AtomicBool; GROUPS],
}

/// `None` until the first attempt to connect has ended.
type State = Option<RedisResult<Connections>>;

impl Owners {
    pub(crate) fn start(primary: ConnectionInfo, names: Names, session: Session) -> Arc<Self> {
        let (primary, state) = Shard::new(primary);
        let of_group = Mutex::new(array::from_fn(|_| primary.clone()));
        let owners = Arc::new(Self { names, session, primary, of_group });
        tokio::spawn(Tender { owners: owners.clone(), server: owners.primary.server.clone(), state }.run());
        owners
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, [Shard; GROUPS]> {
        self.of_group.lock()
    }

    /// Gives a group to the server with this address.
    pub(crate) fn set(self: &Arc<Self>, group: usize, address: ConnectionInfo) {
        let mut of_group = self.lock();
        let known = of_group.iter().chain([&self.primary]).find(|shard| shard.server.address.addr() == address.addr());
        of_group[group] = known.cloned().unwrap_or_else(|| {
            let (shard, state) = Shard::new(address);
            tokio::spawn(Tender { owners: self.clone(), server: shard.server.clone(), state }.run());
            shard
        });
    }

    /// Whether this error of a server ends the session.
    pub(crate) fn is_fatal(&self, server: &Arc<Server>, error: &RedisError) -> bool {
        self.primary.is(server) || matches!(connect_error(error.clone()), ConnectError::Refused(_))
    }

    /// Makes the session subscribe again to the topics of these groups.
    fn subscribe_again(&self, groups: [bool; GROUPS]) {
        if groups.contains(&true) {
            self.session.handle_unsubscribed_if(|key| groups[group(key)]);
        }
    }
}

impl Shard {
    fn new(address: ConnectionInfo) -> (Self, watch::Sender<State>) {
        let (sender, state) = watch::channel(None);
        let server = Arc::new(Server { address, subscribed: array::from_fn(|_| AtomicBool::new(false)) });
        (Self { server, state }, sender)
    }

    pub(crate) fn is(&self, server: &Arc<Server>) -> bool {
        Arc::ptr_eq(&self.server, server)
    }

    pub(crate) fn is_down(&self) -> bool {
        matches!(*self.state.borrow(), Some(Err(_)))
    }

    /// Waits only for the first attempt to connect.
    pub(crate) async fn connections(&self) -> RedisResult<Connections> {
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
struct Tender {
    owners: Arc<Owners>,
    server: Arc<Server>,
    state: watch::Sender<State>,
}

impl Tender {
    async fn run(self) {
        let (mut opened, shard) = (self.open().await, self.server.address.addr());
        loop {
            let served = match opened {
                Ok(connections) => self.serve(connections).await,
                Err(error) => Err(error),
            };
            let Err(error) = served else { return };
            self.state.send_replace(Some(Err(error.clone())));
            if self.owners.is_fatal(&self.server, &error) {
                return self.owners.session.end(error);
            }
            let groups = self.groups();
            let has_left =
                |group: usize| self.server.subscribed[group].swap(false, Ordering::Relaxed) && !groups[group];
            self.owners.subscribe_again(array::from_fn(has_left));
            if !groups.contains(&true) {
                return;
            }
            let mut causes = OutageCauses::default();
            self.log_outage(&error, &mut causes);
            let since = Instant::now();
            let connections = tokio::select! {
                connections = self.reopen(&mut causes) => Some(connections),
                () = self.state.closed() => None,
                never = self.relocate() => match never {},
            };
            tracing::warn!(%shard, away = ?since.elapsed(), "the topics of a shard of Redis can be reached again");
            let Some(connections) = connections else { return };
            // The session runs on this thread, so the shard is no longer down when it subscribes.
            self.owners.subscribe_again(self.groups());
            opened = Ok(connections);
        }
    }

    async fn open(&self) -> RedisResult<Connections> {
        // All broadcasts of the node wait for a silent shard, so one that the session can do without gets less time.
        let patience = if self.owners.primary.is(&self.server) { TIMEOUT } else { MIN_TIMEOUT };
        Connections::open(&self.server.address, &self.owners.session, patience).await
    }

    /// Offers the connections until they fail, or no group and no running command needs them.
    async fn serve(&self, connections: Connections) -> RedisResult<()> {
        self.state.send_replace(Some(Ok(connections.clone())));
        tokio::select! {
            error = connections.failed() => Err(error),
            result = self.check(&connections) => result,
            () = self.state.closed() => connections.unsubscribe_all().await,
        }
    }

    /// Checks the server again and again.
    async fn check(&self, connections: &Connections) -> RedisResult<()> {
        loop {
            sleep(CHECK_INTERVAL).await;
            if !connections.check().await? {
                // The primary knows the new owners.
                for shard in self.owners.lock().iter_mut().filter(|shard| shard.is(&self.server)) {
                    shard.clone_from(&self.owners.primary);
                }
            }
        }
    }

    /// Waits until the server serves slots again.
    async fn reopen(&self, causes: &mut OutageCauses) -> Connections {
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

    /// Asks the primary again and again who has the groups of the server, and moves them there.
    async fn relocate(&self) -> Infallible {
        loop {
            sleep(RETRY_DELAY).await;
            // The task of the primary notices its failures.
            let _ = self.ask_primary().await;
        }
    }

    async fn ask_primary(&self) -> RedisResult<()> {
        let (Owners { names, primary, .. }, is_own) = (&*self.owners, self.groups());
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

    /// Which groups the server has.
    fn groups(&self) -> [bool; GROUPS] {
        self.owners.lock().each_ref().map(|shard| shard.is(&self.server))
    }
}

/// The server that an answer `MOVED` of the server `from` names. An empty host is that of `from`.
pub(crate) fn redirect(from: &ConnectionInfo, error: &RedisError) -> Option<ConnectionInfo> {
    let (address, _) = error.redirect_node().filter(|_| error.code() == Some("MOVED"))?;
    let (host, port) = address.rsplit_once(':')?;
    Some(slots::moved(from, host.trim_matches(['[', ']']), port.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use redis::{ConnectionAddr, IntoConnectionInfo as _};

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
