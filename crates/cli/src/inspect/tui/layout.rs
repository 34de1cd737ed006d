//! Divides the screen into areas, depending on its size.

use ratatui::layout::Rect;

/// Width of the drawing of a frame header, with a gap beside it.
const HEADER_WIDTH: u16 = 67;
/// From this width on, the header is beside the other details of a frame. A hex dump takes 73 columns.
const MIN_WIDE: u16 = HEADER_WIDTH + 73;
/// Up to this screen width, the list often cuts the preview of a frame's payload. The preview of the selected frame is
/// then also shown in a line of its own.
const MAX_NARROW: u16 = 109;
/// Below this height, a narrow screen has no line to spare for that preview.
const MIN_HEIGHT_FOR_PREVIEW: u16 = 16;
/// From this height on, the list stays visible above the details.
const MIN_TALL: u16 = 34;

/// The areas of the screen. An area without space is empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Layout {
    pub(super) title: Rect,
    pub(super) filter: Rect,
    /// The list: column titles, then the lines.
    pub(super) list: Rect,
    /// The preview of the selected line, if the list is narrow.
    pub(super) preview: Rect,
    /// The line above the details, with their title and the names of their views (tabs).
    pub(super) heading: Rect,
    /// The drawing of the frame header, if there is space for it beside the other details.
    pub(super) header: Option<Rect>,
    /// The text of the open details.
    pub(super) pane: Rect,
    /// The last line, with hints for the keys.
    pub(super) keys: Rect,
}

/// Which details are open. They take space from the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OpenDetails {
    Nothing,
    Connection,
    Frame,
}

impl Layout {
    pub(super) fn new(area: Rect, open: OpenDetails) -> Self {
        let (keys, above) = split_last(area);
        let rows = |top: u16, height: u16| {
            let top = top.min(above.height);
            Rect { y: above.y + top, height: height.min(above.height - top), ..above }
        };
        let title = rows(0, 1);
        let filter = rows(1, 1);
        if open == OpenDetails::Nothing {
            let list = rows(2, u16::MAX);
            let is_cut = area.width <= MAX_NARROW && area.height >= MIN_HEIGHT_FOR_PREVIEW;
            let (preview, list) = if is_cut { split_last(list) } else { (Rect::default(), list) };
            return Self { title, filter, list, preview, keys, ..Self::default() };
        }
        // The details begin in the row `top`. On a short screen, they take all rows.
        let mut layout = Self { keys, ..Self::default() };
        let mut top = 0;
        if area.height >= MIN_TALL {
            // The title, the filter and the list keep two fifths of the screen.
            top = area.height * 2 / 5;
            layout.title = title;
            layout.filter = filter;
            layout.list = rows(2, top - 2);
        }
        let heading = rows(top, 2);
        let pane = rows(top + 2, u16::MAX);
        let is_wide = open == OpenDetails::Frame && area.width >= MIN_WIDE;
        let header = is_wide.then_some(Rect { width: HEADER_WIDTH - 2, ..pane });
        let beside = if is_wide { HEADER_WIDTH } else { 0 };
        let pane = Rect { x: pane.x + beside, width: pane.width - beside, ..pane };
        Self { heading, header, pane, ..layout }
    }
}

/// Returns the last line, and the area above it.
fn split_last(area: Rect) -> (Rect, Rect) {
    let height = area.height.min(1);
    let above = Rect { height: area.height - height, ..area };
    (Rect { y: above.bottom(), height, ..area }, above)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everything_lies_within_the_screen() {
        for (width, height) in [(0, 0), (1, 1), (3, 2), (80, 3), (80, 24), (140, 24), (80, 40), (140, 40), (500, 200)] {
            let area = Rect::new(0, 0, width, height);
            for open in [OpenDetails::Nothing, OpenDetails::Connection, OpenDetails::Frame] {
                let Layout { title, filter, list, preview, heading, header, pane, keys } = Layout::new(area, open);
                for part in [title, filter, list, preview, heading, header.unwrap_or_default(), pane, keys] {
                    assert_eq!(part.intersection(area).area(), part.area(), "{part:?} in {area:?}, {open:?}");
                }
            }
        }
    }

    #[test]
    fn large_screens_show_more() {
        let list = Layout::new(Rect::new(0, 0, 80, 24), OpenDetails::Nothing);
        assert_eq!((list.list, list.preview), (Rect::new(0, 2, 80, 20), Rect::new(0, 22, 80, 1)));
        let at = |width, height| Layout::new(Rect::new(0, 0, width, height), OpenDetails::Frame);
        assert_eq!((at(80, 24).pane, at(80, 24).list), (Rect::new(0, 2, 80, 21), Rect::default()));
        assert_eq!(at(140, 40).list, Rect::new(0, 2, 140, 14));
        assert_eq!(at(140, 40).header, Some(Rect::new(0, 18, 65, 21)));
        assert_eq!(at(140, 40).pane, Rect::new(67, 18, 73, 21));
    }
}
