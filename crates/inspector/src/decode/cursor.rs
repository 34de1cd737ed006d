//! Reads bytes from the front of a slice, for decoders of binary formats. A read returns `None` if too few bytes are
//! left. A failed read may still consume bytes, so a caller that wants to try another interpretation keeps a copy of
//! the cursor.

/// The remaining bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ByteCursor<'a>(pub(crate) &'a [u8]);

impl<'a> ByteCursor<'a> {
    pub(crate) fn is_empty(self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(taken)
    }

    pub(crate) fn text(&mut self, length: usize) -> Option<&'a str> {
        std::str::from_utf8(self.take(length)?).ok()
    }

    pub(crate) fn byte(&mut self) -> Option<u8> {
        self.take(1).map(|byte| byte[0])
    }

    /// A big-endian number of at most eight bytes.
    pub(crate) fn number(&mut self, bytes: usize) -> Option<u64> {
        Some(self.take(bytes)?.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    /// A little-endian number with seven bits per byte. The eighth bit tells that another byte follows. `max_bytes` is
    /// at most ten.
    pub(crate) fn varint(&mut self, max_bytes: u32) -> Option<u64> {
        let mut number = 0;
        for index in 0..max_bytes {
            let byte = self.byte()?;
            number |= u64::from(byte & 0x7f) << (7 * index);
            if byte < 0x80 {
                return Some(number);
            }
        }
        None
    }

    /// The bytes before the next `end`, which is skipped. Everything if there is no `end`.
    pub(crate) fn until(&mut self, end: u8) -> &'a [u8] {
        let at = self.0.iter().position(|byte| *byte == end).unwrap_or(self.0.len());
        let (taken, rest) = self.0.split_at(at);
        self.0 = rest.get(1..).unwrap_or_default();
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers() {
        for (bytes, max_bytes, number) in [
            (&b"\x7f"[..], 4, Some(127)),
            (b"\x80\x01", 4, Some(128)),
            (b"\xff\xff\xff\x7f", 4, Some(268_435_455)),
            (b"\xff\xff\xff\xff\x01", 4, None),
            (b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01", 10, Some(u64::MAX)),
            (b"\x80", 4, None),
        ] {
            assert_eq!(ByteCursor(bytes).varint(max_bytes), number, "{bytes:?}");
        }
        assert_eq!(ByteCursor(&[1, 0, 2]).number(3), Some(65538));
        assert_eq!(ByteCursor(&[1, 0]).number(3), None);
    }

    #[test]
    fn up_to_a_byte() {
        let mut input = ByteCursor(b"ab\ncd");
        assert_eq!((input.until(b'\n'), input.until(b'\n'), input.until(b'\n')), (&b"ab"[..], &b"cd"[..], &b""[..]));
    }
}
