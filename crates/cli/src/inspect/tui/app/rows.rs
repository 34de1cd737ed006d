//! The list of frames.

use std::collections::VecDeque;

use wingbeat::inspector::hooks::Row;

use super::super::keys::Motion;
use super::cursor::ListCursor;

/// Maximum number of lines: 50,000, which take up to 70 MB. Beyond it, the oldest are removed. A change of the filter
/// reads all frames from the recorder again, so a narrower filter can still show older frames.
pub(in super::super) const MAX_ROWS: usize = 50_000;

/// The lines that match the filter, sorted by time.
#[derive(Debug, Default)]
pub(in super::super) struct Rows {
    rows: VecDeque<Row>,
    pub(in super::super) cursor: ListCursor,
    /// The last line stays selected when new ones arrive.
    pub(in super::super) is_following: bool,
    pub(in super::super) hides_heartbeats: bool,
    /// Shows all frames of a message as one line.
    pub(in super::super) joins_messages: bool,
    /// Number of lines that were removed because of the limit.
    pub(in super::super) removed: u64,
}

impl Rows {
    /// Removes all lines.
    pub(in super::super) fn clear(&mut self) {
        self.rows.clear();
        self.cursor = ListCursor::default();
        self.removed = 0;
        self.is_following = true;
    }

    /// Adds lines, which must be sorted by time. Connections are read one after the other, so new lines can be older
    /// than existing ones.
    pub(in super::super) fn extend(&mut self, mut new: Vec<Row>) {
        new.retain(|row| self.wants(row));
        for row in &mut new {
            // Drop these fields to bound the memory of a row: a peer can make them very long. The row's preview, whose
            // length is limited, already shows them.
            row.topic = None;
            row.event = None;
            row.status = None;
        }
        let Some(first) = new.first() else { return };
        let place = self.rows.partition_point(|row| row.at <= first.at);
        self.merge_at(place, new);
        self.remove_surplus();
        if self.is_following {
            self.cursor.at = self.rows.len() - 1;
        }
    }

    /// Merges `new` with the lines from the index `place` on. The selected line stays selected.
    fn merge_at(&mut self, place: usize, mut new: Vec<Row>) {
        // The selected line can move only if it comes after the first new line.
        let chosen = if self.cursor.at >= place { self.chosen().map(identity) } else { None };

        let mut later: Vec<Row> = self.rows.split_off(place).into();
        if later.is_empty() {
            self.rows.extend(new);
        } else {
            later.append(&mut new);
            // The old and the new lines are each sorted already, so `sort_by` only has to merge them, which is fast.
            later.sort_by(|one, other| one.at.total_cmp(&other.at));
            self.rows.extend(later);
        }

        if let Some(chosen) = chosen {
            let moved = self.rows.iter().skip(place).position(|row| identity(row) == chosen);
            self.cursor.at = place + moved.unwrap_or_default();
        }
    }

    /// Removes the oldest lines beyond `MAX_ROWS`.
    fn remove_surplus(&mut self) {
        let surplus = self.rows.len().saturating_sub(MAX_ROWS);
        self.rows.drain(..surplus);
        self.removed += surplus as u64;
        self.cursor.slide(surplus);
    }

    fn wants(&self, row: &Row) -> bool {
        let is_piece = matches!(row.kind, "text" | "binary" | "continuation") && row.fragments == 0 && !row.is_error;
        let is_hidden = (self.hides_heartbeats && row.is_heartbeat) || (self.joins_messages && is_piece);
        !is_hidden
    }

    pub(in super::super) fn step(&mut self, motion: Motion) {
        self.cursor.step(motion, self.rows.len());
        self.is_following = self.cursor.at + 1 >= self.rows.len() && matches!(motion, Motion::Last | Motion::Down);
    }

    pub(in super::super) fn fit(&mut self, height: usize) {
        self.cursor.fit(self.rows.len(), height);
    }

    pub(in super::super) fn len(&self) -> usize {
        self.rows.len()
    }

    pub(in super::super) fn chosen(&self) -> Option<&Row> {
        self.rows.get(self.cursor.at)
    }

    /// The visible lines, and whether they are selected.
    pub(in super::super) fn shown(&self) -> impl Iterator<Item = (&Row, bool)> {
        let shown = self.cursor.shown(self.rows.len());
        self.rows.range(shown.clone()).zip(shown).map(|(row, index)| (row, index == self.cursor.at))
    }
}

/// A key that identifies a line. Two lines have the same key only if they are protocol errors that were recorded at the
/// same time.
fn identity(row: &Row) -> (u64, Option<u64>, &'static str, u64) {
    (row.connection, row.number, row.kind, row.at.to_bits())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(connection: u64, at: u32) -> Row {
        Row { connection, number: Some(at.into()), kind: "text", at: at.into(), fragments: 1, ..Row::default() }
    }

    fn numbers(rows: &Rows) -> Vec<u64> {
        rows.rows.iter().filter_map(|row| row.number).collect()
    }

    #[test]
    fn lines_are_sorted_by_time() {
        let mut rows = Rows::default();
        rows.clear();
        rows.extend([1, 4, 6].map(|at| row(1, at)).into());
        rows.cursor.at = 1;
        rows.is_following = false;
        rows.extend([2, 3, 5, 7].map(|at| row(2, at)).into());
        assert_eq!(numbers(&rows), [1, 2, 3, 4, 5, 6, 7]);
        assert_eq!(rows.chosen(), Some(&row(1, 4)), "what was chosen still is");
        rows.step(Motion::Last);
        rows.extend(vec![row(1, 8)]);
        assert_eq!(rows.chosen(), Some(&row(1, 8)), "it follows");
        rows.step(Motion::Up);
        rows.extend(vec![row(1, 9)]);
        assert_eq!(rows.chosen(), Some(&row(2, 7)), "it stays");
    }

    #[test]
    fn cl_in9_tui_lines_have_a_limit_that_is_told() {
        let mut rows = Rows::default();
        for start in 0..6 {
            rows.extend((0..10_000).map(|at| row(1, start * 10_000 + at)).collect());
            rows.cursor.at = rows.cursor.at.max(1);
        }
        assert_eq!((rows.len(), rows.removed), (MAX_ROWS, 10_000));
        assert_eq!(rows.rows[0].number, Some(10_000));
    }

    #[test]
    fn cl_in3_tui_a_message_in_pieces_is_one_line_or_all_of_them() {
        let piece = |number, kind, fragments| Row { kind, fragments, ..row(1, number) };
        let ping = Row { kind: "ping", fragments: 0, is_heartbeat: true, ..row(1, 2) };
        let broken = Row { is_error: true, ..piece(5, "text", 0) };
        let all = vec![piece(1, "text", 0), ping, piece(3, "continuation", 0), piece(4, "continuation", 3), broken];
        for (joins_messages, hides_heartbeats, expected) in [
            (false, false, &[1, 2, 3, 4, 5][..]),
            (true, false, &[2, 4, 5]),
            (false, true, &[1, 3, 4, 5]),
            (true, true, &[4, 5]),
        ] {
            let mut rows = Rows { joins_messages, hides_heartbeats, ..Rows::default() };
            rows.extend(all.clone());
            assert_eq!(numbers(&rows), expected, "{joins_messages} {hides_heartbeats}");
        }
    }
}
