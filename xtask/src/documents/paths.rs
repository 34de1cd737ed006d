//! Checks links, and paths in code, against the files and headings of the project.

use super::markdown::Document;
use super::{Fault, Project, fault, list};

impl Project<'_> {
    pub(super) fn link(&self, document: &str, target: &str) -> Fault {
        if target.contains("://") || target.starts_with("mailto:") {
            return None;
        }
        let (path, anchor) = target.split_once('#').unwrap_or((target, ""));
        let path = if path.is_empty() { Some(document.to_owned()) } else { resolve(document, path) };
        let Some(path) = path.filter(|path| self.exists(path)) else {
            return fault("a link to a file of the repository", target);
        };
        let is_missing = |document: &Document| !anchor.is_empty() && !document.anchors.contains_key(anchor);
        let document = self.documents.get(&path).filter(|document| is_missing(document))?;
        fault(&format!("a heading of {path} ({})", list(document.anchors.keys())), &format!("#{anchor}"))
    }

    /// Whether the project has this file or folder.
    pub(super) fn exists(&self, path: &str) -> bool {
        let folder = format!("{path}/");
        let first = self.files.range(folder.clone()..).next();
        path.is_empty() || self.files.contains(path) || first.is_some_and(|file| file.starts_with(&folder))
    }

    /// Checks code that looks like a path: a Markdown file, a path that starts with `../`, or one in a folder of the
    /// project. It must exist relative to the document or to the project.
    pub(super) fn path(&self, document: &str, code: &str) -> Fault {
        let is_pattern = code.contains([' ', '*', '{', '<', '$', ':']) || code.contains("NAME");
        let is_inside = code.split_once('/').is_some_and(|(folder, _)| !folder.is_empty() && self.exists(folder));
        if is_pattern || !(is_inside || code.starts_with("../") || code.ends_with(".md")) {
            return None;
        }
        let paths = [resolve(document, code), resolve("", code)];
        let is_found = paths.iter().flatten().any(|path| self.exists(path));
        if is_found { None } else { fault("a file of the repository", code) }
    }
}

/// The path relative to the project's folder; `None` if it leads outside.
pub(crate) fn resolve(document: &str, path: &str) -> Option<String> {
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
