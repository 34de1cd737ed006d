//! The summary of the settings, which a server prints at its start and with `--check`. No line shows a secret.

use wingbeat::channels::hooks::describe_rate_limits;
use wingbeat::prelude::*;
use wingbeat_base::escaped::Escaped;

/// Describes the limits of `config`.
pub(crate) fn limits(config: &Config) -> [String; 2] {
    let transport = &config.transport;
    let per_address = transport.max_connections_per_address().unwrap_or(transport.max_connections);
    let address = if transport.exempts_private_addresses() { "public address" } else { "address" };
    [
        format!("connections: {}, and {per_address} from one {address}", transport.max_connections),
        describe_rate_limits(config),
    ]
}

/// The lines to print. They are indented, so that no program mistakes one for a line such as `listening on`.
pub(crate) fn lines(rules: &[String]) -> impl Iterator<Item = String> {
    std::iter::once("settings:".into()).chain(rules.iter().map(|rule| format!("  {}", Escaped(rule))))
}
