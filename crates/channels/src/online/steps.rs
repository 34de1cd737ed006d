//! The order in which an [`OnlineNode`] gets its input and hands over its output. The driver and the simulation both
//! run these steps, each with its own [`OnlineIo`].

use std::collections::HashMap;

use super::node::{OnlineNode, Standing};
use super::records::RecordRequest;
use crate::history::Moment;
use crate::presence::PresenceKey;

/// A node with its clock, its broker, and its calls of the reporter.
pub(super) trait OnlineIo {
    fn node(&mut self) -> &mut OnlineNode;

    fn moment(&self) -> Moment;

    fn standing(&self) -> Standing;

    /// Gives the node the messages that have arrived.
    fn receive(&mut self);

    /// Passes on the node's output.
    fn send(&mut self);

    /// Makes known whether the node runs for election, and whether it is ready.
    fn publish_state(&mut self);

    /// Cancels the running calls of the reporter. The node must not get their results.
    fn cancel_calls(&mut self);

    /// Whether [`ask_broker`](Self::ask_broker) still waits for its answer.
    fn is_confirming(&self) -> bool;

    /// Asks whether the broker has all sent messages. If so, [`OnlineNode::handle_confirmed`] must follow.
    fn ask_broker(&mut self);

    /// Sends a request for the broker's records. [`OnlineNode::handle_record_answer`] must follow.
    fn request_records(&mut self, request: RecordRequest);
}

/// Runs one tick. `take_changes` says for some users whether they have a socket on this node.
pub(super) fn tick(io: &mut impl OnlineIo, take_changes: impl FnOnce() -> HashMap<PresenceKey, bool>) {
    let term = io.node().term();
    io.receive();
    let changes = take_changes();
    let standing = io.standing();
    let moment = io.moment();
    io.node().handle_tick(changes, standing, moment);
    if io.node().term() != term {
        io.cancel_calls();
    }
    io.publish_state();
    request_records(io);
    io.send();
}

/// Sends the node's next request for the broker's records, if it has one.
pub(super) fn request_records(io: &mut impl OnlineIo) {
    let standing = io.standing();
    if let Some(request) = io.node().poll_record_request(standing) {
        io.request_records(request);
    }
}

/// Ends the reports, and begins to complete the records. Call [`request_records`] after each answer, and [`leave`] when
/// no request is left.
pub(super) fn begin_stop(io: &mut impl OnlineIo) {
    io.cancel_calls();
    let moment = io.moment();
    io.node().begin_stop(moment.wall);
    request_records(io);
}

/// Asks whether the broker has the queued changes. That takes round trips, in which ticks and calls must go on.
pub(super) fn begin_confirmation(io: &mut impl OnlineIo) {
    io.send();
    if !io.is_confirming() && io.node().begin_confirmation() {
        io.ask_broker();
    }
}

/// Hands over to the other nodes. This is the node's last step.
pub(super) fn leave(io: &mut impl OnlineIo) {
    io.cancel_calls();
    // Another node that shuts down may have sent its queued reports meanwhile, which this node must pass on.
    io.receive();
    io.node().say_goodbye();
    io.send();
}
