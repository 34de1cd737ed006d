//! Reads the escapes of `--escapes`, with which one line can stand for a text with line breaks and zero bytes.

/// Replaces each escape in `line` by its character.
pub(super) fn read(line: &str) -> Result<String, String> {
    let unexpected = |found: &str| format!(r"expected \n, \r, \t, \0 or \\, found {found}; write a backslash as \\");
    let mut text = String::with_capacity(line.len());
    let mut letters = line.chars();
    while let Some(letter) = letters.next() {
        if letter != '\\' {
            text.push(letter);
            continue;
        }
        text.push(match letters.next() {
            Some('n') => '\n',
            Some('r') => '\r',
            Some('t') => '\t',
            Some('0') => '\0',
            Some('\\') => '\\',
            Some(other) => return Err(unexpected(&format!("{other:?} after a backslash"))),
            None => return Err(unexpected("a backslash at the end")),
        });
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_escapes_are_read() {
        for (line, expected) in [
            ("", Some("")),
            (r"schön\r\n\t\0", Some("schön\r\n\t\0")),
            (r"\\n\\\n", Some("\\n\\\n")),
            (r"\012", Some(concat!("\0", "12"))),
            (r"a\cb", None),
            (r"a\", None),
        ] {
            assert_eq!(read(line).ok().as_deref(), expected, "{line}");
        }
    }
}
