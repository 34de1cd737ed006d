//! The limits of the values that clients send. Each type checks its limit when it is parsed, so the room only sees valid values.
//! A push with any other value gets an error reply.

use serde::{Deserialize, Serialize};

pub(crate) const MAX_CARDS: usize = 200;

/// The room recognizes a repeated edit until this many other edits have followed it.
pub(crate) const MAX_RECENT_EDITS: usize = 1000;

/// The size of the board in pixels. `page/board.css` and `page/cards.js` have the same numbers.
pub(crate) const WIDTH: u16 = 2400;
pub(crate) const HEIGHT: u16 = 1600;

/// The ID of a card or an edit. The sender chooses it, so that it can repeat a call that got no reply.
pub(crate) type Id = Text<40>;

/// A text of at most `MAX_CHARS` characters.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Text<const MAX_CHARS: usize>(String);

impl<const MAX_CHARS: usize> TryFrom<String> for Text<MAX_CHARS> {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        match text.chars().count() {
            chars if chars > MAX_CHARS => Err(format!("expected at most {MAX_CHARS} characters, found {chars}")),
            _ => Ok(Self(text)),
        }
    }
}

/// A point on the board, as `[x, y]`.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(try_from = "[u16; 2]")]
pub(crate) struct Point(pub(crate) [u16; 2]);

impl TryFrom<[u16; 2]> for Point {
    type Error = String;

    fn try_from([x, y]: [u16; 2]) -> Result<Self, String> {
        if x > WIDTH || y > HEIGHT {
            return Err(format!("expected a point up to [{WIDTH}, {HEIGHT}], found [{x}, {y}]"));
        }
        Ok(Self([x, y]))
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Colour {
    Yellow,
    Pink,
    Green,
    Blue,
    Violet,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Card {
    pub(crate) text: Text<200>,
    pub(crate) colour: Colour,
    pub(crate) at: Point,
}
