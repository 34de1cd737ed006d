//! Tests which headers and claims a verifier accepts.

use std::time::{Duration, UNIX_EPOCH};

use futures_util::FutureExt as _;
use jsonwebtoken::Algorithm::ES256;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};
use wingbeat_channels::Refusal;
use wingbeat_jwt::Verifier;

use crate::support::{AUDIENCE, ISSUER, SECRET, Signer, base64, claims, now, verify};

fn plain() -> Verifier {
    Verifier::from_secret(SECRET).unwrap()
}

fn strict() -> Verifier {
    plain().with_issuer(ISSUER).with_audience(AUDIENCE)
}

fn token(changes: Value) -> String {
    Signer::secret("k1", SECRET).sign(json!({}), &claims(changes))
}

/// Asserts that the token is accepted, or refused with an error that contains `cause`.
async fn assert_verdict(verifier: &Verifier, token: &str, cause: Option<&str>) {
    match (verify(verifier, token).await, cause) {
        (Ok(()), None) => {}
        (Err(error), Some(cause)) if error.to_string().contains(cause) => {}
        (verdict, _) => panic!("expected {cause:?}, found {verdict:?}"),
    }
}

#[tokio::test]
async fn a_token_needs_the_issuer_the_audience_and_a_valid_time() {
    for (changes, cause) in [
        (json!({}), None),
        (json!({ "aud": ["https://login.example.org/userinfo", AUDIENCE] }), None),
        (json!({ "aud": ["mail", "chats"] }), Some(r#"expected aud in ["chat"], found ["mail","chats"]"#)),
        (json!({ "aud": [] }), Some("wrong audience")),
        (json!({ "aud": null }), Some("found none")),
        (json!({ "aud": "a\n\u{2028}b" }), Some(r#"found "a\n?b""#)),
        (json!({ "iss": "https://login.example.org" }), Some(r#".org/"], found "https://login.example.org""#)),
        (json!({ "iss": null }), Some("wrong issuer")),
        (json!({ "exp": now() as f64 + 600.25 }), None),
        (json!({ "exp": 1e300 }), None),
        (json!({ "exp": -1e300 }), Some("expired")),
        (json!({ "exp": now() }), Some("expired")),
        (json!({ "exp": null }), Some("expected an exp, found none")),
        (json!({ "exp": "4000000000" }), Some("as exp")),
        (json!({ "nbf": now() + 30, "iat": now() + 30 }), None),
        (json!({ "nbf": now() + 300 }), Some("check the clocks")),
        (json!({ "nbf": "soon" }), Some("as nbf")),
    ] {
        assert_verdict(&strict(), &token(changes), cause).await;
    }
}

#[tokio::test]
async fn a_token_of_another_kind_is_refused() {
    let logout = json!({ "events": { "http://schemas.openid.net/event/backchannel-logout": {} } });
    for (typ, changes, cause) in [
        ("at+jwt", json!({ "typ": "Bearer" }), None),
        ("our-own+jwt", json!({ "events": ["concert"], "type": "admin" }), None),
        ("logout+jwt", json!({}), Some("found a token of the typ logout+jwt")),
        ("application/SecEvent+JWT", json!({}), Some("secevent+jwt")),
        ("JWT", logout, Some("found a logout token")),
        ("JWT", json!({ "typ": "Offline" }), Some("found a refresh token")),
        ("JWT", json!({ "token_use": "refresh" }), Some("found a refresh token")),
        ("JWT", json!({ "token_type": "refresh" }), Some("found a refresh token")),
    ] {
        let token = Signer::secret("k1", SECRET).sign(json!({ "typ": typ }), &claims(changes));
        assert_verdict(&strict(), &token, cause).await;
    }
}

#[tokio::test]
async fn without_an_audience_only_tokens_without_one_are_accepted() {
    assert_verdict(&plain(), &token(json!({ "aud": null })), None).await;
    assert_verdict(&plain(), &token(json!({})), Some("accept it with Verifier::with_audience")).await;
}

#[tokio::test]
async fn issuers_and_audiences_add_up() {
    let verifier = strict().with_issuer("login.example.org").with_audience("mail");
    assert_verdict(&verifier, &token(json!({ "iss": "login.example.org" })), None).await;
    assert_verdict(&verifier, &token(json!({ "aud": "mail" })), None).await;
}

#[tokio::test]
async fn the_audience_can_be_in_another_claim() {
    let verifier = strict().with_audience_claim("client_id");
    assert_verdict(&verifier, &token(json!({ "aud": null, "client_id": AUDIENCE })), None).await;
    assert_verdict(&verifier, &token(json!({ "client_id": "mail" })), Some("expected client_id in")).await;
}

#[tokio::test]
async fn the_leeway_is_part_of_the_time_of_expiry() {
    let exp = now() - 30;
    let token = token(json!({ "exp": exp, "nbf": now() + 100 }));
    assert!(verify(&strict(), &token).await.unwrap_err().is_expired());
    let verified = strict().with_leeway(Duration::from_mins(2)).verify::<Value>(&*token).await.unwrap();
    assert_eq!(verified.expires_at, UNIX_EPOCH + Duration::from_secs(exp + 120));
    assert_verdict(&strict().with_leeway(Duration::MAX), &token, None).await;
}

#[tokio::test]
async fn claims_of_another_shape_are_refused_without_their_values() {
    #[derive(Debug, serde::Deserialize)]
    struct Claims {
        age: u8,
    }
    let read = async |changes| strict().verify::<Claims>(&*token(changes)).await.map_err(|error| error.to_string());
    assert_eq!(read(json!({ "age": 7 })).await.unwrap().claims.age, 7);
    assert!(read(json!({})).await.unwrap_err().contains("missing field `age`"));
    let error = read(json!({ "age": "personal" })).await.unwrap_err();
    assert!(error.contains("expected u8") && !error.contains("personal"), "{error}");
}

#[tokio::test]
async fn the_error_of_a_malformed_token_names_the_mistake() {
    let (good, signer) = (token(json!({})), Signer::secret("k1", SECRET));
    let header = |header| signer.sign(header, &claims(json!({})));
    for (token, cause) in [
        (format!("{good}\r\n"), None),
        (String::new(), Some("missing")),
        (format!("Bearer {good}"), Some("remove that")),
        ("undefined".to_owned(), Some("expected 3 parts between dots, found 1")),
        (format!("{}..iv.text.tag", base64(r#"{"alg":"dir"}"#)), Some("probably an encrypted token")),
        ("a.b.c".to_owned(), Some("as its header")),
        (format!("{good}="), Some("without padding")),
        (token(json!({ "groups": "x".repeat(50_000) })), Some("at most 65536 bytes")),
        (header(json!({ "alg": null })), Some("has no alg")),
        (header(json!({ "alg": "hs256" })), Some("\"hs256\", which is not supported")),
        (header(json!({ "crit": ["b64"], "b64": false })), Some("has crit")),
        (signer.sign(json!({}), &json!([1])), Some("expected a JSON object")),
    ] {
        assert_verdict(&strict(), &token, cause).await;
    }
}

#[tokio::test]
async fn the_client_is_not_told_the_cause() {
    for (token, reason) in [
        (None, "token is missing"),
        (Some(token(json!({ "exp": 1 }))), "token has expired"),
        (Some(token(json!({ "aud": "mail" }))), "token is invalid"),
    ] {
        let refusal = Refusal::from(strict().verify::<Value>(token.as_deref()).await.unwrap_err());
        assert_eq!(refusal.to_string(), reason);
    }
}

#[tokio::test]
async fn a_token_cannot_bring_its_own_key() {
    let (own, stranger) = (Signer::new("k1", ES256), Signer::new("k1", ES256));
    let token = stranger.sign(json!({ "jwk": stranger.jwk }), &claims(json!({ "aud": null })));
    assert_verdict(&Verifier::from_pem(own.pem).unwrap(), &token, Some("signature is wrong")).await;
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(7515), ..ProptestConfig::default() })]

    #[test]
    fn any_change_of_a_token_makes_it_invalid(at: prop::sample::Index, removed in 0..3usize, added in "[!-~]{0,2}|é") {
        let good = token(json!({ "exp": 4_000_000_000u64 }));
        let (mut changed, at) = (good.clone(), at.index(good.len()));
        changed.replace_range(at..good.len().min(at + removed), &added);
        let verdict = verify(&strict(), &changed).now_or_never().expect("a secret needs no wait");
        prop_assert_eq!(verdict.is_ok(), changed == good);
    }
}

#[tokio::test]
async fn a_signed_token_has_the_claims_that_a_login_needs() {
    let secret = "a secret of at least thirty-two bytes";
    let verifier = Verifier::from_secret(secret).unwrap();
    let minute = Duration::from_secs(60);
    let before = now();
    for claims in [json!({ "sid": "abc" }), json!({ "sid": "abc", "iat": null, "exp": null })] {
        let token = wingbeat_jwt::sign(secret, &claims, minute).unwrap();
        let verified = verifier.verify::<Value>(&*token).await.unwrap();
        assert!((before..=now()).contains(&verified.claims["iat"].as_u64().unwrap()), "{claims}");
        assert_eq!(verified.validity.issued_at(), Some(verified.expires_at - minute));
        assert_eq!(verified.validity.expires_at(), Some(verified.expires_at));
        assert_eq!(verified.validity.session(), Some("abc"));
    }

    let own_times = json!({ "iat": before - 5, "exp": before + 600 });
    let token = wingbeat_jwt::sign(secret, &own_times, minute).unwrap();
    assert_eq!(verifier.verify::<Value>(&*token).await.unwrap().claims, own_times);

    let error = |secret, claims| wingbeat_jwt::sign(secret, &claims, minute).unwrap_err().to_string();
    assert_eq!(error("short", json!({})), "expected a secret of at least 32 bytes, found 5");
    assert_eq!(error(secret, json!([7])), "expected claims that serialize to a JSON object");
}
