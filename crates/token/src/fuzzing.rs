//! Checks the Erlang terms in tokens: each term that can be decoded can be encoded, and then decoded again.

use serde::de::IgnoredAny;

use crate::etf::{MAX_DEPTH, Term, decode, encode, from_term, to_term};

/// The input: one term, with its version byte.
pub fn terms(data: &[u8]) {
    let Ok(term) = decode(data) else { return };
    assert!(term.depth() <= MAX_DEPTH, "{} levels", term.depth());
    let written = encode(&term);
    let again = decode(&written).expect("we read what we write");
    assert_eq!(again.depth(), term.depth());
    assert_eq!(encode(&again), written, "written twice alike");

    let _ = from_term::<IgnoredAny>(term.clone());
    let _ = from_term::<Vec<(String, i32)>>(term.clone());
    let Ok(value) = from_term::<serde_json::Value>(term) else { return };
    // A JSON value stays the same when it is converted to a term and back.
    let ours = to_term(&value).expect("JSON is terms");
    let Ok(back) = from_term::<serde_json::Value>(ours.clone()) else {
        panic!("{value} does not come back");
    };
    assert_eq!(back, value);
    if let Term::Map(entries) = ours {
        assert!(entries.iter().all(|(key, _)| matches!(key, Term::Binary(_))), "keys of JSON are strings");
    }
}
