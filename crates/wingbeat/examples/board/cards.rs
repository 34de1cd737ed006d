//! The cards, and the rules that keep one user's change from erasing or covering another's text.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::limits::{Card, Colour, HEIGHT, Id, MAX_CARDS, Point, Text, WIDTH};

/// The size of a card in pixels, including a gap. `page/board.css` and `page/cards.js` have the size without it.
const CARD_WIDTH: u16 = 232;
const CARD_HEIGHT: u16 = 176;

/// A change to one card. `was` is the text that the user saw before making the change.
#[derive(Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(crate) enum Change {
    Add(Card),
    Write { was: Text<200>, text: Text<200> },
    Paint { colour: Colour },
    Move { at: Point },
    Delete { was: Text<200> },
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Cards(BTreeMap<Id, Card>);

impl Cards {
    pub(crate) fn get(&self, id: &Id) -> Option<&Card> {
        self.0.get(id)
    }

    /// Makes a change, or returns why it is rejected. The page shows that reason to the user.
    pub(crate) fn apply(&mut self, id: &Id, change: Change) -> Result<(), &'static str> {
        match (change, self.0.get_mut(id)) {
            (Change::Add(card), None) => {
                let at = self.free_place(card.at).ok_or("the board is full")?;
                self.0.insert(id.clone(), Card { at, ..card });
            }
            (Change::Write { .. }, None) => return Err("someone else has deleted the card"),
            (Change::Write { was, .. } | Change::Delete { was }, Some(card)) if card.text != was => {
                return Err("someone else has changed the card");
            }
            (Change::Write { text, .. }, Some(card)) => card.text = text,
            (Change::Paint { colour }, Some(card)) => card.colour = colour,
            (Change::Move { at }, Some(card)) => card.at = at,
            (Change::Delete { .. }, Some(_)) => _ = self.0.remove(id),
            (Change::Add(_), Some(_)) | (_, None) => {}
        }
        Ok(())
    }

    /// Returns the place nearest to `wanted` where a new card covers no other. Only the room can tell, because a page
    /// doesn't know about the cards that other pages are adding at the same time.
    fn free_place(&self, Point(wanted): Point) -> Option<Point> {
        if self.0.len() >= MAX_CARDS {
            return None;
        }
        let wanted = [wanted[0].min(WIDTH - CARD_WIDTH), wanted[1].min(HEIGHT - CARD_HEIGHT)];
        let mut places = vec![wanted];
        for y in (36..HEIGHT - CARD_HEIGHT).step_by(24) {
            places.extend((36..WIDTH - CARD_WIDTH).step_by(24).map(|x| [x, y]));
        }
        // Screens are wider than they are high, so vertical distance counts double.
        places.sort_by_key(|[x, y]| x.abs_diff(wanted[0]) + 2 * y.abs_diff(wanted[1]));
        places.into_iter().map(Point).find(|&place| !self.0.values().any(|card| overlap(card.at, place)))
    }
}

fn overlap(Point(one): Point, Point(other): Point) -> bool {
    one[0].abs_diff(other[0]) < CARD_WIDTH && one[1].abs_diff(other[1]) < CARD_HEIGHT
}
