//! Tests which secrets, PEM files and key sets a verifier takes.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use jsonwebtoken::Algorithm::*;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::json;
use wingbeat_jwt::Verifier;
use wingbeat_jwt::hooks::read_published;

use crate::support::{AUDIENCE, Answer, Provider, RSA_PEM, SECRET, Signer, base64, claims, logged, verify, with};

const PKCS1: &str = include_str!("keys/rsa-pkcs1.pem");
const CERTIFICATE: &str = include_str!("keys/rsa-certificate.pem");

fn from_pem(pem: impl AsRef<[u8]>) -> Verifier {
    Verifier::from_pem(pem).unwrap().with_audience(AUDIENCE)
}

fn body(pem: &str) -> String {
    pem.lines().filter(|line| !line.starts_with('-')).collect()
}

fn section(label: &str, der: &[u8]) -> String {
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", STANDARD.encode(der))
}

#[tokio::test]
async fn every_algorithm_works_with_its_key_from_pem_or_from_a_provider() {
    for algorithm in [RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384, EdDSA] {
        let signer = Signer::new("k1", algorithm);
        let (provider, token) = (Provider::start(Answer::keys(&[&signer])).await, signer.token());
        verify(&from_pem(&signer.pem), &token).await.unwrap();
        verify(&provider.verifier(), &token).await.unwrap();
        assert!(verify(&from_pem(Signer::new("k1", ES256).pem), &token).await.is_err(), "{algorithm:?}");
    }
}

#[tokio::test]
async fn a_secret_verifies_only_its_own_tokens() {
    let verifier = Verifier::from_secret(SECRET).unwrap().with_audience(AUDIENCE);
    for algorithm in [HS256, HS384, HS512] {
        let sign = |secret: &str| {
            let mut signer = Signer::secret("k1", secret);
            signer.algorithm = algorithm;
            signer.token()
        };
        verify(&verifier, &sign(SECRET)).await.unwrap();
        let error = verify(&verifier, &sign(&SECRET[1..])).await.unwrap_err();
        assert_eq!(error.to_string(), "the token's signature is wrong");
    }
    assert!(!format!("{verifier:?}").contains("secret of"));
}

#[test]
fn a_short_secret_and_a_public_key_are_no_secrets() {
    let error = |secret: &str| format!("{:?}", Verifier::from_secret(secret).unwrap_err());
    assert_eq!(error(&SECRET[..31]), "expected a secret of at least 32 bytes, found 31");
    assert_eq!(error(RSA_PEM), "expected a secret, found PEM; use Verifier::from_pem");
    Verifier::from_secret(&SECRET[..32]).unwrap();
}

#[tokio::test]
async fn pem_is_read_as_people_save_it() {
    let token = Signer::new("k1", RS256).token();
    for pem in [RSA_PEM, PKCS1, CERTIFICATE] {
        let windows = format!("\u{FEFF}{}", pem.replace('\n', "\r\n"));
        let utf16 = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let escaped = format!("\"{}\"", pem.replace('\n', "\\n"));
        let second = Signer::new("k2", ES256).pem + RSA_PEM;
        let texts = [pem.to_owned(), windows, escaped, pem.replace('\n', " "), body(pem), second];
        for file in texts.map(String::into_bytes).into_iter().chain([utf16]) {
            verify(&from_pem(file), &token).await.unwrap();
        }
    }
}

#[test]
fn the_error_of_an_unusable_pem_names_the_cause_and_quotes_nothing() {
    let private = include_bytes!("keys/rsa.der");
    for (pem, expected) in [
        (rcgen::KeyPair::generate().unwrap().serialize_pem(), "found a private key; get its public key with"),
        (section("RSA PRIVATE KEY", private), "found a private key"),
        (section("ENCRYPTED PRIVATE KEY", private), "found a private key"),
        (section("RSA PUBLIC KEY", private), "found a damaged one"),
        (STANDARD.encode(private), "found none"),
        (include_str!("keys/rsa-1024.pem").to_owned(), "2048 to 8192 bits, found 1024 bits"),
        (include_str!("keys/secp256k1.pem").to_owned(), "RSA, P-256, P-384 or Ed25519, found another type"),
        (RSA_PEM[..200].to_owned(), "without its END line"),
        (STANDARD.encode(RSA_PEM), "encoded in base64 once more"),
        (r#"{"keys": []}"#.to_owned(), "found other text"),
        ("keys/public.pem".to_owned(), "the content of a PEM file, not its name"),
        ("/run/secrets/key".to_owned(), "the content of a PEM file, not its name"),
        ("0f3c9a1d7b5e4826".repeat(4), "found none"),
        ("ssh-rsa AAAAB3NzaC1yc2EAAAADAQABAAABgQCd ada@example.com\n".to_owned(), "`ssh-keygen -e -m PKCS8 -f FILE`"),
        ("ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIP8Z".to_owned(), "found a key of OpenSSH"),
        ("ecdsa-sha2-nistp256 AAAAE2VjZHNhLXNoYTIt".to_owned(), "found a key of OpenSSH"),
        (section("OPENSSH PRIVATE KEY", b"openssh-key-v1\0"), "found a key of OpenSSH"),
        (String::new(), "found an empty text"),
    ] {
        let error = format!("{:?}", Verifier::from_pem(&pem).unwrap_err());
        assert!(error.contains(expected), "{error}");
        assert_eq!(error.contains("not its name"), expected.contains("not its name"), "{error}");
        assert!(error.split(' ').all(|word| word.len() < 16), "{error}");
    }
}

/// The keys and headers have the fields that each named provider writes, but the test uses its own key.
#[tokio::test]
async fn the_sets_and_headers_of_common_providers_are_read() {
    let signer = Signer::new("k1", RS256);
    let x5c = json!([body(CERTIFICATE)]);
    let modulus = URL_SAFE_NO_PAD.decode(signer.jwk["n"].as_str().unwrap()).unwrap();
    let encrypting = with(signer.jwk.clone(), json!({ "kid": "e", "use": "enc", "alg": "RSA-OAEP" }));
    for (name, key, header) in [
        ("Auth0", json!({ "use": "sig", "x5c": x5c, "x5t": "dA" }), json!({ "typ": "at+jwt" })),
        ("Keycloak", json!({ "use": "sig", "x5c": x5c, "x5t": "dA", "x5t#S256": "dA" }), json!({})),
        ("Entra", json!({ "alg": null, "x5c": x5c, "issuer": "https://h/{tenantid}/v2.0" }), json!({ "x5t": "dA" })),
        ("Google", json!({ "use": "sig" }), json!({})),
        ("Cognito", json!({ "use": "sig" }), json!({ "typ": null })),
        ("no kid in the token", json!({}), json!({ "kid": null })),
        ("no kid in the key", json!({ "kid": null }), json!({})),
        ("odd fields", json!({ "x5c": "dA", "key_ops": ["verify"] }), json!({ "nonce": 7, "x5c": "dA", "ver": [1] })),
        ("signed numbers", json!({ "n": STANDARD.encode([&[0], &modulus[..]].concat()) }), json!({})),
    ] {
        let provider = Provider::start(Answer::set(json!([encrypting, with(signer.jwk.clone(), key)]))).await;
        let token = signer.sign(header, &claims(json!({})));
        verify(&provider.verifier(), &token).await.unwrap_or_else(|error| panic!("{name}: {error}"));
        assert_eq!(logged(&provider.url), [""; 0], "{name}");
    }
}

#[tokio::test]
async fn a_coordinate_may_have_too_few_or_too_many_leading_zeros() {
    for (algorithm, curve) in [(ES256, &rcgen::PKCS_ECDSA_P256_SHA256), (ES384, &rcgen::PKCS_ECDSA_P384_SHA384)] {
        // One key in 256 has an x that begins with a zero.
        let mut pairs = std::iter::repeat_with(|| rcgen::KeyPair::generate_for(curve).unwrap());
        let signer = Signer::of_pair("k1", algorithm, &pairs.find(|pair| pair.public_key_raw()[1] == 0).unwrap());
        let [x, y] = ["x", "y"].map(|name| URL_SAFE_NO_PAD.decode(signer.jwk[name].as_str().unwrap()).unwrap());
        let key = with(signer.jwk.clone(), json!({ "x": base64(&x[1..]), "y": base64([&[0], &y[..]].concat()) }));
        let provider = Provider::start(Answer::set(json!([key]))).await;
        verify(&provider.verifier(), &signer.token()).await.unwrap();
    }
}

#[tokio::test]
async fn keys_may_share_a_kid() {
    let [first, second, stranger] = [(); 3].map(|()| Signer::new("k1", ES256));
    let provider = Provider::start(Answer::keys(&[&first, &second])).await;
    let verifier = provider.verifier();
    verify(&verifier, &first.token()).await.unwrap();
    verify(&verifier, &second.token()).await.unwrap();
    verify(&verifier, &stranger.token()).await.unwrap_err();
}

#[tokio::test]
async fn ed25519_is_another_name_of_eddsa() {
    let (signer, name) = (Signer::new("k1", EdDSA), json!({ "alg": "Ed25519" }));
    let provider = Provider::start(Answer::set(json!([with(signer.jwk.clone(), name.clone())]))).await;
    verify(&provider.verifier(), &signer.sign(name, &claims(json!({})))).await.unwrap();
}

#[tokio::test]
async fn a_published_key_verifies_only_what_it_is_meant_for() {
    let (good, other, secret) = (Signer::new("good", ES256), Signer::new("k1", ES256), Signer::secret("k1", SECRET));
    for (key, signer, expected) in [
        (with(other.jwk.clone(), json!({ "use": "enc" })), &other, "no key for the token's kid \"k1\""),
        (with(other.jwk.clone(), json!({ "key_ops": ["deriveKey"] })), &other, "no key for the token's kid \"k1\""),
        (secret.jwk.clone(), &secret, "alg is HS256, which does not fit the key"),
        (Signer::new("k1", RS256).jwk, &Signer::new("k1", PS256), "alg is PS256, which does not fit the key"),
    ] {
        let provider = Provider::start(Answer::set(json!([key, good.jwk]))).await;
        let verifier = provider.verifier();
        verify(&verifier, &good.token()).await.unwrap();
        let error = verify(&verifier, &signer.token()).await.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test]
async fn each_unusable_key_is_logged_once() {
    let good = Signer::new("good", ES256);
    let weak = json!({ "kty": "RSA", "kid": "weak", "n": "AQAB", "e": "AQAB" });
    let provider = Provider::start(Answer::set(json!([weak, good.jwk, { "kty": "new", "kid": "odd" }]))).await;
    let verifier = provider.verifier();
    verify(&verifier, &good.token()).await.unwrap();
    verify(&verifier, &Signer::new("unknown", ES256).token()).await.unwrap_err();
    let [line, second] = &logged(&provider.url)[..] else { panic!("{:?}", logged(&provider.url)) };
    assert!(line.contains("the key \"weak\" cannot be used: expected an RSA key of 2048"), "{line}");
    assert!(second.contains("the key \"odd\" cannot be used"), "{second}");
    assert_eq!(provider.fetches(), 2);
}

#[test]
fn an_unsupported_curve_or_algorithm_is_named() {
    for (changes, expected) in [
        (json!({ "crv": "P-521", "alg": "ES512" }), "the crv \"P-521\" is not supported; expected one of P-256, "),
        (json!({ "alg": "ES512" }), "the alg \"ES512\" is not supported; expected one of RS256, "),
    ] {
        let set = json!({ "keys": [with(Signer::new("k1", ES256).jwk, changes)] });
        let why = read_published(set.to_string().as_bytes()).unwrap().warnings.remove(0);
        assert!(why.contains(expected), "{why}");
    }
}

#[test]
fn a_key_with_an_unknown_use_is_ignored_with_a_reason() {
    let good = Signer::new("k1", ES256).jwk;
    let set = json!({ "keys": [with(good.clone(), json!({ "use": "SIG" })), good] });
    let read = read_published(set.to_string().as_bytes()).unwrap();
    assert_eq!(read.keys.len(), 1);
    assert!(read.warnings[0].ends_with("expected the use sig, found \"SIG\""));
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(5280), ..ProptestConfig::default() })]

    #[test]
    fn cut_der_is_an_error_and_changed_der_no_panic(
        pem in prop::sample::select(vec![RSA_PEM, PKCS1, CERTIFICATE]),
        at: prop::sample::Index,
        byte: u8,
    ) {
        let mut der = STANDARD.decode(body(pem)).unwrap();
        let at = at.index(der.len());
        prop_assert!(Verifier::from_pem(section("PUBLIC KEY", &der[..at])).is_err());
        der[at] = byte;
        let _ = Verifier::from_pem(section("PUBLIC KEY", &der));
    }

    #[test]
    fn a_key_with_any_fields_does_not_spoil_its_set(
        kty in "RSA|EC|OKP|oct|.{0,4}",
        fields in prop::collection::hash_map("kid|alg|use|crv|n|e|x|y|k", "P-256|Ed25519|RS256|[A-z=/+]{0,44}|.{0,4}", 0..9),
    ) {
        let good = json!({ "kty": "OKP", "crv": "Ed25519", "x": "A".repeat(43) });
        let set = json!({ "keys": [with(json!(fields), json!({ "kty": kty })), good] });
        prop_assert!(read_published(set.to_string().as_bytes()).is_ok_and(|read| !read.keys.is_empty()));
    }
}
