//! `--replay` and `--compare`: prints how a new session or another recording differs from a recording.

use std::io::{self, IsTerminal as _};
use std::process::ExitCode;

use wingbeat::inspector::hooks::{Entry, Ignored, Pace, ReplayError, ReplayOptions, Session, compare, replay};

use super::{ReplayArgs, read};
use crate::connection_args::ConnectionArgs;
use crate::console::readable;
use crate::exit::Failure;
use crate::output;

impl ReplayArgs {
    /// Prints the differences. The exit status shows whether there are any.
    pub(super) async fn run(
        &self,
        entries: &[Entry],
        connection_args: &ConnectionArgs,
        shows_secrets: bool,
    ) -> Result<ExitCode, Failure> {
        let mut then = self.session(entries)?;
        let mut now = match (&self.replay, &self.compare) {
            (Some(url), _) => {
                replay(&then, url, &self.options(url, connection_args)?).await.map_err(|error| match error {
                    ReplayError::Connect(error) => Failure::from(error),
                    ReplayError::MaskedUrl(_) | ReplayError::MaskedMessage(_) => Failure::input(format!(
                        "{error}; supply the real value with --set NAME=VALUE, or record with --show-secrets"
                    )),
                    error => Failure::input(error.to_string()),
                })?
            }
            (None, Some(path)) => self.session(&read(path)?)?,
            (None, None) => return Ok(ExitCode::SUCCESS),
        };
        if !shows_secrets {
            then.mask();
            now.mask();
        }
        let differences = compare(&then, &now, &Ignored::new(&self.ignore));
        if differences.is_empty() && then.messages.is_empty() {
            return Err(Failure::input(
                "the recorded connection has no messages, so none were compared; choose another with --connection",
            ));
        }
        let is_terminal = io::stdout().is_terminal();
        for difference in &differences {
            let line = difference.to_string();
            output::print(if is_terminal { readable(&line) } else { line.as_str().into() })?;
        }
        let before = then.messages.len();
        let after = now.messages.len();
        let count = differences.len();
        output::remark(format_args!("messages then: {before}, now: {after}; differences: {count}"));
        Ok(if differences.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    fn session(&self, entries: &[Entry]) -> Result<Session, Failure> {
        let accepted = entries.iter().find_map(|entry| match entry {
            Entry::Open(connection) if connection.handshake.is_accepted() => Some(connection.id),
            _ => None,
        });
        let id = self.connection.or(accepted);
        let id = id.ok_or_else(|| Failure::input("the recording has no connection that the server accepted"))?;
        Session::of(entries, id).ok_or_else(|| Failure::input(format!("the recording has no connection {id}")))
    }

    fn options(&self, url: &str, connection_args: &ConnectionArgs) -> Result<ReplayOptions, Failure> {
        let options = ReplayOptions::default().with_connect(connection_args.options(url)?);
        let options = options.with_pace(self.speed.map_or(Pace::Replies, Pace::Timed));
        Ok(self.set.iter().cloned().fold(options, ReplayOptions::with_variable))
    }
}
