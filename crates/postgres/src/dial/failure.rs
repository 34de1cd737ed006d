//! Explains the errors of tokio-postgres, and collects them while a node tries its hosts.

use std::error::Error as _;
use std::{fmt, io};

use tokio_postgres::Error;
use tokio_postgres::error::SqlState;
use wingbeat_engine::{ConnectError, Fault};

/// Describes an error in one line: with the server's message and hint, or, if the error is not from the server, with
/// all its causes. It leaves out the server's field `DETAIL`, which can quote a row.
pub(crate) fn describe(error: &Error) -> Fault {
    let (mut text, hint) = match error.as_db_error() {
        Some(error) => (error.message().to_owned(), error.hint()),
        None => {
            let is_untrusted = matches!(tls_error(error), Some(rustls::Error::InvalidCertificate(_)));
            let hint = is_untrusted.then_some("the CA file is sslrootcert, by default ~/.postgresql/root.crt");
            (wingbeat_tls::explain(error), hint)
        }
    };
    if let Some(hint) = hint {
        text = format!("{text} ({hint})");
    }
    text.replace(char::is_control, " ").into()
}

/// Why each address has failed so far.
#[derive(Default)]
pub(super) struct Failures {
    causes: Vec<String>,
    has_refusal: bool,
}

impl Failures {
    pub(super) fn add(&mut self, place: &str, cause: impl fmt::Display) {
        let cause = format!("{place}: {cause}");
        if !self.causes.contains(&cause) {
            self.causes.push(cause);
        }
    }

    pub(super) fn add_error(&mut self, place: &str, error: &Error) {
        self.has_refusal |= is_refusal(error);
        self.add(place, describe(error));
    }
}

impl From<Failures> for ConnectError {
    fn from(failures: Failures) -> Self {
        let fault = failures.causes.join("; ").into();
        if failures.has_refusal { Self::Refused(fault) } else { Self::Unreachable(fault) }
    }
}

/// Whether the error lasts until somebody changes a setting.
fn is_refusal(error: &Error) -> bool {
    match error.as_db_error() {
        // PgBouncer uses this code for nearly all of its errors.
        Some(error) if *error.code() == SqlState::PROTOCOL_VIOLATION => {
            let refusals = ["authentication failed", "no such ", "does not exist", "unsupported", "SSL required"];
            refusals.iter().any(|words| error.message().contains(words))
        }
        // These SQLSTATE classes mean a wrong value in `options`, a failed login, an unknown database, and missing
        // privileges.
        Some(error) => ["22", "28", "3D", "42"].iter().any(|class| error.code().code().starts_with(class)),
        // A cause other than an IO error means that the client or the server requires something that the other lacks,
        // such as TLS or a password.
        None => tls_error(error).is_some() || error.source().is_some_and(|cause| !cause.is::<io::Error>()),
    }
}

fn tls_error(error: &Error) -> Option<&rustls::Error> {
    error.source()?.downcast_ref::<io::Error>()?.get_ref()?.downcast_ref()
}
