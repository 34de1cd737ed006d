//! Overloads: checks that a server stays within its memory while clients ask for ten times as much, and that it goes on
//! serving its other clients.

use std::io;
use std::process::Command;

use super::programs::{self, Kind, Program};
use super::server::{Placement, Server};
use super::table::Table;
use super::verdict::{self, Goal};
use super::{Format, Suite};
use crate::load::overload::{MEMORY_BYTES, Overload, OverloadResult};

const MAX_P99_MS: f64 = 100.0;

/// In loads whose clients begin one after another, their starts are spread over this many times `--seconds`.
const SPREAD_FACTOR: u32 = 20;

const CELLS: [(&str, Overload); 7] = [
    ("uploads", Overload::Uploads),
    ("compressed uploads", Overload::CompressedUploads),
    ("stuck channels", Overload::StuckChannels),
    ("slow readers", Overload::SlowReaders),
    ("long poll, uploads", Overload::LongPollUploads),
    ("long poll, slow readers", Overload::LongPollReaders),
    ("5,000 TLS handshakes", Overload::Handshakes),
];

/// Runs each load once, on a new server. Returns `false` if the server exceeds its memory, or if a normal client misses
/// a reply.
pub(super) fn run(suite: &Suite, placement: Placement) -> io::Result<bool> {
    let path = suite.app.clone().map_or_else(|| programs::build("overloaded", &["wingbeat-bench/overload"]), Ok)?;
    let program = Program::new(Kind::Ours, "wingbeat", path);
    let table = Table::without_header("overload", suite.format);
    if suite.format != Format::Json {
        println!("| load | peak, MiB | replies | failed bystanders | p99 ms |\n| --- | --- | --- | --- | --- |");
    }
    let (mut goals, mut has_succeeded) = (Vec::new(), true);
    for (name, overload) in CELLS.into_iter().filter(|cell| suite.selects(cell.0)) {
        let mut command = Command::new(&program.path);
        let server = Server::start_as(command.env("WINGBEAT_MEMORY", MEMORY_BYTES.to_string()), &program, placement)?;
        let result = match overload.run(&server.target(), suite.duration * SPREAD_FACTOR) {
            Ok(result) => result,
            Err(error) => {
                has_succeeded = false;
                table.fail(name, &error);
                continue;
            }
        };
        let OverloadResult { peak_bytes, replies, failed_bystanders, p99_ms } = result;
        let (peak_mib, most_mib) = (peak_bytes >> 20, MEMORY_BYTES as u64 >> 20);
        match suite.format {
            Format::Json => table.print_json(&serde_json::json!({ "cell": name, "figures": result })),
            _ => println!("| {name} | {peak_mib} | {replies} | {failed_bystanders} | {p99_ms:.1} |"),
        }
        has_succeeded &= peak_mib < most_mib && failed_bystanders == 0;
        goals.extend([
            Goal::new(format!("{name}: below {most_mib} MiB"), format!("{peak_mib} MiB"), peak_mib < most_mib),
            Goal::new(format!("{name}: no bystander fails"), failed_bystanders.to_string(), failed_bystanders == 0),
            Goal::new(format!("{name}: p99 below {MAX_P99_MS} ms"), format!("{p99_ms:.1} ms"), p99_ms < MAX_P99_MS),
        ]);
    }
    table.judge(&goals, &verdict::summary(&goals));
    Ok(has_succeeded)
}
