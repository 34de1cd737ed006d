//! The program that `cargo run --release` builds: serves the chat on one node until Ctrl-C or SIGTERM.

mod arguments;

use std::io::{self, Write as _};
use std::process::ExitCode;

use wingbeat::prelude::*;
use wingbeat::transport::{Signal, Signals};
use wingbeat_chat::Server;

use arguments::Arguments;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let (outcome, failure) = match Arguments::read() {
        Ok(Arguments::Serve { listen }) => (serve(listen).await, ExitCode::FAILURE),
        Ok(Arguments::Help) => (print(arguments::HELP), ExitCode::FAILURE),
        Err(error) => (Err(error.into()), ExitCode::from(2)),
    };
    let Err(error) = outcome else { return ExitCode::SUCCESS };
    let _ = writeln!(io::stderr(), "wingbeat-chat: {error}");
    failure
}

async fn serve(listen: Option<std::net::SocketAddr>) -> Result<(), Box<dyn std::error::Error>> {
    wingbeat::log::init();
    // Each client takes a file descriptor. If this fails, the log warns near the old limit.
    let _ = wingbeat::transport::raise_open_files_limit();
    // Nothing is to be reloaded, but SIGHUP must not end the server without closing its connections.
    let _hangup = Signals::new([Signal::Hangup])?;
    let mut config = Config::from_env()?;
    if let Some(listen) = listen {
        config = config.with_listen(listen);
    }
    let api_keys = std::env::var_os("WINGBEAT_API_KEY").unwrap_or_default();
    let api_keys = api_keys.to_string_lossy();
    let api_keys: Vec<&str> = api_keys.split(',').collect();

    let mut server = Server::start(wingbeat_chat::endpoint(config), &api_keys).map_err(|error| match error {
        Error::Secret(error) => format!("WINGBEAT_SECRET: {error}"),
        Error::ApiKey(why) => format!("WINGBEAT_API_KEY: {why}"),
        error => error.to_string(),
    })?;
    let line = format!("listening on http://{}", server.running().local_addr());
    // If standard output hangs, signals must still work.
    std::thread::spawn(move || {
        print(&line).map_err(|error| tracing::warn!("cannot write to standard output: {error}"))
    });
    server.signal().await;
    server.stop().await;
    Ok(())
}

/// Prints a line. Unlike `println!`, it lets the server go on if the reader has stopped, as `head` does.
fn print(line: &str) -> Result<(), Box<dyn std::error::Error>> {
    match writeln!(io::stdout(), "{line}") {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error.into()),
        _ => Ok(()),
    }
}
