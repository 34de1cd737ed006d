use wingbeat_transport::observer::Redaction;

use super::*;

fn masked(payload: &[u8]) -> Vec<u8> {
    let mut masked = payload.to_vec();
    let ranges = mask(&mut masked, &SecretNames::new(Redaction::default().with_secret("room").with_secret("sid")));
    assert_eq!(with_unknown_bytes(&masked, &ranges), with_unknown_bytes(payload, &ranges), "an unlisted byte changed");
    masked
}

#[test]
fn secrets_in_text() {
    for (text, expected) in [
        (r#"["1","1","room:a","phx_join",{"token":"abc"}]"#, r#"["1","1","room:a","phx_join",{"token":"***"}]"#),
        (r#"{"a":1,"password" : "a\"b","c":"d"}"#, r#"{"a":1,"password" : "****","c":"d"}"#),
        (r#"{"user_token":-120.5,"x":[4]}"#, r#"{"user_token":"****","x":[4]}"#),
        (r#"{"auth":{"user":"x","p":["}",7]},"y":1}"#, r#"{"auth":"**********************","y":1}"#),
        (r#"{"d":"{\"auth\":{\"u\":\"x}y\"}}","z":1}"#, r#"{"d":"{\"auth\":\"***********\"}","z":1}"#),
        (r#"{"d":"{\"pin\":1234}"}"#, r#"{"d":"{\"pin\":****}"}"#),
        (r#"{"d":"{\"auth\":{\"cut","z":1}"#, r#"{"d":"{\"auth\":\"**\"","z":1}"#),
        (r#"{"password":"it's me","API Key":"x"}"#, r#"{"password":"*******","API Key":"*"}"#),
        (r#"{"token":"a\\","y":"z"}"#, r#"{"token":"***","y":"z"}"#),
        (r#"{"d":"{\"token\":\"a\\\\\",\"c\":\"d\"}"}"#, r#"{"d":"{\"token\":\"*****\",\"c\":\"d\"}"}"#),
        (r#"{"d":"{\"e\":\"{\\\"pin\\\":\\\"1\\\"}\"}"}"#, r#"{"d":"{\"e\":\"{\\\"pin\\\":\\\"*\\\"}\"}"}"#),
        (r#"{"url":"/a?b=c&access_token=xyz&code=e"}"#, r#"{"url":"/a?b=c&access_token=***&code=*"}"#),
        (r#"["/?a=b\u0026code=c\u0026p\u0069n\u003d1"]"#, r#"["/?a=b\u0026code=*\u0026p\u0069n\u003d*"]"#),
        ("%74oken=abc&user%5Bpin%5D=1", "%74oken=***&user%5Bpin%5D=*"),
        ("CONNECT\npasscode:a,b}\"c\n\n\0", "CONNECT\npasscode:******\n\n\0"),
        (r#"["CONNECT\npasscode:a\"\u00e9\n\n\u0000"]"#, r#"["CONNECT\npasscode:*********\n\n\u0000"]"#),
        (r#"{"q":"{login(password: \"abc\"){id}}"}"#, r#"{"q":"{login(password: \"***\"){id}}"}"#),
        (r#"{"\u0074oken":"abc","d":"{\"p\\u0069n\":\"1\"}"}"#, r#"{"\u0074oken":"***","d":"{\"p\\u0069n\":\"*\"}"}"#),
        (r#"{"room":"x","rooms":"y","sid":[10]}"#, r#"{"room":"*","rooms":"y","sid":"**"}"#),
        (r#"{"name":"Authorization","value":"abc"}"#, r#"{"name":"Authorization","value":"***"}"#),
        (r#"{"value":"a}c","type":1,"key":"pin"}"#, r#"{"value":"***","type":1,"key":"pin"}"#),
        (r#"{"headers":[["host","h"],["cookie","a"]]}"#, r#"{"headers":[["host","h"],["cookie","*"]]}"#),
        (r#"[5, "abc", {}]"#, r#"[5, "***", {}]"#),
        ("Bearer X", "Bearer *"),
        (r#"{"h":"bearer a1\/b","x":1}"#, r#"{"h":"bearer *****","x":1}"#),
        ("say eyJhbGciOiJIUzI1NiJ9.e30.abc now", "say **************************** now"),
        ("XCP.abcdefghijklmnop QTEyOEdDTQ.abc.def.g", "******************** ********************"),
        (r#"{"m":"{'auth':['caf\u00e9']}"}"#, r#"{"m":"{'auth':'***********'}"}"#),
        (r#"{"name":"pin","rules":{"min":4},"value":"ab"}"#, r#"{"name":"pin","rules":{"min":4},"value":"**"}"#),
        (r#"{"url":"rtsp://admin:a:b@cam/1"}"#, r#"{"url":"rtsp://admin:***@cam/1"}"#),
        (r#"["redis:\/\/:abc@db"]"#, r#"["redis:\/\/:***@db"]"#),
        (r#"{"h":"Basic YWRhOmFiYw==","x":1}"#, r#"{"h":"Basic ************","x":1}"#),
        (r#"["Cookie: a=b; c=d","Host: h"]"#, r#"["Cookie: ********","Host: h"]"#),
        ("curl -H 'X-Api-Key: abc' h", "curl -H 'X-Api-Key: ***' h"),
        (r#"42["authenticate","abc"]"#, r#"42["authenticate","***"]"#),
        (r#"{"ticket":"abc"}"#, r#"{"ticket":"***"}"#),
        (r#"{"token":"cut sho"#, r#"{"token":"*******"#),
    ] {
        assert_eq!(String::from_utf8_lossy(&masked(text.as_bytes())), expected, "{text}");
    }
}

#[test]
fn ordinary_values_stay() {
    for payload in [
        &br#"{"code":404,"author":"Twain","key":"ArrowUp","max_tokens":512,"session_count":12}"#[..],
        br#"{"jsonrpc":"2.0","error":{"code":-32601},"gr\u00f6\u00dfe":42}"#,
        br#"{"session":{"model":"m"},"token":null,"auth":true,"pin":13,"secret":""}"#,
        br#"[{"name":"token"},{"value":"x"},{"required":["password","email"]}]"#,
        br#"{"message":"time: 12:30, a=b","url":"/?token=","next":"AAPwd==","topic":"session:7"}"#,
        br#"{"audio":"AAAAeyJAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"}"#,
        br#"{"plan":"Basic plan","a":"https://h:80/@ada","b":"ssh://git@h","c":"mailto:a@h"}"#,
        br#"{"error":"Password: too short","topic":"cookie:7"}"#,
        b"{\n  \"url\": \"/?token=\"\n}",
        br#"{"ticket":1234,"signature":{"arity":2}}"#,
        b"\x81\xa6ticket\xcd\x04\xd2",
        b"\xff\xfe\x00\x01\x02\x83\x05\x63abc\xa0\xff",
        b"\x93\x05\xa3\xff\xfe\xfd\x80",
        b"the bearer of bad news, eyJ is short",
        b"\x02\x09\x0asession:7new_reply!{}",
        b"\x82\xa4type\xa4auth\xa4text\xa2hi",
        b"\x81\xa1a\xb9user_password_reset_token",
        b"",
    ] {
        assert_eq!(masked(payload).escape_ascii().to_string(), payload.escape_ascii().to_string());
    }
}

#[test]
fn secrets_in_binary_data() {
    for (payload, expected) in [
        (&b"\x82\xa5token\xa3abc\xa1a\xa1b"[..], &b"\x82\xa5token\xa3***\xa1a\xa1b"[..]),
        (b"\x81\xa8password\xc4\x02\x00\x01", b"\x81\xa8password\xa3***"),
        (b"\x0d\x81\xa3pin\xcd\x04\xd2", b"\x0d\x81\xa3pin\xa2**"),
        (b"\x81\xa5token\xd9", b"\x81\xa5token\xd9"),
        (b"\x81\xa1a\xc4\x07pin=abc", b"\x81\xa1a\xa8********"),
        (b"\xa2\x61a\x68Bearer X\x61b\x01", b"\xa2\x61a\x68Bearer *\x61b\x01"),
        (b"\xbf\x65token\x7f\x61a\x61b\xff\xff", b"\xbf\x65token\x65*****\xff"),
        (b"\x83\x05\x63abc\xa0", b"\x83\x05\x63***\xa0"),
        (b"\x83l\0\0\0\x01h\x02w\x05tokenk\0\x01aj", b"\x83l\0\0\0\x01h\x02w\x05tokenw\x02**j"),
        (b"\x0a\x08Bearer X\x32\x01a", b"\x0a\x08Bearer *\x32\x01a"),
        (b"\x0a\x0a\x0a\x05token\x12\x01a", b"\x0a\x0a\x0a\x05token\x12\x01*"),
        (b"\x10\x10\0\x04MQTT\x04\x82\0\x3c\0\x01a\0\x01u", b"\x10\x10\0\x04MQTT\x04\x82\0\x3c\0\x01a\0\x01*"),
        (b"\xf0\x0a\x18\x08\x15\0\x01m\x16\0\x01d", b"\xf0\x0a\x18\x08\x15\0\x01m\x16\0\x01*"),
        (b"\x30\x0d\0\x01t\x09\x26\0\x03pin\0\x011", b"\x30\x0d\0\x01t\x09\x26\0\x03pin\0\x01*"),
    ] {
        assert_eq!(masked(payload).escape_ascii().to_string(), expected.escape_ascii().to_string());
    }
}

/// The payloads are those of msgpackr 2.1 and cbor-x 1.6.
#[test]
fn secrets_in_records() {
    for (payload, expected) in [
        (&b"\xd4r@\x92\xa5token\xa4user\xa3abc\xa3ada"[..], &b"\xd4r@\x92\xa5token\xa4user\xa3***\xa3ada"[..]),
        (
            b"\x92\xd4r@\x92\xa1u\xa3pin\xa1a\xcd\x04\xd2@\xccF\xa1b",
            b"\x92\xd4r@\x92\xa1u\xa3pin\xa1a\xa2**@\xccF\xa1*",
        ),
        (
            b"\xd4r@\x92\xa4auth\xa1o\xd4rA\x92\xa1u\xa1p\x07\xa1sA\xa1b\xa1t",
            b"\xd4r@\x92\xa4auth\xa1o\xd4rA\x92\xa1*\xa1*\xa0\xa1*A\xa1b\xa1t",
        ),
        (b"\xd4r@\x91\xa5token\x92\xa1a\xa1b", b"\xd4r@\x91\xa5token\xa4****"),
        (b"\x93\x05\xa3abc\xd4r@\x90", b"\x93\x05\xa3***\xd4r@\x90"),
        (b"\x82\xa1n@\xa5token\xa1a", b"\x82\xa1n@\xa5token\xa1*"),
        (b"\xd9\xdf\xff\x83\x19\xe0\0\x81hpasswordax", b"\xd9\xdf\xff\x83\x19\xe0\0\x81hpassworda*"),
        (
            b"\x82\xd9\xdf\xff\x84\x19\xe0\0\x82cpinau\x19\x04\xd2aa\xd9\xe0\0\x82axab",
            b"\x82\xd9\xdf\xff\x84\x19\xe0\0\x82cpinaub**aa\xd9\xe0\0\x82a*ab",
        ),
    ] {
        assert_eq!(masked(payload).escape_ascii().to_string(), expected.escape_ascii().to_string());
        assert_eq!(masked(expected), expected, "a second search masks more");
    }
}

#[test]
fn records_that_are_too_deep_are_masked_whole() {
    let deep = [&b"\xd4r@\x92\xa4next\xa3pin"[..], &[b'@'; 200], b"\xc0", &b"\xa1x".repeat(201)].concat();
    assert_eq!(masked(&deep), vec![STAR; deep.len()]);
}

#[test]
fn a_secret_that_many_walks_find_counts_once() {
    let payload = |secret: &[u8]| {
        let hidden_lists = b"\xc4\x05\xdd\xff\xff\xff\xff".repeat(20);
        [hidden_lists, b"\xd4r@\x91\xa3pin\xc0".to_vec(), [b"@\xa1", secret].concat().repeat(1000)].concat()
    };
    assert_eq!(masked(&payload(b"x")), payload(b"*"));
}

/// A quadratic search would need minutes for each of these, so the test would hang.
#[test]
fn repeated_beginnings_are_searched_in_linear_time() {
    let beginnings: [&[u8]; 20] = [
        b"\xd4r@\xdd\xff\xff\xff\xff",
        b"\xd4r@\x91\xa5token",
        b"\xdc\xff\xff\xd4r@\x90@@@",
        b"\xc4\x08\xd4r@\xdd\xff\xff\xff\xff",
        b"\xd9\xdf\xff\x83\x19\xe0\0\x81etoken",
        b"\xd9\xe0\0\x9a\xff\xff\xff\xff",
        b"://a:b@",
        b"Basic ",
        b"\"token\":{",
        b"\"value\":[",
        b"[\"pin\",\"a\",",
        b"eyJ",
        b"AeyJ",
        b"Bearer ",
        b"\\",
        b"a=",
        b"\xdd\xff\xff\xff\xff",
        b"\xc4\x05\xdd\xff\xff\xff\xff",
        b"\x41\x9f",
        b"\x83P\0\0\0\x01\x78",
    ];
    for beginning in beginnings {
        let payload = beginning.repeat((128 << 10) / beginning.len());
        assert_eq!(masked(&payload).len(), payload.len());
    }
}
