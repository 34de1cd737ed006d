//! Checks commands. Names of commands and options come from the programs' own `--help`, those of packages and examples
//! from cargo.

use std::collections::BTreeSet;
use std::rc::Rc;

use cargo_metadata::{Package, TargetKind};
use clap::CommandFactory as _;

use super::usage::Usage;
use super::{Fault, Project, fault, list};
use crate::specs::SPECS;
use crate::steps::STEPS;
use crate::workspace::Failure;

const XTASK: &str = "cargo xtask";

impl Project<'_> {
    /// The first fault in a line of commands.
    pub(super) fn shell(&self, line: &str) -> Result<Fault, Failure> {
        for command in commands(line) {
            let words: Vec<&str> = command.iter().map(String::as_str).collect();
            let fault = match &words[..] {
                ["cargo", words @ ..] => self.cargo(words)?,
                [program, words @ ..] if program.rsplit('/').next() == Some("wingbeat") => {
                    self.arguments("wingbeat", words)?
                }
                _ => None,
            };
            if fault.is_some() {
                return Ok(fault);
            }
        }
        Ok(None)
    }

    /// Checks a command of cargo: its packages and targets, and the arguments that it passes to a program.
    fn cargo(&self, words: &[&str]) -> Result<Fault, Failure> {
        let passed = words.iter().position(|word| *word == "--");
        let (words, passed) = passed.map_or((words, &[][..]), |at| (&words[..at], &words[at + 1..]));
        let value = |names: [&str; 2]| {
            let at = words.iter().position(|word| names.contains(word))?;
            words.get(at + 1).copied().filter(|value| !is_placeholder(value))
        };
        match words {
            ["xtask", "bench", "--profile", _, words @ ..] => {
                return self.cargo(&[&["xtask", "bench"], words].concat());
            }
            ["xtask", "bench", "answers" | "browser-clients" | "guard" | "nodes" | "operations" | "packages", ..] => {
                return Ok(None);
            }
            // The arguments belong to the program `bench`.
            ["xtask", "bench", words @ ..] if !words.is_empty() => return self.arguments("bench", words),
            ["xtask", words @ ..] => return self.arguments(XTASK, words),
            ["run" | "test" | "bench" | "build" | "install", ..] => {}
            _ => return Ok(None),
        }
        if let Some(path) = value(["--path", "--manifest-path"]) {
            return Ok(if self.exists(path) { None } else { fault("a path in the repository", path) });
        }
        let packages: Vec<&Package> = match value(["-p", "--package"]) {
            Some(name) => self.metadata.packages.iter().filter(|package| *package.name == name).collect(),
            None if words.contains(&"--workspace") => self.metadata.packages.iter().collect(),
            None => self.metadata.workspace_default_packages(),
        };
        if packages.is_empty() {
            return Ok(fault("a package of the workspace", value(["-p", "--package"]).unwrap_or_default()));
        }
        for (option, kind) in
            [("--bin", TargetKind::Bin), ("--example", TargetKind::Example), ("--test", TargetKind::Test)]
        {
            let Some(name) = value([option; 2]) else { continue };
            let targets = packages.iter().flat_map(|package| &package.targets);
            let targets = targets.filter(|target| target.is_kind(kind.clone())).map(|target| &target.name);
            let names: Vec<&String> = targets.collect();
            if !names.iter().any(|known| *known == name) {
                let packages: Vec<&str> = packages.iter().map(|package| package.name.as_str()).collect();
                return Ok(fault(&format!("{option} of {} ({})", packages.join(", "), list(names)), name));
            }
        }
        let mut programs = packages.iter().flat_map(|package| &package.targets).filter(|target| target.is_bin());
        match value(["--bin"; 2]).or_else(|| programs.next().map(|target| &*target.name)) {
            Some(program) if words[0] == "run" && !words.contains(&"--example") => self.arguments(program, passed),
            _ => Ok(None),
        }
    }

    /// Checks arguments against the help of the program.
    fn arguments(&self, program: &str, words: &[&str]) -> Result<Fault, Failure> {
        let mut commands = Vec::new();
        let mut words = words.iter().map(|word| word.trim_matches(['[', ']', '(', ')', ',']));
        while let Some(word) = words.next() {
            let usage = self.usage(program, &commands)?;
            let expected = |what: &str, names: String| {
                fault(&format!("{what} of `{}` ({names})", full_name(program, &commands)), word)
            };
            if word.len() > 1 && word.starts_with('-') {
                match usage.options.get(word.split(['=', '[']).next().unwrap_or(word)) {
                    None => return Ok(expected("an option", list(usage.options.keys()))),
                    Some(true) if !word.contains('=') => {
                        words.next();
                    }
                    Some(_) => {}
                }
            } else if is_placeholder(word) {
                if !usage.commands.is_empty() {
                    return Ok(None);
                }
            } else if usage.commands.contains(word) {
                commands.push(word);
            } else if !usage.commands.is_empty() {
                return Ok(expected("a command", list(&usage.commands)));
            } else if !usage.values.is_empty() && !usage.values.contains(word) {
                return Ok(expected("an argument", list(&usage.values)));
            }
        }
        Ok(None)
    }

    fn usage(&self, program: &str, commands: &[&str]) -> Result<Rc<Usage>, Failure> {
        let key = full_name(program, commands);
        if let Some(usage) = self.usages.borrow().get(&key) {
            return Ok(usage.clone());
        }
        let mut usage =
            Usage::parse(&if program == XTASK { xtask_help(commands) } else { (self.help)(program, commands)? });
        if program == XTASK {
            usage.values = match commands {
                ["test"] => STEPS.iter().map(|step| step.name.to_owned()).collect(),
                ["spec"] => SPECS.iter().map(|spec| spec.name.to_owned()).collect(),
                ["fuzz"] => self.fuzz_targets(),
                _ => usage.values,
            };
        }
        let usage = Rc::new(usage);
        self.usages.borrow_mut().insert(key, usage.clone());
        Ok(usage)
    }

    fn fuzz_targets(&self) -> BTreeSet<String> {
        let name = |path: &String| Some(path.strip_prefix("fuzz/fuzz_targets/")?.strip_suffix(".rs")?.to_owned());
        self.files.iter().filter_map(name).collect()
    }
}

/// The name of a program with its commands, such as `wingbeat token sign`.
fn full_name(program: &str, commands: &[&str]) -> String {
    [&[program][..], commands].concat().join(" ")
}

/// The words of each command in a line, without prompt, comments, redirections and assignments of variables.
fn commands(line: &str) -> Vec<Vec<String>> {
    let line = line.trim_start().trim_start_matches("$ ").replace("$(", "; ");
    let (mut commands, mut command) = (Vec::new(), Vec::new());
    for word in shlex::Shlex::new(&line) {
        let is_variable = command.is_empty() && word.contains('=');
        let name = word.trim_end_matches(';');
        if !name.is_empty() && !is_variable && !name.starts_with(['<', '>', '|', '&']) {
            command.push(name.to_owned());
        }
        if word.ends_with(';') || word.starts_with(['|', '&']) {
            commands.push(std::mem::take(&mut command));
        }
    }
    commands.push(command);
    commands
}

/// Whether the reader replaces this word, like `NAME`, `..` or `$TOKEN`.
fn is_placeholder(word: &str) -> bool {
    word.starts_with(['$', '<', '.', '…']) || !word.contains(|char: char| char.is_lowercase() || char == '-')
}

fn xtask_help(commands: &[&str]) -> String {
    let mut program = crate::Arguments::command();
    program.build();
    let command = commands.iter().try_fold(&mut program, |command, name| command.find_subcommand_mut(name));
    command.map(|command| command.render_help().to_string()).unwrap_or_default()
}
