//! Finds a Rust compiler for another target, or has rustup install it.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};

/// A compiler.
pub(super) enum Toolchain {
    /// The compiler that has built this program.
    Own,
    /// The nightly toolchain of rustup.
    Nightly,
}

impl Toolchain {
    /// A compiler for `target`, if there is one or rustup can add the target.
    pub(super) fn with_target(workspace: &Workspace, target: &str) -> Result<Option<Self>, Failure> {
        let root = workspace.output(workspace.command("rustc").args(["--print", "sysroot"]))?;
        let libraries = Path::new(String::from_utf8_lossy(&root).trim()).join("lib/rustlib").join(target).join("lib");
        if !libraries.exists() {
            succeeds(workspace, "rustup", &["target", "add", target]);
        }
        Ok(libraries.exists().then_some(Self::Own))
    }

    /// A command that runs this toolchain's cargo. It builds in a separate folder, so that it does not wait for the
    /// other builds, and another compiler does not replace their files.
    pub(super) fn cargo(&self, workspace: &Workspace, arguments: &[&str]) -> Command {
        let mut command = match self {
            Self::Own => workspace.cargo(arguments),
            Self::Nightly => workspace.other_cargo("rustup", ["run", "nightly", "cargo"].iter().chain(arguments)),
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
    Tally::skip(compiler, "rustup could not install it")
}

pub(super) fn succeeds(workspace: &Workspace, program: &str, arguments: &[&str]) -> bool {
    workspace.try_run(workspace.command(program).args(arguments)).is_ok_and(|(succeeded, _)| succeeded)
}
