//! Reads the commands and options of a program from its help.

use std::collections::{BTreeMap, BTreeSet};

/// The subcommands, values and options that the help of a command lists.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Usage {
    pub(super) commands: BTreeSet<String>,
    /// The possible values of the positional arguments; empty if all values are allowed.
    pub(super) values: BTreeSet<String>,
    /// The options, and whether each takes a value.
    pub(super) options: BTreeMap<String, bool>,
}

impl Usage {
    /// Reads what clap prints for `-h`.
    pub(super) fn parse(help: &str) -> Self {
        let mut usage = Self::default();
        let (mut section, mut arguments) = ("", String::new());
        for line in help.lines() {
            let text = line.trim_start();
            let indent = line.len() - text.len();
            match section {
                _ if indent == 0 => section = line,
                "Commands:" if indent == 2 => usage.commands.extend(text.split(' ').next().map(str::to_owned)),
                "Arguments:" => arguments.extend([text, " "]),
                _ if indent <= 6 && text.starts_with('-') => {
                    let names = text.split("  ").next().unwrap_or(text);
                    let has_value = names.contains(" <") || names.contains(" [<");
                    let names = names.split([' ', ',', '=', '[']).filter(|name| name.starts_with('-'));
                    usage.options.extend(names.map(|name| (name.to_owned(), has_value)));
                }
                _ => {}
            }
        }
        if let Some((_, values)) = arguments.split_once("[possible values: ") {
            let values = values.split(']').next().unwrap_or(values);
            usage.values = values.split(',').map(|value| value.trim().to_owned()).collect();
        }
        usage
    }
}
