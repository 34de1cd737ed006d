//! Reads public keys from PEM: of X.509 (RFC 5280 §4.1.2.7), of PKCS #1 (RFC 8017 §A.1.1), and in certificates. The
//! input may be a private key by mistake, so no error quotes it.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use der::{Encode as _, Tag, TagNumber};
use jsonwebtoken::DecodingKey;
use wingbeat_base::pem::{self, PemError};

use crate::key::Key;

// The object identifiers of key types and curves (RFC 3279 §2.3.1, RFC 5480 §2.1.1, RFC 8410 §3).
const RSA: &[u8] = b"\x2A\x86\x48\x86\xF7\x0D\x01\x01\x01";
const RSA_PSS: &[u8] = b"\x2A\x86\x48\x86\xF7\x0D\x01\x01\x0A";
const EC: &[u8] = b"\x2A\x86\x48\xCE\x3D\x02\x01";
const P256: &[u8] = b"\x2A\x86\x48\xCE\x3D\x03\x01\x07";
const P384: &[u8] = b"\x2B\x81\x04\x00\x22";
const ED25519: &[u8] = b"\x2B\x65\x70";

/// Returns the public keys of `input`. The error says what was expected.
pub(crate) fn read(input: &[u8]) -> Result<Vec<Key>, String> {
    let found = |what: &str| format!("expected a public key or a certificate in PEM, found {what}");
    let text = pem::text(input);
    let sections = match pem::public_keys(input) {
        Ok(sections) => sections,
        // The console of Keycloak shows a key without BEGIN and END lines.
        Err(PemError::Missing) if decode(&text).is_some_and(|der| parse(&der).is_some()) => vec![text],
        Err(PemError::Missing) => return Err(found(describe(text.trim()))),
        Err(error) => return Err(found(&error.to_string())),
    };
    let read = |section: &String| {
        let key = match decode(section).and_then(|der| parse(&der)) {
            Some(ParsedKey::Supported(key)) => Key::unnamed(key),
            Some(ParsedKey::OtherType) => {
                return Err("expected a key of RSA, P-256, P-384 or Ed25519, found another type".to_owned());
            }
            None => return Err(found("a damaged one")),
        };
        key.check_public().map(|()| key)
    };
    sections.iter().map(read).collect()
}

/// Says what a text without a public key in PEM has instead, and what to do.
fn describe(text: &str) -> &'static str {
    // This comes before other private keys, because `openssl` cannot read those of OpenSSH.
    if text.contains("BEGIN OPENSSH PRIVATE KEY") || text.starts_with("ssh-") || text.starts_with("ecdsa-sha2-") {
        "a key of OpenSSH; for RSA or ECDSA, get its public key in PEM with `ssh-keygen -e -m PKCS8 -f FILE`"
    } else if text.contains("PRIVATE") && text.contains("-----BEGIN") {
        "a private key; get its public key with `openssl pkey -in FILE -pubout`"
    } else if text.is_empty() {
        "an empty text"
    } else if text.contains(['\n', '{']) {
        "other text"
    } else if text.starts_with('/') || text.contains('.') {
        "none; pass the content of a PEM file, not its name"
    } else {
        "none"
    }
}

/// Decodes the base64 of one section.
fn decode(section: &str) -> Option<Vec<u8>> {
    let lines = section.lines().filter(|line| !line.starts_with("-----"));
    let base64: String = lines.flat_map(str::split_whitespace).collect();
    STANDARD.decode(base64.trim_matches(['"', '\''])).ok()
}

/// A public key whose encoding is valid.
enum ParsedKey {
    Supported(DecodingKey),
    /// The type or the curve of the key is not supported.
    OtherType,
}

/// Parses a PKCS #1 key, an X.509 key or a certificate. Returns `None` if `der` has another format or is damaged.
fn parse(der: &[u8]) -> Option<ParsedKey> {
    let values = Der(der).take(Tag::Sequence)?;
    if let Some(key) = rsa_key(values) {
        return Some(ParsedKey::Supported(key));
    }
    key_info(values).or_else(|| key_info(key_info_of_certificate(values)?))
}

fn rsa_key(mut values: Der<'_>) -> Option<DecodingKey> {
    let n = values.take(Tag::Integer)?.0;
    let e = values.take(Tag::Integer)?.0;
    // DER puts a zero before a number whose first bit is set, and that zero is no part of the key. If further values
    // follow `n` and `e`, the input is a private key, and is refused.
    let n = n.strip_prefix(&[0]).unwrap_or(n);
    let e = e.strip_prefix(&[0]).unwrap_or(e);
    values.0.is_empty().then(|| DecodingKey::from_rsa_raw_components(n, e))
}

/// Parses the content of an X.509 `SubjectPublicKeyInfo`. The result is like that of `parse`.
fn key_info(mut values: Der<'_>) -> Option<ParsedKey> {
    let mut algorithm = values.take(Tag::Sequence)?;
    let kind = algorithm.take(Tag::ObjectIdentifier)?.0;
    // The first byte of a bit string is its number of unused bits, which must be 0 for a key.
    let key = values.take(Tag::BitString)?.0.strip_prefix(&[0])?;
    let curve = algorithm.take(Tag::ObjectIdentifier);
    let key = match (kind, curve) {
        (RSA | RSA_PSS, _) => rsa_key(Der(key).take(Tag::Sequence)?)?,
        (EC, Some(Der(P256 | P384))) => DecodingKey::from_ec_der(key),
        (ED25519, _) => DecodingKey::from_ed_der(key),
        _ => return Some(ParsedKey::OtherType),
    };
    Some(ParsedKey::Supported(key))
}

/// RFC 5280 §4.1: the key follows the optional version, the serial number, the algorithm, the issuer, the validity and
/// the subject.
fn key_info_of_certificate(mut values: Der<'_>) -> Option<Der<'_>> {
    let mut signed = values.take(Tag::Sequence)?;
    signed.take(TagNumber(0).context_specific(true));
    for tag in [Tag::Integer, Tag::Sequence, Tag::Sequence, Tag::Sequence, Tag::Sequence] {
        signed.take(tag)?;
    }
    signed.take(Tag::Sequence)
}

/// A reader of DER, with the bytes that it has not read yet.
#[derive(Clone, Copy)]
struct Der<'a>(&'a [u8]);

impl Der<'_> {
    /// Removes the next value and returns its content, if it has this tag and is shorter than 64 KiB.
    fn take(&mut self, tag: Tag) -> Option<Self> {
        // A length may have more bytes than it needs (X.690 §8.1.3.5), which `der::Length` refuses.
        let (length, rest) = match self.0.strip_prefix(tag.encode_to_slice(&mut [0]).ok()?)? {
            [length @ ..=0x7F, rest @ ..] | [0x81, length, rest @ ..] => (usize::from(*length), rest),
            [0x82, high, low, rest @ ..] => (usize::from(u16::from_be_bytes([*high, *low])), rest),
            _ => return None,
        };
        let (content, rest) = rest.split_at_checked(length)?;
        self.0 = rest;
        Some(Self(content))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_length_may_have_more_bytes_than_it_needs() {
        for input in [&b"\x02\x01ab"[..], b"\x02\x81\x01ab", b"\x02\x82\x00\x01ab"] {
            let mut rest = Der(input);
            assert_eq!(rest.take(Tag::Integer).unwrap().0, b"a");
            assert_eq!(rest.0, b"b");
        }
    }
}
