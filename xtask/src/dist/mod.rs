//! `cargo xtask dist`: makes the archive of a release, and a file with its checksum.

mod build;
mod licences;

use std::fs;
use std::path::{Path, PathBuf};

use clap::Args;
use sha2::{Digest as _, Sha256};

use self::build::Build;
use crate::workspace::{Failure, Workspace};

const PACKAGE: &str = "wingbeat-cli";

/// The files of the package that are in the archive.
const DOCUMENTS: [&str; 3] = ["README.md", "LICENSE-APACHE", "LICENSE-MIT"];

#[derive(Args)]
pub(crate) struct Dist {
    /// The platform, such as aarch64-apple-darwin; by default that of this machine.
    #[arg(long, value_name = "TRIPLE")]
    target: Option<String>,
    /// The oldest glibc on which the program must run, such as 2.17. This needs cargo-zigbuild.
    #[arg(long, value_name = "VERSION", requires = "target")]
    glibc: Option<String>,
    /// Pack this program, such as a debug build, instead of building one.
    #[arg(long, value_name = "FILE", conflicts_with = "glibc")]
    program: Option<PathBuf>,
}

impl Dist {
    /// Returns the path of the archive.
    pub(crate) fn run(&self, workspace: &Workspace) -> Result<PathBuf, Failure> {
        let host = host(workspace)?;
        let target = self.target.as_deref().unwrap_or(&host);
        let program = match &self.program {
            Some(program) => program.clone(),
            None => Build { workspace, host: &host, target, glibc: self.glibc.as_deref() }.run()?,
        };
        pack(workspace, &program, target, &workspace.target.join("dist"))
    }
}

/// The target of this machine.
fn host(workspace: &Workspace) -> Result<String, Failure> {
    let host = workspace.output(workspace.command("rustc").args(["--print", "host-tuple"]))?;
    Ok(String::from_utf8_lossy(&host).trim().to_owned())
}

/// Writes `wingbeat-VERSION-TARGET.tar.gz` and its checksum to the folder `out`, and returns the path of the archive.
/// The archive holds one folder of the same name, which also stays in `out`.
fn pack(workspace: &Workspace, program: &Path, target: &str, out: &Path) -> Result<PathBuf, Failure> {
    let licences = licences::of_dependencies(workspace, PACKAGE, target)?;
    // All packages of the project have the same version, so xtask can use its own.
    let name = format!("wingbeat-{}-{target}", env!("CARGO_PKG_VERSION"));
    let folder = out.join(&name);
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    fs::create_dir_all(&folder)?;
    fs::copy(program, folder.join(program_name(target)))
        .map_err(|error| Failure(format!("cannot copy the program {}: {error}", program.display())))?;
    for document in DOCUMENTS {
        fs::copy(workspace.root.join("crates/cli").join(document), folder.join(document))?;
    }
    fs::write(folder.join("LICENSE-THIRD-PARTY"), licences)?;

    let archive = format!("{name}.tar.gz");
    // The archive names root as the owner of its files. If root unpacks it, the files would otherwise belong to the
    // user id that has packed them.
    let is_gnu = workspace.run(workspace.command("tar").arg("--version"))?.contains("GNU");
    let owner = if is_gnu { ["--owner=0", "--group=0"] } else { ["--uid=0", "--gid=0"] };
    // The paths are relative, because GNU tar takes `C:` for a host.
    workspace.run(
        workspace.command("tar").args(owner).args(["--numeric-owner", "-czf", &archive, &name]).current_dir(out),
    )?;
    let sum: String = Sha256::digest(fs::read(out.join(&archive))?).iter().map(|byte| format!("{byte:02x}")).collect();
    fs::write(out.join(format!("{archive}.sha256")), format!("{sum}  {archive}\n"))?;
    Ok(out.join(archive))
}

fn program_name(target: &str) -> &'static str {
    if target.contains("windows") { "wingbeat.exe" } else { "wingbeat" }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_archive_has_a_checksum_licences_and_a_program_that_runs() {
        let workspace = Workspace::find().unwrap();
        let out = workspace.target.join("dist-test");
        let _ = fs::remove_dir_all(&out);
        pack(&workspace, Path::new("/bin/sh"), &host(&workspace).unwrap(), &out).unwrap();
        let shell = |line: &str| workspace.run(workspace.command("sh").args(["-c", line]).current_dir(&out)).unwrap();

        shell("sha256sum --check *.sha256 && mkdir unpacked && tar -xzf *.tar.gz -C unpacked --strip-components 1");
        let files = "LICENSE-APACHE\nLICENSE-MIT\nLICENSE-THIRD-PARTY\nREADME.md\nwingbeat\n";
        assert_eq!(shell("unpacked/wingbeat -c 'ls unpacked'"), files);
        let licences = fs::read_to_string(out.join("unpacked/LICENSE-THIRD-PARTY")).unwrap();
        assert!(licences.contains("\ntokio 1.") && licences.contains("Tokio Contributors"));
        assert!(!licences.contains("\nproptest "), "only tests use this crate");
    }
}
