//! `wingbeat serve --help`: its example, the groups of its options, and the page of the manual that lists them.

use std::collections::BTreeSet;

use crate::support::{run, wingbeat};

fn help() -> String {
    run(&["serve", "--help"], b"").stdout
}

/// The name of each option with its heading, in the order of the help.
fn options(help: &str) -> Vec<(&str, &str)> {
    let mut options = Vec::new();
    let mut heading = "";
    for line in help.lines() {
        if !line.starts_with(' ') {
            heading = line.trim_end_matches(':');
        } else if let Some(rest) = line.strip_prefix("      --").or(line.strip_prefix("  -h, --")) {
            options.push((rest.split([' ', '[']).next().unwrap(), heading));
        }
    }
    options
}

/// The options and variables that `text` names, such as `--listen` and `WINGBEAT_LISTEN`.
fn settings(text: &str) -> BTreeSet<&str> {
    let words = text.split(|character: char| !character.is_ascii_alphanumeric() && !matches!(character, '-' | '_'));
    let prefixes = ["--", "WINGBEAT_", "SUPABASE_"];
    words.filter(|word| *word == "PORT" || prefixes.iter().any(|prefix| word.starts_with(*prefix))).collect()
}

#[test]
fn the_manual_lists_the_same_options_and_variables_as_the_help() {
    let help = help();
    let mut in_help = settings(&help);
    in_help.remove("--help");

    // A setting counts as listed only if the first cell of a table row names it.
    let rows = include_str!("../../../docs/guide/environment.md").lines().filter(|line| line.starts_with("| `"));
    let in_manual: BTreeSet<&str> = rows.filter_map(|row| row.split('|').nth(1)).flat_map(settings).collect();

    let missing: Vec<_> = in_help.difference(&in_manual).collect();
    assert!(missing.is_empty(), "add {missing:?} to a table in docs/guide/environment.md");
    let unknown: Vec<_> = in_manual.difference(&in_help).collect();
    assert!(unknown.is_empty(), "docs/guide/environment.md lists {unknown:?}, but `serve --help` does not");
}

#[test]
fn the_help_begins_with_an_example_and_the_options_of_a_first_server() {
    let help = help();
    assert!(help.lines().nth(2).unwrap().starts_with("Example:"), "{help}");
    let first: Vec<_> = options(&help).into_iter().map(|(name, _)| name).take(8).collect();
    assert_eq!(first, ["jwt-secret", "api-key", "allow", "public", "history", "origin", "listen", "check"]);
    assert_eq!(run(&["serve", "-h"], b"").stdout, help);
    assert_eq!(run(&["help", "serve"], b"").stdout, help);
}

#[test]
fn each_option_has_a_group() {
    let help = help();
    let mut headings: Vec<_> = options(&help).into_iter().map(|(_, heading)| heading).collect();
    headings.dedup();
    let expected = [
        "Common options",
        "Other token keys and claims",
        "HTTP API and webhook",
        "Connections",
        "Network, TLS and proxies",
        "Clustering",
        "Monitoring",
        "Supabase clients",
        "Other options",
    ];
    assert_eq!(headings, expected, "give each option a group in src/serve_help.rs");
}

#[test]
fn the_demo_has_its_options_in_the_same_groups() {
    let (of_serve, of_demo) = (help(), run(&["demo", "--help"], b"").stdout);
    let (of_serve, of_demo) = (options(&of_serve), options(&of_demo));
    for name in ["listen", "tls-cert", "nats", "redis", "postgres", "inspect"] {
        assert!(of_demo.iter().any(|(option, _)| *option == name), "--{name}");
    }
    for option in of_demo {
        assert!(of_serve.contains(&option), "{option:?}");
    }
}

#[test]
fn the_example_has_valid_settings() {
    let help = help();
    let example = help.lines().find_map(|line| line.strip_prefix("  wingbeat ")).unwrap();
    let args: Vec<_> = example.split(' ').map(|word| word.trim_matches('\'')).collect();
    let mut command = wingbeat(&args);
    for (index, export) in help.lines().filter_map(|line| line.strip_prefix("  export ")).enumerate() {
        let name = export.strip_suffix("=$(openssl rand -hex 32)").unwrap();
        command.env(name, format!("{index}123456789abcdef").repeat(4));
    }
    let output = command.arg("--check").output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stdout).contains("inbox:{sub}"), "{output:?}");
}
