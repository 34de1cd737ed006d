//! Tests that no message is lost silently if the inbox of a worker is full. The limit is 64 commands, and the channel
//! itself fills the inbox (event `flood`). Each row of `conformance/protocols/rows/channels.tsv` needs a test with its
//! id in the name, such as `ch_a24`.

use wingbeat_channels::{Config, MountOptions};
use wingbeat_transport::hooks::set_max_inbox_commands;

use crate::support::stay::{StayServer, serve_stays_with};

const OK: &str = r#"{"response":{},"status":"ok"}"#;

fn serve() -> StayServer {
    let mut config = Config::new();
    set_max_inbox_commands(&mut config.transport, 64);
    serve_stays_with(MountOptions::default(), config)
}

#[test]
fn ch_a24_a_callback_can_end_while_the_inbox_is_full() {
    let server = serve();
    let mut client = server.connect();
    client.join("1", "stay:a");
    client.check(r#"["1","2","stay:a","flood",{}]"#, &[]);
    server.open_gate(1);
    client.expect(&[&format!(r#"["1","2","stay:a","phx_reply",{OK}]"#)]);
    client
        .check(r#"["1","3","stay:a","count",{}]"#, &[r#"["1","3","stay:a","phx_reply",{"response":1,"status":"ok"}]"#]);
}

#[test]
fn a_push_that_cannot_be_sent_ends_its_channel_without_a_panic() {
    for event in ["flood_push", "flood_push_and_reply"] {
        let server = serve();
        let mut client = server.connect();
        client.join("1", "stay:a");
        client.check(&format!(r#"["1","2","stay:a","{event}",{{}}]"#), &[]);
        server.open_gate(1);
        assert_eq!(server.logged(), "pushed");
        client.expect(&[r#"["1","1","stay:a","phx_error",{"reason":"channel_crash"}]"#]);
        assert_eq!(server.logged(), "stay:a crashed");
        client.join("3", "stay:a");
    }
}

#[test]
fn ch_a4_a_late_reply_that_cannot_be_sent_is_an_error() {
    let server = serve();
    let mut client = server.connect();
    client.join("1", "stay:a");
    client.check(r#"["1","2","stay:a","flood_reply",{}]"#, &[]);
    server.open_gate(1);
    client.expect(&[
        r#"["1","2","stay:a","phx_reply",{"response":"the reply cannot be sent: the worker is busy","status":"ok"}]"#,
    ]);
}
