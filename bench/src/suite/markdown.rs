//! Prints all cells of a benchmark as one Markdown table, a row for each cell. bench/README.md shows these tables.

use super::cells::Measure;
use super::measurements::{CellResult, Row};
use super::programs::Kind;
use super::table::number;

/// Prints the table.
pub(super) fn print(measured: &[CellResult]) {
    let peers = [names(measured, Kind::CommandLine), names(measured, Kind::Peer)].concat();
    if measured.iter().flat_map(CellResult::rows).any(|row| row.bytes_each.is_some()) {
        print_memory(measured);
        return;
    }
    print_line(
        ["cell", "floor per second", "CPU ns", "ours: rate", "CPU", "p99", "core"]
            .into_iter()
            .map(String::from)
            .chain(peers.iter().cloned()),
    );
    print_line((0..7 + peers.len()).map(|_| "---".into()));
    for measured in measured {
        let rows = measured.rows();
        let of = |kind: Kind| measured.of_kind(kind).next().and_then(|server_result| row(&rows, &server_result.server));
        let (floor, ours) = (of(Kind::Floor), of(Kind::Ours));
        let mut columns = vec![
            measured.cell.clone(),
            number(floor.and_then(|row| row.rate), 0),
            number(floor.and_then(|row| row.cpu_ns), 0),
            number(ours.and_then(|row| row.rate_ratio), 2),
            number(ours.and_then(|row| row.cpu_ratio), 2),
            number(ours.and_then(|row| row.p99_ratio), 2),
            number(ours.and_then(|row| row.utilisation), 2),
        ];
        columns.extend(peers.iter().map(|peer| number(row(&rows, peer).and_then(|row| row.rate_ratio), 2)));
        print_line(columns);
    }
}

/// Prints the cells with channels: the floor, Wingbeat and Phoenix.
pub(super) fn print_channels(measured: &[CellResult]) {
    let (memory, loads): (Vec<_>, Vec<_>) =
        measured.iter().partition(|measured| Row::of(measured, Kind::Ours).is_some_and(|row| row.bytes_each.is_some()));
    let phoenix = |measured: &CellResult, figure: fn(&Row) -> Option<f64>, unit: f64| {
        let figures: Vec<_> =
            measured.of_kind(Kind::Recorded).map(|server_result| figure(&measured.row(server_result))).collect();
        let written = figures.iter().flatten().map(|figure| format!("{:.1}", figure / unit));
        written.collect::<Vec<_>>().join(" / ")
    };
    if !loads.is_empty() {
        print_line(
            [
                "cell",
                "floor: CPU us",
                "ours",
                "CPU x",
                "at most",
                "Phoenix",
                "floor: p99 us",
                "ours: p50 us",
                "p99 us",
                "Phoenix: p50 us",
            ]
            .map(String::from),
        );
        print_line(["---"; 10].map(String::from));
    }
    for measured in loads {
        let (floor, ours) = (Row::of(measured, Kind::Floor), Row::of(measured, Kind::Ours));
        let micros = |row: &Option<Row>| number(row.as_ref().and_then(|row| row.cpu_ns).map(|ns| ns / 1e3), 2);
        let ours_of = |figure: fn(&Row) -> Option<f64>, digits| number(ours.as_ref().and_then(figure), digits);
        let most = measured.criteria.limit.map(|limit| match limit.measure {
            Measure::CpuNs => format!("{} us", limit.most / 1e3),
            Measure::CpuRatio | Measure::Bytes => limit.most.to_string(),
        });
        print_line([
            measured.cell.clone(),
            micros(&floor),
            micros(&ours),
            ours_of(|row| row.cpu_ratio, 2),
            most.unwrap_or_default(),
            phoenix(measured, |row| row.cpu_ns, 1e3),
            number(floor.as_ref().and_then(|row| row.p99_us), 0),
            ours_of(|row| row.p50_us, 0),
            ours_of(|row| row.p99_us, 0),
            phoenix(measured, |row| row.p50_us, 1.0),
        ]);
    }
    if !memory.is_empty() {
        println!();
        print_line(["cell", "bytes each", "at most", "Phoenix: KiB"].map(String::from));
        print_line(["---"; 4].map(String::from));
    }
    for measured in memory {
        let ours = Row::of(measured, Kind::Ours).and_then(|row| row.bytes_each);
        let most = measured.criteria.limit.map(|limit| limit.most);
        let phoenix = phoenix(measured, |row| row.bytes_each, 1024.0);
        print_line([measured.cell.clone(), number(ours, 0), number(most, 0), phoenix]);
    }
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

fn row<'a>(rows: &'a [Row], server: &str) -> Option<&'a Row> {
    rows.iter().find(|row| row.server == server)
}

pub(super) fn print_line(columns: impl IntoIterator<Item = String>) {
    println!("| {} |", columns.into_iter().collect::<Vec<_>>().join(" | "));
}
