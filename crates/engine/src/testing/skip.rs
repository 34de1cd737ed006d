//! Reports tests that cannot run. Rust's test harness counts a test that returns early as passed, so such a test writes
//! the line `NAME: REASON`, from which `cargo xtask test` counts it as skipped.

use std::cell::Cell;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::{env, thread};

/// Reports that the running test does not run, or not all of it. Call it on the test's own thread, which has its name.
/// Only the first call of a test counts.
///
/// It appends the line to the file that the variable `SKIPPED_TESTS` names. Without it, the line goes to standard
/// error.
///
/// # Panics
/// If the line cannot be written.
pub fn skip(reason: &str) {
    thread_local! {
        static IS_SKIPPED: Cell<bool> = const { Cell::new(false) };
    }

    if IS_SKIPPED.replace(true) {
        return;
    }
    // The line is written in one call, so that the lines of concurrent tests do not mix.
    let line = format!("{}: {reason}\n", thread::current().name().unwrap_or("unnamed"));
    let written = match env::var_os("SKIPPED_TESTS").filter(|path| !path.is_empty()) {
        Some(path) => {
            File::options().create(true).append(true).open(path).and_then(|mut file| file.write_all(line.as_bytes()))
        }
        // The harness captures `eprintln!`, and shows it only if the test fails.
        None => io::stderr().write_all(format!("SKIPPED {line}").as_bytes()),
    };
    written.expect("the file in SKIPPED_TESTS, or standard error, can be written");
}

/// Finds a program that the running test needs. If it is missing, this [skips](skip) the test, and names `installer` as
/// the command that installs it.
///
/// # Panics
/// If the program is missing and the variable `CI` is not empty.
#[must_use]
pub fn find_or_skip(program: &str, installer: &str) -> Option<PathBuf> {
    find_also_in_or_skip(program, None, installer)
}

/// Like [`find_or_skip`], but looks in `folder` last.
pub(super) fn find_also_in_or_skip(program: &str, folder: Option<PathBuf>, installer: &str) -> Option<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    // Debian installs servers in `/usr/sbin`, which is not in the `PATH` of ordinary users.
    let folders = env::split_paths(&path).chain([PathBuf::from("/usr/sbin")]).chain(folder);
    let file = format!("{program}{}", env::consts::EXE_SUFFIX);
    let found = folders.map(|folder| folder.join(&file)).find(|program| program.is_file());
    if found.is_none() {
        let reason = format!("needs {program}, which `{installer}` installs");
        assert!(env::var_os("CI").is_none_or(|ci| ci.is_empty()), "this test {reason}; with CI set, it must run");
        skip(&reason);
    }
    found
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::process::{self, Command};

    use super::*;

    const NAME: &str = "testing::skip::tests::a_test_that_cannot_run_writes_one_line_or_fails_in_ci";

    /// The test runs itself in other processes, which have the variable `LACKING` and play a test that cannot run.
    #[test]
    fn a_test_that_cannot_run_writes_one_line_or_fails_in_ci() {
        match env::var("LACKING").as_deref() {
            Ok("programs") => return ["no-a", "no-b"].iter().for_each(|it| assert_eq!(find_or_skip(it, "get"), None)),
            Ok(_) => return skip("needs more"),
            Err(_) => {}
        }
        let file = env::temp_dir().join(format!("wingbeat-skipped-{}", process::id()));
        let run = |lacking: &str, ci: &str, file: &std::path::Path| {
            let mut test = Command::new(env::current_exe().unwrap());
            test.args(["--exact", NAME]).env("LACKING", lacking).env("CI", ci).env("SKIPPED_TESTS", file);
            let output = test.env_remove("RUST_TEST_NOCAPTURE").output().unwrap();
            let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
            (output.status.success(), stdout, stderr)
        };
        let missing = format!("{NAME}: needs no-a, which `get` installs\n");
        for (lacking, ci, expected) in [
            ("programs", "", Some(missing.clone())),
            ("programs", "true", None),
            ("a version", "true", Some(format!("{NAME}: needs more\n"))),
        ] {
            fs::write(&file, "earlier\n").unwrap();
            let (has_passed, stdout, stderr) = run(lacking, ci, &file);
            assert_eq!((has_passed, &*stderr), (expected.is_some(), ""), "{stdout}");
            assert!(has_passed || stdout.contains("this test needs no-a, which `get` installs"), "{stdout}");
            assert_eq!(fs::read_to_string(&file).unwrap(), format!("earlier\n{}", expected.unwrap_or_default()));
        }
        fs::remove_file(file).unwrap();
        assert_eq!(run("programs", "", "".as_ref()).2, format!("SKIPPED {missing}"));
    }
}
