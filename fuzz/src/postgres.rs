//! Checks the reader of PostgreSQL's connection strings: what it finds, it finds again in both forms.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use crate::connection_string::split;

/// The input: a connection string.
pub fn postgres(data: &[u8]) {
    let Ok(pairs) = split(&String::from_utf8_lossy(data)) else { return };
    // Only in a URL, `host=a:1` is a host and a port.
    if pairs.iter().any(|(name, value)| name == "host" && value.contains(':')) {
        return;
    }
    let (mut url, mut keywords) = ("postgres://?".to_owned(), String::new());
    for (name, value) in &pairs {
        url += &format!("{name}={}&", utf8_percent_encode(value, NON_ALPHANUMERIC));
        keywords += &format!("{name}='{}' ", value.replace('\\', r"\\").replace('\'', r"\'"));
    }
    assert_eq!(split(&url).as_ref(), Ok(&pairs));
    assert_eq!(split(&keywords), Ok(pairs));
}
