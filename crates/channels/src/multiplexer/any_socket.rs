//! The methods of the application's [`Socket`] that the multiplexer calls, as a trait object.

use std::any::Any;
use std::pin::Pin;
use std::sync::Arc;

use wingbeat_phoenix::{PayloadRef, Topic};

use super::slots::TopicSlots;
use crate::access::renewal::Renewed;
use crate::refusal::Refusal;
use crate::socket::{KeptRequest, Renewal, Socket, TypedClient, WeakClient};

/// A future that checks a client's new credentials.
type CredentialCheck = Pin<Box<dyn Future<Output = Result<Renewed, Refusal>> + Send>>;

/// The application's socket of one client, with its type erased. A join gets the concrete type back with
/// [`TypedClient::of`].
pub(super) trait AnySocket: Any {
    /// Calls [`Socket::scope`].
    fn scope(&self, name: &str, join: PayloadRef<'_>) -> Topic;

    /// Calls [`Socket::unscope`].
    fn unscope<'t>(&self, topic: &'t str) -> &'t str;

    /// The index in `slots` of the topic that the client knows as `name`. The search is a method of this trait so that
    /// a push needs one dynamic call, and not a dynamic call of `unscope` for each of the client's topics.
    fn find_slot(&self, slots: &TopicSlots, name: &str) -> Option<usize>;

    /// Reads the payload of a `reauth`, and returns a future that checks its credentials.
    fn renew(&self, payload: PayloadRef<'_>, request: &KeptRequest) -> Result<CredentialCheck, Refusal>;

    fn downgrade(&self) -> WeakClient;
}

impl<S: Socket> AnySocket for Arc<TypedClient<S>> {
    fn scope(&self, name: &str, join: PayloadRef<'_>) -> Topic {
        self.socket.scope(name, join)
    }

    fn unscope<'t>(&self, topic: &'t str) -> &'t str {
        S::unscope(topic)
    }

    fn find_slot(&self, slots: &TopicSlots, name: &str) -> Option<usize> {
        slots.find_by(name, S::unscope)
    }

    fn renew(&self, payload: PayloadRef<'_>, request: &KeptRequest) -> Result<CredentialCheck, Refusal> {
        Ok(Box::pin(Renewal::read(payload, request, &self.mounted)?.check(self.clone())))
    }

    fn downgrade(&self) -> WeakClient {
        WeakClient::new(self)
    }
}
