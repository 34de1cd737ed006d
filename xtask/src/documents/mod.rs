//! Checks what the Markdown files refer to: files, headings, and commands with their options.
//! [`citations`] checks what comments refer to.

mod commands;
mod markdown;
mod paths;
mod usage;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::rc::Rc;

use cargo_metadata::{Metadata, MetadataCommand};

use crate::citations;
use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};
use markdown::{Document, Reference};
use usage::Usage;

/// Checks every Markdown file; each counts as one test.
pub(crate) fn check(workspace: &Workspace) -> Result<Tally, Failure> {
    let help = |program: &str, commands: &[&str]| {
        let path = workspace.build(program)?;
        workspace.run(workspace.command(path).args(commands).arg("-h"))
    };
    let project = Project::read(workspace, &help)?;
    let faults = [project.faults()?, citations::faults(workspace)?].concat();
    if faults.is_empty() {
        return Ok(Tally::passed(project.documents.len() as u64));
    }
    Err(Failure(faults.join("\n")))
}

/// Prints the help of a program's command.
type Help<'h> = dyn Fn(&str, &[&str]) -> Result<String, Failure> + 'h;

/// Everything that documents can refer to. Paths are relative to the project's folder.
struct Project<'h> {
    files: BTreeSet<String>,
    documents: BTreeMap<String, Document>,
    metadata: Metadata,
    help: &'h Help<'h>,
    /// The help texts that were already read, by program and commands.
    usages: RefCell<BTreeMap<String, Rc<Usage>>>,
}

/// A wrong reference: what was expected and what was found. `None` if the reference is correct.
type Fault = Option<String>;

fn fault(expected: &str, found: &str) -> Fault {
    Some(format!("expected {expected}, found {found}"))
}

impl<'h> Project<'h> {
    fn read(workspace: &Workspace, help: &'h Help<'h>) -> Result<Self, Failure> {
        let metadata = MetadataCommand::new().no_deps().current_dir(&workspace.root).exec()?;
        let (mut files, mut documents) = (BTreeSet::new(), BTreeMap::new());
        // A file that git still lists may have been deleted.
        for path in workspace.files(&["."])?.into_iter().filter(|path| path.exists()) {
            let name = path.strip_prefix(&workspace.root).unwrap_or(&path).display().to_string();
            if name.ends_with(".md") {
                documents.insert(name.clone(), Document::parse(&fs::read_to_string(&path)?));
            }
            files.insert(name);
        }
        Ok(Self { files, documents, metadata, help, usages: RefCell::default() })
    }

    fn faults(&self) -> Result<Vec<String>, Failure> {
        let mut faults = Vec::new();
        for (path, document) in &self.documents {
            for (line, reference) in &document.references {
                let fault = match reference {
                    Reference::Link(target) => self.link(path, target),
                    Reference::Label(label) => fault("a definition of the link's label", &format!("none of [{label}]")),
                    Reference::Code(code) => {
                        self.path(path, code).map_or_else(|| self.shell(code), |fault| Ok(Some(fault)))?
                    }
                    Reference::Shell(text) => self.shell(text)?,
                };
                faults.extend(fault.map(|fault| format!("{path}:{line}: {fault}")));
            }
        }
        Ok(faults)
    }
}

fn list(names: impl IntoIterator<Item: AsRef<str>>) -> String {
    let names: Vec<String> = names.into_iter().map(|name| name.as_ref().to_owned()).collect();
    if names.is_empty() { "none".into() } else { names.join(", ") }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINGBEAT: &str = "\
Usage: wingbeat [OPTIONS]

Commands:
  serve  Serves the chat
  join   Joins a channel

Options:
      --listen <ADDR>  Where to listen
      --inspect[=<TOKEN>]
          Shows every frame, as --json does not
  -h, --help           Print help
";

    const BENCH: &str = "\
Arguments:
  <NAME>  What to measure [possible values: echo,
          idle]

Options:
      --json  One object per line
";

    /// The faults of `text` as `docs/page.md`. The README of this project has the heading `Build & test`.
    fn faults(text: &str) -> Vec<String> {
        let help = |program: &str, _: &[&str]| match program {
            "wingbeat" => Ok(WINGBEAT.to_owned()),
            "bench" => Ok(BENCH.to_owned()),
            _ => Err(Failure(format!("{program} has no help here"))),
        };
        let documents = [("README.md", "# Build & test\n# Build & test"), ("docs/page.md", text)];
        let files = ["README.md", "docs/page.md", "docs/picture.png", "fuzz/fuzz_targets/frames.rs"];
        let root = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
        let project = Project {
            files: files.into_iter().map(str::to_owned).collect(),
            documents: documents.into_iter().map(|(path, text)| (path.to_owned(), Document::parse(text))).collect(),
            metadata: MetadataCommand::new().no_deps().current_dir(root).exec().unwrap(),
            help: &help,
            usages: RefCell::default(),
        };
        project.faults().unwrap()
    }

    #[test]
    fn what_exists_is_no_fault() {
        let text = "\
[file](../README.md), [folder](../docs), [web](https://example.org/none), [here](#a-heading-of-code)
![picture](picture.png) [heading](../README.md#build--test) [the second](../README.md#build--test-1)
[label][known], [Unreleased], `docs/page.md`, `../README.md`, `src/main.rs`, `docs/NAME.md`

# A heading of `code`

    $ TOKEN=$(wingbeat join URL 'a | b') && echo x | wingbeat --listen 127.0.0.1:1 serve   # not --this
    cargo xtask test [STEP ..]; cargo xtask fuzz --seconds 5 frames; cargo xtask bench idle --json
    cargo run -p wingbeat --example echo; cargo run -p wingbeat-cli -- --inspect; cargo run -p NAME

```rust
wingbeat fly
```

[known]: ../README.md
";
        assert_eq!(faults(text), [""; 0]);
    }

    #[test]
    fn faults_say_where_what_was_expected_and_what_was_found() {
        for (text, expected, found) in [
            ("[a](none.md)", "a link to a file of the repository", "none.md"),
            ("[a](../../shared/style.md)", "a link to a file of the repository", "../../shared/style.md"),
            ("[a](/etc/hosts)", "a link to a file of the repository", "/etc/hosts"),
            ("[a](../README.md#test)", "a heading of README.md (build--test, build--test-1)", "#test"),
            ("[a](#none)", "a heading of docs/page.md (page)", "#none"),
            ("[a][b]", "a definition of the link's label", "none of [b]"),
            ("`docs/none.rs`", "a file of the repository", "docs/none.rs"),
            ("`../../notes`", "a file of the repository", "../../notes"),
            ("`wingbeat fly`", "a command of `wingbeat` (join, serve)", "fly"),
            ("`./wingbeat --fly`", "an option of `wingbeat` (--help, --inspect, --listen, -h)", "--fly"),
            ("`cargo xtask spec none`", "an argument of `cargo xtask spec` (channels, clients, websocket)", "none"),
            ("`cargo xtask fuzz none`", "an argument of `cargo xtask fuzz` (frames)", "none"),
            ("`cargo xtask bench none`", "an argument of `bench` (echo, idle)", "none"),
            ("`cargo test -p none`", "a package of the workspace", "none"),
            ("`cargo run --bin none`", "--bin of wingbeat-chat (wingbeat-chat)", "none"),
            ("`cargo run --example echo`", "--example of wingbeat-chat (none)", "echo"),
            ("`cargo install --path none`", "a path in the repository", "none"),
            ("`cargo run -p wingbeat-cli -- fly`", "a command of `wingbeat` (join, serve)", "fly"),
        ] {
            let fault = format!("docs/page.md:3: expected {expected}, found {found}");
            assert_eq!(faults(&format!("# Page\n\n{text}")), [fault], "{text}");
        }
    }

    #[test]
    fn each_line_of_a_block_has_its_number() {
        let text = "```sh\nwingbeat serve\nwingbeat fly\n```\n\n    wingbeat\n    cargo xtask test none\n";
        let lines: Vec<String> =
            faults(text).iter().map(|fault| fault.split(": ").next().unwrap().to_owned()).collect();
        assert_eq!(lines, ["docs/page.md:3", "docs/page.md:7"]);
    }
}
