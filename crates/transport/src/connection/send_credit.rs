//! Tells other threads whether they may send to a loop's connection without waiting for its worker.
//!
//! Such a thread *posts* each frame to the worker's inbox, and cannot see the connection. So each open loop has a
//! *credit*: the space in its output that the worker has last seen, less the frames that are still posted. A frame
//! within the credit finds space. The sender of any other frame waits for the worker's answer.

use parking_lot::Mutex;

use crate::connection::life::Recipient;
use crate::connection::{Connection, ConnectionMut};
use crate::id::ConnectionId;
use crate::output::PAUSE_OUTPUT_BYTES;
use crate::system;

/// What a frame takes from the credit besides its own memory. So the credit also limits the number of frames.
const FRAME_COST_BYTES: usize = 64;

/// The credits of one worker's loops.
#[derive(Debug, Default)]
pub(crate) struct SendCredits(Mutex<CreditTable>);

#[derive(Debug, Default)]
struct CreditTable {
    /// By the connection's index. Only the open connection of a loop has an entry.
    credits: Vec<Option<Credit>>,
    /// The posted frames of all connections, including closed ones.
    posted_frames: usize,
}

#[derive(Clone, Copy, Debug)]
struct Credit {
    generation: u32,
    space_bytes: u32,
    /// The cost of the frames in the inbox.
    posted_bytes: usize,
}

/// What the sender of a posted frame does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CreditVerdict {
    Continues,
    Waits,
    /// The connection is closed, or its Close is posted.
    Fails,
}

impl CreditTable {
    fn find(&mut self, id: ConnectionId) -> Option<&mut Credit> {
        self.credits.get_mut(id.index as usize)?.as_mut().filter(|credit| credit.generation == id.generation)
    }
}

impl SendCredits {
    pub(crate) fn open(&self, id: ConnectionId, space_bytes: u32) {
        let credits = &mut self.0.lock().credits;
        let index = id.index as usize;
        if credits.len() <= index {
            credits.resize(index + 1, None);
        }
        credits[index] = Some(Credit { generation: id.generation, space_bytes, posted_bytes: 0 });
    }

    /// Makes later sends fail.
    pub(crate) fn close(&self, id: ConnectionId) {
        let mut table = self.0.lock();
        if table.find(id).is_some() {
            table.credits[id.index as usize] = None;
        }
    }

    /// Counts a frame that is about to be posted, unless its send fails. The worker answers with
    /// [`settle`](Self::settle).
    pub(crate) fn take(&self, id: ConnectionId, frame_bytes: usize) -> CreditVerdict {
        let mut table = self.0.lock();
        let Some(credit) = table.find(id) else { return CreditVerdict::Fails };
        credit.posted_bytes += frame_bytes + FRAME_COST_BYTES;
        let is_covered = credit.posted_bytes <= credit.space_bytes as usize;
        table.posted_frames += 1;
        if is_covered { CreditVerdict::Continues } else { CreditVerdict::Waits }
    }

    /// Whether another frame than this one is posted for the connection.
    pub(crate) fn has_more_posted(&self, id: ConnectionId, frame_bytes: usize) -> bool {
        self.0.lock().find(id).is_some_and(|credit| credit.posted_bytes > frame_bytes + FRAME_COST_BYTES)
    }

    /// Records that a posted frame has left the inbox, and that the output then has `space_bytes`.
    pub(crate) fn settle(&self, id: ConnectionId, frame_bytes: usize, space_bytes: u32) {
        let mut table = self.0.lock();
        table.posted_frames -= 1;
        let Some(credit) = table.find(id) else { return };
        credit.posted_bytes -= frame_bytes + FRAME_COST_BYTES;
        credit.space_bytes = space_bytes;
    }

    /// Whether any frame is posted.
    pub(crate) fn has_posted(&self) -> bool {
        self.0.lock().posted_frames > 0
    }
}

impl ConnectionMut<'_> {
    /// Call this when the output gets blocked or moves again, when a message in fragments begins or ends, and before a
    /// task of the same worker posts a frame.
    pub(crate) fn update_credit(&self) {
        if self.life.recipient() != Recipient::Callbacks
            && let Some(credit) = self.turn.credits.0.lock().find(self.id())
        {
            credit.space_bytes = self.space_bytes();
        }
    }
}

impl Connection {
    /// How much may be added to the output before a sender has to wait.
    pub(crate) fn space_bytes(&self) -> u32 {
        // A send may return before its write only if the end of the process waits for that write.
        if self.is_streaming || !system::EXIT_CALLS_HANDLERS {
            return 0;
        }
        let max_bytes = PAUSE_OUTPUT_BYTES
            .min(self.options.max_output_bytes)
            .min(self.options.max_output_messages.saturating_mul(FRAME_COST_BYTES));
        max_bytes.saturating_sub(self.output.undroppable_bytes()) as u32
    }
}

#[cfg(test)]
mod tests {
    use super::CreditVerdict::{Continues, Fails, Waits};
    use super::*;
    use crate::id::WorkerId;

    const ID: ConnectionId = ConnectionId { index: 3, generation: 7, worker: WorkerId(0) };

    #[test]
    fn the_credit_is_the_space_less_the_posted_frames() {
        let credits = SendCredits::default();
        credits.open(ID, 1000);
        assert_eq!([400, 400, 400, 0].map(|bytes| credits.take(ID, bytes)), [Continues, Continues, Waits, Waits]);
        credits.settle(ID, 400, 1000);
        credits.settle(ID, 400, 1000);
        assert_eq!([400, 0].map(|bytes| credits.take(ID, bytes)), [Continues, Waits]);
        for bytes in [400, 0, 400, 0] {
            assert!(credits.has_posted());
            credits.settle(ID, bytes, 500);
        }
        assert!(!credits.has_posted());
        assert_eq!([400, 400].map(|bytes| credits.take(ID, bytes)), [Continues, Waits]);
    }

    #[test]
    fn an_old_id_neither_takes_nor_ends_the_credit_of_a_new_connection() {
        let credits = SendCredits::default();
        let new = ConnectionId { generation: 8, ..ID };
        credits.open(ID, 1000);
        assert_eq!(credits.take(ID, 0), Continues);
        credits.close(ID);
        credits.open(new, 1000);
        credits.settle(ID, 0, 0);
        credits.close(ID);
        assert_eq!([ID, new].map(|id| credits.take(id, 900)), [Fails, Continues]);
    }
}
