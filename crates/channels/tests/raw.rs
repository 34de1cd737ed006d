//! Tests raw channels: they get all messages of a topic, and must answer even `phx_join` and `phx_leave` themselves.
//! Each row of `conformance/rows/channels.tsv` needs a test with its id in the name, such as `ch_r30`.

use wingbeat_channels::MountOptions;

use crate::support;
use crate::support::stay::{Count, serve_stays};

#[test]
fn ch_r30_a_raw_channel_answers_join_push_and_leave() {
    let server = serve_stays(MountOptions::default());
    let mut client = server.connect();
    client.join("0", "stay:a");
    for (message, status) in [
        (r#"["1","1","parrot:a","phx_join",{"n":1}]"#, "welcome"),
        (r#"["1","2","parrot:a","hello",{"n":1}]"#, "hello"),
        // A raw channel also gets messages with an old `join_ref`, and a second join.
        (r#"["9","3","parrot:a","stale",{"n":1}]"#, "stale"),
        (r#"["4","4","parrot:a","phx_join",{"n":1}]"#, "phx_join"),
        (r#"[null,5,"parrot:a","phx_leave",{"n":1}]"#, "farewell"),
        (r#"["1","1","parrot:deny","phx_join",{"n":1}]"#, "error"),
    ] {
        let refs = &message[..message.find("parrot").unwrap() - 1];
        let topic = if message.contains("deny") { "parrot:deny" } else { "parrot:a" };
        let answer = format!(r#"{refs}"{topic}","phx_reply",{{"response":{{"n":1}},"status":"{status}"}}]"#);
        client.check(message, &[&answer]);
    }
    for topic in ["parrot:a", "parrot:deny"] {
        client.check(
            &format!(r#"["1","6","{topic}","hello",{{}}]"#),
            &[&format!(
                r#"[null,"6","{topic}","phx_reply",{{"response":{{"reason":"unmatched topic"}},"status":"error"}}]"#
            )],
        );
    }
    client
        .check(r#"["0","7","stay:a","count",{}]"#, &[r#"["0","7","stay:a","phx_reply",{"response":1,"status":"ok"}]"#]);
}

#[test]
fn ch_r30_infos_and_broadcasts_reach_a_raw_channel() {
    let server = serve_stays(MountOptions::default());
    let mut client = server.connect();
    client.send(r#"["1","1","parrot:a","phx_join",{}]"#);
    client.expect(&[r#"["1","1","parrot:a","phx_reply",{"response":{},"status":"welcome"}]"#]);
    client.check(r#"["1","2","parrot:a","inform",{}]"#, &[r#"[null,null,"parrot:a","informed",{"count":1}]"#]);
    server.endpoint.broadcast("parrot:a", "news", serde_json::json!({})).expect("an object");
    client.expect(&[r#"[null,null,"parrot:a","news",{}]"#]);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    assert_eq!(runtime.block_on(server.joined().call(Count)), Ok(1));
    // The raw channel ends when it has answered a call, so its client does not get this broadcast.
    server.endpoint.broadcast("parrot:a", "news", serde_json::json!({})).expect("an object");
    client.check(
        r#"["1","3","parrot:a","phx_leave",{}]"#,
        &[r#"["1","3","parrot:a","phx_reply",{"response":{},"status":"ok"}]"#],
    );
}

#[test]
fn ch_r30_r21_how_a_raw_channel_ends() {
    let server = serve_stays(MountOptions::default().with_max_channels_per_transport(2));
    let mut client = server.connect_as("7");
    client.join("0", "stay:a");
    let join = |client: &mut support::Client| {
        client.send(r#"["1","1","parrot:a","phx_join",{}]"#);
        client.expect(&[r#"["1","1","parrot:a","phx_reply",{"response":{},"status":"welcome"}]"#]);
    };
    client.check(
        r#"["1","1","parrot:panic","phx_join",{}]"#,
        &[r#"["1","1","parrot:panic","phx_reply",{"response":{"reason":"join crashed"},"status":"error"}]"#],
    );
    join(&mut client);
    client.check(
        r#"["1","2","parrot:a","crash",{}]"#,
        &[r#"["1","1","parrot:a","phx_error",{"reason":"channel_crash"}]"#],
    );
    join(&mut client);
    // Raw channels count towards the limit on the channels of a connection.
    client.check(
        r#"["3","3","stay:b","phx_join",{}]"#,
        &[r#"["3","3","stay:b","phx_reply",{"response":{"reason":"too many channels joined"},"status":"error"}]"#],
    );
    server.endpoint.kick("users:7", "parrot:a").expect("the workers take it");
    client.expect(&[r#"["1","1","parrot:a","phx_close",{}]"#]);
    assert_eq!(server.logged(), "parrot:a kicked");
    join(&mut client);
    drop(client);
    let mut logged = [server.logged(), server.logged()];
    logged.sort();
    assert_eq!(logged, ["parrot:a closed", "stay:a closed"]);
}
