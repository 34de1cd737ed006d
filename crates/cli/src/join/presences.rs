//! The presences of the channel as text: in the prompt, and as a list.

use serde_json::{Map, Value, json};
use wingbeat::channels_client::{Meta, Presences};
use wingbeat_base::escaped::Escaped;

use crate::console::readable;

/// Maximum number of presences in the prompt, and of characters of each name.
const MAX_NAMES: usize = 4;
const MAX_NAME_LETTERS: usize = 12;

/// One line for each presence, with its metadata.
pub(super) fn list(present: &Presences) -> Vec<String> {
    if present.is_empty() {
        return vec!["no presences: the channel is empty, or the server does not track presence in it".to_owned()];
    }
    // Hide the field `phx_ref_prev`, which is only for the presence protocol and tells the user nothing.
    let known = |meta: &Meta| meta.fields.iter().filter(|(name, _)| *name != "phx_ref_prev").map(own).collect();
    let lines = present.iter().map(|(key, entry)| {
        let metas: Vec<Map<String, Value>> = entry.metas.iter().map(known).collect();
        Escaped(format_args!("{key} {}", json!(metas))).to_string()
    });
    lines.collect()
}

/// The prompt, with the first presences.
pub(super) fn prompt(present: &Presences) -> String {
    if present.is_empty() {
        return "> ".to_owned();
    }
    let short =
        |key: &String| readable(key).chars().take(MAX_NAME_LETTERS).collect::<String>().replace(['\n', '\t'], " ");
    let names: Vec<_> = present.keys().take(MAX_NAMES).map(short).collect();
    let names = names.join(", ");
    match present.len().saturating_sub(MAX_NAMES) {
        0 => format!("[{names}] > "),
        more => format!("[{names} and {more} more] > "),
    }
}

fn own((name, value): (&String, &Value)) -> (String, Value) {
    (name.clone(), value.clone())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn the_prompt_shows_the_first_presences() {
        let present = |names: &[&str]| names.iter().map(|name| ((*name).to_owned(), Arc::default())).collect();
        for (names, expected) in [
            (&[][..], "> "),
            (&["ada", "bob"], "[ada, bob] > "),
            (&["a", "b", "c", "d", "e", "f"], "[a, b, c, d and 2 more] > "),
            (&["a name of many letters"], "[a name of ma] > "),
            (&["\u{1b}[2J\n"], "[\\u{1b}[2J ] > "),
        ] {
            assert_eq!(prompt(&present(names)), expected);
        }
    }
}
