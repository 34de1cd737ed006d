//! Sends for a task that cannot reach the connection: it runs on another thread, or a job in the inbox must run first.
//!
//! The task *posts* each frame to the worker's inbox. It continues at once if the connection's credit covers the frame;
//! see `connection/send_credit.rs`. So it may hold a lock for which that worker waits. `last_writes.rs` ensures that
//! the frame is written even if the program ends right away.

use tokio::sync::oneshot;

use crate::connection::send_credit::CreditVerdict;
use crate::connection::{ConnectionMut, SpaceNotifier};
use crate::handle::ConnectionHandle;
use crate::id::ConnectionId;
use crate::recv_loop::direct_send::{Sent, write};
use crate::send_error::SendError;
use crate::worker::turn::Turn;

impl ConnectionHandle {
    /// Makes the worker call `send`, which adds a frame that holds `bytes` of memory to the output, and then write.
    /// A full inbox does not refuse this, but makes the sender wait.
    pub(crate) fn post_frame(
        &self,
        bytes: usize,
        send: impl FnOnce(&mut ConnectionMut<'_>) -> Result<(), SendError> + Send + 'static,
    ) -> Sent {
        let id = self.id;
        let must_wait = match self.inbox.credits().take(id, bytes) {
            CreditVerdict::Continues => self.inbox.is_half_full(),
            CreditVerdict::Waits => true,
            CreditVerdict::Fails => return Err(SendError::Closed),
        };
        let (notifier, outcome) = must_wait.then(oneshot::channel).unzip();
        self.inbox.post_anytime_job(Box::new(move |turn| send_posted(turn, id, bytes, send, notifier)), bytes)?;
        Ok(outcome)
    }
}

/// The worker's side of `post_frame`. If the connection is gone, `notifier` is dropped, which tells its receiver.
fn send_posted(
    turn: &mut Turn,
    id: ConnectionId,
    bytes: usize,
    send: impl FnOnce(&mut ConnectionMut<'_>) -> Result<(), SendError>,
    notifier: Option<SpaceNotifier>,
) {
    turn.relieve_cork();
    let Some(mut connection) = turn.find(id) else { return turn.state.credits.settle(id, bytes, 0) };
    let mut sent = send(&mut connection);
    // The frames that are posted for a connection share the write of the last one.
    if notifier.is_some() || !connection.turn.credits.has_more_posted(id, bytes) {
        let written = write(&mut connection);
        sent = sent.and(written);
    }
    connection.turn.credits.settle(id, bytes, connection.space_bytes());

    let Some(notifier) = notifier else { return };
    if connection.check_open().is_ok() {
        connection.tell_when_written(notifier, sent);
    } else {
        // No message follows a Close, so the sender needs no space.
        let _ = notifier.send(sent);
    }
}
