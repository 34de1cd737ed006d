//! Tests which data a channel sees: that of its route, of its socket, its own state, and whether a payload is JSON or
//! bytes. Also tests that a socket gets Pings and Pongs. Each row of `conformance/protocols/rows/channels.tsv` needs a
//! test with its id in the name, such as `ch_r9`.

use wingbeat_channels::MountOptions;

use crate::support::stay::serve_stays;

#[test]
fn ch_r9_route_assigns() {
    let server = serve_stays(MountOptions::default());
    let mut client = server.connect_as("7");
    for (topic, response) in [
        ("blue:a", r#"{"colour":"blue","uid":"7"}"#),
        ("red:a", r#"{"colour":"red","uid":"7"}"#),
        // The route of `odd:a` has a value of another type, and the route of `stay:a` has no value.
        ("odd:a", "{}"),
        ("stay:a", "{}"),
    ] {
        client.check(
            &format!(r#"["1","1","{topic}","phx_join",{{}}]"#),
            &[&format!(r#"["1","1","{topic}","phx_reply",{{"response":{response},"status":"ok"}}]"#)],
        );
    }
}

#[test]
fn ch_a22_a23_a_channels_state_is_its_own() {
    let server = serve_stays(MountOptions::default());
    let (mut one, mut other) = (server.connect(), server.connect());
    one.join("1", "stay:a");
    one.join("2", "stay:b");
    other.join("1", "stay:a");
    let count = |topic: &str, n: u8| format!(r#"[null,"3","{topic}","phx_reply",{{"response":{n},"status":"ok"}}]"#);
    for (client, join_ref, topic, n) in [
        (0, "1", "stay:a", 1),
        (0, "1", "stay:a", 2),
        (0, "2", "stay:b", 1),
        (1, "1", "stay:a", 1),
        (0, "1", "stay:a", 3),
    ] {
        let client = if client == 0 { &mut one } else { &mut other };
        let answer = count(topic, n).replacen("null", &format!(r#""{join_ref}""#), 1);
        client.check(&format!(r#"["{join_ref}","3","{topic}","count",{{}}]"#), &[&answer]);
    }
    // A new join starts with new state.
    one.send(r#"["1","4","stay:a","phx_leave",{}]"#);
    one.expect(&[
        r#"["1","4","stay:a","phx_reply",{"response":{},"status":"ok"}]"#,
        r#"["1","1","stay:a","phx_close",{}]"#,
    ]);
    one.join("5", "stay:a");
    one.check(r#"["5","3","stay:a","count",{}]"#, &[&count("stay:a", 1).replacen("null", r#""5""#, 1)]);
}

#[test]
fn ch_a32_what_a_client_sends_is_json_or_bytes() {
    let server = serve_stays(MountOptions::default());
    let mut client = server.connect();
    client.join("1", "stay:a");
    let push = [&[0, 1, 1, 6, 3][..], b"12stay:abin", &[0, 255]].concat();
    client.send_binary(&push);
    client.expect(&[
        r#"["1","2","stay:a","phx_reply",{"response":{"bytes":true,"event":"bin","payload":null},"status":"ok"}]"#,
    ]);
    client.check(
        r#"["1","3","stay:a","other","AP8="]"#,
        &[r#"["1","3","stay:a","phx_reply",{"response":{"bytes":false,"event":"other","payload":"\"AP8=\""},"status":"ok"}]"#],
    );
}

#[test]
fn ch_r32_control_frames() {
    let server = serve_stays(MountOptions::default());
    let mut client = server.connect();
    client.ping(b"still there?");
    assert_eq!(client.recv_pong(), b"still there?");
    assert_eq!(server.logged(), format!("Ping({:?})", b"still there?"));
    client.pong(b"yes");
    assert_eq!(server.logged(), format!("Pong({:?})", b"yes"));
    client.expect_silence();
}
