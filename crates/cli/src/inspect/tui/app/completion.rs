//! Suggests completions for the last word of a filter.

use wingbeat::inspector::hooks::KEYS;

/// A suggested completion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in super::super) struct Suggestion {
    /// The completed word, including the part that the user has already typed.
    pub(in super::super) text: String,
    /// A sentence that says which frames the suggested word matches.
    pub(in super::super) about: &'static str,
}

/// Returns where the last word of `before` begins, in bytes, and its completions. Only a filter key, such as `topic:`,
/// and its value can be completed.
pub(in super::super) fn suggestions(before: &str) -> (usize, Vec<Suggestion>) {
    let word = before.rsplit(|letter: char| letter.is_whitespace() || letter == '(').next().unwrap_or_default();
    // A negated word is completed like any other.
    let word = word.trim_start_matches(['-', '!']);
    let start = before.len() - word.len();

    let Some((name, value)) = word.split_once(':') else {
        let keys = KEYS.iter().filter(|key| begins(key.name, word));
        return (start, keys.map(|key| Suggestion { text: format!("{}:", key.name), about: key.about }).collect());
    };
    let Some(key) = KEYS.iter().find(|key| key.name.eq_ignore_ascii_case(name)) else { return (start, Vec::new()) };
    // The value can be a list with commas. Only its last item is completed.
    let (others, last) = value.rfind(',').map_or(("", value), |at| value.split_at(at + 1));
    let choices = key.choices.iter().filter(|choice| begins(choice.name, last));
    let mut found: Vec<_> = choices
        .map(|choice| Suggestion { text: format!("{}:{others}{}", key.name, choice.name), about: choice.about })
        .collect();
    if key.choices.is_empty() && value.is_empty() {
        found.push(Suggestion { text: key.example.to_owned(), about: key.about });
    }
    (start, found)
}

fn begins(name: &str, start: &str) -> bool {
    name.get(..start.len()).is_some_and(|beginning| beginning.eq_ignore_ascii_case(start))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_become_keys_and_values() {
        for (before, start, expected) in [
            ("to", 0, &["topic:"][..]),
            ("hello -P", 7, &["protocol:", "path:"]),
            ("(from:", 1, &["from:client", "from:server"]),
            ("opcode:ping,po", 0, &["opcode:ping,pong"]),
            ("size:", 0, &["size:>1k"]),
            ("size:>1", 0, &[]),
            ("https:", 0, &[]),
            ("ä", 0, &[]),
        ] {
            let (found_at, found) = suggestions(before);
            let texts: Vec<_> = found.iter().map(|suggestion| suggestion.text.as_str()).collect();
            assert_eq!((found_at, texts.as_slice()), (start, expected), "{before}");
        }
        assert_eq!(suggestions("").1.len(), KEYS.len(), "whoever has typed nothing yet sees all");
    }

    #[test]
    fn a_word_begins_after_whitespace_of_several_bytes() {
        for space in ['\u{a0}', '\u{3000}'] {
            let (start, found) = suggestions(&format!("a{space}-to"));
            assert_eq!(start, "a-".len() + space.len_utf8(), "{space:?}");
            assert_eq!(found[0].text, "topic:", "{space:?}");
        }
    }
}
