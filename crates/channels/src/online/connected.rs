//! The users who have a socket on any node. Nodes replicate this set with the code for presences, but in a separate
//! state that no client or presence tracker can read.

use std::sync::Arc;
use std::time::Duration;

use wingbeat_base::warn_throttled;
use wingbeat_phoenix::{PayloadRef, Topic};

use super::link::{DOWN_AFTER, OnlineLink, TICK};
use super::sockets::Sockets;
use crate::presence::{
    PresenceKey, PresenceSet, Replica, Replication, ReplicationOptions, ReplicationOutput, ShardDiff, WireMeta,
};

/// Each online user is stored as a presence. All of them are in one topic of one `PresenceSet`, and a node has at most
/// one presence for each user.
const SHARDS: usize = 1;
const TOPIC: &str = "online";
const OWNER: u64 = 1;

/// The users who have a socket on any node; see the [module](self).
pub(super) struct ConnectedUsers {
    state: PresenceSet<()>,
    replication: Replication<()>,
    link: Arc<OnlineLink>,
}

/// A user has opened or closed a socket on some node. [`ConnectedUsers::has`] says whether the user is connected now.
pub(super) struct UserMovement {
    pub(super) id: PresenceKey,
    /// Whether the user has certainly had a socket just now. It is `false` for the users of a node that becomes
    /// reachable again, because they may have left long ago.
    pub(super) has_come: bool,
}

impl WireMeta for () {
    fn bytes(&self) -> &[u8] {
        &[]
    }

    fn read(_: &[u8]) -> Option<Self> {
        Some(())
    }
}

impl ConnectedUsers {
    pub(super) fn new(replica: Replica, link: Arc<OnlineLink>) -> Self {
        let options =
            ReplicationOptions::new().with_broadcast_period(TICK, 2).with_down_period(DOWN_AFTER, 6 * DOWN_AFTER);
        let mut state = PresenceSet::new(replica.clone());
        if link.cluster.is_some() {
            state.replicate(replica, options.max_delta_size);
        }
        let replication = Replication::new(options, SHARDS, link.max_message_bytes(), 0, Duration::ZERO);
        Self { state, replication, link }
    }

    pub(super) fn has(&self, id: &str) -> bool {
        !self.state.members(TOPIC, id).is_empty()
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = &PresenceKey> {
        self.state.list(TOPIC).map(|(id, _)| id)
    }

    /// The time up to which this node has received all changes of the other nodes' users; see
    /// [`Replication::complete_until`].
    pub(super) fn complete_until(&self, now: Duration) -> Option<Duration> {
        self.replication.complete_until(&self.state, now)
    }

    /// Takes the changes of this node's sockets, and sends them to the other nodes.
    pub(super) fn handle_tick(&mut self, sockets: &Sockets, now: Duration) -> Vec<UserMovement> {
        let (topic, mut movements) = (Topic::from(TOPIC), Vec::new());
        for id in sockets.take_changed() {
            let has_come = self.state.join(&topic, OWNER, &id, ()).is_ok();
            match (sockets.has(&id), has_come) {
                (true, _) => {}
                // The user's socket has opened and closed within one tick. Remove the user only in the next tick, so
                // that the other nodes see that the user was online.
                (false, true) => sockets.note_changed(id.clone()),
                (false, false) => _ = self.state.leave(TOPIC, OWNER, &id),
            }
            movements.push(UserMovement { id, has_come });
        }
        self.replication.set_max_message_bytes(self.link.max_message_bytes());
        let output = self.replication.handle_timeout(&mut self.state, now);
        movements.extend(self.send(output));
        movements
    }

    pub(super) fn handle_message(&mut self, message: &[u8], now: Duration) -> Vec<UserMovement> {
        match self.replication.handle_message(&mut self.state, message, now) {
            Ok(output) => self.send(output),
            Err(error) => {
                warn_throttled!(%error, "ignoring a message of another node about its users");
                Vec::new()
            }
        }
    }

    pub(super) fn say_goodbye(&self) {
        self.link.send(None, PayloadRef::Binary(&Replication::<()>::goodbye(SHARDS, self.state.replica())));
    }

    /// Sends the messages of `output` to the other nodes, and returns the users who have come or left according to its
    /// diff.
    fn send(&self, output: ReplicationOutput<()>) -> Vec<UserMovement> {
        for (to, message) in &output.messages {
            self.link.send(to.node(), PayloadRef::Binary(message));
        }
        let ShardDiff { joins, leaves } = output.diff;
        let joins = joins.into_iter().map(|join| UserMovement { id: join.key, has_come: !join.is_back });
        joins.chain(leaves.into_iter().map(|leave| UserMovement { id: leave.key, has_come: false })).collect()
    }
}
