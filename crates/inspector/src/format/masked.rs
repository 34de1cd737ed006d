//! The field `masked_ranges` of a frame in a file. Older files lack the field, so their masks are recognized by their
//! form.

use std::ops::Range;
use std::sync::LazyLock;

use bytes::Bytes;
use regex::bytes::Regex;
use wingbeat_websocket::hooks::redact::is_secret_name;

use crate::record::Frame;

/// The start and the end of each masked part of a frame's content.
pub(super) type MaskedRanges = Vec<[usize; 2]>;

/// The forms that masked values have in files without the field.
static UNLISTED: LazyLock<Regex> = LazyLock::new(|| {
    let after_name = r#"(?<name>[\w.\-\[\]]+)(?:\\*["']\s*:\s*\\*["']?|[=:]|[\xa1-\xbf]|[\xc4\xd9][\x01-\xff])"#;
    let source = format!(r"(?-u){after_name}(?:(?<stars>\*+)|(?<number>-?0 {{2,}}))|(?<token>\*{{20,}})");
    Regex::new(&source).expect("the expression is valid")
});

/// The value of the field. It is left out if nothing is masked, unless real content looks like a mask.
pub(super) fn write(frame: &Frame) -> Option<MaskedRanges> {
    if frame.masked.is_empty() && frame.content().is_none_or(|content| unlisted(content).is_empty()) {
        return None;
    }
    Some(frame.masked.iter().map(|range| [range.start, range.end]).collect())
}

/// The masked parts of `content`, from a frame that Wingbeat has written. Fails if the listed ranges are invalid.
pub(super) fn read(content: &mut Bytes, listed: Option<&MaskedRanges>) -> Result<Vec<Range<usize>>, String> {
    let Some(listed) = listed else { return Ok(mark_unlisted(content)) };
    let mut previous_end = 0;
    for &[start, end] in listed {
        if start < previous_end || end <= start || end > content.len() {
            let bytes = content.len();
            return Err(format!("expected masked ranges in order and within {bytes} bytes, found {start} to {end}"));
        }
        previous_end = end;
    }
    Ok(listed.iter().map(|&[start, end]| start..end).collect())
}

/// Finds the masks in a frame without the field. A masked number is a zero with spaces there, which looks real, so it
/// becomes a string of stars.
fn mark_unlisted(content: &mut Bytes) -> Vec<Range<usize>> {
    let ranges = unlisted(content);
    let mut numbers = ranges.iter().filter(|range| content[range.start] != b'*').peekable();
    if numbers.peek().is_some() {
        let mut marked = content.to_vec();
        for range in numbers {
            marked[range.clone()].fill(b'*');
            // Quotes would end the string in which nested JSON is written.
            let is_nested = content[..range.start].trim_ascii_end().ends_with(b"\\\":");
            if !is_nested {
                marked[range.start] = b'"';
                marked[range.end - 1] = b'"';
            }
        }
        *content = marked.into();
    }
    ranges
}

fn unlisted(content: &[u8]) -> Vec<Range<usize>> {
    if !content.contains(&b'*') && !content.windows(3).any(|bytes| bytes == b"0  ") {
        return Vec::new();
    }
    let masks = UNLISTED.captures_iter(content).filter_map(|found| {
        let Some(name) = found.name("name") else { return found.name("token") };
        let value = found.name("stars").or_else(|| found.name("number"))?;
        let is_token = value.len() >= 20 && value.as_bytes()[0] == b'*';
        (is_token || is_secret_name(&String::from_utf8_lossy(name.as_bytes()))).then_some(value)
    });
    masks.map(|mask| mask.range()).collect()
}
