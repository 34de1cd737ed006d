//! Lists the names of the public API on one page, so that the search also finds those that the manual does not mention.
//!
//! rustdoc would have to compile the workspace, so this module reads the lines of the sources. That is enough, because
//! rustfmt puts each item at a known indentation, and the lint `unreachable_pub` allows `pub` only on public items.

use std::collections::BTreeSet;
use std::fs;

use pulldown_cmark::{BrokenLink, Event, Options, Parser, TagEnd};

use crate::html;
use crate::workspace::{Failure, Workspace};

pub(super) const PAGE: &str = "api.html";

const INTRODUCTION: &str = "<h1 id=\"api-names\">API names</h1>
<p>This page lists the public names of each crate, with the first paragraph of their docs. For modules, signatures and
examples, run <code>cargo doc --open -p wingbeat</code> in your project.</p>";

/// The words that can stand before the name of an item.
const KEYWORDS: [&str; 12] =
    ["pub", "async", "unsafe", "const", "static", "fn", "struct", "enum", "trait", "type", "mod", "macro_rules!"];

/// The attributes that keep an item out of the API docs.
const HIDING: [&str; 3] = ["#[doc(hidden)", "#[cfg(test)", "#[deprecated"];

/// A type, function, constant or macro, or one of a type's members.
#[derive(Clone)]
pub(super) struct Item {
    library: String,
    name: String,
    member: Option<String>,
    /// The first paragraph of the docs, as HTML.
    pub(super) summary: String,
}

impl Item {
    pub(super) fn path(&self) -> String {
        self.member.as_ref().map_or_else(|| self.name.clone(), |member| format!("{}::{member}", self.name))
    }

    /// The anchor on the page.
    pub(super) fn id(&self) -> String {
        format!("{}::{}", self.library, self.path())
    }
}

/// The items of all published libraries. Members follow their type.
pub(super) fn read(workspace: &Workspace) -> Result<Vec<Item>, Failure> {
    let (packages, mut items) = (workspace.published_packages()?, Vec::new());
    for library in packages.iter().flat_map(|package| &package.targets).filter(|target| target.is_lib()) {
        let folder = library.src_path.parent().expect("a source is in a folder");
        let root = fs::read_to_string(&library.src_path)?;
        let is_hidden = |module: &str| root.contains(&format!("#[doc(hidden)]\npub mod {module};"));
        let mut modules = Vec::new();
        for path in workspace.quiet().files(&[&format!("{folder}/*.rs")])?.iter().filter(|path| path.exists()) {
            let module = path.strip_prefix(folder).unwrap_or(path).with_extension("").display().to_string();
            let module = module.trim_end_matches("/mod").to_owned();
            if !module.split('/').next().is_some_and(is_hidden) {
                modules.push((module, fs::read_to_string(path)?));
            }
        }
        // A private module may pass a hook on with `pub use`, which does not make it public.
        let hooks = fs::read_to_string(folder.join("hooks.rs")).unwrap_or_default();
        let reexports = hooks.split("pub use ").skip(1).filter_map(|rest| rest.split(';').next());
        let hooks: BTreeSet<&str> = reexports.flat_map(|code| code.split(is_separator)).collect();
        items.extend(exported(&library.name, &modules).into_iter().filter(|item| !hooks.contains(item.name.as_str())));
    }
    items.sort_by_key(|item| (item.library.clone(), item.name.clone(), item.member.clone()));
    items.dedup_by_key(|item| item.id());
    Ok(items)
}

/// The page with all items, in the frame of the book's page `frame`.
pub(super) fn page(frame: &str, items: &[Item]) -> String {
    let mut article = INTRODUCTION.to_owned();
    for items in items.chunk_by(|one, other| one.library == other.library) {
        article += &format!("<h2 id=\"{0}\">{0}</h2>\n<dl>\n", items[0].library);
        for item in items {
            article += &format!("<dt id=\"{}\">{}</dt><dd>{}</dd>\n", item.id(), item.path(), item.summary);
        }
        article += "</dl>\n";
    }
    let main = frame.split_once("<article>").and_then(|(_, rest)| rest.split_once("</main>"));
    let page = frame.replace(main.expect("the theme has an article").0, &format!("{article}</article>"));
    page.replacen(html::inside(frame, "title"), "API names - Wingbeat", 1)
}

/// Leaves out the items that only a hidden `pub use` exports, and their members. `modules` has paths and sources.
fn exported(library: &str, modules: &[(String, String)]) -> Vec<Item> {
    let names_after = |keywords: &str| -> BTreeSet<&str> {
        let starts =
            modules.iter().flat_map(|(_, source)| source.match_indices(keywords).map(|(i, _)| source.split_at(i)));
        let visible = starts.filter(|(before, _)| !before.ends_with("#[doc(hidden)]"));
        visible.filter_map(|(_, rest)| rest.split(';').next()).flat_map(|code| code.split(is_separator)).collect()
    };
    let (mut names, public_modules) = (names_after("\npub use "), names_after("\npub mod "));
    let items: Vec<Vec<Item>> = modules.iter().map(|(_, source)| parse(library, source)).collect();
    for ((module, source), items) in modules.iter().zip(&items) {
        let is_public = module == "lib" || module.split('/').all(|name| public_modules.contains(name));
        let types = items.iter().filter(|item| item.member.is_none()).map(|item| item.name.as_str());
        names.extend(types.filter(|name| is_public || source.contains(&format!("macro_rules! {name} "))));
    }
    items.iter().flatten().filter(|item| names.contains(item.name.as_str())).cloned().collect()
}

/// The documented public items of one file.
fn parse(library: &str, source: &str) -> Vec<Item> {
    let (mut items, mut docs, mut attributes) = (Vec::new(), String::new(), String::new());
    // The line that opened the block around the current line, unless that block is hidden.
    let mut block = "";
    for line in source.lines() {
        let code = line.trim_start();
        if let Some(doc) = code.strip_prefix("///") {
            docs.extend([doc, "\n"]);
        } else if code.starts_with("#[") || !(attributes.is_empty() || attributes.ends_with(']')) {
            attributes += code;
        } else if !code.starts_with("//") && !["where", "{", ""].contains(&line) {
            let is_hidden = HIDING.iter().any(|attribute| attributes.contains(attribute));
            let path = if line == code {
                block = if is_hidden { "" } else { line };
                let is_public = code.starts_with("pub ") || attributes.contains("#[macro_export]");
                (is_public && !code.starts_with("pub use ")).then(|| (name(code), None))
            } else {
                owner(block, code).map(|owner| (owner, Some(name(code).to_owned())))
            };
            if let Some((name, member)) = path.filter(|_| !is_hidden && !docs.is_empty()) {
                items.push(Item {
                    library: library.to_owned(),
                    name: name.to_owned(),
                    member,
                    summary: summary(&docs),
                });
            }
            docs.clear();
            attributes.clear();
        }
    }
    items
}

/// The name of the type or module, if `code` is a public member of the `block`.
fn owner<'b>(block: &'b str, code: &str) -> Option<&'b str> {
    // A function without a body in an `impl` is an argument of the macro `setters!`.
    let is_public = code.starts_with("pub ") || (code.starts_with("fn ") && code.ends_with(';'));
    if let Some(header) = block.strip_prefix("impl").filter(|header| !header.contains(" for ")) {
        let mut depth = 0;
        let is_after_generics = |char| {
            depth += i32::from(char == '<') - i32::from(char == '>');
            depth == 0 && char == ' '
        };
        return header.split_once(is_after_generics).filter(|_| is_public).map(|(_, rest)| name(rest));
    }
    let has_only_public_members = block.starts_with("pub enum ") || block.starts_with("pub trait ");
    (has_only_public_members || (block.starts_with("pub ") && is_public)).then(|| name(block))
}

fn name(code: &str) -> &str {
    let word = code.split(' ').find(|word| !KEYWORDS.contains(word)).unwrap_or_default();
    word.split(is_separator).next().unwrap_or_default()
}

fn is_separator(char: char) -> bool {
    !char.is_alphanumeric() && char != '_'
}

/// The first paragraph as HTML. Links become plain text, because only rustdoc knows their targets.
fn summary(docs: &str) -> String {
    let any_target = |_: BrokenLink<'_>| Some(("".into(), "".into()));
    let events = Parser::new_with_broken_link_callback(docs, Options::empty(), Some(any_target));
    let to_html = |event| match event {
        Event::Text(text) => html::escape(&text),
        Event::Code(code) => format!("<code>{}</code>", html::escape(&code)),
        Event::SoftBreak => " ".to_owned(),
        _ => String::new(),
    };
    events.take_while(|event| *event != Event::End(TagEnd::Paragraph)).map(to_html).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_documented_public_items_are_listed() {
        for (source, expected) in [
            (
                "/// A.\n#[derive(\n    Debug,\n)]\npub struct A<T> {\n    /// B.\n    pub b: T,\n    /// C.\n    c: T,",
                "A A::b",
            ),
            ("/// A.\npub enum A {\n    /// B.\n    B(u8),\n}\n/// C.\npub const fn c() {}", "A A::B c"),
            ("/// A.\npub trait A: Send {\n    /// B.\n    async fn b() {}", "A A::b"),
            ("impl<T: Into<u8>, U> A<T, U>\nwhere\n    U: Send,\n{\n    /// B.\n    pub fn b() {}", "A::b"),
            (
                "impl A {\n    /// B.\n    fn b() {}\n    setters! {\n        /// C.\n        fn with_c(c: u8);",
                "A::with_c",
            ),
            ("/// A.\n#[macro_export]\nmacro_rules! a {", "a"),
            ("/// A.\npub(crate) enum A {\n    /// B.\n    B,", ""),
            ("#[doc(hidden)]\nimpl A {\n    /// B.\n    pub fn b() {}", ""),
            ("impl A {\n    /// B.\n    #[deprecated(\n        note = \"c\"\n    )]\n    pub fn b() {}", ""),
        ] {
            assert_eq!(Vec::from_iter(parse("a", source).iter().map(Item::path)).join(" "), expected, "{source}");
        }
    }

    #[test]
    fn items_need_a_public_module_or_a_visible_export() {
        let root = "mod a;\npub mod b;\npub use a::{\n    A,\n};\n#[doc(hidden)]\npub use a::Hidden;";
        let private =
            "/// A.\npub struct A;\n/// H.\npub struct Hidden;\nimpl Hidden {\n    /// N.\n    pub fn new() {}";
        let modules = [("lib", root), ("a", private), ("b", "/// B.\npub fn b() {}")];
        let modules = modules.map(|(module, source)| (module.to_owned(), source.to_owned()));
        assert_eq!(Vec::from_iter(exported("a", &modules).iter().map(Item::path)), ["A", "b"]);
    }

    #[test]
    fn a_summary_is_the_first_paragraph_without_links() {
        let docs = " Sets [`Vec<u8>`] and\n [more](crate::More).\n\n Details.\n";
        assert_eq!(summary(docs), "Sets <code>Vec&lt;u8&gt;</code> and more.");
    }
}
