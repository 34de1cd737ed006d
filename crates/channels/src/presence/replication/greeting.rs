//! The greeting: how a starting node gets the presences of the other nodes at once, instead of after their next
//! heartbeats.
//!
//! The starting node sends an empty request, which asks for no changes, to all nodes. Every node answers it, so the
//! starting node learns which nodes exist. It then requests all presences from each of them.

use super::*;

/// How long a starting node waits for other nodes to answer its first request, beside the time that the messages are
/// under way. It always waits this long, because it cannot know how many nodes there are.
const ANSWERS_WITHIN: Duration = Duration::from_millis(500);

/// After this time, a starting node no longer waits for the presences that it has requested. It gets them after later
/// heartbeats.
const GIVE_UP_AFTER: Duration = Duration::from_secs(10);

/// The state of a starting node that still waits for the presences of the other nodes.
#[derive(Debug)]
pub(super) struct Greeting {
    since: Duration,
    asked: HashSet<Arc<str>>,
}

impl<M: WireMeta> Replication<M> {
    /// Call this regularly after the start. Returns `true` once this node has the presences of all other nodes, or has
    /// given up waiting for them. A request and its answer are under way for up to `travel_time`.
    pub(crate) fn greet(
        &mut self,
        state: &PresenceSet<M>,
        is_connected: bool,
        travel_time: Duration,
        now: Duration,
    ) -> (bool, ReplicationOutput<M>) {
        let mut output = ReplicationOutput::new();
        let is_over = |greeting: &mut Greeting| {
            let has_answers = self.peers.have_answered();
            let wait = if has_answers { ANSWERS_WITHIN + travel_time } else { GIVE_UP_AFTER };
            now >= greeting.since + wait
        };
        if !is_connected {
            self.greeting = None;
        } else if self.greeting.take_if(is_over).is_some() {
            return (true, output);
        } else if self.greeting.is_none() {
            self.greeting = Some(Greeting { since: now, asked: HashSet::new() });
            self.last_id += 1;
            let request = ReplicationBody::Request { id: self.last_id, clocks: Vec::new() };
            output.messages.push(self.message(MessageTarget::All, state, request));
        }
        (false, output)
    }

    /// Requests the presences of `from`, the sender of a message, if this node is still starting and has not requested
    /// them yet.
    pub(super) fn request_if_greeting(
        &mut self,
        state: &PresenceSet<M>,
        from: &Replica,
        now: Duration,
        output: &mut ReplicationOutput<M>,
    ) {
        let Some(greeting) = &mut self.greeting else { return };
        let is_new = greeting.asked.insert(from.name.clone());
        if is_new {
            let clocks = vec![(from.clone(), state.context(from).unwrap_or(0))];
            self.send_request(state, from.name.clone(), clocks, now, output);
        }
    }
}
