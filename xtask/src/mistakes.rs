//! Compiles programs with typical mistakes, and compares the compiler's errors with the `.stderr` file beside each
//! program. Each error must name the cause. The programs are test targets of `wingbeat-channels` that no other build
//! selects, so they share its compiled dependencies.

use std::fs;

use cargo_metadata::Message;
use cargo_metadata::diagnostic::DiagnosticLevel;

use crate::tally::Tally;
use crate::workspace::{Failure, PINNED_RUST, Workspace};

const FOLDER: &str = "crates/channels/tests/mistakes";
const PROGRAMS: [&str; 2] = ["declared", "waiting"];

/// Compiles each program, and compares its errors with the expected ones. Each program counts as one test.
pub(crate) fn check(workspace: &Workspace) -> Result<Tally, Failure> {
    if !workspace.has_pinned_rust()? {
        return Ok(Tally::skip(
            "the compiler's messages",
            &format!("the expected ones are those of Rust {PINNED_RUST}"),
        ));
    }
    for name in PROGRAMS {
        let (found, expected) = (errors(workspace, name)?, format!("{FOLDER}/{name}.stderr"));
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
fn errors(workspace: &Workspace, name: &str) -> Result<String, Failure> {
    let build = ["build", "--workspace", "--all-features", "--locked", "--message-format", "json", "--test", name];
    let (_, output) = workspace.try_run(&mut workspace.cargo(build))?;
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
