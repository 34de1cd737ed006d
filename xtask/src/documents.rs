//! Checks what the Markdown files refer to: files, headings, and commands with their options. [`citations`] checks what
//! comments refer to.
//!
//! Names of commands and options come from the programs' own `--help`, those of packages and examples from cargo.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::rc::Rc;

use cargo_metadata::{Metadata, MetadataCommand, Package, TargetKind};
use clap::CommandFactory as _;
use pulldown_cmark::{BrokenLink, CodeBlockKind, Event, LinkType, Options, Parser, Tag, TagEnd};

use crate::specs::SPECS;
use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};
use crate::{citations, suite};

/// Code blocks in these languages are read as commands. An indented block has none.
const SHELLS: &[&str] = &["", "sh", "bash", "console"];

const XTASK: &str = "cargo xtask";

/// Checks every Markdown file; each counts as one test.
pub(crate) fn check(workspace: &Workspace) -> Result<Tally, Failure> {
    let help = |program: &str, commands: &[&str]| {
        let path = workspace.build(program)?;
        workspace.run(workspace.command(path).args(commands).arg("-h"))
    };
    let project = Project::read(workspace, &help)?;
    let faults = [project.faults()?, citations::faults(workspace)?].concat();
    if faults.is_empty() {
        return Ok(Tally { passed: project.documents.len() as u64, failed: 0 });
    }
    Err(Failure(faults.join("\n")))
}

/// A Markdown file: the anchors that others can link to, and its own references.
#[derive(Default)]
struct Document {
    /// The anchors that GitHub gives its headings.
    anchors: BTreeSet<String>,
    /// Each reference with its line.
    references: Vec<(usize, Reference)>,
}

enum Reference {
    /// The target of a link or an image.
    Link(String),
    /// `[text][label]` without a definition of the label.
    Label(String),
    /// Code in a sentence. It may be a file name or a command.
    Code(String),
    /// A line of a code block.
    Shell(String),
}

impl Document {
    fn parse(text: &str) -> Self {
        let line_of = |offset: usize| 1 + text[..offset].matches('\n').count();
        let mut labels = Vec::new();
        let mut undefined = |link: BrokenLink<'_>| {
            if link.link_type == LinkType::Reference {
                labels.push((line_of(link.span.start), Reference::Label(link.reference.to_string())));
            }
            None
        };
        let mut document = Self::default();
        let (mut heading, mut is_in_block, mut is_shell) = (String::new(), false, false);
        let parser = Parser::new_with_broken_link_callback(text, Options::ENABLE_TABLES, Some(&mut undefined));
        for (event, range) in parser.into_offset_iter() {
            let line = line_of(range.start);
            match event {
                Event::Start(Tag::Heading { .. }) => heading.clear(),
                Event::End(TagEnd::Heading(_)) => document.add_anchor(&heading),
                Event::Start(Tag::CodeBlock(kind)) => {
                    is_in_block = true;
                    is_shell = match kind {
                        CodeBlockKind::Indented => true,
                        CodeBlockKind::Fenced(language) => SHELLS.contains(&&*language),
                    };
                }
                Event::End(TagEnd::CodeBlock) => is_in_block = false,
                Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
                    document.references.push((line, Reference::Link(dest_url.to_string())));
                }
                Event::Text(text) if is_in_block => {
                    let lines = text.lines().enumerate().filter(|_| is_shell);
                    document.references.extend(lines.map(|(i, text)| (line + i, Reference::Shell(text.to_owned()))));
                }
                Event::Text(text) => heading.push_str(&text),
                Event::Code(code) => {
                    heading.push_str(&code);
                    document.references.push((line, Reference::Code(code.to_string())));
                }
                _ => {}
            }
        }
        document.references.extend(labels);
        document
    }

    /// GitHub keeps letters, digits, `-` and `_`, makes spaces `-`, and numbers repetitions.
    fn add_anchor(&mut self, heading: &str) {
        let heading = heading.to_lowercase().replace(' ', "-");
        let anchor: String = heading.chars().filter(|char| char.is_alphanumeric() || "-_".contains(*char)).collect();
        let numbered = (1..).map(|number| format!("{anchor}-{number}"));
        let free = std::iter::once(anchor.clone()).chain(numbered).find(|anchor| !self.anchors.contains(anchor));
        self.anchors.extend(free);
    }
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

    fn link(&self, document: &str, target: &str) -> Fault {
        if target.contains("://") || target.starts_with("mailto:") {
            return None;
        }
        let (path, anchor) = target.split_once('#').unwrap_or((target, ""));
        let path = if path.is_empty() { Some(document.to_owned()) } else { resolve(document, path) };
        let Some(path) = path.filter(|path| self.exists(path)) else {
            return fault("a link to a file of the repository", target);
        };
        let is_missing = |document: &Document| !anchor.is_empty() && !document.anchors.contains(anchor);
        let document = self.documents.get(&path).filter(|document| is_missing(document))?;
        fault(&format!("a heading of {path} ({})", list(&document.anchors)), &format!("#{anchor}"))
    }

    /// Whether the project has this file or folder.
    fn exists(&self, path: &str) -> bool {
        let folder = format!("{path}/");
        let first = self.files.range(folder.clone()..).next();
        path.is_empty() || self.files.contains(path) || first.is_some_and(|file| file.starts_with(&folder))
    }

    /// Checks code that looks like a path: a Markdown file, a path that starts with `../`, or one in a folder of the
    /// project. It must exist relative to the document or to the project.
    fn path(&self, document: &str, code: &str) -> Fault {
        let is_pattern = code.contains([' ', '*', '{', '<', '$', ':']) || code.contains("NAME");
        let is_inside = code.split_once('/').is_some_and(|(folder, _)| !folder.is_empty() && self.exists(folder));
        if is_pattern || !(is_inside || code.starts_with("../") || code.ends_with(".md")) {
            return None;
        }
        let paths = [resolve(document, code), resolve("", code)];
        let is_found = paths.iter().flatten().any(|path| self.exists(path));
        if is_found { None } else { fault("a file of the repository", code) }
    }

    /// The first fault in a line of commands.
    fn shell(&self, line: &str) -> Result<Fault, Failure> {
        for command in commands(line) {
            let words: Vec<&str> = command.iter().map(String::as_str).collect();
            let fault = match &words[..] {
                ["cargo", words @ ..] => self.cargo(words)?,
                [program, words @ ..] if program.rsplit('/').next() == Some("wingbeat") => {
                    self.arguments("wingbeat", words)?
                }
                _ => None,
            };
            if fault.is_some() {
                return Ok(fault);
            }
        }
        Ok(None)
    }

    /// Checks a command of cargo: its packages and targets, and the arguments that it passes to a program.
    fn cargo(&self, words: &[&str]) -> Result<Fault, Failure> {
        let passed = words.iter().position(|word| *word == "--");
        let (words, passed) = passed.map_or((words, &[][..]), |at| (&words[..at], &words[at + 1..]));
        let value = |names: [&str; 2]| {
            let at = words.iter().position(|word| names.contains(word))?;
            words.get(at + 1).copied().filter(|value| !is_placeholder(value))
        };
        match words {
            ["xtask", "bench", "codec" | "guard" | "nodes" | "rooms", ..] => return Ok(None),
            // The arguments belong to the program `bench`.
            ["xtask", "bench", words @ ..] if !words.is_empty() => return self.arguments("bench", words),
            ["xtask", words @ ..] => return self.arguments(XTASK, words),
            ["run" | "test" | "bench" | "build" | "install", ..] => {}
            _ => return Ok(None),
        }
        if let Some(path) = value(["--path", "--manifest-path"]) {
            return Ok(if self.exists(path) { None } else { fault("a path in the repository", path) });
        }
        let packages: Vec<&Package> = match value(["-p", "--package"]) {
            Some(name) => self.metadata.packages.iter().filter(|package| *package.name == name).collect(),
            None if words.contains(&"--workspace") => self.metadata.packages.iter().collect(),
            None => self.metadata.workspace_default_packages(),
        };
        if packages.is_empty() {
            return Ok(fault("a package of the workspace", value(["-p", "--package"]).unwrap_or_default()));
        }
        for (option, kind) in
            [("--bin", TargetKind::Bin), ("--example", TargetKind::Example), ("--test", TargetKind::Test)]
        {
            let Some(name) = value([option; 2]) else { continue };
            let targets = packages.iter().flat_map(|package| &package.targets);
            let targets = targets.filter(|target| target.is_kind(kind.clone())).map(|target| &target.name);
            let names: Vec<&String> = targets.collect();
            if !names.iter().any(|known| *known == name) {
                let packages: Vec<&str> = packages.iter().map(|package| package.name.as_str()).collect();
                return Ok(fault(&format!("{option} of {} ({})", packages.join(", "), list(names)), name));
            }
        }
        let mut programs = packages.iter().flat_map(|package| &package.targets).filter(|target| target.is_bin());
        match value(["--bin"; 2]).or_else(|| programs.next().map(|target| &*target.name)) {
            Some(program) if words[0] == "run" && !words.contains(&"--example") => self.arguments(program, passed),
            _ => Ok(None),
        }
    }

    /// Checks arguments against the help of the program.
    fn arguments(&self, program: &str, words: &[&str]) -> Result<Fault, Failure> {
        let mut commands = Vec::new();
        let mut words = words.iter().map(|word| word.trim_matches(['[', ']', '(', ')', ',']));
        while let Some(word) = words.next() {
            let usage = self.usage(program, &commands)?;
            let expected = |what: &str, names: String| {
                fault(&format!("{what} of `{}` ({names})", full_name(program, &commands)), word)
            };
            if word.len() > 1 && word.starts_with('-') {
                match usage.options.get(word.split(['=', '[']).next().unwrap_or(word)) {
                    None => return Ok(expected("an option", list(usage.options.keys()))),
                    Some(true) if !word.contains('=') => {
                        words.next();
                    }
                    Some(_) => {}
                }
            } else if is_placeholder(word) {
                if !usage.commands.is_empty() {
                    return Ok(None);
                }
            } else if usage.commands.contains(word) {
                commands.push(word);
            } else if !usage.commands.is_empty() {
                return Ok(expected("a command", list(&usage.commands)));
            } else if !usage.values.is_empty() && !usage.values.contains(word) {
                return Ok(expected("an argument", list(&usage.values)));
            }
        }
        Ok(None)
    }

    fn usage(&self, program: &str, commands: &[&str]) -> Result<Rc<Usage>, Failure> {
        let key = full_name(program, commands);
        if let Some(usage) = self.usages.borrow().get(&key) {
            return Ok(usage.clone());
        }
        let mut usage =
            Usage::parse(&if program == XTASK { xtask_help(commands) } else { (self.help)(program, commands)? });
        if program == XTASK {
            usage.values = match commands {
                ["test"] => suite::steps().map(|step| step.name.to_owned()).collect(),
                ["spec"] => SPECS.iter().map(|spec| spec.name.to_owned()).collect(),
                ["fuzz"] => self.fuzz_targets(),
                _ => usage.values,
            };
        }
        let usage = Rc::new(usage);
        self.usages.borrow_mut().insert(key, usage.clone());
        Ok(usage)
    }

    fn fuzz_targets(&self) -> BTreeSet<String> {
        let name = |path: &String| Some(path.strip_prefix("fuzz/fuzz_targets/")?.strip_suffix(".rs")?.to_owned());
        self.files.iter().filter_map(name).collect()
    }
}

fn list(names: impl IntoIterator<Item: AsRef<str>>) -> String {
    let names: Vec<String> = names.into_iter().map(|name| name.as_ref().to_owned()).collect();
    if names.is_empty() { "none".into() } else { names.join(", ") }
}

/// The name of a program with its commands, such as `wingbeat token sign`.
fn full_name(program: &str, commands: &[&str]) -> String {
    [&[program][..], commands].concat().join(" ")
}

/// The path relative to the project's folder; `None` if it leads outside.
fn resolve(document: &str, path: &str) -> Option<String> {
    let mut folders: Vec<&str> = document.split('/').collect();
    folders.pop();
    for part in path.trim_end_matches('/').split('/') {
        match part {
            "" => return None,
            "." => {}
            ".." => {
                folders.pop()?;
            }
            _ => folders.push(part),
        }
    }
    Some(folders.join("/"))
}

/// The words of each command in a line, without prompt, comments, redirections and assignments of variables.
fn commands(line: &str) -> Vec<Vec<String>> {
    let line = line.trim_start().trim_start_matches("$ ").replace("$(", "; ");
    let (mut commands, mut command) = (Vec::new(), Vec::new());
    for word in shlex::Shlex::new(&line) {
        let is_variable = command.is_empty() && word.contains('=');
        let name = word.trim_end_matches(';');
        if !name.is_empty() && !is_variable && !name.starts_with(['<', '>', '|', '&']) {
            command.push(name.to_owned());
        }
        if word.ends_with(';') || word.starts_with(['|', '&']) {
            commands.push(std::mem::take(&mut command));
        }
    }
    commands.push(command);
    commands
}

/// Whether the reader replaces this word, like `NAME`, `..` or `$TOKEN`.
fn is_placeholder(word: &str) -> bool {
    word.starts_with(['$', '<', '.', '…']) || !word.contains(|char: char| char.is_lowercase() || char == '-')
}

fn xtask_help(commands: &[&str]) -> String {
    let mut program = crate::Arguments::command();
    program.build();
    let command = commands.iter().try_fold(&mut program, |command, name| command.find_subcommand_mut(name));
    command.map(|command| command.render_help().to_string()).unwrap_or_default()
}

/// What a command accepts, according to its help.
#[derive(Debug, Default, PartialEq)]
struct Usage {
    commands: BTreeSet<String>,
    /// The possible values of the positional arguments; empty if all values are allowed.
    values: BTreeSet<String>,
    /// The options, and whether each takes a value.
    options: BTreeMap<String, bool>,
}

impl Usage {
    /// Reads what clap prints for `-h`.
    fn parse(help: &str) -> Self {
        let mut usage = Self::default();
        let (mut section, mut arguments) = ("", String::new());
        for line in help.lines() {
            let text = line.trim_start();
            let indent = line.len() - text.len();
            match section {
                _ if indent == 0 => section = line,
                "Commands:" if indent == 2 => usage.commands.extend(text.split(' ').next().map(str::to_owned)),
                "Arguments:" => arguments.extend([text, " "]),
                _ if indent <= 6 && text.starts_with('-') => {
                    let names = text.split("  ").next().unwrap_or(text);
                    let has_value = names.contains(" <") || names.contains(" [<");
                    let names = names.split([' ', ',', '=', '[']).filter(|name| name.starts_with('-'));
                    usage.options.extend(names.map(|name| (name.to_owned(), has_value)));
                }
                _ => {}
            }
        }
        if let Some((_, values)) = arguments.split_once("[possible values: ") {
            let values = values.split(']').next().unwrap_or(values);
            usage.values = values.split(',').map(|value| value.trim().to_owned()).collect();
        }
        usage
    }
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

    /// What is wrong with `docs/page.md`, beside a README with the heading `Build & test`.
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
    cargo run -p wingbeat --example echo; cargo run --release -- --inspect; cargo run -p NAME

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
            ("`cargo run --bin none`", "--bin of wingbeat-cli (wingbeat)", "none"),
            ("`cargo run --example echo`", "--example of wingbeat-cli (none)", "echo"),
            ("`cargo install --path none`", "a path in the repository", "none"),
            ("`cargo run -- fly`", "a command of `wingbeat` (join, serve)", "fly"),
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
