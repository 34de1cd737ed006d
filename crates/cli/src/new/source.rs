//! Finds the source of Wingbeat for a new project: the registry or git repository from which cargo installed this
//! program, or the checkout in which it was built. This is detected at run time. If it were compiled in, a published
//! binary would name folders of the machine that built it.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde::Deserialize;
use serde::de::IgnoredAny;
use url::Url;

use crate::exit::BoxError;

/// The crate that projects depend on, relative to a checkout.
const CRATE: &str = "crates/wingbeat";

/// The source of the dependency on Wingbeat.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum DependencySource {
    /// The registry.
    Published,
    /// The crate's folder in a checkout.
    Folder(String),
    /// A git repository, at a commit or at the head of its default branch.
    Repository { url: String, revision: Option<String> },
}

impl DependencySource {
    /// The source for `--path`: a checkout.
    pub(super) fn checkout(checkout: &Path) -> Result<Self, BoxError> {
        let folder = checkout.join(CRATE);
        if !folder.join("Cargo.toml").is_file() {
            return Err(format!("--path {}: this folder is not a checkout of Wingbeat", checkout.display()).into());
        }
        // Use `dunce`, because on Windows `std::fs::canonicalize` begins a path with `\\?\`, which cargo does not
        // understand.
        let folder = dunce::canonicalize(folder)?;
        let folder = folder.to_str().ok_or("--path is not UTF-8, and Cargo.toml can hold nothing else")?;
        Ok(Self::Folder(folder.to_owned()))
    }

    /// The source for `--git`: a URL, or the folder of a local repository.
    pub(super) fn repository(url: &str) -> Result<Self, BoxError> {
        if url.contains("://") {
            return Ok(Self::Repository { url: url.to_owned(), revision: None });
        }
        let folder = dunce::canonicalize(url).ok().filter(|folder| folder.is_dir());
        match folder.and_then(|folder| Url::from_file_path(folder).ok()) {
            Some(url) => Ok(Self::Repository { url: url.into(), revision: None }),
            None => Err(format!(
                "--git {url}: expected a URL such as https://HOST/wingbeat or ssh://git@HOST/wingbeat, or a folder"
            )
            .into()),
        }
    }

    /// The source of this `program`.
    pub(super) fn of_program(program: &Path) -> Result<Self, BoxError> {
        if let Some(source) = installed(program) {
            return Ok(source);
        }
        match program.ancestors().find(|folder| folder.join(CRATE).join("Cargo.toml").is_file()) {
            Some(checkout) => Self::checkout(checkout),
            None => Err("cannot tell where this program was built from: please name the repository of Wingbeat with \
                         --git URL, or a checkout of it with --path DIR"
                .into()),
        }
    }

    /// The value of the dependency in `Cargo.toml`. `more` is inserted at its end, such as features.
    pub(super) fn to_toml(&self, more: &str) -> String {
        let quoted = |text: &str| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
        let place = match self {
            Self::Published => format!("version = {}", quoted(env!("CARGO_PKG_VERSION"))),
            Self::Folder(folder) => format!("path = {}", quoted(folder)),
            Self::Repository { url, revision: None } => format!("git = {}", quoted(url)),
            Self::Repository { url, revision: Some(commit) } => {
                format!("git = {}, rev = {}", quoted(url), quoted(commit))
            }
        };
        format!("{{ {place}{more} }}")
    }
}

/// `.crates2.json`, in which `cargo install` lists the packages that it installed. The file is beside the folder `bin`.
#[derive(Deserialize)]
struct Installed {
    /// The key is the package, such as `wingbeat-cli 0.1.0 (git+https://HOST/wingbeat#COMMIT)`.
    installs: BTreeMap<String, IgnoredAny>,
}

/// The source from which cargo installed `program`. `None` if cargo did not install it.
fn installed(program: &Path) -> Option<DependencySource> {
    let record = fs::read(program.parent()?.parent()?.join(".crates2.json")).ok()?;
    let record: Installed = serde_json::from_slice(&record).ok()?;
    let package = record.installs.keys().find(|package| package.starts_with(concat!(env!("CARGO_PKG_NAME"), " ")))?;
    let (_, source) = package.strip_suffix(')')?.split_once('(')?;
    match source.split_once('+')? {
        ("registry" | "sparse", _) => Some(DependencySource::Published),
        ("git", place) => {
            let (url, commit) = place.rsplit_once('#')?;
            // Remove the URL's query, which names a branch or tag. The dependency uses the commit instead, which is
            // more precise.
            let url = url.split('?').next().unwrap_or(url);
            Some(DependencySource::Repository { url: without_password(url), revision: Some(commit.to_owned()) })
        }
        ("path", folder) => {
            // The package is the folder `crates/cli` of a checkout.
            let package_folder = Url::parse(folder).ok()?.to_file_path().ok()?;
            let checkout = package_folder.parent()?.parent()?;
            DependencySource::checkout(checkout).ok()
        }
        _ => None,
    }
}

/// Removes user and password from an HTTP URL, because they are often an access token and others will read the
/// manifest. An ssh URL keeps its user, which ssh needs.
fn without_password(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://").filter(|(scheme, _)| scheme.starts_with("http")) else {
        return url.to_owned();
    };
    let (host, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    format!("{scheme}://{}{path}", host.rsplit('@').next().unwrap_or(host))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The source that `installed` finds after cargo has installed `package`.
    fn source_of(package: &str) -> Option<DependencySource> {
        let root = std::env::temp_dir().join(format!("wingbeat-source-{}", std::process::id()));
        fs::create_dir_all(&root).unwrap();
        let record =
            serde_json::json!({ "installs": { "other 1.0.0 (git+https://a.test#1)": {}, package: { "bins": [] } } });
        fs::write(root.join(".crates2.json"), record.to_string()).unwrap();
        let source = installed(&root.join("bin/wingbeat"));
        fs::remove_dir_all(root).unwrap();
        source
    }

    /// The folder of this package as a URL.
    fn own_url() -> Url {
        Url::from_file_path(dunce::canonicalize(env!("CARGO_MANIFEST_DIR")).unwrap()).unwrap()
    }

    #[test]
    fn an_installed_program_knows_its_source() {
        for (source, expected) in [
            ("git+https://a.test/w#abc", r#"{ git = "https://a.test/w", rev = "abc" }"#),
            ("git+https://me:secret@a.test/w?branch=next#abc", r#"{ git = "https://a.test/w", rev = "abc" }"#),
            ("git+ssh://git@a.test/w#abc", r#"{ git = "ssh://git@a.test/w", rev = "abc" }"#),
            ("git+file:///srv/w.git#abc", r#"{ git = "file:///srv/w.git", rev = "abc" }"#),
            ("registry+https://a.test/index", concat!("{ version = \"", env!("CARGO_PKG_VERSION"), "\" }")),
        ] {
            let found = source_of(&format!("wingbeat-cli 0.1.0 ({source})"));
            assert_eq!(found.map(|found| found.to_toml("")).as_deref(), Some(expected), "{source}");
        }
        let checkout = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap();
        let found = source_of(&format!("wingbeat-cli 0.1.0 (path+{})", own_url()));
        assert_eq!(found, Some(DependencySource::checkout(checkout).unwrap()));
        // cargo percent-encodes characters such as spaces in this URL, so the path must be decoded. `%61` is `a`.
        let escaped = own_url().as_str().replace("/crates/", "/cr%61tes/");
        assert_eq!(source_of(&format!("wingbeat-cli 0.1.0 (path+{escaped})")), found);
        assert_eq!(source_of("wingbeat-clip 0.1.0 (git+https://a.test/w#abc)"), None);
    }

    #[test]
    fn a_program_of_unknown_source_is_an_error() {
        let error = DependencySource::of_program(Path::new("/nowhere/bin/wingbeat")).unwrap_err().to_string();
        assert!(error.contains("--git URL") && error.contains("--path DIR"), "{error}");
    }

    #[test]
    fn a_repository_is_a_url_or_a_folder() {
        let folder = DependencySource::repository(env!("CARGO_MANIFEST_DIR")).unwrap().to_toml("");
        assert_eq!(folder, format!("{{ git = \"{}\" }}", own_url()));
        assert_eq!(
            DependencySource::repository("https://a.test/w").unwrap().to_toml(""),
            r#"{ git = "https://a.test/w" }"#
        );
        assert!(
            DependencySource::repository("git@a.test:w").unwrap_err().to_string().contains("expected a URL such as")
        );
    }

    #[test]
    fn a_folder_may_have_any_name() {
        let toml = DependencySource::Folder("/a \"b\"\\c".into()).to_toml(", features = [\"x\"]");
        assert_eq!(toml, r#"{ path = "/a \"b\"\\c", features = ["x"] }"#);
    }
}
