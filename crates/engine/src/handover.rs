//! Lets an adapter replace its connection within one session, so that the rest of the node notices no outage. Each
//! connection gets a [fork](Session::fork) of the session, and only one fork at a time delivers its packets.

use std::fmt;
use std::time::Instant;

use crate::overlap::Overlap;
use crate::{Fault, Session};

/// Decides which of the packets that the forks of a session receive are delivered.
#[derive(Default)]
pub(crate) struct PacketGate {
    /// The number of the connection that is in use. During a handover, that of the old one.
    current: u64,
    /// The number of the newest connection.
    newest: u64,
    overlap: Option<Overlap>,
}

impl PacketGate {
    pub(crate) fn admits(&mut self, connection: u64, payload: &[u8]) -> bool {
        match &mut self.overlap {
            Some(overlap) if connection == self.current => overlap.handle_old(payload),
            Some(overlap) if connection == self.newest => overlap.handle_new(payload, Instant::now()),
            _ => connection == self.current,
        }
    }

    /// The new connection receives what the old one sends. That must not be delivered, like any other copy.
    pub(crate) fn handle_sent(&mut self, connection: u64, payload: &[u8]) {
        if connection == self.current
            && let Some(overlap) = &mut self.overlap
        {
            overlap.handle_old(payload);
        }
    }
}

/// The time in which two connections receive the same packets. A session has one handover at a time.
///
/// Keep it after the [switch](Self::switch) until the new connection has caught up. Dropping it before the switch ends
/// the new connection's session.
pub struct Handover {
    next: Session,
    has_switched: bool,
}

impl fmt::Debug for Handover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Handover").field("has_switched", &self.has_switched).finish_non_exhaustive()
    }
}

impl Handover {
    /// Begins a handover. Call this before the new connection subscribes.
    #[must_use]
    pub fn begin(session: &Session) -> Self {
        let mut next = session.fork();
        let mut gate = session.gate.lock();
        gate.newest += 1;
        gate.overlap = Some(Overlap::new(Instant::now()));
        next.connection = gate.newest;
        Self { next, has_switched: false }
    }

    /// The session for the new connection.
    #[must_use]
    pub fn session(&self) -> Session {
        self.next.clone()
    }

    /// Delivers the packets of the new connection from now on. Call this on the link's thread, once the old connection
    /// has brought all packets from before the new one had its subscriptions.
    ///
    /// # Errors
    /// One connection was too far ahead of the other. The old one stays in use.
    pub fn switch(&mut self) -> Result<(), Fault> {
        let held = self.next.gate.lock().overlap.as_mut().and_then(Overlap::switch);
        let held = held.ok_or("one connection is too far ahead of the other")?;
        self.has_switched = true;
        for payload in held {
            self.next.deliver_admitted(&payload);
        }
        Ok(())
    }
}

impl Drop for Handover {
    fn drop(&mut self) {
        let mut gate = self.next.gate.lock();
        gate.overlap = None;
        if self.has_switched {
            gate.current = self.next.connection;
        } else {
            self.next.end("the node has not moved to this connection");
        }
    }
}
