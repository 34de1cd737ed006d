//! The names whose values look secret. The clients, the server and the inspector all mask by these rules.

/// A value is a secret if its name contains one of these words.
const WORDS: &[&str] = &[
    "token",
    "secret",
    "passw",
    "passcode",
    "passphrase",
    "pwd",
    "apikey",
    "api_key",
    "api-key",
    "accesskey",
    "access_key",
    "access-key",
    "privatekey",
    "private_key",
    "private-key",
    "auth",
    "cookie",
    "credential",
    "signature",
    "session",
    "jwt",
    "ticket",
    "bearer",
];

/// A value is a secret if its whole name, or a whole [part](name_parts) of it, is one of these.
const NAMES: &[&str] = &["key", "code", "sig", "sid", "otp", "pin", "pass"];

/// Headers that hold a URL, which may contain a secret. Proxies use the `x-` headers to pass on the request target.
const URL_HEADERS: &[&str] = &[
    "content-location",
    "link",
    "location",
    "origin",
    "referer",
    "refresh",
    "x-envoy-original-path",
    "x-forwarded-uri",
    "x-original-uri",
    "x-original-url",
];

/// Whether the name of a variable or a field suggests that its value is a secret.
#[must_use]
pub fn is_secret_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    WORDS.iter().any(|word| name.contains(word)) || name_parts(&name).any(|part| NAMES.contains(&part))
}

/// As [`is_secret_name`], for a header. Here, `key` counts anywhere in the name, as in `x-functions-key`. In a payload,
/// that would also hide ordinary fields such as `keyword`.
#[must_use]
pub fn is_secret_header(name: &str) -> bool {
    is_secret_name(name) || name.to_ascii_lowercase().contains("key")
}

/// Whether the value of this header is a URL.
#[must_use]
pub fn is_url_header(name: &str) -> bool {
    URL_HEADERS.iter().any(|header| name.eq_ignore_ascii_case(header))
}

/// The parts of a nested name such as `user[pin]` or `user.pin`.
pub fn name_parts(name: &str) -> impl Iterator<Item = &str> {
    name.split(['[', ']', '.'])
}
