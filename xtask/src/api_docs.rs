//! Reads the API docs of the published libraries from the HTML of rustdoc. Its JSON would need a nightly compiler.

use std::fs;
use std::path::Path;

use crate::workspace::{Failure, Workspace};
use crate::{html, release};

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
    release::build_documentation(workspace)?;
    let mut pages = Vec::new();
    for package in workspace.published_packages()? {
        for library in package.targets.iter().filter(|target| target.is_lib()) {
            read_module(&workspace.target.join("doc").join(&library.name), &library.name, &mut pages)?;
        }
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
    html::attributes(html, "id").filter_map(|anchor| {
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
    })
}
