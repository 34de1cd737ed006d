//! The methods of the application's [`Socket`] that the multiplexer calls, as a trait object.

use std::any::Any;
use std::pin::Pin;
use std::sync::Arc;
use std::time::SystemTime;

use wingbeat_phoenix::{PayloadRef, Topic};

use super::slots::Slots;
use crate::refusal::Refusal;
use crate::socket::{KeptRequest, Renewal, Socket, TypedClient};

/// Checks fresh credentials, and returns the new expiry.
type Check = Pin<Box<dyn Future<Output = Result<Option<SystemTime>, Refusal>> + Send>>;

/// The socket of one client, of any type. A join gets the type back with [`TypedClient::of`].
pub(super) trait AnySocket: Any {
    /// Calls [`Socket::scope`].
    fn scope(&self, name: &str, join: PayloadRef<'_>) -> Topic;

    /// Calls [`Socket::unscope`].
    fn unscope<'t>(&self, topic: &'t str) -> &'t str;

    /// The slot whose topic the client knows as `name`. With the search here, a push needs one dynamic call, and not one
    /// for each slot.
    fn find_slot(&self, slots: &Slots, name: &str) -> Option<usize>;

    /// Reads the payload of a `reauth`, and returns the check of its credentials.
    fn renew(&self, payload: PayloadRef<'_>, request: &KeptRequest) -> Result<Check, Refusal>;
}

impl<S: Socket> AnySocket for Arc<TypedClient<S>> {
    fn scope(&self, name: &str, join: PayloadRef<'_>) -> Topic {
        self.socket.scope(name, join)
    }

    fn unscope<'t>(&self, topic: &'t str) -> &'t str {
        S::unscope(topic)
    }

    fn find_slot(&self, slots: &Slots, name: &str) -> Option<usize> {
        slots.find_by(name, S::unscope)
    }

    fn renew(&self, payload: PayloadRef<'_>, request: &KeptRequest) -> Result<Check, Refusal> {
        Ok(Box::pin(Renewal::read(payload, request, &self.mounted)?.check(self.clone())))
    }
}
