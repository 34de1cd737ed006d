//! Rooms on several nodes. The broker decides which node owns a room (`ownership`). Other nodes are guests
//! (`guest`): they send joins and calls to the owner, and receive its broadcasts.
//!
//! Two nodes talk in a session, which detects every lost message (`wire`). A session limits its unacknowledged bytes
//! (`window`), and shares that limit fairly between the rooms (`fair_queue`). The owner holds the calls that a member
//! has sent ahead until the earlier ones are done (`held_calls`).
//!
//! The call of a member on a guest passes through these modules:
//!
//! ```text
//! remote          the guest sends the call
//! host            the owner receives it
//! running_calls   the call goes to the room, once `held_calls` allows that
//! caller          the owner sends the answer and reports it, so that the member's next call can run
//! guest           the answer reaches the member's channel
//! ```

mod absent;
pub(crate) mod caller;
pub(crate) mod fair_queue;
pub(crate) mod guest;
pub(crate) mod held_calls;
pub(crate) mod host;
mod kicks;
pub(crate) mod message;
pub(crate) mod owner;
pub(crate) mod ownership;
pub(crate) mod remote;
mod running_calls;
mod session;
pub(crate) mod snapshots;
mod window;
pub(crate) mod wire;

use std::sync::Arc;

use absent::AbsentNodes;
use caller::{AnswerReport, AnswerReporter};
use guest::Guest;
use owner::Owner;
use ownership::OwnershipRequests;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use wingbeat_channels::hooks::{Inbox, LeaseKeeper, memory};
use wingbeat_channels::{Adapter, EndpointHandle};
use wire::Wire;

/// The parts with which a node shares rooms with others.
pub(crate) struct RoomCluster {
    pub(crate) ownership: Arc<OwnershipRequests>,
    pub(crate) wire: Arc<Wire>,
    pub(crate) owner: Arc<Owner>,
    pub(crate) guest: Guest,
    pub(crate) absent: AbsentNodes,
    /// The input of the task that handles other nodes, until that task starts.
    pub(crate) input: Mutex<Option<HostInput>>,
}

pub(crate) struct HostInput {
    /// The envelopes of other nodes. An envelope that is dropped ends its session.
    pub(crate) inbox: Inbox,
    pub(crate) answers: mpsc::UnboundedReceiver<AnswerReport>,
}

impl RoomCluster {
    pub(crate) fn new(
        adapter: Arc<dyn Adapter>,
        keeper: Arc<LeaseKeeper>,
        inbox: Inbox,
        endpoint: EndpointHandle,
    ) -> Self {
        let ownership = Arc::new(OwnershipRequests::new(keeper));
        let (reports, answers) = mpsc::unbounded_channel();
        let reporter = AnswerReporter(reports);
        let receipts = reporter.clone();
        let return_receipt = Box::new(move |session, receipt| receipts.handle_receipt(session, receipt));
        let wire = Arc::new(Wire::new(adapter, memory(&endpoint).clone(), return_receipt));
        let owner = Arc::new(Owner::new(wire.clone(), memory(&endpoint), reporter));
        let guest = Guest::new(wire.clone(), endpoint);
        Self {
            ownership,
            wire,
            owner,
            guest,
            absent: AbsentNodes::default(),
            input: Mutex::new(Some(HostInput { inbox, answers })),
        }
    }
}
