//! A WebSocket client that can follow the protocol or break it. It decodes with `wingbeat-websocket`, as the server
//! does, so a mistake in that crate could go unnoticed. Tests of the frame format therefore use `masked` and
//! `Peer::frame`, which do not use that crate.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::Duration;

use wingbeat_websocket::deflate::{Compression, DeflateConfig, DeflateParams, DeflatePool};
use wingbeat_websocket::handshake::{Answer, ClientHandshake, ClientOptions, WebSocketUri};
use wingbeat_websocket::{CloseCode, CloseFrame, Connection, Limits, MessageKind, Received, Role};

use crate::frame::KEY;
use crate::http::{ACCEPT, try_dial};
use crate::{Response, dial, read_some, upgrade};

/// The client side of a connection. While it receives, it answers Pings and Closes by itself.
pub struct Peer<S = TcpStream> {
    /// The stream, which blocks.
    pub stream: S,
    /// Whether the peer answers Pings and Closes.
    pub is_polite: bool,
    protocol: Connection,
    pool: DeflatePool,
    input: Vec<u8>,
}

impl Peer {
    /// Opens a TCP connection, and sends nothing.
    #[track_caller]
    pub fn connect(addr: SocketAddr) -> Self {
        Self::over(dial(addr))
    }

    /// Opens a WebSocket.
    #[track_caller]
    pub fn open(addr: SocketAddr, path: &str) -> Self {
        Self::try_open(addr, path).expect("the server accepts")
    }

    /// Opens a WebSocket, or returns the server's refusal.
    #[track_caller]
    pub fn try_open(addr: SocketAddr, path: &str) -> Result<Self, Response> {
        let (peer, response) = Self::request(addr, &upgrade(path, addr, "")).expect("a response");
        if response.status != 101 {
            return Err(response);
        }
        assert_eq!(response.all("sec-websocket-accept"), [ACCEPT]);
        Ok(peer)
    }

    /// Connects, sends a request and receives its response.
    pub fn request(addr: SocketAddr, request: &str) -> io::Result<(Self, Response)> {
        let mut peer = Self::over(try_dial(addr)?);
        peer.try_write(request.as_bytes())?;
        peer.try_response().map(|response| (peer, response))
    }

    /// Opens a WebSocket and offers compression. Also returns the agreed parameters.
    pub fn open_deflating(addr: SocketAddr, path: &str, deflate: DeflateConfig) -> (Self, Option<DeflateParams>) {
        let mut peer = Self::connect(addr);
        let uri = WebSocketUri::parse(&format!("ws://{addr}{path}")).expect("a URI");
        let options = ClientOptions::default().with_deflate(deflate);
        let handshake = ClientHandshake::new(&uri, [7; 16], options).expect("good options");
        peer.write(handshake.request());
        loop {
            assert!(peer.read(), "FIN instead of an answer");
            match handshake.handle_input(&peer.input).expect("a good answer") {
                Some((Answer::Accepted(accepted), used)) => {
                    peer.input.drain(..used);
                    if let Some(params) = accepted.deflate {
                        peer.set_deflate(params, deflate);
                    }
                    return (peer, accepted.deflate);
                }
                Some((Answer::Refused(refused), _)) => panic!("refused: {refused:?}"),
                None => {}
            }
        }
    }

    /// Whether something has arrived that the test has not received yet. A FIN counts.
    pub fn has_input(&self) -> bool {
        self.stream.set_nonblocking(true).expect("an option");
        let is_empty = self.stream.peek(&mut [0]).is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock);
        self.stream.set_nonblocking(false).expect("an option");
        !is_empty || !self.input.is_empty()
    }

    /// Has this peer's system acknowledge the data that it has received.
    pub fn acknowledge(&mut self) {
        // Linux sends a delayed ACK on request only if the receive buffer is empty. The read ends with `WouldBlock`.
        self.stream.set_nonblocking(true).expect("an option");
        _ = self.stream.read_to_end(&mut self.input);
        self.stream.set_nonblocking(false).expect("an option");
        #[cfg(target_os = "linux")]
        socket2::SockRef::from(&self.stream).set_tcp_quickack(true).expect("an option");
        // Other systems cannot be asked to, but they delay an ACK by at most 200 ms.
        #[cfg(not(target_os = "linux"))]
        std::thread::sleep(std::time::Duration::from_millis(250));
    }

    /// Sends a FIN, after which the peer sends nothing more.
    pub fn hang_up(&self) {
        self.stream.shutdown(Shutdown::Write).expect("connected");
    }

    /// Resets the connection.
    pub fn reset(self) {
        let socket = socket2::SockRef::from(&self.stream);
        socket.set_linger(Some(Duration::ZERO)).expect("an option");
    }
}

impl<S: Read + Write> Peer<S> {
    /// A peer on any blocking stream.
    pub fn over(stream: S) -> Self {
        let limits = Limits::DEFAULT.with_max_frame_bytes(1 << 30).with_max_message_bytes(1 << 30);
        let protocol = Connection::new(Role::Client { mask_key: || KEY }, limits);
        Self { stream, protocol, pool: DeflatePool::default(), input: Vec::new(), is_polite: true }
    }

    /// Compresses and decompresses from now on, as the handshake has agreed.
    pub fn set_deflate(&mut self, params: DeflateParams, config: DeflateConfig) {
        self.protocol.set_deflate(params, None);
        self.pool = DeflatePool::new(config);
    }

    /// The first two bytes of the next frame: the header bits, and the length field.
    pub fn peek_frame(&mut self) -> [u8; 2] {
        while self.input.len() < 2 {
            assert!(self.read(), "FIN instead of a frame");
        }
        [self.input[0], self.input[1]]
    }

    /// The next frame, not decoded: its first byte and its payload.
    pub fn frame(&mut self) -> (u8, Vec<u8>) {
        let [first, field] = self.peek_frame();
        let (header_bytes, length_bytes) = match field {
            126 => (4, 2),
            127 => (10, 8),
            _ => (2, 0),
        };
        while self.input.len() < header_bytes {
            assert!(self.read(), "FIN inside a header");
        }
        let long = self.input[2..2 + length_bytes].iter().fold(0, |length, byte| length << 8 | usize::from(*byte));
        let length = if length_bytes == 0 { usize::from(field) } else { long };
        while self.input.len() < header_bytes + length {
            assert!(self.read(), "FIN inside a frame");
        }
        let payload = self.input[header_bytes..header_bytes + length].to_vec();
        self.input.drain(..header_bytes + length);
        (first, payload)
    }

    /// How many compressed messages were received so far.
    pub fn inflated_messages(&self) -> u64 {
        self.pool.inflated_messages()
    }

    /// From now on, the peer does not answer Pings and Closes.
    pub fn rude(mut self) -> Self {
        self.is_polite = false;
        self
    }

    /// Writes bytes unchanged.
    #[track_caller]
    pub fn write(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).expect("the server takes it");
    }

    /// Writes to a server that may already have closed the connection.
    pub fn try_write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes)
    }

    /// Writes the frames that `encode` produces, in one write.
    #[track_caller]
    pub fn say(&mut self, encode: impl FnOnce(&mut Connection, &mut Vec<u8>)) {
        let mut output = Vec::new();
        encode(&mut self.protocol, &mut output);
        self.write(&output);
    }

    /// Sends text, compressed if that was agreed.
    pub fn send_text(&mut self, text: &str) {
        let mut output = Vec::new();
        self.protocol.send_text_with(text, Compression::Auto, &mut self.pool, &mut output).expect("open");
        self.write(&output);
    }

    /// Sends bytes, compressed if that was agreed.
    pub fn send_binary(&mut self, bytes: &[u8]) {
        let mut output = Vec::new();
        self.protocol.send_binary_with(bytes, Compression::Auto, &mut self.pool, &mut output).expect("open");
        self.write(&output);
    }

    /// Sends a part of a message.
    pub fn send_fragment(&mut self, kind: MessageKind, payload: &[u8], is_last: bool) {
        self.say(|protocol, output| protocol.send_fragment(kind, payload, is_last, output).expect("open"));
    }

    /// Sends a Ping.
    pub fn ping(&mut self, payload: &[u8]) {
        self.say(|protocol, output| protocol.send_ping(payload, output).expect("open"));
    }

    /// Starts the closing handshake. The peer can still receive after it.
    pub fn close(&mut self, code: u16, reason: &str) {
        let code = CloseCode::new(code).expect("a code that may travel");
        self.say(|protocol, output| protocol.close(Some(CloseFrame::new(code, reason)), output));
    }

    /// Reads once. Returns `false` at the end of the stream.
    fn try_read(&mut self) -> io::Result<bool> {
        let mut piece = [0; 64 << 10];
        let count = read_some(&mut self.stream, &mut piece)?;
        self.input.extend_from_slice(&piece[..count]);
        Ok(count > 0)
    }

    #[track_caller]
    fn read(&mut self) -> bool {
        self.try_read().expect("input or a FIN")
    }

    /// Receives the next HTTP response.
    #[track_caller]
    pub fn response(&mut self) -> Response {
        self.try_response().expect("a response")
    }

    fn try_response(&mut self) -> io::Result<Response> {
        loop {
            if let Some(mut response) = Response::parse_head(&self.input) {
                let (start, end) = (response.head.len(), response.head.len() + response.body_bytes().unwrap_or(0));
                if self.input.len() >= end {
                    response.body = String::from_utf8(self.input.drain(..end).skip(start).collect()).expect("text");
                    return Ok(response);
                }
            }
            if !self.try_read()? {
                return Err(io::Error::other(format!("FIN after \"{}\"", self.input.escape_ascii())));
            }
        }
    }

    /// Sends a request and receives its response.
    #[track_caller]
    pub fn ask(&mut self, request: &str) -> Response {
        self.write(request.as_bytes());
        self.response()
    }

    /// Receives the next message or control frame; `None` after a FIN.
    #[track_caller]
    pub fn try_recv(&mut self) -> Option<Received<'static>> {
        self.recv_or_error().expect("input or a FIN")
    }

    /// Like [`try_recv`](Self::try_recv), for a connection that may be reset.
    pub fn recv_or_error(&mut self) -> io::Result<Option<Received<'static>>> {
        loop {
            let mut output = Vec::new();
            let taken = self.protocol.handle_input_with(&mut self.pool, &mut self.input, &mut output);
            let (used, received) = taken.expect("a good server");
            let received = received.map(Received::into_owned);
            self.input.drain(..used);
            if self.is_polite && !output.is_empty() {
                // The server may have closed the connection already. The peer can still read what it sent.
                let _ = self.stream.write_all(&output);
            }
            if received.is_some() || !self.try_read()? {
                return Ok(received);
            }
        }
    }

    /// Receives the next message or control frame.
    #[track_caller]
    pub fn recv(&mut self) -> Received<'static> {
        self.try_recv().expect("something, not FIN")
    }

    /// Receives text, which must come next.
    #[track_caller]
    pub fn recv_text(&mut self) -> String {
        match self.recv() {
            Received::Text(text) => text.into_owned(),
            other => panic!("expected Text, not {other:?}"),
        }
    }

    /// Receives bytes, which must come next.
    #[track_caller]
    pub fn recv_binary(&mut self) -> Vec<u8> {
        match self.recv() {
            Received::Binary(bytes) => bytes.into_owned(),
            other => panic!("expected Binary, not {other:?}"),
        }
    }

    /// Skips messages until a Close. Returns its code, or 1005 if it has none.
    pub fn recv_close(&mut self) -> u16 {
        loop {
            match self.recv() {
                Received::Close(frame) => return frame.map_or(1005, |frame| frame.code().value()),
                Received::Text(_) | Received::Binary(_) => {}
                other => panic!("expected Close, not {other:?}"),
            }
        }
    }

    /// Checks that a Close with this code comes next.
    #[track_caller]
    pub fn expect_close(&mut self, code: u16) {
        match self.recv() {
            Received::Close(frame) => assert_eq!(frame.map_or(1005, |frame| frame.code().value()), code),
            other => panic!("expected Close {code}, not {other:?}"),
        }
    }

    /// Checks that a FIN comes next.
    #[track_caller]
    pub fn expect_fin(&mut self) {
        assert!(self.input.is_empty(), "{:?}", self.input.escape_ascii().to_string());
        assert!(!self.read(), "{:?}", self.input.escape_ascii().to_string());
    }
}
