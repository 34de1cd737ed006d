//! Measured values, their medians, and ratios between servers. A ratio is computed within each round, and then the
//! median is taken, so that a disturbance affects both sides alike. `--json` prints the fields of `Row` under their
//! names.

use serde::Serialize;

use super::cells::Criteria;
use super::programs::Kind;
use crate::load::idle::MemorySlope;
use crate::load::report::Report;

/// The values of one measurement. Each is `None` if it was not measured.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Measurement {
    pub(super) rate: Option<f64>,
    pub(super) cpu_ns: Option<f64>,
    pub(super) utilisation: Option<f64>,
    pub(super) waited: Option<f64>,
    pub(super) p50_us: Option<f64>,
    pub(super) p99_us: Option<f64>,
    pub(super) p999_us: Option<f64>,
    pub(super) bytes_each: Option<f64>,
}

impl From<&Report> for Measurement {
    fn from(report: &Report) -> Self {
        Self {
            rate: Some(report.rate),
            cpu_ns: report.cpu_ns,
            utilisation: report.utilisation,
            waited: report.waited,
            p50_us: report.latency.map(|latency| latency.p50),
            p99_us: report.latency.map(|latency| latency.p99),
            p999_us: report.latency.map(|latency| latency.p999),
            bytes_each: None,
        }
    }
}

impl From<&MemorySlope> for Measurement {
    fn from(slope: &MemorySlope) -> Self {
        Self { bytes_each: Some(slope.bytes_each), ..Self::default() }
    }
}

/// All measurements of one server in one cell.
#[derive(Clone, Debug)]
pub(super) struct ServerResult {
    pub(super) server: String,
    pub(super) kind: Kind,
    pub(super) rounds: Vec<Measurement>,
}

/// The results of one cell.
#[derive(Clone, Debug)]
pub(super) struct CellResult {
    pub(super) cell: String,
    pub(super) criteria: Criteria,
    pub(super) servers: Vec<ServerResult>,
}

impl CellResult {
    pub(super) fn of_kind(&self, kind: Kind) -> impl Iterator<Item = &ServerResult> {
        self.servers.iter().filter(move |server_result| server_result.kind == kind)
    }

    /// The median of the ratios of two servers within each round.
    pub(super) fn ratio(
        &self,
        one: &ServerResult,
        other: &ServerResult,
        figure: fn(&Measurement) -> Option<f64>,
    ) -> Option<f64> {
        let rounds = one.rounds.iter().zip(&other.rounds);
        median(rounds.filter_map(|(one, other)| Some(figure(one)? / figure(other)?)).collect())
    }

    /// The median of the ratios to the floor within each round.
    pub(super) fn to_floor(
        &self,
        server_result: &ServerResult,
        figure: fn(&Measurement) -> Option<f64>,
    ) -> Option<f64> {
        self.ratio(server_result, self.of_kind(Kind::Floor).next()?, figure)
    }

    /// A server's rate relative to the goal. The goal is the rate of the floor, or that of the cell's `rival` crate if
    /// it was faster.
    pub(super) fn rate_to_goal(&self, server_result: &ServerResult) -> Option<f64> {
        let floor = self.to_floor(server_result, |figures| figures.rate)?;
        let rival = self.of_kind(Kind::Peer).find(|peer| Some(peer.server.as_str()) == self.criteria.rival);
        let rival = rival.and_then(|rival| self.ratio(server_result, rival, |figures| figures.rate));
        Some(rival.map_or(floor, |rival| rival.min(floor)))
    }

    /// The median of one value of a server.
    pub(super) fn median(server_result: &ServerResult, figure: fn(&Measurement) -> Option<f64>) -> Option<f64> {
        median(server_result.rounds.iter().filter_map(figure).collect())
    }

    pub(super) fn rows(&self) -> Vec<Row> {
        self.servers.iter().map(|server_result| self.row(server_result)).collect()
    }

    pub(super) fn row(&self, server_result: &ServerResult) -> Row {
        let median = |figure| Self::median(server_result, figure);
        let has_ratio = server_result.kind != Kind::Floor;
        let ratio = |figure| self.to_floor(server_result, figure).filter(|_| has_ratio);
        Row {
            cell: self.cell.clone(),
            server: server_result.server.clone(),
            rounds: server_result.rounds.len(),
            rate: median(|turn| turn.rate),
            cpu_ns: median(|turn| turn.cpu_ns),
            utilisation: median(|turn| turn.utilisation),
            waited: median(|turn| turn.waited),
            p50_us: median(|turn| turn.p50_us),
            p99_us: median(|turn| turn.p99_us),
            p999_us: median(|turn| turn.p999_us),
            bytes_each: median(|turn| turn.bytes_each),
            rate_ratio: ratio(|turn| turn.rate),
            cpu_ratio: ratio(|turn| turn.cpu_ns),
            p99_ratio: ratio(|turn| turn.p99_us),
        }
    }
}

/// The medians of one server in one cell. Ratios are medians of the ratios to the floor within each round.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Row {
    pub(super) cell: String,
    pub(super) server: String,
    rounds: usize,
    /// Messages, deliveries or joins per second.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) rate: Option<f64>,
    /// CPU time of the server per message, delivery or join, in nanoseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) cpu_ns: Option<f64>,
    /// The number of cores that the server used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) utilisation: Option<f64>,
    /// The time that the server waited for a core, divided by the duration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) waited: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) p50_us: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) p99_us: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) p999_us: Option<f64>,
    /// Memory per connection in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) bytes_each: Option<f64>,
    /// The rate relative to the floor. More is better.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) rate_ratio: Option<f64>,
    /// The CPU time relative to the floor. Less is better.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) cpu_ratio: Option<f64>,
    /// The p99 latency relative to the floor. Less is better.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) p99_ratio: Option<f64>,
}

impl Row {
    /// The row of the first server of this kind.
    pub(super) fn of(measured: &CellResult, kind: Kind) -> Option<Self> {
        measured.of_kind(kind).next().map(|server_result| measured.row(server_result))
    }
}

pub(crate) fn median(mut figures: Vec<f64>) -> Option<f64> {
    figures.sort_by(f64::total_cmp);
    let middle = figures.len() / 2;
    match figures.len() {
        0 => None,
        len if len % 2 == 0 => Some((figures[middle - 1] + figures[middle]) / 2.0),
        _ => Some(figures[middle]),
    }
}

/// The geometric mean; `None` without ratios.
pub(super) fn geometric_mean(ratios: &[f64]) -> Option<f64> {
    (!ratios.is_empty()).then(|| (ratios.iter().map(|ratio| ratio.ln()).sum::<f64>() / ratios.len() as f64).exp())
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// A server with these rates and CPU times, which also serve as its p99.
    pub(in crate::suite) fn server_result(server: &str, kind: Kind, rounds: &[(f64, f64)]) -> ServerResult {
        let figures = |&(rate, cpu_ns): &(f64, f64)| Measurement {
            rate: Some(rate),
            cpu_ns: Some(cpu_ns),
            p99_us: Some(cpu_ns),
            ..Measurement::default()
        };
        ServerResult { server: server.into(), kind, rounds: rounds.iter().map(figures).collect() }
    }

    #[test]
    fn ratios_are_medians_within_rounds() {
        let floor = server_result("floor", Kind::Floor, &[(100.0, 10.0), (200.0, 5.0), (50.0, 20.0)]);
        let own = server_result("own", Kind::Ours, &[(90.0, 20.0), (100.0, 10.0), (50.0, 20.0)]);
        let measured = CellResult { cell: "cell".into(), criteria: Criteria::default(), servers: vec![floor, own] };
        let rows = measured.rows();
        assert_eq!((rows[0].rate, rows[0].rate_ratio), (Some(100.0), None));
        assert_eq!((rows[1].rate, rows[1].rate_ratio, rows[1].cpu_ratio), (Some(90.0), Some(0.9), Some(2.0)));
        assert_eq!(median(vec![4.0, 1.0]), Some(2.5));
        assert_eq!(median(Vec::new()), None);
        assert_eq!(geometric_mean(&[0.5, 2.0]), Some(1.0));
    }

    #[test]
    fn a_rival_is_the_mark_only_where_it_is_faster() {
        let floor = server_result("floor", Kind::Floor, &[(100.0, 1.0)]);
        let own = server_result("own", Kind::Ours, &[(96.0, 1.0)]);
        let criteria = Criteria { rival: Some("yawc"), ..Criteria::default() };
        for (yawc, expected) in [(120.0, 0.8), (80.0, 0.96)] {
            let servers = vec![floor.clone(), own.clone(), server_result("yawc", Kind::Peer, &[(yawc, 1.0)])];
            let measured = CellResult { cell: "cell".into(), criteria, servers };
            assert_eq!(measured.rate_to_goal(&own), Some(expected));
        }
    }
}
