//! Checks JSON that the server only passes on. One pass finds out whether a value is valid, and whether it is
//! [readable](crate::readable) for every client.
//!
//! The scan explains nothing. If it returns `None`, the caller asks serde_json, which accepts the value or names the
//! error.
//!
//! Each `scan_*` and `skip_*` function reads one thing at the start of a text, and returns the rest of that text.

use alloc::string::String;
use core::ptr;

use serde::Deserialize as _;
use serde_json::value::RawValue;

use crate::readable::MAX_DEPTH;

/// A number within both of these limits is below 1e299, so it fits a float.
const SHORT_NUMBER_BYTES: usize = 200;
const SHORT_EXPONENT_DIGITS: usize = 2;
/// serde_json allows no object in a `RawValue` to begin with this key.
const RESERVED_KEY: &str = "$serde_json::private::RawValue";

/// Reads a whole text that is one valid and readable value.
#[inline]
pub fn scan_json(json: &str) -> Option<&RawValue> {
    let (value, rest) = scan_value(json)?;
    rest.is_empty().then_some(value)
}

/// Reads a valid and readable value, and the white space around it.
#[allow(
    unsafe_code,
    reason = "each safe way to make a `RawValue` parses the text again, which takes longer than the scan"
)]
pub fn scan_value(json: &str) -> Option<(&RawValue, &str)> {
    let json = tail(json, skip_space(json.as_bytes()));
    let rest = skip_value(json.as_bytes(), MAX_DEPTH)?;
    let text = &json[..json.len() - rest.len()];
    const { assert!(size_of_val(RawValue::NULL) == "null".len() && align_of_val(RawValue::NULL) == 1) };
    // SAFETY: a `RawValue` is a transparent wrapper of a `str`, and the assertion stops the build if it gets another
    // field. Its text must be one valid value without white space around it, which `skip_value` has just checked.
    let value = unsafe { &*(ptr::from_ref(text) as *const RawValue) };
    Some((value, tail(json, skip_space(rest))))
}

/// Reads an object, and the white space around it. `member` gets each key as it is written, with any escapes, and the
/// text after the colon. It must read the value, and return the rest.
pub fn scan_object<'a>(json: &'a str, mut member: impl FnMut(&'a str, &'a str) -> Option<&'a str>) -> Option<&'a str> {
    let rest = skip_list(skip_token(json.as_bytes(), b'{')?, b'}', |rest| {
        let key = tail(json, skip_token(rest, b'"')?);
        let rest = skip_string(key.as_bytes())?;
        let key = &key[..key.len() - rest.len() - 1];
        member(key, tail(json, skip_token(rest, b':')?)).map(str::as_bytes)
    })?;
    Some(tail(json, skip_space(rest)))
}

/// Reads an array, and the white space around it. `item` must read one item, and return the rest.
pub fn scan_array<'a>(json: &'a str, mut item: impl FnMut(&'a str) -> Option<&'a str>) -> Option<&'a str> {
    let rest = skip_list(skip_token(json.as_bytes(), b'[')?, b']', |rest| item(tail(json, rest)).map(str::as_bytes))?;
    Some(tail(json, skip_space(rest)))
}

/// Converts `rest`, which is the end of `json`, back to text.
#[inline]
fn tail<'a>(json: &'a str, rest: &[u8]) -> &'a str {
    &json[json.len() - rest.len()..]
}

/// Skips a value that is nested at most `levels` deep. That limit also bounds the recursion.
#[inline(always)]
fn skip_value(mut json: &[u8], levels: usize) -> Option<&[u8]> {
    loop {
        let (&first, rest) = json.split_first()?;
        match first {
            b'"' => return skip_string(rest),
            b'0'..=b'9' => return skip_number(json),
            b'-' => return skip_number(rest),
            b'{' => return skip_object(rest, levels.checked_sub(1)?),
            b'[' => return skip_array(rest, levels.checked_sub(1)?),
            b't' => return json.strip_prefix(b"true"),
            b'f' => return json.strip_prefix(b"false"),
            b'n' => return json.strip_prefix(b"null"),
            _ if is_space(first) => json = rest,
            _ => return None,
        }
    }
}

/// Skips an object, from behind its opening brace.
fn skip_object(json: &[u8], levels: usize) -> Option<&[u8]> {
    if let Some(key @ [b'$' | b'\\', ..]) = skip_token(json, b'"')
        && key.len() - skip_string(key)?.len() > RESERVED_KEY.len()
        && begins_with_reserved_key(json)
    {
        return None;
    }
    skip_list(json, b'}', |member| {
        let after_key = skip_string(skip_token(member, b'"')?)?;
        skip_value(skip_token(after_key, b':')?, levels)
    })
}

#[cold]
fn begins_with_reserved_key(members: &[u8]) -> bool {
    String::deserialize(&mut serde_json::Deserializer::from_slice(members)).is_ok_and(|key| key == RESERVED_KEY)
}

/// Skips an array, from behind its opening bracket.
fn skip_array(json: &[u8], levels: usize) -> Option<&[u8]> {
    skip_list(json, b']', |item| skip_value(item, levels))
}

/// Skips items with commas between them, and the `closing` bracket.
#[inline(always)]
fn skip_list<'a>(
    mut json: &'a [u8],
    closing: u8,
    mut skip_item: impl FnMut(&'a [u8]) -> Option<&'a [u8]>,
) -> Option<&'a [u8]> {
    if let Some(rest) = skip_token(json, closing) {
        return Some(rest);
    }
    loop {
        let after_item = skip_item(json)?;
        match skip_token(after_item, b',') {
            Some(rest) => json = rest,
            None => return skip_token(after_item, closing),
        }
    }
}

/// Skips white space, and then `token`.
#[inline(always)]
fn skip_token(mut json: &[u8], token: u8) -> Option<&[u8]> {
    loop {
        match json {
            [first, rest @ ..] if *first == token => return Some(rest),
            [first, rest @ ..] if is_space(*first) => json = rest,
            _ => return None,
        }
    }
}

#[inline]
fn skip_space(json: &[u8]) -> &[u8] {
    &json[json.iter().take_while(|&&byte| is_space(byte)).count()..]
}

/// White space as in RFC 8259 §2. `u8::is_ascii_whitespace` would also accept a form feed.
#[inline(always)]
fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'\n' | b'\r')
}

/// Skips a string, from behind its opening quote. It may have half a surrogate pair, as a `RawValue` may.
#[inline(always)]
fn skip_string(mut json: &[u8]) -> Option<&[u8]> {
    loop {
        json = match skip_plain_words(json) {
            [b'"', rest @ ..] => return Some(rest),
            [b'\\', escape @ ..] => skip_escape(escape)?,
            [0x20..=0xFF, rest @ ..] => rest,
            _ => return None,
        };
    }
}

/// Skips an escape, from behind its backslash.
#[inline(always)]
fn skip_escape(json: &[u8]) -> Option<&[u8]> {
    match json {
        [b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't', rest @ ..] => Some(rest),
        [b'u', rest @ ..] => {
            let (digits, rest) = rest.split_first_chunk::<4>()?;
            digits.iter().all(u8::is_ascii_hexdigit).then_some(rest)
        }
        _ => None,
    }
}

/// Skips to the first quote, backslash or control character, eight bytes at a time. Also stops if fewer bytes are left.
#[inline(always)]
fn skip_plain_words(mut json: &[u8]) -> &[u8] {
    let repeat = |byte| u64::from_le_bytes([byte; 8]);
    while let Some((word, rest)) = json.split_first_chunk() {
        let word = u64::from_le_bytes(*word);
        // Subtracting `n` sets the top bit of an ASCII byte that is below `n`. That borrows from the following bytes, so
        // only the first such bit counts. Flipping bit 1 turns a quote into 0x20, and keeps control characters below it.
        let quotes_and_controls = (word ^ repeat(0x02)).wrapping_sub(repeat(0x21));
        let backslashes = (word ^ repeat(b'\\')).wrapping_sub(repeat(1));
        let ascii = !word & repeat(0x80);
        let found = (quotes_and_controls | backslashes) & ascii;
        if found != 0 {
            return &json[found.trailing_zeros() as usize / 8..];
        }
        json = rest;
    }
    json
}

/// Skips a number that fits a float, from behind its sign.
#[inline(always)]
fn skip_number(json: &[u8]) -> Option<&[u8]> {
    let mut rest = match json {
        [b'0', rest @ ..] => rest,
        _ => skip_digits(json)?,
    };
    if let [b'.', fraction @ ..] = rest {
        rest = skip_digits(fraction)?;
    }
    let mut exponent_digits = 0;
    if let [b'e' | b'E', b'+' | b'-', exponent @ ..] | [b'e' | b'E', exponent @ ..] = rest {
        rest = skip_digits(exponent)?;
        exponent_digits = exponent.len() - rest.len();
    }
    let len = json.len() - rest.len();
    let is_short = len <= SHORT_NUMBER_BYTES && exponent_digits <= SHORT_EXPONENT_DIGITS;
    (is_short || fits_float(&json[..len])).then_some(rest)
}

#[cold]
fn fits_float(number: &[u8]) -> bool {
    serde_json::from_slice::<f64>(number).is_ok()
}

/// Skips one or more digits.
#[inline(always)]
fn skip_digits(json: &[u8]) -> Option<&[u8]> {
    let [b'0'..=b'9', rest @ ..] = json else { return None };
    let mut rest = rest;
    while let [b'0'..=b'9', after @ ..] = rest {
        rest = after;
    }
    Some(rest)
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;
    use alloc::vec::Vec;
    use alloc::{format, vec};
    use proptest::prelude::*;
    use proptest::sample::{Index, select};
    use proptest::test_runner::{Config, RngSeed};

    use super::*;
    use crate::readable::{check_limits, check_readable};

    /// Asserts that the scan agrees with serde_json and the limits, and returns whether they accept the text.
    fn compare(json: &str) -> bool {
        let valid = serde_json::from_str(json).ok().map(RawValue::get);
        let expected = valid.filter(|json| check_limits(json).is_ok());
        assert_eq!(scan_json(json).map(RawValue::get), expected, "{json:?}");
        expected.is_some()
    }

    #[test]
    fn rare_forms_are_judged_as_by_serde_json() {
        for json in
            ["-0", "0e400", "1e-999", "1.7e308", "1E+2", r#""\ud83d""#, r#"{"":1,"":[ ]}"#, "\t{\r}\n", "\"\x7f\""]
        {
            assert!(compare(json), "{json}");
        }
        let numbers = ["-", "01", "-01", "+1", "1.", ".5", "1.e1", "1e", "1e+", "1e+-1", "--1", "- 1", "1.8e308"];
        let others =
            ["", " ", "[1,]", "[,]", "[1}", "{1:1}", r#"{"a":1,}"#, r#"{"a"}"#, "1 1", "\x0c1", "tru", "nulll"];
        for json in numbers.into_iter().chain(others).chain([r#""\u12g4""#, r#""\u123""#, r#""\"#, "\u{feff}1"]) {
            assert!(!compare(json), "{json}");
        }
    }

    #[test]
    fn the_key_that_serde_json_reserves_is_judged_as_by_serde_json() {
        let escaped = [RESERVED_KEY.replace('$', r"\u0024"), RESERVED_KEY.replace('V', r"\u0056")];
        let reserved = escaped.into_iter().chain([RESERVED_KEY.into()]).map(|key| (key, true));
        let similar = ["$type".into(), format!("{RESERVED_KEY}s"), RESERVED_KEY.replace('V', r"\ud83d")];
        for (key, is_reserved) in reserved.chain(similar.map(|key| (key, false))) {
            for json in [format!(r#"{{"{key}":1}}"#), format!(r#"[1,{{"a":{{ "{key}" :"1","b":2}}}}]"#)] {
                assert_eq!(compare(&json), !is_reserved, "{json}");
                assert_eq!(check_readable(&json).is_ok(), !is_reserved, "{json}");
            }
            assert!(compare(&format!(r#"{{"a":"{key}","{key}":1}}"#)), "{key}");
        }
    }

    #[test]
    fn each_character_is_judged_at_each_place_in_a_word() {
        for character in ('\0'..='\u{ff}').chain(['水', '🐦']) {
            for before in 0..17 {
                for after in [0, 9] {
                    compare(&format!("\"{}{character}{}\"", "#".repeat(before), "]".repeat(after)));
                    compare(&format!("\"{}\\{character}{}\"", "#".repeat(before), "0".repeat(after)));
                }
            }
        }
    }

    #[test]
    fn numbers_end_where_floats_do() {
        for digits in 1..=320 {
            for exponent in [0, 9, 99, 100, 308] {
                assert_eq!(compare(&format!("-{}e{exponent}", "9".repeat(digits))), digits + exponent <= 308);
            }
            assert_eq!(compare(&"9".repeat(digits)), digits <= 308);
        }
    }

    #[test]
    fn nesting_ends_at_its_limit() {
        for depth in [MAX_DEPTH, MAX_DEPTH + 1, 200_000] {
            for (opening, closing) in [("[", "]"), (r#"{"a":"#, "}")] {
                assert_eq!(
                    compare(&format!("{}1{}", opening.repeat(depth), closing.repeat(depth))),
                    depth <= MAX_DEPTH
                );
            }
        }
    }

    #[test]
    fn the_caller_reads_the_members_and_the_items() {
        let mut read = Vec::new();
        let rest = scan_object(r#" { "é" : [ 1 , {} ] , "\u0062":[],"":["ü"] } more"#, |key, rest| {
            scan_array(rest, |rest| {
                let (value, rest) = scan_value(rest)?;
                read.push((key, value.get()));
                Some(rest)
            })
        });
        assert_eq!(read, [("é", "1"), ("é", "{}"), ("", r#""ü""#)]);
        assert_eq!(rest, Some("more"));
    }

    /// Valid JSON in all its spellings.
    fn texts() -> impl Strategy<Value = String> {
        let space = || select(&["", "", "", " ", "\n\t", "\r"][..]);
        let string = || {
            let parts =
                ["a", "plain text", "é", "🐦", "]}", r#"\""#, r"\\", r"\n", r"\/", r"\u00E9", r"\ud83d", r"\ude00"];
            prop::collection::vec(select(parts.to_vec()), 0..5).prop_map(|parts| format!("\"{}\"", parts.concat()))
        };
        let number = (
            select(vec!["0", "-0", "7", "-12", "18446744073709551616"]),
            select(vec!["", "", ".0", ".25"]),
            select(vec!["", "", "", "e5", "E-07", "e+99", "e300", "e-400"]),
        );
        let number = number.prop_map(|(integer, fraction, exponent)| [integer, fraction, exponent].concat());
        let leaf = prop_oneof![string(), number, select(vec!["true", "false", "null"]).prop_map(String::from)];
        leaf.prop_recursive(4, 24, 4, move |inner| {
            let item = (space(), inner, space()).prop_map(|(before, value, after)| format!("{before}{value}{after}"));
            let member = (space(), string(), space(), item.clone());
            let member = member.prop_map(|(before, key, after, value)| format!("{before}{key}{after}:{value}"));
            prop_oneof![
                prop::collection::vec(item, 0..4).prop_map(|items| format!("[{}]", items.join(","))),
                prop::collection::vec(member, 0..4).prop_map(|members| format!("{{{}}}", members.join(","))),
            ]
        })
    }

    proptest! {
        #![proptest_config(Config { rng_seed: RngSeed::Fixed(1), cases: 1_000, ..Config::default() })]

        #[test]
        fn whole_and_damaged_texts_are_judged_as_by_serde_json(json in texts(), place: Index) {
            compare(&json);
            let places: Vec<_> = json.char_indices().collect();
            let &(at, old) = place.get(&places);
            let before = &json[..at];
            let after = &json[at + old.len_utf8()..];
            compare(before);
            compare(&[before, after].concat());
            for new in "{}[],:\"\\-+.01eEutn \n\x0c\0\x1fé".chars() {
                compare(&[before, &new.to_string(), after].concat());
                compare(&format!("{before}{new}{old}{after}"));
            }
        }
    }
}
