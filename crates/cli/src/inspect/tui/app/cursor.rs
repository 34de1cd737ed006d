//! The selected line and the visible part of a long list.

use std::ops::Range;

use super::super::keys::Motion;

/// The selected line of a list, and the visible part.
#[derive(Clone, Copy, Debug, Default)]
pub(in super::super) struct ListCursor {
    /// Index of the selected line.
    pub(in super::super) at: usize,
    top: usize,
    height: usize,
}

impl ListCursor {
    pub(in super::super) fn step(&mut self, motion: Motion, len: usize) {
        let page = self.height.saturating_sub(1).max(1);
        let at = match motion {
            Motion::Up => self.at.saturating_sub(1),
            Motion::Down => self.at + 1,
            Motion::PageUp => self.at.saturating_sub(page),
            Motion::PageDown => self.at + page,
            Motion::First => 0,
            Motion::Last => len,
        };
        self.at = at.min(len.saturating_sub(1));
    }

    /// Keeps the same line selected, and the same lines visible, after `removed` lines were deleted from the front of
    /// the list.
    pub(in super::super) fn slide(&mut self, removed: usize) {
        self.at = self.at.saturating_sub(removed);
        self.top = self.top.saturating_sub(removed);
    }

    /// Scrolls as little as possible to make the selected line visible.
    pub(in super::super) fn fit(&mut self, len: usize, height: usize) {
        self.height = height;
        self.at = self.at.min(len.saturating_sub(1));
        // A hidden list has height 0. Keep its scroll position for the time when it is shown again.
        if height > 0 {
            let lowest = (self.at + 1).saturating_sub(height);
            self.top = self.top.clamp(lowest, self.at).min(len.saturating_sub(height));
        }
    }

    /// The range of visible lines.
    pub(in super::super) fn shown(self, len: usize) -> Range<usize> {
        self.top.min(len)..(self.top + self.height).min(len)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_selected_line_is_visible() {
        let mut cursor = ListCursor::default();
        cursor.fit(100, 10);
        for (motion, at, top) in [
            (Motion::Down, 1, 0),
            (Motion::PageDown, 10, 1),
            (Motion::PageDown, 19, 10),
            (Motion::Up, 18, 10),
            (Motion::Last, 99, 90),
            (Motion::Down, 99, 90),
            (Motion::PageUp, 90, 90),
            (Motion::Up, 89, 89),
            (Motion::First, 0, 0),
        ] {
            cursor.step(motion, 100);
            cursor.fit(100, 10);
            assert_eq!((cursor.at, cursor.shown(100)), (at, top..top + 10), "{motion:?}");
        }
        cursor.step(Motion::Last, 100);
        cursor.fit(3, 10);
        assert_eq!((cursor.at, cursor.shown(3)), (2, 0..3), "a list that has become short");
        cursor.fit(0, 0);
        assert_eq!((cursor.at, cursor.shown(0)), (0, 0..0), "nothing, and no space for it");
    }
}
