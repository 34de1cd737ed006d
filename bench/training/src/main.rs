//! Runs the training on the program `wingbeat` that the argument names.

use std::path::PathBuf;
use std::process::ExitCode;

/// Enough for the histories to fill up, and for the server's start to vanish in the profile.
const ROUNDS: usize = 12;

fn main() -> ExitCode {
    let Some(program) = std::env::args_os().nth(1).map(PathBuf::from) else {
        eprintln!("expected the path of the program wingbeat, but got no argument");
        return ExitCode::FAILURE;
    };
    match wingbeat_training::train(&program, ROUNDS) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("the training has failed: {error}");
            ExitCode::FAILURE
        }
    }
}
