//! Compiles programs with typical mistakes, and compares the compiler's errors with the `.stderr` file beside each
//! program. Each error must name the cause. The programs are test targets that no other build selects, so they
//! share the compiled dependencies of the workspace.

use std::fs;

use cargo_metadata::Message;
use cargo_metadata::diagnostic::DiagnosticLevel;

use crate::tally::Tally;
use crate::workspace::{Failure, PINNED_RUST, Workspace};

/// A program that must not compile.
struct Program {
    folder: &'static str,
    name: &'static str,
    /// The options of cargo that select the packages and their features.
    selection: &'static [&'static str],
}

impl Program {
    const fn of_channels(name: &'static str) -> Self {
        Self { folder: "crates/channels/tests/mistakes", name, selection: &["--workspace", "--all-features"] }
    }
}

const PROGRAMS: &[Program] = &[
    Program::of_channels("declared"),
    Program::of_channels("waiting"),
    Program {
        folder: "conformance/packages/features",
        name: "missing",
        selection: &["--package", "wingbeat-conformance-features"],
    },
];

/// Compiles each program, and compares its errors with the expected ones. Each program counts as one test.
pub(crate) fn check(workspace: &Workspace) -> Result<Tally, Failure> {
    if !workspace.has_pinned_rust()? {
        return Ok(Tally::skip(
            "the compiler's messages",
            &format!("the expected ones are those of Rust {PINNED_RUST}"),
        ));
    }
    for program in PROGRAMS {
        let Program { folder, name, .. } = program;
        let found = errors(workspace, program)?;
        let expected = format!("{folder}/{name}.stderr");
        if found != fs::read_to_string(workspace.root.join(&expected))? {
            let copy = workspace.target.join(format!("{name}.stderr"));
            fs::write(&copy, &found)?;
            let advice = format!("If they name the causes as well, copy {} there.", copy.display());
            return Err(Failure(format!("{found}\nexpected the errors in {expected}, found those above. {advice}")));
        }
    }
    Ok(Tally::passed(PROGRAMS.len() as u64))
}

/// The errors of the compiler for one program.
fn errors(workspace: &Workspace, program: &Program) -> Result<String, Failure> {
    let build = ["build", "--locked", "--message-format", "json", "--test", program.name];
    let (_, output) = workspace.try_run(workspace.cargo(build).args(program.selection))?;
    let errors = Message::parse_stream(output.as_bytes()).filter_map(|message| match message {
        Ok(Message::CompilerMessage(it)) if it.message.level == DiagnosticLevel::Error => it.message.rendered,
        _ => None,
    });
    Ok(errors.collect::<String>().trim_end().lines().map(|line| stable(line) + "\n").collect())
}

/// Removes from a line of an error what changes with unrelated edits: line numbers, and counts of implementations.
fn stable(line: &str) -> String {
    let line = line.trim();
    let after_number = line.trim_start_matches(|char: char| char.is_ascii_digit()).trim_start();
    match line.split_once(' ') {
        Some((arrow @ ("-->" | ":::"), place)) => format!("{arrow} {}", place.split(':').next().unwrap_or(place)),
        Some(("and", rest)) if rest.ends_with(" others") => "and others".to_owned(),
        _ if after_number.starts_with('|') => after_number.to_owned(),
        _ => line.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_of_lines_and_implementations_are_removed() {
        for (line, expected) in [
            ("   --> src/a.rs:40:68", "--> src/a.rs"),
            ("140 |     let a = 1;", "|     let a = 1;"),
            ("    |         ^ here", "|         ^ here"),
            ("           and 143 others", "and others"),
            ("error[E0277]: 2 is no future", "error[E0277]: 2 is no future"),
        ] {
            assert_eq!(stable(line), expected);
        }
    }
}
