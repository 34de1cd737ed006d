//! Sends logouts and kicks, which are both called *removals*. They never wait for a history or for the shared log.

use wingbeat_phoenix::{Payload, Topic};

use super::{BroadcastError, PubSub};
use crate::access::{Removal, RemovalCause, Scope};
use crate::delivery::SubscriberId;

impl PubSub {
    /// Closes all sockets with this `id`, on all nodes.
    pub(crate) fn log_out(&self, id: Topic) -> Result<(), BroadcastError> {
        let removal = Removal::logout(id);
        self.send_removal(&removal, removal.payload(), None)
    }

    /// Ends the channels of all sockets with this `id` in `topic`, on all nodes.
    pub(crate) fn kick(&self, id: &Topic, topic: &Topic) -> Result<(), BroadcastError> {
        let removal = Removal { id: id.clone(), scope: Scope::Topic(topic.clone()), cause: RemovalCause::Request };
        self.send_removal(&removal, removal.payload(), None)
    }

    /// Sends the logout or the kick that follows a revocation.
    pub(crate) fn remove_revoked(&self, removal: &Removal) -> Result<(), BroadcastError> {
        self.send_removal(removal, removal.payload(), None)
    }

    /// Carries out a removal on this node, and sends it to all others.
    #[cold]
    pub(super) fn send_removal(
        &self,
        removal: &Removal,
        payload: Payload,
        except: Option<SubscriberId>,
    ) -> Result<(), BroadcastError> {
        let Some(cluster) = self.cluster() else {
            self.telemetry().note_broadcast(&removal.id, removal.event(), &payload);
            return Ok(self.local.remove(removal, payload, except)?);
        };
        if !self.has_started() {
            return Err(BroadcastError::NotStarted);
        }
        cluster.check_removal(removal, payload.borrow())?;
        self.telemetry().note_broadcast(&removal.id, removal.event(), &payload);

        // Other nodes get the removal even if a local worker failed.
        let removed = self.local.remove(removal, payload.clone(), except);
        let sent_to_nodes = cluster.publish_removal(removal, payload.borrow());
        let sent_to_phoenix = match removal.scope.topic() {
            None => cluster.forward(&removal.id, removal.event(), payload.borrow()),
            // Phoenix has no kicks.
            Some(_) => Ok(()),
        };

        removed?;
        sent_to_nodes?;
        Ok(sent_to_phoenix?)
    }
}
