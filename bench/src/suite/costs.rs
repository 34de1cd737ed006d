//! Prints the cost of each server or client, and our cost relative to it. Ratios are computed within each round.

use std::fmt;

use serde::Serialize;
use serde_json::json;

use crate::suite::Format;
use crate::suite::markdown::print_line;
use crate::suite::measurements::median;
use crate::suite::programs::Program;
use crate::suite::table::Table;

/// The costs of one server in one cell, one for each round.
#[derive(Clone, Debug)]
pub(super) struct Series {
    server: String,
    pub(super) rounds: Vec<f64>,
}

impl Series {
    pub(super) fn new(program: &Program) -> Self {
        Self { server: program.name.clone(), rounds: Vec::new() }
    }

    fn relative_to(&self, other: &Self) -> Option<Spread> {
        Spread::of(self.rounds.iter().zip(&other.rounds).map(|(own, other)| own / other).collect())
    }
}

/// A median, and the range in which the middle half of the values lies.
#[derive(Debug, PartialEq, Serialize)]
struct Spread {
    median: f64,
    quartiles: [f64; 2],
}

impl Spread {
    fn of(mut values: Vec<f64>) -> Option<Self> {
        values.sort_by(f64::total_cmp);
        let quarter = values.len() / 4;
        let quartiles = [*values.get(quarter)?, *values.iter().nth_back(quarter)?];
        Some(Self { median: median(values)?, quartiles })
    }
}

impl fmt::Display for Spread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { median, quartiles: [low, high] } = self;
        let digits = usize::from(*median < 100.0) + usize::from(*median < 10.0);
        write!(f, "{median:.digits$} ({low:.digits$} to {high:.digits$})")
    }
}

/// Prints each cell as soon as it is measured.
pub(super) struct Results {
    bench: &'static str,
    format: Format,
}

impl Results {
    pub(super) fn begin(bench: &'static str, format: Format) -> Self {
        let results = Self { bench, format };
        results.print([bench, "program", "median (quartiles)", "wingbeat / program"]);
        if format == Format::Markdown {
            results.print(["---"; 4]);
        }
        results
    }

    /// Prints a row for each server that has a measurement. The first server is ours.
    pub(super) fn push(&self, cell: &str, unit: &str, servers: &[Series]) {
        for (index, series) in servers.iter().enumerate() {
            let Some(cost) = Spread::of(series.rounds.clone()) else { continue };
            let ratio = servers[0].relative_to(series).filter(|_| index > 0);
            if self.format == Format::Json {
                let row = json!({ "cell": cell, "server": series.server, "unit": unit, "cost": cost, "ratio": ratio });
                Table::without_header(self.bench, self.format).print_json(&row);
            } else {
                let ratio = ratio.map(|ratio| ratio.to_string()).unwrap_or_default();
                self.print([if index == 0 { cell } else { "" }, &series.server, &format!("{cost} {unit}"), &ratio]);
            }
        }
    }

    fn print(&self, columns: [&str; 4]) {
        let [cell, server, cost, ratio] = columns;
        match self.format {
            Format::Table => println!("{cell:<33} {server:<24} {cost:<30} {ratio}"),
            Format::Markdown => print_line(columns.map(String::from)),
            Format::Json => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ratios_are_taken_within_each_round() {
        let ours = Series { server: "ours".into(), rounds: vec![5.0, 40.0, 3.0, 20.0, 1.0] };
        let other = Series { server: "other".into(), rounds: vec![1.0, 10.0, 1.0, 10.0, 1.0] };
        assert_eq!(ours.relative_to(&other), Some(Spread { median: 3.0, quartiles: [2.0, 4.0] }));
        assert_eq!(Spread::of(Vec::new()), None);
    }
}
