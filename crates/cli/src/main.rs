//! The program `wingbeat`. Each command has a file or folder; `serve` is the default command.

// `println!` panics if its pipe is closed. Print with the module `output`.
#![warn(clippy::print_stdout, clippy::print_stderr)]

mod allocator;
mod bench;
mod broker_tls;
mod certificate_watch;
mod client;
mod completions;
mod connect;
mod connection_args;
mod console;
mod demo;
mod exit;
mod features;
mod form;
#[cfg(feature = "inspector")]
mod inspect;
#[cfg(not(feature = "inspector"))]
#[path = "inspect/left_out.rs"]
mod inspect;
mod join;
mod listen;
mod metrics;
mod new;
mod nodes;
mod notation;
mod output;
mod postgres;
mod record;
mod rules;
mod seconds;
mod secret;
mod serve;
mod serve_help;
mod server;
mod shutdown;
mod supabase;
mod system;
mod token;
mod variables;

use std::process::ExitCode;

use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use wingbeat_base::setting::files;

/// The program also takes the options of `serve`, but its help leaves them out, so that it fits on a screen.
const HELP: &str = "{about}

Usage: wingbeat [COMMAND] [OPTIONS]

Commands:
{subcommands}

Options:
  -h, --help     Print help
  -V, --version  Print version

See `wingbeat serve --help` for server options.";

/// WebSockets and real-time channels
#[derive(Debug, Parser)]
#[command(name = "wingbeat", version, args_conflicts_with_subcommands = true, max_term_width = 80)]
#[command(help_template = HELP)]
struct Cli {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    serve: serve::Serve,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run the standalone server (default command)
    Serve(serve::Serve),
    /// Run the demo chat, which is open to anyone
    Demo(demo::Demo),
    /// Connect to a WebSocket server and send messages
    Connect(connect::Connect),
    /// Join a Phoenix channel and push events
    Join(join::Join),
    /// Inspect every frame between clients and a server
    Inspect(inspect::Inspect),
    /// Measure a server's throughput and latency
    Bench(bench::Bench),
    /// Create a project with a socket, a channel, a web page, and tests
    New(new::New),
    /// Generate the npm package: the browser client, plus token and HTTP API helpers for backends
    Client(client::Client),
    /// Sign, encrypt, verify, and decrypt tokens
    Token(token::Token),
    /// Prepare a PostgreSQL database for use as a broker
    #[command(subcommand)]
    Postgres(postgres::Postgres),
    /// Generate shell completions
    Completions(completions::Completions),
}

fn main() -> ExitCode {
    let program = Cli::command().mut_subcommand("serve", serve_help::arrange);
    let program = program.mut_subcommand("demo", serve_help::group_options);
    let matches = variables::prepare(program).try_get_matches();
    let matches = matches.unwrap_or_else(|error| secret::mask(error).exit());
    let cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| secret::mask(error).exit());
    let warnings = variables::leaks(&Cli::command(), &matches);
    let command = cli.command.unwrap_or(Command::Serve(cli.serve));
    if matches!(command, Command::Serve(_) | Command::Demo(_)) {
        allocator::keep_small();
        wingbeat::log::init();
        for warning in &warnings {
            tracing::warn!("{warning}");
        }
    } else {
        for warning in &warnings {
            output::remark(format_args!("wingbeat: {warning}"));
        }
    }
    // If the limit on open files cannot be raised, the server logs a warning when it nears the limit.
    let _ = wingbeat::transport::listen::raise_open_files_limit();
    let outcome = match command {
        Command::Serve(serve) => serve.run().map(|()| ExitCode::SUCCESS),
        Command::Demo(demo) => demo.run().map(|()| ExitCode::SUCCESS),
        Command::Connect(connect) => connect.run(),
        Command::Join(join) => join.run(),
        Command::Inspect(inspect) => inspect.run(),
        Command::Bench(bench) => bench.run(),
        Command::New(new) => new.run().map(|()| ExitCode::SUCCESS),
        Command::Client(client) => client.run().map(|()| ExitCode::SUCCESS),
        Command::Token(token) => token.run(),
        Command::Postgres(postgres) => postgres.run().map(|()| ExitCode::SUCCESS),
        Command::Completions(completions) => completions.run(Cli::command()).map(|()| ExitCode::SUCCESS),
    };
    outcome.unwrap_or_else(|error| {
        output::remark(format_args!("wingbeat: {error}"));
        error.downcast_ref().map_or(ExitCode::FAILURE, exit::Failure::status)
    })
}
