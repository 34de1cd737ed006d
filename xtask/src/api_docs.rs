//! Reads the API docs of the published libraries from the HTML of rustdoc. Its JSON would need a nightly compiler.

use std::fs;
use std::path::Path;

use crate::workspace::{Failure, Workspace};
use crate::{html, release};

/// The sections at the end of an item's page whose members belong to other items.
const FOREIGN_SECTIONS: [&str; 7] = [
    "aliased-type",
    "deref-methods",
    "trait-implementations",
    "synthetic-implementations",
    "blanket-implementations",
    "foreign-impls",
    "implementors",
];

/// The page of a public module or item. Hidden and private ones have none.
pub(crate) struct Page {
    /// The word in rustdoc's file name, such as `struct` or `fn`. For a module, it is `mod`.
    pub(crate) kind: String,
    /// The whole path, beginning with the crate.
    pub(crate) path: String,
    pub(crate) html: String,
}

/// Builds the API docs, unless the step `doc` has done so, and reads them.
pub(crate) fn read(workspace: &Workspace) -> Result<Vec<Page>, Failure> {
    let (docs, packages) = (workspace.target.join("doc"), workspace.published_packages()?);
    let libraries = packages.iter().flat_map(|package| &package.targets).filter(|target| target.is_lib());
    // rustdoc links to another crate only if that crate's folder exists, and cargo documents the crates in any order.
    for library in libraries.clone() {
        fs::create_dir_all(docs.join(&library.name))?;
    }
    release::build_documentation(workspace)?;
    let mut pages = Vec::new();
    for library in libraries {
        read_module(&docs.join(&library.name), &library.name, &mut pages)?;
    }
    // rustdoc writes a redirect for the private module in which a public item is defined.
    pages.retain(|page| !page.html.contains("<title>Redirection</title>"));
    Ok(pages)
}

fn read_module(folder: &Path, module: &str, pages: &mut Vec<Page>) -> Result<(), Failure> {
    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name().display().to_string();
        let file = folder.join(&name);
        let page = |kind: &str, path| fs::read_to_string(&file).map(|html| Page { kind: kind.to_owned(), path, html });
        match name.split('.').collect::<Vec<_>>()[..] {
            [inner] => read_module(&file, &format!("{module}::{inner}"), pages)?,
            ["index", "html"] => pages.push(page("mod", module.to_owned())?),
            [kind, item, "html"] => pages.push(page(kind, format!("{module}::{item}"))?),
            _ => {}
        }
    }
    Ok(())
}

impl Page {
    /// The path of the page in rustdoc's folder.
    pub(crate) fn file(&self) -> String {
        let path = self.path.replace("::", "/");
        match path.rsplit_once('/') {
            Some((module, item)) if self.kind != "mod" => format!("{module}/{}.{item}.html", self.kind),
            _ => format!("{path}/index.html"),
        }
    }

    /// The page without the members that it has from traits and other items.
    pub(crate) fn own_html(&self) -> &str {
        let end = FOREIGN_SECTIONS.iter().filter_map(|section| self.html.find(&format!(" id=\"{section}"))).min();
        &self.html[..end.unwrap_or(self.html.len())]
    }

    /// The new name and the original path of each `pub use` of a module.
    pub(crate) fn reexports(&self) -> impl Iterator<Item = (&str, &str)> {
        self.html.split("<dt id=\"reexport.").skip(1).filter_map(reexport)
    }
}

/// If the original is a link, its title has the whole path.
fn reexport(html: &str) -> Option<(&str, &str)> {
    let (name, code) = html.split_once("</code>")?.0.split_once('"')?;
    let original = match html::attributes(code, "title").next() {
        Some(title) => title.split_once(' ')?.1,
        None => code.split_once("pub use ")?.1.split([' ', ';']).next()?,
    };
    Some((name, original))
}

/// The kind and the name of each member that has an anchor in `html`.
pub(crate) fn members(html: &str) -> impl Iterator<Item = (&'static str, &str)> {
    html::attributes(html, "id").filter_map(member)
}

/// The kind and the name of the member that has this anchor.
pub(crate) fn member(anchor: &str) -> Option<(&'static str, &str)> {
    let (prefix, name) = anchor.split_once('.')?;
    let kind = match prefix {
        "method" | "tymethod" => "fn",
        "variant" => "variant",
        "structfield" => "field",
        "associatedconstant" => "constant",
        "associatedtype" => "type",
        _ => return None,
    };
    // rustdoc numbers the anchors of members that share a name.
    Some((kind, name.split('-').next()?))
}
