//! Half a surrogate pair: the rest of an emoji that a program cut in two. It happens where strings are UTF-16, as in
//! browsers.
//!
//! JSON can express it as an escape (`"\ud83d"`), and some encoders write it as three bytes of invalid UTF-8
//! (`ed a0 bd`). Rust strings cannot contain it, so U+FFFD replaces it, as `TextDecoder` does. Both forms have the same
//! length as their replacement, so all other text keeps its offset. Callers rely on that to borrow from the original.

use alloc::borrow::Cow;
use alloc::string::{FromUtf8Error, String};
use alloc::vec::Vec;

/// The length of an escape such as `\ud83d`.
const ESCAPE_BYTES: usize = 6;

/// Replaces each escaped half of a surrogate pair in a JSON text, such as `\ud83d` alone, with `\ufffd`. Borrows the
/// text if there is none.
pub fn replace_half_surrogates(json: &str) -> Cow<'_, str> {
    let mut repaired = String::new();
    let mut copied = 0;
    let mut at = 0;
    while let Some(distance) = json[at..].find('\\') {
        at += distance;
        let is_half = match code_unit(json, at) {
            Some(0xD800..=0xDBFF) => !matches!(code_unit(json, at + ESCAPE_BYTES), Some(0xDC00..=0xDFFF)),
            Some(0xDC00..=0xDFFF) => true,
            // Skip both characters: the second one of `\\` does not begin an escape.
            _ => {
                at += json[at..].chars().take(2).map(char::len_utf8).sum::<usize>();
                continue;
            }
        };
        if is_half {
            repaired.push_str(&json[copied..at]);
            repaired.push_str("\\ufffd");
            at += ESCAPE_BYTES;
            copied = at;
        } else {
            // Skip both escapes of a whole pair.
            at += 2 * ESCAPE_BYTES;
        }
    }
    if copied == 0 {
        return Cow::Borrowed(json);
    }
    repaired.push_str(&json[copied..]);
    Cow::Owned(repaired)
}

/// The UTF-16 code unit of the escape `\uXXXX` at offset `at`, if there is one.
fn code_unit(json: &str, at: usize) -> Option<u16> {
    let digits = json.get(at..at + ESCAPE_BYTES)?.strip_prefix("\\u")?;
    // `from_str_radix` would also accept a plus sign.
    if !digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return None;
    }
    u16::from_str_radix(digits, 16).ok()
}

/// Replaces each half of a surrogate pair in bytes that are otherwise UTF-8.
pub(crate) fn replace_in_utf8(bytes: &mut [u8]) {
    let mut at = 0;
    while let Some(rest) = bytes.get_mut(at..).filter(|rest| rest.len() >= 3) {
        match rest {
            // These three bytes encode a surrogate. They never occur in valid UTF-8, so no valid character is replaced.
            [first @ 0xED, second @ 0xA0..=0xBF, third @ 0x80..=0xBF, ..] => {
                *first = 0xEF;
                *second = 0xBF;
                *third = 0xBD;
                at += 3;
            }
            _ => at += 1,
        }
    }
}

/// Converts bytes to text like `String::from_utf8`, but replaces each half of a surrogate pair with U+FFFD.
///
/// # Errors
/// Other bytes are not UTF-8.
pub fn from_utf8(bytes: Vec<u8>) -> Result<String, FromUtf8Error> {
    String::from_utf8(bytes).or_else(|error| {
        let mut bytes = error.into_bytes();
        replace_in_utf8(&mut bytes);
        String::from_utf8(bytes)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::borrow::ToOwned;
    use proptest::prelude::*;

    #[test]
    fn halves_become_replacement_characters_and_pairs_stay() {
        for (json, expected) in [
            (r#""hi \ud83d""#, r#""hi \ufffd""#),
            (r#""\uD83D\uDE00""#, r#""\uD83D\uDE00""#),
            (r#""\ude00\ud83d""#, r#""\ufffd\ufffd""#),
            (r#""\ud83d\ud83d\ude00\ude00""#, r#""\ufffd\ud83d\ude00\ufffd""#),
            (r#""\\ud83d""#, r#""\\ud83d""#),
            (r#""\\\ud83d""#, r#""\\\ufffd""#),
            (r#""\ud83d\n\u00e9é\é""#, r#""\ufffd\n\u00e9é\é""#),
            (r#""\ud83"#, r#""\ud83"#),
            (r#""\u+83d\"#, r#""\u+83d\"#),
        ] {
            assert_eq!(replace_half_surrogates(json), expected);
        }
    }

    #[test]
    fn halves_in_utf8_become_replacement_characters_and_nothing_else_does() {
        for (bytes, expected) in [
            (&b"a\xED\xA0\xBD"[..], Some("a\u{FFFD}")),
            (b"\xED\xB8\x80\xED\xA0\xBDb", Some("\u{FFFD}\u{FFFD}b")),
            ("\u{D7FF}é😀".as_bytes(), Some("\u{D7FF}é😀")),
            (b"\xED\xA0", None),
            (b"\xFF", None),
        ] {
            assert_eq!(from_utf8(bytes.to_owned()).ok().as_deref(), expected, "{bytes:x?}");
        }
    }

    proptest! {
        /// For any UTF-16 text of a browser, the repaired JSON equals the result of `TextDecoder` and has the same
        /// length.
        #[test]
        fn any_text_of_a_browser(units in prop::collection::vec(prop_oneof![0xD7F0..0xE010_u16, 0x20..0x7F_u16], 0..12)) {
            let json: String = units.iter().map(|unit| alloc::format!("\\u{unit:04x}")).collect();
            let json = alloc::format!("\"{json}\"");
            let repaired = replace_half_surrogates(&json);
            prop_assert_eq!(repaired.len(), json.len());
            prop_assert_eq!(serde_json::from_str::<String>(&repaired).unwrap(), String::from_utf16_lossy(&units));
        }
    }
}
