//! The rules that hold for the environment variables of all options.
//!
//! Before clap parses the command line, `prepare` adapts each option to the value of its variable. After the parsing,
//! `leaks` and `check_lines` look for values that a mistake in an env file has damaged.

use std::env;

use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command};
use wingbeat_base::setting::{self, Leak, secret};

use crate::secret::Secret;

/// Each of these names a file with the value of the variable without `_FILE`, whose option must be a [`Secret`].
const FILE_VARIABLES: [&str; 12] = [
    "WINGBEAT_API_KEY_FILE",
    "WINGBEAT_INSPECT_FILE",
    "WINGBEAT_JWT_SECRET_FILE",
    "WINGBEAT_JWT_SECRET_BASE64_FILE",
    "WINGBEAT_WEBHOOK_FILE",
    "WINGBEAT_WEBHOOK_SECRET_FILE",
    "WINGBEAT_NATS_FILE",
    "WINGBEAT_REDIS_FILE",
    "WINGBEAT_POSTGRES_FILE",
    "SUPABASE_JWT_SECRET_FILE",
    "SUPABASE_ANON_KEY_FILE",
    "SUPABASE_SECRET_KEY_FILE",
];

/// The names of the variables with settings begin with one of these.
const SETTING_PREFIXES: [&str; 3] = ["WINGBEAT_", "SUPABASE_", "PGPASSWORD"];

/// Adapts the options of `program` to the variables that are set.
pub(crate) fn prepare(program: Command) -> Command {
    // The program itself has the options of `serve`. Their variables must not stop another command.
    let has_command = env::args_os().nth(1).is_some_and(|word| program.find_subcommand(word).is_some());
    prepare_command(if has_command { program.mut_args(|option| option.env(None)) } else { program })
}

/// The value of a variable, unless it is empty. Templates of deployments often leave unused ones empty.
pub(crate) fn value(name: &str) -> Option<String> {
    env::var_os(name).filter(|value| !value.is_empty()).map(|value| value.to_string_lossy().into_owned())
}

/// Refuses a variable that holds further lines of its env file. Their settings are lost, and an error or the summary
/// of the settings would show their secrets.
pub(crate) fn check_lines() -> Result<(), String> {
    for (name, _) in env::vars_os() {
        let Ok(name) = name.into_string() else { continue };
        if starts_with_setting(&name) && value(&name).is_some_and(|text| has_further_settings(&text)) {
            return Err(format!("{name}: expected one value, found further lines of an env file; close its quotes"));
        }
    }
    Ok(())
}

fn starts_with_setting(text: &str) -> bool {
    SETTING_PREFIXES.iter().any(|prefix| text.starts_with(prefix))
}

/// Whether a line after the first one looks like `WINGBEAT_NAME=value`.
fn has_further_settings(text: &str) -> bool {
    text.lines().skip(1).any(|line| starts_with_setting(line) && line.contains('='))
}

/// Returns a warning for each secret and each variable whose value has a *leak*: syntax of an env file, such as quotes
/// or a comment, that has become part of the value. The code that uses the value may still refuse it.
pub(crate) fn leaks(command: &Command, matches: &ArgMatches) -> Vec<String> {
    if let Some((name, inner)) = matches.subcommand() {
        return command.find_subcommand(name).map(|command| leaks(command, inner)).unwrap_or_default();
    }
    command.get_arguments().filter_map(|option| leak_warning(option, matches)).collect()
}

/// The warning for one option. `None` if the option has no variable, or its value has no leak.
fn leak_warning(option: &Arg, matches: &ArgMatches) -> Option<String> {
    let name = option.get_env()?.to_str()?;
    let id = option.get_id().as_str();
    let leak = match matches.try_get_many::<Secret>(id) {
        // A secret is checked wherever it comes from.
        Ok(Some(mut secrets)) => secrets.find_map(|secret| Leak::find(secret))?,
        Ok(None) => return None,
        // The option is no secret, so it is checked only if its value comes from the variable.
        Err(_) if matches.value_source(id) == Some(ValueSource::EnvVariable) => {
            let text = value(name)?;
            // A list in a block of YAML ends with a newline.
            Leak::find(text.trim_end_matches('\n'))?
        }
        Err(_) => return None,
    };
    let flag = option.get_long()?;
    Some(format!("--{flag} or {name}: {leak}"))
}

fn prepare_command(command: Command) -> Command {
    command.mut_subcommands(prepare_command).mut_args(prepare_option)
}

/// Adapts one option to its variable: reads a secret from the file that `NAME_FILE` names, ignores a variable that
/// counts as not set, and lets a switch accept all usual words for on and off.
fn prepare_option(option: Arg) -> Arg {
    let Some(name) = option.get_env().map(|name| name.to_string_lossy().into_owned()) else { return option };
    let file_variable = FILE_VARIABLES.into_iter().find(|file| file.strip_suffix("_FILE") == Some(&name));
    if let Some(variable) = file_variable
        && let Some(path) = value(variable)
    {
        return with_secret_from_file(option, name, variable, path);
    }

    let Some(text) = env::var_os(&name) else { return option };
    let is_switch = matches!(option.get_action(), ArgAction::SetTrue);
    if counts_as_unset(&name, &text.to_string_lossy(), is_switch) {
        option.env(None)
    } else if is_switch {
        with_switch_words(option, &name)
    } else {
        option
    }
}

/// Makes `option` read its secret from the file at `path`, which is the value of `file_variable`. `name` is the
/// option's own variable.
///
/// Unless the option is on the command line, clap takes the path as its value, and the parser replaces the path with
/// the file's content. In this way, clap still checks the option for conflicts with others.
fn with_secret_from_file(option: Arg, name: String, file_variable: &'static str, path: String) -> Arg {
    option.env(file_variable).value_parser(move |text: &str| -> Result<Secret, String> {
        if text != path {
            // The secret itself is on the command line.
            return Ok(Secret(text.to_owned()));
        }
        let has_own_variable = value(&name).is_some();
        let read = if name.ends_with("_BASE64") { secret::from_base64_file } else { secret::from_file };
        read(text.as_ref(), has_own_variable).map(Secret).map_err(|why| format!("{file_variable}: {why}"))
    })
}

/// Whether an option must ignore its variable `name`, which has the value `text`.
fn counts_as_unset(name: &str, text: &str, is_switch: bool) -> bool {
    // Kubernetes sets WINGBEAT_SHARED_PORT for a service with the name `wingbeat-shared`.
    let is_service_link = name.ends_with("_PORT") && text.contains("://");
    // A switch that is off must not conflict with another option, or require one.
    let is_off = is_switch && setting::switch(text) == Some(false);
    text.is_empty() || is_service_link || is_off
}

/// Lets a switch accept all usual words for on and off in its variable `name`.
fn with_switch_words(option: Arg, name: &str) -> Arg {
    let expected = format!("expected {name}=true or {name}=false");
    option.value_parser(move |text: &str| setting::switch(text).ok_or_else(|| expected.clone() + &Leak::hint(text)))
}
