//! Tests that PEM is still read after an editor, a shell or an environment variable has changed its form.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use wingbeat_base::pem::{PemError, certificates, file_name, private_key, public_keys};

fn section(label: &str, der: &[u8]) -> String {
    let lines: String = der.chunks(48).map(|line| STANDARD.encode(line) + "\n").collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}

/// The ways in which a file is saved or pasted.
fn forms(pem: &str) -> Vec<(&'static str, Vec<u8>)> {
    let marked = format!("\u{FEFF}{}", pem.replace('\n', "\r\n"));
    vec![
        ("strict", pem.into()),
        ("a byte order mark and CRLF", marked.clone().into()),
        ("UTF-16LE", marked.encode_utf16().flat_map(u16::to_le_bytes).collect()),
        ("UTF-16BE without a mark", pem.encode_utf16().flat_map(u16::to_be_bytes).collect()),
        ("CR", pem.replace('\n', "\r").into()),
        ("escaped", pem.replace('\n', "\\n").into()),
        ("escaped twice", pem.replace('\n', "\\\\n").into()),
        ("a line of .env", format!("KEY='{}'\n", pem.replace('\n', "\\n")).into()),
        ("a JSON string", format!("\"{}\"", pem.replace('\n', "\\r\\n").replace('/', "\\/")).into()),
        ("echo without quotes", pem.replace('\n', " ").into()),
        ("no line ends", pem.replace('\n', "").into()),
        ("indented, as in YAML", format!("key: |\n  {}", pem.replace('\n', "\n  ")).into()),
        ("spaces of a web page", pem.replace(' ', "\u{A0}").into()),
        ("text of openssl pkcs12", format!("Bag Attributes\n    friendlyName: Jürgen\n{pem}").into()),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(7468), cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn every_form_of_a_file_gives_the_same_chain_and_key(
        ders in vec(vec(any::<u8>(), 1..200), 3),
        label in prop::sample::select(vec!["PRIVATE KEY", "RSA PRIVATE KEY", "EC PRIVATE KEY"]),
    ) {
        let (own, key, issuer) = (section("CERTIFICATE", &ders[0]), section(label, &ders[1]), section("CERTIFICATE", &ders[2]));
        for (name, file) in forms(&format!("{}{own}{key}{issuer}", section("EC PARAMETERS", b"curve"))) {
            prop_assert_eq!(certificates(&file), Ok(format!("{own}{issuer}")), "{}", name);
            prop_assert_eq!(private_key(&file), Ok(key.clone()), "{}", name);
        }
    }
}

#[test]
fn public_keys_are_all_read_but_only_the_first_certificate() {
    let keys = [section("PUBLIC KEY", b"new"), section("RSA PUBLIC KEY", b"old")];
    let chain = [section("CERTIFICATE", b"own"), section("CERTIFICATE", b"issuer")];
    for (text, expected) in [(chain.concat() + &keys.concat(), &keys[..]), (chain.concat(), &chain[..1])] {
        for (name, file) in forms(&text) {
            assert_eq!(public_keys(&file).as_deref(), Ok(expected), "{name}");
        }
    }
    assert_eq!(public_keys(section("PRIVATE KEY", b"the key").as_bytes()), Err(PemError::Missing));
}

#[test]
fn files_of_any_two_forms_can_be_joined() {
    let (own, issuer) = (section("CERTIFICATE", b"own"), section("CERTIFICATE", b"issuer"));
    for (first_name, first) in forms(own.trim_end()) {
        for (second_name, second) in forms(&issuer) {
            let chain = certificates(&[&first[..], &second].concat());
            assert_eq!(chain, Ok(format!("{own}{issuer}")), "{first_name}, then {second_name}");
        }
    }
}

#[test]
fn a_certificate_that_is_commented_out_is_not_read() {
    let (old, new) = (section("CERTIFICATE", b"old"), section("CERTIFICATE", b"new"));
    let every_line: String = old.lines().map(|line| format!("# {line}\n")).collect();
    for old in [every_line, format!("#{old}"), format!("  // {old}")] {
        assert_eq!(certificates(format!("{old}{new}").as_bytes()).as_ref(), Ok(&new), "{old}");
    }
}

#[test]
fn an_unusable_key_has_an_error_that_names_the_cause() {
    let key = section("RSA PRIVATE KEY", b"the key");
    let headers = "-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00FF\n\n";
    for (text, expected) in [
        (section("ENCRYPTED PRIVATE KEY", b"the key"), PemError::Encrypted),
        (key.replacen("-----\n", headers, 1), PemError::Encrypted),
        (key.replace("-----END RSA PRIVATE KEY-----", ""), PemError::Cut),
        (key.replace("END RSA", "END EC"), PemError::Cut),
        (key.replace("dGhl", "d*hl"), PemError::Damaged),
        (section("PRIVATE KEY", b""), PemError::Damaged),
        (section("PUBLIC KEY", b"the key"), PemError::Missing),
    ] {
        for (name, file) in forms(&text) {
            assert_eq!(private_key(&file), Err(expected), "{name}: {text}");
        }
    }
    assert_eq!(private_key(STANDARD.encode(&key).as_bytes()), Err(PemError::Encoded));
    assert_eq!(private_key(b"\x30\x81\x87\x02\x01\x00"), Err(PemError::Binary));
    assert_eq!(private_key(b""), Err(PemError::Missing));
}

#[test]
fn a_chain_with_a_cut_certificate_is_an_error() {
    let own = section("CERTIFICATE", b"own");
    assert_eq!(certificates(format!("{own}{}", &own[..30]).as_bytes()), Err(PemError::Cut));
    assert_eq!(certificates(format!("{}{own}", &own[..30]).as_bytes()), Err(PemError::Cut));
}

#[test]
fn a_key_in_place_of_a_file_name_is_not_shown() {
    let key = section("PRIVATE KEY", b"the key");
    for path in [STANDARD.encode(&key), key] {
        assert!(file_name(&path).starts_with("the PEM text"), "{path}");
    }
    assert_eq!(file_name("/etc/key.pem"), "/etc/key.pem");
}
