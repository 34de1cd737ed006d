//! Installs what the tests need: browsers, proxies, Erlang, Python's venv, npm packages and test suites.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};

/// Chromium without its user interface, which opens pages faster. The program and its package have this name.
const HEADLESS_SHELL: &str = "chromium-headless-shell";

/// Installs everything that is missing.
pub(crate) fn all(workspace: &Workspace) -> Result<Tally, Failure> {
    system_packages(workspace)?;
    for folder in workspace.npm_folders()? {
        npm_packages(workspace, &folder)?;
    }
    proxies(workspace)?;
    brokers(workspace)?;
    programs(workspace, &[("escript", "erlang-base")])?;
    // Not every system has this package. The tests then use the whole Chromium.
    let _ = programs(workspace, &[(HEADLESS_SHELL, HEADLESS_SHELL)]);
    autobahn(workspace)?;
    for folder in ["conformance/api", "conformance/peers", "conformance/phoenix", "xtask/lints"] {
        python_packages(workspace, &workspace.root.join(folder))?;
    }
    Ok(Tally::PASSED)
}

fn system_packages(workspace: &Workspace) -> Result<(), Failure> {
    let missing: Vec<&str> = [
        ("chromium", succeeds("chromium", &["--version"])),
        ("python3-venv", succeeds("python3", &["-c", "import ensurepip, venv"])),
        ("nodejs", succeeds("node", &["--version"])),
        ("npm", succeeds("npm", &["--version"])),
        ("valgrind", succeeds("valgrind", &["--version"])),
    ]
    .into_iter()
    .filter_map(|(package, there)| (!there).then_some(package))
    .collect();
    apt_packages(workspace, &missing)
}

/// Installs the proxies for the tests: nginx with its stream module and haproxy for servers, tinyproxy and microsocks
/// for clients, and curl, which asks whether a server is ready. The tests start them, not the system.
pub(crate) fn proxies(workspace: &Workspace) -> Result<(), Failure> {
    let missing: Vec<&str> = [
        ("curl", succeeds("curl", &["--version"])),
        ("nginx-light", succeeds("nginx", &["-v"])),
        ("libnginx-mod-stream", Path::new("/usr/lib/nginx/modules/ngx_stream_module.so").exists()),
        ("haproxy", succeeds("haproxy", &["-v"])),
        ("tinyproxy", succeeds("tinyproxy", &["-v"])),
        // It has no option that succeeds without starting it.
        ("microsocks", is_there("microsocks")),
    ]
    .into_iter()
    .filter_map(|(package, there)| (!there).then_some(package))
    .collect();
    apt_packages(workspace, &missing)
}

/// Installs the message brokers that connect nodes. The tests start them, not the system.
pub(crate) fn brokers(workspace: &Workspace) -> Result<(), Failure> {
    programs(workspace, &[("nats-server", "nats-server"), ("redis-server", "redis-server")])
}

/// Installs the package of each program that is missing.
pub(crate) fn programs(workspace: &Workspace, wanted: &[(&str, &str)]) -> Result<(), Failure> {
    let missing = wanted.iter().filter(|(program, _)| !is_there(program));
    apt_packages(workspace, &missing.map(|(_, package)| *package).collect::<Vec<_>>())
}

/// Installs valgrind, which counts instructions.
pub(crate) fn valgrind(workspace: &Workspace) -> Result<(), Failure> {
    if succeeds("valgrind", &["--version"]) { Ok(()) } else { apt_packages(workspace, &["valgrind"]) }
}

fn apt_packages(workspace: &Workspace, missing: &[&str]) -> Result<(), Failure> {
    if missing.is_empty() {
        return Ok(());
    }
    let help = |_| Failure(format!("please install {}: the tests need it", missing.join(", ")));
    let apt = || {
        let mut command = workspace.command("apt-get");
        command.env("DEBIAN_FRONTEND", "noninteractive");
        command
    };
    workspace.run(apt().args(["update", "-q"])).map_err(help)?;
    workspace.run(apt().args(["install", "-q", "-y", "--no-install-recommends"]).args(missing))?;
    Ok(())
}

/// The variable that makes tests of pages use the headless shell, unless it is missing or the user names a browser.
/// Tests of the network and of tabs keep the whole Chromium.
pub(crate) fn browser_for_pages() -> Option<(&'static str, PathBuf)> {
    let shell = find(HEADLESS_SHELL).filter(|_| std::env::var_os("CHROMIUM").is_none())?;
    Some(("CHROMIUM", shell))
}

fn is_there(program: &str) -> bool {
    find(program).is_some()
}

/// Looks for the program in PATH.
fn find(program: &str) -> Option<PathBuf> {
    std::env::split_paths(&std::env::var_os("PATH")?).map(|folder| folder.join(program)).find(|path| path.exists())
}

/// Whether the program exists and succeeds with these arguments.
fn succeeds(program: &str, arguments: &[&str]) -> bool {
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command.status().is_ok_and(|status| status.success())
}

/// Installs the npm packages of `folder`. npm writes a copy of the lock file into `node_modules`; while this copy is
/// newer, the packages are up to date.
pub(crate) fn npm_packages(workspace: &Workspace, folder: &Path) -> Result<(), Failure> {
    let changed = |path: &str| folder.join(path).metadata().and_then(|file| file.modified()).ok();
    if changed("node_modules/.package-lock.json") > changed("package-lock.json") {
        return Ok(());
    }
    let npm = ["ci", "--no-audit", "--no-fund", "--ignore-scripts"];
    workspace.run(workspace.command("npm").args(npm).current_dir(folder)).map(drop)
}

/// Installs the Autobahn test suite, in its own Python environment next to its scripts.
pub(crate) fn autobahn(workspace: &Workspace) -> Result<(), Failure> {
    let folder = workspace.root.join("conformance/autobahn");
    let changed = |path: &str| folder.join(path).metadata().and_then(|file| file.modified()).ok();
    // `setup.sh` writes this file last.
    let built = changed(".venv/site/autobahntestsuite/__main__.py");
    if ["setup.sh", "port.py", "sdists.sha256"].into_iter().all(|source| built > changed(source)) {
        return Ok(());
    }
    workspace.run(&mut workspace.command(folder.join("setup.sh"))).map(drop)
}

/// Installs the packages in the folder's `requirements.txt`, in its own Python environment.
pub(crate) fn python_packages(workspace: &Workspace, folder: &Path) -> Result<(), Failure> {
    let changed = |path: &str| folder.join(path).metadata().and_then(|file| file.modified()).ok();
    // `setup.sh` writes this file last.
    let built = changed(".venv/done");
    if ["setup.sh", "requirements.txt"].into_iter().all(|source| built > changed(source)) {
        return Ok(());
    }
    workspace.run(&mut workspace.command(folder.join("setup.sh"))).map(drop)
}
