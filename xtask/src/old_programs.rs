//! Checks that the examples and guides of the last release still compile. They become the examples of one package in
//! `target/old-programs`, which depends on the current crates.
//!
//! A deliberate break is listed in [`BREAKS`]. The check applies its upgrade step to the old program first.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use cargo_metadata::{Dependency, DependencyKind, Target};
use pulldown_cmark::{CodeBlockKind, Event, Parser, Tag, TagEnd};

use crate::documents::included_pages;
use crate::release;
use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};

const PACKAGE: &str = "[package]\nname = \"old-programs\"\nedition = \"2024\"\n\n[workspace]\n";

/// A change that a program of the last release must follow.
struct Break {
    /// The first words of the upgrade step in the changelog.
    step: &'static str,
    /// The edits that the step asks for, as a file of the release, its old text and the new text. There are none if
    /// the programs still compile.
    edits: &'static [(&'static str, &'static str, &'static str)],
}

/// The deliberate breaks of programs since the last release. `conformance/cluster/nodes/upgrades.test.js` lists those
/// of nodes.
const BREAKS: &[Break] = &[
    Break { step: "If you enable revocations without a broker or a state file", edits: &[] },
    Break { step: "If you call `EndpointHandle::revoke` on a server with a state file", edits: &[] },
    Break { step: "If your socket has `expires_at` and `id` but no `reauth`**, it now reconnects", edits: &[] },
    Break { step: "If a test advances a paused clock", edits: &[] },
    Break { step: "If you turn off the default features of a Wingbeat library", edits: &[] },
    Break { step: "If you read a `Subscription`", edits: &[] },
    Break { step: "If you rely on a push that doesn't parse to close its channel", edits: &[] },
    Break { step: "If you rely on `try_push` or `try_broadcast` to reject", edits: &[] },
    Break { step: "If you replace a channel by joining its topic again", edits: &[] },
    Break { step: "If you revoke a topic that `--allow` or `--public` grants", edits: &[] },
    Break { step: "If your page or client handles a topic revocation", edits: &[] },
    Break { step: "If several channels share a topic", edits: &[] },
    Break { step: "If you pass a function directly as `onLoad`", edits: &[] },
    Break { step: "If an async `onLoad` callback can reject", edits: &[] },
    Break { step: "If a `watchAnswers` callback throws an error with a 4xx status", edits: &[] },
    Break { step: "If you ignore the result of `Presence.syncDiff`", edits: &[] },
];

/// Compiles the release's examples and pages. Each example and each page counts as one test. Warnings are allowed.
pub(crate) fn check(workspace: &Workspace) -> Result<Tally, Failure> {
    let folder = workspace.target.join("old-programs");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    let source = folder.join("source");
    let files = release::unpack(workspace, &source)?;
    let changelog = fs::read_to_string(workspace.root.join("CHANGELOG.md"))?;
    for deliberate in BREAKS {
        deliberate.apply(&changelog, &source)?;
    }
    let programs = programs(&files, &source)?;

    // With the workspace's versions, features and profile, cargo reuses the dependencies that it has compiled.
    fs::copy(workspace.root.join("Cargo.lock"), folder.join("Cargo.lock"))?;
    let ours = fs::read_to_string(workspace.root.join("Cargo.toml"))?;
    let profile = ours.find("[profile.dev]").map_or("", |start| &ours[start..]);
    let mut manifest = format!("{PACKAGE}{}\n{profile}", dependencies(workspace)?);
    for (index, path) in programs.iter().enumerate() {
        manifest += &format!("\n[[example]]\nname = \"program-{index}\"\npath = {path:?}\n");
    }
    fs::write(folder.join("Cargo.toml"), manifest)?;

    let mut check = workspace.cargo(["check", "--examples", "--keep-going", "--target-dir"]);
    workspace.run(check.arg(&workspace.target).current_dir(&folder))?;
    Ok(Tally::passed(programs.len() as u64))
}

impl Break {
    /// Makes the edits in `source`. Fails if the changelog lacks the step, or if an edit doesn't fit.
    fn apply(&self, changelog: &str, source: &Path) -> Result<(), Failure> {
        if !changelog.contains(self.step) {
            return Err(Failure(format!("expected the upgrade step {:?} in the changelog", self.step)));
        }
        for (file, old, new) in self.edits {
            let text = fs::read_to_string(source.join(file))?;
            if !text.contains(old) {
                return Err(Failure(format!("expected {old:?} in {file} of the last release")));
            }
            fs::write(source.join(file), text.replace(old, new))?;
        }
        Ok(())
    }
}

/// Returns the examples among the `files` in `folder`, and writes a program for each page with doctests.
fn programs(files: &str, folder: &Path) -> Result<Vec<PathBuf>, Failure> {
    let (mut examples, mut pages) = (Vec::new(), Vec::new());
    for file in files.lines().filter(|file| file.ends_with(".rs")) {
        let path = folder.join(file);
        match file.split('/').collect::<Vec<_>>()[..] {
            ["crates", _, "examples", _] | ["crates", _, "examples", _, "main.rs"] => examples.push(path),
            ["crates", _, "src", "lib.rs"] | ["docs", "app", "src", "lib.rs"] => {
                let app = if file.starts_with("docs/") { app(&path) } else { String::new() };
                for page in included_pages(&fs::read_to_string(&path)?) {
                    // The program lies beside its page, so that `include_str!` finds the same files.
                    let page = path.with_file_name(page);
                    fs::write(page.with_extension("rs"), program(&fs::read_to_string(&page)?) + &app)?;
                    pages.push(page.with_extension("rs"));
                }
            }
            _ => {}
        }
    }
    if examples.is_empty() || pages.is_empty() {
        let found = format!("found {} and {}", examples.len(), pages.len());
        return Err(Failure(format!("expected examples and pages with doctests in the last release, {found}")));
    }
    Ok([examples, pages].concat())
}

/// The lines that let a program refer to itself as the crate `my_app`, and give it the items of `library`. A dependency
/// would not work, because the workspace has a different crate of this name.
fn app(library: &Path) -> String {
    format!("\nextern crate self as my_app;\n#[path = {library:?}]\nmod app;\npub use app::*;\n")
}

/// A program with a module for each doctest of `page`, named after its line.
fn program(page: &str) -> String {
    let mut program = String::from("#![allow(unused)]\nfn main() {}\n");
    let mut block = None;
    for (event, range) in Parser::new(page).into_offset_iter() {
        match (event, &mut block) {
            (Event::Start(Tag::CodeBlock(kind)), _) => block = is_doctest(&kind).then(String::new),
            (Event::Text(text), Some(code)) => code.push_str(&text),
            (Event::End(TagEnd::CodeBlock), Some(code)) => {
                let line = 1 + page[..range.start].matches('\n').count();
                program += &format!("\nmod line_{line} {{\n{}\n}}\n", complete(code));
                block = None;
            }
            _ => {}
        }
    }
    program
}

/// Whether rustdoc expects the block to compile.
fn is_doctest(kind: &CodeBlockKind<'_>) -> bool {
    let CodeBlockKind::Fenced(info) = kind else { return true };
    let words: Vec<_> = info.split([',', ' ']).collect();
    let has = |wanted: &[&str]| words.iter().any(|word| wanted.contains(word));
    (info.is_empty() || has(&["rust", "no_run", "should_panic"])) && !has(&["ignore", "compile_fail"])
}

/// Shows the hidden lines and adds `main`, as rustdoc does.
fn complete(code: &str) -> String {
    let lines = code.lines().map(|line| match line.trim() {
        "#" => "",
        trimmed => trimmed.strip_prefix("# ").unwrap_or(line),
    });
    let code = lines.collect::<Vec<_>>().join("\n");
    if code.contains("fn main(") {
        return code;
    }
    let result = if code.trim_end().ends_with("(())") { " -> Result<(), impl std::fmt::Debug>" } else { "" };
    format!("fn main(){result} {{\n{code}\n}}")
}

/// The tables of a manifest for the published libraries with all their features, and for all other crates that the
/// workspace and its tests use, with the features that they ask for.
fn dependencies(workspace: &Workspace) -> Result<String, Failure> {
    let mut tables = String::new();
    for library in workspace.published_packages()?.iter().filter(|package| package.targets.iter().any(Target::is_lib)) {
        let (name, path) = (&library.name, library.manifest_path.parent().expect("a manifest is in a folder"));
        let features: Vec<_> = library.features.keys().collect();
        tables += &format!("\n[dependencies.{name}]\npath = {:?}\nfeatures = {features:?}\n", path.as_str());
    }

    let packages = workspace.packages()?;
    let mut uses = BTreeMap::<String, Vec<&Dependency>>::new();
    for used in packages.iter().flat_map(|package| &package.dependencies) {
        if used.path.is_none() && used.kind != DependencyKind::Build {
            let target = used.target.as_ref().map(|target| format!("target.'{target}'.")).unwrap_or_default();
            uses.entry(format!("{target}dependencies.{}", used.name)).or_default().push(used);
        }
    }
    for (table, uses) in uses {
        let has_defaults = uses.iter().any(|used| used.uses_default_features);
        let features = Vec::from_iter(uses.iter().flat_map(|used| &used.features).collect::<BTreeSet<_>>());
        let version = &uses[0].req;
        tables += &format!("\n[{table}]\nversion = \"{version}\"\n");
        tables += &format!("default-features = {has_defaults}\nfeatures = {features:?}\n");
    }
    Ok(tables)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doctests_become_modules() {
        for (info, code, expected) in [
            ("rust", "# use a;\n#\n#[b]\nc();", Some("fn main() {\nuse a;\n\n#[b]\nc();\n}")),
            ("rust,no_run", "fn main() {}", Some("fn main() {}")),
            ("", "# Ok::<_, E>(())", Some("fn main() -> Result<(), impl std::fmt::Debug> {\nOk::<_, E>(())\n}")),
            ("rust,ignore", "a", None),
            ("compile_fail", "a", None),
            ("js", "a", None),
        ] {
            let module = expected.map(|code| format!("\nmod line_3 {{\n{code}\n}}\n")).unwrap_or_default();
            assert_eq!(program(&format!("Text\n\n```{info}\n{code}\n```\n")), program("") + &module, "{info}");
        }
    }
}
