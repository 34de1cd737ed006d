//! The measured server, and functions that connect to it.

use std::io::{self, Error, ErrorKind, Read, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

use socket2::{Domain, Protocol, Socket, Type};

use super::frame::accept_key;

/// The number of connections that are opened in parallel. It is small enough for a server with a short listen backlog.
pub(super) const BATCH: usize = 64;
/// The number of connections per source address. There are about 28,000 ephemeral ports.
const CONNECTIONS_PER_SOURCE: usize = 20_000;
/// The timeout for single reads and writes.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The example key of RFC 6455 §1.3, which servers accept like any other.
const KEY: &str = "dGhlIHNhbXBsZSBub25jZQ==";
const MAX_HEAD_BYTES: usize = 16 << 10;

/// A server under load.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// The address of the server.
    pub address: SocketAddr,
    /// The process ID of the server, if its CPU time and memory are measured.
    pub pid: Option<u32>,
}

impl Target {
    /// Opens `count` WebSockets on `path`. The streams block with a timeout of ten seconds, and leave no socket in
    /// TIME_WAIT.
    pub fn open(&self, path: &str, count: usize) -> io::Result<Vec<TcpStream>> {
        self.open_from(path, 0, count)
    }

    /// Like [`open`](Self::open), when `already` other connections are open. After every 20,000 connections, the next
    /// source address is used, because one address has a limited number of ports.
    pub fn open_from(&self, path: &str, already: usize, count: usize) -> io::Result<Vec<TcpStream>> {
        self.open_with(&self.request(path), count, |index| self.connect(already + index))
    }

    /// The same as [`open`](Self::open), with permessage-deflate.
    pub fn open_deflating(&self, path: &str, count: usize) -> io::Result<Vec<TcpStream>> {
        self.open_with(&self.deflating_request(path), count, |index| self.connect(index))
    }

    /// The same as [`open`](Self::open), with this size for the kernel's receive buffer.
    pub fn open_narrow(&self, path: &str, count: usize, receive_bytes: usize) -> io::Result<Vec<TcpStream>> {
        self.open_with(&self.request(path), count, |index| {
            let socket = self.socket(index)?;
            socket.set_recv_buffer_size(receive_bytes)?;
            self.connect_socket(socket)
        })
    }

    fn open_with(
        &self,
        request: &str,
        count: usize,
        connect: impl Fn(usize) -> io::Result<TcpStream>,
    ) -> io::Result<Vec<TcpStream>> {
        let mut streams = Vec::with_capacity(count);
        while streams.len() < count {
            let batch = BATCH.min(count - streams.len());
            let first = streams.len();
            for index in first..first + batch {
                let mut stream = connect(index)?;
                stream.write_all(request.as_bytes())?;
                streams.push(stream);
            }
            for stream in &mut streams[first..] {
                read_response(stream)?;
            }
        }
        Ok(streams)
    }

    /// Opens TCP connection number `index` of this process.
    pub fn connect(&self, index: usize) -> io::Result<TcpStream> {
        self.connect_socket(self.socket(index)?)
    }

    fn socket(&self, index: usize) -> io::Result<Socket> {
        let socket = Socket::new(Domain::for_address(self.address), Type::STREAM, Some(Protocol::TCP))?;
        let source = index / CONNECTIONS_PER_SOURCE;
        if source > 0 && self.address.ip().is_loopback() && self.address.is_ipv4() {
            let host = u8::try_from(source + 1).map_err(|_| Error::other("no source address left"))?;
            socket.bind(&SocketAddr::new(IpAddr::V4(Ipv4Addr::new(127, 0, 0, host)), 0).into())?;
        }
        Ok(socket)
    }

    fn connect_socket(&self, socket: Socket) -> io::Result<TcpStream> {
        socket.connect(&self.address.into())?;
        socket.set_tcp_nodelay(true)?;
        socket.set_linger(Some(Duration::ZERO))?;
        socket.set_read_timeout(Some(TIMEOUT))?;
        socket.set_write_timeout(Some(TIMEOUT))?;
        Ok(socket.into())
    }

    /// The request of the opening handshake (RFC 6455 §4.1).
    pub fn request(&self, path: &str) -> String {
        format!(
            "GET {path} HTTP/1.1\r\nHost: {}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
             Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {KEY}\r\n\r\n",
            self.address
        )
    }

    /// A request that offers permessage-deflate. Without context takeover, equal messages give equal frames.
    pub(super) fn deflating_request(&self, path: &str) -> String {
        let offer = "\r\nSec-WebSocket-Extensions: permessage-deflate; server_no_context_takeover\r\n\r\n";
        self.request(path).replace("\r\n\r\n", offer)
    }
}

/// Checks the response to [`Target::request`]. Returns false if `head` is incomplete.
pub fn check_response(head: &[u8]) -> io::Result<bool> {
    if !head.ends_with(b"\r\n\r\n") {
        return Ok(false);
    }
    let text = String::from_utf8_lossy(head);
    if text.starts_with("HTTP/1.1 101") && text.contains(&accept_key(KEY)) {
        return Ok(true);
    }
    Err(Error::new(ErrorKind::InvalidData, format!("the server does not upgrade: {text}")))
}

/// Receives the response to [`Target::request`], and checks it.
pub(super) fn read_response(stream: &mut impl Read) -> io::Result<()> {
    let mut head = Vec::new();
    let mut chunk = [0; 1024];
    while !check_response(&head)? {
        let received = stream.read(&mut chunk)?;
        head.extend_from_slice(&chunk[..received]);
        if received == 0 || head.len() > MAX_HEAD_BYTES {
            let text = String::from_utf8_lossy(&head).into_owned();
            return Err(Error::new(ErrorKind::InvalidData, format!("the server does not upgrade: {text}")));
        }
    }
    Ok(())
}

/// Like [`read_response`], for a server whose first frame can arrive together with the response. Leaves that frame unread.
pub(super) fn read_response_only(stream: &mut TcpStream) -> io::Result<()> {
    let mut input = [0; 1024];
    let received = stream.peek(&mut input)?;
    let end = input[..received].windows(4).position(|bytes| bytes == b"\r\n\r\n");
    let head = &mut input[..4 + end.ok_or_else(|| Error::other("expected the whole response in one read"))?];
    stream.read_exact(head)?;
    check_response(head).map(drop)
}
