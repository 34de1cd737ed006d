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
    // Each client takes a file descriptor. If the limit cannot be raised, the server logs a warning when it nears the
    // limit.
    let _ = wingbeat::transport::listen::raise_open_files_limit();
    // Ignore SIGHUP. This program has nothing to reload, and by default the signal would end the process without
    // closing the connections in an orderly way.
    let _hangup = Signals::new([Signal::Hangup])?;
    let mut config = Config::from_env()?;
    if let Some(listen) = listen {
        config = config.with_listen(listen);
    }
    // A random secret is good enough to try the chat on one's own machine.
    if config.transport.listen.ip().is_loopback() {
        config = config.without_secret_warning();
    }
    let mut server = Server::start_from_env(wingbeat_chat::endpoint(config)).map_err(|error| match error {
        Error::Secret(error) => format!("WINGBEAT_SECRET: {error}"),
        Error::ApiKey(why) => format!("WINGBEAT_API_KEY: {why}"),
        error => error.to_string(),
    })?;
    let line = format!("listening on http://{}", server.running().local_addr());
    // Print on another thread, so that signals are still handled if a write to standard output blocks.
    std::thread::spawn(move || {
        print(&line).map_err(|error| tracing::warn!("cannot write to standard output: {error}"))
    });
    server.signal().await;
    server.stop().await;
    Ok(())
}

/// Prints a line. Unlike `println!`, this does not panic if the reader of the pipe, such as `head`, has exited.
fn print(line: &str) -> Result<(), Box<dyn std::error::Error>> {
    match writeln!(io::stdout(), "{line}") {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error.into()),
        _ => Ok(()),
    }
}
