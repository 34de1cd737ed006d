//! Counts the connections that hyper serves, so that their worker does not end before them when the server shuts down.

use std::net::IpAddr;

use crate::budget::{ClientCharge, HTTP_CONNECTION_BYTES};
use crate::connection::quota::{ConnectionPermit, ConnectionQuota, QuotaExceeded};
use crate::send_error::SendError;
use crate::worker::command::Command;
use crate::worker::inbox::Inbox;
use crate::worker::task_guard::TaskGuard;
use crate::worker::turn::Turn;

/// Counts a connection that hyper serves. The connection's worker does not end before the permit is dropped.
pub(crate) struct HttpPermit {
    /// Counts the connection towards the server's connection limits.
    permit: Option<ConnectionPermit>,
    /// Counts hyper's buffers in the server's memory.
    buffers: Option<ClientCharge>,
    inbox: Inbox,
    /// Keeps all other workers running during a shutdown, too, because a request may broadcast to them.
    guard: Option<TaskGuard>,
}

impl HttpPermit {
    /// Creates the permit for a connection that the worker passes to hyper.
    pub(crate) fn new(permit: ConnectionPermit, turn: &Turn) -> Self {
        let inbox = turn.workers.inbox(turn.worker()).clone();
        inbox.http().add();
        let buffers = Some(turn.workers.memory().charge(HTTP_CONNECTION_BYTES));
        Self { permit: Some(permit), buffers, guard: Some(TaskGuard::new(inbox.tasks())), inbox }
    }

    /// Creates the permit for a connection that a worker will take over. The worker does not end before it has done so.
    ///
    /// # Errors
    /// The worker has ended.
    pub(crate) fn announce(inbox: Inbox) -> Result<Self, SendError> {
        inbox.http().add();
        let permit = Self { permit: None, buffers: None, guard: Some(TaskGuard::new(inbox.tasks())), inbox };
        permit.wake_worker()?;
        Ok(permit)
    }

    /// Posts an empty job, only to make the worker run its event loop once and then publish its statistics.
    fn wake_worker(&self) -> Result<(), SendError> {
        self.inbox.post_always(Command::Run(Box::new(|_| {})))
    }

    pub(crate) fn connection(&self) -> Option<&ConnectionPermit> {
        self.permit.as_ref()
    }

    /// Stops counting the HTTP connection towards the connection limits and as an unfinished request. Call this for a
    /// streamed response whose body comes from an in-memory connection, which is counted instead. At a shutdown, the
    /// worker still waits for the HTTP connection to end.
    pub(crate) fn uncount(&mut self) {
        self.permit = None;
        self.buffers = None;
        self.guard = None;
    }

    /// Takes out the [`ConnectionPermit`] for the WebSocket that this connection becomes, and counts it for the address
    /// `counted_for`. The worker still does not end before `self` is dropped. If the address has too many connections,
    /// this fails and `self` keeps the permit, because the HTTP connection continues.
    pub(crate) fn take_for(
        &mut self,
        counted_for: Option<IpAddr>,
        quota: &ConnectionQuota,
    ) -> Result<ConnectionPermit, QuotaExceeded> {
        let permit = self.permit.as_mut().ok_or(QuotaExceeded::Server)?;
        if let Some(address) = counted_for
            && !quota.assign(permit, address)
        {
            return Err(QuotaExceeded::Address);
        }
        self.permit.take().ok_or(QuotaExceeded::Server)
    }
}

impl Drop for HttpPermit {
    fn drop(&mut self) {
        let must_wake = self.inbox.http().remove();
        if must_wake {
            let _ = self.wake_worker();
        }
    }
}
