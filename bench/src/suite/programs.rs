//! Builds the programs of all servers. Ours are built next to this program, with its profile; those on other crates are
//! a separate package.

use std::io::{self, Error};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::Suite;

/// The other crates: the name that selects each in the program of `bench/peers`, and whether it supports smaller
/// buffers.
pub(super) const PEERS: [(&str, bool); 6] = [
    ("tungstenite", true),
    ("fastwebsockets", false),
    ("tokio-websockets", false),
    ("wtx", false),
    ("yawc", true),
    ("axum", true),
];
const PEERS_PACKAGE: &str = "wingbeat-bench-peers";

/// The package of the reference app.
const APP_PACKAGE: &str = "wingbeat-conformance";

/// The program of a server, with its arguments.
#[derive(Clone, Debug)]
pub(super) struct Program {
    pub(super) name: String,
    pub(super) path: PathBuf,
    pub(super) arguments: Vec<String>,
    pub(super) kind: Kind,
    /// The variant that the arguments select. Such a program is measured only in the cell of that variant.
    pub(super) variant: Option<&'static str>,
}

/// The role of a server in a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// The floor: it does only what the kernel requires.
    Floor,
    /// Wingbeat.
    Ours,
    /// Wingbeat with another transport or API. Printed, but not judged.
    Variant,
    /// The reference app beside the typed application: Wingbeat without decoding, presence and metrics.
    Unread,
    /// Another version of Wingbeat.
    Baseline,
    /// Another crate.
    Peer,
    /// A server from the command line. Measured in the same cells as Wingbeat.
    CommandLine,
}

impl Program {
    pub(super) fn new(kind: Kind, name: impl Into<String>, path: PathBuf) -> Self {
        Self { name: name.into(), path, arguments: Vec::new(), kind, variant: None }
    }

    /// A copy with another name and more arguments.
    pub(super) fn with(&self, name: impl Into<String>, arguments: &[&str]) -> Self {
        let more = arguments.iter().map(ToString::to_string);
        Self { name: name.into(), arguments: self.arguments.iter().cloned().chain(more).collect(), ..self.clone() }
    }
}

/// Builds the program `bin` in the profile of this program, with these features, and returns its path.
///
/// Always selects both packages, as xtask/src/bench.rs does for this program, so that cargo unifies the features of
/// their dependencies and compiles them only once.
pub(super) fn build(bin: &str, features: &[&str]) -> io::Result<PathBuf> {
    let packages = ["--package", env!("CARGO_PKG_NAME"), "--package", APP_PACKAGE];
    build_with(bin, &[&packages[..], &["--no-default-features", "--features", &features.join(",")]].concat())
}

/// The path of the program `wingbeat`: the one in the options, or a new build with its default features.
pub(super) fn wingbeat(suite: &Suite) -> io::Result<PathBuf> {
    suite.wingbeat.clone().map_or_else(|| build_with("wingbeat", &["--package", "wingbeat-cli"]), Ok)
}

/// Builds `bin` in the profile of this program. `selection` has cargo's options for packages and features.
fn build_with(bin: &str, selection: &[&str]) -> io::Result<PathBuf> {
    let folder = program_folder()?;
    let mut command = cargo();
    command.args(["build", "--quiet", "--bin", bin]).args(selection).stdout(Stdio::null());
    // Each profile except `dev` has a folder with its name.
    match folder.file_name().and_then(|name| name.to_str()) {
        None | Some("debug") => {}
        Some(profile) => _ = command.args(["--profile", profile]),
    }
    announce(bin);
    if !command.status()?.success() {
        return Err(Error::other(format!("{bin} does not build")));
    }
    Ok(folder.join(bin))
}

/// The path of the reference app: the one in the options, or a new build.
pub(super) fn reference_app(suite: &Suite) -> io::Result<PathBuf> {
    match &suite.app {
        Some(app) => Ok(app.clone()),
        None => build("reference-app", &[]),
    }
}

/// The program `bin` of the version to compare with, if the options name one.
pub(super) fn baseline(suite: &Suite, bin: &str) -> Option<Program> {
    Some(Program::new(Kind::Baseline, "baseline", suite.baseline.as_ref()?.join(bin)))
}

/// The servers from the command line.
pub(super) fn others(suite: &Suite) -> impl Iterator<Item = Program> {
    suite.others.iter().map(|other| Program {
        arguments: other.arguments.clone(),
        ..Program::new(Kind::CommandLine, other.name.clone(), other.program.clone())
    })
}

/// Builds the servers without channels on other crates.
pub(super) fn build_peers() -> io::Result<Vec<Program>> {
    let all = build_peer(PEERS_PACKAGE)?;
    Ok(PEERS.map(|(name, _)| all.with(name, &["--peer", name])).into())
}

/// Builds a program of `bench/peers`, always optimized for a fair comparison.
pub(super) fn build_peer(bin: &str) -> io::Result<Program> {
    let target = peers_folder()?;
    let manifest = Path::new(env!("CARGO_MANIFEST_DIR")).join("peers/Cargo.toml");
    let mut command = cargo();
    command
        .args(["build", "--quiet", "--profile=published", "--locked", "--bin", bin, "--manifest-path"])
        .arg(manifest);
    command.arg("--target-dir").arg(&target).stdout(Stdio::null());
    announce(bin);
    if !command.status()?.success() {
        return Err(Error::other("the peers do not build; --no-peers leaves them out"));
    }
    Ok(Program::new(Kind::Peer, bin, target.join("published").join(bin)))
}

/// Installs the program of a package on crates.io, unless this version is already there. Returns its path.
pub(super) fn install(package: &str, version: &str) -> io::Result<PathBuf> {
    let root = peers_folder()?;
    let mut command = cargo();
    command.args(["install", "--quiet", "--locked", package, "--version", version, "--root"]).arg(&root);
    announce(package);
    if !command.status()?.success() {
        return Err(Error::other(format!("cannot install {package} {version}")));
    }
    Ok(root.join("bin").join(package))
}

/// The folder for the programs of other projects.
fn peers_folder() -> io::Result<PathBuf> {
    Ok(program_folder()?.with_file_name("peers"))
}

/// Bun's binary in the package for this platform. npm's `bun` would need its install script to link to it.
pub(super) fn bun() -> PathBuf {
    let architecture = std::env::consts::ARCH.replace("x86_64", "x64");
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("bun/node_modules/@oven/bun-linux-{architecture}/bin/bun"))
}

/// Prints what is being built, because cargo runs with `--quiet` and a build can take minutes.
fn announce(what: &str) {
    eprintln!("building {what}");
}

/// The folder of this program.
pub(super) fn program_folder() -> io::Result<PathBuf> {
    let own = std::env::current_exe()?;
    Ok(own.parent().ok_or_else(|| Error::other("our own program lies nowhere"))?.to_owned())
}

fn cargo() -> Command {
    Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
}
