//! Checks the readers of JSON Web Tokens and their keys: none panics, and only a signed token that has not expired is
//! accepted.

use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::SystemTime;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use ring::hmac;
use serde_json::Value;

use crate::{Verified, Verifier, published};

const SECRET: &[u8] = b"a secret that the fuzzer does not know";

/// The input: a key set, a key in PEM or DER, a token, or a header and claims in two lines.
pub fn jwt(data: &[u8]) {
    if let Ok(published) = published::read(data) {
        assert!(!published.keys.is_empty() || !published.warnings.is_empty());
    }
    let _ = Verifier::from_pem(data);
    let _ = Verifier::from_pem(STANDARD.encode(data));
    assert!(verify(&String::from_utf8_lossy(data)).is_none());

    let Some(at) = data.iter().position(|byte| *byte == b'\n') else { return };
    let signed = format!("{}.{}", URL_SAFE_NO_PAD.encode(&data[..at]), URL_SAFE_NO_PAD.encode(&data[at + 1..]));
    assert!(verify(&format!("{signed}.")).is_none());
    let now = SystemTime::now();
    let signature = URL_SAFE_NO_PAD.encode(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, SECRET), signed.as_bytes()));
    if let Some(Verified { claims, expires_at, .. }) = verify(&format!("{signed}.{signature}")) {
        assert!(expires_at > now && claims["exp"].is_number() && claims["iss"] == "i");
    }
}

fn verify(token: &str) -> Option<Verified<Value>> {
    let verifier = Verifier::from_secret(SECRET).expect("it is long enough").with_issuer("i").with_audience("a");
    let Poll::Ready(verdict) = pin!(verifier.verify(token)).poll(&mut Context::from_waker(Waker::noop())) else {
        panic!("a secret needs no wait");
    };
    verdict.inspect_err(|error| assert!(!error.to_string().contains('\n'), "a token forges a line of the log")).ok()
}
