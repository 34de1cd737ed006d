//! Checks the parser of PostgreSQL's connection strings. The parsed settings are written as a URL and as keywords, and
//! both forms must parse to the same settings again.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use crate::dial::syntax::split;

/// The input: a connection string.
pub fn postgres(data: &[u8]) {
    let Ok(pairs) = split(&String::from_utf8_lossy(data)) else { return };
    // Skips a host with a colon, because the two forms read it differently: only in a URL is `host=a:1` a host and a
    // port.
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
