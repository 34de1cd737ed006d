//! Tests the content of a stream of server-sent events.

use std::time::Duration;

use serde_json::{Value, json};
use wingbeat_base::SeededRandom;
use wingbeat_channels::Payload;
use wingbeat_testkit::ask;

use crate::site::{Site, WAYS};

#[test]
fn a_client_gets_its_replies_and_then_the_broadcasts_in_every_way() {
    for way in WAYS {
        let site = Site::with(way, |setup| setup.config.transport = setup.config.transport.clone().with_threads(2));
        let mut reader = site.open("topic=log:1&topic=news&topic=log:1");
        for (name, value) in [
            ("content-type", "text/event-stream; charset=utf-8"),
            ("cache-control", "no-cache, no-transform"),
            ("vary", "accept, authorization, cookie, last-event-id, x-phoenix-authtoken, x-phoenix-longpoll-token"),
            ("x-accel-buffering", "no"),
            ("access-control-allow-origin", "*"),
        ] {
            assert_eq!(reader.headers[name], value, "{way:?}");
        }
        let start = [(); 4].map(|()| reader.next()).map(|it| format!("{} {}", it.topic, it.event));
        assert_eq!(start, ["log:1 phx_reply", "log:1 phx_history", "news phx_reply", "news phx_history"]);
        for (topic, bytes) in [("log:1", 0), ("news", 300_000), ("log:1", 20_000), ("news", 1)] {
            let payload = json!({ "text": "é".repeat(bytes) });
            site.handle.broadcast(topic, "error", &payload).unwrap();
            let got = reader.next();
            assert!((&*got.topic, &*got.event, &got.payload) == (topic, "error", &payload), "{way:?}");
        }
    }
}

#[test]
fn a_binary_payload_is_base64_and_has_its_position_in_the_same_event() {
    let site = Site::start();
    let mut reader = site.follow("topic=log:1");
    let before = reader.parser.last_id.clone();
    site.handle.broadcast("log:1", "{}]", Payload::Binary(vec![1, 2, 255].into())).unwrap();
    let got = reader.next();
    assert_eq!((&*got.event, got.payload), ("{}]", json!("AQL/")));
    assert_ne!(got.id, before);
}

#[test]
fn no_topic_event_or_payload_can_forge_a_field() {
    const ODD: [&str; 14] = [
        "\n",
        "\r",
        "\r\n",
        "\n\n",
        "id: 1",
        "event: x",
        "retry: 1",
        "data:",
        "\"",
        "\\",
        "\0",
        "\u{85}\u{2028}é\u{2029}",
        "\",\"",
        "]",
    ];
    let site = Site::start();
    for seed in 0..100 {
        let random = &mut SeededRandom::new(seed);
        let mut odd = || String::from_iter((0..=random.index(5)).map(|_| ODD[random.index(ODD.len())]));
        let (topic, event, text) = (format!("log:{seed}{}", odd()), odd(), Value::from(odd()));
        let [a, b, c] = [(); 3].map(|()| ["\n", "\r", "\r\n", "\n\n", " "][random.index(5)]);
        let query = String::from_iter(topic.bytes().map(|byte| format!("%{byte:02x}")));
        let mut reader = site.follow(&format!("topic={query}"));
        let (retry, before) = (reader.parser.retry_ms, reader.parser.last_id.clone());
        // The HTTP API forwards the payload as it is.
        let body =
            format!(r#"{{"topic":{},"event":{},"payload":{{{a}"id"{b}:{text}{c}}}}}"#, json!(topic), json!(event));
        let (key, length) = ("k".repeat(32), body.len());
        let head = format!(
            "POST /api/broadcast HTTP/1.1\r\nHost: h\r\nAuthorization: Bearer {key}\r\nContent-Length: {length}"
        );
        let response = ask(site.address, &format!("{head}\r\n\r\n{body}"));
        assert!(response.starts_with("HTTP/1.1 200"), "{response}");
        let got = reader.next();
        assert_eq!((got.topic, got.event, got.payload), (topic, event, json!({ "id": text })), "seed {seed}");
        assert!(got.id != before && got.id[..9] == before[..9] && reader.parser.retry_ms == retry, "seed {seed}");
    }
}

#[test]
fn a_quiet_stream_gets_keep_alives_and_the_newest_position_and_outlasts_the_timeout_of_its_mount() {
    let site = Site::start();
    let clock = site.running.clock();
    let mut reader = site.follow("topic=log:quiet&topic=news");
    let before = reader.parser.last_id.clone();
    site.say("log:other", 1);
    clock.advance(Duration::from_secs(91));
    site.say("news", 2);
    let got = reader.next();
    // There are six keep-alives, and the new position follows the first one.
    assert_eq!((got.payload, reader.parser.named.len()), (json!({ "n": 2 }), 7));
    assert_eq!(reader.parser.named[1].id, got.id);
    assert!(got.id != before && got.id.ends_with("@none"), "{}", got.id);
}

#[test]
fn a_client_that_goes_away_ends_its_channels_and_its_presence_at_once() {
    for way in WAYS {
        let site = Site::with(way, |_| {});
        let mut ann = site.open("topic=hall&name=ann");
        ann.until("presence_state");
        let mut bob = site.open("topic=hall&name=bob");
        assert!(bob.until("presence_state").payload["ann"].is_object(), "{way:?}");
        // The clock is paused, so the server must notice the closed connection without a timer.
        drop(bob);
        assert_eq!(site.noted(), "hall closed", "{way:?}");
        while !ann.until("presence_diff").payload["leaves"]["bob"].is_object() {}
    }
}

#[test]
fn a_user_whose_token_expires_stays_listed_for_the_linger_time() {
    // In the second topic, `terminate` waits, so the channel outlives its token.
    for topic in ["lounge:1", "lounge:tidy"] {
        let site = Site::start();
        let clock = site.running.clock();
        let mut ann = site.open(&format!("topic={topic}&name=ann"));
        ann.until("presence_state");
        let expiring = ["bob", "cy"].map(|name| site.follow(&format!("topic={topic}&name={name}&expires")));
        clock.advance(Duration::from_secs(41));
        for mut reader in expiring {
            assert_eq!(reader.until("phx_close").payload["reason"], "token_expired");
        }
        clock.advance(Duration::from_secs(2));
        assert_eq!(site.handle.presence_count(topic).metas, 3, "{topic}");
        let mut bob = site.open(&format!("topic={topic}&name=bob"));
        bob.until("presence_state");
        clock.advance(Duration::from_secs(3));
        assert_eq!(site.handle.presence_count(topic).metas, 2, "{topic}");
        let mut leaves = std::iter::repeat_with(|| ann.until("presence_diff").payload["leaves"].take());
        let first = leaves.find(|leaves| *leaves != json!({})).unwrap();
        assert!(first["cy"].is_object() && first["bob"].is_null(), "{topic}: {first}");
    }
}
