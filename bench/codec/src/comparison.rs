//! Measures all crates alternately (A B A B ..), so that noise from other programs affects all alike. In each round, a
//! crate's time is divided by that of the cell's first crate, which must be ours. The result is the median of these
//! ratios.

use std::time::{Duration, Instant};

use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use serde_json::json;

use crate::cells::{Cell, Pass};
use crate::peers::Result;

/// The name of our crate. Ratios of other crates are their time divided by ours.
pub const OURS: &str = "wingbeat";

/// The options of a comparison.
pub struct Comparison {
    /// Rounds per cell. Each round measures every crate once.
    pub rounds: usize,
    /// The duration of each measurement.
    pub duration: Duration,
    /// Whether to print one JSON object per line instead of a table.
    pub is_json: bool,
}

/// The medians of one crate in one cell.
struct Figure {
    peer: &'static str,
    nanos: f64,
    ratio: f64,
}

impl Comparison {
    /// Measures the cells, and prints each when it is finished.
    pub fn run(&self, cells: impl Iterator<Item = Cell>) -> Result {
        if !self.is_json {
            println!("ns per message, and in brackets how many times as long as {OURS} it takes");
        }
        for cell in cells {
            let name = cell.name.clone();
            let figures = self.measure(cell)?;
            if self.is_json {
                for Figure { peer, nanos, ratio } in figures {
                    println!(
                        "{}",
                        json!({ "bench": "codec", "cell": name, "peer": peer, "ns": nanos, "ratio": ratio })
                    );
                }
            } else {
                println!("{name:<24}{}", figures.iter().map(format_figure).collect::<String>());
            }
        }
        Ok(())
    }

    fn measure(&self, cell: Cell) -> Result<Vec<Figure>> {
        let Cell { mut contestants, .. } = cell;
        let mut turns: Vec<Vec<f64>> = vec![Vec::new(); contestants.len()];
        for round in 0..=self.rounds {
            for ((_, pass), turns) in contestants.iter_mut().zip(&mut turns) {
                let nanos = self.measure_pass(pass)?;
                // The first round is a warm-up, so its times are not recorded.
                if round > 0 {
                    turns.push(nanos);
                }
            }
        }
        let ratios = |theirs: &[f64]| theirs.iter().zip(&turns[0]).map(|(their, our)| their / our).collect();
        let figure = |((peer, _), nanos): (&(&'static str, Pass), &Vec<f64>)| Figure {
            peer,
            nanos: median(nanos.clone()),
            ratio: median(ratios(nanos)),
        };
        Ok(contestants.iter().zip(&turns).map(figure).collect())
    }

    /// Repeats `pass` for the duration of one measurement, and returns the nanoseconds per message.
    fn measure_pass(&self, pass: &mut Pass) -> Result<f64> {
        let begun = Instant::now();
        let mut messages = 0;
        loop {
            for _ in 0..8 {
                messages += pass()?;
            }
            let elapsed = begun.elapsed();
            if elapsed >= self.duration {
                return Ok(elapsed.as_nanos() as f64 / messages as f64);
            }
        }
    }
}

fn format_figure(figure: &Figure) -> String {
    let Figure { peer, nanos, ratio } = figure;
    if *peer == OURS { format!("{peer} {nanos:.1}") } else { format!("   {peer} {nanos:.1} ({ratio:.2})") }
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    let middle = values.len() / 2;
    if values.len() % 2 == 1 { values[middle] } else { f64::midpoint(values[middle - 1], values[middle]) }
}

/// Binds this thread to the last core that it may use. Failures are ignored.
pub fn stay_on_one_core() {
    let Ok(allowed) = sched_getaffinity(None) else { return };
    let Some(core) = (0..CpuSet::MAX_CPU).rev().find(|&core| allowed.is_set(core)) else { return };
    let mut only = CpuSet::new();
    only.set(core);
    let _ = sched_setaffinity(None, &only);
}
