//! The users who have a socket on any node. Nodes replicate this set with the code for presences, but in a separate
//! state that no client or presence tracker can read. This file does no IO.
//!
//! A *tick* is one period of `ONLINE_TICK`. A *replica* is one process of a node, from its start to its end.

use std::collections::HashMap;
use std::time::Duration;

use wingbeat_phoenix::{Payload, Topic};
use wingbeat_transport::hooks::ServerMemory;

use super::output::OnlineOutput;
use crate::presence::{
    PresenceKey, PresenceSet, Replica, Replication, ReplicationOptions, ReplicationOutput, ShardDiff, WireMeta,
};
use crate::times::{ONLINE_GONE_AFTER, ONLINE_TICK};

/// Each online user is stored as a presence. All of them are in one topic of one `PresenceSet`, and a node has at most
/// one presence for each user.
const SHARDS: usize = 1;
const TOPIC: &str = "online";
const OWNER: u64 = 1;

/// The users who have a socket on any node; see the [module](self).
pub(super) struct ConnectedUsers {
    state: PresenceSet<()>,
    replication: Replication<()>,
    has_cluster: bool,
    /// The users whose socket has opened and closed within the last tick. They leave only in the next one, so that the
    /// other nodes see that they were online.
    visitors: Vec<PresenceKey>,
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
    pub(super) fn new(replica: Replica, has_cluster: bool) -> Self {
        let max_silent_ticks = 2;
        let forget_after = 6 * ONLINE_GONE_AFTER;
        let options = ReplicationOptions::new()
            .with_broadcast_period(ONLINE_TICK, max_silent_ticks)
            .with_down_period(ONLINE_GONE_AFTER, forget_after);
        let mut state = PresenceSet::new(replica.clone());
        if has_cluster {
            state.replicate(replica, options.max_delta_size);
        }
        // Each tick sets the real size limit of messages. Heartbeats follow the ticks, so they need no random delay.
        let max_message_bytes = usize::MAX;
        let random = 0;
        let replication = Replication::new(options, SHARDS, max_message_bytes, random, Duration::ZERO);
        Self { state, replication, has_cluster, visitors: Vec::new() }
    }

    pub(super) fn count_in(&mut self, memory: &ServerMemory) {
        self.state.count_in(memory.clone(), |()| 0);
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

    /// Sends the other nodes the `changes`: for some users, whether they have a socket on this node now.
    pub(super) fn handle_tick(
        &mut self,
        mut changes: HashMap<PresenceKey, bool>,
        now: Duration,
        output: &mut OnlineOutput,
    ) -> Vec<UserMovement> {
        let topic = Topic::from(TOPIC);
        let mut movements = Vec::new();
        for id in self.visitors.drain(..) {
            changes.entry(id).or_insert(false);
        }
        for (id, is_connected) in changes {
            // Join even a user who is not connected. If that succeeds, the user was not listed, so the socket has
            // opened and closed within this tick.
            let has_come = self.state.join(&topic, OWNER, &id, ()).is_ok();
            if !is_connected {
                if has_come {
                    self.visitors.push(id.clone());
                } else {
                    self.state.leave(TOPIC, OWNER, &id);
                }
            }
            movements.push(UserMovement { id, has_come });
        }
        if self.has_cluster {
            self.replication.set_max_message_bytes(output.max_message_bytes);
            movements.extend(queue_messages(self.replication.handle_timeout(&mut self.state, now), output));
        }
        movements
    }

    /// The error says why the message is ignored.
    pub(super) fn handle_message(
        &mut self,
        message: &[u8],
        now: Duration,
        output: &mut OnlineOutput,
    ) -> Result<Vec<UserMovement>, String> {
        let result = self.replication.handle_message(&mut self.state, message, now);
        Ok(queue_messages(result.map_err(|error| error.to_string())?, output))
    }

    pub(super) fn say_goodbye(&self, output: &mut OnlineOutput) {
        output.messages.push((None, Payload::Binary(Replication::<()>::goodbye(SHARDS, self.state.replica()))));
    }
}

/// Queues the messages of `result` for the other nodes, and returns the users who have come or left according to its
/// diff.
fn queue_messages(result: ReplicationOutput<()>, output: &mut OnlineOutput) -> Vec<UserMovement> {
    for (to, message) in result.messages {
        output.messages.push((to.node().map(Into::into), Payload::Binary(message)));
    }
    let ShardDiff { joins, leaves } = result.diff;
    let joins = joins.into_iter().map(|join| UserMovement { id: join.key, has_come: !join.is_back });
    joins.chain(leaves.into_iter().map(|leave| UserMovement { id: leave.key, has_come: false })).collect()
}
