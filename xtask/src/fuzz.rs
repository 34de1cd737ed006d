//! `cargo xtask fuzz`: runs each target of `fuzz/` for some time, several in parallel. The fuzzer needs a nightly
//! toolchain. The step `tools` runs the targets with their seeds, and needs none.

use std::fs;
use std::path::PathBuf;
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
    let folder = workspace.root.join("fuzz");
    let is_verbose = workspace.is_verbose;
    let workspace = &workspace.quiet();
    if !workspace.has_nightly() {
        return Ok(Tally::skip("fuzzing", "it needs a nightly toolchain of rustup"));
    }
    if !workspace.try_run(&mut workspace.nightly_cargo(&["fuzz", "--version"]))?.0 {
        workspace.run(&mut workspace.cargo(["install", "--locked", "cargo-fuzz"]))?;
    }
    let mut targets = targets(workspace)?;
    if let Some(unknown) = only.iter().find(|name| !targets.contains(name)) {
        return Err(Failure(format!("there is no target {unknown}, only {}", targets.join(", "))));
    }
    targets.retain(|target| only.is_empty() || only.contains(target));
    workspace.run(workspace.nightly_cargo(&["fuzz", "build"]).current_dir(&folder))?;
    all_targets(&targets, |target| {
        let done = one_target(workspace, target, seconds)?;
        if is_verbose {
            println!("{target:<14} {done}");
        }
        Ok(())
    })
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
    let mut fuzz = workspace.nightly_cargo(&["fuzz", "run", target]);
    fuzz.current_dir(&folder).arg(corpus).arg(PathBuf::from("seeds").join(target)).arg("--").args([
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
