//! Reads Erlang terms that do not come from a token. No signature is checked here, so the bytes can come from anybody.

use serde::de::DeserializeOwned;

use crate::etf;

/// Reads a value in Erlang's external term format, which is also the format of a token's data. Atoms are read as
/// strings, tuples as lists, `nil` as `None`, and strings that are not UTF-8 as bytes. Bytes after the term are
/// ignored.
///
/// # Errors
/// The bytes are not a term, or the term is not a `T`. Functions, bit strings and improper lists are refused, and so
/// are terms that nest deeper than 64 levels or would be inflated to more than 1 MiB.
pub fn read_term<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, TermError> {
    let term = etf::decode(bytes).map_err(|error| TermError(error.to_string()))?;
    etf::from_term(term).map_err(|error| TermError(error.to_string()))
}

/// The bytes are not a term, or not one of the expected type. The message says which.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct TermError(String);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terms_are_read_as_what_is_asked_for() {
        let bytes = b"\x83h\x02w\x02oka\x07";
        assert_eq!(read_term(bytes), Ok(("ok".to_owned(), 7)));
        assert!(read_term::<u8>(bytes).unwrap_err().to_string().contains("expected u8"));
        assert_eq!(read_term::<u8>(b"\x01").unwrap_err().to_string(), "term does not begin with the version byte");
    }
}
