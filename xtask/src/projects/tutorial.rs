//! Reads the files and commands of the tutorial from its page, so that the test uses exactly what readers copy. A code
//! block that would not be tested is an error.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use super::ProjectsFolder;
use crate::workspace::Failure;

/// The name of the project in the tutorial.
const NAME: &str = "lunch";

/// The beginnings of the commands on the page, in order. The test runs each of them.
const COMMANDS: [&str; 10] = [
    "cargo new ../lunch",
    "cargo add --manifest-path",
    "cd ../lunch",
    "cargo add axum",
    "cargo add serde",
    "cargo add tokio",
    "cargo add wingbeat",
    "cargo run",
    "curl ",
    "cargo test",
];

/// The files and commands of the tutorial.
pub(super) struct Tutorial {
    /// The content of each file by its path in the project. If a file has several code blocks, they are joined.
    files: BTreeMap<String, String>,
    /// The commands that create the project, one on each line.
    setup: String,
    /// The command that makes the server broadcast a message.
    pub(super) announce: String,
}

impl Tutorial {
    pub(super) fn read(root: &Path) -> Result<Self, Failure> {
        Self::parse(&fs::read_to_string(root.join("docs/guide/tutorial.md"))?)
    }

    /// Reads the code blocks with a file name (`rust src/main.rs`) and those with commands (`sh`). Other code blocks
    /// are an error.
    fn parse(page: &str) -> Result<Self, Failure> {
        let (mut files, mut commands) = (BTreeMap::<String, String>::new(), Vec::new());
        let mut lines = page.lines();
        while let Some(line) = lines.next() {
            let Some(info) = line.strip_prefix("```") else { continue };
            let block: Vec<&str> = lines.by_ref().take_while(|line| *line != "```").collect();
            match info.split_once(' ') {
                Some((_, file)) => {
                    let content = files.entry(file.to_owned()).or_default();
                    if !content.is_empty() {
                        content.push('\n');
                    }
                    block.iter().for_each(|line| *content += &format!("{line}\n"));
                }
                None if info == "sh" => commands.extend(block),
                None => return Err(Failure(format!("the tutorial has a block that nothing tests: {block:?}"))),
            }
        }
        let is_known = commands.len() == COMMANDS.len()
            && commands.iter().zip(COMMANDS).all(|(command, known)| command.starts_with(known));
        match commands[..] {
            [ref setup @ .., _, announce, _] if is_known => {
                Ok(Self { files, setup: setup.join("\n"), announce: announce.to_owned() })
            }
            _ => Err(Failure(format!("the tutorial has other commands than those that are tested: {commands:?}"))),
        }
    }

    /// Runs the first commands in a clone of the repository at `url`, and writes the files. Returns the new folder.
    pub(super) fn create_project(&self, projects: &ProjectsFolder<'_>, url: &str) -> Result<PathBuf, Failure> {
        projects.run(&projects.folder, projects.workspace.command("git").args(["clone", "--quiet", url, "clone"]))?;
        projects.run(&projects.folder.join("clone"), projects.workspace.command("sh").args(["-ec", &self.setup]))?;
        let project = projects.folder.join(NAME);
        for (file, content) in &self.files {
            fs::write(project.join(file), content)?;
        }
        // The other projects have compiled the same files from the repository, so this saves a build of Wingbeat.
        let manifest = project.join("Cargo.toml");
        let content = fs::read_to_string(&manifest)?;
        fs::write(manifest, content.replace(r#"path = "../clone/crates/wingbeat""#, &format!("git = {url:?}")))?;
        Ok(project)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_become_files() {
        let commands = COMMANDS.join("\n");
        let page =
            format!("# A\n```rust src/a.rs\none\n```\nText\n```sh\n{commands}\n```\n```rust src/a.rs\ntwo\n```\n");
        let tutorial = Tutorial::parse(&page).unwrap();
        assert_eq!(tutorial.files, BTreeMap::from([("src/a.rs".to_owned(), "one\n\ntwo\n".to_owned())]));
        assert_eq!(tutorial.announce, "curl ");
        for untested in ["```rust\nfn f() {}\n```\n", "```sh\ncargo bench\n```\n"] {
            assert!(Tutorial::parse(&format!("{page}{untested}")).is_err(), "{untested}");
        }
    }
}
