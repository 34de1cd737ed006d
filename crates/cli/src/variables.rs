//! The rules that hold for the environment variables of all options.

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
    let is_setting = |text: &str| ["WINGBEAT_", "SUPABASE_", "PGPASSWORD"].iter().any(|start| text.starts_with(start));
    let has_lines = |text: String| text.lines().skip(1).any(|line| is_setting(line) && line.contains('='));
    let mut names = env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    match names.find(|name| is_setting(name) && value(name).is_some_and(has_lines)) {
        Some(name) => Err(format!("{name}: expected one value, found further lines of an env file; close its quotes")),
        None => Ok(()),
    }
}

/// Returns a warning for each secret and each variable whose value has a *leak*: syntax of an env file, such as quotes
/// or a comment, that has become part of the value. The code that uses the value may still refuse it.
pub(crate) fn leaks(command: &Command, matches: &ArgMatches) -> Vec<String> {
    if let Some((name, inner)) = matches.subcommand() {
        return command.find_subcommand(name).map(|command| leaks(command, inner)).unwrap_or_default();
    }
    let warning = |option: &Arg| {
        let name = option.get_env()?.to_str()?;
        let id = option.get_id().as_str();
        let leak = match matches.try_get_many::<Secret>(id) {
            Ok(secrets) => secrets?.find_map(|secret| Leak::find(secret)),
            // A list in a block of YAML ends with a newline.
            Err(_) if matches.value_source(id)? == ValueSource::EnvVariable => {
                Leak::find(value(name)?.trim_end_matches('\n'))
            }
            Err(_) => None,
        };
        Some(format!("--{} or {name}: {}", option.get_long()?, leak?))
    };
    command.get_arguments().filter_map(warning).collect()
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
        // Unless the option is on the command line, clap takes the path as its value, and the parser replaces the path
        // with the file's content. In this way, clap still checks the option for conflicts with others.
        return option.env(variable).value_parser(move |text: &str| {
            let read =
                if text == path { secret::from_file(text.as_ref(), value(&name).is_some()) } else { Ok(text.into()) };
            read.map(Secret).map_err(|why| format!("{variable}: {why}"))
        });
    }
    let Some(text) = env::var_os(&name) else { return option };
    let text = text.to_string_lossy();
    let is_switch = matches!(option.get_action(), ArgAction::SetTrue);
    // Kubernetes sets WINGBEAT_SHARED_PORT for a service with the name `wingbeat-shared`.
    let is_service_link = name.ends_with("_PORT") && text.contains("://");
    // A switch that is off must not conflict with another option, or require one.
    let is_off = is_switch && setting::switch(&text) == Some(false);
    if text.is_empty() || is_service_link || is_off {
        option.env(None)
    } else if is_switch {
        let expected = format!("expected {name}=true or {name}=false");
        option.value_parser(move |text: &str| setting::switch(text).ok_or_else(|| expected.clone() + &Leak::hint(text)))
    } else {
        option
    }
}
