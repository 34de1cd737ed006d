//! Clients that do not read: measures our echo server alternately with and without them. Each measurement starts a new
//! server, because the peak of its memory counts from its start.

use std::io;

use super::measurements::median;
use super::programs::{self, Kind, Program};
use super::server::{Placement, Server};
use super::table::{Table, number};
use super::verdict::{self, Goal};
use super::{Format, Suite};
use crate::load::slow::{SlowLoad, SlowResult};

/// The number of clients that read, and of those that do not.
const HEALTHY: usize = 100;
const STUCK: usize = 500;
const SIZE: usize = 16_384;
const MESSAGES: u64 = 10_000;
const BUFFER_BYTES: usize = 64 << 10;
/// The output limit for clients that do not read. Our echo server uses it on `/slow`.
pub const LIMIT_BYTES: usize = 1 << 20;

/// The largest growth of memory, relative to the sum of all output limits.
const MAX_GROWTH_RATIO: f64 = 1.1;
/// The largest p99 of clients that read, relative to their p99 without slow clients.
const MAX_P99_RATIO: f64 = 1.5;

/// The results of all rounds that have the same number of slow clients.
struct Runs {
    name: String,
    stuck: usize,
    rounds: Vec<SlowResult>,
}

pub(super) fn run(suite: &Suite, placement: Placement) -> io::Result<()> {
    let path = programs::build("echo", &["wingbeat-bench/servers"])?;
    let ours = Program::new(Kind::Ours, "wingbeat", path);
    let runs = |stuck| Runs { name: format!("{HEALTHY} read, {stuck} do not"), stuck, rounds: Vec::new() };
    let mut both = [runs(0), runs(STUCK)];
    for _ in 0..suite.rounds {
        for runs in &mut both {
            let server = Server::start(&ours, placement)?;
            let load = SlowLoad {
                healthy: HEALTHY,
                stuck: runs.stuck,
                size: SIZE,
                messages: suite.messages.unwrap_or(MESSAGES),
                buffer_bytes: BUFFER_BYTES,
            };
            let result = load.run(&server.target())?;
            if suite.format == Format::Table {
                println!("{:<24} {result}", runs.name);
            }
            runs.rounds.push(result);
        }
    }
    let table = Table::without_header("slow", suite.format);
    if suite.format == Format::Markdown {
        println!("| clients | to readers: per second | p99 us | grown MiB | to the others: sent | dropped |");
        println!("|{}", " --- |".repeat(6));
    }
    for runs in &both {
        runs.print(&table, suite.format);
    }
    let goals = goals(&both[0], &both[1]);
    table.judge(&goals, &verdict::summary(&goals));
    Ok(())
}

impl Runs {
    fn median(&self, figure: impl Fn(&SlowResult) -> f64) -> f64 {
        median(self.rounds.iter().map(figure).collect()).unwrap_or(f64::NAN)
    }

    fn print(&self, table: &Table, format: Format) {
        match format {
            Format::Json => {
                self.rounds
                    .iter()
                    .for_each(|round| table.print_json(&serde_json::json!({ "cell": self.name, "round": round })));
            }
            Format::Markdown => {
                let of_stuck = |count: fn(&SlowResult) -> u64| {
                    number((self.stuck > 0).then(|| self.median(|round| count(round) as f64)), 0)
                };
                println!(
                    "| {} | {:.0} | {:.0} | {:.1} | {} | {} |",
                    self.name,
                    self.median(|round| round.rate),
                    self.median(|round| round.latency.map_or(f64::NAN, |latency| latency.p99)),
                    self.median(|round| round.grown_bytes as f64) / 1_048_576.0,
                    of_stuck(|round| round.sent),
                    of_stuck(|round| round.dropped),
                );
            }
            Format::Table => {}
        }
    }
}

fn goals(alone: &Runs, with_stuck: &Runs) -> Vec<Goal> {
    let limits = with_stuck.stuck as f64 * LIMIT_BYTES as f64;
    let growth = with_stuck.rounds.iter().map(|round| round.grown_bytes as f64 / limits).fold(0.0, f64::max);
    let is_counted = |round: &SlowResult| round.dropped > 0 && round.sent == round.delivered + round.dropped;
    let counted = with_stuck.rounds.iter().filter(|round| is_counted(round)).count();
    let p99 = |round: &SlowResult| round.latency.map(|latency| latency.p99);
    let pairs = alone.rounds.iter().zip(&with_stuck.rounds);
    let p99 = median(pairs.filter_map(|(alone, with_stuck)| Some(p99(with_stuck)? / p99(alone)?)).collect());
    let p99 = p99.unwrap_or(f64::INFINITY);
    let rounds = with_stuck.rounds.len();
    vec![
        Goal::new(
            format!(
                "growth at most {MAX_GROWTH_RATIO} x ({} connections x {} MiB)",
                with_stuck.stuck,
                LIMIT_BYTES >> 20
            ),
            format!("{growth:.3}"),
            growth <= MAX_GROWTH_RATIO,
        ),
        Goal::new(
            "dropped messages above 0, and equal to sent minus delivered",
            format!("in {counted} of {rounds} rounds"),
            counted == rounds,
        ),
        Goal::new(
            format!("p99 of reading clients at most {MAX_P99_RATIO} times that without stuck ones"),
            format!("{p99:.3}"),
            p99 <= MAX_P99_RATIO,
        ),
    ]
}
