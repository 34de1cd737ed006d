//! Explains the errors of tokio-postgres, and collects them while a node tries its hosts.

use std::error::Error as _;
use std::{fmt, io};

use tokio_postgres::Error;
use tokio_postgres::error::SqlState;
use wingbeat_engine::{ConnectError, Fault};

/// The advice for a server that does not answer as PostgreSQL does.
pub(super) const OTHER_SERVICE: &str = "check that the port leads to a running PostgreSQL";

/// Describes an error in one line: with the server's message and hint, or, if the error is not from the server, with
/// all its causes. It leaves out the server's field `DETAIL`, which can quote a row.
pub(crate) fn describe(error: &Error) -> Fault {
    let (mut text, hint) = match error.as_db_error() {
        Some(error) => (error.message().to_owned(), error.hint()),
        None => {
            let is_untrusted = matches!(wingbeat_tls::cause(error), Some(rustls::Error::InvalidCertificate(_)));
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
        match advice(error) {
            Some(advice) => self.add(place, format!("{} ({advice})", describe(error))),
            None => self.add(place, describe(error)),
        }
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
        None => wingbeat_tls::cause(error).is_some() || error.source().is_some_and(|cause| !cause.is::<io::Error>()),
    }
}

/// What a failed attempt to connect probably means, unless [`describe`] says so already.
fn advice(error: &Error) -> Option<&'static str> {
    let text = describe(error).to_string();
    let says = |words: &str| text.contains(words);
    Some(match error.as_db_error() {
        Some(_) if says("valid client certificate") => "give one with sslcert=FILE and sslkey=FILE",
        Some(_) if says("certificate authentication failed") => {
            "the common name of the client certificate must be the user, or be mapped to it in pg_ident.conf"
        }
        Some(_) if says("password authentication failed") => "check the user and the password",
        Some(_) if says("pg_hba.conf") && says("no encryption") => {
            "pg_hba.conf must allow this host, user and database; if it does so with hostssl, use sslmode=require"
        }
        Some(_) => return None,
        None if wingbeat_tls::cause(error).is_some() => return None,
        None if says("server does not support TLS") => {
            "set ssl = on in the server, or use sslmode=prefer; if it is on, the port may belong to another service"
        }
        None if says("password missing") => "the server asks for a password: put it into the URL or PGPASSWORD",
        // The server has accepted the connection, but has ended it or has sent something else.
        None if error.is_closed() || says("communicating with") || says("unexpected message") || says("parsing") => {
            OTHER_SERVICE
        }
        None => return None,
    })
}
