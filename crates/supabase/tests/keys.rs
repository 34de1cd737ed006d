//! Tests which tokens and API keys are accepted, also forged ones and sets with keys that cannot be used.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use jsonwebtoken::jwk::{Jwk, JwkSet};
use jsonwebtoken::{Algorithm, EncodingKey, Header, encode};
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256};
use serde_json::{Value, json};
use wingbeat_supabase::{KeyError, Keys, TokenError, sign};

const SECRET: &str = "a secret of the tests, long enough for a hash";

fn now() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() as i64
}

fn keys() -> Keys {
    Keys::new().with_secret(SECRET).unwrap()
}

#[test]
fn tokens_need_a_role_and_a_valid_time() {
    let far = now() + 600;
    for (claims, expected) in [
        (json!({ "role": "anon", "exp": far }), Ok(())),
        (json!({ "role": "anon", "exp": far as f64 + 0.5 }), Ok(())),
        (json!({ "role": "anon" }), Err(TokenError::MissingClaims)),
        (json!({ "exp": far }), Err(TokenError::MissingClaims)),
        (json!({ "role": 7, "exp": far }), Err(TokenError::MissingClaims)),
        (json!({ "role": "anon", "exp": "soon" }), Err(TokenError::MissingClaims)),
        (json!({ "role": "anon", "exp": far, "nbf": far - 100 }), Err(TokenError::NotYet)),
        (json!({ "role": "anon", "exp": far, "nbf": (far - 100).to_string() }), Err(TokenError::Malformed)),
        (json!({ "role": "anon", "exp": far, "nbf": now() - 1 }), Ok(())),
        (json!({ "role": "anon", "exp": far, "nbf": null }), Ok(())),
        (json!({ "role": "anon", "exp": far, "aud": "authenticated", "iss": "supabase" }), Ok(())),
        (json!({ "role": "anon", "exp": far, "groups": "x".repeat(70_000) }), Ok(())),
        (json!({ "exp": 1 }), Err(TokenError::MissingClaims)),
        (json!(["anon", far]), Err(TokenError::Malformed)),
        // The clock of the server that signs the token may be ahead.
        (json!({ "role": "anon", "exp": far, "nbf": now() + 30 }), Ok(())),
        (json!({ "role": "anon", "exp": far, "iat": now() + 30 }), Ok(())),
        (json!({ "role": "anon", "exp": far, "iat": now() * 1000 }), Ok(())),
    ] {
        let token = sign(SECRET, &claims).unwrap();
        assert_eq!(keys().verify(&token).map(drop), expected, "{claims}");
    }
    assert!(TokenError::NotYet.to_string().contains("clock"));
}

#[test]
fn an_expired_token_says_since_when_unless_clocks_may_differ() {
    let token = sign(SECRET, &json!({ "role": "anon", "exp": now() - 90 })).unwrap();
    let Err(TokenError::Expired(ago)) = keys().verify(&token) else { panic!("it has expired") };
    assert!((90..100).contains(&ago), "{ago}");
    assert!(keys().with_leeway(Duration::from_hours(1)).verify(&token).is_ok());
    assert_eq!(TokenError::Expired(90).to_string(), "Token has expired 90 seconds ago");
}

#[test]
fn forged_and_malformed_tokens_are_refused() {
    let claims = json!({ "role": "service_role", "exp": now() + 600 });
    let good = sign(SECRET, &claims).unwrap();
    let forged = sign("another secret, as long as the first one was", &claims).unwrap();
    let (head, _) = good.split_once('.').unwrap();
    let (_, signature) = good.rsplit_once('.').unwrap();
    let other = sign(SECRET, &json!({ "role": "anon", "exp": now() + 600 })).unwrap();
    let changed = format!("{head}.{}.{signature}", other.split('.').nth(1).unwrap());
    // The header is {"alg":"none"}, a well-known attack.
    let unsigned = format!("eyJhbGciOiJub25lIn0.{}.", good.split('.').nth(1).unwrap());
    for (token, expected) in [
        (forged.as_str(), TokenError::Signature),
        (&changed, TokenError::Signature),
        (&unsigned, TokenError::Malformed),
        ("nonsense", TokenError::Malformed),
        ("", TokenError::Malformed),
        ("a.b.c", TokenError::Malformed),
    ] {
        assert_eq!(keys().verify(token).map(drop), Err(expected), "{token}");
    }
    assert_eq!(Keys::new().verify(&good).map(drop), Err(TokenError::NoKey(None)));
}

#[test]
fn a_short_secret_is_refused() {
    assert!(matches!(Keys::new().with_secret("x".repeat(31)), Err(KeyError::Short(31))));
    assert!(Keys::new().with_secret("x".repeat(32)).is_ok());
    let error = sign("short", &json!({})).unwrap_err();
    assert!(matches!(error, KeyError::Short(5)));
    assert_eq!(format!("{error:?}"), "the secret is 5 bytes long, at least 32 are needed", "as main prints it");
}

#[test]
fn an_api_key_stands_for_a_role_and_never_expires() {
    let keys = keys().with_api_key("sb_publishable_1", "anon").with_api_key("sb_secret_1\r\n", "service_role");
    let claims = keys.verify("sb_secret_1").unwrap();
    assert_eq!((claims.role(), claims.sub(), claims.exp()), ("service_role", None, None));
    assert_eq!(keys.verify("sb_publishable_2").map(drop), Err(TokenError::UnknownApiKey));
}

#[test]
fn a_blank_api_key_is_refused() {
    let keys = keys().with_api_key("", "service_role").with_api_key(" ", "service_role");
    for blank in ["", " "] {
        assert_eq!(keys.verify(blank).map(drop), Err(TokenError::Malformed), "{blank:?}");
    }
}

#[test]
fn an_expiry_out_of_range_counts_as_expired() {
    let token = sign(SECRET, &json!({ "role": "anon", "exp": -1e300 })).unwrap();
    assert_eq!(keys().verify(&token).map(drop), Err(TokenError::Expired(i64::MAX)));
}

#[test]
fn a_short_secret_in_a_set_is_refused() {
    // The two secrets below have 31 and 32 bytes, in base64url.
    let of = |k: &str| json!({ "keys": [{ "kty": "oct", "kid": "k1", "alg": "HS256", "k": k }] }).to_string();
    assert!(matches!(Keys::new().with_jwks(&of(&format!("{}eA", "eHh4".repeat(10)))), Err(KeyError::Short(31))));
    assert!(Keys::new().with_jwks(&of(&format!("{}eHg", "eHh4".repeat(10)))).is_ok());
}

#[test]
fn the_error_of_an_unusable_key_says_what_was_expected() {
    for (key, expected) in [
        (json!({ "kty": "OCT", "kid": "k1", "k": "eHh4" }), "expected the kty RSA, EC, OKP or oct"),
        (json!({ "kty": "oct", "kid": "k1", "k": "e+h/" }), "expected base64url"),
        (json!({ "kty": "RSA", "kid": "k1", "n": "AAEAAQ==", "e": "AQAB" }), "2048 to 8192 bits, found 17 bits"),
    ] {
        let error = Keys::new().with_jwks(&key.to_string()).unwrap_err().to_string();
        assert!(error.starts_with("the key \"k1\" cannot be used") && error.contains(expected), "{error}");
    }
}

#[test]
fn a_set_may_be_a_list_or_one_key_and_have_a_byte_order_mark() {
    let key = json!({ "kty": "oct", "k": "eHh4".repeat(11) });
    let token = sign("xxx".repeat(11), &json!({ "role": "anon", "exp": now() + 600 })).unwrap();
    for jwks in [format!("\u{FEFF}{}", json!({ "keys": [key] })), json!([key]).to_string(), key.to_string()] {
        assert!(Keys::new().with_jwks(&jwks).unwrap().verify(&token).is_ok(), "{jwks}");
    }
}

/// A token that is signed with a key of a set.
fn signed(kid: Option<&str>, algorithm: Algorithm, key: &EncodingKey, claims: &Value) -> String {
    encode(&Header { kid: kid.map(str::to_owned), ..Header::new(algorithm) }, claims, key).unwrap()
}

#[test]
fn claims_may_hold_text_cut_within_an_emoji() {
    let raw = |json: &str| serde_json::value::RawValue::from_string(json.to_owned()).unwrap();
    let claims = format!(r#"{{"role":"anon","exp":{},"sub":"\ude00","name":"ann \ud83d"}}"#, now() + 600);
    let claims = keys().verify(&sign(SECRET, &raw(&claims)).unwrap()).unwrap();
    assert_eq!((claims.sub(), claims.get("name")), (Some("\u{FFFD}"), Some(&json!("ann \u{FFFD}"))));
}

#[test]
fn unusable_keys_of_a_set_are_ignored() {
    let pairs = [(); 2].map(|()| KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap());
    let [named, unnamed] = pairs.each_ref().map(|pair| EncodingKey::from_ec_der(pair.serialized_der()));
    let jwk = |key: &EncodingKey, kid: Option<&str>| {
        let mut jwk = Jwk::from_encoding_key(key, Algorithm::ES256).unwrap();
        jwk.common.key_id = kid.map(str::to_owned);
        json!(jwk)
    };
    let useless = [
        json!({ "kty": "OKP", "crv": "X25519", "kid": "x", "x": "AAAA" }),
        json!({ "kty": "newer than we are", "kid": "n" }),
        json!({ "kty": "oct", "kid": "short", "k": "eHh4" }),
        json!({ "kty": "RSA", "use": "enc", "alg": "RSA-OAEP", "kid": "e", "n": "AQAB", "e": "AQAB" }),
        json!(7),
    ];
    let set: Vec<_> = useless.iter().cloned().chain([jwk(&named, Some("k1")), jwk(&unnamed, None)]).collect();
    let keys = keys().with_jwks(&json!({ "keys": set }).to_string()).unwrap();
    let claims = json!({ "role": "authenticated", "exp": now() + 600 });
    for (kid, key, expected) in [
        (Some("k1"), &named, Ok(())),
        (None, &unnamed, Ok(())),
        (Some("k2"), &unnamed, Ok(())),
        (Some("k1"), &unnamed, Err(TokenError::Signature)),
        (None, &named, Err(TokenError::Signature)),
    ] {
        assert_eq!(keys.verify(&signed(kid, Algorithm::ES256, key, &claims)).map(drop), expected, "{kid:?}");
    }
    for key in useless {
        assert!(Keys::new().with_jwks(&json!({ "keys": [key] }).to_string()).is_err(), "nothing is left: {key}");
    }
}

#[test]
fn the_kid_of_a_token_selects_the_public_key() {
    let pair = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap();
    let key = EncodingKey::from_ec_der(pair.serialized_der());
    let mut jwk = Jwk::from_encoding_key(&key, Algorithm::ES256).unwrap();
    let keys_of = |jwk: &Jwk| keys().with_jwks(&serde_json::to_string(&JwkSet { keys: vec![jwk.clone()] }).unwrap());
    jwk.common.key_id = Some("k1".into());
    let keys = keys_of(&jwk).unwrap();
    let claims = json!({ "role": "authenticated", "sub": "7", "exp": now() + 600 });
    let verified = keys.verify(&signed(Some("k1"), Algorithm::ES256, &key, &claims)).unwrap();
    assert_eq!((verified.role(), verified.sub()), ("authenticated", Some("7")));
    for kid in [None, Some("k2")] {
        let expected = TokenError::NoKey(kid.map(str::to_owned));
        assert_eq!(keys.verify(&signed(kid, Algorithm::ES256, &key, &claims)).map(drop), Err(expected));
    }
    // If a token names a public key but is signed with a secret, only the secret counts.
    let secret = EncodingKey::from_secret(SECRET.as_bytes()).unwrap();
    assert!(keys.verify(&signed(Some("k1"), Algorithm::HS256, &secret, &claims)).is_ok());
    let public = EncodingKey::from_secret(&pair.public_key_raw().repeat(2)).unwrap();
    let confused = signed(Some("k1"), Algorithm::HS256, &public, &claims);
    assert_eq!(keys.verify(&confused).map(drop), Err(TokenError::Signature));
    assert!(matches!(keys.with_jwks("{}"), Err(KeyError::NoSet(_))));
}

#[test]
fn the_secret_does_not_stand_in_for_a_key_that_the_token_names() {
    let set = json!({ "keys": [{ "kty": "oct", "kid": "k1", "alg": "HS256", "k": "eHh4".repeat(11) }] });
    let (keys, secret) =
        (keys().with_jwks(&set.to_string()).unwrap(), EncodingKey::from_secret(SECRET.as_bytes()).unwrap());
    let claims = json!({ "role": "anon", "exp": now() + 600 });
    for algorithm in [Algorithm::HS256, Algorithm::HS512] {
        assert!(keys.verify(&signed(Some("k1"), algorithm, &secret, &claims)).is_err(), "{algorithm:?}");
        assert!(keys.verify(&signed(Some("k2"), algorithm, &secret, &claims)).is_ok(), "{algorithm:?}");
    }
}

/// RFC 7515 §4.1.11
#[test]
fn a_token_with_a_critical_extension_is_refused() {
    let header = Header { crit: Some(vec!["x".to_owned()]), ..Header::default() };
    let claims = json!({ "role": "anon", "exp": now() + 600 });
    let token = encode(&header, &claims, &EncodingKey::from_secret(SECRET.as_bytes()).unwrap()).unwrap();
    assert_eq!(keys().verify(&token).map(drop), Err(TokenError::Malformed));
}

/// RFC 7517 §4.2 to §4.4
#[test]
fn a_key_verifies_only_tokens_that_it_is_meant_for() {
    let claims = json!({ "role": "anon", "exp": now() + 600 });
    let token =
        signed(Some("k1"), Algorithm::HS256, &EncodingKey::from_secret("xxx".repeat(11).as_bytes()).unwrap(), &claims);
    let other = json!({ "kty": "oct", "kid": "k2", "k": "eXl5".repeat(11) });
    for (field, value, is_accepted) in [
        ("use", json!("sig"), true),
        ("use", json!("enc"), false),
        ("use", json!("tls"), false),
        ("key_ops", json!(["sign", "verify"]), true),
        ("key_ops", json!(["encrypt"]), false),
        ("alg", json!("HS256"), true),
        ("alg", json!("HS512"), false),
    ] {
        let key = json!({ "kty": "oct", "kid": "k1", "k": "eHh4".repeat(11), field: value });
        let keys = Keys::new().with_jwks(&json!([key, other]).to_string()).unwrap();
        let expected = if is_accepted { Ok(()) } else { Err(TokenError::NoKey(Some("k1".to_owned()))) };
        assert_eq!(keys.verify(&token).map(drop), expected, "{key}");
    }
    let alone = json!({ "kty": "oct", "k": "eHh4".repeat(11), "use": "enc" });
    let error = Keys::new().with_jwks(&alone.to_string()).unwrap_err().to_string();
    assert!(error.contains("expected a key for signatures"), "{error}");
}
