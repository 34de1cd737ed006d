//! Counts passed, failed and skipped tests in the output of test runners.

use std::fmt;
use std::ops::AddAssign;

/// The numbers of passed, failed and skipped tests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    pub(crate) passed: u64,
    pub(crate) failed: u64,
    pub(crate) skipped: u64,
}

impl Tally {
    /// The result of a successful check that counts as one test.
    pub(crate) const PASSED: Self = Self::passed(1);

    /// The result of `count` tests that have all passed.
    pub(crate) const fn passed(count: u64) -> Self {
        Self { passed: count, failed: 0, skipped: 0 }
    }

    /// Prints that a check does not run, and why. The result counts as one skipped test.
    pub(crate) fn skip(what: &str, reason: &str) -> Self {
        println!("{:<12} skipped {what}: {reason}", "");
        Self { skipped: 1, ..Self::default() }
    }

    /// Adds up the summaries of nextest, `cargo test`, `node --test`, pytest and our own runners in an output.
    pub(crate) fn of(output: &str) -> Self {
        let mut tally = Self::default();
        // nextest prints the output of failed tests, which can contain the summary of the test harness.
        let nextest = output.lines().any(|line| line.trim().starts_with("Summary ["));
        for line in output.lines().map(str::trim) {
            let words: Vec<&str> = line.split([' ', ',', ';']).filter(|word| !word.is_empty()).collect();
            match words[..] {
                ["#" | "ℹ", "pass", count] => tally.passed += number(count),
                ["#" | "ℹ", "fail", count] => tally.failed += number(count),
                ["#" | "ℹ", "skipped", count] => tally.skipped += number(count),
                ["test", "result:", ..] if nextest => {}
                ["Summary", ..] | ["test", "result:", ..] | [_, "passed" | "failed", _, ..] => {
                    tally.passed += number_before("passed", &words);
                    tally.failed += number_before("failed", &words) + number_before("timed", &words);
                    // nextest's number of skipped tests is ignored, because it includes the tests that belong to other
                    // steps.
                    tally.skipped += if nextest { 0 } else { number_before("skipped", &words) };
                }
                _ => {}
            }
        }
        tally
    }

    /// Adds up the summaries of `conformance/protocols/autobahn/summary.py`, one per role:
    /// `server: 290 OK, 2 NON-STRICT, …`. The script decides which cases count as failed.
    pub(crate) fn of_autobahn(output: &str) -> Self {
        let (mut all, mut failed) = (0, 0);
        for line in output.lines() {
            if let Some(cases) = line.strip_prefix("FAILING: ") {
                failed += cases.split_whitespace().filter(|word| word.contains('(')).count() as u64;
            } else if line.contains(" OK, ") && line.contains(" MISSING") {
                all += line.split([' ', ',']).filter_map(|word| word.parse::<u64>().ok()).sum::<u64>();
            }
        }
        Self { passed: all.saturating_sub(failed), failed, skipped: 0 }
    }
}

fn number(word: &str) -> u64 {
    word.parse().unwrap_or(0)
}

fn number_before(name: &str, words: &[&str]) -> u64 {
    words.windows(2).find(|pair| pair[1] == name).map_or(0, |pair| number(pair[0]))
}

impl AddAssign for Tally {
    fn add_assign(&mut self, other: Self) {
        self.passed += other.passed;
        self.failed += other.failed;
        self.skipped += other.skipped;
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} passed, {} failed", self.passed, self.failed)?;
        if self.skipped > 0 { write!(f, ", {} skipped", self.skipped) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_what_runners_print() {
        for (name, output, passed, failed) in [
            ("nextest", "     Summary [   3.017s] 21 tests run: 21 passed, 0 skipped", 21, 0),
            (
                "nextest, failing",
                "     Summary [   0.4s] 15/21 tests run: 14 passed (1 slow), 1 failed, 0 skipped",
                14,
                1,
            ),
            ("nextest, timeout", "     Summary [ 130.1s] 9 tests run: 6 passed, 1 failed, 2 timed out", 6, 3),
            ("cargo", "test result: FAILED. 3 passed; 2 failed; 0 ignored; 0 measured; 0 filtered out", 3, 2),
            ("cargo, twice", "test result: ok. 3 passed; 0 failed;\ntest result: ok. 4 passed; 0 failed;", 7, 0),
            ("node", "# tests 9\n# pass 8\n# fail 1\n# skipped 0", 8, 1),
            ("node on a terminal", "ℹ tests 9\nℹ pass 9\nℹ fail 0", 9, 0),
            ("ours", "82 passed, 1 failed, 3 skipped", 82, 1),
            ("pytest", "193 passed in 22.10s", 193, 0),
            ("pytest, failing", "2 failed, 191 passed, 1 skipped in 65.12s (0:01:05)", 191, 2),
            ("prose", "all of the 12 passed through here", 0, 0),
        ] {
            let tally = Tally::of(output);
            assert_eq!((tally.passed, tally.failed), (passed, failed), "{name}");
        }
    }

    #[test]
    fn skipped_tests_count_unless_a_filter_has_left_them_out() {
        for (output, skipped) in [
            ("ℹ pass 8\nℹ skipped 2", 2),
            ("82 passed, 1 failed, 3 skipped", 3),
            ("     Summary [   3.017s] 21 tests run: 21 passed, 3000 skipped", 0),
        ] {
            assert_eq!(Tally::of(output).skipped, skipped, "{output}");
        }
    }

    #[test]
    fn reads_what_autobahn_prints() {
        let line = "server: 290 OK, 1 NON-STRICT, 3 INFORMATIONAL, 1 FAILED, 0 UNCLEAN, 0 UNIMPLEMENTED, 2 MISSING";
        assert_eq!(Tally::of_autobahn(line), Tally { passed: 297, failed: 0, skipped: 0 });
        let output =
            format!("{line}\nFAILING: 6.4.1(NON-STRICT/OK) 7.1.1(FAILED/OK 1000) 9.1.1(MISSING) 9.1.2(MISSING)\n");
        assert_eq!(Tally::of_autobahn(&output), Tally { passed: 293, failed: 4, skipped: 0 });
        assert_eq!(Tally::of_autobahn(&output.repeat(2)), Tally { passed: 586, failed: 8, skipped: 0 });
    }
}
