//! The hooks with which `wingbeat serve` makes, checks and describes its settings.

use wingbeat_transport::listen::ListenAddress;

use crate::api::ApiOptions;
use crate::config::Config;
use crate::endpoint::Endpoint;
use crate::socket::MountOptions;
use crate::token::{SecretError, Tokens};

/// The default options for the socket of the standalone server. Unlike an application's, its rejections have public
/// reasons, all its channels handle `reauth` and `phx_presence`, and their joins bring no data of their own.
#[must_use]
pub fn standalone_mount_options() -> MountOptions {
    MountOptions {
        has_public_reasons: true,
        renews_channels: true,
        takes_presence_states: true,
        has_plain_joins: true,
        ..MountOptions::new()
    }
}

/// The default options for the socket of Supabase's clients, whose protocol has no close with a reason.
#[must_use]
pub fn supabase_mount_options() -> MountOptions {
    MountOptions { tells_revocations: false, ..MountOptions::new() }
}

/// Checks the secret of `config`, if it has one, without starting an endpoint.
///
/// # Errors
/// The secret is too short.
pub fn check_secret(config: &Config) -> Result<(), SecretError> {
    if let Some(secret) = &config.secret_key_base {
        Tokens::new(secret.clone())?;
    }
    Ok(())
}

/// Checks and counts the keys of `options`, without starting an endpoint.
///
/// # Errors
/// A key is invalid. The text says why.
pub fn count_api_keys(options: &ApiOptions) -> Result<usize, String> {
    options.check_keys()
}

/// Describes the rate limits of `config` in one line, for the summary of the settings.
#[must_use]
pub fn describe_rate_limits(config: &Config) -> String {
    let limits = &config.rate_limits;
    let rates = [
        ("connects", limits.connects),
        ("joins", limits.joins),
        ("messages", limits.messages),
        ("refusals", limits.refusals),
        ("API", limits.api_calls),
    ];
    let rates = rates.map(|(name, rate)| rate.map_or_else(|| format!("{name} off"), |rate| format!("{name} {rate}")));
    format!("rates{}: {}", if limits.dry_run { ", only logged" } else { "" }, rates.join(", "))
}

/// The address of the endpoint's first listener.
pub fn listen_address(endpoint: &Endpoint) -> &ListenAddress {
    &endpoint.address
}
