//! A minimal HTTP and WebSocket client over a blocking socket.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use wingbeat::websocket::{CloseCode, Connection, Limits, Received, Role};

pub(crate) struct Client {
    stream: TcpStream,
    protocol: Connection,
    input: Vec<u8>,
}

/// A read with a timeout is interrupted if the process is stopped and continued, for example by a debugger.
fn read(stream: &mut TcpStream, buffer: &mut [u8]) -> io::Result<usize> {
    loop {
        match stream.read(buffer) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            result => return result,
        }
    }
}

/// Sends a request, and returns the head of the response.
pub(crate) fn request(addr: SocketAddr, head: &str) -> (TcpStream, String) {
    let mut stream = TcpStream::connect(addr).expect("it listens");
    stream.set_read_timeout(Some(Duration::from_secs(20))).expect("a timeout");
    stream.write_all(head.as_bytes()).expect("it reads");
    let mut answer = Vec::new();
    while !answer.ends_with(b"\r\n\r\n") {
        let mut byte = [0];
        stream.read_exact(&mut byte).expect("an answer");
        answer.push(byte[0]);
    }
    (stream, String::from_utf8(answer).expect("text"))
}

impl Client {
    pub(crate) fn open(addr: SocketAddr, target: &str) -> Self {
        Self::try_open(addr, target).unwrap_or_else(|answer| panic!("{answer}"))
    }

    /// The error is the head of the refusal.
    pub(crate) fn try_open(addr: SocketAddr, target: &str) -> Result<Self, String> {
        let (stream, answer) = request(
            addr,
            &format!(
                "GET {target} HTTP/1.1\r\nHost: {addr}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
                 Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"
            ),
        );
        if !answer.starts_with("HTTP/1.1 101") {
            return Err(answer);
        }
        let protocol = Connection::new(Role::Client { mask_key: || [1, 2, 3, 4] }, Limits::DEFAULT);
        Ok(Self { stream, protocol, input: Vec::new() })
    }

    pub(crate) fn send(&mut self, text: &str) {
        let mut output = Vec::new();
        self.protocol.send_text(text, &mut output).expect("open");
        self.stream.write_all(&output).expect("it reads");
    }

    /// Returns the next text message, or the code of a Close.
    pub(crate) fn recv(&mut self) -> Result<String, CloseCode> {
        loop {
            let (used, received) = self.protocol.handle_input(&mut self.input, &mut Vec::new()).expect("good");
            let received = match received {
                Some(Received::Text(text)) => Some(Ok(text.into_owned())),
                Some(Received::Close(frame)) => Some(Err(frame.expect("a code").code())),
                _ => None,
            };
            self.input.drain(..used);
            if let Some(received) = received {
                return received;
            }
            let mut piece = [0; 4096];
            let count = read(&mut self.stream, &mut piece).expect("something comes");
            assert!(count > 0, "the end came first");
            self.input.extend_from_slice(&piece[..count]);
        }
    }
}
