//! Takes the waiting pushes of `RoomChannel` and `AuthorizedChannel` before they are due, and puts them into the
//! member's line of calls.

use std::sync::Arc;

use parking_lot::Mutex;
use wingbeat_channels::hooks::{self, ForwardedOutcome, PushForwarder};
use wingbeat_channels::{Channel, Context};
use wingbeat_phoenix::{FromEvent as _, Name, PayloadRef};

use crate::access::{CallFilter, unauthorized};
use crate::cluster::remote::{CallOrder, RemoteMember};
use crate::line::LocalLine;
use crate::room::Room;

/// Where the pushes of a member go.
pub(crate) enum MemberLine {
    Here(Arc<LocalLine>),
    Elsewhere(Arc<RemoteMember>),
}

/// Passes the pushes of a ready-made channel on to its room.
struct CallForwarder<R: Room> {
    line: MemberLine,
    /// The mutex only makes the filter `Sync`.
    filter: Mutex<CallFilter<R>>,
}

/// Forwards the waiting pushes of the channel of `cx` to `line`, unless `filter` rejects them. That lasts as long as
/// the returned forwarder exists. The returned filter is for the pushes that reach `handle_in`.
pub(crate) fn forward_to<R: Room>(
    line: MemberLine,
    filter: CallFilter<R>,
    cx: &Context<impl Channel>,
) -> (Arc<dyn PushForwarder>, CallFilter<R>) {
    let forwarder = Arc::new(CallForwarder::<R> { line, filter: Mutex::new(filter) });
    let shared: Arc<dyn PushForwarder> = forwarder.clone();
    hooks::add_forwarder(cx, Arc::downgrade(&shared));
    (shared, Box::new(move |call| forwarder.allows(call)))
}

impl<R: Room> CallForwarder<R> {
    fn allows(&self, call: &R::In) -> bool {
        (self.filter.lock())(call)
    }
}

impl<R: Room> PushForwarder for CallForwarder<R> {
    fn has_space_for(&self, bytes: usize) -> bool {
        match &self.line {
            MemberLine::Here(line) => line.has_space_for(bytes),
            MemberLine::Elsewhere(member) => member.has_space_for(bytes),
        }
    }

    fn forward(&self, event: &Name<'_>, payload: PayloadRef<'_>) -> Option<ForwardedOutcome> {
        let call = R::In::from_event(event, payload).ok()?;
        if !self.allows(&call) {
            return Some(Box::pin(async { unauthorized() }));
        }
        // Like a push that doesn't parse, a call that can't be serialized is left to `handle_in`, which reports it.
        match &self.line {
            MemberLine::Here(line) => Some(Box::pin(line.add::<R>(call, payload.len()).ok()?.outcome())),
            MemberLine::Elsewhere(member) => member.send::<R>(&call, CallOrder::InLine).ok(),
        }
    }

    fn withdraw(&self) {
        match &self.line {
            MemberLine::Here(line) => line.withdraw(),
            MemberLine::Elsewhere(member) => member.withdraw(),
        }
    }
}
