//! Decodes the secrets of `--jwt-secret-base64`, as leniently as the libraries of backends do: their users also give
//! them texts that no encoder has written.

use base64::Engine as _;
use base64::alphabet::STANDARD;
use base64::engine::GeneralPurpose;
use base64::engine::general_purpose::{self, NO_PAD};
use wingbeat::jwt::Verifier;
use wingbeat_base::setting::secret;

const BASE64: GeneralPurpose = GeneralPurpose::new(&STANDARD, NO_PAD.with_decode_allow_trailing_bits(true));

/// Decodes the secrets of `OLD,NEW` from either alphabet of base64 (RFC 4648 §4, §5).
///
/// # Errors
/// There is no secret, or one is not in base64 or is a public key. The error shows no part of it.
pub fn base64_secrets(text: &str) -> Result<Vec<Vec<u8>>, String> {
    let secrets = secret::list(text)?;
    if secrets.is_empty() {
        return Err("expected SECRET or OLD,NEW, found nothing".into());
    }
    secrets.into_iter().map(decode).collect()
}

fn decode(secret: &str) -> Result<Vec<u8>, String> {
    refuse_public_key(secret.as_bytes())?;
    // `openssl` and `base64` break long lines.
    let joined = secret.trim().replace(['\r', '\n'], "").replace('-', "+").replace('_', "/");
    let mut symbols = joined.trim_end_matches('=');
    // A last symbol that stands alone has too few bits for a byte. jjwt and Node.js drop it.
    if symbols.len() % 4 == 1 {
        symbols = symbols.strip_suffix(|last: char| last.is_ascii_alphanumeric()).unwrap_or(symbols);
    }
    let bytes =
        BASE64.decode(symbols).map_err(|_| "expected base64, found other text; use --jwt-secret for plain text")?;
    // Keycloak shows its key as plain base64, which may have come in the other alphabet.
    refuse_public_key(general_purpose::STANDARD.encode(&bytes).as_bytes())?;
    // People encode a whole PEM file to fit it into a variable.
    refuse_public_key(&bytes)?;
    Ok(bytes)
}

/// Anybody could sign with a public key as the secret.
fn refuse_public_key(text: &[u8]) -> Result<(), &'static str> {
    match Verifier::from_pem(text) {
        Ok(_) => Err("expected a secret, found a public key; use --jwt-key FILE"),
        Err(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_decoded_as_backends_do() {
        for text in ["+/+/+w==", "+/+/+w", "-_-_-w=", "+/+/+x", " +/+/\r\n+w==\n"] {
            assert_eq!(decode(text), Ok(vec![0xfb, 0xff, 0xbf, 0xfb]), "{text}");
        }
        assert_eq!(decode("YWJjZ"), Ok(b"abc".into()));
        for text in ["YWJj!", "YW Jj", "YQ==YQ==", "\"YWJj\"", "YWJé"] {
            assert!(decode(text).is_err(), "{text}");
        }
    }
}
