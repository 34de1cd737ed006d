//! Tests when a verifier fetches keys, and what it does if the provider fails.

use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use jsonwebtoken::Algorithm::ES256;
use serde_json::json;
use wingbeat_channels::{Config, Endpoint};
use wingbeat_jwt::{DialOptions, Jwks, TlsOptions, Verifier};
use wingbeat_testkit::Identity;

use crate::support::{Answer, ISSUER, Provider, Signer, base64, claims, logged, now, verifier, verify};

/// Returns a provider with one key, and a verifier that has fetched it.
async fn started() -> (Provider, Verifier, Signer) {
    let signer = Signer::new("old", ES256);
    let provider = Provider::start(Answer::keys(&[&signer])).await;
    let verifier = provider.verifier();
    verify(&verifier, &signer.token()).await.unwrap();
    (provider, verifier, signer)
}

#[tokio::test]
async fn a_rotated_key_is_fetched_and_the_old_one_stops_working() {
    let (provider, verifier, old) = started().await;
    verify(&verifier.clone(), &old.token()).await.unwrap();
    assert_eq!(provider.fetches(), 1);
    let new = Signer::new("new", ES256);
    provider.answer(Answer::keys(&[&new]));
    verify(&verifier, &new.token()).await.unwrap();
    assert_eq!(provider.fetches(), 2);
    let error = verify(&verifier, &old.token()).await.unwrap_err();
    assert_eq!(error.to_string(), "the provider has no key for the token's kid \"old\"");
    assert!(!error.is_temporary());
}

#[tokio::test]
async fn own_keys_beside_a_provider_neither_wait_for_it_nor_turn_a_public_key_into_a_secret() {
    const SECRET: &str = "the secret of the backend, 32 bytes";
    let (provider, verifier, of_provider) = started().await;
    let of_backend = Signer::new("backend", ES256);
    let verifier = verifier
        .or_keys_of(&Verifier::from_pem(&of_backend.pem).unwrap())
        .or_keys_of(&Verifier::from_secret(SECRET).unwrap());
    provider.answer(Answer::Silence);
    for (token, expected) in [
        (of_provider.token(), ""),
        (of_backend.token(), ""),
        (Signer::secret("any", SECRET).token(), ""),
        (of_backend.sign(json!({ "kid": null }), &claims(json!({}))), ""),
        (of_backend.sign(json!({}), &claims(json!({ "exp": 1 }))), "expired"),
        (of_backend.sign(json!({}), &claims(json!({ "iss": null }))), "wrong issuer"),
        (Signer::secret("any", SECRET).sign(json!({}), &claims(json!({ "aud": null }))), "wrong audience"),
        (Signer::secret("old", &of_provider.pem).token(), "signature is wrong"),
        (Signer::secret("backend", &of_backend.pem).token(), "signature is wrong"),
    ] {
        let verified = verify(&verifier, &token).now_or_never().expect("the verifier does not wait");
        let error = verified.err().map(|error| error.to_string()).unwrap_or_default();
        assert!(error.contains(expected) && error.is_empty() == expected.is_empty(), "{expected}: {error}");
    }
    assert_eq!(provider.fetches(), 1);
    let new = Signer::new("new", ES256);
    provider.answer(Answer::keys(&[&new]));
    verify(&verifier, &new.token()).await.unwrap();
}

#[tokio::test]
async fn a_rotation_works_without_a_kid() {
    let (provider, verifier, _) = started().await;
    let new = Signer::new("new", ES256);
    provider.answer(Answer::keys(&[&new]));
    verify(&verifier, &new.sign(json!({ "kid": null }), &claims(json!({})))).await.unwrap();
}

#[tokio::test]
async fn a_withdrawn_key_stops_working_although_no_client_came() {
    let old = Signer::new("old", ES256);
    let provider = Provider::start(Answer::keys(&[&old])).await;
    let verifier = verifier(provider.jwks().with_refresh_interval(Duration::from_secs(1)));
    verify(&verifier, &old.token()).await.unwrap();
    provider.answer(Answer::keys(&[&Signer::new("new", ES256)]));
    // The test waits for two more fetches, because the start of the second shows that the first has ended.
    provider.wait_for_fetches(provider.fetches() + 2).await;
    assert!(!verify(&verifier, &old.token()).await.unwrap_err().is_temporary());
}

#[tokio::test]
async fn a_set_without_a_usable_key_withdraws_the_old_one() {
    for keys in [json!([]), json!(null), json!([{ "kty": "EC", "crv": "P-521" }]), json!([{ "use": "enc" }])] {
        let (provider, verifier, old) = started().await;
        provider.answer(Answer::set(keys));
        let new = Signer::new("new", ES256);
        // The unknown kid causes a fetch.
        verify(&verifier, &new.token()).await.unwrap_err();
        assert!(!verify(&verifier, &old.token()).await.unwrap_err().is_temporary());
        assert_eq!(logged(&provider.url).iter().filter(|line| line.contains("no usable key")).count(), 1);
        provider.answer(Answer::keys(&[&new]));
        verify(&verifier, &new.token()).await.unwrap();
    }
}

#[tokio::test]
async fn the_keys_are_kept_if_the_provider_fails() {
    let body = |body: &str| Answer::Response(200, body.to_owned());
    let failures = [
        (Answer::HangUp, "connection"),
        (Answer::Silence, "no complete answer within 5s"),
        (Answer::Response(503, String::new()), "expected 200, found 503"),
        (Answer::Response(302, String::new()), "use the final address"),
        (body("<html>"), "expected a set of keys"),
        (body(r#"{"issuer":"x","jwks_uri":"y"}"#), "use the address in its jwks_uri"),
        (body("{}"), "without a list `keys`"),
        (body(r#"{"error":"busy"}"#), "without a list `keys`"),
        (body(&" ".repeat(600_000)), "larger than 524288 bytes"),
    ];
    join_all(failures.map(async |(answer, cause)| {
        let (provider, verifier, old) = started().await;
        provider.answer(answer);
        let error = verify(&verifier, &Signer::new("new", ES256).token()).await.unwrap_err();
        assert!(error.is_temporary() && error.to_string().contains(cause), "{cause}: {error}");
        verify(&verifier, &old.token()).await.unwrap();
        let log = logged(&provider.url);
        assert!(log.iter().any(|line| line.contains("WARN") && line.contains("kept_keys=1")), "{log:?}");
    }))
    .await;
}

#[tokio::test]
async fn a_verifier_that_started_without_its_provider_recovers() {
    let (provider, signer) = (Provider::start(Answer::HangUp).await, Signer::new("k1", ES256));
    let verifier = provider.verifier();
    assert!(verify(&verifier, &signer.token()).await.unwrap_err().is_temporary());
    provider.answer(Answer::keys(&[&signer]));
    verify(&verifier, &signer.token()).await.unwrap();
}

#[tokio::test]
async fn a_node_is_ready_from_its_first_keys_on() {
    let provider = Provider::start(Answer::HangUp).await;
    let signer = Signer::new("k1", ES256);
    let verifier = provider.verifier();
    let checked = verifier.clone();
    let node = Endpoint::new(Config::new()).with_ready_check(move || checked.has_keys()).handle();
    verify(&verifier, &signer.token()).await.unwrap_err();
    assert!(!node.is_ready());
    provider.answer(Answer::keys(&[&signer]));
    verify(&verifier, &signer.token()).await.unwrap();
    assert!(node.is_ready());
    provider.answer(Answer::keys(&[]));
    verify(&verifier, &Signer::new("k2", ES256).token()).await.unwrap_err();
    assert!(!verifier.has_keys() && node.is_ready());
}

#[tokio::test]
async fn waiters_share_a_fetch_that_outlives_its_first_caller_and_delays_no_known_key() {
    let (provider, verifier, old) = started().await;
    let new = Signer::new("new", ES256);
    let token = new.token();
    provider.answer(Answer::Silence);
    // The first caller's future is dropped, and so is its runtime.
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            runtime.block_on(async { assert!(verify(&verifier, &token).now_or_never().is_none()) });
        });
    });
    provider.wait_for_fetches(2).await;
    let mut waiters = join_all((0..20).map(|_| verify(&verifier, &token)));
    assert!((&mut waiters).now_or_never().is_none());
    verify(&verifier, &old.token()).now_or_never().expect("a known key does not wait").unwrap();
    provider.answer(Answer::keys(&[&old, &new]));
    assert!(waiters.await.iter().all(Result::is_ok));
    assert_eq!(provider.fetches(), 2);
}

#[tokio::test]
async fn only_a_fetch_that_began_after_the_token_came_can_refuse_it() {
    let provider = Provider::start(Answer::Silence).await;
    let (verifier, token) = (provider.verifier(), Signer::new("new", ES256).token());
    provider.wait_for_fetches(1).await;
    let mut waiter = Box::pin(verify(&verifier, &token));
    assert!((&mut waiter).now_or_never().is_none());
    provider.answer(Answer::keys(&[&Signer::new("old", ES256)]));
    assert!(!waiter.await.unwrap_err().is_temporary());
    assert_eq!(provider.fetches(), 2);
}

#[tokio::test]
async fn a_flood_of_unknown_kids_causes_few_fetches_and_few_lines() {
    let (provider, verifier, old) = started().await;
    let rest = old.token().split_once('.').unwrap().1.to_owned();
    let begun = std::time::Instant::now();
    let mut temporary = 0;
    for number in 0..500 {
        let header = base64(json!({ "alg": "ES256", "kid": format!("flood-{number}") }).to_string());
        let error = verify(&verifier, &format!("{header}.{rest}")).await.unwrap_err();
        temporary += usize::from(error.is_temporary());
    }
    let seconds = begun.elapsed().as_secs() as usize;
    assert!((4..=4 + seconds / 5).contains(&provider.fetches()), "{} in {seconds} s", provider.fetches());
    assert_eq!(500 - temporary, provider.fetches() - 1, "only a fetch can refuse a token for good");
    assert!((1..=1 + seconds).contains(&logged("flood-").len()));
    verify(&verifier, &old.token()).await.unwrap();
}

#[tokio::test]
async fn a_token_that_no_new_key_can_help_causes_no_fetch() {
    let (provider, verifier, _) = started().await;
    let unknown = Signer::new("unknown", ES256);
    for token in [
        unknown.sign(json!({}), &claims(json!({ "exp": now() - 1 }))),
        unknown.sign(json!({}), &claims(json!({ "iss": "another" }))),
        Signer::secret("unknown", "x").token(),
        Signer::new("old", ES256).token(),
    ] {
        assert!(!verify(&verifier, &token).await.unwrap_err().is_temporary());
    }
    assert_eq!(provider.fetches(), 1);
}

#[tokio::test]
async fn over_tls_the_certificate_must_come_from_a_trusted_authority() {
    let (own, signer) = (Identity::new(&["127.0.0.1"]), Signer::new("k1", ES256));
    let provider = Provider::start_with(Answer::keys(&[&signer]), Some(own.server_config().into())).await;
    let trusting = |pem: String| {
        let tls = TlsOptions::system().with_authorities_pem(pem.as_bytes()).unwrap();
        verifier(provider.jwks().with_dial(DialOptions::default().with_tls(tls)))
    };
    let error = verify(&trusting(Identity::new(&["127.0.0.1"]).certificate), &signer.token()).await.unwrap_err();
    assert!(error.is_temporary() && error.to_string().contains("certificate"), "{error}");
    assert!(verify(&provider.verifier(), &signer.token()).await.unwrap_err().is_temporary());
    assert_eq!(provider.fetches(), 0);
    verify(&trusting(own.certificate), &signer.token()).await.unwrap();
}

#[tokio::test]
async fn the_query_is_sent_but_not_logged() {
    let provider = Provider::start(Answer::HangUp).await;
    let jwks = Jwks::danger_allow_http(" http://login.cluster/keys?key=hidden#top\n").unwrap();
    let jwks = jwks.with_dial(DialOptions::default().with_addresses([provider.address]));
    let shown = format!("{jwks:?}");
    let error = verify(&verifier(jwks), &Signer::new("k1", ES256).token()).await.unwrap_err();
    let request = provider.requests.borrow()[0].clone();
    assert!(request.starts_with("GET /keys?key=hidden HTTP/1.1\r\n") && request.contains("User-Agent: "), "{request}");
    assert!(error.to_string().contains("http://login.cluster/keys: "), "{error}");
    assert!(!shown.contains("hidden") && logged("key=hidden").is_empty());
}

#[test]
fn the_address_needs_https_unless_it_is_on_this_machine() {
    for url in ["https://example.org/keys", "http://localhost:8080/keys", "http://127.0.0.2", "HTTP://[::1]:1/keys"] {
        Jwks::new(url).unwrap();
    }
    for (url, expected) in [
        ("http://localhost.example.org/keys", "expected https"),
        ("example.org/keys", "begins with https://"),
        ("wss://example.org/keys", "begins with https://"),
        ("", "begins with https://"),
        ("https://ann:hidden@example.org/keys", "without user and password"),
        ("https://example.org:port/keys", "the port is not a number"),
    ] {
        let error = Jwks::new(url).unwrap_err().to_string();
        assert!(error.contains(expected) && !error.contains("hidden"), "{url}: {error}");
    }
}

#[tokio::test]
async fn a_verifier_with_a_provider_needs_an_audience() {
    let provider = Provider::start(Answer::HangUp).await;
    let error = Verifier::from_jwks(provider.jwks(), ISSUER, "").unwrap_err();
    assert!(error.to_string().starts_with("expected an issuer and an audience"), "{error}");
}
