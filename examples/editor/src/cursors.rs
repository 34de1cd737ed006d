//! The cursors of the members, which Yjs calls awareness states. They are not saved.

use std::collections::HashMap;

/// The state of a client that has no cursor.
const NONE: &str = "null";

#[derive(Clone, PartialEq)]
pub(crate) struct Cursor {
    /// The Yjs id of the client. Unlike the id of a member, it stays the same when the client joins again.
    pub(crate) client: u64,
    /// Grows with each change.
    pub(crate) clock: u64,
    /// JSON, with the name and the selection.
    pub(crate) state: String,
}

/// At most one cursor for each member, by the member's id.
#[derive(Default)]
pub(crate) struct Cursors(HashMap<u64, Cursor>);

impl Cursors {
    pub(crate) fn all(&self) -> Vec<Cursor> {
        self.0.values().cloned().collect()
    }

    /// Keeps and returns the member's own cursor, if it is among those that it has sent and has changed. The others are
    /// ignored: by default, a client sends back each cursor that it receives.
    pub(crate) fn update(&mut self, member: u64, sent: Vec<Cursor>) -> Option<Cursor> {
        let cursor = sent.into_iter().find(|cursor| self.belongs_to(member, cursor))?;
        // A client can be back before the room knows that its former node has died. Its cursor must outlast that leave.
        self.0.retain(|_, other| other.client != cursor.client);
        self.0.insert(member, cursor.clone());
        Some(cursor)
    }

    /// Forgets the member's cursor, and returns the state that removes it from the clients.
    pub(crate) fn remove(&mut self, member: u64) -> Option<Cursor> {
        Some(Cursor { state: NONE.into(), ..self.0.remove(&member)? })
    }

    /// A member's own cursor is the first one that it sends and the room does not have yet.
    fn belongs_to(&self, member: u64, cursor: &Cursor) -> bool {
        let is_known = |known: &Cursor| known.client == cursor.client && known.clock >= cursor.clock;
        match self.0.get(&member) {
            Some(own) => own.client == cursor.client && own != cursor,
            None => cursor.state != NONE && !self.0.values().any(is_known),
        }
    }
}
