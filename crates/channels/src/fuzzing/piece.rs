//! Checks the parser for the pieces of answers. It accepts only JSON objects, and reads back each piece that it has
//! accepted from the form in which a checkpoint stores it.

use serde::de::IgnoredAny;

use crate::history::Piece;

/// The input: the payload of a `piece` event.
pub fn piece(data: &[u8]) {
    let Some(piece) = Piece::parse(data) else { return };
    assert!(data.trim_ascii_start().starts_with(b"{"));
    assert!(serde_json::from_slice::<IgnoredAny>(data).is_ok());
    let stored = piece.to_payload();
    assert!(stored.get().len() < 2_000, "a state is small");
    assert_eq!(Piece::parse(stored.get().as_bytes()), Some(piece));
}
