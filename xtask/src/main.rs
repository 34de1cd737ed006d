//! Tests, checks and measures the project, and builds its manual. `cargo xtask --help` lists the commands.

mod api_docs;
mod autobahn;
mod bench;
mod book;
mod brokers;
mod changed;
mod client_types;
mod conformance;
mod dependencies;
mod dist;
mod documents;
mod fuzz;
mod guard;
mod html;
mod install;
mod mistakes;
mod old_nodes;
mod old_programs;
mod pack;
mod planted;
mod platforms;
mod projects;
mod public_api;
mod quick;
mod release;
mod report;
mod scripts;
mod sdk;
mod server;
mod spec;
mod specs;
mod steps;
mod suite;
mod tally;
mod test_programs;
mod unit_tests;
mod workspace;

use std::process::ExitCode;

use clap::{Parser, Subcommand};

use suite::StepSelection;
use workspace::{Failure, Workspace};

/// Tests, measures and checks Wingbeat.
#[derive(Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask", disable_version_flag = true)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Installs what the tests of the product need, and runs them.
    Test {
        /// Run only these steps; --list prints their names.
        #[arg(value_name = "STEP")]
        only: Vec<String>,
        /// Run the steps that .ci/run adds: lints, documents, tools, simulations, and the checker of promises.
        #[arg(long, conflicts_with_all = ["only", "rest", "all", "quick"])]
        ci: bool,
        /// Run the steps of --ci, and the others: doctests, load, bounds on time, and more suites.
        #[arg(long, conflicts_with_all = ["only", "all", "quick"])]
        rest: bool,
        /// Run all steps, and the long runs: all schedules and cases, fuzzing, the API check, current brokers,
        /// emulators.
        #[arg(long)]
        all: bool,
        /// Check the latest change: format, lints, documents, and its packages' fast tests.
        #[arg(long, conflicts_with = "all")]
        quick: bool,
        /// Run the steps that test the files changed since this commit, or since the branch left main. Includes changes
        /// that are not committed.
        #[arg(long, value_name = "COMMIT", num_args = 0..=1, default_missing_value = "main")]
        #[arg(conflicts_with_all = ["only", "ci", "rest", "quick", "list_jobs"])]
        changed: Option<String>,
        /// Print the names of the steps, and exit. With --changed, print only those that it would run.
        #[arg(long)]
        list: bool,
        /// Print the steps of the product and of --rest, in one line for each machine, and exit.
        #[arg(long, conflicts_with = "list")]
        list_jobs: bool,
    },
    /// Lists the rows of a specification that have no test, and fails if there are any.
    Spec {
        /// The specification: websocket, channels or clients.
        name: String,
    },
    /// Runs chosen transcripts or cases of Autobahn, also against another server.
    #[command(subcommand)]
    Conformance(conformance::Cases),
    /// Runs the fuzz targets: all code that reads bytes from peers.
    Fuzz {
        /// Run only these targets; see fuzz/fuzz_targets.
        #[arg(value_name = "TARGET")]
        only: Vec<String>,
        /// Seconds for each target.
        #[arg(long, default_value_t = 60)]
        seconds: u64,
    },
    /// Plants bugs in a copy of the project, and checks that the simulations notice each.
    Planted {
        /// Try only the patches in xtask/planted whose names begin like this.
        #[arg(value_name = "PATCH")]
        only: Vec<String>,
    },
    /// Runs a benchmark and prints a table, or one JSON object per line.
    Bench {
        /// The profile of our programs; `release` is that of `cargo install`.
        #[arg(long, default_value = workspace::PROFILE)]
        profile: String,
        /// The benchmark and its arguments: answers, browser-clients, guard, nodes, operations, packages, or one that
        /// `cargo xtask bench all --help` lists.
        #[arg(value_name = "NAME", trailing_var_arg = true, allow_hyphen_values = true, required = true)]
        arguments: Vec<String>,
    },
    /// Builds the manual, and serves it on this machine.
    Book {
        /// Only build it, and print its folder.
        #[arg(long)]
        build: bool,
        /// The port to listen on; 0 takes a free one.
        #[arg(long, default_value_t = 3000, conflicts_with = "build")]
        port: u16,
        /// The address of the repository's files on a code host. Without it, links to them lead to plain copies.
        #[arg(long, value_name = "URL")]
        source_url: Option<String>,
    },
    /// Builds the program, packs the archive of a release, and prints its path.
    Dist(dist::Dist),
    /// Packs the browser client for npm, and prints the path of the package.
    Pack,
    /// Renews the types of the npm package from the JSDoc of the browser client.
    ClientTypes,
    /// Renews the listing of the public Rust API in docs/internals.
    PublicApi,
}

fn main() -> ExitCode {
    match run(Arguments::parse().command) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(failure) => {
            eprintln!("{failure}");
            ExitCode::FAILURE
        }
    }
}

/// Runs a command. Returns whether it succeeded.
fn run(command: Command) -> Result<bool, Failure> {
    let workspace = Workspace::find()?;
    match command {
        Command::Test { changed: Some(commit), list, all, .. } => {
            let names = changed::steps_since(&workspace, &commit)?;
            if list {
                println!("{}", names.join(" "));
                return Ok(true);
            }
            suite::run(&if all { workspace.thorough() } else { workspace }, &StepSelection::Named(&names))
        }
        Command::Test { list: true, .. } => suite::list().map(|()| true),
        Command::Test { list_jobs: true, .. } => suite::list_jobs().map(|()| true),
        Command::Test { only, quick: true, .. } => quick::run(&workspace.incremental(), &only),
        Command::Test { ci: true, .. } => suite::run(&workspace, &StepSelection::Ci),
        Command::Test { only, rest, all, .. } => {
            let selection = match (only.is_empty(), all, rest) {
                (false, ..) => StepSelection::Named(&only),
                (true, true, _) => StepSelection::All,
                (true, false, true) => StepSelection::Rest,
                (true, false, false) => StepSelection::Product,
            };
            suite::run(&if all { workspace.thorough() } else { workspace }, &selection)
        }
        Command::Spec { name } => {
            let findings = spec::check(&workspace, &name)?;
            println!("{}\n{}", findings.text, findings.tally);
            Ok(findings.tally.failed == 0)
        }
        Command::Conformance(cases) => {
            let tally = cases.run(&workspace.verbose())?;
            println!("{tally}");
            Ok(tally.failed == 0)
        }
        Command::Fuzz { only, seconds } => {
            let tally = fuzz::run(&workspace.verbose(), seconds, &only)?;
            println!("{tally}");
            Ok(tally.failed == 0)
        }
        Command::Planted { only } => {
            println!("{}", planted::run(&workspace.verbose(), &only)?);
            Ok(true)
        }
        Command::Bench { profile, arguments } => bench::run(&workspace, &profile, &arguments),
        Command::Book { build, port, source_url } => {
            book::build(&workspace.verbose(), source_url.as_deref())?;
            println!("{}", book::folder(&workspace).display());
            if build { Ok(true) } else { book::serve(&workspace, port).map(|()| true) }
        }
        Command::Dist(dist) => {
            println!("{}", dist.run(&workspace)?.display());
            Ok(true)
        }
        Command::Pack => {
            println!("{}", pack::run(&workspace)?.display());
            Ok(true)
        }
        Command::ClientTypes => {
            install::tools(&workspace, steps::NPM)?;
            client_types::renew(&workspace).map(|()| true)
        }
        Command::PublicApi => public_api::renew(&workspace).map(|()| true),
    }
}
