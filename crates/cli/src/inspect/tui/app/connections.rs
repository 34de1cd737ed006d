//! The list of connections.

use wingbeat::inspector::hooks::Connection;

use super::super::keys::Motion;
use super::cursor::ListCursor;

/// The list of connections, and its selected line. The first line is no connection: it selects the frames of all
/// connections.
#[derive(Debug, Default)]
pub(in super::super) struct ConnectionList {
    known: Vec<Connection>,
    pub(in super::super) cursor: ListCursor,
    /// If set, only the frames of this connection are shown.
    pub(in super::super) only: Option<u64>,
    /// Whether connections without an end are open. In a file, their end was just not recorded.
    pub(in super::super) are_live: bool,
}

impl ConnectionList {
    /// Replaces the listed connections by `known`, which has the oldest first. The selected connection stays selected.
    pub(in super::super) fn update(&mut self, known: Vec<Connection>) {
        let chosen = self.chosen().map(|connection| connection.id);
        let place = chosen.and_then(|id| known.iter().position(|connection| connection.id == id));
        self.known = known;
        self.cursor.at = place.map_or(self.cursor.at, |place| place + 1).min(self.known.len());
    }

    pub(in super::super) fn step(&mut self, motion: Motion) {
        self.cursor.step(motion, self.known.len() + 1);
    }

    pub(in super::super) fn fit(&mut self, height: usize) {
        self.cursor.fit(self.known.len() + 1, height);
    }

    pub(in super::super) fn known(&self) -> &[Connection] {
        &self.known
    }

    /// The selected connection. `None` if the first line is selected, which stands for all connections.
    pub(in super::super) fn chosen(&self) -> Option<&Connection> {
        self.known.get(self.cursor.at.checked_sub(1)?)
    }

    /// The visible lines, and whether each is selected. The line that stands for all connections is `None`.
    pub(in super::super) fn shown(&self) -> impl Iterator<Item = (Option<&Connection>, bool)> {
        let shown = self.cursor.shown(self.known.len() + 1);
        shown.map(|line| (line.checked_sub(1).and_then(|index| self.known.get(index)), line == self.cursor.at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_selected_connection_stays_selected() {
        let known = |ids: &[u64]| ids.iter().map(|id| Connection { id: *id, ..Connection::default() }).collect();
        let mut connections = ConnectionList::default();
        connections.fit(10);
        connections.update(known(&[1, 2, 3]));
        assert_eq!(connections.chosen(), None);
        connections.step(Motion::Last);
        connections.update(known(&[2, 3, 4]));
        assert_eq!(connections.chosen().map(|connection| connection.id), Some(3));
        connections.update(known(&[4]));
        assert_eq!(connections.chosen().map(|connection| connection.id), Some(4));
        connections.fit(10);
        let shown: Vec<_> = connections.shown().map(|(line, is_chosen)| (line.map(|it| it.id), is_chosen)).collect();
        assert_eq!(shown, [(None, false), (Some(4), true)]);
    }
}
