//! The memory of the reference app, with its default limits, under 10,000 clients that never read. This is the second
//! table of the benchmarks of slow clients and of floods.

use std::io;

use super::programs::{self, Kind, Program};
use super::server::{Placement, Server};
use super::table::Table;
use super::verdict::{self, Goal};
use super::{Format, Suite};
use crate::load::crowd::Crowd;

const CLIENTS: usize = 10_000;
/// The most that the whole process may take, in MiB.
const MAX_PEAK_MIB: u64 = 1024;

pub(super) const BROADCASTS: &[(&str, Crowd)] = &[("crowd under broadcasts", Crowd::Listens)];
pub(super) const PUSHES: &[(&str, Crowd)] = &[
    ("crowd that pushes", Crowd::Pushes("echo")),
    ("crowd that pushes to slow channels", Crowd::Pushes("echo_second")),
];

pub(super) fn run(suite: &Suite, cells: &[(&str, Crowd)], placement: Placement) -> io::Result<()> {
    let cells: Vec<_> = cells.iter().filter(|(name, _)| suite.selects(name)).collect();
    if cells.is_empty() {
        return Ok(());
    }
    let ours = Program::new(Kind::Ours, "wingbeat", programs::reference_app(suite)?);
    let table = Table::without_header("crowd", suite.format);
    if suite.format == Format::Markdown {
        println!("\n| {CLIENTS} clients that never read | peak MiB | broadcasts to each reader |\n| --- | --- | --- |");
    }
    let mut goals = Vec::new();
    for (name, crowd) in cells {
        let result = crowd.run(&Server::start(&ours, placement)?.target(), CLIENTS)?;
        let (mib, broadcasts) = (result.peak_bytes >> 20, result.broadcasts);
        match suite.format {
            Format::Table => println!("{name:<36} at most {mib} MiB; each reader got all {broadcasts} broadcasts"),
            Format::Json => table.print_json(&serde_json::json!({ "cell": name, "figures": result })),
            Format::Markdown => println!("| {name} | {mib} | {broadcasts} |"),
        }
        goals.push(Goal::new(format!("{name}: at most {MAX_PEAK_MIB} MiB"), format!("{mib} MiB"), mib <= MAX_PEAK_MIB));
    }
    table.judge(&goals, &verdict::summary(&goals));
    Ok(())
}
