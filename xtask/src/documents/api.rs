//! The paths of the public API, by which documents may name its items.

use std::collections::BTreeSet;

use crate::api_docs::{self, Page};

/// The modules, items and members of the published libraries. Hidden and private ones are missing.
#[derive(Default)]
pub(super) struct Api {
    /// Each path also without its first names: `a::B::c` and `B::c`.
    paths: BTreeSet<String>,
}

impl Api {
    pub(super) fn of(pages: &[Page]) -> Self {
        let mut api = Self::default();
        for Page { path, html, .. } in pages {
            api.insert(path);
            api_docs::members(html).for_each(|(_, member)| api.insert(&format!("{path}::{member}")));
        }
        // A re-exported crate has re-exports of its own, so this takes two rounds.
        for page in pages.iter().chain(pages) {
            for (name, original) in page.reexports() {
                let path = format!("{}::{name}", page.path);
                api.insert(&path);
                let inner: Vec<_> = api.inside(original).map(|rest| format!("{path}::{rest}")).collect();
                inner.iter().for_each(|path| api.insert(path));
            }
        }
        api
    }

    /// Whether `path` is the end of a public path.
    pub(super) fn has(&self, path: &str) -> bool {
        self.paths.contains(path)
    }

    /// The paths below a module or an item, relative to it.
    pub(super) fn inside(&self, path: &str) -> impl Iterator<Item = &str> {
        let prefix = format!("{path}::");
        self.paths.range(prefix.clone()..).map_while(move |path| path.strip_prefix(&prefix))
    }

    fn insert(&mut self, mut path: &str) {
        while let Some((_, rest)) = path.split_once("::") {
            self.paths.insert(path.to_owned());
            path = rest;
        }
    }
}
