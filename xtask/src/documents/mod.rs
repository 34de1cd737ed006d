//! Checks what the Markdown files refer to: files, headings, Rust paths, and commands with their options.
//! [`pages`] has the rules for a whole file.

mod api;
mod commands;
mod markdown;
mod pages;
mod paths;
mod rust_paths;
mod usage;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::rc::Rc;

use cargo_metadata::{Metadata, MetadataCommand};

use crate::api_docs;
use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};
use api::Api;
pub(crate) use markdown::anchors;
use markdown::{Document, Reference};
pub(crate) use paths::resolve;
use usage::Usage;

/// The folder of the book's pages.
pub(crate) const GUIDE: &str = "docs/guide/";

/// Checks every Markdown file; each counts as one test.
pub(crate) fn check(workspace: &Workspace) -> Result<Tally, Failure> {
    let help = |program: &str, commands: &[&str]| {
        let path = workspace.build(program)?;
        workspace.run(workspace.command(path).args(commands).arg("-h"))
    };
    let project = Project::read(workspace, &help)?;
    let faults = project.faults()?;
    if faults.is_empty() {
        return Ok(Tally::passed(project.documents.len() as u64));
    }
    Err(Failure(faults.join("\n")))
}

/// The pages that a crate includes in its documentation, relative to its `lib.rs`.
pub(crate) fn included_pages(source: &str) -> impl Iterator<Item = &str> {
    source.lines().filter_map(|line| line.trim().strip_prefix("#[doc = include_str!(\"")?.strip_suffix("\")]"))
}

/// Prints the help of a program's command.
type Help<'h> = dyn Fn(&str, &[&str]) -> Result<String, Failure> + 'h;

/// Everything that documents can refer to. Paths are relative to the project's folder.
struct Project<'h> {
    files: BTreeSet<String>,
    documents: BTreeMap<String, Document>,
    /// The documents whose Rust blocks are doctests.
    doctested: BTreeSet<String>,
    /// `None` with `--quick`, which has no time to build the API docs.
    api: Option<Api>,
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
        let (mut files, mut documents, mut doctested) = (BTreeSet::new(), BTreeMap::new(), BTreeSet::new());
        // A file that git still lists may have been deleted.
        for path in workspace.files(&["."])?.into_iter().filter(|path| path.exists()) {
            let name = path.strip_prefix(&workspace.root).unwrap_or(&path).display().to_string();
            if name.ends_with(".md") {
                documents.insert(name.clone(), Document::parse(&fs::read_to_string(&path)?));
            } else if name.ends_with("/src/lib.rs") {
                doctested.extend(included_pages(&fs::read_to_string(&path)?).filter_map(|page| resolve(&name, page)));
            }
            files.insert(name);
        }
        let api = if workspace.is_incremental { None } else { Some(Api::of(&api_docs::read(workspace)?)) };
        Ok(Self { files, documents, doctested, api, metadata, help, usages: RefCell::default() })
    }

    fn faults(&self) -> Result<Vec<String>, Failure> {
        let mut faults = Vec::new();
        for (path, document) in &self.documents {
            let mut results = self.page(path, document);
            for (line, reference) in &document.references {
                let fault = match reference {
                    Reference::Link(target) => self.link(path, target),
                    Reference::Label(label) => fault("a definition of the link's label", &format!("none of [{label}]")),
                    Reference::Code(code) => {
                        let fault = self.path(path, code).or_else(|| self.rust_paths(path, document, code));
                        fault.map_or_else(|| self.shell(code), |fault| Ok(Some(fault)))?
                    }
                    Reference::Shell(text) => self.shell(text)?,
                };
                results.push((*line, fault));
            }
            faults.extend(results.into_iter().filter_map(|(line, fault)| Some(format!("{path}:{line}: {}", fault?))));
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

    fn help(program: &str, _: &[&str]) -> Result<String, Failure> {
        match program {
            "wingbeat" => Ok(WINGBEAT.to_owned()),
            "bench" => Ok(BENCH.to_owned()),
            _ => Err(Failure(format!("{program} has no help here"))),
        }
    }

    /// A project with these documents, each given as its path and its text.
    pub(super) fn project(documents: &[(&str, &str)]) -> Project<'static> {
        let files = documents.iter().map(|(path, _)| *path).chain(["docs/picture.png", "fuzz/fuzz_targets/frames.rs"]);
        let root = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
        Project {
            files: files.map(str::to_owned).collect(),
            documents: documents.iter().map(|&(path, text)| (path.to_owned(), Document::parse(text))).collect(),
            doctested: BTreeSet::from(["docs/page.md".to_owned()]),
            api: None,
            metadata: MetadataCommand::new().no_deps().current_dir(root).exec().unwrap(),
            help: &help,
            usages: RefCell::default(),
        }
    }

    /// The faults of `text` as `docs/page.md`. The README of this project has the heading `Build & test`.
    fn faults(text: &str) -> Vec<String> {
        project(&[("README.md", "# Build & test\n# Build & test"), ("docs/page.md", text)]).faults().unwrap()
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
            ("`cargo run -p wingbeat-chat --bin none`", "--bin of wingbeat-chat (wingbeat-chat)", "none"),
            ("`cargo run -p wingbeat-chat --example echo`", "--example of wingbeat-chat (none)", "echo"),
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

    #[test]
    fn included_pages_are_found() {
        let source = "mod guide {\n    #[doc = include_str!(\"../README.md\")]\n    struct Readme;\n}";
        assert_eq!(included_pages(source).collect::<Vec<_>>(), ["../README.md"]);
    }
}
