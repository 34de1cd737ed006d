//! Tests encrypted tokens, and the leeway for clocks that differ. The vectors are tokens recorded from plug_crypto
//! 2.1.1, one message that plug_crypto 1 wrote, and some tokens in the format of version 1 that were made with OpenSSL.

use super::*;
use crate::decrypt::open_legacy;
use crate::encrypt::NONCE_BYTES;

const RECORDED: &str = "XCP.T86ELA-5Ok4n0l8XJbK7fr6f52UYP1g24mRz6IXVuIDf5xz5fUsj5saycYEifVKUzbLLwxzKMTB1yns";

#[test]
fn ch_k9_a_recorded_token_decrypts() {
    assert_eq!(tokens().decrypt_with::<u8>(SALT, RECORDED, FOR_EVER), Ok(99));
    assert_eq!(tokens().decrypt::<u8>(SALT, RECORDED), Err(TokenError::Expired), "by its own age");
    assert_eq!(tokens().decrypt_with::<u8>("other salt", RECORDED, FOR_EVER), Err(TokenError::Invalid));
    assert_eq!(tokens().decrypt_with::<String>(SALT, RECORDED, FOR_EVER), Err(TokenError::Invalid), "other data");
}

#[test]
fn ch_k9_recorded_tokens_are_ours() {
    let mut count = 0;
    for vector in of(&vectors(), "encrypt") {
        let (tokens, salt) = (tokens_of(vector), vector["salt"].as_str().unwrap());
        let token = vector["token"].as_str().unwrap();
        assert_eq!(*tokens.key(salt), *bytes(&vector["derived_key_hex"]), "{vector}");
        let payload = tokens.decrypt_payload(salt, Some(token)).unwrap();
        assert_eq!(payload.data, decode(&bytes(&vector["data_etf_hex"])).unwrap(), "{vector}");
        let nonce: [u8; NONCE_BYTES] = bytes(&vector["iv_hex"]).try_into().unwrap();
        let plaintext = bytes(&vector["plaintext_etf_hex"]);
        assert_eq!(tokens.encrypt_payload(salt, plaintext, nonce).as_deref(), Ok(token), "byte for byte");
        for check in vector["checks"].as_array().unwrap() {
            let options = VerifyOptions { max_age: max_age_from(&check["max_age"]), ..VerifyOptions::DEFAULT };
            let decrypted = tokens.decrypt_with::<serde::de::IgnoredAny>(salt, token, options).map(|_| ());
            assert_eq!(decrypted, judged(&check["result"]), "{check} of {vector}");
        }
        count += 1;
    }
    assert_eq!(count, 27);
}

#[test]
fn ch_k9_what_is_encrypted_is_decrypted_and_nothing_else() {
    let tokens = tokens();
    let data = json!({"id": 7, "name": "zoë"});
    let token = tokens.encrypt(SALT, &data).unwrap();
    assert_eq!(tokens.decrypt(SALT, token.as_str()), Ok(data.clone()));
    assert_ne!(tokens.encrypt(SALT, &data).unwrap(), token, "each has a nonce of its own");
    assert_eq!(tokens.decrypt::<Value>(SALT, None), Err(TokenError::Missing));

    let signed = tokens.sign(SALT, &data).unwrap();
    assert_eq!(tokens.decrypt::<Value>(SALT, signed.as_str()), Err(TokenError::Invalid), "only signed");
    assert_eq!(tokens.verify::<Value>(SALT, token.as_str()), Err(TokenError::Invalid), "encrypted");
    for i in 0..token.len() {
        for bit in 0..7 {
            let mut changed = token.clone().into_bytes();
            changed[i] ^= 1 << bit;
            let changed = String::from_utf8(changed).unwrap();
            assert_eq!(tokens.decrypt::<Value>(SALT, changed.as_str()), Err(TokenError::Invalid), "bit {bit} of {i}");
        }
        assert_eq!(tokens.decrypt::<Value>(SALT, &token[..i]), Err(TokenError::Invalid), "cut to {i}");
    }
}

#[test]
fn ch_k9_limits() {
    let tokens = tokens();
    assert!(matches!(tokens.encrypt(SALT, &"x".repeat(MAX_TOKEN_BYTES)), Err(SignError::TooLong(_))));
    let longer = format!("XCP.{}", "A".repeat(MAX_TOKEN_BYTES));
    assert_eq!(tokens.decrypt::<Value>(SALT, longer.as_str()), Err(TokenError::Invalid));
    let short = tokens.with_key_options(KeyOptions::DEFAULT.with_key_bytes(NonZeroU16::new(16).unwrap()));
    assert_eq!(short.encrypt(SALT, &1), Err(SignError::KeyBytes(16)));
    assert_eq!(short.decrypt_with::<u8>(SALT, RECORDED, FOR_EVER), Err(TokenError::Invalid));
}

#[test]
fn ch_k10_tokens_of_plug_crypto_1_decrypt() {
    let key_of = |bytes| tokens().with_key_options(KeyOptions::DEFAULT.with_key_bytes(NonZeroU16::new(bytes).unwrap()));
    for (name, tokens, token) in [
        (
            "a triple",
            tokens(),
            "QTEyOEdDTQ.06gETG_TTbNbA10CuiHBy1Knd-I2K3oblMxBwD5tKtBkZWZnaGlqa2xtbm8.yMnKy8zNzs_Q0dLT\
             .tUCX321dLSne_02NSmABpnFBfQ.jFyYEL5keTRP3oBZ3jlYoQ",
        ),
        (
            "a pair",
            tokens(),
            "QTEyOEdDTQ.06gETG_TTbNbA10CuiHBy1Knd-I2K3oblMxBwD5tKtBkZWZnaGlqa2xtbm8.yMnKy8zNzs_Q0dLT\
             .tUCW321dLSne_02NSmA.kqrt9RsfqbChbli3bqvXUw",
        ),
        (
            "a key of 16 bytes",
            key_of(16),
            "QTEyOEdDTQ.A8Me5jPSh0Pc8cfSM2HruP5wlwq2WEjneHtxW7MixrpkZWZnaGlqa2xtbm8.yMnKy8zNzs_Q0dLT\
             .tUCX321dLSne_02NSmABpnFBfQ.jFyYEL5keTRP3oBZ3jlYoQ",
        ),
        (
            "keys of 24 bytes",
            key_of(24),
            "QTEyOEdDTQ.32zSykE7qZGnG5IPwdBmpN68jyqED-bKpbbRC0ix3TK5sNQ_yv_hDGRlZmdoaWprbG1ubw.yMnKy8zNzs_Q0dLT\
             .Ou4fSfV4VrQcRPM4ztLgtjap4g.r-pouzC5pD7O8gbhjz5_bg",
        ),
        (
            "a wrapped key of 32 bytes",
            tokens(),
            "QTEyOEdDTQ.06gETG_TTbNbA10CuiHBy_kcfxq1iGP1EZ8o4-IXdCLeYG_oVA2mKWBSYriqs4bVZGVmZ2hpamtsbW5v\
             .yMnKy8zNzs_Q0dLT.khBiuuWi_SB0VPpxlQeJFOHWbA.PwhaNhB_Xn7Msjc_Wf1FGA",
        ),
    ] {
        let within = |seconds| VerifyOptions::DEFAULT.with_now(at(1_700_000_000.0 + seconds));
        assert_eq!(tokens.decrypt_with::<u8>(SALT, token, within(86_400.0)), Ok(99), "{name}");
        assert_eq!(tokens.decrypt_with::<u8>(SALT, token, within(86_401.0)), Err(TokenError::Expired), "{name}");
        assert_eq!(tokens.decrypt_with::<u8>("other", token, within(0.0)), Err(TokenError::Invalid), "{name}");
        for i in 0..token.len() {
            let mut changed = token.as_bytes().to_vec();
            changed[i] ^= 1;
            let changed = String::from_utf8(changed).unwrap();
            let decrypted = tokens.decrypt_with::<u8>(SALT, changed.as_str(), within(0.0));
            assert_eq!(decrypted, Err(TokenError::Invalid), "{name}: byte {i}");
            assert_eq!(tokens.decrypt_with::<u8>(SALT, &token[..i], within(0.0)), Err(TokenError::Invalid), "{name}");
        }
        let longer = format!("{token}.AA");
        assert_eq!(tokens.decrypt_with::<u8>(SALT, longer.as_str(), within(0.0)), Err(TokenError::Invalid), "{name}");
    }
}

/// Decrypts a message that plug_crypto 1 wrote. It comes from the test suite of plug_crypto.
#[test]
fn ch_k10_a_message_written_by_plug_crypto_1() {
    let key = "abcdefgh".repeat(4).into_bytes();
    let parts = "L85cCXPvSqswNJoxmP5QTopFY83qCPj9czxkwct8b0HDHdC8Qwruhkq3SWw.mmqfbc2dfaMMi6Xi.n1qvYhAUYI0r7-QB6Vw\
                 .0jV2tT3U-AQMAQSch2rNsw";
    let opened = |wrap_data: &[u8], data: &[u8]| open_legacy(&key, parts, wrap_data, data);
    assert_eq!(opened(&key, b"right aad").as_deref(), Some("\0hełłoworld\0".as_bytes()));
    assert_eq!(opened(&key, b"wrong aad"), None);
    assert_eq!(opened(b"", b"right aad"), None);
}

#[test]
fn ch_k8_leeway_for_clocks_that_differ() {
    let sign = |age| signed_at(1_700_000_000.0).with_max_age(Duration::from_secs(age));
    for (name, leeway, age, expected) in [
        ("ahead within it", 90, -90.0, Ok(1)),
        ("ahead of it", 90, -90.001, Err(TokenError::NotYet)),
        ("past its age, within it", 30, 90.0, Ok(1)),
        ("past its age and it", 30, 90.001, Err(TokenError::Expired)),
        ("none, a minute ahead", 0, -60.0, Ok(1)),
        ("none, further ahead", 0, -60.001, Err(TokenError::NotYet)),
        ("none, past its age", 0, 60.001, Err(TokenError::Expired)),
        ("without end", u64::MAX, 1e9, Ok(1)),
    ] {
        let options =
            VerifyOptions::DEFAULT.with_leeway(Duration::from_secs(leeway)).with_now(at(1_700_000_000.0 + age));
        let signed = tokens().sign_with(SALT, &1, sign(60)).unwrap();
        assert_eq!(tokens().verify_with::<u8>(SALT, signed.as_str(), options), expected, "{name}");
        let encrypted = tokens().encrypt_with(SALT, &1, sign(60)).unwrap();
        assert_eq!(tokens().decrypt_with::<u8>(SALT, encrypted.as_str(), options), expected, "{name}, encrypted");
    }
    let never = tokens().sign_with(SALT, &1, sign(0)).unwrap();
    let options = VerifyOptions::DEFAULT.with_leeway(Duration::from_secs(30)).with_now(at(1_700_000_000.0));
    assert_eq!(tokens().verify_with::<u8>(SALT, never.as_str(), options), Err(TokenError::Expired), "for no time");
}

#[test]
fn ch_k7_a_token_says_from_when_until_when() {
    let options = VerifyOptions::DEFAULT.with_now(at(1_700_000_000.0)).with_leeway(Duration::from_secs(9));
    let (signed, encrypted) = (
        tokens().sign_with(SALT, &1, signed_at(1_699_999_999.5)).unwrap(),
        tokens().encrypt_with(SALT, &1, signed_at(1_699_999_999.5)).unwrap(),
    );
    let day = tokens().verify_dated::<u8>(SALT, signed.as_str(), options).unwrap();
    assert_eq!((day.data, day.signed_at, day.expires_at), (1, at(1_699_999_999.5), Some(at(1_700_086_399.5))));
    let with_leeway = Validity::new(Some(day.signed_at), Some(at(1_700_086_408.5)), None);
    assert_eq!(day.as_ref(), &with_leeway);
    assert_eq!(tokens().decrypt_dated(SALT, encrypted.as_str(), options), Ok(day));
    let minute = options.with_max_age(Duration::from_secs(60));
    let overridden = tokens().verify_dated::<u8>(SALT, signed.as_str(), minute).unwrap();
    assert_eq!((overridden.signed_at, overridden.expires_at), (day.signed_at, Some(at(1_700_000_059.5))));
    assert_eq!(overridden.as_ref().expires_at(), Some(at(1_700_000_068.5)));
    let for_ever = tokens().verify_dated::<u8>(SALT, signed.as_str(), FOR_EVER).unwrap();
    assert_eq!((for_ever.signed_at, for_ever.expires_at, for_ever.as_ref().expires_at()), (day.signed_at, None, None));
    assert_eq!(tokens().verify_dated::<u8>(SALT, signed.as_str(), VerifyOptions::DEFAULT), Err(TokenError::Expired));

    let absurd = Term::Tuple(vec![Term::Integer(1), Term::Integer(i128::MAX), Term::atom("infinity")]);
    let token = tokens().sign_payload(SALT, &encode(&absurd)).unwrap();
    assert_eq!(tokens().verify::<u8>(SALT, token.as_str()), Ok(1));
    assert_eq!(tokens().verify_dated::<u8>(SALT, token.as_str(), FOR_EVER), Err(TokenError::Invalid));
}

#[test]
fn a_token_keeps_its_session() {
    for session in ["a".to_owned(), "f3a9-ü".to_owned(), "x".repeat(255)] {
        let options = SignOptions::DEFAULT.with_session(&session);
        let signed = tokens().sign_with(SALT, &1, options).unwrap();
        let encrypted = tokens().encrypt_with(SALT, &1, options).unwrap();
        let verified = tokens().verify_dated::<u8>(SALT, signed.as_str(), VerifyOptions::DEFAULT).unwrap();
        let decrypted = tokens().decrypt_dated::<u8>(SALT, encrypted.as_str(), VerifyOptions::DEFAULT).unwrap();
        for token in [verified, decrypted] {
            assert_eq!((token.data, token.as_ref().session()), (1, Some(session.as_str())));
        }
    }
    for len in [0, 256] {
        let options = SignOptions::DEFAULT.with_session(&"x".repeat(len));
        assert_eq!(tokens().sign_with(SALT, &1, options), Err(SignError::SessionBytes(len)));
        assert_eq!(tokens().encrypt_with(SALT, &1, options), Err(SignError::SessionBytes(len)));
    }
}

#[test]
fn a_session_follows_the_unchanged_term_that_phoenix_reads() {
    let encoded = |options| TokenPayload::new(&1, options, at(1_700_000_000.0)).unwrap().encode();
    let plain = encoded(SignOptions::DEFAULT);
    let session = b"h\x02w\x03sidm\0\0\0\x03abc";
    assert_eq!(encoded(SignOptions::DEFAULT.with_session("abc")), [&plain[..], session].concat());
    for other in [&b"\xff"[..], b"a\x07", b"h\x02w\x03sida\x07", b"h\x02w\x03sidm\0\0\0\x01\xff"] {
        assert_eq!(TokenPayload::decode(&[&plain[..], other].concat()), TokenPayload::decode(&plain));
    }
}
