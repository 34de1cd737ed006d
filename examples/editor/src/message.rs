//! The messages of the Yjs protocol, in its first encoding.
//!
//! `yrs` trusts its input: a few bytes can make it panic, reserve gigabytes or overflow the stack. The room also passes
//! updates on to other clients. So this module reads each message first, and admits only what a plain text needs.

use wingbeat::Payload;
use yrs::encoding::write::Write as _;

use crate::cursors::Cursor;

/// The name of the text in the document. `page/editor.js` has the same one.
pub(crate) const TEXT_NAME: &str = "text";

const MAX_MESSAGE_BYTES: usize = 4 << 20;
const MAX_CURSOR_BYTES: usize = 1024;
/// The greatest integer that JavaScript reads exactly.
const MAX_NUMBER: u64 = (1 << 53) - 1;
/// A clock counts the characters that one client has written. `yrs` computes with it as an `i32`.
const MAX_CLOCK: u64 = i32::MAX as u64;

/// Why the room does not take a message. Its sender gets the text.
pub(crate) type Rejection = Box<dyn std::error::Error + Send + Sync>;

pub(crate) enum Message {
    /// The sender's state vector, which asks for the edits that it lacks.
    SyncStep1(Vec<u8>),
    /// The update that answers `SyncStep1`.
    SyncStep2(Vec<u8>),
    Update(Vec<u8>),
    Awareness(Vec<Cursor>),
}

impl Message {
    pub(crate) fn parse(input: &[u8]) -> Result<Self, Rejection> {
        if input.len() > MAX_MESSAGE_BYTES {
            return Err(
                format!("expected a message of at most {MAX_MESSAGE_BYTES} bytes, found {}", input.len()).into()
            );
        }
        Ok(match input {
            [0, 0, rest @ ..] => Self::SyncStep1(Reader::body(rest, Reader::state_vector)?.1.into()),
            [0, 1, rest @ ..] => Self::SyncStep2(Reader::body(rest, Reader::update)?.1.into()),
            [0, 2, rest @ ..] => Self::Update(Reader::body(rest, Reader::update)?.1.into()),
            [1, rest @ ..] => Self::Awareness(Reader::body(rest, Reader::cursors)?.0),
            _ => return Err(malformed("a sync or awareness message")),
        })
    }

    pub(crate) fn encode(self) -> Payload {
        let (mut output, body) = match self {
            Self::SyncStep1(state_vector) => (vec![0, 0], state_vector),
            Self::SyncStep2(update) => (vec![0, 1], update),
            Self::Update(update) => (vec![0, 2], update),
            Self::Awareness(cursors) => {
                let mut body = Vec::new();
                body.write_var(cursors.len());
                for Cursor { client, clock, state } in cursors {
                    body.write_var(client);
                    body.write_var(clock);
                    body.write_string(&state);
                }
                (vec![1], body)
            }
        };
        output.write_buf(body);
        Payload::Binary(output.into())
    }
}

/// The input that has not been read yet.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    /// Reads a length, and with `read` exactly that many bytes. Returns the result and these bytes.
    fn body<T>(input: &'a [u8], read: fn(&mut Self) -> Result<T, Rejection>) -> Result<(T, &'a [u8]), Rejection> {
        let mut outer = Self(input);
        let body = outer.bytes()?;
        let mut inner = Self(body);
        let value = read(&mut inner)?;
        require(outer.0.is_empty() && inner.0.is_empty(), "the end of the message")?;
        Ok((value, body))
    }

    fn state_vector(&mut self) -> Result<(), Rejection> {
        (0..self.number()?).try_for_each(|_| self.id().map(drop))
    }

    fn cursors(&mut self) -> Result<Vec<Cursor>, Rejection> {
        (0..self.number()?).map(|_| self.cursor()).collect()
    }

    fn cursor(&mut self) -> Result<Cursor, Rejection> {
        let (client, clock, state) = (self.number()?, self.number()?, self.string()?);
        if state.len() > MAX_CURSOR_BYTES {
            return Err(format!("expected a cursor of at most {MAX_CURSOR_BYTES} bytes, found {}", state.len()).into());
        }
        require(serde_json::from_str::<serde::de::IgnoredAny>(state).is_ok(), "JSON in a cursor")?;
        Ok(Cursor { client, clock, state: state.into() })
    }

    /// An update lists the insertions of each client, and then the deleted ranges of each.
    fn update(&mut self) -> Result<(), Rejection> {
        let mut previous = u64::MAX;
        for _ in 0..self.number()? {
            let (count, (client, mut clock)) = (self.length()?, self.id()?);
            require(client < previous, "clients in descending order")?;
            previous = client;
            for _ in 0..count {
                clock += self.insertion(client, clock)?;
                require(clock <= MAX_CLOCK, "a smaller clock")?;
            }
        }
        for _ in 0..self.number()? {
            let (_client, mut end) = (self.number()?, 0);
            for _ in 0..self.length()? {
                let start = self.number()?;
                require(start >= end, "deletions in ascending order")?;
                end = start + self.length()?;
                require(end <= MAX_CLOCK, "a smaller clock")?;
            }
        }
        Ok(())
    }

    /// Reads what Yjs calls a struct, and returns its length in UTF-16.
    fn insertion(&mut self, client: u64, clock: u64) -> Result<u64, Rejection> {
        const DELETED: u8 = 1;
        const STRING: u8 = 4;
        const GAP: u8 = 10;
        /// One bit for each side on which the insertion names its neighbour.
        const NEIGHBOURS: u8 = 0b1100_0000;

        let info = self.byte()?;
        if info == GAP {
            return self.length();
        }
        for _ in 0..(info & NEIGHBOURS).count_ones() {
            let (its_client, its_clock) = self.id()?;
            require(its_client != client || its_clock < clock, "a neighbour that was written earlier")?;
        }
        if info & NEIGHBOURS == 0 {
            require(self.byte()? == 1 && self.string()? == TEXT_NAME, "an edit of the shared text")?;
        }
        match info & !NEIGHBOURS {
            DELETED => self.length(),
            STRING => match self.string()?.encode_utf16().count() {
                0 => Err(malformed("a text that is not empty")),
                length => Ok(length as u64),
            },
            _ => Err(malformed("plain text")),
        }
    }

    /// A client and a clock.
    fn id(&mut self) -> Result<(u64, u64), Rejection> {
        let (client, clock) = (self.number()?, self.number()?);
        require(clock <= MAX_CLOCK, "a smaller clock")?;
        Ok((client, clock))
    }

    fn length(&mut self) -> Result<u64, Rejection> {
        let length = self.number()?;
        require(length > 0, "a length above 0")?;
        Ok(length)
    }

    fn string(&mut self) -> Result<&'a str, Rejection> {
        str::from_utf8(self.bytes()?).map_err(|_| malformed("UTF-8"))
    }

    fn bytes(&mut self) -> Result<&'a [u8], Rejection> {
        let length = usize::try_from(self.number()?)?;
        self.0.split_off(..length).ok_or_else(|| malformed("more bytes"))
    }

    /// Seven bits in each byte, the lowest first. The last byte is below 128.
    fn number(&mut self) -> Result<u64, Rejection> {
        let mut number = 0;
        for shift in (0..56).step_by(7) {
            let byte = self.byte()?;
            require(byte != 0 || shift == 0, "a number in its shortest form")?;
            number |= u64::from(byte & 127) << shift;
            if byte < 128 && number <= MAX_NUMBER {
                return Ok(number);
            }
        }
        Err(malformed("a number below 2^53"))
    }

    fn byte(&mut self) -> Result<u8, Rejection> {
        self.0.split_off_first().copied().ok_or_else(|| malformed("more bytes"))
    }
}

fn require(holds: bool, expected: &str) -> Result<(), Rejection> {
    if holds { Ok(()) } else { Err(malformed(expected)) }
}

fn malformed(expected: &str) -> Rejection {
    format!("malformed message: expected {expected}").into()
}
