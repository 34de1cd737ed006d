//! Finds certificates and keys in PEM text (RFC 7468), and writes them in the strict form that TLS libraries read.
//!
//! An editor, a shell or an environment variable may have changed the text's encoding or line ends. No error contains a
//! part of the input, which may be a key.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

const BEGIN: &str = "-----BEGIN";
const END: &str = "-----END";
const DASHES: &str = "-----";

/// The labels of keys in PKCS #8, PKCS #1 and SEC1.
const KEY_LABELS: [&str; 3] = ["PRIVATE KEY", "RSA PRIVATE KEY", "EC PRIVATE KEY"];

/// The length of a line of base64 (RFC 7468 §2).
const LINE_BYTES: usize = 64;

/// Why a text has no usable certificate or key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PemError {
    /// The text has no BEGIN line for the wanted kind of content, such as a certificate or a private key.
    #[error("none")]
    Missing,
    /// The key needs a password.
    #[error("an encrypted key; remove its password with `openssl pkey -in FILE -out NEW_FILE`")]
    Encrypted,
    /// A BEGIN line has no matching END line.
    #[error("a BEGIN line without its END line; copy the whole file again")]
    Cut,
    /// The text between a BEGIN and an END line has other characters than base64, or too few characters.
    #[error("damaged base64 between BEGIN and END; copy the whole file again")]
    Damaged,
    /// The input is binary.
    #[error("DER or PKCS #12; convert it with `openssl x509`, `openssl pkey` or `openssl pkcs12`")]
    Binary,
    /// The whole text is in base64, as in a secret of Kubernetes.
    #[error("PEM that is encoded in base64 once more; decode it with `base64 -d`")]
    Encoded,
}

/// Returns all certificates of `input`, in their order.
///
/// # Errors
/// There is no certificate, or one is damaged.
pub fn certificates(input: &[u8]) -> Result<String, PemError> {
    let text = text(input);
    let certificates = sections(&text).filter(|section| section.label == "CERTIFICATE");
    let strict = certificates.map(|section| section.to_strict()).collect::<Result<String, _>>()?;
    if strict.is_empty() { Err(why_missing(input, &text)) } else { Ok(strict) }
}

/// Returns the first private key of `input` that is not encrypted.
///
/// # Errors
/// There is no such key, or it is damaged.
pub fn private_key(input: &[u8]) -> Result<String, PemError> {
    let text = text(input);
    match sections(&text).find(|section| KEY_LABELS.contains(&&*section.label) && !section.is_encrypted()) {
        Some(key) => key.to_strict(),
        None if sections(&text).any(|section| section.is_encrypted()) => Err(PemError::Encrypted),
        None => Err(why_missing(input, &text)),
    }
}

/// Returns all public keys of `input`, in the forms of X.509 and PKCS #1. Without any, returns its first certificate:
/// the others of a chain have the keys of authorities.
///
/// # Errors
/// There is neither a public key nor a certificate, or one is damaged.
pub fn public_keys(input: &[u8]) -> Result<Vec<String>, PemError> {
    let text = text(input);
    let mut found: Vec<_> = sections(&text).filter(|section| section.label.ends_with("PUBLIC KEY")).collect();
    if found.is_empty() {
        let certificate = sections(&text).find(|section| section.label == "CERTIFICATE");
        found.push(certificate.ok_or_else(|| why_missing(input, &text))?);
    }
    found.iter().map(PemSection::to_strict).collect()
}

/// Decodes `input` to ASCII, with real line ends in place of `\n` and `\r`.
///
/// PEM is ASCII, so its encoding need not be known, and may change within joined files: without their zero bytes,
/// UTF-16 and UTF-32 are ASCII, too. Other bytes, such as those of a byte order mark, become spaces.
#[must_use]
pub fn text(input: &[u8]) -> String {
    let mut is_escaped = false;
    let letters = input.iter().filter(|byte| **byte != 0).filter_map(|&byte| {
        let follows_backslash = is_escaped;
        is_escaped = byte == b'\\';
        match byte {
            b'\\' => None,
            b'n' if follows_backslash => Some('\n'),
            b'r' if follows_backslash => Some('\r'),
            b't' if follows_backslash => Some(' '),
            0x80.. => Some(' '),
            _ => Some(char::from(byte)),
        }
    });
    letters.collect()
}

/// Returns the name of the file at `path` for error messages. If a user has passed the content of a key in place of its
/// path, this returns a description, so that the key is not shown.
#[must_use]
pub fn file_name(path: &str) -> &str {
    if path.contains(BEGIN) || is_encoded(path) { "the PEM text that was given in place of a file name" } else { path }
}

/// Whether `text` begins with `-----BEGIN` in base64.
fn is_encoded(text: &str) -> bool {
    text.trim_start_matches([' ', '"', '\'']).starts_with("LS0tLS1CRUdJT")
}

fn why_missing(input: &[u8], text: &str) -> PemError {
    match input {
        // A SEQUENCE of DER, with its length in the long form, or with a version number first.
        [0x30, 0x80..=0x84, ..] | [0x30, _, 0x02, 0x01, ..] => PemError::Binary,
        _ if is_encoded(text) => PemError::Encoded,
        _ => PemError::Missing,
    }
}

/// The text between a BEGIN line and its END line.
struct PemSection<'a> {
    label: String,
    /// `None` if the END line is missing.
    body: Option<&'a str>,
}

/// Finds the PEM sections of `text`. It searches for `BEGIN` and `END` instead of reading lines, because the line ends
/// may be lost. Skips sections that are commented out.
fn sections(text: &str) -> impl Iterator<Item = PemSection<'_>> {
    text.split(BEGIN).zip(text.split(BEGIN).skip(1)).filter_map(|(before, section)| {
        let line = before.rsplit(['\r', '\n']).next().unwrap_or_default().trim_start();
        if ["#", ";", "//"].iter().any(|comment| line.starts_with(comment)) {
            return None;
        }
        let (label, rest) = section.split_once(DASHES)?;
        let body = section_body(rest, label);
        Some(PemSection { label: label.split_whitespace().collect::<Vec<_>>().join(" "), body })
    })
}

/// Returns the text before the next END line. `None` if there is no such line, or it has another label.
fn section_body<'a>(text: &'a str, label: &str) -> Option<&'a str> {
    let (body, after_end) = text.split_once(END)?;
    let (end_label, _) = after_end.split_once(DASHES)?;
    let has_same_label = end_label.split_whitespace().eq(label.split_whitespace());
    has_same_label.then_some(body)
}

impl PemSection<'_> {
    /// Whether this is an encrypted key of PKCS #8 (RFC 7468 §11), or of the older form with headers (RFC 1421 §4.6).
    fn is_encrypted(&self) -> bool {
        self.label == "ENCRYPTED PRIVATE KEY" || self.body.is_some_and(|body| body.contains("Proc-Type:"))
    }

    fn to_strict(&self) -> Result<String, PemError> {
        let base64: String = self.body.ok_or(PemError::Cut)?.split_whitespace().collect();
        let digits = base64.trim_end_matches('=');
        let is_digit = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/');
        if digits.is_empty() || digits.len() % 4 == 1 || !digits.bytes().all(is_digit) {
            return Err(PemError::Damaged);
        }
        let mut strict = format!("{BEGIN} {}{DASHES}", self.label);
        let padding = core::iter::repeat_n('=', digits.len().next_multiple_of(4) - digits.len());
        for (at, digit) in digits.chars().chain(padding).enumerate() {
            if at % LINE_BYTES == 0 {
                strict.push('\n');
            }
            strict.push(digit);
        }
        Ok(format!("{strict}\n{END} {}{DASHES}\n", self.label))
    }
}
