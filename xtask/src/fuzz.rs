//! `cargo xtask fuzz`: runs each target of `fuzz/` for some time, several in parallel. The step `tools` runs the
//! targets with their seeds, without a fuzzer.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Mutex;
use std::thread;

use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};

/// The longest input in bytes. Longer ones find no other bugs.
const MAX_LEN: usize = 4096;
/// The limits of time per input, in seconds, and of memory per target, in MiB.
const TIMEOUT_SECONDS: u32 = 10;
const MAX_MIB: u32 = 2048;

/// Runs the given targets, or all, for `seconds` each. A target without a finding counts as a passed test.
pub(crate) fn run(workspace: &Workspace, seconds: u64, only: &[String]) -> Result<Tally, Failure> {
    let is_verbose = workspace.is_verbose;
    let workspace = &workspace.quiet();
    let mut targets = targets(workspace)?;
    if let Some(unknown) = only.iter().find(|name| !targets.contains(name)) {
        return Err(Failure(format!("there is no target {unknown}, only {}", targets.join(", "))));
    }
    targets.retain(|target| only.is_empty() || only.contains(target));
    if !workspace.try_run(&mut workspace.cargo(["fuzz", "--version"]))?.0 {
        workspace.run(&mut workspace.cargo(["install", "--locked", "cargo-fuzz"]))?;
    }
    // All builds end before the first run, which would otherwise share the cores with the compiler.
    if only.is_empty() {
        workspace.run(&mut cargo_fuzz(workspace, "build"))?;
    }
    for target in only {
        workspace.run(cargo_fuzz(workspace, "build").arg(target))?;
    }
    all_targets(&targets, |target| {
        let done = one_target(workspace, target, seconds)?;
        if is_verbose {
            println!("{target:<14} {done}");
        }
        Ok(())
    })
}

/// A command of cargo-fuzz. It uses no sanitizer, because sanitizers need a nightly compiler. The step `miri` checks the
/// unsafe code instead.
fn cargo_fuzz(workspace: &Workspace, command: &str) -> Command {
    let mut cargo = workspace.cargo(["fuzz", command, "--sanitizer", "none"]);
    cargo.current_dir(workspace.root.join("fuzz"));
    cargo
}

/// Runs the targets on one thread per core.
fn all_targets(targets: &[String], run: impl Fn(&str) -> Result<(), Failure> + Sync) -> Result<Tally, Failure> {
    let waiting = Mutex::new(targets.iter());
    let findings = Mutex::new(Vec::new());
    let cores = thread::available_parallelism().map_or(1, usize::from);
    thread::scope(|scope| {
        for _ in 0..cores.min(targets.len()) {
            scope.spawn(|| {
                while let Some(target) = next(&waiting) {
                    if let Err(finding) = run(target) {
                        findings.lock().expect("no panic").push(finding);
                    }
                }
            });
        }
    });
    let findings = findings.into_inner().expect("no panic");
    if findings.is_empty() {
        return Ok(Tally::passed(targets.len() as u64));
    }
    let shown: Vec<String> = findings.iter().map(Failure::to_string).collect();
    let (passed, failed) = (targets.len() - findings.len(), findings.len());
    Err(Failure(format!("{}\n{passed} passed, {failed} failed", shown.join("\n"))))
}

fn next<'t>(waiting: &Mutex<impl Iterator<Item = &'t String>>) -> Option<&'t String> {
    waiting.lock().expect("no panic").next()
}

/// Runs one target. Returns the fuzzer's last line if it found nothing.
fn one_target(workspace: &Workspace, target: &str, seconds: u64) -> Result<String, Failure> {
    let folder = workspace.root.join("fuzz");
    // Inputs that reach new code are kept for later runs, separately from the committed seeds.
    let corpus = PathBuf::from("corpus").join(target);
    fs::create_dir_all(folder.join(&corpus))?;
    let mut fuzz = cargo_fuzz(workspace, "run");
    fuzz.arg(target).arg(corpus).arg(PathBuf::from("seeds").join(target)).arg("--").args([
        format!("-max_total_time={seconds}"),
        format!("-max_len={MAX_LEN}"),
        format!("-timeout={TIMEOUT_SECONDS}"),
        format!("-rss_limit_mb={MAX_MIB}"),
        "-print_final_stats=0".to_owned(),
    ]);
    let output = workspace.run(&mut fuzz)?;
    Ok(output.lines().rev().find(|line| line.starts_with("Done ")).unwrap_or_default().to_owned())
}

/// The names of all targets, sorted.
fn targets(workspace: &Workspace) -> Result<Vec<String>, Failure> {
    let files = workspace.files(&["fuzz/fuzz_targets/*.rs"])?;
    let mut names: Vec<String> = files.iter().filter_map(|path| Some(path.file_stem()?.to_str()?.to_owned())).collect();
    names.sort();
    Ok(names)
}
