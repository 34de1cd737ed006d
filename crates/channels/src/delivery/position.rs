//! The position of a message in the order that all nodes share, and the id of its sender. Clients keep both as text and
//! send them back when they join again, perhaps to a newer release. A release that cannot parse an old position reports
//! a gap to the client. This file does no IO.

use std::fmt;
use std::hash::{BuildHasher as _, Hash, RandomState};
use std::str::FromStr;
use std::sync::LazyLock;

/// Where a message is in the log of histories: the offset of its entry, and its index within that entry. Later messages
/// compare as greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct LogPlace {
    pub(crate) offset: u64,
    pub(crate) index: u32,
}

impl LogPlace {
    /// The place after all messages of an entry.
    pub(crate) fn end_of(offset: u64) -> Self {
        Self { offset, index: u32::MAX }
    }
}

/// A [`LogPlace`] in the log of histories, with the mark of the entry there. A mark is a random number that identifies
/// an entry. If a shared log loses its newest entries and continues, the new entries reuse the offsets but have other
/// marks.
///
/// Clients get a position as text, such as `@9f3c.50.0`, and send the same text when they join again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) mark: u32,
    pub(crate) place: LogPlace,
}

impl Position {
    /// The position right before this one. A replay that starts there begins with the message at `self`.
    pub(crate) fn just_before(self) -> Self {
        let place = match self.place {
            // Keeping `mark`, the entry's random identifier, for the previous entry is correct: only the log of a
            // single node has messages with the index 0, and its marks are valid for all earlier entries.
            LogPlace { offset, index: 0 } => LogPlace::end_of(offset.saturating_sub(1)),
            LogPlace { offset, index } => LogPlace { offset, index: index - 1 },
        };
        Self { place, ..self }
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { mark, place: LogPlace { offset, index } } = self;
        // Each message of a history needs this text, and `write!` takes several times as long.
        let mut text = [0; "@ffffffff.18446744073709551615.4294967295".len()];
        let start = write_at_end::<10>(&mut text, b'.', (*index).into());
        let start = write_at_end::<10>(&mut text[..start], b'.', *offset);
        let start = write_at_end::<16>(&mut text[..start], b'@', (*mark).into());
        f.write_str(str::from_utf8(&text[start..]).expect("digits are text"))
    }
}

/// Writes `prefix` and the digits of `number` to the end of `text`. Returns the index of `prefix`.
fn write_at_end<const RADIX: u64>(text: &mut [u8], prefix: u8, mut number: u64) -> usize {
    let mut at = text.len() - 1;
    loop {
        text[at] = b"0123456789abcdef"[(number % RADIX) as usize];
        at -= 1;
        number /= RADIX;
        if number == 0 {
            text[at] = prefix;
            return at;
        }
    }
}

/// The text is not a position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct InvalidPosition;

impl FromStr for Position {
    type Err = InvalidPosition;

    fn from_str(text: &str) -> Result<Self, InvalidPosition> {
        let mut parts = text.strip_prefix('@').ok_or(InvalidPosition)?.split('.');
        let mut next = || parts.next().ok_or(InvalidPosition);
        let mark = u32::from_str_radix(next()?, 16).map_err(|_| InvalidPosition)?;
        let offset = next()?.parse().map_err(|_| InvalidPosition)?;
        let index = next()?.parse().map_err(|_| InvalidPosition)?;
        if parts.next().is_some() { Err(InvalidPosition) } else { Ok(Self { mark, place: LogPlace { offset, index } }) }
    }
}

/// Identifies the client that sent a `broadcast_from`, even after it reconnects, so that it does not get its own
/// messages. Other clients cannot guess it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Author(u64);

impl Author {
    /// Makes a new sender id by hashing `who`, which identifies a channel or a subscription that has no sender id yet.
    pub(crate) fn new(who: impl Hash) -> Self {
        static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);
        Self(HASHER.hash_one(who))
    }

    /// Reads a sender id from the number that the shared log stores. The number 0 stands for `None`.
    pub(crate) fn from_bits(bits: u64) -> Option<Self> {
        (bits != 0).then_some(Self(bits))
    }

    pub(crate) fn to_bits(self) -> u64 {
        self.0
    }
}

impl fmt::Display for Author {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.0)
    }
}

impl FromStr for Author {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        u64::from_str_radix(text, 16).map(Self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_give_back_what_they_were_told() {
        for (mark, offset, index) in [(0, 0, 0), (0x9f3c, 50, 2), (u32::MAX, u64::MAX, u32::MAX)] {
            let position = Position { mark, place: LogPlace { offset, index } };
            assert_eq!(position.to_string().parse(), Ok(position));
        }
        let known = Position { mark: 0x9f3c, place: LogPlace { offset: 50, index: 2 } };
        assert_eq!(known.to_string(), "@9f3c.50.2");
        for text in ["", "@", "9f3c.50.2", "@9f3c.50", "@9f3c.50.2.1", "@9f3c.-1.2", "@x.1.1", "@9f3c.50.4294967296"] {
            assert_eq!(text.parse::<Position>(), Err(InvalidPosition), "{text}");
        }
    }
}
