//! Tests Phoenix.Token against vectors recorded from plug_crypto 2.1.1 on OTP 25.

use std::collections::{BTreeMap, HashMap};
use std::num::{NonZeroU16, NonZeroU32};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::payload::TokenPayload;
use super::*;
use crate::etf::{DecodeError, Term, decode, encode};

mod encrypted;

const SALT: &str = "user socket";
const FOR_EVER: VerifyOptions = VerifyOptions { max_age: Some(MaxAge::Infinite), ..VerifyOptions::DEFAULT };

fn tokens() -> Tokens {
    Tokens::new("abcdefgh".repeat(8)).unwrap()
}

fn at(seconds: f64) -> SystemTime {
    UNIX_EPOCH + Duration::from_millis((seconds * 1000.0).round() as u64)
}

fn signed_at(seconds: f64) -> SignOptions {
    SignOptions::DEFAULT.with_signed_at(at(seconds))
}

#[track_caller]
fn check_signed(data: &(impl Serialize + ?Sized), options: SignOptions, expected: &str) {
    assert_eq!(tokens().sign_with(SALT, data, options).as_deref(), Ok(expected));
}

#[test]
fn ch_k2_signs_byte_for_byte() {
    let then = signed_at(1_700_000_000.0);
    check_signed(&99, then, "SFMyNTY.g2gDYWNuBgAAaOXPiwFiAAFRgA.KiyL7EsFgkkZXwQ4MprBUGYECVHYTtPI83H-5QIZBik");
    check_signed("42", then, "SFMyNTY.g2gDbQAAAAI0Mm4GAABo5c-LAWIAAVGA.VCaQ2E6sVSN9JoD7-uFsy-hGP_Yp5PsBv5wbPR9GyT0");
    check_signed(
        &json!({"id": 1}),
        then,
        "SFMyNTY.g2gDdAAAAAFtAAAAAmlkYQFuBgAAaOXPiwFiAAFRgA.JvWcuHiUTnRh8oEKZ5lboSXRvozBnavjzhgLCdiwlNk",
    );
    check_signed(&300, then, "SFMyNTY.g2gDYgAAASxuBgAAaOXPiwFiAAFRgA.tu8rbkLigVCX__GSqpbcXxO40uVmbzUzeK1bSTqFPwQ");
    check_signed(&-5, then, "SFMyNTY.g2gDYv____tuBgAAaOXPiwFiAAFRgA.l1CFFayMZcxzXlWj-wTXUZPDzaSGLk-Yf0WZsnM7B4g");
    check_signed(&1.5, then, "SFMyNTY.g2gDRj_4AAAAAAAAbgYAAGjlz4sBYgABUYA.OX2qvLwvJ_YyD8xW4zxbErwFSKkwOO7xg_CJgmzFwcA");
    check_signed(
        &vec![1, 2, 3],
        then,
        "SFMyNTY.g2gDawADAQIDbgYAAGjlz4sBYgABUYA.YmZJJArKB12q0deZ-7oQhamy8cPOOA0_Bmb6MsLuotA",
    );
    check_signed(&99, signed_at(0.0), "SFMyNTY.g2gDYWNhAGIAAVGA.Go-uDSKzmiUs3Gdje_HkLGnFgFg71gJmuDqXGO-vVw4");
}

#[test]
fn ch_k3_verifies_the_atoms_of_every_otp() {
    let nil = "SFMyNTY.g2gDZAADbmlsbgYAAGjlz4sBYgABUYA.bPPt0_7q0HS6wIEuj1XdUHiFcy0wixmJdzlJL-fv3jc";
    assert_eq!(tokens().verify_with::<Option<u8>>(SALT, nil, FOR_EVER), Ok(None));
    let for_ever = "SFMyNTY.g2gDYWNuBgAAaOXPiwFkAAhpbmZpbml0eQ.crO82LfoTyfaRayGeBCbG_1SltrBBCE5XeEjIpMxSO4";
    assert_eq!(tokens().verify::<u8>(SALT, for_ever), Ok(99));
    for (name, bytes) in [
        ("OTP 25, small", &b"\x83\x73\x03nil"[..]),
        ("OTP 25", b"\x83\x64\x00\x03nil"),
        ("OTP 26, small", b"\x83\x77\x03nil"),
        ("OTP 26", b"\x83\x76\x00\x03nil"),
    ] {
        assert_eq!(decode(bytes), Ok(Term::Atom("nil".into())), "{name}");
    }
    assert_eq!(decode(b"\x83\x64\x00\x01\xe9"), Ok(Term::Atom("é".into())), "Latin-1");
}

/// The recorded tokens.
fn vectors() -> Value {
    serde_json::from_str(include_str!("../tests/data/token_vectors.json")).unwrap()
}

fn of<'v>(vector: &'v Value, kind: &str) -> impl Iterator<Item = &'v Value> {
    let kind = kind.to_owned();
    vector["vectors"].as_array().unwrap().iter().filter(move |vector| vector["kind"] == *kind)
}

fn tokens_of(vector: &Value) -> Tokens {
    let options = &vector["opts"];
    let mut keys = KeyOptions::DEFAULT;
    if let Some(iterations) = options["key_iterations"].as_u64() {
        keys = keys.with_iterations(NonZeroU32::new(iterations as u32).unwrap());
    }
    if let Some(bytes) = options["key_length"].as_u64() {
        keys = keys.with_key_bytes(NonZeroU16::new(bytes as u16).unwrap());
    }
    match options["key_digest"].as_str() {
        Some("sha384") => keys = keys.with_digest(KeyDigest::Sha384),
        Some("sha512") => keys = keys.with_digest(KeyDigest::Sha512),
        Some(other) => panic!("unknown digest {other}"),
        None => {}
    }
    Tokens::new(vector["secret_key_base"].as_str().unwrap()).unwrap().with_key_options(keys)
}

fn max_age_from(value: &Value) -> Option<MaxAge> {
    match value {
        Value::String(name) if name == "infinity" => Some(MaxAge::Infinite),
        Value::Number(seconds) => Some(MaxAge::Within(Duration::from_secs_f64(seconds.as_f64().unwrap().max(0.0)))),
        _ => None,
    }
}

fn bytes(hex: &Value) -> Vec<u8> {
    let hex = hex.as_str().unwrap();
    (0..hex.len()).step_by(2).map(|i| u8::from_str_radix(&hex[i..i + 2], 16).unwrap()).collect()
}

fn has_atom(term: &Term) -> bool {
    match term {
        Term::Atom(_) => true,
        Term::List(items) | Term::Tuple(items) => items.iter().any(has_atom),
        Term::Map(entries) => entries.iter().any(|(key, value)| has_atom(key) || has_atom(value)),
        _ => false,
    }
}

#[test]
fn ch_k1_ch_k2_ch_k14_recorded_tokens_are_ours() {
    let (mut exact, mut read) = (0, 0);
    for vector in of(&vectors(), "sign") {
        let (tokens, salt) = (tokens_of(vector), vector["salt"].as_str().unwrap());
        if let Some(key) = vector.get("derived_key_hex") {
            assert_eq!(*tokens.key(salt), *bytes(key), "{vector}");
        }
        let payload = tokens.verify_payload(salt, vector["token"].as_str()).unwrap();
        let data = decode(&bytes(&vector["data_etf_hex"])).unwrap();
        assert_eq!(payload.data, data, "{vector}");
        assert_eq!(payload.signed_at_ms, (vector["signed_at"].as_f64().unwrap() * 1000.0) as i128, "{vector}");
        read += 1;
        // Wingbeat encodes atoms as OTP 26 and later do, but the tokens were recorded on OTP 25. So only tokens without
        // atoms have the same bytes.
        if !has_atom(&data) && payload.max_age != MaxAge::Infinite {
            let signed = TokenPayload { data, ..payload }.encode();
            assert_eq!(tokens.sign_payload(salt, &signed).unwrap(), vector["token"].as_str().unwrap());
            exact += 1;
        }
    }
    assert!(exact >= 35 && read >= 48, "{exact} written, {read} read");
}

#[test]
fn ch_k7_recorded_ages_are_judged_alike() {
    // The time is ten seconds into the year 2100. One recorded token was signed at the start of that year; all earlier
    // ones are past their maximum age, unless it is infinite.
    let now = at(4_102_444_810.0);
    for vector in of(&vectors(), "sign") {
        for check in vector["checks"].as_array().unwrap() {
            if check.get("note").is_some() {
                continue;
            }
            let options =
                VerifyOptions { max_age: max_age_from(&check["max_age"]), ..VerifyOptions::DEFAULT.with_now(now) };
            let verified = tokens_of(vector)
                .verify_with::<serde::de::IgnoredAny>(
                    vector["salt"].as_str().unwrap(),
                    vector["token"].as_str(),
                    options,
                )
                .map(|_| ());
            assert_eq!(verified, judged(&check["result"]), "{check} of {vector}");
        }
    }
}

fn judged(result: &Value) -> Result<(), TokenError> {
    match result["error"].as_str() {
        None if result.get("ok").is_some() => Ok(()),
        None | Some("invalid") => Err(TokenError::Invalid),
        Some("expired") => Err(TokenError::Expired),
        Some("missing") => Err(TokenError::Missing),
        Some(other) => panic!("unknown error {other}"),
    }
}

#[test]
fn ch_k7_recorded_edges_of_age() {
    for edge in vectors()["max_age_edges"].as_array().unwrap() {
        let age = edge["age_seconds"].as_f64().unwrap();
        // plug_crypto 2.1.1 accepted tokens from the future. Later versions refuse them (row K8).
        if age < 0.0 {
            continue;
        }
        let token = tokens().sign_with(SALT, &1, signed_at(1_700_000_000.0)).unwrap();
        let now = at(1_700_000_000.0 + age);
        let options = VerifyOptions { max_age: max_age_from(&edge["max_age"]), ..VerifyOptions::DEFAULT.with_now(now) };
        let verified = tokens().verify_with::<u8>(SALT, token.as_str(), options).map(|_| ());
        assert_eq!(verified, judged(&edge["result"]), "{edge}");
    }
}

/// Formats a term as Elixir's `inspect` would, for the few kinds of terms that the recorded results have.
fn inspect(term: &Term) -> String {
    match term {
        Term::Integer(value) => value.to_string(),
        Term::Atom(name) => format!(":{name}"),
        Term::Binary(bytes) => format!("{:?}", str::from_utf8(bytes).unwrap()),
        other => panic!("not among the recorded results: {other:?}"),
    }
}

#[test]
fn ch_k4_ch_k5_ch_k6_ch_k12_recorded_verdicts() {
    let vectors = vectors();
    let cases = vectors["verify"].as_array().unwrap();
    assert_eq!(cases.len(), 19);
    for case in cases {
        let opened = tokens_of(case).verify_payload(case["salt"].as_str().unwrap(), case["token"].as_str());
        let expected = judged(&case["result"]);
        assert_eq!(opened.as_ref().map(|_| ()).map_err(|error| *error), expected, "{case}");
        if let Ok(payload) = opened {
            assert_eq!(inspect(&payload.data), case["result"]["ok"].as_str().unwrap(), "{case}");
        }
    }
}

#[test]
fn ch_k5_every_changed_bit_is_found() {
    let tokens = tokens();
    let token = tokens.sign(SALT, &json!({"id": 7})).unwrap();
    let verified = |token: &[u8]| {
        str::from_utf8(token).map_or(Err(TokenError::Invalid), |token| tokens.verify::<Value>(SALT, token))
    };
    assert_eq!(verified(token.as_bytes()), Ok(json!({"id": 7})));
    for i in 0..token.len() {
        for bit in 0..8 {
            let mut changed = token.clone().into_bytes();
            changed[i] ^= 1 << bit;
            assert_eq!(verified(&changed), Err(TokenError::Invalid), "bit {bit} of byte {i}");
        }
        assert_eq!(verified(&token.as_bytes()[..i]), Err(TokenError::Invalid), "cut to {i}");
    }
    assert_eq!(tokens.verify::<Value>("other salt", token.as_str()), Err(TokenError::Invalid));
    let other = Tokens::new("another secret, long enough").unwrap();
    assert_eq!(other.verify::<Value>(SALT, token.as_str()), Err(TokenError::Invalid));
    assert_eq!(tokens.verify::<Value>(SALT, "x".repeat(MAX_TOKEN_BYTES + 1).as_str()), Err(TokenError::Invalid));
}

#[test]
fn ch_k6_none_is_missing() {
    assert_eq!(tokens().verify::<u8>(SALT, None), Err(TokenError::Missing));
    assert_eq!(tokens().verify::<u8>(SALT, ""), Err(TokenError::Invalid));
}

#[test]
fn ch_k7_ch_k8_age() {
    let seconds = |seconds: f64| Some(MaxAge::Within(Duration::from_secs_f64(seconds)));
    for (name, signed_for, at_verify, age, expected) in [
        ("default, one second before", None, None, 86_399.0, Ok(1)),
        ("default, to the millisecond", None, None, 86_400.0, Ok(1)),
        ("default, past", None, None, 86_400.001, Err(TokenError::Expired)),
        ("own age", seconds(60.0), None, 61.0, Err(TokenError::Expired)),
        ("own age with a fraction", seconds(1.5), None, 1.4, Ok(1)),
        ("own age with a fraction, past", seconds(1.5), None, 1.6, Err(TokenError::Expired)),
        ("overridden, longer", seconds(60.0), seconds(600.0), 61.0, Ok(1)),
        ("overridden, shorter", seconds(60.0), seconds(10.0), 11.0, Err(TokenError::Expired)),
        ("overridden by zero", None, seconds(0.0), 0.0, Err(TokenError::Expired)),
        ("overridden for ever", seconds(1.0), Some(MaxAge::Infinite), 1e9, Ok(1)),
        ("for ever", Some(MaxAge::Infinite), None, 1e9, Ok(1)),
        ("longer than any clock", Some(MaxAge::Within(Duration::MAX)), None, 1e9, Ok(1)),
        ("an hour ahead", None, None, -3600.0, Err(TokenError::NotYet)),
        ("a minute ahead", None, None, -60.0, Ok(1)),
        ("more than a minute ahead", None, None, -60.001, Err(TokenError::NotYet)),
        ("ahead, for ever", Some(MaxAge::Infinite), None, -3600.0, Ok(1)),
    ] {
        let mut options = signed_at(1_700_000_000.0);
        options.max_age = signed_for.unwrap_or(options.max_age);
        let token = tokens().sign_with(SALT, &1, options).unwrap();
        let now = at(1_700_000_000.0 + age);
        let options = VerifyOptions { max_age: at_verify, ..VerifyOptions::DEFAULT.with_now(now) };
        assert_eq!(tokens().verify_with::<u8>(SALT, token.as_str(), options), expected, "{name}");
    }
    let negative = Term::Tuple(vec![Term::Integer(1), Term::Integer(0), Term::Integer(-1)]);
    let token = tokens().sign_payload(SALT, &encode(&negative)).unwrap();
    assert_eq!(tokens().verify::<u8>(SALT, token.as_str()), Err(TokenError::Expired), "a negative age");
}

#[test]
fn ch_k11_functions_and_other_code_are_refused() {
    for (name, tag) in [("fun", 117), ("new fun", 112), ("export", 113), ("node-local", 121), ("bit string", 77)] {
        let mut payload = b"\x83\x68\x03".to_vec();
        payload.push(tag);
        payload.extend([0; 40]);
        assert_eq!(decode(&payload), Err(DecodeError::Tag(tag)), "{name}");
        let token = tokens().sign_payload(SALT, &payload).unwrap();
        assert_eq!(tokens().verify_with::<u8>(SALT, token.as_str(), FOR_EVER), Err(TokenError::Invalid), "{name}");
    }
}

#[test]
fn ch_k12_older_shapes_are_good_for_a_day() {
    let name = |name: &str| Term::Atom(name.into());
    let signed = Term::Integer(1_700_000_000_000);
    for (shape, payload) in [
        ("pair", Term::Tuple(vec![Term::Integer(5), signed.clone()])),
        ("map", Term::Map(vec![(name("data"), Term::Integer(5)), (name("signed"), signed)])),
    ] {
        let token = tokens().sign_payload(SALT, &encode(&payload)).unwrap();
        let after = |seconds| {
            let options = VerifyOptions::DEFAULT.with_now(at(1_700_000_000.0 + seconds));
            tokens().verify_with::<u8>(SALT, token.as_str(), options)
        };
        assert_eq!(after(86_399.0), Ok(5), "{shape}");
        assert_eq!(after(86_401.0), Err(TokenError::Expired), "{shape}");
    }
}

#[test]
fn ch_k13_short_secrets_are_refused() {
    assert_eq!(Tokens::new("x".repeat(19)).unwrap_err(), SecretError::TooShort(19));
    assert!(Tokens::new("x".repeat(20)).is_ok());
    let shown = format!("{:?}", Tokens::new("a secret that nobody may see").unwrap());
    assert!(!shown.contains("secret"), "{shown}");
}

#[test]
fn ch_k14_the_digest_of_the_key_is_not_that_of_the_signature() {
    let tokens = tokens().with_key_options(KeyOptions::DEFAULT.with_digest(KeyDigest::Sha512));
    let token = tokens.sign_with(SALT, &99, signed_at(1_700_000_000.0)).unwrap();
    assert_eq!(token, "SFMyNTY.g2gDYWNuBgAAaOXPiwFiAAFRgA.pa0K9Bd7NSIF4KvZZyBIzb5Crog0KqsfK5LOlHVllq8");
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Character {
    id: u64,
    name: String,
    guild: Option<String>,
    place: (i32, i32),
    mood: Mood,
    items: Vec<String>,
    counts: BTreeMap<String, i64>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Mood {
    Calm,
    Angry(u8),
    Lost { since: f64 },
}

#[test]
fn ch_k2_what_serde_knows_comes_back() {
    let tokens = tokens();
    for mood in [Mood::Calm, Mood::Angry(3), Mood::Lost { since: 0.5 }] {
        let character = Character {
            id: u64::MAX,
            name: "żółć 🐦".into(),
            guild: None,
            place: (-3, 70_000),
            mood,
            items: vec!["true".into(), String::new()],
            counts: BTreeMap::from([("b".into(), i64::MIN), ("a".into(), 0)]),
        };
        let token = tokens.sign(SALT, &character).unwrap();
        assert_eq!(tokens.verify(SALT, token.as_str()), Ok(character));
    }
    for value in [u128::MAX, 1 << 127, 255] {
        let token = tokens.sign(SALT, &value).unwrap();
        assert_eq!(tokens.verify(SALT, token.as_str()), Ok(value));
    }
    let token = tokens.sign(SALT, &HashMap::from([(7, 'x')])).unwrap();
    assert_eq!(tokens.verify(SALT, token.as_str()), Ok(HashMap::from([(7, 'x')])));
    assert_eq!(tokens.verify::<u64>(SALT, token.as_str()), Err(TokenError::Invalid), "other data than asked for");
}

#[test]
fn ch_k3_atoms_serve_as_strings_and_keys() {
    let atoms = Term::Map(vec![
        (Term::Atom("id".into()), Term::Integer(1)),
        (Term::Atom("role".into()), Term::Atom("admin".into())),
        (Term::Atom("true".into()), Term::Atom("true".into())),
    ]);
    #[derive(Debug, PartialEq, Deserialize)]
    struct User {
        id: u8,
        role: String,
        r#true: bool,
    }
    assert_eq!(crate::etf::from_term(atoms), Ok(User { id: 1, role: "admin".into(), r#true: true }));
}

#[test]
fn ch_k2_what_has_no_form_is_told() {
    assert!(matches!(tokens().sign(SALT, &f64::NAN), Err(SignError::Unserializable(_))));
    assert!(matches!(tokens().sign(SALT, &"x".repeat(MAX_TOKEN_BYTES)), Err(SignError::TooLong(_))));
    let nested = |levels| (0..levels).fold(json!(1), |inner, _| json!([inner]));
    let deepest = tokens().sign(SALT, &nested(63)).unwrap();
    assert_eq!(tokens().verify(SALT, deepest.as_str()), Ok(nested(63)));
    assert_eq!(tokens().sign(SALT, &nested(64)), Err(SignError::TooDeep));
}

#[test]
fn ch_k11_hostile_terms_cost_nothing() {
    for (name, bytes, expected) in [
        ("empty", &b""[..], DecodeError::Truncated),
        ("other version", b"\x82a\x01", DecodeError::Version),
        ("a list of four billion", b"\x83l\xff\xff\xff\xff", DecodeError::Truncated),
        ("a map of four billion", b"\x83t\xff\xff\xff\xff", DecodeError::Truncated),
        ("a binary of four GiB", b"\x83m\xff\xff\xff\xff", DecodeError::Truncated),
        ("an integer of four GiB", b"\x83o\xff\xff\xff\xff\x00", DecodeError::Truncated),
        ("improper", b"\x83l\x00\x00\x00\x01a\x01a\x02", DecodeError::Improper),
        ("not a number", b"\x83F\x7f\xf8\x00\x00\x00\x00\x00\x00", DecodeError::Float),
        ("atom of bad bytes", b"\x83w\x01\xff", DecodeError::Atom),
        ("announces four GiB", b"\x83P\xff\xff\xff\xff\x78\x9c", DecodeError::TooLarge(1 << 20)),
        ("not zlib", b"\x83P\x00\x00\x00\x05hello", DecodeError::Compressed),
        ("a process in a process", b"\x83ggggggggg", DecodeError::Tag(103)),
    ] {
        assert_eq!(decode(bytes), Err(expected), "{name}");
    }
    let deep = [&[131][..], &b"l\x00\x00\x00\x01".repeat(100_000)].concat();
    assert_eq!(decode(&deep), Err(DecodeError::TooDeep(64)));
}

#[test]
fn ch_k3_processes_and_references_are_kept_as_bytes() {
    for bytes in [
        &b"\x83\x58\x77\x01n\x00\x00\x00\x01\x00\x00\x00\x02\x00\x00\x00\x03"[..],
        b"\x83\x67\x64\x00\x01n\x00\x00\x00\x01\x00\x00\x00\x02\x03",
        b"\x83\x5a\x00\x02\x77\x01n\x00\x00\x00\x01\x00\x00\x00\x02\x00\x00\x00\x03",
        b"\x83\x72\x00\x01\x77\x01n\x01\x00\x00\x00\x02",
        b"\x83\x59\x77\x01n\x00\x00\x00\x01\x00\x00\x00\x02",
        b"\x83\x66\x77\x01n\x00\x00\x00\x01\x02",
        b"\x83\x78\x77\x01n\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x02",
    ] {
        let term = decode(bytes).unwrap();
        assert_eq!(term, Term::Opaque(bytes[1..].to_vec()));
        assert_eq!(encode(&term), bytes);
    }
}

#[test]
fn ch_k5_no_change_to_a_payload_panics() {
    for vector in of(&vectors(), "sign").filter(|vector| vector.get("payload_etf_hex").is_some()) {
        let payload = bytes(&vector["payload_etf_hex"]);
        for i in 0..payload.len() {
            let _ = TokenPayload::decode(&payload[..i]);
            for value in [0, 1, 80, 97, 98, 100, 103, 104, 107, 108, 109, 110, 111, 116, 119, 255] {
                let mut changed = payload.clone();
                changed[i] = value;
                if let Ok(payload) = TokenPayload::decode(&changed) {
                    let again = TokenPayload::decode(&payload.encode());
                    assert!(again.is_ok(), "{value} at {i} of {vector}");
                }
            }
        }
    }
}
