//! Compares the number of instructions of hot functions with a table. Unlike time, this number is the same in each run.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use crate::tally::Tally;
use crate::workspace::{Failure, PINNED_RUST, Workspace};

/// The table: one line per function, with name and instructions.
const TABLE: &str = "bench/guard/instructions.tsv";

const PACKAGE: &str = "wingbeat-bench-guard";

/// With this configuration, the counted code is optimized as in the binary that `cargo install` builds.
const INSTALL_CONFIG: &str = "crates/cli/.cargo/config.toml";

/// The allowed difference from the table in percent, in both directions: unrelated edits change the counts slightly.
const TOLERANCE: u64 = 5;

/// A measured operation, and the instructions that one repetition takes.
#[derive(Debug, PartialEq, Eq)]
struct Count {
    name: String,
    instructions: u64,
}

/// Counts instructions and compares them with the table.
pub(crate) fn check(workspace: &Workspace) -> Result<Tally, Failure> {
    if !workspace.has_pinned_rust()? {
        return Ok(Tally::skip("the instruction counts", &format!("the table has those of Rust {PINNED_RUST}")));
    }
    let counts = count(workspace)?;
    let table = parse(&fs::read_to_string(workspace.root.join(TABLE))?)?;
    let wrong = differences(&counts, &table);
    if workspace.is_verbose {
        counts.iter().for_each(|count| println!("{:<32}{:>8}", count.name, count.instructions));
    }
    if wrong.is_empty() {
        return Ok(Tally::passed(counts.len() as u64));
    }
    let advice = format!("If it is meant to be so: cargo xtask bench guard --update, and commit {TABLE}");
    Err(Failure(format!("{}\n{advice}", wrong.join("\n"))))
}

/// Counts instructions and writes the table.
pub(crate) fn update(workspace: &Workspace) -> Result<(), Failure> {
    let mut table = String::new();
    for Count { name, instructions } in count(workspace)? {
        let _ = writeln!(table, "{name}\t{instructions}");
    }
    Ok(fs::write(workspace.root.join(TABLE), table)?)
}

fn count(workspace: &Workspace) -> Result<Vec<Count>, Failure> {
    let build = ["build", "--quiet", "--release", "--config", INSTALL_CONFIG, "--package", PACKAGE];
    workspace.run(&mut workspace.cargo(build))?;
    let program = workspace.target.join("release").join(PACKAGE);
    // The counted program has timeouts, so it runs at normal priority. At a low priority, other steps could delay it
    // too long.
    let quiet = workspace.quiet().with_low_priority(false);
    let operations = quiet.run(&mut workspace.command(&program))?;
    let one = |line: &str| {
        let parse_line = || {
            let mut columns = line.split('\t');
            Some((columns.next()?, columns.next()?.parse::<u64>().ok()?, columns.next()?))
        };
        let (name, times, function) =
            parse_line().ok_or_else(|| Failure(format!("{line:?} is nothing to be counted")))?;
        let instructions = of_one_repetition(&instructions(&quiet, &program, name, function)?, times);
        let instructions = instructions.ok_or_else(|| Failure(format!("callgrind has not counted {name}")))?;
        Ok(Count { name: name.into(), instructions })
    };
    operations.lines().map(one).collect()
}

/// The instructions in `function` and in all functions that it calls, on all threads. Each call of the program's
/// `end_repetition` adds a count.
fn instructions(workspace: &Workspace, program: &Path, name: &str, function: &str) -> Result<Vec<u64>, Failure> {
    let file = workspace.target.join("callgrind.out");
    let mut valgrind = workspace.command("valgrind");
    valgrind.args(["--quiet", "--tool=callgrind", "--collect-atstart=no"]);
    valgrind.args(["--combine-dumps=yes", "--dump-before=wingbeat_bench_guard::end_repetition"]);
    valgrind.arg("--zero-before=wingbeat_bench_guard::begin_repetition");
    valgrind.arg(format!("--toggle-collect={function}"));
    valgrind.arg(format!("--callgrind-out-file={}", file.display())).arg(program).arg(name);
    workspace.run(&mut valgrind)?;
    let profile = fs::read_to_string(&file)?;
    Ok(profile.lines().filter_map(|line| line.strip_prefix("totals:")?.trim().parse().ok()).collect())
}

/// The mean of `times` repetitions that were counted together, or the least of those that were counted one by one. The
/// last count is then that of the program's end.
fn of_one_repetition(counts: &[u64], times: u64) -> Option<u64> {
    match counts {
        [] => None,
        [all] => Some(all / times.max(1)),
        [repetitions @ .., _] => repetitions.iter().copied().min(),
    }
}

fn parse(table: &str) -> Result<Vec<Count>, Failure> {
    let line = |line: &str| {
        let (name, number) = line.split_once('\t')?;
        Some(Count { name: name.into(), instructions: number.trim().parse().ok()? })
    };
    let lines = table.lines().filter(|line| !line.trim().is_empty());
    lines.map(|text| line(text).ok_or_else(|| Failure(format!("{text:?} is not a name and a number")))).collect()
}

/// Describes each difference from the table.
fn differences(counts: &[Count], table: &[Count]) -> Vec<String> {
    let find = |name: &str, all: &[Count]| all.iter().find(|count| count.name == name).map(|count| count.instructions);
    let mut wrong = Vec::new();
    for Count { name, instructions } in counts {
        match find(name, table) {
            Some(expected) if instructions.abs_diff(expected) * 100 <= expected * TOLERANCE => {}
            Some(expected) => wrong.push(format!("{name}: {instructions} instructions instead of {expected}")),
            None => wrong.push(format!("{name}: {instructions} instructions, and not in the table")),
        }
    }
    let gone = table.iter().filter(|row| find(&row.name, counts).is_none());
    wrong.extend(gone.map(|row| format!("{}: in the table, and not counted", row.name)));
    wrong
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_than_five_percent_is_a_difference() {
        let table = parse("read\t100\nold\t7\n").unwrap();
        let told = |instructions| differences(&[Count { name: "read".into(), instructions }], &table[..1]);
        for (instructions, is_told) in [(94, true), (95, false), (100, false), (105, false), (106, true)] {
            assert_eq!(!told(instructions).is_empty(), is_told, "{instructions}");
        }
        let counts = [Count { name: "new".into(), instructions: 1 }];
        assert_eq!(differences(&counts, &table).len(), 3);
        assert!(parse("read 100").is_err());
    }
}
