//! The error for an invalid environment variable.

use wingbeat_base::setting::Leak;

/// An environment variable is invalid.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// A variable has an invalid value.
    #[error("{name} is {value:?}, expected {}{}", expected(name), Leak::hint(value))]
    Value {
        /// The variable.
        name: &'static str,
        /// The invalid value.
        value: String,
    },
    /// A variable is not UTF-8. Its value is not shown, because it may be the secret.
    #[error("{name} is not UTF-8")]
    NotUnicode {
        /// The variable.
        name: &'static str,
    },
    /// The name of a variable begins with `WINGBEAT_`, but there is no such setting.
    #[error("{name} is not a setting{}", advice(nearest))]
    Unknown {
        /// The variable.
        name: String,
        /// The setting that was probably meant; empty if no name is similar.
        nearest: &'static str,
    },
    /// A secret, or the file that should have it, cannot be used.
    #[error("{name}: {reason}")]
    #[non_exhaustive]
    Secret {
        /// The variable.
        name: &'static str,
        /// The cause, without the secret.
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
