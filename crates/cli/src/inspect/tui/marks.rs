//! Symbols and abbreviations for the columns of the list of frames.

/// The sender: `↑` to the server, `↓` to the client, as in the developer tools of browsers.
pub(super) fn arrow(from: Option<&str>) -> &'static str {
    match from {
        Some("client") => "↑",
        Some(_) => "↓",
        None => " ",
    }
}

/// The kind of a line in at most six characters. Frames with a reserved opcode show the opcode.
pub(super) fn kind(kind: &str, opcode: u8) -> String {
    match kind {
        "continuation" => "cont.".to_owned(),
        "reserved" => format!("{opcode:#x}"),
        "violation" => "fault".to_owned(),
        kind => kind.to_owned(),
    }
}

/// The title of the column with [`flags`], in the order of RFC 6455 §5.2.
pub(super) const FLAGS: &str = "F123M";

/// Formats FIN, the reserved bits and MASK: a letter for each set bit, or else a dot.
pub(super) fn flags(first_byte: u8, is_masked: bool) -> String {
    let are_set = [0x80, 0x40, 0x20, 0x10].map(|bit| first_byte & bit != 0).into_iter().chain([is_masked]);
    FLAGS.chars().zip(are_set).map(|(letter, is_set)| if is_set { letter } else { '·' }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_bit_has_its_letter() {
        for (first_byte, is_masked, expected) in
            [(0x81, true, "F···M"), (0xC1, false, "F1···"), (0x30, false, "··23·"), (0x0F, false, "·····")]
        {
            assert_eq!(flags(first_byte, is_masked), expected);
        }
        assert_eq!([kind("text", 1), kind("reserved", 3), kind("continuation", 0)], ["text", "0x3", "cont."]);
    }
}
