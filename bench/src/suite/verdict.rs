//! The goals of the comparisons, and whether the results meet them. Cells that were not measured do not count.

use serde::Serialize;

use super::cells::{Limit, Measure};
use super::measurements::{CellResult, ServerResult, geometric_mean};
use super::programs::Kind;

/// Echo: the smallest allowed geometric mean of the rates relative to the floor, and the smallest single rate.
const ECHO_MEAN: f64 = 0.95;
const ECHO_WORST: f64 = 0.85;
/// The smallest rate with text, relative to the floor with binary data.
const TEXT: f64 = 0.85;
/// The largest p99 relative to the floor, with one message in flight.
const P99: f64 = 1.25;
/// The largest memory per idle connection, in bytes.
const IDLE_BYTES: f64 = 300.0;
/// The smallest rate relative to another version of Wingbeat.
const BASELINE: f64 = 0.97;

/// A goal and its result.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Goal {
    #[serde(rename = "goal")]
    pub(super) what: String,
    pub(super) figure: String,
    pub(super) is_met: bool,
}

impl Goal {
    pub(super) fn new(what: impl Into<String>, figure: impl Into<String>, is_met: bool) -> Self {
        Self { what: what.into(), figure: figure.into(), is_met }
    }

    pub(super) fn met(&self) -> &'static str {
        if self.is_met { "met" } else { "NOT met" }
    }
}

/// A ratio, and the name of its cell.
type CellRatio<'a> = (f64, &'a str);

pub(super) fn echo(measured: &[CellResult]) -> Vec<Goal> {
    let grid: Vec<_> = measured.iter().filter(|measured| !measured.criteria.is_text).collect();
    let rates = ratios(&grid, CellResult::rate_to_goal);
    let cpu = ratios(&grid, |measured, ours| Some(1.0 / measured.to_floor(ours, |figures| figures.cpu_ns)?));
    let p99 = ratios(&grid, |measured, ours| {
        measured.to_floor(ours, |figures| figures.p99_us).filter(|_| !measured.criteria.is_large)
    });
    let text: Vec<_> = measured.iter().filter(|measured| measured.criteria.is_text).collect();
    let text = ratios(&text, CellResult::rate_to_goal);
    let mut goals = Vec::new();
    if let Some(mean) = mean(&rates) {
        let by_cpu = mean_of(&cpu);
        goals.push(Goal::new(
            format!("geometric mean of {} cells at least {ECHO_MEAN} of the floor", rates.len()),
            format!("{mean:.3} (by CPU time {by_cpu})"),
            mean >= ECHO_MEAN,
        ));
    }
    goals.extend(least(&rates, ECHO_WORST, "worst cell"));
    goals.extend(ahead(&grid));
    goals.extend(most(&p99, P99, "p99 with one in flight, below 1 MiB,"));
    goals.extend(least(&text, TEXT, "checked text beside the binary floor"));
    goals
}

pub(super) fn idle(measured: &[CellResult]) -> Vec<Goal> {
    let ours = measured.iter().flat_map(|measured| measured.of_kind(Kind::Ours));
    let bytes = |server_result: &ServerResult| {
        super::measurements::median(server_result.rounds.iter().filter_map(|figures| figures.bytes_each).collect())
    };
    let goal = |bytes| {
        let what = format!("an idle plain connection takes at most {IDLE_BYTES} bytes");
        Goal::new(what, format!("{bytes:.0} bytes"), bytes <= IDLE_BYTES)
    };
    ours.filter_map(bytes).map(goal).collect()
}

/// Judges cells with the same limit together.
pub(super) fn channels(measured: &[CellResult]) -> Vec<Goal> {
    let mut limits: Vec<_> = Vec::new();
    for limit in measured.iter().filter_map(|measured| measured.criteria.limit) {
        if limits.iter().all(|other: &Limit| other.what != limit.what) {
            limits.push(limit);
        }
    }
    let figure = |measured: &CellResult, measure| {
        let ours = measured.of_kind(Kind::Ours).next()?;
        match measure {
            Measure::CpuRatio => measured.to_floor(ours, |figures| figures.cpu_ns),
            Measure::CpuNs => CellResult::median(ours, |figures| figures.cpu_ns),
            Measure::Bytes => CellResult::median(ours, |figures| figures.bytes_each),
        }
    };
    let judge = |limit: &Limit| {
        let cells =
            measured.iter().filter(|measured| measured.criteria.limit.is_some_and(|other| other.what == limit.what));
        let found = cells.filter_map(|measured| Some((figure(measured, limit.measure)?, measured.cell.as_str())));
        all_below(&found.collect::<Vec<_>>(), limit.most, format!("{} at most {}", limit.what, limit.most))
    };
    limits.iter().filter_map(judge).collect()
}

/// Compares a cell with another version of Wingbeat: the rate, or else the memory.
pub(super) fn baseline(measured: &CellResult) -> Option<Goal> {
    let ours = measured.of_kind(Kind::Ours).chain(measured.of_kind(Kind::Variant)).next()?;
    let baseline = measured.of_kind(Kind::Baseline).next()?;
    let cell = &measured.cell;
    if let Some(rate) = measured.ratio(ours, baseline, |figures| figures.rate) {
        return Some(Goal::new(format!("{cell}: {BASELINE} of the baseline"), format!("{rate:.3}"), rate >= BASELINE));
    }
    let bytes = |result| CellResult::median(result, |figures| figures.bytes_each).map(f64::round);
    let (now, before) = (bytes(ours)?, bytes(baseline)?);
    Some(Goal::new(format!("{cell}: at most the baseline's {before} bytes"), format!("{now} bytes"), now <= before))
}

/// The goal that all values in `found` are at most `most`. Its result shows how many values meet the goal, and the
/// worst value.
fn all_below(found: &[CellRatio<'_>], most: f64, what: String) -> Option<Goal> {
    let (worst, cell) = found.iter().max_by(|one, other| one.0.total_cmp(&other.0))?;
    let good = found.iter().filter(|(figure, _)| *figure <= most).count();
    let digits = if most < 100.0 { 2 } else { 0 };
    let figure = format!("{good} of {}; worst {worst:.digits$} ({cell})", found.len());
    Some(Goal::new(what, figure, good == found.len()))
}

/// A summary of all goals.
pub(super) fn summary(goals: &[Goal]) -> String {
    let met = goals.iter().filter(|goal| goal.is_met).count();
    let figures: Vec<_> = goals.iter().map(|goal| format!("{}: {}", goal.what, goal.figure)).collect();
    format!("{met} of {} goals met; {}", goals.len(), figures.join("; "))
}

fn ratios<'a>(
    measured: &[&'a CellResult],
    ratio: impl Fn(&CellResult, &ServerResult) -> Option<f64>,
) -> Vec<CellRatio<'a>> {
    let ours = |measured: &'a CellResult| {
        Some((ratio(measured, measured.of_kind(Kind::Ours).next()?)?, measured.cell.as_str()))
    };
    measured.iter().filter_map(|measured| ours(measured)).collect()
}

fn mean(found: &[CellRatio<'_>]) -> Option<f64> {
    geometric_mean(&found.iter().map(|found| found.0).collect::<Vec<_>>())
}

fn mean_of(found: &[CellRatio<'_>]) -> String {
    mean(found).map_or("unknown".into(), |mean| format!("{mean:.3}"))
}

fn least(found: &[CellRatio<'_>], goal: f64, what: &str) -> Option<Goal> {
    let (ratio, cell) = found.iter().min_by(|one, other| one.0.total_cmp(&other.0))?;
    Some(Goal::new(format!("{what} at least {goal}"), format!("{ratio:.3} ({cell})"), *ratio >= goal))
}

fn most(found: &[CellRatio<'_>], goal: f64, what: &str) -> Option<Goal> {
    let (ratio, cell) = found.iter().max_by(|one, other| one.0.total_cmp(&other.0))?;
    Some(Goal::new(format!("{what} at most {goal} of the floor's"), format!("{ratio:.3} ({cell})"), *ratio <= goal))
}

/// The goal that Wingbeat is faster than every other crate. It counts the cells that are won, among those in which
/// other crates are measured.
fn ahead(measured: &[&CellResult]) -> Option<Goal> {
    let (mut cells, mut won, mut closest) = (0, 0, None::<(f64, String)>);
    for measured in measured.iter().filter(|measured| measured.criteria.has_peers) {
        let Some(ours) = measured.of_kind(Kind::Ours).next() else { continue };
        let rates = measured.of_kind(Kind::Peer).filter_map(|peer| {
            Some((measured.ratio(ours, peer, |figures| figures.rate)?, format!("{}, {}", peer.server, measured.cell)))
        });
        let Some(nearest) = rates.min_by(|one, other| one.0.total_cmp(&other.0)) else { continue };
        cells += 1;
        won += usize::from(nearest.0 > 1.0);
        if closest.as_ref().is_none_or(|closest| nearest.0 < closest.0) {
            closest = Some(nearest);
        }
    }
    let (ratio, who) = closest?;
    let figure = format!("{won} of {cells}; nearest {ratio:.3} ({who})");
    Some(Goal::new("ahead of every other crate in the named cells", figure, won == cells))
}

#[cfg(test)]
mod tests {
    use super::super::cells::Criteria;
    use super::super::measurements::tests::server_result;
    use super::*;

    fn cell(name: &str, criteria: Criteria, ours: (f64, f64), peer: f64) -> CellResult {
        let servers = vec![
            server_result("floor", Kind::Floor, &[(100.0, 10.0)]),
            server_result("ours", Kind::Ours, &[ours]),
            server_result("yawc", Kind::Peer, &[(peer, 10.0)]),
        ];
        CellResult { cell: name.into(), criteria, servers }
    }

    #[test]
    fn a_cell_may_be_three_percent_slower_than_the_baseline() {
        for (rate, is_met) in [(48.0, false), (49.0, true)] {
            let mut measured = cell("a", Criteria::default(), (rate, 10.0), 1.0);
            assert!(baseline(&measured).is_none());
            measured.servers.push(server_result("baseline", Kind::Baseline, &[(50.0, 10.0)]));
            assert_eq!(baseline(&measured).unwrap().is_met, is_met, "{rate}");
        }
    }

    #[test]
    fn every_goal_of_echo_can_be_met_and_missed() {
        let named = Criteria { has_peers: true, ..Criteria::default() };
        let text = Criteria { is_text: true, ..Criteria::default() };
        let good = [
            cell("a", named, (100.0, 10.0), 90.0),
            cell("b", named, (92.0, 12.0), 91.0),
            cell("text", text, (86.0, 30.0), 200.0),
        ];
        let goals = echo(&good);
        assert_eq!(goals.len(), 5);
        assert!(goals.iter().all(|goal| goal.is_met), "{goals:?}");
        let bad = [cell("a", named, (80.0, 13.0), 81.0), cell("text", text, (84.0, 10.0), 1.0)];
        let goals = echo(&bad);
        assert_eq!(goals.len(), 5);
        assert!(goals.iter().all(|goal| !goal.is_met), "{goals:?}");
        assert!(goals[2].figure.starts_with("0 of 1"), "{goals:?}");
        assert!(echo(&[]).is_empty());
    }

    #[test]
    fn every_goal_of_channels_can_be_met_and_missed() {
        let limit = |what, measure, most| Some(Limit { what, measure, most });
        let floors = Criteria { limit: limit("floors", Measure::CpuRatio, 1.15), ..Criteria::default() };
        let nanos = Criteria { limit: limit("nanos", Measure::CpuNs, 11.0), ..Criteria::default() };
        let good = [
            cell("a", floors, (1.0, 11.5), 1.0),
            cell("b", floors, (1.0, 9.0), 1.0),
            cell("c", nanos, (1.0, 11.0), 1.0),
        ];
        let goals = channels(&good);
        assert_eq!(goals.len(), 2, "{goals:?}");
        assert!(goals.iter().all(|goal| goal.is_met), "{goals:?}");
        assert_eq!(goals[0].figure, "2 of 2; worst 1.15 (a)");
        let bad = [cell("a", floors, (1.0, 12.1), 1.0), cell("c", nanos, (1.0, 11.1), 1.0)];
        let goals = channels(&bad);
        assert_eq!(goals.len(), 2, "{goals:?}");
        assert!(goals.iter().all(|goal| !goal.is_met), "{goals:?}");
        assert!(channels(&[]).is_empty());
    }
}
