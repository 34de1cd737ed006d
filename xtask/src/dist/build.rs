//! Builds the program of a release, if possible with profile-guided optimisation.
//!
//! A first build counts which code runs during the training in `bench/training`. The second build uses these counts.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, iter};

use super::{PACKAGE, program_name};
use crate::workspace::{Failure, PROFILE, Workspace};

const TRAINING: &str = "wingbeat-training";

/// A build of the program for one platform.
pub(super) struct Build<'a> {
    pub(super) workspace: &'a Workspace,
    /// The platform of this machine.
    pub(super) host: &'a str,
    pub(super) target: &'a str,
    /// The glibc to link for, if not that of this machine.
    pub(super) glibc: Option<&'a str>,
}

impl Build<'_> {
    /// Returns the path of the program.
    pub(super) fn run(&self) -> Result<PathBuf, Failure> {
        match self.find_tools() {
            Ok(profdata) => {
                let profile = self.record_profile(&profdata)?;
                self.compile(Some(&format!("-Cprofile-use={}", profile.display())), &["-Clto=fat"])
            }
            Err(reason) => {
                eprintln!("Building without a profile: {reason}");
                let program = self.compile(None, &["-Clto=fat"])?;
                eprintln!("The program is built without a profile, so it needs more CPU time: {reason}");
                Ok(program)
            }
        }
    }

    /// Returns the path of `llvm-profdata`, or says why this machine cannot record a profile.
    fn find_tools(&self) -> Result<PathBuf, Failure> {
        check_target(self.host, self.target)?;
        let is_profiler = |file: &fs::DirEntry| file.file_name().to_string_lossy().starts_with("libprofiler_builtins");
        let mut libraries = fs::read_dir(library_folder(self.workspace, self.target)?)?.flatten();
        if !libraries.any(|file| is_profiler(&file)) {
            return Err(Failure(format!("this installation of Rust has no profiler for {}", self.target)));
        }
        find_profdata(self.workspace, self.host)
    }

    /// Builds a program that counts, runs the training on it, and returns the path of the profile.
    fn record_profile(&self, profdata: &Path) -> Result<PathBuf, Failure> {
        let workspace = self.workspace;
        run_visibly(&mut workspace.cargo(["build", "--locked", "--package", TRAINING]), "cannot build the training")?;
        // Zig cannot link the code that counts, and this program runs only here. Both builds must still go through
        // cargo-zigbuild, because that changes the names of symbols, by which the compiler finds the counts.
        let linker: &[&str] = if self.glibc.is_some() { &["-Clinker=cc"] } else { &[] };
        let program = self.compile(Some("-Cprofile-generate"), linker)?;

        let folder = workspace.target.join("training");
        if folder.exists() {
            fs::remove_dir_all(&folder)?;
        }
        let counts = folder.join("counts");
        fs::create_dir_all(&counts)?;
        eprintln!("Training the program");
        let mut training = workspace.cargo(["run", "--quiet", "--locked", "--package", TRAINING, "--"]);
        training.arg(program).env("LLVM_PROFILE_FILE", counts.join("%p.profraw"));
        // With this variable, a broker that is not installed would be an error.
        training.env_remove("CI");
        run_visibly(&mut training, "cannot train the program")?;

        let profile = folder.join("wingbeat.profdata");
        workspace.run(workspace.command(profdata).args(["merge", "-o"]).arg(&profile).arg(counts))?;
        // The compiler would only warn of an empty profile.
        let summary = workspace.run(workspace.command(profdata).arg("show").arg(&profile))?;
        if summary.lines().any(|line| line == "Maximum function count: 0") {
            return Err(Failure(format!("expected counts in {}, found none", profile.display())));
        }
        Ok(profile)
    }

    /// Builds the program, and returns its path. `flag` goes to each crate, and `last_flags` only to the last one.
    ///
    /// Because cargo gets a target, it compiles build scripts and macros without `flag`, and only once for both builds.
    fn compile(&self, flag: Option<&str>, last_flags: &[&str]) -> Result<PathBuf, Failure> {
        let target = self.target;
        let mut cargo = match self.glibc {
            Some(glibc) => {
                self.workspace.other_cargo("cargo-zigbuild", ["rustc", "--target", &format!("{target}.{glibc}")])
            }
            None => self.workspace.cargo(["rustc", "--target", target]),
        };
        cargo.args(["--locked", "--timings", "--profile", PROFILE, "--package", PACKAGE, "--bin", "wingbeat"]);
        if let Some(flag) = flag {
            add_flag(&mut cargo, flag, |name| env::var(name).ok());
        }
        run_visibly(cargo.arg("--").args(last_flags), &format!("cannot build the program for {target}"))?;
        Ok(self.workspace.target.join(target).join(PROFILE).join(program_name(target)))
    }
}

/// Runs a command that prints to the terminal. If the command fails, the error is `failure`.
fn run_visibly(command: &mut Command, failure: &str) -> Result<(), Failure> {
    let status = command.status().map_err(|error| Failure(format!("{}: {error}", command.get_program().display())))?;
    if status.success() { Ok(()) } else { Err(Failure(failure.into())) }
}

/// Says why the training cannot run a program for `target` on this machine.
fn check_target(host: &str, target: &str) -> Result<(), Failure> {
    if target != host && target != host.replace("-linux-gnu", "-linux-musl") {
        return Err(Failure(format!("a program for {target} cannot run on this machine, which is {host}")));
    }
    if target.contains("windows") {
        return Err(Failure("the training stops the server with a signal, which Windows does not have".into()));
    }
    Ok(())
}

/// Returns the first `llvm-profdata` of rustup or of the `PATH` that belongs to the compiler's LLVM, because the format
/// of profiles changes.
fn find_profdata(workspace: &Workspace, host: &str) -> Result<PathBuf, Failure> {
    let version_of = |program: &OsStr, flag: &str| {
        let output = workspace.run(workspace.command(program).arg(flag)).ok()?;
        llvm_version(&output)
    };
    let expected = version_of("rustc".as_ref(), "-vV").ok_or_else(|| Failure("rustc names no LLVM version".into()))?;
    let of_rustup = library_folder(workspace, host)?.with_file_name("bin");
    let path = env::var_os("PATH").unwrap_or_default();

    let mut found = "none".to_owned();
    for folder in iter::once(of_rustup).chain(env::split_paths(&path)) {
        let program = folder.join("llvm-profdata");
        match version_of(program.as_os_str(), "--version") {
            Some(version) if version == expected => return Ok(program),
            Some(version) => found = format!("that of LLVM {version}"),
            None => {}
        }
    }
    let advice = "run `rustup component add llvm-tools`";
    Err(Failure(format!("expected the llvm-profdata of LLVM {expected}, found {found}; {advice}")))
}

/// The folder of the standard library for `target`.
fn library_folder(workspace: &Workspace, target: &str) -> Result<PathBuf, Failure> {
    let folder = workspace.output(workspace.command("rustc").args(["--print", "target-libdir", "--target", target]))?;
    Ok(String::from_utf8_lossy(&folder).trim().into())
}

/// Returns the major version of LLVM in the output of `rustc -vV` or `llvm-profdata --version`.
fn llvm_version(output: &str) -> Option<u32> {
    let (_, rest) = output.split_once("LLVM version")?;
    rest.trim_start_matches([':', ' ']).split('.').next()?.parse().ok()
}

/// Adds a flag for the compiler to those of the user. Cargo reads only the first of these three sources that exists, and
/// then ignores its fourth, `build.rustflags`.
fn add_flag(cargo: &mut Command, flag: &str, variable: impl Fn(&str) -> Option<String>) {
    let (flags, separator) = if let Some(flags) = variable("CARGO_ENCODED_RUSTFLAGS") {
        (flags, '\x1f')
    } else if let Some(flags) = variable("RUSTFLAGS") {
        (flags, ' ')
    } else {
        // TOML writes a list of strings as JSON does.
        cargo.arg("--config").arg(format!("target.'cfg(all())'.rustflags = {}", serde_json::json!([flag])));
        return;
    };
    let mut all: Vec<_> = flags.split(separator).filter(|flag| !flag.is_empty()).collect();
    all.push(flag);
    cargo.env("CARGO_ENCODED_RUSTFLAGS", all.join("\x1f"));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_program_that_runs_and_stops_here_is_trained() {
        for (host, target, is_trained) in [
            ("x86_64-unknown-linux-gnu", "x86_64-unknown-linux-gnu", true),
            ("x86_64-unknown-linux-gnu", "x86_64-unknown-linux-musl", true),
            ("x86_64-unknown-linux-gnu", "aarch64-unknown-linux-gnu", false),
            ("x86_64-unknown-linux-musl", "x86_64-unknown-linux-gnu", false),
            ("aarch64-apple-darwin", "aarch64-apple-darwin", true),
            ("x86_64-pc-windows-msvc", "x86_64-pc-windows-msvc", false),
        ] {
            assert_eq!(check_target(host, target).is_ok(), is_trained, "{target} on {host}");
        }
    }

    #[test]
    fn the_version_of_llvm_is_read_from_both_programs() {
        assert_eq!(llvm_version("release: 1.95.0\nLLVM version: 22.1.2\n"), Some(22));
        assert_eq!(llvm_version("LLVM (http://llvm.org/):\n  LLVM version 20.1.7-rust-1.89.0-stable\n"), Some(20));
        assert_eq!(llvm_version("llvm-profdata: Unknown command!"), None);
    }

    #[test]
    fn the_flags_of_the_user_stay() {
        let flag = "-Cprofile-use=/my files/a.profdata";
        for (name, value) in [("RUSTFLAGS", "-C  debuginfo=1"), ("CARGO_ENCODED_RUSTFLAGS", "-C\x1fdebuginfo=1")] {
            let mut cargo = Command::new("cargo");
            add_flag(&mut cargo, flag, |asked| (asked == name).then(|| value.into()));
            let (_, flags) = cargo.get_envs().next().unwrap();
            assert_eq!(flags.unwrap(), &*format!("-C\x1fdebuginfo=1\x1f{flag}"));
        }
        let mut cargo = Command::new("cargo");
        add_flag(&mut cargo, flag, |_| None);
        let config: toml::Table = cargo.get_args().last().unwrap().to_str().unwrap().parse().unwrap();
        assert_eq!(config["target"]["cfg(all())"]["rustflags"][0].as_str(), Some(flag));
    }
}
