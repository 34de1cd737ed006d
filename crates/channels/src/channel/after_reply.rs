//! The pushes, broadcasts and presences of `join`, deferred as steps, because the reply to a join must be the first
//! message of its topic.
//!
//! The channel runs the steps right after an `ok` reply and before any other callback. They run in order, except that
//! the list of presences is sent last. Without an `ok` reply, the steps are dropped with the context.

use std::sync::OnceLock;

use parking_lot::Mutex;
use wingbeat_base::warn_throttled;
use wingbeat_phoenix::Payload;
use wingbeat_transport::EncodedMessage;

use super::outcome::Outcome;
use super::{Channel, Context};
use crate::delivery::SubscriberId;
use crate::reason::Reason;

/// One deferred call that `join` has made on its context. The arguments have already been checked.
pub(super) enum JoinStep {
    Push(EncodedMessage),
    Broadcast { event: Box<str>, payload: Payload, except: Option<SubscriberId> },
    Track { key: String, meta: Payload },
    PushPresences,
}

/// The pushes, broadcasts and presence calls that one `join` has deferred until after its reply. Most joins have none,
/// and allocate nothing. The list needs a lock because `Context::push` takes `&self`.
#[derive(Default)]
pub(super) struct AfterReply(OnceLock<Box<Mutex<Vec<JoinStep>>>>);

impl AfterReply {
    pub(super) fn add(&self, step: JoinStep) {
        self.0.get_or_init(Box::default).lock().push(step);
    }

    /// The presence keys that `join` has asked to track after its reply.
    pub(super) fn keys(&self) -> Vec<String> {
        let Some(steps) = self.0.get() else { return Vec::new() };
        let mut keys = Vec::new();
        for step in steps.lock().iter() {
            if let JoinStep::Track { key, .. } = step {
                keys.push(key.clone());
            }
        }
        keys
    }

    /// Returns the calls that `join` has deferred, in order; `None` if there are none.
    pub(super) fn into_steps(self) -> Option<Vec<JoinStep>> {
        self.0.into_inner().map(|steps| steps.into_inner())
    }
}

impl<C: Channel> Context<C> {
    /// Carries out the pushes, broadcasts and presence calls that `join` has deferred, once the client has the reply to
    /// its join.
    pub(super) async fn run_steps(&mut self, steps: Vec<JoinStep>) -> Outcome {
        if self.has_expired() {
            return Outcome::stop(Reason::Expired);
        }
        // The list of presences is sent last, because it may have to wait for `Presence::fetch`. Newer broadcasts would
        // overtake any step that came after that wait.
        let mut pushes_presences = false;
        for step in steps {
            match step {
                JoinStep::Push(message) => self.send(message),
                JoinStep::Broadcast { event, payload, except } => {
                    self.finish_broadcast(&event, self.broadcast_except(except, &event, payload));
                }
                JoinStep::Track { key, meta } => {
                    // `join` has checked the presence limits, but other clients may have filled the topic or the key
                    // since then.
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
                JoinStep::PushPresences => pushes_presences = true,
            }
        }
        if pushes_presences {
            self.push_presences().await;
        }
        Outcome::NoReply
    }
}
