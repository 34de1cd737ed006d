//! Replays recordings of a real Phoenix server against another server, and prints where it differs. `cargo xtask` reads
//! the last line, which counts the results.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use wingbeat_conformance::replay::{Transcript, replay, waits_for};

/// Replays recordings of a real Phoenix server.
#[derive(Parser)]
struct Arguments {
    /// The URL of the server: ws://HOST:PORT.
    #[arg(long)]
    url: String,
    /// Replay only the transcripts that depend on short timeouts, or only the others. Default: both.
    #[arg(long)]
    timed: Option<bool>,
    /// Replay only transcripts whose name begins with one of these texts, including those that are otherwise skipped.
    names: Vec<String>,
}

fn main() -> ExitCode {
    let Arguments { url, timed, names } = Arguments::parse();
    let Some(host) = url.strip_prefix("ws://").map(|rest| rest.trim_end_matches('/')) else {
        eprintln!("the url must be ws://HOST:PORT");
        return ExitCode::FAILURE;
    };
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("protocols/transcripts");
    let transcripts = match Transcript::read_all(&folder) {
        Ok(transcripts) => transcripts,
        Err(error) => {
            eprintln!("{}: {error}", folder.display());
            return ExitCode::FAILURE;
        }
    };
    let (mut passed, mut failed, mut skipped) = (0, 0, 0);
    for transcript in transcripts.iter().filter(|transcript| timed.is_none_or(|timed| timed == transcript.is_timed())) {
        let name = &transcript.name;
        if !names.is_empty() && !names.iter().any(|beginning| name.starts_with(beginning)) {
            continue;
        }
        if let (Some(reason), true) = (waits_for(name), names.is_empty()) {
            println!("waits   {name}: {reason}");
            skipped += 1;
            continue;
        }
        match replay(transcript, host) {
            Ok(()) => {
                println!("ok      {name}");
                passed += 1;
            }
            Err(difference) => {
                println!("FAILED  {name}: {difference}");
                failed += 1;
            }
        }
    }
    println!("{passed} passed, {failed} failed, {skipped} skipped");
    if failed == 0 && passed > 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
