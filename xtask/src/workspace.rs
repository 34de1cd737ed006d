//! The folder of the project, and the commands that run in it.

use std::ffi::OsStr;
use std::fmt;
use std::io::{self, BufRead as _, BufReader, PipeReader};
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use cargo_metadata::{MetadataCommand, Package};

/// The profile of published binaries and benchmarks. Its builds are slow, its programs fast.
pub(crate) const PROFILE: &str = "published";

/// The options with which each build for tests gets the same features, so that no crate is compiled twice.
pub(crate) const SAME_FEATURES: [&str; 3] = ["--workspace", "--all-features", "--locked"];

/// The name of the test programs of the protocol crates.
pub(crate) const PROTOCOL_TESTS: &str = "protocol";

/// The examples that suites start. Clippy checks that the others compile.
const STARTED_EXAMPLES: [&str; 3] = ["board", "hello", "replay"];

/// The compiler whose messages and instruction counts are recorded. `.github/workflows/test.yml` installs it.
pub(crate) const PINNED_RUST: &str = "1.100";

/// The project's folder, and settings for commands that run in it.
#[derive(Clone, Debug)]
pub(crate) struct Workspace {
    pub(crate) root: PathBuf,
    pub(crate) target: PathBuf,
    /// Whether to print the output of commands while they run.
    pub(crate) is_verbose: bool,
    /// Whether commands run at a low priority, so that the commands of other steps get the cores first.
    is_low_priority: bool,
    /// Whether builds keep the files that make the next build faster, and line numbers for backtraces.
    pub(crate) is_incremental: bool,
    /// The latest line that a command has printed.
    progress: Arc<Mutex<String>>,
    /// Whether test suites with a short and a long set run the long one.
    pub(crate) is_thorough: bool,
    /// Whether this process has already built all programs.
    is_built: Arc<AtomicBool>,
}

/// Why a command failed, as text for the terminal.
#[derive(Debug)]
pub(crate) struct Failure(pub(crate) String);

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self(error.to_string())
    }
}

impl From<cargo_metadata::Error> for Failure {
    fn from(error: cargo_metadata::Error) -> Self {
        Self(error.to_string())
    }
}

impl Workspace {
    /// The workspace of the current folder.
    pub(crate) fn find() -> Result<Self, Failure> {
        let metadata = MetadataCommand::new().no_deps().exec()?;
        let (root, target) = (metadata.workspace_root.into(), metadata.target_directory.into());
        Ok(Self {
            root,
            target,
            is_verbose: false,
            is_low_priority: false,
            is_incremental: false,
            progress: Arc::default(),
            is_thorough: false,
            is_built: Arc::default(),
        })
    }

    /// A copy that prints the output of commands while they run.
    pub(crate) fn verbose(&self) -> Self {
        Self { is_verbose: true, ..self.clone() }
    }

    /// A copy that does not print the output of commands.
    pub(crate) fn quiet(&self) -> Self {
        Self { is_verbose: false, ..self.clone() }
    }

    /// A copy that runs the long sets of test suites.
    pub(crate) fn thorough(&self) -> Self {
        Self { is_thorough: true, ..self.clone() }
    }

    /// A copy that runs commands at a low priority, or at the normal one.
    pub(crate) fn with_low_priority(&self, is_low_priority: bool) -> Self {
        Self { is_low_priority, ..self.clone() }
    }

    /// A copy for builds that will be repeated after small changes.
    pub(crate) fn incremental(&self) -> Self {
        Self { is_incremental: true, ..self.clone() }
    }

    /// A copy whose commands have a [`progress`](Self::progress) of their own.
    pub(crate) fn for_step(&self) -> Self {
        Self { progress: Arc::default(), ..self.clone() }
    }

    /// The latest line that a command has printed, such as the crate that cargo compiles.
    pub(crate) fn progress(&self) -> String {
        self.progress.lock().expect("no panic").clone()
    }

    /// A command that runs `program` in the project's folder.
    ///
    /// Some tests start cargo themselves, so every command gets the environment for cargo.
    pub(crate) fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = if self.is_low_priority { Command::new("nice") } else { Command::new(&program) };
        if self.is_low_priority {
            command.args(["-n", "15"]).arg(program);
        }
        // This reporter repeats the failed tests at the end.
        command.current_dir(&self.root).env("NODE_OPTIONS", "--test-reporter=spec");
        // `cargo run` sets variables about this package. If they were passed on, cargo would compile ring and
        // everything that depends on it again.
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"CARGO_PKG_")) {
            command.env_remove(name);
        }
        command.env_remove("CARGO_MANIFEST_DIR");
        // Turns off incremental files and debug information. Both cost time and most of the disk space, and the tests
        // run without backtraces.
        if !self.is_incremental {
            for (name, value) in [("CARGO_INCREMENTAL", "0"), ("CARGO_PROFILE_DEV_DEBUG", "false")] {
                command.env(name, std::env::var_os(name).unwrap_or(value.into()));
            }
        }
        command
    }

    /// A command that runs the same cargo that has started this program.
    pub(crate) fn cargo<I: IntoIterator<Item: AsRef<OsStr>>>(&self, arguments: I) -> Command {
        self.other_cargo(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()), arguments)
    }

    /// A command that runs the cargo of another toolchain. `program` is that cargo, or a program that starts it.
    pub(crate) fn other_cargo<I: IntoIterator<Item: AsRef<OsStr>>>(
        &self,
        program: impl AsRef<OsStr>,
        arguments: I,
    ) -> Command {
        let mut command = self.command(program);
        command.args(arguments).env_remove("CARGO");
        command
    }

    /// A command of rustup's nightly cargo.
    pub(crate) fn nightly_cargo(&self, arguments: &[&str]) -> Command {
        self.other_cargo("rustup", ["run", "nightly", "cargo"].iter().chain(arguments))
    }

    /// Whether rustup has a nightly toolchain.
    pub(crate) fn has_nightly(&self) -> bool {
        self.try_run(&mut self.nightly_cargo(&["--version"])).is_ok_and(|(found, _)| found)
    }

    /// Whether the compiler is [`PINNED_RUST`]. Fails if the workflow pins another one, because it would skip steps.
    pub(crate) fn has_pinned_rust(&self) -> Result<bool, Failure> {
        if let Some(other) = std::env::var("PINNED_RUST").ok().filter(|version| version != PINNED_RUST) {
            return Err(Failure(format!("expected {PINNED_RUST} in the variable PINNED_RUST, found {other}")));
        }
        let version = self.output(self.command("rustc").arg("--version"))?;
        Ok(version.starts_with(format!("rustc {PINNED_RUST}.").as_bytes()))
    }

    /// Builds the targets that `options` select. It adds a small test program, so that cargo selects the features of
    /// the tests, and reuses what was compiled with them.
    pub(crate) fn build_targets(&self, options: impl IntoIterator<Item = String>) -> Result<(), Failure> {
        let mut build = self.cargo(["build", "--test", PROTOCOL_TESTS]);
        self.quiet().run(build.args(SAME_FEATURES).args(options)).map(drop)
    }

    /// Builds all programs and tests, and the examples that suites start.
    pub(crate) fn build_all(&self) -> Result<(), Failure> {
        let examples = STARTED_EXAMPLES.map(|name| format!("--example={name}"));
        self.run(self.cargo(["build", "--bins", "--tests"]).args(SAME_FEATURES).args(examples))?;
        self.is_built.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Whether [`Self::build_all`] has run.
    pub(crate) fn is_built(&self) -> bool {
        self.is_built.load(Ordering::Relaxed)
    }

    /// Builds a binary with overflow checks and assertions, like the tests, and returns its path.
    pub(crate) fn build(&self, binary: &str) -> Result<PathBuf, Failure> {
        // Skips cargo if everything is already built. Cargo would wait for other builds, only to find that it has
        // nothing to do.
        if !self.is_built() {
            self.build_targets([format!("--bin={binary}")])?;
        }
        Ok(self.target.join("debug").join(binary))
    }

    /// Builds an example as [`Self::build`] builds a binary, and returns its path.
    pub(crate) fn build_example(&self, example: &str) -> Result<PathBuf, Failure> {
        if !self.is_built() || !STARTED_EXAMPLES.contains(&example) {
            self.build_targets([format!("--example={example}")])?;
        }
        Ok(self.target.join("debug/examples").join(example))
    }

    /// Builds a binary with the profile for publishing, and returns its path.
    pub(crate) fn build_published(&self, package: &str, binary: &str) -> Result<PathBuf, Failure> {
        self.run(&mut self.cargo(["build", "--quiet", "--profile", PROFILE, "-p", package, "--bin", binary]))?;
        Ok(self.target.join(PROFILE).join(binary))
    }

    /// Runs a command, and returns its output: both streams in their original order. Fails if the command fails.
    pub(crate) fn run(&self, command: &mut Command) -> Result<String, Failure> {
        let (succeeded, output) = self.try_run(command)?;
        match succeeded {
            true => Ok(output),
            false if self.is_verbose => Err(Failure(format!("failed: {}", command_line(command)))),
            false => Err(Failure(format!("{}\n{output}", command_line(command)))),
        }
    }

    /// Runs a command of cargo with clippy as the compiler of the workspace's own crates, and fails at a warning. Unlike
    /// `cargo clippy`, this works for any command, so that lints and builds share their compiled files.
    pub(crate) fn run_linted(&self, cargo: &mut Command) -> Result<String, Failure> {
        cargo.env("RUSTC_WORKSPACE_WRAPPER", "clippy-driver");
        // Warnings are found by cargo's summary, which the user's settings could colour or hide.
        let output = self.run(cargo.env("CARGO_TERM_COLOR", "never").env("CARGO_TERM_QUIET", "false"))?;
        let has_warning = output.lines().any(|line| line.starts_with("warning: ") && line.contains(" generated "));
        if has_warning { Err(Failure(output)) } else { Ok(output) }
    }

    /// Runs a command, and returns only its standard output.
    pub(crate) fn output(&self, command: &mut Command) -> Result<Vec<u8>, Failure> {
        let output = command.stdin(std::process::Stdio::null()).output()?;
        if output.status.success() {
            return Ok(output.stdout);
        }
        Err(Failure(format!("{}\n{}", command_line(command), String::from_utf8_lossy(&output.stderr))))
    }

    /// The same as [`Self::run`], but returns whether the command succeeded instead of failing.
    pub(crate) fn try_run(&self, command: &mut Command) -> Result<(bool, String), Failure> {
        let (reader, writer) = io::pipe()?;
        command.stdin(std::process::Stdio::null()).stdout(writer.try_clone()?).stderr(writer);
        let child = command.spawn().map_err(|error| Failure(format!("{}: {error}", command_line(command))));
        // `command` keeps the write end of the pipe open until its outputs are replaced. Without this line, reading
        // from the pipe would never end.
        command.stdout(std::process::Stdio::null()).stderr(std::process::Stdio::null());
        let mut child = child?;
        let output = self.read(reader)?;
        Ok((child.wait()?.success(), output))
    }

    fn read(&self, reader: PipeReader) -> Result<String, Failure> {
        let mut output = String::new();
        for line in BufReader::new(reader).split(b'\n') {
            let line = line?;
            let line = String::from_utf8_lossy(&line);
            if self.is_verbose {
                println!("{line}");
            }
            if !line.trim().is_empty() {
                line.trim().clone_into(&mut self.progress.lock().expect("no panic"));
            }
            output.push_str(&line);
            output.push('\n');
        }
        Ok(output)
    }

    /// All packages of the workspace.
    pub(crate) fn packages(&self) -> Result<Vec<Package>, Failure> {
        Ok(MetadataCommand::new().no_deps().current_dir(&self.root).exec()?.packages)
    }

    /// The packages that go to the registry.
    pub(crate) fn published_packages(&self) -> Result<Vec<Package>, Failure> {
        Ok(self.packages()?.into_iter().filter(|package| package.publish.is_none()).collect())
    }

    /// The files of the project that match `patterns`: those in git, and new ones that git does not ignore.
    pub(crate) fn files(&self, patterns: &[&str]) -> Result<Vec<PathBuf>, Failure> {
        let listed = ["ls-files", "--cached", "--others", "--exclude-standard", "--"];
        let (found, output) = self.try_run(self.command("git").args(listed).args(patterns))?;
        if !found {
            return Err(Failure(format!("git cannot list the project's files: {output}")));
        }
        Ok(output.lines().map(|path| self.root.join(path)).collect())
    }
}

fn command_line(command: &Command) -> String {
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    words.map(OsStr::to_string_lossy).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_do_not_get_the_variables_of_this_package() {
        let workspace = Workspace::find().unwrap();
        let variables = workspace.run(&mut workspace.command("env")).unwrap();
        for name in ["CARGO_PKG_NAME", "CARGO_MANIFEST_DIR"] {
            assert!(std::env::var_os(name).is_some(), "cargo sets {name} for tests");
            assert!(!variables.contains(&format!("{name}=")), "a command gets {name}");
        }
    }
}
