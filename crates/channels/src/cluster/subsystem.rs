//! The parts of a node that exchange messages of their own with other nodes. Each has an event that applications must
//! not broadcast, and registers a handler for the envelopes with this event.

use std::sync::OnceLock;

use wingbeat_phoenix::events;

use crate::envelope::Envelope;

/// A part of a node that exchanges messages of its own with the same part of the other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Subsystem {
    Presence,
    Survey,
    Rooms,
    Nodes,
    Online,
}

impl Subsystem {
    const ALL: [Self; 5] = [Self::Presence, Self::Survey, Self::Rooms, Self::Nodes, Self::Online];

    /// The event of the subsystem's envelopes. Nodes of all releases must agree on it.
    pub(crate) const fn event(self) -> &'static str {
        match self {
            Self::Presence => "phx_presence",
            Self::Survey => "phx_survey",
            // These subsystems reuse events of the protocol, which no application can broadcast.
            Self::Rooms => events::JOIN,
            Self::Nodes => events::LEAVE,
            Self::Online => events::REPLY,
        }
    }

    /// The subsystem whose envelopes have this event.
    pub(crate) fn of(event: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|subsystem| subsystem.event() == event)
    }
}

/// The handler for the envelopes that a subsystem receives from other nodes. Must not block.
type SubsystemHandler = Box<dyn Fn(Envelope) + Send + Sync>;

/// The handler of each subsystem for envelopes of other nodes.
#[derive(Default)]
pub(super) struct SubsystemHandlers([OnceLock<SubsystemHandler>; Subsystem::ALL.len()]);

impl SubsystemHandlers {
    /// # Panics
    /// If `subsystem` has a handler already.
    pub(super) fn register(&self, subsystem: Subsystem, handler: SubsystemHandler) {
        assert!(self.0[subsystem as usize].set(handler).is_ok(), "an endpoint starts once");
    }

    /// Drops the envelope if this node does not run `subsystem`, or has not started it yet.
    pub(super) fn dispatch(&self, subsystem: Subsystem, envelope: Envelope) {
        if let Some(handler) = self.0[subsystem as usize].get() {
            handler(envelope);
        }
    }
}
