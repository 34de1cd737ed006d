//! Parses a list of servers. A URL can contain a password, so no error shows one.

use crate::Fault;

/// The advice in the error for a URL whose password may contain special characters.
const HINT: &str = "percent-encode special characters in a password: / as %2F, ? as %3F, # as %23, a comma as %2C";

/// Calls `parse` with each of the URLs, which are separated by commas.
///
/// # Errors
/// `parse` fails, or a password has a character that would make a part of it the host. The error has the number of the
/// URL and the `example`, and says how to write a password. The errors of `parse` must not show the URL either.
pub fn parse_urls<T>(
    urls: &str,
    example: &str,
    mut parse: impl FnMut(&str) -> Result<T, Fault>,
) -> Result<Vec<T>, Fault> {
    let hint = if urls.contains('@') { format!("; {HINT}") } else { String::new() };
    let parse = |(number, url): (usize, &str)| {
        let parsed = if has_cut_password(url) { Err("it has an @ after its host".into()) } else { parse(url) };
        parsed.map_err(|error| {
            format!("expected URLs such as {example}, number {number} cannot be used: {error}{hint}").into()
        })
    };
    (1..).zip(urls.split(',').map(str::trim)).map(parse).collect()
}

/// Whether the host ends before the last `@`. `nats://shop:12#34@host` is a valid URL, of port 12 on the host `shop`.
fn has_cut_password(url: &str) -> bool {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    // The path of a Unix socket can have any character.
    let is_path = url.split_once(':').is_some_and(|(scheme, _)| scheme.ends_with("unix"));
    !is_path && rest.rsplit_once('@').is_some_and(|(login, _)| login.contains(['/', '?', '#']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_that_would_become_the_host_is_an_error() {
        for (url, is_cut) in [
            ("nats://shop:12#34@host", true),
            ("nats://shop:12/34@host", true),
            ("to?ken@host", true),
            ("nats://shop:a@b%2F@host/?domain=hub", false),
            ("redis://host/3", false),
            ("redis+unix:///run/redis@shop.sock", false),
            ("unix:/run/redis.sock?pass=a@b", false),
        ] {
            assert_eq!(parse_urls(url, "nats://host", |_| Ok(())).is_err(), is_cut, "{url}");
        }
    }

    #[test]
    fn only_urls_with_credentials_get_the_hint() {
        let error = |urls| {
            let parse = |url: &str| if url == "a" { Ok(()) } else { Err("no".into()) };
            parse_urls(urls, "a", parse).unwrap_err().to_string()
        };
        assert_eq!(error("a, b"), "expected URLs such as a, number 2 cannot be used: no");
        assert_eq!(error("se,cret@a"), format!("expected URLs such as a, number 1 cannot be used: no; {HINT}"));
    }
}
