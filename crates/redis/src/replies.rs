//! Decodes the replies of Redis in the protocol RESP2. The parser of the Redis library takes three times as many
//! instructions for a value, and each entry of the shared log comes with some thirty values. This file does no IO.

use std::mem;

use redis::{ParsingError, RedisResult, Value};

/// The longest line, which is a number, a status or an error.
const MAX_LINE_BYTES: usize = 64 << 10;

/// The longest string. By default, Redis accepts no longer one.
const MAX_STRING_BYTES: usize = 512 << 20;

/// How many arrays may be inside each other. The reply to `XREAD` has five levels.
const MAX_DEPTH: usize = 16;

/// An array gets space for this many items at most before they arrive.
const MAX_RESERVED_ITEMS: usize = 64;

/// Decodes the replies to one request, however the network splits them.
#[derive(Debug)]
pub(crate) struct ReplyDecoder {
    /// The innermost unfinished array. At first, this is the list of the replies.
    current: OpenArray,
    /// The arrays around `current`, the outermost first.
    outer: Vec<OpenArray>,
}

#[derive(Debug)]
struct OpenArray {
    items: Vec<Value>,
    len: usize,
}

enum Element {
    Whole(Value),
    ArrayStart { len: usize },
}

impl ReplyDecoder {
    /// Creates a decoder for the replies to `count` commands.
    pub(crate) fn new(count: usize) -> Self {
        Self { current: OpenArray::new(count), outer: Vec::new() }
    }

    /// The value that was decoded last, while the replies are incomplete.
    pub(crate) fn last_value(&self) -> Option<&Value> {
        self.current.items.last()
    }

    /// Removes what it can decode from the start of `input`. Returns the replies, or `None` if it needs more input. An
    /// error reply of Redis is a value like any other. Do not use the decoder after it has finished or failed.
    pub(crate) fn decode(&mut self, input: &mut &[u8]) -> RedisResult<Option<Vec<Value>>> {
        loop {
            while self.current.items.len() == self.current.len {
                let items = mem::take(&mut self.current.items);
                let Some(outer) = self.outer.pop() else { return Ok(Some(items)) };
                self.current = outer;
                self.current.items.push(Value::Array(items));
            }
            match take_element(input)? {
                None => return Ok(None),
                Some(Element::Whole(value)) => self.current.items.push(value),
                Some(Element::ArrayStart { .. }) if self.outer.len() == MAX_DEPTH => {
                    return Err(unexpected(&format!("at most {MAX_DEPTH} nested arrays"), input).into());
                }
                Some(Element::ArrayStart { len }) => {
                    self.outer.push(mem::replace(&mut self.current, OpenArray::new(len)));
                }
            }
        }
    }
}

impl OpenArray {
    fn new(len: usize) -> Self {
        Self { items: Vec::with_capacity(len.min(MAX_RESERVED_ITEMS)), len }
    }
}

/// Removes the first element from `input`. Returns `None`, and leaves `input` as it is, if the element is incomplete.
fn take_element(input: &mut &[u8]) -> RedisResult<Option<Element>> {
    let Some(end) = input.iter().take(MAX_LINE_BYTES).position(|byte| *byte == b'\n') else {
        if input.len() >= MAX_LINE_BYTES {
            return Err(unexpected(&format!("a line of at most {MAX_LINE_BYTES} bytes"), input).into());
        }
        return Ok(None);
    };
    let (line, mut rest) = input.split_at(end + 1);
    let element = match line {
        b"$-1\r\n" | b"*-1\r\n" => Element::Whole(Value::Nil),
        [b'*', digits @ .., b'\r', b'\n'] => Element::ArrayStart { len: length(digits, usize::MAX)? },
        [b'$', digits @ .., b'\r', b'\n'] => {
            let Some(string) = rest.split_off(..length(digits, MAX_STRING_BYTES)? + 2) else { return Ok(None) };
            let text = string.strip_suffix(b"\r\n").ok_or_else(|| unexpected("CRLF after the string", line))?;
            Element::Whole(Value::BulkString(text.to_vec()))
        }
        [b':', digits @ .., b'\r', b'\n'] => Element::Whole(Value::Int(integer(digits)?)),
        // These are rare, and the library knows the kinds of errors.
        [b'+' | b'-', .., b'\r', b'\n'] => Element::Whole(redis::parse_redis_value(line)?),
        _ => return Err(unexpected("a line of RESP2", line).into()),
    };
    *input = rest;
    Ok(Some(element))
}

fn integer(digits: &[u8]) -> Result<i64, ParsingError> {
    let number = str::from_utf8(digits).ok().and_then(|digits| digits.parse().ok());
    number.ok_or_else(|| unexpected("an integer", digits))
}

fn length(digits: &[u8], max: usize) -> Result<usize, ParsingError> {
    let length = usize::try_from(integer(digits)?).ok().filter(|length| *length <= max);
    length.ok_or_else(|| unexpected(&format!("a length from 0 to {max}"), digits))
}

#[cold]
fn unexpected(expected: &str, input: &[u8]) -> ParsingError {
    let start = &input[..input.len().min(32)];
    format!("expected {expected} in the reply of Redis, got \"{}\"", start.escape_ascii()).into()
}

#[cfg(test)]
mod tests {
    use wingbeat_base::SeededRandom;

    use super::*;

    /// Decodes `count` replies from `input`, which arrives in pieces of `step` bytes.
    fn decode(input: &[u8], count: usize, step: usize) -> RedisResult<Option<Vec<Value>>> {
        let mut decoder = ReplyDecoder::new(count);
        let mut kept = Vec::new();
        for piece in input.chunks(step) {
            kept.extend(piece);
            let mut rest = &kept[..];
            if let Some(replies) = decoder.decode(&mut rest)? {
                return Ok(Some(replies));
            }
            kept = rest.to_vec();
        }
        Ok(None)
    }

    fn random_reply(random: &mut SeededRandom, depth: usize) -> Vec<u8> {
        const RARE: [&[u8]; 6] =
            [b"$-1\r\n", b"*-1\r\n", b"+OK\r\n", b"+PONG\r\n", b"-NOSCRIPT none\r\n", b"-OOM it is full\r\n"];
        let len = random.index(5);
        match random.index(if depth == 0 { 3 } else { 5 }) {
            0 => RARE[random.index(RARE.len())].to_vec(),
            1 => format!(":{}\r\n", random.next_u64().cast_signed() >> random.index(64)).into(),
            2 => {
                let text = Vec::from_iter((0..3 * len).map(|_| b"\r\n$*1\xff"[random.index(6)]));
                [format!("${}\r\n", text.len()).as_bytes(), &text, b"\r\n"].concat()
            }
            _ => {
                let items = Vec::from_iter((0..len).flat_map(|_| random_reply(random, depth - 1)));
                [format!("*{len}\r\n").into(), items].concat()
            }
        }
    }

    #[test]
    fn replies_are_those_of_the_library_however_they_are_split() {
        for seed in 0..300 {
            let mut random = SeededRandom::new(seed);
            let replies = [(); 3].map(|()| random_reply(&mut random, 3));
            let expected = Vec::from_iter(replies.iter().map(|reply| redis::parse_redis_value(reply).unwrap()));
            let input = replies.concat();
            for step in 1..=input.len() {
                assert_eq!(decode(&input, 3, step).unwrap().as_ref(), Some(&expected), "seed {seed}, step {step}");
            }
            assert_eq!(decode(&input[..input.len() - 1], 3, 1).unwrap(), None, "seed {seed}");
        }
    }

    #[test]
    fn a_malformed_reply_is_an_error_that_says_what_was_expected() {
        for (input, expected) in [
            ("HTTP/1.1 400\r\n", r#"expected a line of RESP2 in the reply of Redis, got "HTTP/1.1 400\r\n""#),
            ("%0\r\n", "a line of RESP2"),
            (":1\n", "a line of RESP2"),
            (":\r\n", "an integer"),
            (":9223372036854775808\r\n", "an integer"),
            ("*-2\r\n", "a length from 0"),
            ("$536870913\r\n", "a length from 0 to 536870912"),
            ("$1\r\nabc", "CRLF after the string"),
            (&"*1\r\n".repeat(MAX_DEPTH + 1), "at most 16 nested arrays"),
            (&"+".repeat(MAX_LINE_BYTES), "a line of at most 65536 bytes"),
        ] {
            let error = decode(input.as_bytes(), 1, input.len()).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn an_announced_length_takes_no_memory() {
        assert_eq!(decode(b"*9223372036854775807\r\n$536870912\r\n", 1, 1).unwrap(), None);
    }
}
