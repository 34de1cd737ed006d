//! Tests a session with the client of rustls: input cut anywhere, slow readers, and clean and truncated ends. Both
//! sides run in one thread, so the client receives and sends only when a test calls `pump`.

use std::io::{BufReader, Cursor, Read, Write};

use rustls::pki_types::{PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore};

use super::*;

/// A client, and its end of the pair of sockets.
struct Client {
    session: ClientConnection,
    socket: socket2::Socket,
    received: Vec<u8>,
}

fn configs() -> (Arc<ServerConfig>, Arc<ClientConfig>) {
    let own = rcgen::generate_simple_self_signed(["localhost".to_owned()]).expect("a certificate");
    let mut roots = RootCertStore::empty();
    roots.add(own.cert.der().clone()).expect("a root");
    let provider = Arc::new(wingbeat_testkit::crypto_provider());
    let server = ServerConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions();
    let key = PrivateKeyDer::try_from(own.signing_key.serialize_der()).expect("a key");
    let server = server.expect("versions").with_no_client_auth().with_single_cert(vec![own.cert.der().clone()], key);
    let client = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let client = client.expect("versions").with_root_certificates(roots).with_no_client_auth();
    (Arc::new(server.expect("a pair")), Arc::new(client))
}

fn begin() -> (TlsStream, Client) {
    let (server, client) = configs();
    let (ours, theirs) = Socket::pair();
    let name = ServerName::try_from("localhost").expect("a name");
    let session = ClientConnection::new(client, name).expect("a session");
    let stream = TlsStream::accept(ours, server, false).expect("a session");
    (stream, Client { session, socket: theirs, received: Vec::new() })
}

/// A server and a client whose handshake is done.
fn connected() -> (TlsStream, Client) {
    let (mut stream, mut client) = begin();
    while client.session.is_handshaking() {
        client.pump();
        assert!(would_block(stream.read(&mut [0; 100])));
    }
    client.pump();
    assert!(would_block(stream.read(&mut [0; 100])));
    // The client receives the session tickets.
    client.pump();
    (stream, client)
}

fn would_block<T>(result: io::Result<T>) -> bool {
    matches!(result, Err(error) if error.kind() == ErrorKind::WouldBlock)
}

impl Client {
    /// Sends and receives as much as the socket allows now. Returns whether the server's close_notify or FIN has
    /// arrived.
    fn pump(&mut self) -> bool {
        while self.session.wants_write() && self.session.write_tls(&mut self.socket).is_ok() {}
        loop {
            match self.session.read_tls(&mut self.socket) {
                Ok(0) => return true,
                Ok(_) => {
                    let state = self.session.process_new_packets().expect("a good server");
                    let start = self.received.len();
                    self.received.resize(start + state.plaintext_bytes_to_read(), 0);
                    self.session.reader().read_exact(&mut self.received[start..]).expect("it is there");
                    if state.peer_has_closed() {
                        return true;
                    }
                }
                Err(error) => {
                    assert_eq!(error.kind(), ErrorKind::WouldBlock);
                    return false;
                }
            }
        }
    }

    /// Whether the server has sent close_notify.
    fn has_goodbye(&mut self) -> bool {
        self.session.process_new_packets().expect("a good server").peer_has_closed()
    }

    /// The ciphertext of `bytes`.
    fn encrypt(&mut self, bytes: &[u8]) -> Vec<u8> {
        self.session.writer().write_all(bytes).expect("space");
        let mut records = Vec::new();
        while self.session.wants_write() {
            self.session.write_tls(&mut records).expect("memory");
        }
        records
    }

    fn send(&mut self, bytes: &[u8]) {
        let records = self.encrypt(bytes);
        self.socket.write_all(&records).expect("space");
    }
}

fn pattern(length: usize) -> Vec<u8> {
    (0..length).map(|at| (at * 7 % 251) as u8).collect()
}

#[test]
fn both_sides_hear_each_other_and_idle_sessions_hold_no_buffer() {
    let (mut stream, mut client) = connected();
    client.send(b"hello");
    let mut buffer = [0; 100];
    assert_eq!(stream.read(&mut buffer).expect("it is there"), ReadOutcome { count: 5, is_drained: true });
    assert_eq!(&buffer[..5], b"hello");
    assert!(would_block(stream.read(&mut buffer)));
    assert_eq!(stream.write(&[IoSlice::new(b"wor"), IoSlice::new(b""), IoSlice::new(b"ld")]).expect("space"), 5);
    client.pump();
    assert_eq!(client.received, b"world");
    assert_eq!((stream.incoming.capacity(), stream.plain.capacity(), stream.unsent.capacity()), (0, 0, 0));
}

#[test]
fn input_may_come_in_pieces_of_any_size_and_be_asked_for_so() {
    let (mut stream, mut client) = connected();
    let sent = pattern(40_000);
    let records = client.encrypt(&sent);
    for piece in [1, 7, 5_000, 100_000] {
        let (mut stream, mut client) = connected();
        let records = client.encrypt(&sent);
        let mut received = Vec::new();
        for bytes in records.chunks(piece) {
            client.socket.write_all(bytes).expect("space");
            let mut buffer = [0; 4096];
            loop {
                match stream.read(&mut buffer) {
                    Ok(ReadOutcome { count, is_drained }) => {
                        received.extend_from_slice(&buffer[..count]);
                        if is_drained {
                            break assert!(would_block(stream.read(&mut buffer)));
                        }
                    }
                    Err(error) => break assert_eq!(error.kind(), ErrorKind::WouldBlock),
                }
            }
        }
        assert!(received == sent, "pieces of {piece}");
    }
    client.socket.write_all(&records).expect("space");
    let mut buffer = [0; 1];
    for byte in &sent[..100] {
        assert_eq!(stream.read(&mut buffer).expect("it is there").count, 1);
        assert_eq!(buffer[0], *byte);
    }
}

/// The second message arrives while the first is still being read, and the kernel reports it only once. So a read that
/// returns only buffered input must not set `is_drained`, or the second message would never be read.
#[test]
fn a_read_of_held_input_does_not_drain_the_stream() {
    for first in [&["one record"][..], &["two r", "ecords"]] {
        let (mut stream, mut client) = connected();
        first.iter().for_each(|record| client.send(record.as_bytes()));
        let mut received = vec![0; 3];
        assert_eq!(stream.read(&mut received).expect("it is there"), ReadOutcome { count: 3, is_drained: false });
        client.send(b", and more");
        let mut buffer = [0; 99];
        loop {
            let ReadOutcome { count, is_drained } = stream.read(&mut buffer).expect("more is there");
            received.extend_from_slice(&buffer[..count]);
            if is_drained {
                break;
            }
        }
        assert_eq!(String::from_utf8(received).expect("text"), first.concat() + ", and more");
    }
}

#[test]
fn what_a_slow_reader_leaves_is_bounded_and_arrives_in_order() {
    let (mut stream, mut client) = connected();
    let sent = pattern(3_000_000);
    let (mut at, mut rounds) = (0, 0);
    while at < sent.len() || stream.has_unsent() {
        match stream.write(&[IoSlice::new(&sent[at..])]) {
            Ok(count) => at += count,
            Err(error) => {
                assert_eq!(error.kind(), ErrorKind::WouldBlock);
                assert!(stream.has_unsent() && stream.unsent.len() <= CHUNK_BYTES + OVERHEAD_BYTES);
                client.pump();
                rounds += 1;
            }
        }
    }
    client.pump();
    assert!(client.received == sent);
    assert!(rounds > 2, "the socket never took no more");
    assert_eq!(stream.unsent.capacity(), 0);
}

#[test]
fn ws_sec_tls_a_clean_end_is_told_from_a_truncated_one() {
    let (mut stream, mut client) = connected();
    client.session.send_close_notify();
    client.send(b"");
    assert_eq!(stream.read(&mut [0; 9]).expect("a clean end").count, 0);
    assert_eq!(stream.write(&[IoSlice::new(b"still")]).expect("space"), 5, "we may go on");
    assert!(stream.shutdown_write());
    assert!(client.pump());
    assert_eq!(client.received, b"still");
    assert_eq!(client.session.read_tls(&mut client.socket).expect("an end"), 0, "and FIN");

    let (mut stream, mut client) = connected();
    client.session.send_close_notify();
    client.send(b"");
    assert_eq!(stream.read(&mut [0; 9]).expect("a clean end").count, 0);
    drop(stream);
    assert!(client.pump() && client.has_goodbye(), "whoever says goodbye is answered");

    for cut in ["nothing", "half a record"] {
        let (mut stream, mut client) = connected();
        let records = client.encrypt(b"transfer 100 to");
        if cut == "half a record" {
            client.socket.write_all(&records[..10]).expect("space");
        }
        client.socket.shutdown(std::net::Shutdown::Write).expect("connected");
        let error = stream.read(&mut [0; 99]).expect_err("a truncated end");
        assert_eq!(error.kind(), ErrorKind::UnexpectedEof, "{cut}");
    }
}

#[test]
fn who_does_not_speak_tls_is_told_by_an_alert() {
    let (mut stream, client) = begin();
    let mut socket = client.socket;
    socket.write_all(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n").expect("space");
    assert_eq!(stream.read(&mut [0; 99]).expect_err("no TLS").kind(), ErrorKind::InvalidData);
    assert_eq!(stream.read(&mut [0; 99]).expect_err("it stays so").kind(), ErrorKind::InvalidData);
    assert!(stream.write(&[IoSlice::new(b"x")]).is_err());
    let mut alert = [0; 7];
    socket.read_exact(&mut alert).expect("an alert");
    assert_eq!(alert[..2], [21, 3], "a record of type alert");
}

#[test]
fn what_came_before_a_broken_record_is_still_told() {
    let (mut stream, mut client) = connected();
    let mut records = client.encrypt(b"good");
    let start = records.len();
    records.extend(client.encrypt(b"broken"));
    records[start + 8] ^= 1;
    client.socket.write_all(&records).expect("space");
    let mut buffer = [0; 99];
    assert_eq!(stream.read(&mut buffer).expect("the first record"), ReadOutcome { count: 4, is_drained: false });
    assert_eq!(stream.read(&mut buffer).expect_err("the second").kind(), ErrorKind::InvalidData);
}

/// Before each write, the stream must pass the incomplete handshake message to rustls again.
#[test]
fn writing_between_the_halves_of_anything_does_no_harm() {
    let (mut stream, mut client) = connected();
    client.session.refresh_traffic_keys().expect("TLS 1.3");
    let records = client.encrypt(b"after a key update");
    let mut received = Vec::new();
    let mut buffer = [0; 99];
    for (at, byte) in records.iter().enumerate() {
        client.socket.write_all(&[*byte]).expect("space");
        if let Ok(ReadOutcome { count, .. }) = stream.read(&mut buffer) {
            received.extend_from_slice(&buffer[..count]);
        }
        assert_eq!(stream.write(&[IoSlice::new(&[at as u8])]).expect("space"), 1);
    }
    assert_eq!(received, b"after a key update");
    client.pump();
    assert_eq!(client.received, (0..records.len()).map(|at| at as u8).collect::<Vec<_>>());
}

#[test]
fn nothing_is_written_before_the_handshake() {
    let (mut stream, mut client) = begin();
    assert!(would_block(stream.write(&[IoSlice::new(b"early")])));
    let mut hello = Vec::new();
    client.session.write_tls(&mut hello).expect("memory");
    // While the ClientHello is incomplete, the session waits for more.
    let mut pieces = BufReader::with_capacity(50, Cursor::new(hello));
    while io::copy(&mut (&mut pieces).take(50), &mut client.socket).expect("space") > 0 {
        assert!(would_block(stream.read(&mut [0; 9])));
        assert!(would_block(stream.write(&[IoSlice::new(b"early")])));
    }
    client.pump();
    assert!(!client.session.is_handshaking());
}
