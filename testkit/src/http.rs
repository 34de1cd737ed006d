//! HTTP/1.1 over a blocking TCP socket, with requests that the test writes out.

use std::fmt::Display;
use std::io::{self, Read, Write as _};
use std::net::{SocketAddr, TcpStream};

use crate::PATIENCE;

/// The `Sec-WebSocket-Accept` that answers [`upgrade`] (RFC 6455 §1.3).
pub(crate) const ACCEPT: &str = "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=";

/// A valid opening handshake, with the additional header lines `more`.
pub fn upgrade(target: &str, host: impl Display, more: &str) -> String {
    format!(
        "GET {target} HTTP/1.1\r\nHost: {host}\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
         Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n{more}\r\n"
    )
}

/// Opens a TCP connection that sends each write at once. Reads and writes fail after [`PATIENCE`].
#[track_caller]
pub fn dial(address: SocketAddr) -> TcpStream {
    try_dial(address).expect("someone listens")
}

pub(crate) fn try_dial(address: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.set_write_timeout(Some(PATIENCE))?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Reads once. Linux interrupts a read that has a timeout if the process is stopped and continued, which is no error.
pub fn read_some(stream: &mut impl Read, input: &mut [u8]) -> io::Result<usize> {
    loop {
        match stream.read(input) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            result => return result,
        }
    }
}

/// Sends a request unchanged on a new connection. Returns the response when it is complete, or the connection ends.
#[track_caller]
pub fn ask(address: SocketAddr, request: &str) -> String {
    exchange(address, request, |input| {
        let Some(response) = Response::parse_head(input) else { return false };
        response.status == 101 || response.body_bytes().is_some_and(|bytes| input.len() >= response.head.len() + bytes)
    })
}

/// Like [`ask`], but the server must close the connection.
#[track_caller]
pub fn ask_to_end(address: SocketAddr, request: &str) -> String {
    exchange(address, request, |_| false)
}

#[track_caller]
fn exchange(address: SocketAddr, request: &str, is_complete: fn(&[u8]) -> bool) -> String {
    let (mut stream, mut input, mut piece) = (dial(address), Vec::new(), [0; 4096]);
    stream.write_all(request.as_bytes()).expect("the server reads");
    while !is_complete(&input) {
        match read_some(&mut stream, &mut piece) {
            Ok(0) => break,
            Ok(count) => input.extend_from_slice(&piece[..count]),
            Err(error) => panic!("{error}, after {:?}", String::from_utf8_lossy(&input)),
        }
    }
    String::from_utf8(input).expect("text")
}

/// An HTTP response.
#[derive(Debug, PartialEq, Eq)]
pub struct Response {
    /// The status line and the header lines as they came, with the empty line after them.
    pub head: String,
    /// The status code.
    pub status: u16,
    /// The names and values of the headers.
    pub headers: Vec<(String, String)>,
    /// The body, if it has a `Content-Length`.
    pub body: String,
}

impl Response {
    /// The values of one header, in order.
    pub fn all(&self, name: &str) -> Vec<&str> {
        let named = self.headers.iter().filter(|(given, _)| given.eq_ignore_ascii_case(name));
        named.map(|(_, value)| value.as_str()).collect()
    }

    /// The response that `input` begins with, without its body. `None` if its head is incomplete.
    pub(crate) fn parse_head(input: &[u8]) -> Option<Self> {
        let head_bytes = input.windows(4).position(|bytes| bytes == b"\r\n\r\n")? + 4;
        let head = str::from_utf8(&input[..head_bytes]).expect("text");
        let status = head.strip_prefix("HTTP/1.1 ").and_then(|rest| rest[..3].parse().ok()).expect(head);
        let header = |line: &str| {
            let (name, value) = line.split_once(':').expect("a header");
            (name.to_owned(), value.trim().to_owned())
        };
        let headers = head.trim_end().split("\r\n").skip(1).map(header).collect();
        Some(Self { head: head.to_owned(), status, headers, body: String::new() })
    }

    pub(crate) fn body_bytes(&self) -> Option<usize> {
        let [length] = self.all("content-length")[..] else { return None };
        Some(length.parse().expect("a length"))
    }
}
