//! Tests what a Rust server does for Wingbeat's own clients: hidden pages, presence states and tokens in headers.

use std::time::Duration;

use serde_json::Value;
use wingbeat_channels::MountOptions;
use wingbeat_testkit::Peer;
use wingbeat_websocket::Received;

use crate::support::{serve, serve_with};

fn heartbeat(peer: &mut Peer, payload: &str) {
    peer.send_text(&format!(r#"[null,"1","phoenix","heartbeat",{payload}]"#));
    assert!(peer.recv_text().contains(r#""status":"ok""#));
}

#[test]
fn a_hidden_page_stays_connected_by_its_pongs_until_it_is_visible_again() {
    for (timeout, until_ping) in [(60, 31), (40, 21), (90, 31)] {
        hide_and_show_a_page(Duration::from_secs(timeout), Duration::from_secs(until_ping));
    }
}

fn hide_and_show_a_page(timeout: Duration, until_ping: Duration) {
    let server = serve_with(1, MountOptions::default().with_timeout(timeout));
    let clock = server.running.clock();
    let mut peer = Peer::open(server.running.local_addr(), "/socket/websocket?vsn=2.0.0").rude();
    heartbeat(&mut peer, r#"{"hidden":true}"#);
    for _ in 0..4 {
        clock.advance(until_ping);
        let Received::Ping(payload) = peer.recv() else { panic!("expected a Ping") };
        peer.say(|protocol, output| protocol.send_pong(&payload, output).expect("open"));
    }
    heartbeat(&mut peer, "{}");
    // The timeout restarts as long as the kernel, which runs on the real clock, still acknowledges the reply.
    while !peer.has_input() {
        clock.advance(Duration::from_secs(10));
    }
    assert!(matches!(peer.recv(), Received::Close(_)), "expected no further Ping");
}

#[test]
fn a_presence_state_gets_an_error_and_does_not_reach_the_channel() {
    let server = serve();
    let mut client = server.connect();
    client.join("1", "room:a");
    client.send(r#"["1","2","room:a","phx_presence",{"state":1}]"#);
    let reply: Value = serde_json::from_str(&client.recv()).expect("JSON");
    assert_eq!([&reply[1], &reply[4]["status"]], ["2", "error"]);
    assert!(reply[4]["response"]["reason"].to_string().contains("does not let clients set a presence state"));
    client.check(r#"["1","3","room:a","ok",{}]"#, &[r#"["1","3","room:a","phx_reply",{"response":{},"status":"ok"}]"#]);
}

#[test]
fn the_bearer_token_of_an_event_stream_is_the_token_parameter_unless_the_url_has_one() {
    let server = serve_with(1, MountOptions::default().with_sse());
    let valid = server.handle.tokens().sign("user socket", &7).expect("a number");
    let status = |query: &str, token: &str| {
        let request =
            format!("GET /socket/sse?topic=room:a{query} HTTP/1.1\r\nhost: h\r\nauthorization: Bearer {token}\r\n\r\n");
        Peer::connect(server.running.local_addr()).ask(&request).status
    };
    assert_eq!(status("", &valid), 200);
    assert_eq!(status("", "forged"), status("&token=forged", &valid));
    assert_ne!(status("", "forged"), 200);
    assert_eq!(status(&format!("&token={valid}"), "of-a-proxy"), 200);
}
