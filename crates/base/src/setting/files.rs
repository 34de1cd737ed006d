//! Reads the files that users pass to commands, in UTF-8 or UTF-16.

use std::format;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::string::String;
use std::vec::Vec;

use crate::text;

/// Maximum size of a file with rules, keys or certificates, in bytes.
pub const MAX_TEXT_BYTES: usize = 16 << 20;

/// Reads everything from `source`. More than `max_bytes` are an error.
pub fn read(source: impl Read, max_bytes: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take(max_bytes as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > max_bytes {
        return Err(io::Error::other(format!("expected at most {max_bytes} bytes, found more")));
    }
    Ok(bytes)
}

/// Decodes UTF-8 or UTF-16.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    text::decode(bytes).map(Into::into).map_err(|error| {
        let line = bytes[..error.valid_up_to()].iter().filter(|byte| **byte == b'\n').count() + 1;
        io::Error::other(format!("expected text in UTF-8 or UTF-16, found a byte of something else in line {line}"))
    })
}

/// Reads a text file.
pub fn read_text(path: &Path) -> io::Result<String> {
    decode(&read(File::open(path)?, MAX_TEXT_BYTES)?)
}

/// Reads text without the line ends at its end, which editors and `echo` add.
pub fn read_value(source: impl Read, max_bytes: usize) -> io::Result<String> {
    Ok(decode(&read(source, max_bytes)?)?.trim_end_matches(['\r', '\n']).into())
}

#[cfg(test)]
mod tests {
    use std::string::ToString as _;

    use super::*;

    #[test]
    fn files_have_a_limit_and_errors_a_line() {
        assert_eq!(read(&b"abc"[..], 3).ok().as_deref(), Some(&b"abc"[..]));
        assert!(read(&b"abcd"[..], 3).is_err_and(|error| error.to_string().contains("at most 3 bytes")));
        assert_eq!(decode(b"\xff\xfed\0r\0o\0p\0").ok().as_deref(), Some("drop"));
        assert!(decode(b"one\ngr\xfc\xdf").is_err_and(|error| error.to_string().ends_with("in line 2")));
    }
}
