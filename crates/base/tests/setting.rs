//! The spellings of times, sizes, lists and secrets.

use std::time::Duration;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use wingbeat_base::setting::{Leak, duration, format_duration, format_size, list, secret, size};

const KEY: &str = "9f2c41d07be35a68c1f04e9d2b7a6583";

#[test]
fn a_time_has_many_spellings() {
    for text in ["3600", "+3600", "3600.", "3.6e3", "1h", "1 H\r", "60m", "60min", "3600000ms", "3600000000µs"] {
        assert_eq!(duration(text), Some(Duration::from_hours(1)), "{text}");
    }
    assert_eq!(duration(".5d"), Some(Duration::from_hours(12)));
    for text in ["", "s", "-1", "1M", "1w", "1,5s", "1h30m", "inf", "inf s", "NaN s", "1e40", "\"1h\"", "1h # long"] {
        assert_eq!(duration(text), None, "{text}");
    }
}

#[test]
fn a_size_has_many_spellings() {
    for text in ["536870912", "536870912b", "524288KiB", "512Mi", "512 mib", "0.5GiB"] {
        assert_eq!(size(text), Some(512_u64 << 20), "{text}");
    }
    for text in ["1500k", "1.5M", "1.5mb", "0.0015G"] {
        assert_eq!(size(text), Some(1_500_000_u64), "{text}");
    }
    for text in ["", "GiB", "1.5", "-1k", "1s", "1,000", "99999999999999GiB"] {
        assert_eq!(size::<u64>(text), None, "{text}");
    }
}

#[test]
fn a_list_has_spaces_or_commas_and_no_syntax_of_an_env_file() {
    for (text, expected) in [
        ("a b\r\n c,d, e", "a|b|c|d|e"),
        ("doc:*=presence,send inbox:{sub}", "doc:*=presence,send|inbox:{sub}"),
        ("place:52,*", "place:52,*"),
        ("irc:#rust $SYS:*", "irc:#rust|$SYS:*"),
        ("#general,lang:c#", "#general|lang:c#"),
        ("lang:go lang:c#,#general", "lang:go|lang:c#|#general"),
    ] {
        assert_eq!(list(text).unwrap().join("|"), expected);
    }
    assert_eq!(list(" \r").unwrap(), [""]);
    for text in [
        "a # b",
        "a #b",
        "# a",
        "#a,b",
        "a:# not b",
        "a# not b",
        "a#not b",
        "a\t#1 b",
        "a ; b",
        "a; b",
        "a // b",
        "a\n# b",
    ] {
        assert!(list(text).unwrap_err().contains("a comment"), "{text}");
    }
    for (text, cause) in [("'a'", "quotes"), ("a $TOPICS", "placeholder"), ("org:$(ORG):*", "placeholder")] {
        assert!(list(text).unwrap_err().contains(cause), "{text}");
    }
}

#[test]
fn text_that_stands_for_a_secret_is_refused() {
    for (cause, texts) in [
        ("placeholder", &["${API_KEY}", "\"${API_KEY:?is not set at all}\"", "$API_KEY_2", "%API_KEY%"][..]),
        ("placeholder", &["$(openssl rand -hex 32)", "${{ secrets.KEY }}", "{{ .Values.key }}", "app-${STAGE}"]),
        ("placeholder", &["@,${NEXT}", "\"@,$NEXT\"", "${API_KEY}\r"]),
        ("comment", &["# put the key here", "SECRET # replace this before the launch", "@ # old,replace-it"]),
        ("comment", &["SECRET# replace this before the launch", "SECRET ; replace this before the launch"]),
        ("comment", &["#TODO", "#put-the-key-here", "#32 random bytes from openssl rand -hex"]),
        ("comment", &["@# since May, ops", "@#prod,staging", "@ #2 since May, ask the team for it", "@ ; old, new"]),
        ("placeholder", &["prod-$SERVICE_KEY", "${THE_SHARED_SECRET:-${KEY}}", "`cat /run/secrets/api_key`"]),
        ("quotes", &["\"\"", "\"@,\"", "\"@\",\"\""]),
        ("path", &["/opt/shop/hs256.key", "./keys/JWT_SECRET", "config/api.txt", r"D:\keys\api_key", "%d/api_key"]),
        ("path", &["$CREDENTIALS_DIRECTORY/wingbeat_api_key", "${HOME}/keys/of/the/server"]),
        ("path", &["/run/secrets/API_KEY_2", "'./keys/api'", "Cargo.toml", "@, /etc/key", "/etc/key # mounted"]),
    ] {
        for text in texts {
            let error = secret::list(&text.replace('@', KEY)).expect_err(text);
            assert!(error.contains(cause) && !error.contains(KEY), "{text}: {error}");
        }
    }
}

#[test]
fn a_key_that_cannot_be_guessed_stays_as_it_is() {
    for (text, leak) in [
        ("\"@\"", Some(Leak::Quotes)),
        ("@ # since May", Some(Leak::Comment)),
        ("@# since May", Some(Leak::Comment)),
        ("#x@, @", Some(Leak::Comment)),
        ("@${STAGE}", Some(Leak::Placeholder)),
        ("@\r", Some(Leak::LineEnd)),
        ("a#@", None),
        ("$@", None),
        ("/@", None),
        ("my #1 @", Some(Leak::Comment)),
        ("otter#lamp river cloud tiger", Some(Leak::Comment)),
        ("a #x@", Some(Leak::Comment)),
        ("#w*:o!+ h%){L; U`j>u^F=c~e", Some(Leak::Comment)),
        ("${KEY:-@}", Some(Leak::Placeholder)),
        ("a#@,otter-lamp-river-cloud", None),
        ("otter-lamp/river-cloud.tiger", None),
    ] {
        let text = text.replace('@', KEY);
        assert_eq!(secret::list(&text).unwrap().join(","), text);
        assert_eq!(Leak::find(&text), leak, "{text}");
    }
}

#[test]
fn a_placeholder_or_a_comment_is_no_secret_even_if_its_words_look_random() {
    for text in [
        "${K8S_E2E_API_KEY}",
        "prod-${AUTH0_M2M_HS256_SECRET}",
        "${KEY:-${K8S_E2E_API_KEY}}",
        "$(myAppJwtSigningKey)",
        "{{ .Values.auth0.jwtSecret | b64enc }}",
        r#"$(node -e "console.log(require('crypto').randomBytes(32).toString('hex'))")"#,
        "# the k8s e2e key for auth0 v2",
    ] {
        assert!(secret::check(text).is_err_and(|why| why.contains("others can guess")), "{text}");
    }
    assert!(list("prices:* -- never inbox:*").is_err());
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(7), cases: 2_000, ..ProptestConfig::default() })]

    #[test]
    fn a_written_amount_is_read(time: Duration, count: u16, shift in 0..16) {
        let bytes = usize::from(count) << shift;
        prop_assert_eq!(size(&format_size(bytes)), Some(bytes));
        for time in [time, Duration::from_secs(bytes as u64)] {
            prop_assert_eq!(duration(&format_duration(time)), Some(time));
        }
    }

    #[test]
    fn a_random_key_passes(key in "[!-~]{32}|/[A-Za-z0-9+/]{31}|[#$][a-f0-9]{32}") {
        prop_assert_eq!(secret::check(&key), Ok(()));
    }

    #[test]
    fn no_word_of_a_comment_becomes_a_value(text in "[aä*,= ]{0,6}[aä*][ \t]?#[aä:*# ]{0,6} inbox") {
        prop_assert!(list(&text).is_err());
    }
}
