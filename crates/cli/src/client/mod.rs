//! `wingbeat client`: writes the npm package.
//!
//! Its main entry is the browser client, which every endpoint serves. `cargo xtask client-types` writes the entries
//! `wingbeat/backend` and `wingbeat/stream`, and the TypeScript declarations, to the folder `generated`. The bundle of
//! each entry is also converted to CommonJS.

mod commonjs;
mod update;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::{Component, Path, PathBuf};

use clap::Args;
use serde::Deserialize;
use wingbeat::channels::hooks::{CLIENT_BUNDLE, CLIENT_MODULES};

use crate::exit::BoxError;
use crate::{files, output};

/// Path and text of the other entries, the types and the licences.
const GENERATED: &[(&str, &str)] = include!("generated/files.rs");

const MANIFEST: &str = "package.json";

/// The value of `writtenBy` in `package.json`, by which this command recognizes a folder that it wrote. The package's
/// name is not enough: a project or a copy of the sources can have the same name.
const WRITTEN_BY: &str = "wingbeat client";

/// Writes the npm package: the browser client, and tokens and the HTTP API for backends.
#[derive(Args, Debug)]
#[command(after_help = "Run it again to update the package. It changes only files that it has written.")]
pub(crate) struct Client {
    /// Folder of the package: a new or empty one, or one that this command wrote
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
}

impl Client {
    /// Writes or updates the package. If that fails, the folder is as it was.
    pub(crate) fn run(self) -> Result<(), BoxError> {
        let folder = self.out.display();
        own_files(&self.out)
            .and_then(|own| Ok(update::apply(&self.out, &own, &package())?))
            .map_err(|error| format!("cannot write the package to {folder}: {error}"))?;
        let argument = npm_argument(&self.out);
        Ok(output::print(format_args!("Wrote the package to {folder}. To install it:\n\n    npm install {argument}"))?)
    }
}

/// The text of each file of the package, by its path.
pub(crate) fn package() -> BTreeMap<&'static str, String> {
    let others = CLIENT_MODULES.iter().chain(GENERATED).chain(&[("README.md", include_str!("README.md"))]);
    let mut files: BTreeMap<_, _> =
        others.map(|(path, text)| (path.trim_start_matches('/'), (*text).to_owned())).collect();
    files.insert("wingbeat.cjs", commonjs::from_bundle(CLIENT_BUNDLE));
    for (module, converted) in [("backend.js", "backend.cjs"), ("stream.js", "stream.cjs")] {
        files.insert(converted, commonjs::from_bundle(&files[module]));
    }
    let paths = files.keys().copied().collect::<Vec<_>>().join("\",\n    \"");
    let manifest = include_str!("package.json").replace("{{version}}", env!("CARGO_PKG_VERSION"));
    files.insert(MANIFEST, manifest.replace("{{files}}", &paths));
    files
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Manifest {
    written_by: String,
    files: BTreeSet<String>,
}

/// The paths of the files that an earlier run wrote to `folder`. Fails unless the folder is missing, is empty, or holds
/// a package that this command wrote.
fn own_files(folder: &Path) -> Result<BTreeSet<String>, BoxError> {
    let is_empty = match fs::read_dir(folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => true,
        entries => entries?.next().is_none(),
    };
    if is_empty {
        return Ok(BTreeSet::new());
    }
    let text = match files::read_text(&folder.join(MANIFEST)) {
        Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
        text => text.map_err(|error| format!("{MANIFEST}: {error}"))?,
    };
    let manifest = serde_json::from_str(&text).ok().filter(|manifest: &Manifest| manifest.written_by == WRITTEN_BY);
    let Some(Manifest { mut files, .. }) = manifest else {
        return Err("expected an empty folder or a package that `wingbeat client` wrote, found other files: please \
                    choose another folder"
            .into());
    };
    let is_inside = |path: &str| Path::new(path).components().all(|part| matches!(part, Component::Normal(_)));
    if let Some(path) = files.iter().find(|path| !is_inside(path)) {
        return Err(format!("expected paths inside the package in \"files\" of {MANIFEST}, found {path:?}").into());
    }
    files.insert(MANIFEST.to_owned());
    Ok(files)
}

/// The folder as `npm install` needs it. Without `./`, npm takes `a` from the registry and `a/b` from GitHub.
fn npm_argument(folder: &Path) -> String {
    let needs_dot = matches!(folder.components().next(), Some(Component::Normal(_)));
    let path = format!("{}{}", if needs_dot { "./" } else { "" }, folder.display());
    if path.contains(' ') { format!("\"{path}\"") } else { path }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_module_has_its_types() {
        let package = package();
        for (path, _) in CLIENT_MODULES {
            let types = path[1..].replace(".js", ".d.ts");
            assert!(package.contains_key(&*types), "{types} is missing: run `cargo xtask client-types`");
        }
    }

    #[test]
    fn npm_reads_the_argument_as_a_folder() {
        for (folder, argument) in
            [("wingbeat", "./wingbeat"), ("a/b", "./a/b"), ("./a", "./a"), ("../a", "../a"), ("/a b", "\"/a b\"")]
        {
            assert_eq!(npm_argument(Path::new(folder)), argument);
        }
    }
}
