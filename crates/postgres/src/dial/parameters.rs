//! The parameters of a connection string, and the environment variables that give their defaults. No error shows a
//! parameter's value.

use std::collections::BTreeMap;
use std::str::FromStr;

use super::syntax;

/// The parameters that have an effect, each with its environment variable.
const SUPPORTED: &[(&str, Option<&str>)] = &[
    ("application_name", Some("PGAPPNAME")),
    ("channel_binding", Some("PGCHANNELBINDING")),
    ("connect_timeout", Some("PGCONNECT_TIMEOUT")),
    ("dbname", Some("PGDATABASE")),
    ("fallback_application_name", None),
    ("gssencmode", Some("PGGSSENCMODE")),
    ("host", Some("PGHOST")),
    ("hostaddr", Some("PGHOSTADDR")),
    ("keepalives", None),
    ("keepalives_count", None),
    ("keepalives_idle", None),
    ("keepalives_interval", None),
    ("options", Some("PGOPTIONS")),
    ("passfile", Some("PGPASSFILE")),
    ("password", Some("PGPASSWORD")),
    ("port", Some("PGPORT")),
    // `socket_dir` and `ssl` are not parameters of libpq. Ecto has both, and asyncpg has `ssl`.
    ("socket_dir", None),
    ("ssl", None),
    ("ssl_max_protocol_version", Some("PGSSLMAXPROTOCOLVERSION")),
    ("ssl_min_protocol_version", Some("PGSSLMINPROTOCOLVERSION")),
    ("sslcert", Some("PGSSLCERT")),
    ("sslcertmode", Some("PGSSLCERTMODE")),
    ("sslkey", Some("PGSSLKEY")),
    ("sslmode", Some("PGSSLMODE")),
    ("sslnegotiation", Some("PGSSLNEGOTIATION")),
    ("sslrootcert", Some("PGSSLROOTCERT")),
    ("sslsni", Some("PGSSLSNI")),
    ("target_session_attrs", Some("PGTARGETSESSIONATTRS")),
    ("tcp_user_timeout", None),
    ("user", Some("PGUSER")),
];

/// The parameters that cause an error, because they would select another server or add a check that the adapter lacks.
/// Each has its environment variable, and advice on what to do instead.
const UNSUPPORTED: &[(&str, &str, &str)] = &[
    ("require_auth", "PGREQUIREAUTH", "use channel_binding=require, which accepts only SCRAM"),
    ("requirepeer", "PGREQUIREPEER", "protect the folder of the Unix socket instead"),
    ("requiressl", "PGREQUIRESSL", "use sslmode"),
    ("service", "PGSERVICE", "put the parameters of the service into the connection string"),
    ("sslcrl", "PGSSLCRL", "remove it to connect without a check for revoked certificates"),
    ("sslcrldir", "PGSSLCRLDIR", "remove it to connect without a check for revoked certificates"),
];

const IGNORED: &[&str] = &[
    "client_encoding",
    "gssdelegation",
    "gsslib",
    "krbsrvname",
    "load_balance_hosts",
    "max_protocol_version",
    "sslcompression",
    // The password of the key can be ignored, because an encrypted key causes an error when the file is read.
    "sslpassword",
    // Hosting providers add the following parameters to their URLs, for Prisma and node-postgres.
    "connection_limit",
    "pgbouncer",
    "pool_timeout",
    "schema",
    "supa",
    "uselibpqcompat",
    // The following parameters configure the pool of Ecto, or a driver of SQLAlchemy.
    "async_fallback",
    "command_timeout",
    "idle_interval",
    "max_overflow",
    "pool_count",
    "pool_size",
    "prepare_threshold",
    "prepared_statement_cache_size",
    "queue_interval",
    "queue_target",
    "statement_cache_size",
    "timeout",
];

/// The values of the supported parameters. The type has no `Debug`, because one of the values is the password.
pub(super) struct ConnectionParameters(BTreeMap<String, String>);

impl ConnectionParameters {
    /// Reads a connection string. If a parameter appears twice, the last value counts. For a missing parameter,
    /// `variable` looks up its environment variable.
    pub(super) fn parse(text: &str, variable: impl Fn(&str) -> Option<String>) -> Result<Self, String> {
        let variable = |name: &str| variable(name).filter(|value| !value.is_empty());
        let mut values = BTreeMap::new();
        for (name, value) in syntax::split(text)? {
            let is_known = SUPPORTED.iter().any(|(known, _)| *known == name)
                || UNSUPPORTED.iter().any(|(known, ..)| *known == name);
            if is_known {
                values.insert(name, value);
            } else if !IGNORED.contains(&name.as_str()) {
                return Err(unknown(&name, text));
            }
        }
        for (name, source, advice) in UNSUPPORTED {
            if values.remove(*name).or_else(|| variable(source)).is_some_and(|value| !value.is_empty()) {
                return Err(format!("the parameter {name} (or {source}) is not supported; {advice}"));
            }
        }
        for &(name, source) in SUPPORTED {
            if let Some(value) = source.and_then(variable) {
                values.entry(name.to_owned()).or_insert(value);
            }
        }
        Ok(Self(values))
    }

    /// Returns the value of the parameter `name`, unless it is missing or empty.
    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    pub(super) fn list(&self, name: &str) -> Vec<&str> {
        self.text(name).map(|list| list.split(',').collect()).unwrap_or_default()
    }

    /// Parses a parameter as a whole number. A negative number becomes 0, which callers take as "use the default" or
    /// "off".
    pub(super) fn number(&self, name: &str) -> Result<Option<u32>, String> {
        let number = self.text(name).map(|text| i32::from_str(text.trim())).transpose();
        Ok(number.map_err(|_| expected("a whole number", name))?.map(|number| number.try_into().unwrap_or(0)))
    }

    /// Looks up the parameter's value among the words of `choices`, and returns what that word stands for. Any other
    /// value is an error.
    pub(super) fn choice<T: Copy>(&self, name: &str, choices: &[(&str, T)]) -> Result<Option<T>, String> {
        let Some(value) = self.0.get(name) else { return Ok(None) };
        if let Some((_, meaning)) = choices.iter().find(|(word, _)| word.eq_ignore_ascii_case(value)) {
            return Ok(Some(*meaning));
        }
        let words: Vec<_> = choices.iter().map(|(word, _)| *word).collect();
        Err(expected(&format!("one of {}", words.join(", ")), name))
    }
}

/// The error for a wrong value of the parameter `name`. It also names the parameter's environment variable, because the
/// value may come from there.
pub(super) fn expected(what: &str, name: &str) -> String {
    match SUPPORTED.iter().find(|(known, _)| *known == name) {
        Some((_, Some(variable))) => format!("expected {what} for {name} (or {variable})"),
        _ => format!("expected {what} for {name}"),
    }
}

/// The error for an unknown parameter. It leaves out the name if that may be a part of a password that lacks its quotes
/// or its percent-encoding.
fn unknown(name: &str, text: &str) -> String {
    let follows_password = text.split_once("password").is_some_and(|(before, _)| !before.contains(&format!("{name}=")));
    if follows_password || text.split_once('?').is_some_and(|(_, query)| query.contains('@')) {
        return "the connection string has an unknown parameter, which may be a part of the password; correct its \
                name, or put the password in single quotes (in a URL, percent-encode it)"
            .to_owned();
    }
    format!("the connection string has the unknown parameter {name}; correct or remove it")
}
