//! Tests new projects outside the checkout, as a new user creates them: the one of `wingbeat new`, with Wingbeat from a
//! git repository (with `--all` also from packages), the one with TypeScript, and the one of the tutorial. Each is
//! built and tested, and its page is opened in a browser.

mod tutorial;
mod typescript;

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::conformance::node_test;
use crate::install;
use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};
use tutorial::Tutorial;

/// The version of all crates in the workspace.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The most crates that a plain project and its tests may need. Each makes a new user's first build longer.
const MAX_DEPENDENCIES: usize = 110;

/// Builds and tests all projects.
pub(crate) fn check(workspace: &Workspace) -> Result<Tally, Failure> {
    let binary = workspace.build("wingbeat")?;
    let projects = ProjectsFolder::new(workspace, &binary)?;
    let url = projects.make_repository()?;

    projects.run(&projects.folder, workspace.command(&binary).args(["new", "demo", "--git", &url]))?;
    let demo = projects.folder.join("demo");
    projects.check_dependencies(&demo)?;
    projects.share_build_settings(&demo)?;
    let mut tally = projects.test(&demo)?;
    for file in ["new.test.js", "new-sending.test.js"] {
        tally += projects.test_in_browser(file, &[("NEW_PROJECT", demo.as_os_str())])?;
    }

    tally += typescript::check(&projects, &binary, &url)?;

    let tutorial = Tutorial::read(&workspace.root)?;
    let project = tutorial.create_project(&projects, &url)?;
    projects.check_dependencies(&project)?;
    projects.share_build_settings(&project)?;
    tally += projects.test(&project)?;
    let announce = OsStr::new(&tutorial.announce);
    let variables = [("TUTORIAL_PROJECT", project.as_os_str()), ("TUTORIAL_ANNOUNCE", announce)];
    tally += projects.test_in_browser("tutorial.test.js", &variables)?;

    if !workspace.is_thorough {
        return Ok(tally);
    }
    projects.depend_on_packages(&demo, &url)?;
    tally += projects.test(&demo)?;
    tally +=
        projects.test_in_browser("new.test.js", &[("NEW_PROJECT", demo.as_os_str()), ("ONLY", OsStr::new("talk"))])?;
    Ok(tally)
}

/// Follows the tutorial of the standalone server, with the debug build.
pub(crate) fn server_tutorial(workspace: &Workspace) -> Result<Tally, Failure> {
    let mut node = node_test(workspace, "manual/projects");
    node.args(["readme.test.js", "server-tutorial.test.js", "backend-packages.test.js"]);
    node.env("WINGBEAT_BINARY", workspace.build("wingbeat")?);
    Ok(Tally::of(&workspace.run(node.envs(install::browser_for_pages()))?))
}

/// Follows the page of the manual that builds a team chat with Django.
pub(crate) fn team_chat(workspace: &Workspace) -> Result<Tally, Failure> {
    let mut node = node_test(workspace, "manual/projects/team-chat");
    node.env("WINGBEAT_BINARY", workspace.build("wingbeat")?).env("WINGBEAT_TARGET", &workspace.target);
    Ok(Tally::of(&workspace.run(node.envs(install::browser_for_pages()))?))
}

/// A temporary folder outside the checkout. It is deleted at the end.
struct ProjectsFolder<'w> {
    workspace: &'w Workspace,
    folder: PathBuf,
    /// The sources of the dependencies. Their path is the same in each run, so that cargo reuses what it has compiled.
    sources: PathBuf,
    /// The program `wingbeat`, with which the tests of a page sign tokens.
    binary: &'w Path,
}

impl<'w> ProjectsFolder<'w> {
    fn new(workspace: &'w Workspace, binary: &'w Path) -> Result<Self, Failure> {
        let folder = std::env::temp_dir().join(format!("wingbeat-projects-{}", std::process::id()));
        let sources = workspace.target.join("projects");
        fs::create_dir_all(&folder)?;
        fs::create_dir_all(&sources)?;
        Ok(Self { workspace, folder, sources, binary })
    }

    fn run(&self, folder: &Path, command: &mut Command) -> Result<String, Failure> {
        self.workspace.run(command.current_dir(folder))
    }

    /// Configures the project to share the workspace's target folder, versions and profile, so that compiled
    /// dependencies are reused. For the same reason it uses resolver 1, which gives the program the features that its
    /// tests need.
    fn share_build_settings(&self, project: &Path) -> Result<(), Failure> {
        fs::copy(self.workspace.root.join("Cargo.lock"), project.join("Cargo.lock"))?;
        let workspace = fs::read_to_string(self.workspace.root.join("Cargo.toml"))?;
        let profile = workspace.find("[profile.dev]").map_or("", |start| &workspace[start..]);
        configure(project, &format!("[build]\ntarget-dir = {:?}\n\n{profile}", self.workspace.target))?;
        let manifest = project.join("Cargo.toml");
        let content = fs::read_to_string(&manifest)?.replace("\nedition = ", "\nresolver = \"1\"\nedition = ");
        Ok(fs::write(manifest, content)?)
    }

    /// Fails if the project or its tests need more than [`MAX_DEPENDENCIES`] crates, or compile C.
    fn check_dependencies(&self, project: &Path) -> Result<(), Failure> {
        fs::copy(self.workspace.root.join("Cargo.lock"), project.join("Cargo.lock"))?;
        let mut tree = self.workspace.cargo(["tree", "--prefix", "none", "--edges", "normal,build,dev"]);
        let tree = self.workspace.output(tree.current_dir(project))?;
        let tree = String::from_utf8_lossy(&tree);
        // The first line is the project itself.
        let names: BTreeSet<&str> = tree.lines().skip(1).filter_map(|line| line.split_whitespace().next()).collect();
        if names.contains("cc") {
            return Err(Failure(format!("expected no dependency that compiles C, found `cc` among {names:?}")));
        }
        match names.len() {
            1..=MAX_DEPENDENCIES => Ok(()),
            found => Err(Failure(format!("expected up to {MAX_DEPENDENCIES} dependencies, found {found}: {names:?}"))),
        }
    }

    /// Checks formatting and lints, and runs the tests.
    fn test(&self, project: &Path) -> Result<Tally, Failure> {
        self.run(project, &mut self.workspace.cargo(["fmt", "--check"]))?;
        let output = self.workspace.run_linted(self.workspace.cargo(["test"]).current_dir(project))?;
        match Tally::of(&output) {
            Tally { passed: 0, .. } => Err(Failure(format!("{} has no tests: {output}", project.display()))),
            // Cargo's own warnings count too, such as those about the manifest.
            _ if output.contains("warning: ") => Err(Failure(output)),
            tally => Ok(tally),
        }
    }

    /// Runs a test of `conformance/manual/projects`. The test starts the project with `cargo run`.
    fn test_in_browser(&self, file: &str, variables: &[(&str, &OsStr)]) -> Result<Tally, Failure> {
        let mut node = self.workspace.command("node");
        node.env("TOKEN_SIGNER", self.binary);
        node.args(["--test", file]).envs(variables.iter().copied()).envs(install::browser_for_pages());
        let output = self.run(&self.workspace.root.join("conformance/manual/projects"), &mut node)?;
        Ok(Tally::of(&output))
    }

    /// Creates a git repository with the current files of the workspace, and returns its URL. Equal files give an equal
    /// commit.
    fn make_repository(&self) -> Result<String, Failure> {
        let repository = self.sources.join("wingbeat.git");
        if repository.exists() {
            fs::remove_dir_all(&repository)?;
        }
        let git = |arguments: &[&str]| {
            let mut git = self.workspace.command("git");
            git.env("GIT_DIR", &repository).env("GIT_WORK_TREE", &self.workspace.root);
            for role in ["AUTHOR", "COMMITTER"] {
                git.env(format!("GIT_{role}_NAME"), "test").env(format!("GIT_{role}_EMAIL"), "test@localhost");
                git.env(format!("GIT_{role}_DATE"), "2000-01-01T00:00:00Z");
            }
            self.workspace.run(git.args(arguments))
        };
        git(&["init", "--quiet"])?;
        git(&["add", "--all"])?;
        git(&["commit", "--quiet", "--no-gpg-sign", "--message", "The workspace as it is"])?;
        Ok(format!("file://{}", repository.display()))
    }

    /// Changes a project that depends on the repository at `url` to depend on the published crates. Cargo takes these
    /// from the packages that would be published.
    fn depend_on_packages(&self, project: &Path, url: &str) -> Result<(), Failure> {
        // The crates that the project needs are those that cargo took from the repository.
        let lock = fs::read_to_string(project.join("Cargo.lock"))?;
        let needed = lock.split("[[package]]").filter(|package| package.contains(url));
        let names = needed.filter_map(|package| package.split('"').nth(1));
        // Packages all crates with one command, because they depend on each other and are not published.
        let published = self.workspace.published_packages()?.into_iter();
        let mut package = self.workspace.cargo(["package", "--locked", "--allow-dirty", "--no-verify"]);
        package.args(published.flat_map(|package| ["--package".to_owned(), package.name.to_string()]));
        self.workspace.run(&mut package)?;

        let mut patches = String::from("[patch.crates-io]\n");
        for name in names {
            patches += &format!("{name} = {{ path = {:?} }}\n", self.unpack(name)?);
        }
        configure(project, &patches)?;
        let manifest = project.join("Cargo.toml");
        let published = format!("version = \"{VERSION}\"");
        let content = fs::read_to_string(&manifest)?.replace(&format!("git = \"{url}\""), &published);
        Ok(fs::write(manifest, content)?)
    }

    /// Unpacks the package of a crate, and returns its folder.
    fn unpack(&self, name: &str) -> Result<PathBuf, Failure> {
        let (packages, folder) = (self.sources.join("packages"), format!("{name}-{VERSION}"));
        if packages.join(&folder).exists() {
            fs::remove_dir_all(packages.join(&folder))?;
        }
        fs::create_dir_all(&packages)?;
        // `--touch` gives the files the current time. In a package, all files have the same fixed time, so cargo would
        // not notice changes.
        let unpack = ["--extract", "--gzip", "--touch", "--file"];
        let archive = self.workspace.target.join(format!("package/{folder}.crate"));
        self.run(&packages, self.workspace.command("tar").args(unpack).arg(archive))?;
        Ok(packages.join(folder))
    }
}

impl Drop for ProjectsFolder<'_> {
    fn drop(&mut self) {
        // An error is ignored, because the system cleans its folder for temporary files anyway.
        let _ = fs::remove_dir_all(&self.folder);
    }
}

/// Appends `settings` to the project's configuration of cargo.
fn configure(project: &Path, settings: &str) -> Result<(), Failure> {
    let file = project.join(".cargo/config.toml");
    fs::create_dir_all(project.join(".cargo"))?;
    let present = if file.exists() { fs::read_to_string(&file)? } else { String::new() };
    Ok(fs::write(&file, format!("{present}\n{settings}"))?)
}
