//! Checks that no library breaks the API of a release. `cargo-semver-checks` compares the JSON of rustdoc. By itself, it
//! would compile all dependencies for each library and each release. So this module builds the JSON, once for each
//! release, and keeps it in `target/semver`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use cargo_metadata::Package;
use serde_json::Value;

use crate::release::{self, RELEASES};
use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};

/// The flags with which `cargo-semver-checks` runs rustdoc.
const RUSTDOC_FLAGS: &str =
    "-Z unstable-options --document-private-items --document-hidden-items --output-format=json --cap-lints=allow";

/// The modules that have become packages. `cargo-semver-checks` follows no re-export into another crate, so such a
/// module of a release is compared with its new package.
const MOVED_MODULES: [MovedModule; 1] =
    [MovedModule { from: "wingbeat-channels", name: "token", to: "wingbeat-token" }];

/// A module at the root of the package `from`, which now re-exports the package `to` under this name.
struct MovedModule {
    from: &'static str,
    name: &'static str,
    to: &'static str,
}

/// The features of a package, each with the entries that it enables.
type Features = BTreeMap<String, Vec<String>>;

/// A published library, in a release or in the checkout.
struct Library {
    package: String,
    features: Features,
    /// The JSON of rustdoc.
    json: PathBuf,
}

/// Compares each library of each release with the current one. A comparison counts as one test.
pub(crate) fn check(workspace: &Workspace) -> Result<Tally, Failure> {
    let releases: Vec<_> = RELEASES.iter().map(|release| released(workspace, release)).collect::<Result<_, _>>()?;
    let current = libraries(workspace, &workspace.target.join("semver/current"))?;
    build(workspace, &current)?;
    if !workspace.try_run(&mut workspace.cargo(["semver-checks", "--version"]))?.0 {
        workspace.run(&mut workspace.cargo(["install", "--locked", "cargo-semver-checks"]))?;
    }
    let (mut passed, mut failures) = (0, Vec::new());
    for (release, libraries) in RELEASES.iter().zip(releases) {
        for old in split_moved_modules(libraries)? {
            match compare(workspace, &old, &current) {
                Ok(()) => passed += 1,
                Err(Failure(output)) => {
                    failures.push(format!("{} breaks the release {release}: {output}", old.package));
                }
            }
        }
    }
    if failures.is_empty() {
        return Ok(Tally::passed(passed));
    }
    Err(Failure(format!("{}\n{passed} passed, {} failed", failures.join("\n"), failures.len())))
}

/// Makes a library of each of the [`MOVED_MODULES`] that a release has. The stored JSON stays as it is.
fn split_moved_modules(mut libraries: Vec<Library>) -> Result<Vec<Library>, Failure> {
    for moved in &MOVED_MODULES {
        let Some(library) = libraries.iter_mut().find(|library| library.package == moved.from) else { continue };
        let mut rest = serde_json::from_slice(&fs::read(&library.json)?)
            .map_err(|error| Failure(format!("expected JSON in {}: {error}", library.json.display())))?;
        let Some(module) = take_module(&mut rest, moved) else { continue };
        let json = library.json.with_extension(format!("{}.json", moved.name));
        fs::write(&json, module.to_string())?;
        library.json.set_extension("rest.json");
        fs::write(&library.json, rest.to_string())?;
        libraries.push(Library { package: moved.to.to_owned(), features: Features::new(), json });
    }
    Ok(libraries)
}

/// Removes a module from the root of rustdoc's JSON, and returns the JSON of a crate whose root is that module.
fn take_module(library: &mut Value, moved: &MovedModule) -> Option<Value> {
    let root_items = format!("/index/{}/inner/module/items", library["root"]);
    let is_moved = |id: &Value| library["index"][id.to_string()]["name"] == moved.name;
    let position = library.pointer(&root_items)?.as_array()?.iter().position(is_moved)?;
    let id = library.pointer_mut(&root_items)?.as_array_mut()?.remove(position);

    let mut module = library.clone();
    let root = &mut module["index"][id.to_string()];
    root["name"] = moved.to.replace('-', "_").into();
    root["inner"]["module"]["is_crate"] = true.into();
    module["root"] = id;
    // An exported macro counts even if no path leads to it. It stays in the old crate.
    module["index"].as_object_mut()?.retain(|_, item| item["inner"].get("macro").is_none());
    Some(module)
}

fn compare(workspace: &Workspace, old: &Library, current: &[Library]) -> Result<(), Failure> {
    let new = current.iter().find(|new| new.package == old.package);
    let new = new.ok_or_else(|| Failure("expected a published library of this name".into()))?;
    compare_features(&old.features, &new.features)?;
    let mut check = workspace.cargo(["semver-checks", "--release-type", "minor", "--package", &old.package]);
    workspace.run(check.arg("--baseline-rustdoc").arg(&old.json).arg("--current-rustdoc").arg(&new.json)).map(drop)
}

/// Each old feature must exist, and still enable the features that it enabled. The JSON has no features, so
/// `cargo-semver-checks` cannot check this. A feature whose name begins with `__` is private.
fn compare_features(old: &Features, new: &Features) -> Result<(), Failure> {
    for feature in old.keys().filter(|feature| !feature.starts_with("__")) {
        let kept = enabled_by(feature, new);
        // A package without the feature `default` behaves as if that feature were empty.
        match enabled_by(feature, old).into_iter().find(|name| *name != "default" && !kept.contains(name)) {
            Some(lost) if lost == feature => return Err(Failure(format!("expected the feature {feature}"))),
            Some(lost) => return Err(Failure(format!("expected the feature {feature} to enable {lost}"))),
            None => {}
        }
    }
    Ok(())
}

/// The features of one package that `feature` enables, directly or not, and `feature` itself if it exists.
fn enabled_by<'a>(feature: &'a str, features: &'a Features) -> BTreeSet<&'a str> {
    let (mut enabled, mut left) = (BTreeSet::new(), vec![feature]);
    while let Some(name) = left.pop() {
        if let Some(entries) = features.get(name)
            && enabled.insert(name)
        {
            // The entry `a/b` also enables the feature `a`, if there is one.
            left.extend(entries.iter().filter_map(|entry| entry.split('/').next()));
        }
    }
    enabled
}

/// The libraries of `release`. Their JSON is built again only for another version of rustdoc, whose format may differ.
fn released(workspace: &Workspace, release: &str) -> Result<Vec<Library>, Failure> {
    release::files(workspace, release)?;
    let folder = workspace.target.join("semver").join(release);
    let (stamp, version) = (folder.join("rustdoc-version"), workspace.output(workspace.command("rustdoc").arg("-V"))?);
    let mut old = workspace.clone();
    old.root = folder.join("source");
    if fs::read(&stamp).is_ok_and(|built_with| built_with == version) {
        return libraries(&old, &folder);
    }
    release::unpack(workspace, release, &old.root)?;
    let libraries = libraries(&old, &folder)?;
    build(&old, &libraries)?;
    fs::write(stamp, version)?;
    Ok(libraries)
}

/// The published libraries of `workspace`, whose JSON belongs in `folder`.
fn libraries(workspace: &Workspace, folder: &Path) -> Result<Vec<Library>, Failure> {
    let library = |package: Package| {
        let name = &package.targets.iter().find(|target| target.is_lib())?.name;
        let json = folder.join(format!("{name}.json"));
        Some(Library { package: package.name.to_string(), features: package.features, json })
    };
    Ok(workspace.published_packages()?.into_iter().filter_map(library).collect())
}

/// Writes the JSON of `libraries`. All releases and the checkout share one build folder, and so the dependencies.
fn build(workspace: &Workspace, libraries: &[Library]) -> Result<(), Failure> {
    let target = workspace.target.join("semver/build");
    let cargo = |arguments: &[&str]| {
        let mut cargo = workspace.cargo(arguments);
        cargo.args(libraries.iter().flat_map(|library| ["--package", &library.package]));
        // rustdoc's JSON is unstable, so it needs `RUSTC_BOOTSTRAP`. That variable would rebuild some dependencies in
        // the usual target folder, so this build has its own.
        cargo.env("CARGO_TARGET_DIR", &target).env("RUSTC_BOOTSTRAP", "1").env("RUSTDOCFLAGS", RUSTDOC_FLAGS);
        cargo
    };
    // Cleans the libraries if the last build was of other sources. Cargo gives a crate the same output files in each
    // release, and compares only modification times. It would otherwise reuse a release's build for the checkout, and
    // no comparison could fail.
    let (stamp, root) = (target.join("last-root"), workspace.root.as_os_str().as_encoded_bytes());
    if !fs::read(&stamp).is_ok_and(|last| last == root) {
        workspace.run(&mut cargo(&["clean", "--locked"]))?;
        workspace.run(workspace.cargo(["clean", "--doc"]).env("CARGO_TARGET_DIR", &target))?;
        fs::create_dir_all(&target)?;
        fs::write(stamp, root)?;
    }
    workspace.run(&mut cargo(&["doc", "--lib", "--no-deps", "--all-features", "--locked"]))?;
    for Library { json, .. } in libraries {
        fs::create_dir_all(json.parent().expect("a folder"))?;
        fs::copy(target.join("doc").join(json.file_name().expect("a file")), json)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_published_libraries_are_compared() {
        let workspace = Workspace::find().unwrap();
        let libraries = libraries(&workspace, &workspace.target).unwrap();
        for (name, is_compared) in [("wingbeat-phoenix", true), ("wingbeat-cli", false), ("wingbeat-bench", false)] {
            assert_eq!(libraries.iter().any(|library| library.package == name), is_compared, "{name}");
        }
    }

    #[test]
    fn a_feature_must_stay_and_enable_what_it_enabled() {
        let features = |text: &str| toml::from_str::<Features>(&text.replace("; ", "\n")).unwrap();
        for (old, new, expected) in [
            ("a = ['dep:x']; default = []", "a = []; b = ['a']", None),
            ("a = []; b = ['a']", "a = []; b = ['c']; c = ['a/d']", None),
            ("__a = []", "b = []", None),
            ("a = []", "b = []", Some("expected the feature a")),
            ("a = []; b = ['a']", "a = []; b = ['a?/d']", Some("expected the feature b to enable a")),
            ("a = []; default = ['a']", "a = []", Some("expected the feature default to enable a")),
        ] {
            let failure = compare_features(&features(old), &features(new)).err();
            assert_eq!(failure.as_ref().map(|Failure(text)| text.as_str()), expected, "{old} -> {new}");
        }
    }
}
