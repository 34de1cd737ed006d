//! Tests how channels end: by their own reasons, by kicks, and when credentials expire (protocol.md, "Leaving, closing,
//! crashing"). Clients rejoin after `phx_error`, but not after `phx_close`. Each row of
//! `conformance/protocols/rows/channels.tsv` needs a test with its id in the name, such as `ch_a15`.

use std::time::Duration;

use wingbeat_channels::MountOptions;

use crate::support::clock::PRECISION;
use crate::support::stay::serve_stays;

const OK: &str = r#"{"response":{},"status":"ok"}"#;

#[test]
fn ch_a15_a20_a_channels_own_reasons() {
    let server = serve_stays(MountOptions::default());
    let mut client = server.connect();
    client.join("1", "stay:a");
    client.check(r#"["1","2","stay:a","shutdown_for",{}]"#, &[r#"["1","1","stay:a","phx_close",{}]"#]);
    assert_eq!(server.logged(), "stay:a the night");
    client.join("3", "stay:a");
    client.check(
        r#"["3","4","stay:a","stop_expired",{}]"#,
        &[r#"["3","3","stay:a","phx_error",{"reason":"token_expired"}]"#],
    );
    assert_eq!(server.logged(), "stay:a expired");
}

#[test]
fn ch_a25_terminate_is_dropped_after_its_grace_period() {
    assert_eq!(MountOptions::default().shutdown_grace, Duration::from_secs(5));
    let behaviour = r#"{"panic":"terminate","slow":true}"#;
    let server = serve_stays(MountOptions::default().with_shutdown_grace(Duration::from_millis(20)));
    let mut client = server.connect();
    for event in ["stop_expired", "phx_join"] {
        client.send(&format!(r#"["1","1","stay:a","phx_join",{behaviour}]"#));
        client.expect(&[&format!(r#"["1","1","stay:a","phx_reply",{OK}]"#)]);
        // The callback waits at the gate forever.
        client.send(&format!(r#"["1","2","stay:a","{event}",{{}}]"#));
        server.running.clock().advance(Duration::from_millis(20) + PRECISION);
        match event {
            "phx_join" => client
                .expect(&[&format!(r#"["1","2","stay:a","phx_reply",{OK}]"#), r#"["1","1","stay:a","phx_close",{}]"#]),
            _ => client.expect(&[r#"["1","1","stay:a","phx_error",{"reason":"token_expired"}]"#]),
        }
    }
}

#[test]
fn an_expired_channel_ends_with_an_error() {
    let server = serve_stays(MountOptions::default());
    let clock = server.running.clock();
    let mut client = server.connect();
    client.join("1", "stay:other");
    client
        .check(r#"["2","2","stay:a","phx_join",{"expires":1}]"#, &[&format!(r#"["2","2","stay:a","phx_reply",{OK}]"#)]);
    clock.advance(Duration::from_millis(1) + PRECISION);
    client.expect(&[r#"["2","2","stay:a","phx_error",{"reason":"token_expired"}]"#]);
    assert_eq!(server.logged(), "stay:a expired");
    client.check(
        r#"["1","3","stay:other","count",{}]"#,
        &[r#"["1","3","stay:other","phx_reply",{"response":1,"status":"ok"}]"#],
    );
    client.join("4", "stay:a");
}

#[test]
fn reauth_changes_the_expiry() {
    let server = serve_stays(MountOptions::default());
    let clock = server.running.clock();
    let mut client = server.connect();
    client.send_all(&[
        r#"["1","1","stay:a","phx_join",{"expires":50}]"#,
        r#"["1","2","stay:a","reauth",{"expires":3600000}]"#,
        r#"["3","3","stay:b","phx_join",{"expires":3600000}]"#,
        r#"["3","4","stay:b","reauth",{"expires":200}]"#,
        r#"["3","5","stay:b","reauth",{}]"#,
    ]);
    client.expect(&[
        &format!(r#"["1","1","stay:a","phx_reply",{OK}]"#),
        &format!(r#"["1","2","stay:a","phx_reply",{OK}]"#),
        &format!(r#"["3","3","stay:b","phx_reply",{OK}]"#),
        &format!(r#"["3","4","stay:b","phx_reply",{OK}]"#),
        r#"["3","5","stay:b","phx_reply",{"response":{"reason":"no credentials"},"status":"error"}]"#,
    ]);
    clock.advance(Duration::from_millis(200) + PRECISION);
    // The first expiry was replaced, otherwise it would come earlier.
    client.expect(&[r#"["3","3","stay:b","phx_error",{"reason":"token_expired"}]"#]);
    client
        .check(r#"["1","6","stay:a","count",{}]"#, &[r#"["1","6","stay:a","phx_reply",{"response":1,"status":"ok"}]"#]);
}

#[test]
fn without_an_expiry_reauth_is_a_normal_event() {
    let server = serve_stays(MountOptions::default());
    let mut client = server.connect();
    client.join("1", "stay:a");
    client.check(
        r#"["1","2","stay:a","reauth",{}]"#,
        &[r#"["1","2","stay:a","phx_reply",{"response":{"bytes":false,"event":"reauth","payload":"{}"},"status":"ok"}]"#],
    );
    client.join("3", "fleeting");
    client.check(
        r#"["3","4","fleeting","reauth",{}]"#,
        &[r#"["3","4","fleeting","phx_reply",{"response":{"reason":"reauth is not supported"},"status":"error"}]"#],
    );
    client.check(
        r#"["3","5","fleeting","other",{}]"#,
        &[r#"["3","5","fleeting","phx_reply",{"response":{},"status":"handled"}]"#],
    );
}

#[test]
fn an_expiry_does_not_wait_for_a_callback() {
    let options = MountOptions::default().with_shutdown_grace(Duration::from_millis(20));
    let server = serve_stays(options);
    let clock = server.running.clock();
    let mut client = server.connect();
    // The callback waits forever, so it is dropped after its grace period.
    client.send_all(&[
        r#"["1","1","stay:a","phx_join",{"expires":1}]"#,
        r#"["1","2","stay:a","slow",{}]"#,
        r#"["1","3","stay:a","count",{}]"#,
    ]);
    client.expect(&[&format!(r#"["1","1","stay:a","phx_reply",{OK}]"#)]);
    client.expect_silence();
    clock.advance(Duration::from_millis(1 + 20) + PRECISION);
    client.expect(&[
        r#"["1","1","stay:a","phx_error",{"reason":"token_expired"}]"#,
        r#"[null,"3","stay:a","phx_reply",{"response":{"reason":"unmatched topic"},"status":"error"}]"#,
    ]);
    // A callback that ends within its grace period is followed by `terminate`.
    let server = serve_stays(MountOptions::default());
    let clock = server.running.clock();
    let mut client = server.connect();
    client.check(r#"["1","1","stay:a","phx_join",{"expires":1,"panic":"wait"}]"#, &[]);
    clock.advance(PRECISION);
    client.expect_silence();
    // The channel expired while it was joining.
    server.open_gate(1);
    client.expect(&[r#"["1","1","stay:a","phx_reply",{"response":{"reason":"token_expired"},"status":"error"}]"#]);
    assert_eq!(server.logged(), "stay:a expired");
}

#[test]
fn a_kick_ends_one_topic_of_all_sockets_of_an_id() {
    let server = serve_stays(MountOptions::default());
    let mut sevens: Vec<_> = (0..4).map(|_| server.connect_as("7")).collect();
    let mut eight = server.connect_as("8");
    for client in sevens.iter_mut().chain([&mut eight]) {
        client.join("1", "stay:a");
        client.join("2", "stay:b");
    }
    server.endpoint.kick("users:7", "stay:a").expect("the workers take it");
    for client in &mut sevens {
        client.expect(&[r#"["1","1","stay:a","phx_close",{}]"#]);
        assert_eq!(server.logged(), "stay:a kicked");
    }
    for client in &mut sevens {
        client.check(
            r#"["1","3","stay:a","count",{}]"#,
            &[r#"[null,"3","stay:a","phx_reply",{"response":{"reason":"unmatched topic"},"status":"error"}]"#],
        );
        client.check(
            r#"["2","4","stay:b","count",{}]"#,
            &[r#"["2","4","stay:b","phx_reply",{"response":1,"status":"ok"}]"#],
        );
    }
    eight.check(r#"["1","3","stay:a","shout",{}]"#, &[r#"[null,null,"stay:a","shout",{}]"#]);
    sevens[0].expect_silence();
    // A kicked client may join again, because `join` accepts it.
    sevens[0].join("5", "stay:a");
    // A kick sends nothing to clients that have joined a topic with the same name as the socket's id.
    eight.join("6", "users:7");
    server.endpoint.kick("users:7", "stay:a").expect("the workers take it");
    sevens[0].expect(&[r#"["5","5","stay:a","phx_close",{}]"#]);
    eight.expect_silence();
}

#[test]
fn a_kick_does_not_wait_for_a_callback() {
    let server = serve_stays(MountOptions::default());
    let (mut seven, mut eight) = (server.connect_as("7"), server.connect_as("8"));
    seven.join("1", "stay:a");
    eight.join("1", "stay:a");
    seven.check(r#"["1","2","stay:a","slow",{}]"#, &[]);
    server.endpoint.kick("users:7", "stay:a").expect("the workers take it");
    seven.expect(&[r#"["1","1","stay:a","phx_close",{}]"#]);
    eight.check(r#"["1","2","stay:a","shout",{}]"#, &[r#"[null,null,"stay:a","shout",{}]"#]);
    // A second kick has no effect.
    seven.join("2", "stay:b");
    server.endpoint.kick("users:7", "stay:a").expect("the workers take it");
    server.endpoint.broadcast("stay:b", "kicked", serde_json::json!({})).expect("the workers take it");
    seven.expect(&[r#"[null,null,"stay:b","kicked",{}]"#]);
    seven.check(r#"["3","3","stay:a","phx_join",{}]"#, &[]);
    server.open_gate(1);
    assert_eq!(server.logged(), "stay:a kicked");
    seven.expect(&[&format!(r#"["3","3","stay:a","phx_reply",{OK}]"#)]);
}

#[test]
fn a_kick_refuses_a_join_that_is_running() {
    let server = serve_stays(MountOptions::default());
    let mut client = server.connect_as("7");
    client.check(r#"["1","1","stay:a","phx_join",{"panic":"wait"}]"#, &[]);
    server.endpoint.kick("users:7", "stay:a").expect("the workers take it");
    // The server also sends `phx_close`: after a refusal alone, npm `phoenix` would join again.
    client.expect(&[
        r#"["1","1","stay:a","phx_reply",{"response":{"reason":"kicked"},"status":"error"}]"#,
        r#"["1","1","stay:a","phx_close",{}]"#,
    ]);
    client.expect_silence();
    server.open_gate(1);
    assert_eq!(server.logged(), "stay:a kicked");
    // The kick arrives while a new join waits for the old channel to terminate. The client gets a `phx_close` for both.
    let behaviour = r#"{"panic":"terminate","slow":true}"#;
    client.send(&format!(r#"["2","2","stay:a","phx_join",{behaviour}]"#));
    client.expect(&[&format!(r#"["2","2","stay:a","phx_reply",{OK}]"#)]);
    client.check(r#"["3","3","stay:a","phx_join",{}]"#, &[]);
    assert_eq!(server.logged(), "stay:a duplicate join");
    server.endpoint.kick("users:7", "stay:a").expect("the workers take it");
    client.expect(&[
        r#"["3","3","stay:a","phx_reply",{"response":{"reason":"kicked"},"status":"error"}]"#,
        r#"["2","2","stay:a","phx_close",{}]"#,
        r#"["3","3","stay:a","phx_close",{}]"#,
    ]);
    client.check(r#"["4","4","stay:a","phx_join",{}]"#, &[]);
    server.open_gate(1);
    client.expect(&[&format!(r#"["4","4","stay:a","phx_reply",{OK}]"#)]);
}

#[test]
fn a_kick_refuses_joins_that_wait() {
    let server = serve_stays(MountOptions::default());
    let mut client = server.connect_as("7");
    let refused = |n: u32| {
        [
            format!(r#"["{n}","{n}","stay:a","phx_reply",{{"response":{{"reason":"kicked"}},"status":"error"}}]"#),
            format!(r#"["{n}","{n}","stay:a","phx_close",{{}}]"#),
        ]
    };
    // Joins 2 and 3 wait behind a running join. Join 4 waits behind a channel that was already kicked.
    client.check(r#"["1","1","stay:a","phx_join",{"panic":"wait"}]"#, &[]);
    for joins in [[1, 2, 3].as_slice(), &[4]] {
        for n in joins.iter().filter(|n| **n > 1) {
            client.check(&format!(r#"["{n}","{n}","stay:a","phx_join",{{}}]"#), &[]);
        }
        client.check(r#"["1","9","stay:a","count",{}]"#, &[]);
        server.endpoint.kick("users:7", "stay:a").expect("the workers take it");
        for n in joins {
            client.expect(&refused(*n).each_ref().map(String::as_str));
        }
        client.expect_silence();
    }
    server.open_gate(1);
    assert_eq!(server.logged(), "stay:a kicked");
    let unmatched = r#"[null,"9","stay:a","phx_reply",{"response":{"reason":"unmatched topic"},"status":"error"}]"#;
    client.expect(&[unmatched, unmatched]);
    client.join("5", "stay:a");
}
