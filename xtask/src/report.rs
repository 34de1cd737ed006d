//! Prints a line when a step starts, one with its progress now and then, and one with its result.

use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};

/// The number of lines that are printed of a failed step's output, from its end.
const SHOWN_LINES: usize = 300;

/// The time between two lines about the progress of a step, and the characters that they show of its output.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(20);
const PROGRESS_CHARS: usize = 80;

/// The results so far. Steps can run in parallel; each prints its output at once when it ends.
#[derive(Default)]
pub(crate) struct Report {
    findings: Mutex<StepResults>,
}

#[derive(Default)]
struct StepResults {
    tally: Tally,
    verdicts: Vec<(&'static str, Verdict)>,
}

/// How a step has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Passed,
    Failed,
    /// The step has checked nothing.
    Skipped,
}

impl Verdict {
    fn of(tally: Tally) -> Self {
        match tally {
            Tally { failed: 1.., .. } => Self::Failed,
            Tally { passed: 0, .. } => Self::Skipped,
            _ => Self::Passed,
        }
    }

    fn word(self) -> &'static str {
        match self {
            Self::Passed => "ok",
            Self::Failed => "FAILED",
            Self::Skipped => "skipped",
        }
    }
}

impl Report {
    /// Runs a step and prints its result. The step's output is only printed if it failed.
    pub(crate) fn step(
        &self,
        name: &'static str,
        about: &str,
        workspace: &Workspace,
        run: impl FnOnce(&Workspace) -> Result<Tally, Failure>,
    ) {
        let (start, workspace) = (Instant::now(), &workspace.for_step());
        println!("{name:<12} {:<18} {about}", "started");
        let outcome = thread::scope(|scope| {
            let (done, is_done) = mpsc::channel::<()>();
            scope.spawn(move || {
                while_running(&is_done, PROGRESS_INTERVAL, || {
                    let progress: String = workspace.progress().chars().take(PROGRESS_CHARS).collect();
                    println!("{}", line(name, "running", start, progress));
                });
            });
            let outcome = run(workspace);
            drop(done);
            outcome
        });
        let (tally, output) = match outcome {
            Ok(tally) => (tally, String::new()),
            Err(Failure(output)) => (failed(&output), output),
        };
        let mut findings = self.findings.lock().unwrap_or_else(PoisonError::into_inner);
        let verdict = Verdict::of(tally);
        println!("{}", line(name, verdict.word(), start, tally));
        // Passed tests, as nextest and cargo print them, would push the failures out of the shown lines.
        let has_passed =
            |line: &str| line.starts_with("PASS [") || line.ends_with("... ok") || line.starts_with("test result: ok");
        let lines: Vec<&str> = output.lines().filter(|line| !has_passed(line.trim_start())).collect();
        lines[lines.len().saturating_sub(SHOWN_LINES)..].iter().for_each(|line| println!("    {line}"));
        findings.tally += tally;
        findings.verdicts.push((name, verdict));
    }

    /// Prints that a step is skipped, and why.
    pub(crate) fn skip(&self, name: &'static str, reason: &str) {
        println!("{name:<12} {:<18} {reason}", Verdict::Skipped.word());
        self.findings.lock().unwrap_or_else(PoisonError::into_inner).verdicts.push((name, Verdict::Skipped));
    }

    /// How a step has ended, if it has.
    pub(crate) fn verdict(&self, name: &str) -> Option<Verdict> {
        let findings = self.findings.lock().unwrap_or_else(PoisonError::into_inner);
        findings.verdicts.iter().find(|(step, _)| *step == name).map(|(_, verdict)| *verdict)
    }

    /// Prints the summary, and returns whether no step has failed.
    pub(crate) fn finish(self) -> bool {
        let StepResults { tally, verdicts } = self.findings.into_inner().unwrap_or_else(PoisonError::into_inner);
        let steps = |wanted| verdicts.iter().filter(move |(_, verdict)| *verdict == wanted).map(|(name, _)| *name);
        for (label, verdict) in [("skipped", Verdict::Skipped), ("failed", Verdict::Failed)] {
            if steps(verdict).next().is_some() {
                println!("{label}: {}", steps(verdict).collect::<Vec<_>>().join(", "));
            }
        }
        println!("{tally}");
        steps(Verdict::Failed).next().is_none()
    }
}

fn line(name: &str, state: &str, start: Instant, text: impl std::fmt::Display) -> String {
    format!("{name:<12} {state:<7} {:>6.1} s   {text}", start.elapsed().as_secs_f64())
}

/// Calls `tell` after each `interval`, until the sender of `is_done` is dropped.
fn while_running(is_done: &Receiver<()>, interval: Duration, tell: impl Fn()) {
    while is_done.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
        tell();
    }
}

/// Counts the tests in the output of a failed step. The result has at least one failure, even if the output reports
/// none.
fn failed(output: &str) -> Tally {
    let tally = Tally::of(output);
    if tally.failed == 0 { Tally { failed: 1, ..tally } } else { tally }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn a_long_step_is_reported_until_it_ends() {
        let (done, is_done) = mpsc::channel::<()>();
        let (done, told) = (Cell::new(Some(done)), Cell::new(0));
        while_running(&is_done, Duration::ZERO, || {
            told.set(told.get() + 1);
            if told.get() == 3 {
                drop(done.take());
            }
        });
        assert_eq!(told.get(), 3);
    }

    #[test]
    fn a_short_step_is_not_reported_as_running() {
        let (done, is_done) = mpsc::channel::<()>();
        drop(done);
        while_running(&is_done, Duration::ZERO, || panic!("it had ended"));
    }

    #[test]
    fn a_step_that_has_checked_nothing_is_skipped() {
        let (report, workspace) = (Report::default(), Workspace::find().unwrap());
        for (name, outcome, verdict) in [
            ("none", Ok(Tally::default()), Verdict::Skipped),
            ("only skipped", Ok(Tally { skipped: 2, ..Tally::default() }), Verdict::Skipped),
            ("some skipped", Ok(Tally { skipped: 2, ..Tally::PASSED }), Verdict::Passed),
            ("broken", Err(Failure("3 passed, 0 failed".into())), Verdict::Failed),
        ] {
            report.step(name, "", &workspace, |_| outcome);
            assert_eq!(report.verdict(name), Some(verdict), "{name}");
        }
        assert!(!report.finish());
    }
}
