use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};
use serde_json::value::RawValue;
use wingbeat_phoenix::{Payload, PayloadRef};
use wingbeat_token::hooks::etf::Term;

use super::from_json::from_json;
use super::to_json::to_json;
use super::*;

const MAX_BYTES: usize = 1 << 20;

fn term(json: &str) -> Result<Term, BridgeError> {
    from_json(&RawValue::from_string(json.into()).unwrap())
}

fn json(term: &Term) -> Result<String, BridgeError> {
    let structs = StructFields::from([("Elixir.User".into(), vec!["id".into(), "friend".into()])]);
    to_json(term, &structs, MAX_BYTES)
}

fn receive(bytes: &[u8]) -> Result<Option<Payload>, BridgeError> {
    let body = open(bytes, MAX_BYTES)?;
    let packet = PhoenixPacket::read(&body)?;
    PhoenixBroadcast::read(&packet)?.map(|broadcast| broadcast.payload(&StructFields::new(), MAX_BYTES)).transpose()
}

fn send(json: &str) -> Result<Vec<u8>, BridgeError> {
    encode_broadcast(&Term::text("n"), "t", "e", PayloadRef::Json(&RawValue::from_string(json.into()).unwrap()))
}

#[test]
fn json_that_would_crash_phoenix_is_changed_as_a_browser_sees_it() {
    for (sent, expected) in [
        (r#"{"a":1,"b":2,"a":3}"#, r#"{"a":3,"b":2}"#),
        (r#"{"a":1,"\u0061":2}"#, r#"{"a":2}"#),
        (r#"{"\ud83d":1,"\udc00":2}"#, r#"{"�":2}"#),
        (r#"["\ud83d","\ud83d\n","\ud83d\ud83d\ude00","\ude00x"]"#, r#"["�","�\n","�😀","�x"]"#),
        (r#"[ " a ", "\n \"", "\\" , "\/\b\f\r\t" ]"#, r#"[" a ","\n \"","\\","/\b\f\r\t"]"#),
        ("[-0, -0.0, 1E2, 1e-400, 9223372036854775808]", "[0,-0.0,100.0,0.0,9223372036854775808]"),
    ] {
        assert_eq!(json(&term(sent).unwrap()).unwrap(), expected);
    }
}

#[test]
fn the_limits_are_the_same_in_both_directions() {
    let nested = |levels| format!("{}1{}", r#"{"a":"#.repeat(levels), "}".repeat(levels));
    let integer = |digits| format!(r#"{{"a":-{}}}"#, "9".repeat(digits));
    for sent in [nested(MAX_DEPTH), integer(MAX_DIGITS)] {
        assert_eq!(receive(&send(&sent).unwrap()).unwrap().unwrap().as_json(), Some(&*sent));
    }
    assert_eq!(send(&nested(MAX_DEPTH + 1)), Err(BridgeError::TooDeep));
    assert_eq!(send(&nested(100_000)), Err(BridgeError::TooDeep));
    assert_eq!(send(&integer(MAX_DIGITS + 1)), Err(BridgeError::Number));
    assert_eq!(send(r#"{"a":1e309}"#), Err(BridgeError::Number));
    assert_eq!(send("[1]"), Err(BridgeError::NoObject));
    for bytes in [426, MAX_BYTES] {
        assert_eq!(json(&Term::integer(false, &vec![255; bytes])), Err(BridgeError::Number));
    }
    let binary = |topic: &str, event: &str| encode_broadcast(&Term::text("n"), topic, event, PayloadRef::Binary(&[]));
    let (long, too_long) = ("x".repeat(255), "x".repeat(256));
    assert!(receive(&binary(&long, &long).unwrap()).unwrap().unwrap().is_binary());
    assert_eq!([binary(&too_long, "e"), binary("t", &too_long)], [const { Err(BridgeError::LongName(256)) }; 2]);
}

#[test]
fn only_the_listed_fields_of_a_struct_are_converted() {
    let user = |friend| {
        let hidden = Term::Tuple(vec![Term::text("secret")]);
        Term::structure("Elixir.User", [("password_hash", hidden), ("friend", friend), ("id", Term::Integer(1))])
    };
    assert_eq!(json(&user(user(Term::atom("nil")))).unwrap(), r#"{"id":1,"friend":{"id":1,"friend":null}}"#);
    let error = json(&user(Term::structure("Elixir.MyApp.Key", [("value", Term::text("secret"))]))).unwrap_err();
    assert!(error.to_string().starts_with("the struct MyApp.Key may have secret fields"), "{error}");
    let error = json(&Term::structure("Elixir.User", [("id", Term::Integer(1))])).unwrap_err();
    assert_eq!(error.to_string(), r#"expected a valid field "friend" in the struct User"#);
    let disguised = [Term::Integer(0), Term::atom("Elixir.Key")].map(|module| (Term::atom("__struct__"), module));
    assert_eq!(json(&Term::Map(disguised.into())), Err(BridgeError::NoJson("a map with a key twice")));
}

#[test]
fn times_have_their_offset_and_decimals_no_exponent() {
    let int = Term::Integer;
    let calendar = || ("calendar", Term::atom("Elixir.Calendar.ISO"));
    for (year, zone, utc, std, expected) in [
        (2024, "Europe/Berlin", 3600, 3600, "2024-07-01T03:04:05.00+02:00"),
        (-5, "America/St_Johns", -12600, 0, "-0005-07-01T03:04:05.00-03:30"),
        (33, "Europe/London", 0, 0, "0033-07-01T03:04:05.00+00:00"),
    ] {
        #[rustfmt::skip]
        let time = Term::structure("Elixir.DateTime", [
            calendar(), ("year", int(year)), ("month", int(7)), ("day", int(1)),
            ("hour", int(3)), ("minute", int(4)), ("second", int(5)),
            ("microsecond", Term::Tuple(vec![int(999), int(2)])),
            ("time_zone", Term::text(zone)), ("utc_offset", int(utc)), ("std_offset", int(std)),
        ]);
        assert_eq!(json(&time).unwrap(), format!("{expected:?}"));
    }
    let date = Term::structure("Elixir.Date", [calendar(), ("year", int(2024)), ("month", int(1)), ("day", int(2))]);
    assert_eq!(json(&Term::Map(vec![(date, int(1))])).unwrap(), r#"{"2024-01-02":1}"#);
    let decimal =
        |coef, exp| json(&Term::structure("Elixir.Decimal", [("sign", int(-1)), ("coef", coef), ("exp", int(exp))]));
    assert_eq!(decimal(int(123), -3).unwrap(), r#""-0.123""#);
    assert_eq!(decimal(Term::atom("inf"), 0).unwrap(), r#""-Infinity""#);
    assert_eq!(decimal(int(1), 1 << 30), Err(BridgeError::Number));
}

/// Generates JSON with escapes and white space. It has no half surrogate pairs, which `from_json` would replace.
fn json_text() -> impl Strategy<Value = String> {
    let string = || r#""([a-z é😀]|\\["\\/bfnrt]|\\u00[0-9a-f]{2}|\\ud83d\\ude00){0,6}""#;
    let leaf = prop_oneof!["null|true|false", r"-?[1-9][0-9]{0,8}(\.[0-9]{1,4})?([eE][+-]?[0-9])?", string()];
    leaf.prop_recursive(4, 32, 5, move |inner| {
        let member = (string(), inner.clone()).prop_map(|(key, value)| format!("{key} :\t{value}"));
        prop_oneof![
            prop::collection::vec(inner, 0..5).prop_map(|items| format!("[ {}]", items.join(" ,\n"))),
            prop::collection::vec(member, 0..5).prop_map(|members| format!("{{{} }}", members.join(", "))),
        ]
    })
}

proptest! {
    #![proptest_config(Config { rng_seed: RngSeed::Fixed(1), ..Config::default() })]

    #[test]
    fn json_keeps_its_value(text in json_text()) {
        let sent = format!(r#"{{"v":{text}}}"#);
        let received = receive(&send(&sent).unwrap()).unwrap().unwrap();
        prop_assert_eq!(received.parse::<serde_json::Value>().unwrap(), serde_json::from_str::<serde_json::Value>(&sent).unwrap());
    }

    #[test]
    fn integers_keep_every_digit(digits in "-?[1-9][0-9]{0,99}0{0,40}") {
        prop_assert_eq!(json(&term(&digits).unwrap()).unwrap(), digits);
    }

    #[test]
    fn a_damaged_packet_is_an_error_or_valid_json(text in json_text(), at: prop::sample::Index, byte: u8) {
        let mut packet = send(&format!(r#"{{"v":{text}}}"#)).unwrap();
        let at = at.index(packet.len());
        prop_assert!(receive(&packet[..at]).is_err());
        packet[at] = byte;
        if let Ok(Some(Payload::Json(json))) = receive(&packet) {
            prop_assert!(send(json.get()).is_ok());
        }
    }
}
