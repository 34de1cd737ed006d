//! Converts one presence between Erlang terms and JSON. A presence that cannot be converted is left out, but the other
//! presences of the same message are still used. This file does no IO.

use serde_json::value::RawValue;
use wingbeat_channels::hooks::SharedPresence;
use wingbeat_token::hooks::etf::{Limits, Reader, Term};

use super::message::TrackerEntry;
use super::{AtomKeys, check_topic};
use crate::phoenix::drops::shown;
use crate::phoenix::format::{MAX_DEPTH, StructFields, from_json, to_json};

/// The limit for one meta, as a term and as JSON. The endpoint also applies a lower limit for each topic.
const MAX_META_BYTES: usize = 1 << 20;

const LIMITS: Limits = Limits { max_depth: MAX_DEPTH, max_terms: MAX_META_BYTES, keeps_all: true };

pub(super) const PHX_REF: &str = "phx_ref";
pub(super) const PHX_REF_PREV: &str = "phx_ref_prev";

/// Why a presence is not passed between Phoenix and this node. The reason contains no values from the presence's key or
/// meta.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct SkippedPresence {
    pub(super) topic: String,
    pub(super) reason: String,
}

impl SkippedPresence {
    pub(super) fn new(topic: &str, reason: String) -> Self {
        Self { topic: shown(topic).into(), reason }
    }
}

/// Converts an entry of Phoenix's Tracker to a presence, with the JSON that the clients of Phoenix get.
pub(super) fn to_presence(entry: &TrackerEntry<'_>, structs: &StructFields) -> Result<SharedPresence, SkippedPresence> {
    let topic = decode(entry.topic).map_err(|reason| SkippedPresence::new("", reason))?;
    let topic = topic.as_text().ok_or_else(|| SkippedPresence::new("", "expected a string as the topic".into()))?;
    read_presence(topic, entry, structs).map_err(|reason| SkippedPresence::new(topic, reason))
}

fn read_presence(topic: &str, entry: &TrackerEntry<'_>, structs: &StructFields) -> Result<SharedPresence, String> {
    // Phoenix shows a presence's key to clients as Elixir's `to_string` returns it, so this node converts it in the
    // same way.
    let key = match decode(entry.key)? {
        Term::Atom(name) if name == "nil" => String::new(),
        Term::Atom(name) => name,
        Term::Integer(number) => number.to_string(),
        other => other.as_text().ok_or("expected a string, an integer or an atom as the key")?.into(),
    };
    let mut meta = decode(entry.meta)?;
    let text = |name| meta.field(name).and_then(Term::as_text).map(String::from);
    let phx_ref = text(PHX_REF).ok_or("expected a map with a phx_ref as the meta")?;
    let phx_ref_prev = text(PHX_REF_PREV);
    if let Term::Map(entries) = &mut meta {
        entries.retain(|(key, _)| !matches!(key.as_atom(), Some(PHX_REF | PHX_REF_PREV)));
    }
    let json = to_json(&meta, structs, MAX_META_BYTES).map_err(|error| error.to_string())?;
    Ok(SharedPresence { topic: topic.into(), key: key.into(), phx_ref, phx_ref_prev, json })
}

fn decode(bytes: &[u8]) -> Result<Term, String> {
    if bytes.len() > MAX_META_BYTES {
        return Err(format!("expected a term of at most {MAX_META_BYTES} bytes, got {}", bytes.len()));
    }
    Reader::new(bytes, LIMITS).term().map_err(|error| error.to_string())
}

/// Converts a presence of this node to the terms of its topic, its key and its meta. In the meta, `phx_ref` and
/// `phx_ref_prev` are atoms, as Phoenix requires.
pub(super) fn to_terms(presence: &SharedPresence, atom_keys: &AtomKeys) -> Result<[Term; 3], String> {
    check_topic(&presence.topic).map_err(|error| error.to_string())?;
    let json: &RawValue = serde_json::from_str(&presence.json).map_err(|error| error.to_string())?;
    let mut meta = from_json(json).map_err(|error| error.to_string())?;
    atom_keys.apply(&mut meta);
    let Term::Map(mut meta) = meta else {
        return Err("expected an object as the meta".into());
    };
    meta.push((Term::atom(PHX_REF), Term::text(&presence.phx_ref)));
    if let Some(previous) = &presence.phx_ref_prev {
        meta.push((Term::atom(PHX_REF_PREV), Term::text(previous)));
    }
    Ok([Term::text(&presence.topic), Term::text(&presence.key), Term::Map(meta)])
}
