//! Clients that are unusual but healthy. The default limits admit them.

use std::time::Duration;

use wingbeat_testkit::upgrade;
use wingbeat_transport::options::CheckOrigin;
use wingbeat_websocket::MessageKind;

use crate::frames::{DATA, HEADERS, PING, Raw, SETTINGS, WINDOW_UPDATE};
use crate::support::{Event, echo_server, options, probe_server, silent};

/// Go's gorilla client sends a message in fragments of this size.
#[test]
fn the_largest_message_may_come_in_fragments_of_4_kib() {
    let (server, events) = probe_server(options(), silent);
    let mut peer = server.open("/");
    events.opened();
    for left in (0..2048).rev() {
        peer.send_fragment(MessageKind::Binary, &[7; 4 << 10], left == 0);
    }
    assert!(matches!(events.next(), Event::Binary(message) if message.len() == 8 << 20));
}

#[test]
fn the_key_in_section_4_1_of_the_rfc_is_accepted_with_its_spare_bits() {
    let (server, _events) = echo_server();
    let request = upgrade("/", server.addr(), "").replace("dGhlIHNhbXBsZSBub25jZQ==", "AQIDBAUGBwgJCgsMDQ4PEC==");
    let response = server.connect().ask(&request);
    assert_eq!(response.status, 101);
    assert_eq!(response.all("sec-websocket-accept"), ["OfS0wDaT5NoxF2gqm7Zj2YtetzM="]);
}

#[test]
fn ws_s15_a_url_may_fill_the_head() {
    let (server, _events) = echo_server();
    let request = |bytes| upgrade(&format!("/?token={}", "a".repeat(bytes)), server.addr(), "");
    let fits = (16 << 10) - request(0).len();
    let statuses = [fits, fits + 1, 17 << 10].map(|bytes| server.connect().ask(&request(bytes)).status);
    assert_eq!(statuses, [101, 431, 431]);
}

/// arduinoWebSockets sends this origin by default.
#[test]
fn a_list_can_allow_the_origin_of_files_and_no_other() {
    let list = CheckOrigin::List(vec!["file://".parse().expect("a pattern")]);
    let (server, _events) = probe_server(options().with_check_origin(list), silent);
    let status = |origin| server.connect().ask(&upgrade("/", server.addr(), &format!("Origin: {origin}\r\n"))).status;
    assert_eq!(status("file://"), 101);
    assert_eq!(["null", "", "https://", "file://other.example", "https://other.example"].map(status), [403; 5]);
}

#[test]
fn each_http2_stream_may_upload_256_kib_in_a_round_trip() {
    const INITIAL_WINDOW_SIZE: [u8; 2] = [0, 4];
    let (server, _events) = echo_server();
    let mut client = Raw::connect(server.addr());
    let settings = client.until(SETTINGS, 0).payload;
    let window = settings.chunks(6).find_map(|setting| setting.strip_prefix(&INITIAL_WINDOW_SIZE));
    assert_eq!(window, Some(&(256_u32 << 10).to_be_bytes()[..]));
    // The window of a connection begins at 65,535 bytes (RFC 9113 §6.9.2).
    // It has half as much again as all streams, because `h2` sends no update until a third is read.
    assert_eq!(65_535 + client.until(WINDOW_UPDATE, 0).number(), 256 * (256 << 10) / 2 * 3);
}

#[test]
fn an_http2_client_may_take_30_s_to_answer_a_ping() {
    let (server, events) = echo_server();
    let clock = server.clock();
    let mut client = Raw::connect(server.addr());
    client.answers_pings = false;
    let target = [(":method", "CONNECT"), (":protocol", "websocket"), (":scheme", "http"), (":authority", "h")];
    client.headers(1, &[&target[..], &[(":path", "/"), ("sec-websocket-version", "13")]].concat());
    client.until(HEADERS, 1);
    let connection = events.opened();
    clock.advance(Duration::from_secs(59));
    client.until(PING, 0);
    connection.ping(b"").expect("a worker");
    client.until(DATA, 1);
}
