//! The Yjs document, with its limits and its editions.
//!
//! A document remembers where each deleted character was, so its history only grows. The way back is a new *edition*: a
//! document with the same text and no history. Editions must never be merged, because the text would appear twice.

use yrs::updates::decoder::Decode as _;
use yrs::updates::encoder::Encode as _;
use yrs::{ClientID, Doc, IdSet, OffsetKind, Options, StateVector, Update};
use yrs::{GetString as _, ReadTxn as _, Text as _, Transact as _};

use crate::message::{Rejection, TEXT_NAME};

/// The length in UTF-16 up to which the text can grow. `page/view.js` has the same limit.
const MAX_LENGTH: u64 = 1 << 20;

/// The size up to which the document takes updates. It gets there only if saves fail, because they start new editions.
const MAX_BYTES: usize = 16 << 20;

/// The first text of an edition has an author with a random id from here to 2^53. So a state vector names its edition.
const FIRST_EDITION_ID: u64 = (1 << 53) - (1 << 32);

/// The reason for a client whose document cannot be merged with the room's.
pub(crate) const OTHER_EDITION: &str = "the text has another edition: join again with an empty document";

/// The first part of an update that only deletes.
const NO_INSERTIONS: &[u8] = &[0];

pub(crate) struct Document {
    doc: Doc,
    /// The ids of all characters that were ever inserted, and of those that were deleted. They tell what an update
    /// changes without a look at the whole document. Both include edits that still wait for an earlier one.
    inserted: IdSet,
    deleted: IdSet,
    /// The number of ids that are inserted and not deleted.
    length: u64,
    /// The size when the document was last encoded, plus that of all later changes.
    bytes: usize,
}

impl Document {
    pub(crate) fn decode(encoded: &[u8]) -> Result<Self, Rejection> {
        let update = Update::decode_v1(encoded)?;
        let (inserted, deleted) = (update.insertions(true), update.delete_set().clone());
        let doc = new_doc(ClientID::random());
        doc.transact_mut().apply_update(update)?;
        Ok(Self { doc, length: count(&inserted.diff(&deleted)), inserted, deleted, bytes: encoded.len() })
    }

    /// The whole document as one update. It includes the insertions and deletions that still wait for an earlier edit.
    pub(crate) fn encode(&mut self) -> Vec<u8> {
        let encoded = self.doc.transact().encode_state_as_update_v1(&StateVector::default());
        self.bytes = encoded.len();
        encoded
    }

    /// Says how many edits of each client the document has.
    pub(crate) fn state_vector(&self) -> Vec<u8> {
        self.doc.transact().state_vector().encode_v1()
    }

    /// The update that a client with this state vector lacks. Fails if the client has another edition.
    pub(crate) fn diff(&self, state_vector: &[u8]) -> Result<Vec<u8>, Rejection> {
        let transaction = self.doc.transact();
        let (theirs, ours) = (StateVector::decode_v1(state_vector)?, transaction.state_vector());
        if !theirs.is_empty() && edition(&theirs) != edition(&ours) {
            return Err(OTHER_EDITION.into());
        }
        Ok(if self.is_covered_by(&theirs) {
            // A state vector says nothing about deletions, so the client always gets all of them.
            [NO_INSERTIONS, &self.deleted.encode_v1()].concat()
        } else if self.is_covered_by(&ours) {
            transaction.encode_state_as_update_v1(&theirs)
        } else {
            // An edit is missing. Given the state vector, `yrs` would leave out the edits that come after it.
            transaction.encode_state_as_update_v1(&StateVector::default())
        })
    }

    /// Applies all of the update or, beyond a limit, none of it. Returns what the other clients need, if it has news.
    pub(crate) fn apply(&mut self, encoded: &[u8]) -> Result<Option<Vec<u8>>, Rejection> {
        let update = Update::decode_v1(encoded)?;
        let (added, removed) = (update.insertions(true).diff(&self.inserted), update.delete_set().diff(&self.deleted));
        if added.is_empty() && removed.is_empty() {
            return Ok(None);
        }
        let gained = count(&added.diff(&self.deleted).diff(&removed));
        let length = self.length + gained - count(&removed.intersect(&self.inserted));
        if length > MAX_LENGTH.max(self.length) {
            return Err(format!("the text is full: expected at most {MAX_LENGTH} characters, found {length}").into());
        }
        // An update ends with its deletions. After a join, these are all that the text has ever had.
        let mut change = update.encode_v1();
        change.truncate(change.len() - update.delete_set().encode_v1().len());
        change.extend(removed.encode_v1());
        let bytes = self.bytes + change.len();
        if bytes > MAX_BYTES {
            return Err(format!("too many unsaved edits: expected at most {MAX_BYTES} bytes, found {bytes}").into());
        }

        self.doc.transact_mut().apply_update(update)?;
        self.inserted.merge_with(added);
        self.deleted.merge_with(removed);
        (self.length, self.bytes) = (length, bytes);
        Ok(Some(change))
    }

    /// How many bytes a new edition would save.
    pub(crate) fn history_bytes(&self) -> usize {
        self.bytes.saturating_sub(self.text().len())
    }

    /// A new edition with the same text, as one update.
    pub(crate) fn next_edition(&self) -> Vec<u8> {
        let doc = new_doc(ClientID::new(FIRST_EDITION_ID | ClientID::random().get()));
        let text = doc.get_or_insert_text(TEXT_NAME);
        let mut transaction = doc.transact_mut();
        // The extra character puts the author into the state vector even if the text is empty.
        text.push(&mut transaction, &format!(" {}", self.text()));
        text.remove_range(&mut transaction, 0, 1);
        transaction.encode_update_v1()
    }

    fn text(&self) -> String {
        self.doc.get_or_insert_text(TEXT_NAME).get_string(&self.doc.transact())
    }

    /// Whether a document with this state vector has all insertions.
    fn is_covered_by(&self, known: &StateVector) -> bool {
        self.inserted.iter().all(|(client, ranges)| ranges.iter().all(|range| range.end <= known.get(client)))
    }
}

fn new_doc(client_id: ClientID) -> Doc {
    // JavaScript counts the positions in a text in UTF-16.
    Doc::with_options(Options { client_id, offset_kind: OffsetKind::Utf16, ..Options::default() })
}

/// The first edition has no id.
fn edition(known: &StateVector) -> Option<u64> {
    known.iter().map(|(client, _)| client.get()).filter(|&id| id >= FIRST_EDITION_ID).max()
}

fn count(ids: &IdSet) -> u64 {
    ids.iter().flat_map(|(_, ranges)| ranges.iter()).map(|range| u64::from(range.end - range.start)).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn empty() -> Document {
        Document::decode(&[0, 0]).unwrap()
    }

    /// Returns the update with which a new client replaces `length` characters at `index`.
    fn edit(document: &mut Document, index: u32, length: u32, insert: &str) -> Vec<u8> {
        let doc = new_doc(ClientID::new(ClientID::random().get() >> 21));
        let text = doc.get_or_insert_text(TEXT_NAME);
        doc.transact_mut().apply_update(Update::decode_v1(&document.encode()).unwrap()).unwrap();
        let mut transaction = doc.transact_mut();
        text.remove_range(&mut transaction, index, length);
        text.insert(&mut transaction, index, insert);
        transaction.encode_update_v1()
    }

    fn replace(document: &mut Document, index: u32, length: u32, insert: &str) -> Result<Option<Vec<u8>>, Rejection> {
        let update = edit(document, index, length, insert);
        document.apply(&update)
    }

    #[test]
    fn only_what_is_new_in_an_update_is_passed_on() {
        let mut document = empty();
        replace(&mut document, 0, 0, "one two three").unwrap();
        replace(&mut document, 0, 4, "").unwrap();
        let whole = document.encode();
        assert_eq!(document.apply(&whole).unwrap(), None);

        let deletion = edit(&mut document, 3, 6, "");
        let with_old_deletions = yrs::merge_updates_v1([&document.diff(&document.state_vector()).unwrap(), &deletion]);
        assert_eq!(document.apply(&with_old_deletions.unwrap()).unwrap(), Some(deletion));
        assert_eq!(document.text(), "two");
    }

    #[test]
    fn a_client_that_has_all_edits_gets_only_the_deletions() {
        let mut document = empty();
        replace(&mut document, 0, 0, &"a".repeat(1_000)).unwrap();
        let (known, deletion) = (document.state_vector(), edit(&mut document, 3, 6, ""));
        document.apply(&deletion).unwrap();
        // Without its Yjs document, the answer cannot come from a pass over the text.
        document.doc = new_doc(ClientID::random());
        assert_eq!(document.diff(&known).unwrap(), deletion);
    }

    #[test]
    fn the_limit_counts_the_text_and_not_its_history() {
        let (mut document, max) = (empty(), u32::try_from(MAX_LENGTH).unwrap());
        replace(&mut document, 0, 0, &"🦋".repeat(max as usize / 2)).unwrap();
        let refusal = replace(&mut document, 0, 2, "abc").unwrap_err().to_string();
        assert_eq!(refusal, "the text is full: expected at most 1048576 characters, found 1048577");
        replace(&mut document, 0, max, &"a".repeat(max as usize)).unwrap();

        let mut loaded = Document::decode(&document.encode()).unwrap();
        assert!(replace(&mut loaded, 0, 0, "b").is_err());
        replace(&mut loaded, 0, 1, "b").unwrap();
    }

    #[test]
    fn updates_that_no_save_follows_have_a_limit() {
        let mut document = empty();
        let update = edit(&mut document, 0, 0, "a");
        document.bytes = MAX_BYTES;
        assert!(document.apply(&update).unwrap_err().to_string().starts_with("too many unsaved edits"));
        assert_eq!(document.text(), "");
    }

    #[test]
    fn an_edition_has_the_same_text_and_refuses_clients_of_any_other() {
        for text in ["", "שלום 🦋\n"] {
            let mut first = empty();
            replace(&mut first, 0, 0, "old").unwrap();
            replace(&mut first, 0, 3, text).unwrap();
            // Two nodes can each make one from the same document.
            let [second, rival] = [(); 2].map(|()| Document::decode(&first.next_edition()).unwrap());
            let third = Document::decode(&second.next_edition()).unwrap();
            let editions = [first, second, rival, third];
            for (index, room) in editions.iter().enumerate() {
                assert_eq!(room.text(), text);
                assert_eq!(Document::decode(&room.diff(&empty().state_vector()).unwrap()).unwrap().text(), text);
                for (other, client) in editions.iter().enumerate() {
                    assert_eq!(room.diff(&client.state_vector()).is_ok(), index == other);
                }
            }
        }
    }
}
