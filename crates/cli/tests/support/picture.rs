//! Draws the screen of a terminal as SVG, for the screenshots of the guide.

use std::fmt::Write as _;

use vt100::{Cell, Color, Screen};

/// The size of a cell and the margin around the screen, in pixels.
const WIDTH: f32 = 8.4;
const HEIGHT: f32 = 18.0;
const MARGIN: f32 = 12.0;
const FOREGROUND: &str = "#d8dee9";
const BACKGROUND: &str = "#1d2129";
/// The sixteen standard colours of terminals.
const COLOURS: [&str; 16] = [
    "#3b4252", "#f07178", "#8fce7e", "#e5c07b", "#7aa2f7", "#c792ea", "#5ccfe6", "#d8dee9", "#5c6370", "#ff8b92",
    "#a5e394", "#ffd98e", "#9ab8ff", "#dcaeff", "#8be4f5", "#ffffff",
];

/// The style of a piece of text.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Look {
    foreground: &'static str,
    background: &'static str,
    is_bold: bool,
    is_dim: bool,
    is_underlined: bool,
}

impl Look {
    fn of(cell: &Cell) -> Self {
        let colour = |colour: Color, default: &'static str| match colour {
            Color::Idx(index @ 0..16) => COLOURS[usize::from(index)],
            Color::Default | Color::Idx(_) | Color::Rgb(..) => default,
        };
        let colours = (colour(cell.fgcolor(), FOREGROUND), colour(cell.bgcolor(), BACKGROUND));
        let (foreground, background) = if cell.inverse() { (colours.1, colours.0) } else { colours };
        Self { foreground, background, is_bold: cell.bold(), is_dim: cell.dim(), is_underlined: cell.underline() }
    }
}

/// Returns the whole screen as SVG.
pub(crate) fn svg(screen: &Screen) -> String {
    let (rows, columns) = screen.size();
    let (rows, columns) = (rows.get(), columns.get());
    let (width, height) = (f32::from(columns) * WIDTH + 2.0 * MARGIN, f32::from(rows) * HEIGHT + 2.0 * MARGIN);
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" width=\"{width}\" height=\"{height}\" \
         font-family=\"ui-monospace, 'DejaVu Sans Mono', Menlo, Consolas, monospace\" font-size=\"14\">\n\
         <rect width=\"100%\" height=\"100%\" rx=\"8\" fill=\"{BACKGROUND}\"/>\n"
    );
    for row in 0..rows {
        let mut column = 0;
        while let Some(cell) = screen.cell(row, column) {
            let (first, look) = (column, Look::of(cell));
            let mut text = String::new();
            while let Some(cell) = screen.cell(row, column).filter(|cell| Look::of(cell) == look) {
                text.push_str(if cell.has_contents() || cell.is_wide_continuation() { cell.contents() } else { " " });
                column += 1;
            }
            write(&mut svg, &look, &text, row, first, column);
        }
    }
    svg + "</svg>\n"
}

/// Writes a piece of a row, from column `first` up to `end`.
fn write(svg: &mut String, look: &Look, text: &str, row: u16, first: u16, end: u16) {
    let (x, y) = (MARGIN + f32::from(first) * WIDTH, MARGIN + f32::from(row) * HEIGHT);
    let width = f32::from(end - first) * WIDTH;
    if look.background != BACKGROUND {
        let background = look.background;
        writeln!(
            svg,
            "<rect x=\"{x:.1}\" y=\"{y:.1}\" width=\"{width:.1}\" height=\"{HEIGHT}\" fill=\"{background}\"/>"
        )
        .expect("space");
    }
    if text.trim().is_empty() {
        return;
    }
    let weight = if look.is_bold { " font-weight=\"bold\"" } else { "" };
    let opacity = if look.is_dim { " opacity=\"0.62\"" } else { "" };
    let line = if look.is_underlined { " text-decoration=\"underline\"" } else { "" };
    let text = text.replace('&', "&amp;").replace('<', "&lt;");
    // With `textLength`, the columns are aligned in any font.
    writeln!(
        svg,
        "<text x=\"{x:.1}\" y=\"{:.1}\" textLength=\"{width:.1}\" fill=\"{}\" xml:space=\"preserve\"{weight}{opacity}{line}>{text}</text>",
        y + 13.5,
        look.foreground
    )
    .expect("space");
}
