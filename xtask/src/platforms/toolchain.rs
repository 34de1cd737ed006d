//! Finds or installs a Rust compiler for a target, or of a version: with rustup, or else from conda-forge.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};

/// A version for which conda-forge has the standard libraries of macOS, Windows, aarch64 and wasm32.
const CONDA_VERSION: &str = "1.94.0";

/// Where a compiler is.
pub(super) enum Toolchain {
    /// The compiler that has built this program.
    Own,
    /// A toolchain that rustup has under this name.
    Rustup(String),
    /// A compiler from conda-forge, in this folder.
    Conda(PathBuf),
}

impl Toolchain {
    /// A compiler for `target`, if there is one or it can be installed.
    pub(super) fn with_target(workspace: &Workspace, target: &str) -> Result<Option<Self>, Failure> {
        let libraries = workspace.output(workspace.command("rustc").args(["--print", "sysroot"]))?;
        let has_target = |root: &Path| root.join("lib/rustlib").join(target).join("lib").exists();
        let own = PathBuf::from(String::from_utf8_lossy(&libraries).trim());
        if has_target(&own) || succeeds(workspace, "rustup", &["target", "add", target]) && has_target(&own) {
            return Ok(Some(Self::Own));
        }
        let library = format!("rust-std-{target}={CONDA_VERSION}");
        Ok(Self::from_conda(workspace, CONDA_VERSION, &library, has_target))
    }

    /// A compiler of `version`, such as `1.89.0`, if there is one or it can be installed.
    pub(super) fn of_version(workspace: &Workspace, version: &str) -> Option<Self> {
        let install = ["toolchain", "install", version, "--profile", "minimal", "--no-self-update"];
        if succeeds(workspace, "rustup", &["run", version, "rustc", "--version"])
            || succeeds(workspace, "rustup", &install)
        {
            return Some(Self::Rustup(version.to_owned()));
        }
        Self::from_conda(workspace, version, "rust", |root| root.join("bin/cargo").exists())
    }

    fn from_conda(
        workspace: &Workspace,
        version: &str,
        package: &str,
        is_there: impl Fn(&Path) -> bool,
    ) -> Option<Self> {
        let folder = workspace.target.join("toolchains").join(version);
        let verb = if folder.join("conda-meta").exists() { "install" } else { "create" };
        let (prefix, rust) = (folder.to_str()?, format!("rust={version}"));
        let install = [verb, "--quiet", "--yes", "--channel", "conda-forge", "--prefix", prefix, &rust, package];
        (is_there(&folder) || succeeds(workspace, "micromamba", &install)).then_some(Self::Conda(folder))
    }

    /// A command that runs this toolchain's cargo. It builds in a separate folder, so that it does not wait for the
    /// other builds, and another compiler does not replace their files.
    pub(super) fn cargo(&self, workspace: &Workspace, arguments: &[&str]) -> Command {
        let mut command = match self {
            Self::Own => workspace.cargo(arguments),
            Self::Rustup(name) => workspace.other_cargo("rustup", ["run", name, "cargo"].iter().chain(arguments)),
            Self::Conda(folder) => {
                let mut command = workspace.other_cargo(folder.join("bin/cargo"), arguments);
                let inherited = env::var_os("PATH").unwrap_or_default();
                let path = env::join_paths([folder.join("bin")].into_iter().chain(env::split_paths(&inherited)));
                // Without this setting, build scripts are linked for the C library of conda-forge.
                command.env("CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_LINKER", "/usr/bin/gcc");
                command.env("PATH", path.unwrap_or(inherited));
                command
            }
        };
        // Incremental compilation is off: these builds are rare, so its files cost more time than they save.
        command.env("CARGO_TARGET_DIR", Self::folder(workspace)).env("CARGO_INCREMENTAL", "0");
        command
    }

    /// The folder of the compiled files.
    pub(super) fn folder(workspace: &Workspace) -> PathBuf {
        workspace.target.join("platforms")
    }
}

/// Reports that the checks with `compiler` are skipped, because it could not be installed.
pub(super) fn skip(compiler: &str) -> Tally {
    Tally::skip(compiler, "neither rustup nor conda-forge (micromamba) could install it")
}

pub(super) fn succeeds(workspace: &Workspace, program: &str, arguments: &[&str]) -> bool {
    workspace.try_run(workspace.command(program).args(arguments)).is_ok_and(|(succeeded, _)| succeeded)
}
