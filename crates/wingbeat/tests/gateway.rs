//! Tests the example `gateway`, which the manual links to: each side gets the other's messages, and learns how it has
//! ended.

#[allow(dead_code, reason = "its main is not called")]
#[path = "../examples/gateway.rs"]
mod example;

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};

use wingbeat::transport::{Config, Server};
use wingbeat::websocket::handshake::{HeadLimits, UpgradeRequest, parse_head, write_response_head};
use wingbeat_testkit::frame::{CLOSE, FIN, TEXT, masked};
use wingbeat_testkit::{PATIENCE, Peer};

/// The payloads of a Close with 4008 and a reason, with 1000, and without a code.
const CLOSES: [&[u8]; 3] = [b"\x0f\xa8quota", b"\x03\xe8", b""];

/// The upstream server's side of a connection. It reads and writes only short frames.
struct Upstream(TcpStream);

impl Upstream {
    fn read<const N: usize>(&mut self) -> [u8; N] {
        let mut bytes = [0; N];
        self.0.read_exact(&mut bytes).expect("the gateway writes");
        bytes
    }

    fn accept(&mut self) {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            head.extend(self.read::<1>().map(char::from));
        }
        let (request, _) = parse_head(head.as_bytes(), HeadLimits::DEFAULT).expect("HTTP").expect("a whole head");
        let request = UpgradeRequest::parse(&request.into_parts().0).expect("a handshake");
        let mut response = Vec::new();
        write_response_head(&request.accept_with(None, &[]).expect("no subprotocol"), &mut response);
        self.0.write_all(&response).expect("the gateway reads");
    }

    fn frame(&mut self) -> (u8, Vec<u8>) {
        let [first, length, mask @ ..] = self.read::<6>();
        (first, mask.iter().cycle().take(usize::from(length & 0x7f)).map(|mask| self.read::<1>()[0] ^ mask).collect())
    }

    fn send(&mut self, first: u8, payload: &[u8]) {
        self.0.write_all(&[&[first, payload.len() as u8], payload].concat()).expect("the gateway reads");
    }
}

/// Starts a gateway, and connects a client through it.
fn connect() -> (Peer, Upstream) {
    let any_port = SocketAddr::from(([127, 0, 0, 1], 0));
    let listener = TcpListener::bind(any_port).expect("a loopback port");
    let application = example::application(format!("ws://{}/", listener.local_addr().expect("an address")));
    let server = Server::new(Config::default().with_listen(any_port).with_threads(1));
    let client = Peer::open(server.start(application).expect("it starts").local_addr(), "/gateway");
    let (stream, _) = listener.accept().expect("the gateway connects");
    stream.set_read_timeout(Some(PATIENCE)).expect("an open socket");
    (client, Upstream(stream))
}

#[test]
fn the_upstream_server_gets_the_last_message_and_the_close_of_the_client() {
    for close in CLOSES {
        let (mut client, mut upstream) = connect();
        upstream.accept();
        client.write(&[masked(FIN | TEXT, b"last"), masked(FIN | CLOSE, close)].concat());
        assert_eq!(upstream.frame(), (FIN | TEXT, b"last".to_vec()));
        assert_eq!(upstream.frame(), (FIN | CLOSE, close.to_vec()));
    }
}

#[test]
fn the_client_gets_the_last_message_and_the_close_of_the_upstream_server() {
    for close in CLOSES {
        let (mut client, mut upstream) = connect();
        upstream.accept();
        upstream.send(FIN | TEXT, b"last");
        upstream.send(FIN | CLOSE, close);
        assert_eq!(upstream.frame().0, FIN | CLOSE);
        drop(upstream);
        assert_eq!(client.recv_text(), "last");
        assert_eq!(client.frame(), (FIN | CLOSE, close.to_vec()));
    }
}

#[test]
fn a_lost_client_becomes_1001() {
    let (client, mut upstream) = connect();
    upstream.accept();
    client.reset();
    assert_eq!(upstream.frame(), (FIN | CLOSE, 1001_u16.to_be_bytes().to_vec()));
}

#[test]
fn a_lost_upstream_server_becomes_1014() {
    for has_opened in [false, true] {
        let (mut client, mut upstream) = connect();
        if has_opened {
            upstream.accept();
        }
        drop(upstream);
        client.expect_close(1014);
    }
}

#[test]
fn a_protocol_error_of_the_upstream_server_becomes_1014() {
    let (mut client, mut upstream) = connect();
    upstream.accept();
    upstream.send(FIN | 3, b"");
    assert_eq!(upstream.frame().0, FIN | CLOSE);
    drop(upstream);
    client.expect_close(1014);
}
