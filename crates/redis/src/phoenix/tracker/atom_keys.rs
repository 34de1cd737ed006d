//! The keys of a meta that Phoenix gets as atoms. Erlang never frees an atom, so only the application can choose these
//! keys. A client never can.

use wingbeat_token::hooks::etf::Term;

use super::convert::{PHX_REF, PHX_REF_PREV};
use crate::phoenix::drops::shown;

const MAX_ATOM_BYTES: usize = 255;

/// The keys that the application may not choose. With the atom `__struct__`, Elixir would take a client's map for a
/// struct. The other two are atoms that the node adds to metas itself.
const RESERVED: [&str; 3] = ["__struct__", PHX_REF, PHX_REF_PREV];

/// The keys of a meta that the application wants Phoenix to get as atoms.
#[derive(Clone, Debug, Default)]
pub(in crate::phoenix) struct AtomKeys(Vec<String>);

impl AtomKeys {
    pub(in crate::phoenix) fn new(keys: Vec<String>) -> Result<Self, String> {
        match keys.iter().find(|key| key.len() > MAX_ATOM_BYTES || RESERVED.contains(&key.as_str())) {
            Some(key) => Err(format!(
                "expected an atom key of at most {MAX_ATOM_BYTES} bytes that is none of {RESERVED:?}, got {:?}",
                shown(key)
            )),
            None => Ok(Self(keys)),
        }
    }

    /// Turns the chosen keys into atoms, in all maps of a term that was converted from JSON.
    pub(super) fn apply(&self, term: &mut Term) {
        match term {
            Term::List(items) => {
                for item in items {
                    self.apply(item);
                }
            }
            Term::Map(entries) => {
                for (key, value) in entries {
                    if let Some(name) = self.0.iter().find(|name| key.as_text() == Some(name.as_str())) {
                        *key = Term::atom(name);
                    }
                    self.apply(value);
                }
            }
            _ => {}
        }
    }
}
