//! What `join` sends or tracks. The reply to a join must be the first message of its topic, so these steps wait. The
//! channel takes them right after an `ok` reply and before any other callback: in order, but the list of presences last.
//! Without such a reply, they are dropped with the context.

use std::sync::OnceLock;

use parking_lot::Mutex;
use wingbeat_base::warn_throttled;
use wingbeat_phoenix::Payload;
use wingbeat_transport::EncodedMessage;

use super::outcome::Outcome;
use super::{Channel, Context};
use crate::delivery::SubscriberId;
use crate::reason::Reason;

/// One call of `join` on its context. Its arguments are checked.
pub(super) enum Step {
    Push(EncodedMessage),
    Broadcast { event: Box<str>, payload: Payload, except: Option<SubscriberId> },
    Track { key: String, meta: Payload },
    PushPresences,
}

/// The steps of one join. Most joins have none, and allocate nothing. The lock is there because a push borrows its
/// context without `mut`.
#[derive(Default)]
pub(super) struct AfterReply(OnceLock<Box<Mutex<Vec<Step>>>>);

impl AfterReply {
    pub(super) fn add(&self, step: Step) {
        self.0.get_or_init(Box::default).lock().push(step);
    }

    /// The keys that will be tracked.
    pub(super) fn keys(&self) -> Vec<String> {
        let key = |step: &Step| if let Step::Track { key, .. } = step { Some(key.clone()) } else { None };
        self.0.get().map(|steps| steps.lock().iter().filter_map(key).collect()).unwrap_or_default()
    }

    /// `None` if there are no steps.
    pub(super) fn into_steps(self) -> Option<Vec<Step>> {
        self.0.into_inner().map(|steps| steps.into_inner())
    }
}

impl<C: Channel> Context<C> {
    /// Takes the steps of the join, once the client has its reply.
    pub(super) async fn take_steps(&mut self, steps: Vec<Step>) -> Outcome {
        if self.has_expired() {
            return Outcome::stop(Reason::Expired);
        }
        // A `fetch` may make the list wait. Newer broadcasts must not overtake the other steps meanwhile.
        let mut pushes_presences = false;
        for step in steps {
            match step {
                Step::Push(message) => self.send(message),
                // The error is logged.
                Step::Broadcast { event, payload, except } => drop(self.broadcast_but(except, &event, payload)),
                Step::Track { key, meta } => {
                    // Another client may have taken the last place since `join` has checked.
                    if let Err(error) = self.track(key, meta) {
                        let _client = self.client.name_in_log();
                        warn_throttled!(
                            topic = self.topic.as_str(),
                            error = error.to_string(),
                            "cannot track the presence of a join; its channel ends"
                        );
                        return Outcome::stop(Reason::Other(error.to_string().into()));
                    }
                }
                Step::PushPresences => pushes_presences = true,
            }
        }
        if pushes_presences {
            self.push_presences().await;
        }
        Outcome::NoReply
    }
}
