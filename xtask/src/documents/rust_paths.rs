//! Checks the Rust paths in sentences, such as `pubsub::Adapter`, against the public API.

use super::api::Api;
use super::markdown::Document;
use super::{Fault, Project, fault};

/// Paths that begin with these names are not ours. A page writes other names of the standard library with `std::`.
const FOREIGN: [&str; 8] = ["my_app", "futures", "std", "process", "Self", "Arc", "Duration", "usize"];

/// The log targets that are not named after a module.
const OWN_LOG_TARGETS: [&str; 1] = ["wingbeat_channels::users"];

impl Project<'_> {
    pub(super) fn rust_paths(&self, file: &str, document: &Document, code: &str) -> Fault {
        // The changelog must name what is deprecated, which the API docs hide.
        let api = self.api.as_ref().filter(|_| file != "CHANGELOG.md")?;
        let wrong = paths(code).find(|path| !self.is_known(api, document, path))?;
        fault("a path of the public API", wrong)
    }

    fn is_known(&self, api: &Api, document: &Document, path: &str) -> bool {
        let first = path.split("::").next().unwrap_or(path);
        // The compiler checks the blocks of a page. They have the reader's own types, and imports of other crates.
        let mut blocks = document.rust_blocks.iter().map(|block| &block.code);
        if api.inside(first).next().is_some() {
            return api.has(path) || self.is_log_target(path) || blocks.any(|code| paths(code).any(|it| it == path));
        }
        let mut dependencies = self.metadata.packages.iter().flat_map(|package| &package.dependencies);
        FOREIGN.contains(&first)
            || dependencies.any(|dependency| dependency.name.replace('-', "_") == first)
            || blocks.any(|code| code.split(|char| !is_in_name(char)).any(|name| name == first))
    }

    /// A line of the log usually names the module that wrote it, which may be private.
    fn is_log_target(&self, path: &str) -> bool {
        let Some((name, module)) = path.strip_prefix("wingbeat_").and_then(|path| path.split_once("::")) else {
            return false;
        };
        let module = format!("crates/{}/src/{}", name.replace('_', "-"), module.replace("::", "/"));
        OWN_LOG_TARGETS.contains(&path) || self.exists(&module) || self.exists(&format!("{module}.rs"))
    }
}

/// The paths with at least two names. Strings, IPv6 addresses and the casts of SQL are left out.
fn paths(code: &str) -> impl Iterator<Item = &str> {
    let words = code.split('"').step_by(2).flat_map(|code| code.split(|char| !is_in_name(char) && char != ':'));
    let is_name = |name: &str| name.starts_with(char::is_alphabetic) && !name.contains(':');
    let is_cast =
        |word: &str| ["::text", "::jsonb"].iter().any(|cast| word.ends_with(cast)) && word == word.to_lowercase();
    let words = words.map(|word| word.trim_end_matches(':'));
    words.filter(move |word| word.contains("::") && word.split("::").all(is_name) && !is_cast(word))
}

fn is_in_name(char: char) -> bool {
    char.is_alphanumeric() || char == '_'
}

#[cfg(test)]
mod tests {
    use super::super::tests::project;
    use super::*;
    use crate::api_docs::Page;

    const PAGES: [(&str, &str); 5] = [
        ("wingbeat", r#"<dt id="reexport.a"><code>pub use wingbeat_a as a;</code>"#),
        ("wingbeat_a", r#"<dt id="reexport.Hub"><code>pub use <a title="struct wingbeat_a::pubsub::Hub"></a></code>"#),
        ("wingbeat_a::pubsub::Hub", r#"<section id="method.new"><span id="structfield.size"><h2 id="fields">"#),
        ("wingbeat_a::Outcome", r#"<section id="variant.NoReply">"#),
        ("wingbeat_a::redis::Redis", ""),
    ];

    #[test]
    fn paths_must_be_public() {
        let mut project = project(&[]);
        let pages = PAGES.map(|(path, html)| Page { kind: String::new(), path: path.into(), html: html.into() });
        project.api = Some(Api::of(&pages));
        project.files.insert("crates/a/src/private.rs".to_owned());
        let document = Document::parse("```rust\nenum Said { Hello(Hub) }\n```");
        for (code, wrong) in [
            ("pubsub::Hub, Hub::size, Ok(Outcome::NoReply), wingbeat::a::Hub::new::<T>()", None),
            ("tokio::spawn, Duration::ZERO, Said::Hello, RUST_LOG=wingbeat_a::private=debug", None),
            ("[::1]:80, fe80::1, id::text, get::<User>(\"b::c\")", None),
            ("Hub::new(Hub::old())", Some("Hub::old")),
            ("Hub::fields", Some("Hub::fields")),
            ("Hubs::new", Some("Hubs::new")),
            ("Outcome::new", Some("Outcome::new")),
            ("pubsub::Outcome", Some("pubsub::Outcome")),
            ("wingbeat::Hub", Some("wingbeat::Hub")),
            ("redis::Hub", Some("redis::Hub")),
            ("private::Outcome", Some("private::Outcome")),
            ("wingbeat_a::none", Some("wingbeat_a::none")),
        ] {
            let expected = wrong.and_then(|path| fault("a path of the public API", path));
            assert_eq!(project.rust_paths("README.md", &document, code), expected, "{code}");
        }
    }
}
