//! Splits a connection string into its parameters, as libpq does (PostgreSQL's manual, "Connection Strings"). It also
//! reads the URLs of Ecto and SQLAlchemy, so that a node can share the `DATABASE_URL` of an application.
//! This file does no IO.
//!
//! In a malformed string, any part may belong to a password. So errors are constant texts. A string is also refused if
//! libpq would take a part of its password for a host, a user or a database, because later errors show these three
//! values.

use percent_encoding::percent_decode_str;

const NO_FORM: &str = "expected a URL such as postgres://user:password@host/database, or pairs such as \
                       `host=localhost dbname=shop`, with single quotes around a value that has spaces";
const NOT_ENCODED: &str = "expected a URL such as postgres://user:password@host/database?name=value; percent-encode \
                           any of `@ / ? & = %` in a name or a password, such as %40 for `@`";

/// The names and values of parameters, in their order.
pub(super) type Pairs = Vec<(String, String)>;

/// The library for which a URL was written, as its scheme shows.
#[derive(Clone, Copy, PartialEq, Eq)]
enum UrlDialect {
    Libpq,
    Ecto,
    /// SQLAlchemy's `postgresql+DRIVER`, or Django's `postgis`.
    Python,
}

/// Reads a URL, or pairs of the form `name=value`.
pub(crate) fn split(text: &str) -> Result<Pairs, &'static str> {
    let url = text.trim_ascii().split_once("://").and_then(|(scheme, rest)| Some((dialect(scheme)?, rest)));
    let pairs = match url {
        Some((dialect, rest)) => split_url(dialect, rest)?,
        None => split_keywords(text)?,
    };
    for (name, value) in &pairs {
        if value.contains('\0') {
            return Err("expected a connection string without a zero byte");
        }
        let has_password = value.to_ascii_lowercase().contains("password=") || value.contains("://");
        if has_password && !matches!(name.as_str(), "password" | "sslpassword" | "options" | "application_name") {
            return Err("found a password or a URL in the value of another parameter; separate parameters with \
                        spaces, or with `&` in a URL, and write an empty value as ''");
        }
    }
    Ok(pairs)
}

fn dialect(scheme: &str) -> Option<UrlDialect> {
    match (scheme, scheme.split_once('+')) {
        ("postgres" | "postgresql", _) => Some(UrlDialect::Libpq),
        ("ecto", _) => Some(UrlDialect::Ecto),
        ("postgis", _) => Some(UrlDialect::Python),
        (_, Some(("postgres" | "postgresql", driver))) if is_name(driver) => Some(UrlDialect::Python),
        _ => None,
    }
}

fn split_keywords(text: &str) -> Result<Pairs, &'static str> {
    let mut pairs = Pairs::new();
    let mut rest = text.trim_ascii_start();
    while !rest.is_empty() {
        let (name, after) = rest.split_once('=').ok_or(NO_FORM)?;
        let name = name.trim_ascii_end();
        let after = after.trim_ascii_start();
        if !is_name(name) {
            return Err(NO_FORM);
        }
        let (value, after_value) = split_value(after)?;
        pairs.push((name.to_owned(), value));
        rest = after_value.trim_ascii_start();
    }
    Ok(pairs)
}

/// Reads the value at the start of `text`, and returns it with the text after it. A value ends at its closing quote, or
/// without quotes at white space. A backslash escapes the next character.
fn split_value(text: &str) -> Result<(String, &str), &'static str> {
    let is_quoted = text.starts_with('\'');
    let mut chars = text.strip_prefix('\'').unwrap_or(text).chars();
    let mut value = String::new();
    loop {
        match chars.next() {
            None if is_quoted => return Err("expected a closing quote in the connection string"),
            None => break,
            Some('\'') if is_quoted => break,
            Some(space) if !is_quoted && space.is_ascii_whitespace() => break,
            Some('\\') => {
                if let Some(escaped) = chars.next() {
                    value.push(escaped);
                }
            }
            Some(other) => value.push(other),
        }
    }
    Ok((value, chars.as_str()))
}

/// Reads the part of a URL that follows `SCHEME://`.
fn split_url(dialect: UrlDialect, text: &str) -> Result<Pairs, &'static str> {
    let (login, rest) = text.split_once('@').filter(|(login, _)| !login.contains('/')).unwrap_or(("", text));
    let (place, query) = rest.split_once('?').unwrap_or((rest, ""));
    if place.contains('@') || login.contains("?password=") || login.contains("&password=") {
        return Err(NOT_ENCODED);
    }
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let (addresses, database) = place.split_once('/').unwrap_or((place, ""));
    let (hosts, ports): (Vec<_>, Vec<_>) = addresses.split(',').map(split_address).collect::<Result<_, _>>()?;
    let host = hosts.join(",");
    let port = ports.join(",");

    let mut pairs = Pairs::new();
    for (name, value) in
        [("user", user), ("password", password), ("host", &host), ("port", &port), ("dbname", database)]
    {
        if !value.is_empty() {
            pairs.push((name.to_owned(), decode(value)?));
        }
    }
    pairs.extend(split_query(dialect, query)?);
    Ok(pairs)
}

fn split_query(dialect: UrlDialect, query: &str) -> Result<Pairs, &'static str> {
    // libpq takes a `+` in the query literally. The other libraries read it as a space.
    let query = if dialect == UrlDialect::Libpq { query.to_owned() } else { query.replace('+', " ") };
    let mut pairs = Pairs::new();
    for pair in query.split_terminator('&') {
        // A value may contain `=`. libpq refuses that, but other drivers accept it, so URLs with
        // `options=endpoint=name` are in use.
        let (name, value) = pair.split_once('=').ok_or(NOT_ENCODED)?;
        let name = decode(name)?;
        if !is_name(&name) {
            return Err(NOT_ENCODED);
        }
        pairs.push((name, decode(value)?));
    }
    join_hosts(dialect, &mut pairs)?;
    // With `ssl=true`, Ecto's driver verifies the server by the system's roots, so a node does the same for a URL of
    // Ecto. libpq would accept any certificate.
    let is_on = |(name, value): &(String, String)| name == "ssl" && value.eq_ignore_ascii_case("true");
    if dialect == UrlDialect::Ecto && pairs.iter().any(is_on) && !has(&pairs, "sslmode") {
        // The defaults go first, because the last value of a parameter counts. So a `sslrootcert` in the URL overrides
        // its default.
        let defaults = [("sslmode", "verify-full"), ("sslrootcert", "system")];
        pairs.splice(..0, defaults.map(|(name, value)| (name.to_owned(), value.to_owned())));
    }
    Ok(pairs)
}

/// Turns SQLAlchemy's `host=a:1&host=b:2` into libpq's `host=a,b&port=1,2`. For libpq, `host=a&host=b` means only `b`.
/// So in a URL for libpq, repeated `host` parameters become a list only if at least one of them has a port.
fn join_hosts(dialect: UrlDialect, query: &mut Pairs) -> Result<(), &'static str> {
    let values = query.iter().filter(|(name, _)| name == "host").map(|(_, value)| value.as_str());
    let (hosts, ports): (Vec<_>, Vec<_>) = values.map(split_host_parameter).unzip();
    let has_ports = ports.iter().any(|port| !port.is_empty());
    if has_ports && has(query, "port") {
        return Err("expected either host=a:1&host=b:2 or host=a,b&port=1,2, but found a port in both forms");
    }
    if has_ports || (dialect != UrlDialect::Libpq && hosts.len() > 1) {
        let host = hosts.join(",");
        let port = ports.join(",");
        query.retain(|(name, _)| name != "host");
        query.push(("host".to_owned(), host));
        if has_ports {
            query.push(("port".to_owned(), port));
        }
    }
    Ok(())
}

/// Returns the host and the port in the value of a `host` parameter. The port may be empty. A colon does not always
/// begin a port: the folder of a Unix socket and an IPv6 address can contain colons, too.
fn split_host_parameter(value: &str) -> (&str, &str) {
    let is_folder = value.starts_with('/');
    let is_number = |port: &str| !port.is_empty() && port.bytes().all(|byte| byte.is_ascii_digit());
    match split_address(value) {
        Ok((host, port)) if !is_folder && is_number(port) => (host, port),
        _ => (value, ""),
    }
}

fn has(pairs: &Pairs, name: &str) -> bool {
    pairs.iter().any(|(other, _)| other == name)
}

/// Returns the host and the port. Each may be empty.
fn split_address(address: &str) -> Result<(&str, &str), &'static str> {
    const NO_IPV6: &str = "expected an IPv6 address such as [::1] or [::1]:5432";

    let Some(bracketed) = address.strip_prefix('[') else {
        return Ok(address.split_once(':').unwrap_or((address, "")));
    };
    match bracketed.split_once(']') {
        None | Some(("", _)) => Err(NO_IPV6),
        Some((host, "")) => Ok((host, "")),
        Some((host, rest)) => Ok((host, rest.strip_prefix(':').ok_or(NO_IPV6)?)),
    }
}

fn decode(text: &str) -> Result<String, &'static str> {
    if text.split('%').skip(1).any(|rest| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() < 2) {
        return Err(NOT_ENCODED);
    }
    Ok(percent_decode_str(text).decode_utf8().map_err(|_| NOT_ENCODED)?.into_owned())
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}
