//! Runs the tests of the adapters, and the campaign of faults, with a current NATS, Valkey and PostgreSQL. The other
//! steps use the system's brokers, which are years older. The current ones are unpacked in `target/brokers`; remove this
//! folder to get newer ones. If root runs the tests, PostgreSQL runs as `nobody`, who must be able to read that folder.
//!
//! The tests of the PostgreSQL adapter also run with version 13, the oldest that it supports.

use std::ffi::OsString;
use std::path::Path;
use std::{env, fs};

use crate::conformance::REFERENCE_APP;
use crate::install::conda;
use crate::tally::Tally;
use crate::unit_tests;
use crate::workspace::{Failure, Workspace};

/// Runs the tests.
pub(crate) fn check(workspace: &Workspace) -> Result<Tally, Failure> {
    let folder = workspace.target.join("brokers");
    let current = [("nats-server", nats as Install), ("redis-server", valkey), ("postgres", postgres)];
    let path = install(workspace, &folder, &current)?;
    let path_of_13 = install(workspace, &folder.join("13"), &[("postgres", postgres_13)])?;
    let test = |packages: &[&str], path: &OsString| {
        let mut test = workspace.cargo(["test", "--tests", "--all-features", "--locked", "--no-fail-fast"]);
        test.args(packages.iter().flat_map(|package| ["-p", package]));
        unit_tests::run(workspace, test.args(["--", "--skip", "erlang::"]).env("PATH", path))
    };
    let mut tally = test(&["wingbeat-nats", "wingbeat-redis", "wingbeat-postgres"], &path)?;
    tally += test(&["wingbeat-postgres"], &path_of_13)?;

    let app = workspace.build(REFERENCE_APP)?;
    let setups = ["nats", "sentinel", "cluster"].into_iter();
    let routed = setups.flat_map(|setup| [(setup, "all-nodes"), (setup, "by-topic")]);
    for (setup, routing) in routed.chain([("postgres", "all-nodes")]) {
        let mut campaign = workspace.command("node");
        campaign.args(["--test", "--test-force-exit", "conformance/cluster/nodes/campaign/campaign.test.js"]);
        campaign.env("PATH", &path).env("WINGBEAT_REFERENCE_APP", &app).env("WINGBEAT_CAMPAIGN_SETUP", setup);
        tally += Tally::of(&workspace.run(campaign.env("WINGBEAT_ROUTING", routing))?);
    }
    Ok(tally)
}

/// A function that downloads a server into the folder at the first path, and installs its program at the second path.
type Install = fn(&Workspace, &Path, &Path) -> Result<(), Failure>;

/// Installs the servers that are missing in the folder's `bin`, and returns a `PATH` in which the tests find them first.
fn install(workspace: &Workspace, folder: &Path, servers: &[(&str, Install)]) -> Result<OsString, Failure> {
    let programs = folder.join("bin");
    fs::create_dir_all(&programs)?;
    for (name, download) in servers {
        let program = programs.join(name);
        if !program.exists() {
            download(workspace, folder, &program).map_err(|error| {
                Failure(format!("{error}\nplease put the server at {}: the tests need it", program.display()))
            })?;
        }
    }
    let inherited = env::var_os("PATH").unwrap_or_default();
    let path = env::join_paths([programs].into_iter().chain(env::split_paths(&inherited)));
    path.map_err(|error| Failure(error.to_string()))
}

/// Downloads NATS from Debian unstable, on the system's mirror. NATS is a single program, so it also runs on older
/// Debian releases. apt uses separate package lists for this download, and changes nothing in the system.
fn nats(workspace: &Workspace, folder: &Path, program: &Path) -> Result<(), Failure> {
    let mirrors = ["indextargets", "--format", "$(REPO_URI)", "Origin: Debian", "Label: Debian"];
    let mirrors = workspace.run(workspace.command("apt-get").args(mirrors))?;
    let mirror = mirrors.lines().next().ok_or_else(|| Failure("apt knows no mirror of Debian".into()))?;
    let folder = folder.join("nats");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    fs::create_dir_all(folder.join("lists/partial"))?;
    let source = format!("deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] {mirror} unstable main");
    fs::write(folder.join("sources.list"), source)?;
    let places = [
        ("Etc::sourcelist", "sources.list"),
        ("Etc::sourceparts", "none"),
        ("State::lists", "lists"),
        ("Cache", "cache"),
    ];
    let options = places.map(|(option, name)| format!("-oDir::{option}={}", folder.join(name).display()));
    for command in [&["update"][..], &["download", "nats-server"]] {
        workspace.run(workspace.command("apt-get").current_dir(&folder).arg("-q").args(&options).args(command))?;
    }
    workspace.run(workspace.command("sh").current_dir(&folder).args(["-c", "dpkg -x nats-server_*.deb ."]))?;
    fs::rename(folder.join("usr/sbin/nats-server"), program)?;
    Ok(fs::remove_dir_all(&folder)?)
}

/// Installs Valkey from conda-forge, because the package of Debian unstable needs a newer C library.
fn valkey(workspace: &Workspace, folder: &Path, program: &Path) -> Result<(), Failure> {
    let programs = conda(workspace, "valkey-server", &folder.join("valkey"))?;
    link(workspace, &programs.join("valkey-server"), program)
}

fn postgres(workspace: &Workspace, folder: &Path, program: &Path) -> Result<(), Failure> {
    conda_postgres(workspace, "postgresql", folder, program)
}

fn postgres_13(workspace: &Workspace, folder: &Path, program: &Path) -> Result<(), Failure> {
    conda_postgres(workspace, "postgresql=13", folder, program)
}

/// Takes PostgreSQL from conda-forge, with the tools that must have the server's version.
fn conda_postgres(workspace: &Workspace, package: &str, folder: &Path, program: &Path) -> Result<(), Failure> {
    let programs = conda(workspace, package, &folder.join("postgresql"))?;
    // `postgres` is linked last, because the existence of its link marks the installation as complete.
    let names =
        ["initdb", "pg_basebackup", "pg_ctl", "pg_dump", "pg_restore", "pg_rewind", "pgbench", "psql", "postgres"];
    names.iter().try_for_each(|name| link(workspace, &programs.join(name), &program.with_file_name(name)))
}

fn link(workspace: &Workspace, original: &Path, link: &Path) -> Result<(), Failure> {
    workspace.run(workspace.command("ln").arg("-sf").arg(original).arg(link)).map(drop)
}
