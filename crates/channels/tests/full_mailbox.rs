//! Tests that a channel ends, and loses no info silently, if too many infos queue up while its callback waits.

use wingbeat_channels::MountOptions;

use crate::support::Client;
use crate::support::stay::{StayServer, serve_stays};

const MAX_INFOS: usize = 16_384;
const JOIN: &str = r#"["1","1","stay:a","phx_join",{}]"#;
const SLOW: &str = r#"["1","2","stay:a","slow",{}]"#;
const ERROR: &str = r#"["1","1","stay:a","phx_error",{"reason":"channel_crash"}]"#;

fn ok(message_ref: u8) -> String {
    format!(r#"["1","{message_ref}","stay:a","phx_reply",{{"response":{{}},"status":"ok"}}]"#)
}

/// Sends `messages`, one of which waits at the gate. Returns when the worker has handled this many `infos` after them.
fn flood(messages: &[&str], infos: usize) -> (StayServer, Client) {
    let server = serve_stays(MountOptions::default());
    let mut client = server.connect();
    client.join("9", "stay:other");
    let other = server.joined();
    for message in messages {
        if *message == JOIN {
            client.check(JOIN, &[&ok(1)]);
        } else {
            client.check(message, &[]);
        }
    }
    let channel = server.joined();
    (0..infos).for_each(|_| channel.info(()).expect("the inbox has space"));
    other.info(wingbeat_channels::Payload::empty()).expect("the inbox has space");
    assert!(client.recv().contains("informed"));
    (server, client)
}

#[test]
fn a_channel_stays_while_its_infos_fit() {
    let (server, mut client) = flood(&[JOIN, SLOW], MAX_INFOS);
    server.open_gate(2);
    client.expect(&[&ok(2)]);
    client.check(SLOW, &[&ok(2)]);
}

#[test]
fn one_info_too_many_ends_the_channel_even_if_its_callback_hangs() {
    let (server, mut client) = flood(&[JOIN, SLOW], MAX_INFOS + 1);
    server.running.clock().advance(2 * MountOptions::default().shutdown_grace);
    client.expect(&[ERROR]);
    client.join("3", "stay:a");
}

#[test]
fn too_many_infos_during_a_join_end_the_channel_after_the_reply() {
    let (server, mut client) = flood(&[r#"["1","1","stay:a","phx_join",{"panic":"wait"}]"#], 2 * MAX_INFOS);
    server.open_gate(1);
    client.expect(&[&ok(1), ERROR]);
    assert_eq!(server.logged(), "stay:a crashed");
    client.join("3", "stay:a");
}

#[test]
fn infos_behind_a_leave_do_not_cost_the_pushes_before_it() {
    let (server, mut client) = flood(&[JOIN, SLOW, SLOW, r#"["1","3","stay:a","phx_leave",{}]"#], 2 * MAX_INFOS);
    server.open_gate(2);
    client.expect(&[&ok(2), &ok(2), &ok(3), r#"["1","1","stay:a","phx_close",{}]"#]);
}
