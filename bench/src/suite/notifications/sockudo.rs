//! Installs and starts Sockudo, a Rust server for Pusher's protocol.

use std::io;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use crate::load::notifications::pusher::APP_ID;
use crate::load::notifications::{API_KEY, JWT_SECRET};
use crate::suite::programs;
use crate::suite::server::{Placement, Server, free_address};
use crate::suite::{Peers, Suite};

const VERSION: &str = "5.2.0";

const SETTINGS: [(&str, &str); 13] = [
    ("SOCKUDO_DEFAULT_APP_ID", APP_ID),
    ("SOCKUDO_DEFAULT_APP_KEY", API_KEY),
    ("SOCKUDO_DEFAULT_APP_SECRET", JWT_SECRET),
    // The same history as Wingbeat has by default.
    ("CONNECTION_RECOVERY_ENABLED", "true"),
    ("CONNECTION_RECOVERY_MAX_BUFFER_SIZE", "100"),
    ("CONNECTION_RECOVERY_BUFFER_TTL", "300"),
    // The load exceeds the default limits. Zero means no limit.
    ("SOCKUDO_DEFAULT_APP_MAX_CONNECTIONS", "0"),
    ("RATE_LIMITER_ENABLED", "false"),
    // The clients answer no heartbeats.
    ("WEBSOCKET_PING_INTERVAL", "0"),
    ("WEBSOCKET_IDLE_TIMEOUT", "0"),
    // Wingbeat runs without metrics too, and logs nothing about a connection or a request.
    ("METRICS_ENABLED", "false"),
    ("RUST_LOG", "error"),
    // The default queue for webhooks needs Redis.
    ("QUEUE_DRIVER", "memory"),
];

/// The path of the program, if the options ask for Sockudo. It isn't measured by default, because its build is long.
pub(super) fn selected(suite: &Suite) -> io::Result<Option<PathBuf>> {
    if let Some(path) = &suite.sockudo {
        return std::path::absolute(path).map(Some);
    }
    let is_named = suite.beside.iter().any(|name| name.eq_ignore_ascii_case("sockudo"));
    if !is_named || suite.peers == Peers::None {
        return Ok(None);
    }
    programs::install("sockudo", VERSION).map(Some)
}

pub(super) fn start(command: &mut Command, placement: Placement) -> io::Result<Server> {
    let address = free_address()?;
    // Sockudo reads hundreds of variables, and a configuration file in its working directory.
    command.env_clear().envs(SETTINGS).current_dir(programs::program_folder()?);
    command.env("HOST", address.ip().to_string()).env("PORT", address.port().to_string());
    command.env("TOKIO_WORKER_THREADS", placement.threads().to_string());
    // It logs an error for each connection that the load generator resets.
    Server::adopt(placement.spawn(command.stdout(Stdio::null()))?, address)
}
