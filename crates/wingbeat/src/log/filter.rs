//! Reads `RUST_LOG`. The parser of `tracing-subscriber` would report mistakes with `eprintln!`, which can panic.

use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::{Directive, LevelFilter};

/// Directives that silence the brokers' client libraries, which log each attempt to connect. The adapters report an
/// outage and its cause themselves.
const QUIET_LIBRARIES: [&str; 2] = ["async_nats=off", "tokio_postgres=off"];

/// Returns the filter, and a sentence for each mistake in `text`.
pub(super) fn parse(text: &str) -> (EnvFilter, Vec<String>) {
    let mut directives = Vec::new();
    let mut mistakes = Vec::new();
    for directive in text.split(',').map(str::trim).filter(|directive| !directive.is_empty()) {
        match directive.parse::<Directive>() {
            Ok(_) => directives.push(directive),
            Err(error) => mistakes.push(format!("ignoring {directive:?} in RUST_LOG: {error}")),
        }
    }
    let level = directives.iter().rev().find_map(|directive| directive.parse::<LevelFilter>().ok());
    if directives.is_empty() {
        directives.push("info");
    } else if level.is_none() {
        if let Some(word) = directives.iter().find(|word| may_be_misspelt_level(word)) {
            mistakes.push(format!(
                "RUST_LOG has {word:?}, expected one of the levels off, error, warn, info, debug and trace: \
                 showing warnings, errors, and all lines of a crate with this name"
            ));
        }
        directives.push("warn");
    }
    if level.is_none_or(|level| level < LevelFilter::DEBUG) {
        // Put these directives first, so that a directive in `RUST_LOG` for the same target replaces them.
        directives.splice(..0, QUIET_LIBRARIES);
    }
    (EnvFilter::builder().parse_lossy(directives.join(",")), mistakes)
}

/// Whether a directive that is not a level looks like a misspelt one. The filter would read such a word as the name of
/// a crate.
fn may_be_misspelt_level(directive: &str) -> bool {
    directive != "wingbeat" && !directive.contains(['=', '_', ':', '['])
}
