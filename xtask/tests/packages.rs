//! Checks what users get from the registry: the files of each package, the settings for its API docs, and the list of
//! examples.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use cargo_metadata::{Package, Target};

use crate::sources::{METADATA, built_crates, code, read};

const LICENCES: [&str; 2] = ["LICENSE-APACHE", "LICENSE-MIT"];
const EXAMPLES: &str = "crates/wingbeat/examples/README.md";

/// Makes rustdoc name the feature that an item needs. Only a nightly compiler accepts it.
const FEATURE_LABELS: &str = "#![cfg_attr(docsrs, feature(doc_cfg))]";

fn published() -> impl Iterator<Item = &'static Package> {
    METADATA.packages.iter().filter(|package| package.publish.is_none())
}

fn folder(package: &Package) -> &Path {
    package.manifest_path.parent().unwrap().as_std_path()
}

/// The absolute paths of the files in the package of a crate.
fn packaged_files(package: &Package) -> BTreeSet<PathBuf> {
    let list = ["package", "--list", "--allow-dirty", "--package", &package.name];
    let output = Command::new(env!("CARGO")).args(list).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    // The list also has the files that cargo generates.
    let paths = str::from_utf8(&output.stdout).unwrap().lines().map(|line| folder(package).join(line));
    paths.filter_map(|path| path.canonicalize().ok()).collect()
}

fn has(files: &BTreeSet<PathBuf>, path: &Path) -> bool {
    path.canonicalize().is_ok_and(|path| files.contains(&path))
}

/// This is one test, because cargo takes seconds to list the files.
#[test]
fn each_package_has_the_right_files() {
    assert!(published().count() > 0);
    for package in published() {
        let files = packaged_files(package);
        has_a_description_a_readme_and_both_licences(package, &files);
        has_what_its_build_needs_and_no_test_program(package, &files);
    }
}

fn has_a_description_a_readme_and_both_licences(package: &Package, files: &BTreeSet<PathBuf>) {
    let name = &package.name;
    assert!(package.description.is_some() && package.license.is_some(), "{name} needs a description and a licence");
    assert!(package.readme().is_some_and(|path| has(files, path.as_std_path())), "{name} needs a README.md");
    for licence in LICENCES {
        let copy = folder(package).join(licence);
        let is_copy = has(files, &copy) && !copy.is_symlink();
        let original = read(METADATA.workspace_root.join(licence));
        assert!(is_copy && read(&copy) == original, "{name} needs a copy of {licence}");
    }
}

fn has_what_its_build_needs_and_no_test_program(package: &Package, files: &BTreeSet<PathBuf>) {
    for target in &package.targets {
        let is_wanted = !target.is_test() && !target.is_bench();
        assert_eq!(has(files, target.src_path.as_std_path()), is_wanted, "is {} packaged?", target.src_path);
    }
    // Users compile neither unit tests nor the templates of `wingbeat new`.
    let is_template = |path: &Path| path.ancestors().skip(2).any(|folder| folder.ends_with("src/new"));
    let is_test = |path: &Path| path.ends_with("tests.rs") || path.parent().is_some_and(|it| it.ends_with("tests"));
    let sources = files.iter().filter(|path| path.extension().is_some_and(|extension| extension == "rs"));
    for path in sources.filter(|path| !is_test(path) && !is_template(path)) {
        // Markdown files are included only for doctests.
        for line in code(&read(path)).iter().filter(|line| !line.contains("#[doc = ")) {
            let Some((_, rest)) = line.split_once("include_str!(\"") else { continue };
            let included = path.with_file_name(rest.split('"').next().unwrap());
            assert!(has(files, &included), "add {} to `include` of {}", included.display(), package.name);
        }
    }
}

/// The crates use each other's hidden items and `wingbeat-base`, which may change in any release.
#[test]
fn packages_require_the_exact_version_of_each_other() {
    for package in published() {
        let is_another = |name: &str| *package.name != name && published().any(|other| *other.name == name);
        for dependency in package.dependencies.iter().filter(|dependency| is_another(&dependency.name)) {
            let exact = format!("={}", package.version);
            assert_eq!(dependency.req.to_string(), exact, "{} requires {}", package.name, dependency.name);
        }
    }
}

#[test]
fn api_docs_show_all_features_and_name_them() {
    for package in published() {
        let name = &package.name;
        assert!(package.metadata["docs"]["rs"]["all-features"] == true, "{name} needs [package.metadata.docs.rs]");
        for library in package.targets.iter().filter(|target| target.is_lib() && !package.features.is_empty()) {
            assert!(read(&library.src_path).contains(FEATURE_LABELS), "{name} needs {FEATURE_LABELS}");
        }
    }
}

/// The beginning of the command that runs an example, with the features that it needs besides the default ones.
fn command(package: &Package, example: &Target) -> String {
    let is_default = |feature: &str| package.features["default"].iter().any(|default| default == feature);
    let features = example.required_features.iter().map(String::as_str).filter(|feature| !is_default(feature));
    let features = features.collect::<Vec<_>>().join(",");
    let option = if features.is_empty() { "" } else { " --features " };
    format!("cargo run -p {} --example {}{option}{features}", package.name, example.name)
}

#[test]
fn the_list_of_examples_has_the_command_of_each_example() {
    let mut expected = BTreeSet::new();
    for package in published() {
        let examples = package.targets.iter().filter(|target| target.is_example());
        expected.extend(examples.map(|example| command(package, example)));
    }
    let list = read(METADATA.workspace_root.join(EXAMPLES));
    let commands = list.split('`').filter(|code| code.starts_with("cargo run "));
    let listed: BTreeSet<String> = commands.map(|code| code.split(" -- ").next().unwrap().to_owned()).collect();
    assert_eq!(listed, expected, "{EXAMPLES}");
}

/// The crates in a build of the program with only these features.
fn crates_of_program(features: &str) -> String {
    built_crates(&["--package", "wingbeat-cli", "--no-default-features", "--features", features])
}

#[test]
fn brokers_and_the_inspector_can_be_left_out_of_the_program() {
    let (all, least) = (crates_of_program("default"), crates_of_program(""));
    for name in ["wingbeat-nats", "wingbeat-redis", "wingbeat-postgres", "wingbeat-inspector", "ratatui"] {
        let line = format!("\n{name} v");
        assert!(all.contains(&line) && !least.contains(&line), "{name}");
    }
}

/// The manifest of `wingbeat-nats` says why NATS is the exception.
#[test]
fn only_nats_brings_the_test_clock_of_tokio_into_the_program() {
    assert!(!crates_of_program("dev-cert,inspector,postgres,redis").contains("test-util"));
}

#[test]
fn plain_cargo_run_compiles_no_aws_lc() {
    assert!(!built_crates(&[]).contains("aws-lc"));
}

/// The providers that these options of cargo turn on in rustls; `None` if the build has no rustls.
fn tls_providers(options: &[&str]) -> Option<Vec<String>> {
    let crates = built_crates(options);
    let rustls = crates.lines().find(|line| line.starts_with("rustls v"))?;
    Some(rustls.split([' ', ',']).filter(|word| ["aws_lc_rs", "ring"].contains(word)).map(String::from).collect())
}

/// With a second provider, `ClientConfig::builder` would panic in applications.
#[test]
fn each_library_turns_on_only_the_chosen_tls_provider() {
    // Applications do not name the internal crates or the programs.
    let exempt = ["wingbeat-chat", "wingbeat-cli", "wingbeat-engine", "wingbeat-tls"];
    for package in published().filter(|package| !exempt.contains(&package.name.as_str())) {
        let name = package.name.as_str();
        let Some(default) = tls_providers(&["--package", name]) else { continue };
        assert_eq!(default, ["aws_lc_rs"], "{name}");
        let others =
            package.features.keys().filter(|feature| !["aws-lc-rs", "default", "ring"].contains(&feature.as_str()));
        let features = Vec::from_iter(others.map(String::as_str)).join(",");
        let options = ["--package", name, "--no-default-features", "--features", &features];
        assert_eq!(tls_providers(&options).unwrap_or_default(), [""; 0], "{name}");
        assert_eq!(tls_providers(&[&options[..], &["--features", "ring"]].concat()).unwrap(), ["ring"], "{name}");
    }
}

#[test]
fn the_program_has_tls_without_its_default_features() {
    assert_eq!(tls_providers(&["--package", "wingbeat-cli", "--no-default-features"]).unwrap(), ["ring"]);
}
