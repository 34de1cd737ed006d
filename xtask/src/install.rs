//! Installs the tools that steps need, and says beforehand which.

use std::env;
use std::fmt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::workspace::{Failure, Workspace};

/// Chromium without its user interface, which is smaller and opens pages faster. The program and its package have this
/// name.
const HEADLESS_SHELL: &str = "chromium-headless-shell";

/// Something that a step needs, besides Rust. The tests start servers themselves; the system need not run them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tool {
    /// A package of the system, and one of its files: the name of a program, or an absolute path.
    System { package: &'static str, file: &'static str },
    /// The browser in the variable `CHROMIUM`, the headless shell, or the whole Chromium.
    AnyBrowser,
    /// The server of PostgreSQL, in any version.
    Postgres,
    /// Python's module for virtual environments, which Debian packages separately.
    Venv,
    /// The npm packages of a folder.
    Npm(&'static str),
    /// The Python packages of a folder, which its `setup.sh` puts into a virtual environment.
    Python(&'static str),
}

/// A program whose package has the same name.
pub(crate) const fn program(name: &'static str) -> Tool {
    Tool::System { package: name, file: name }
}

impl Tool {
    /// The tools that are needed to install this tool.
    fn installers(self) -> &'static [Self] {
        match self {
            Self::Npm(_) => const { &[Self::System { package: "nodejs", file: "node" }, program("npm")] },
            Self::Python(_) => &[Self::Venv],
            _ => &[],
        }
    }

    fn is_installed(self, workspace: &Workspace) -> bool {
        // An installation writes the file `done` last. The packages are up to date while that file is newer than all
        // `sources`.
        let is_current = |folder: &str, done: &str, sources: &[&str]| {
            let changed = |file: &str| workspace.root.join(folder).join(file).metadata().ok()?.modified().ok();
            sources.iter().all(|source| changed(done) > changed(source))
        };
        match self {
            Self::System { file, .. } => find(file).is_some(),
            Self::AnyBrowser => browser_for_pages().is_some(),
            Self::Postgres => has_postgres(),
            Self::Venv => succeeds(Command::new("python3").args(["-c", "import ensurepip, venv"])),
            Self::Npm(folder) => is_current(folder, "node_modules/.package-lock.json", &["package-lock.json"]),
            Self::Python(folder) => {
                is_current(folder, ".venv/done", &["setup.sh", "requirements.txt", "port.py", "sdists.sha256"])
            }
        }
    }

    fn system_package(self) -> Option<&'static str> {
        match self {
            Self::System { package, .. } => Some(package),
            Self::AnyBrowser => Some(HEADLESS_SHELL),
            Self::Postgres => Some("postgresql"),
            Self::Venv => Some("python3-venv"),
            Self::Npm(_) | Self::Python(_) => None,
        }
    }
}

impl fmt::Display for Tool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Npm(folder) => write!(f, "{folder}/node_modules"),
            Self::Python(folder) => write!(f, "{folder}/.venv"),
            _ => f.write_str(self.system_package().unwrap_or_default()),
        }
    }
}

/// Tools that are not installed.
#[derive(Debug)]
pub(crate) struct Missing(Vec<Tool>);

impl Missing {
    /// Collects those of `tools`, and of the tools needed to install them, that are not installed. Each is listed once.
    pub(crate) fn among(workspace: &Workspace, tools: impl IntoIterator<Item = Tool>) -> Self {
        let mut wanted = Vec::new();
        for tool in tools.into_iter().flat_map(|tool| tool.installers().iter().copied().chain([tool])) {
            if !wanted.contains(&tool) {
                wanted.push(tool);
            }
        }
        wanted.retain(|tool| !tool.is_installed(workspace));
        Self(wanted)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Prints what [`Self::install`] will do. If the installation needs a password, `sudo` asks for it now, before
    /// other output.
    pub(crate) fn announce(&self) {
        let (system, local): (Vec<Tool>, _) = self.0.iter().partition(|tool| tool.system_package().is_some());
        let (has_system, has_local) = (!system.is_empty(), !local.is_empty());
        if has_system {
            println!("will install on this system, with apt-get: {}", Self(system));
            println!("    apt-get may start the servers among them as services; the tests do not need those");
        }
        if has_local {
            println!("will install in this checkout, with npm and pip: {}", Self(local));
        }
        if has_system && !is_root() && find("apt-get").is_some() {
            // The result is ignored: if `sudo` fails here, the installation fails too, and its error names the command.
            let _ = Command::new("sudo").arg("true").status();
        }
    }

    /// Installs as many of the tools as it can.
    pub(crate) fn install(&self, workspace: &Workspace) -> Result<(), Failure> {
        let packages: Vec<&str> = self.0.iter().filter_map(|tool| tool.system_package()).collect();
        let mut failures = Vec::from_iter(system_packages(workspace, packages).err());
        for tool in &self.0 {
            let mut command = match *tool {
                Tool::Npm(folder) => {
                    let mut npm = workspace.command("npm");
                    npm.args(["ci", "--no-audit", "--no-fund", "--ignore-scripts"]);
                    npm.current_dir(workspace.root.join(folder));
                    npm
                }
                Tool::Python(folder) => workspace.command(workspace.root.join(folder).join("setup.sh")),
                _ => continue,
            };
            failures.extend(workspace.run(&mut command).err());
        }
        let failures: Vec<String> = failures.into_iter().map(|Failure(text)| text).collect();
        if failures.is_empty() { Ok(()) } else { Err(Failure(failures.join("\n"))) }
    }
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.iter().map(Tool::to_string).collect::<Vec<_>>().join(", "))
    }
}

/// Announces and installs those of the tools that are missing.
pub(crate) fn tools(workspace: &Workspace, tools: &[Tool]) -> Result<(), Failure> {
    let missing = Missing::among(workspace, tools.iter().copied());
    missing.announce();
    missing.install(workspace)
}

fn system_packages(workspace: &Workspace, mut packages: Vec<&str>) -> Result<(), Failure> {
    if packages.is_empty() {
        return Ok(());
    }
    let apt = |arguments: &[&str], packages: &[&str]| {
        // Waits for another installation, such as the automatic upgrades of a machine that has just started.
        let wait = "--option=DPkg::Lock::Timeout=600";
        let mut words = vec!["env", "DEBIAN_FRONTEND=noninteractive", "apt-get", "-q", wait];
        if !is_root() {
            words.splice(..0, ["sudo", "--non-interactive"]);
        }
        workspace.run(workspace.command(words[0]).args(&words[1..]).args(arguments).args(packages))
    };
    let installed = apt(&["update"], &[]).and_then(|_| {
        // Not every system has the headless shell.
        if !succeeds(Command::new("apt-cache").args(["show", HEADLESS_SHELL])) {
            packages.iter_mut().filter(|name| **name == HEADLESS_SHELL).for_each(|name| *name = "chromium");
        }
        let install = |packages: &[&str]| apt(&["install", "-y", "--no-install-recommends"], packages);
        // If one package is not available, apt-get installs none. After a failure, each package is therefore tried
        // alone, and only those that fail stay in the list.
        install(&packages).inspect_err(|_| packages.retain(|package| install(&[package]).is_err()))
    });
    installed.map(drop).map_err(|Failure(output)| {
        Failure(format!("{output}\nplease install these packages, which tests need: {}", packages.join(" ")))
    })
}

/// Installs a package of conda-forge, and returns the folder of its programs.
pub(crate) fn conda(workspace: &Workspace, package: &str, folder: &Path) -> Result<PathBuf, Failure> {
    let create = ["create", "--quiet", "--yes", "--channel", "conda-forge", package, "--prefix"];
    workspace.run(workspace.command("micromamba").args(create).arg(folder))?;
    Ok(folder.join("bin"))
}

/// The WebDriver of Firefox. Debian has no package of it, so it comes from conda-forge unless it is in the `PATH`.
pub(crate) fn geckodriver(workspace: &Workspace) -> Result<PathBuf, Failure> {
    let folder = workspace.target.join("geckodriver");
    let program = find("geckodriver").unwrap_or_else(|| folder.join("bin/geckodriver"));
    if !program.exists() {
        conda(workspace, "geckodriver", &folder)
            .map_err(|error| Failure(format!("{error}\nplease put geckodriver into the PATH: the tests need it")))?;
    }
    Ok(program)
}

/// The variable `CHROMIUM` and the path of the browser, for tests of pages. This may be the headless shell; tests of
/// the network and of tabs need the whole Chromium instead.
pub(crate) fn browser_for_pages() -> Option<(&'static str, PathBuf)> {
    let named = env::var_os("CHROMIUM").map(PathBuf::from);
    Some(("CHROMIUM", named.or_else(|| find(HEADLESS_SHELL)).or_else(|| find("chromium"))?))
}

/// Looks for a program. Debian installs servers in `/usr/sbin`, which is not in the `PATH` of ordinary users.
fn find(file: &str) -> Option<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    let folders = env::split_paths(&path).chain([Path::new("/usr/sbin").to_owned()]);
    folders.map(|folder| folder.join(file)).find(|path| path.exists())
}

/// Debian installs each version of PostgreSQL in a folder of its own, which is not in the `PATH`.
fn has_postgres() -> bool {
    let mut versions = Path::new("/usr/lib/postgresql").read_dir().into_iter().flatten().flatten();
    find("postgres").is_some() || versions.any(|version| version.path().join("bin/postgres").exists())
}

fn is_root() -> bool {
    Command::new("id").arg("-u").output().is_ok_and(|id| id.stdout == b"0\n")
}

fn succeeds(command: &mut Command) -> bool {
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command.status().is_ok_and(|status| status.success())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_missing_tools_are_named_and_each_once() {
        let absent = Tool::System { package: "absent", file: "no-such-program" };
        let tools = [program("sh"), absent, Tool::Npm("no/folder"), absent];
        let Missing(missing) = Missing::among(&Workspace::find().unwrap(), tools);
        let installers = Tool::Npm("").installers();
        let missing = Missing(missing.into_iter().filter(|tool| !installers.contains(tool)).collect());
        assert_eq!(missing.to_string(), "absent, no/folder/node_modules");
    }
}
