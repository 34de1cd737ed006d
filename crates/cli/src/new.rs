//! `wingbeat new`: creates a project that compiles and whose tests pass, from the templates in the folder `new`.
//! `cargo xtask test projects` checks that.

mod source;
mod templates;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use clap::Args;

use source::DependencySource;
use templates::ProjectKind;

use crate::exit::BoxError;
use crate::secret::random_secret;
use crate::{client, output};

/// The folder of the browser client in a project with TypeScript.
const CLIENT: &str = "vendor/wingbeat";

/// Maximum length of a name, as on crates.io.
const MAX_NAME_CHARS: usize = 64;

/// Names that a project cannot have: keywords, crates of the standard library, dependencies of the project, and folders
/// in which cargo builds. They are sorted.
const RESERVED_NAMES: &[&str] = &[
    "abstract",
    "alloc",
    "as",
    "async",
    "await",
    "axum",
    "become",
    "box",
    "break",
    "build",
    "const",
    "continue",
    "core",
    "crate",
    "deps",
    "do",
    "dyn",
    "else",
    "enum",
    "examples",
    "extern",
    "false",
    "final",
    "fn",
    "for",
    "gen",
    "getrandom",
    "if",
    "impl",
    "in",
    "incremental",
    "let",
    "loop",
    "macro",
    "match",
    "mod",
    "move",
    "mut",
    "override",
    "priv",
    "proc_macro",
    "pub",
    "ref",
    "return",
    "self",
    "serde",
    "serde_json",
    "static",
    "std",
    "struct",
    "super",
    "test",
    "tokio",
    "trait",
    "true",
    "try",
    "type",
    "typeof",
    "unsafe",
    "unsized",
    "use",
    "virtual",
    "where",
    "while",
    "wingbeat",
    "yield",
];

/// Create a project with a socket, a channel, a web page, and tests
#[derive(Args, Debug)]
#[command(after_help = "Without --git or --path, the project depends on the Wingbeat source that this
binary was built from: either the git repository that cargo installed it from
or the local checkout.")]
pub(crate) struct New {
    /// Name of the project and its directory; can contain letters, digits, `-` and `_`
    name: String,
    /// Use TypeScript for the web page, with Vite, presence, and types generated from the Rust code
    #[arg(long)]
    typescript: bool,
    /// Use Wingbeat from this git repository, at the head of its default branch
    #[arg(long, value_name = "URL", conflicts_with = "path")]
    git: Option<String>,
    /// Use Wingbeat from this local checkout
    #[arg(long, value_name = "DIR")]
    path: Option<PathBuf>,
}

impl New {
    /// Creates the project in a new folder of the current one. After an error, no files are left.
    pub(crate) fn run(self) -> Result<(), BoxError> {
        check_name(&self.name)?;
        let source = match (&self.git, &self.path) {
            (Some(url), _) => DependencySource::repository(url)?,
            (None, Some(checkout)) => DependencySource::checkout(checkout)?,
            (None, None) => DependencySource::of_program(&std::env::current_exe()?)?,
        };
        let folder = std::env::current_dir()?.join(&self.name);
        if folder.symlink_metadata().is_ok() {
            return Err(format!("{} exists already: please choose another name", folder.display()).into());
        }
        let is_nested = folder.ancestors().skip(1).any(|above| above.join("Cargo.toml").exists());
        let secret = random_secret()?;
        let kind = if self.typescript { ProjectKind::TypeScript } else { ProjectKind::Plain };
        let files = kind.templates().map(|(path, template)| {
            let content = template.replace("{{name}}", &self.name).replace("{{secret}}", &secret);
            let content = if path == "Cargo.toml" { manifest(&content, kind, &source, is_nested) } else { content };
            (path.to_owned(), content)
        });
        // Only a project with TypeScript gets the files of the browser client.
        let package = self.typescript.then(client::package).into_iter().flatten();
        let package = package.map(|(path, content)| (format!("{CLIENT}/{path}"), content));
        write(&folder, files.chain(package)).map_err(|error| format!("cannot create {}: {error}", folder.display()))?;
        let name = &self.name;
        let steps = match kind {
            ProjectKind::Plain => "To start it and to run its tests:\n\n    cd {name}\n    cargo run\n    cargo test",
            ProjectKind::TypeScript => {
                "To start the server:\n\n    cd {name}\n    npm install\n    cargo run\n\n\
                 Then start the page in a second terminal, in the same folder:\n\n    npm run dev"
            }
        };
        Ok(output::print(format_args!("Created {name}. {}", steps.replace("{name}", name)))?)
    }
}

/// Checks that cargo and crates.io accept the name for a package.
fn check_name(name: &str) -> Result<(), String> {
    let wrong = |what: &str| Err(format!("{name:?} cannot be a project's name: {what}"));
    if !name.starts_with(|first: char| first.is_ascii_alphabetic()) {
        return wrong("it must begin with an ASCII letter");
    }
    if name.len() > MAX_NAME_CHARS {
        return wrong(&format!("it must have at most {MAX_NAME_CHARS} characters"));
    }
    if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_')) {
        return wrong("it can have only ASCII letters, digits, `-` and `_`");
    }
    // The compiler replaces hyphens in crate names with underscores.
    if RESERVED_NAMES.contains(&name.to_ascii_lowercase().replace('-', "_").as_str()) {
        return wrong("Rust, cargo or a dependency of the project uses this name");
    }
    Ok(())
}

fn manifest(content: &str, kind: ProjectKind, source: &DependencySource, is_nested: bool) -> String {
    let features = if kind == ProjectKind::TypeScript { r#""axum", "log", "typescript""# } else { r#""axum", "log""# };
    let dependency = |features| source.to_toml(&format!(", default-features = false, features = [{features}]"));
    let mut manifest = content
        .replace("{{wingbeat}}", &dependency(features))
        .replace("{{wingbeat with testing}}", &dependency(r#""testing""#));
    if is_nested {
        manifest.push_str("\n# A workspace of its own, though its folder lies in another's.\n[workspace]\n");
    }
    manifest
}

/// Writes all files or none: it writes them to a temporary folder beside the target, and renames this folder at the
/// end.
fn write(folder: &Path, files: impl IntoIterator<Item = (String, String)>) -> io::Result<()> {
    let name = folder.file_name().unwrap_or_default().to_string_lossy();
    let unfinished = folder.with_file_name(format!(".{name}.{}", std::process::id()));
    fs::create_dir(&unfinished)?;
    let written = files.into_iter().try_for_each(|(path, content)| {
        let file = unfinished.join(path);
        fs::create_dir_all(file.parent().unwrap_or(&unfinished))?;
        fs::write(file, content)
    });
    let outcome = written.and_then(|()| fs::rename(&unfinished, folder));
    if outcome.is_err() {
        let _ = fs::remove_dir_all(&unfinished);
    }
    outcome
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names() {
        for good in ["chat", "my-chat", "my_chat2", "Chat", &"x".repeat(64)] {
            assert_eq!(check_name(good), Ok(()), "{good}");
        }
        for folder in ["build", "deps", "examples", "incremental"] {
            assert!(check_name(folder).is_err(), "cargo builds in {folder}");
        }
        let long = "x".repeat(65);
        for wrong in ["", "2chat", "-chat", "_", "my chat", "a/b", "..", "küche", "self", "Test", "serde-json", &long]
        {
            assert!(check_name(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn reserved_names_are_sorted() {
        assert!(RESERVED_NAMES.is_sorted());
    }

    #[test]
    fn what_a_project_depends_on() {
        let (_, template) = ProjectKind::Plain.templates().find(|(path, _)| *path == "Cargo.toml").unwrap();
        let manifest = |is_nested| manifest(&template, ProjectKind::Plain, &DependencySource::Published, is_nested);
        let features = r#"default-features = false, features = ["axum", "log"]"#;
        let line = format!("wingbeat = {{ version = {:?}, {features} }}", env!("CARGO_PKG_VERSION"));
        assert!(manifest(false).lines().any(|other| other == line), "{}", manifest(false));
        assert!(!manifest(false).contains("[workspace]") && !manifest(false).contains("{{wingbeat"));
        assert!(manifest(true).contains("\n[workspace]\n"));
    }

    #[test]
    fn a_failed_write_leaves_no_files() {
        let place = std::env::temp_dir().join(format!("wingbeat-new-{}", std::process::id()));
        fs::create_dir_all(place.join("chat/full")).unwrap();
        // The target folder exists already, so the rename fails.
        write(&place.join("chat"), [("src/main.rs".to_owned(), String::new())]).unwrap_err();
        let left: Vec<_> = fs::read_dir(&place).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        assert_eq!(left, ["chat"]);
        fs::remove_dir_all(place).unwrap();
    }
}
