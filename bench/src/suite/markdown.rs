//! Prints all cells of a benchmark as one Markdown table, a row for each cell. bench/README.md shows these tables.

use super::measurements::{CellResult, Measurement, Row, geometric_mean};
use super::programs::Kind;
use super::table::number;

/// A column: its heading, its value in a cell, and the digits after the point.
struct Column<'a> {
    heading: String,
    figure: ColumnValue<'a>,
    digits: usize,
}

type ColumnValue<'a> = Box<dyn Fn(&CellResult) -> Option<f64> + 'a>;

impl<'a> Column<'a> {
    fn new(heading: impl Into<String>, digits: usize, figure: impl Fn(&CellResult) -> Option<f64> + 'a) -> Self {
        Self { heading: heading.into(), figure: Box::new(figure), digits }
    }

    /// A column with one value of the first server of this kind.
    fn of_kind(heading: &str, digits: usize, kind: Kind, figure: fn(&Row) -> Option<f64>) -> Self {
        Self::new(heading, digits, move |cell| figure(&Row::of(cell, kind)?))
    }

    /// A column with one value of the server with this name.
    fn of_server(server: &'a str, digits: usize, figure: fn(&Row) -> Option<f64>) -> Self {
        Self::new(server, digits, move |cell| figure(cell.rows().iter().find(|row| row.server == server)?))
    }

    /// The median of the ratios of `server` to ours within each round.
    fn to_ours(server: &'a str, figure: fn(&Measurement) -> Option<f64>) -> Self {
        Self::new(format!("{server} / ours"), 1, move |cell| {
            let other = cell.servers.iter().find(|result| result.server == server)?;
            cell.ratio(other, cell.of_kind(Kind::Ours).next()?, figure)
        })
    }
}

/// Prints the cells without channels, and the geometric means of their ratios: those with text separately.
pub(super) fn print(measured: &[CellResult]) {
    if measured.iter().any(is_memory) {
        print_memory(measured);
        return;
    }
    let others = [names(measured, Kind::CommandLine), names(measured, Kind::Peer)].concat();
    let mut columns = vec![
        Column::of_kind("floor per second", 0, Kind::Floor, |row| row.rate),
        Column::of_kind("CPU ns", 0, Kind::Floor, |row| row.cpu_ns),
        Column::of_kind("ours: rate", 2, Kind::Ours, |row| row.rate_ratio),
        Column::of_kind("CPU", 2, Kind::Ours, |row| row.cpu_ratio),
        Column::of_kind("p99", 2, Kind::Ours, |row| row.p99_ratio),
        Column::of_kind("core", 2, Kind::Ours, |row| row.utilisation),
    ];
    columns.extend(others.iter().map(|other| Column::of_server(other, 2, |row| row.rate_ratio)));
    print_lines(table(&measured.iter().collect::<Vec<_>>(), &columns));
    for (kind, is_text) in [("binary", false), ("text", true)] {
        let cells = measured.iter().filter(|cell| cell.criteria.is_text == is_text);
        let rows: Vec<_> = cells.filter_map(|cell| Row::of(cell, Kind::Ours)).collect();
        if rows.len() > 1 {
            let mean = |figure: fn(&Row) -> Option<f64>| {
                number(geometric_mean(&rows.iter().filter_map(figure).collect::<Vec<_>>()), 2)
            };
            let mut line = vec![format!("mean of {} {kind} cells", rows.len()), String::new(), String::new()];
            line.extend([mean(|row| row.rate_ratio), mean(|row| row.cpu_ratio)]);
            line.resize(1 + columns.len(), String::new());
            print_line(line);
        }
    }
}

/// Prints the cells with channels: one table each for loads, for memory, and for reply times alone.
pub(super) fn print_channels(measured: &[CellResult]) {
    let others = [Kind::Peer, Kind::Unread, Kind::CommandLine].map(|kind| names(measured, kind)).concat();
    let (memory, loads): (Vec<_>, Vec<_>) = measured.iter().partition(|cell| is_memory(cell));
    let (loads, quiet): (Vec<_>, Vec<_>) =
        loads.into_iter().partition(|cell| cell.rows().iter().any(|row| row.cpu_ns.is_some()));
    for (cells, mut columns) in
        [(loads, load_columns(&others)), (memory, memory_columns(&others)), (quiet, latency_columns(&others))]
    {
        columns.retain(|column| cells.iter().any(|cell| (column.figure)(cell).is_some()));
        if !cells.is_empty() {
            println!();
            print_lines(table(&cells, &columns));
        }
    }
}

fn load_columns(others: &[String]) -> Vec<Column<'_>> {
    let cpu_us = |row: &Row| Some(row.cpu_ns? / 1e3);
    let mut columns =
        vec![Column::of_kind("CPU us: floor", 2, Kind::Floor, cpu_us), Column::of_kind("ours", 2, Kind::Ours, cpu_us)];
    for other in others {
        columns.extend([Column::of_server(other, 2, cpu_us), Column::to_ours(other, |round| round.cpu_ns)]);
    }
    columns.push(Column::of_kind("p99 us: ours", 0, Kind::Ours, |row| row.p99_us));
    columns.extend(others.iter().map(|other| Column::of_server(other, 0, |row| row.p99_us)));
    columns
}

/// The columns for reply times. They include the p99.9, because a stall of 10 ms in each second would not show in the
/// p99.
fn latency_columns(others: &[String]) -> Vec<Column<'_>> {
    let percentile = |heading, figure: fn(&Row) -> Option<f64>| {
        let others = others.iter().map(move |other| Column::of_server(other, 0, figure));
        std::iter::once(Column::of_kind(heading, 0, Kind::Ours, figure)).chain(others)
    };
    percentile("p99 us: ours", |row| row.p99_us).chain(percentile("p99.9 us: ours", |row| row.p999_us)).collect()
}

fn memory_columns(others: &[String]) -> Vec<Column<'_>> {
    let mut columns = vec![Column::of_kind("bytes each: ours", 0, Kind::Ours, |row| row.bytes_each)];
    for other in others {
        columns.push(Column::of_server(other, 0, |row| row.bytes_each));
        columns.push(Column::to_ours(other, |round| round.bytes_each));
    }
    columns
}

fn is_memory(cell: &CellResult) -> bool {
    cell.rows().iter().any(|row| row.bytes_each.is_some())
}

/// The headings, the rule below them, and a line for each cell.
fn table(cells: &[&CellResult], columns: &[Column<'_>]) -> Vec<Vec<String>> {
    let line = |first: &str, rest: &dyn Fn(&Column<'_>) -> String| {
        std::iter::once(first.to_owned()).chain(columns.iter().map(rest)).collect()
    };
    let mut lines = vec![line("cell", &|column| column.heading.clone()), line("---", &|_| "---".into())];
    lines.extend(cells.iter().map(|cell| line(&cell.cell, &|column| number((column.figure)(cell), column.digits))));
    lines
}

fn print_memory(measured: &[CellResult]) {
    print_line(["server", "cell", "bytes each"].map(String::from));
    print_line(["---", "---", "---"].map(String::from));
    for row in measured.iter().flat_map(CellResult::rows) {
        print_line([row.server, row.cell, number(row.bytes_each, 0)]);
    }
}

pub(super) fn names(measured: &[CellResult], kind: Kind) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    for server_result in measured.iter().flat_map(|measured| measured.of_kind(kind)) {
        if !names.contains(&server_result.server) {
            names.push(server_result.server.clone());
        }
    }
    names
}

fn print_lines(lines: Vec<Vec<String>>) {
    lines.into_iter().for_each(print_line);
}

pub(super) fn print_line(columns: impl IntoIterator<Item = String>) {
    println!("| {} |", columns.into_iter().collect::<Vec<_>>().join(" | "));
}

#[cfg(test)]
mod tests {
    use super::super::cells::Criteria;
    use super::super::measurements::tests::server_result;
    use super::*;

    #[test]
    fn another_server_is_compared_with_ours_within_each_round() {
        let servers = vec![
            server_result("floor", Kind::Floor, &[(1.0, 500.0); 3]),
            server_result("wingbeat", Kind::Ours, &[(1.0, 1000.0), (1.0, 2000.0), (1.0, 4000.0)]),
            server_result("other", Kind::CommandLine, &[(1.0, 3000.0), (1.0, 20_000.0), (1.0, 12_000.0)]),
        ];
        let cell = CellResult { cell: "push".into(), criteria: Criteria::default(), servers };
        let lines = table(&[&cell], &load_columns(&["other".into()]));
        assert_eq!(lines[0], ["cell", "CPU us: floor", "ours", "other", "other / ours", "p99 us: ours", "other"]);
        assert_eq!(lines[2], ["push", "0.50", "2.00", "12.00", "3.0", "2000", "12000"]);
    }
}
