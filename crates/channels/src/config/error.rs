//! The error for an invalid environment variable.

use wingbeat_base::setting::Leak;

/// The error returned when an environment variable is invalid.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// A variable has an invalid value.
    #[error("{name} is {value:?}, expected {}{}", expected(name), Leak::hint(value))]
    Value {
        /// The name of the variable.
        name: &'static str,
        /// The invalid value.
        value: String,
    },
    /// A variable isn't valid UTF-8. The error omits the value, because it could be a secret.
    #[error("{name} is not UTF-8")]
    NotUnicode {
        /// The name of the variable.
        name: &'static str,
    },
    /// A variable starts with `WINGBEAT_` but isn't a known setting.
    #[error("{name} is not a setting{}", advice(nearest))]
    Unknown {
        /// The name of the variable.
        name: String,
        /// The setting you probably meant, or an empty string if no setting has a similar name.
        nearest: &'static str,
    },
    /// A secret is invalid, or the file that should contain it can't be used.
    #[error("{name}: {reason}")]
    #[non_exhaustive]
    Secret {
        /// The name of the variable.
        name: &'static str,
        /// A description of the problem. It never includes the secret.
        reason: String,
    },
}

wingbeat_base::debug_as_sentence!(ConfigError);

fn advice(nearest: &str) -> String {
    match nearest {
        "" => "; remove it, or give your own variable another prefix than WINGBEAT_".into(),
        _ => format!(", did you mean {nearest}?"),
    }
}

fn expected(name: &str) -> &'static str {
    match name {
        "PORT" => "a port such as 4000",
        "WINGBEAT_LISTEN" => "an address such as 127.0.0.1:4000",
        "WINGBEAT_MEMORY" => "a size of at least 16MiB, such as 512MiB, 2GiB or a number of bytes",
        "WINGBEAT_SHARED_LOG_SIZE" => "a size of at least 4MiB, such as 25MiB, 2GiB or a number of bytes",
        "WINGBEAT_SEND_BUFFER_SIZE" => "a size from 4KiB to 1GiB, such as 128KiB or a number of bytes",
        "WINGBEAT_RATE_LIMITS" => "on, off or dry_run",
        name if name.ends_with("_RATE") => "a rate such as 20/s, 20/s:100 or 30/min, or off",
        _ => "a number above 0",
    }
}
