//! Opens idle WebSockets over HTTP/2, and has one message echoed on each.

use std::io::{self, Error, ErrorKind};

use bytes::{Bytes, BytesMut};
use h2::client::{Builder, SendRequest};
use h2::ext::Protocol;
use h2::{RecvStream, SendStream};
use http::{Method, Request, Version};
use tokio::runtime::Runtime;

use super::target::Target;

fn checked(received: &[u8], answer: &[u8]) -> io::Result<()> {
    if received == answer { Ok(()) } else { Err(Error::new(ErrorKind::InvalidData, "the echo is another")) }
}

/// WebSockets over HTTP/2 without TLS. The client must know that the server supports it (RFC 9113 §3.3).
pub(super) struct Multiplexed {
    runtime: Runtime,
    per_connection: usize,
    connections: usize,
    client: Option<(SendRequest<Bytes>, usize)>,
}

/// An open WebSocket. An HTTP/2 connection closes when its last WebSocket is dropped.
pub(super) struct Stream {
    _output: SendStream<Bytes>,
    _input: RecvStream,
    _client: SendRequest<Bytes>,
}

impl Multiplexed {
    /// Creates a client that opens `per_connection` WebSockets on each HTTP/2 connection.
    pub(super) fn new(per_connection: usize) -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
        Ok(Self { runtime, per_connection, connections: 0, client: None })
    }

    /// Opens `count` WebSockets, one after the other. On each, it sends `frame` and expects `answer`.
    pub(super) fn open(
        &mut self,
        target: &Target,
        path: &str,
        count: usize,
        frame: &[u8],
        answer: &[u8],
    ) -> io::Result<Vec<Stream>> {
        let mut streams = Vec::with_capacity(count);
        for _ in 0..count {
            let client = self.client(target)?;
            streams.push(self.runtime.block_on(open(client, target, path, frame, answer))?);
        }
        Ok(streams)
    }

    /// Returns the current HTTP/2 connection. Opens a new one if the current one already has `per_connection`
    /// WebSockets.
    fn client(&mut self, target: &Target) -> io::Result<SendRequest<Bytes>> {
        if let Some((client, left @ 1..)) = &mut self.client {
            *left -= 1;
            return Ok(client.clone());
        }
        let stream = target.connect(self.connections)?;
        self.connections += 1;
        stream.set_nonblocking(true)?;
        let client = self.runtime.block_on(async {
            let stream = tokio::net::TcpStream::from_std(stream)?;
            let (client, connection) = Builder::new().handshake(stream).await.map_err(Error::other)?;
            tokio::spawn(async move { drop(connection.await) });
            // Waits for the server's settings, which arrive with its first bytes and allow the extended CONNECT.
            while !client.is_extended_connect_protocol_enabled() {
                tokio::task::yield_now().await;
            }
            Ok::<_, Error>(client)
        })?;
        self.client = Some((client.clone(), self.per_connection - 1));
        Ok(client)
    }
}

async fn open(
    client: SendRequest<Bytes>,
    target: &Target,
    path: &str,
    frame: &[u8],
    answer: &[u8],
) -> io::Result<Stream> {
    let request = Request::builder().method(Method::CONNECT).version(Version::HTTP_2);
    let request = request.uri(format!("http://{}{path}", target.address)).header("sec-websocket-version", "13");
    let request = request.extension(Protocol::from_static("websocket")).body(()).map_err(Error::other)?;
    let mut client = client.ready().await.map_err(Error::other)?;
    let (response, mut output) = client.send_request(request, false).map_err(Error::other)?;
    let response = response.await.map_err(Error::other)?;
    if response.status() != 200 {
        return Err(Error::new(ErrorKind::InvalidData, format!("a WebSocket is answered {}", response.status())));
    }
    let mut input = response.into_body();
    output.send_data(Bytes::copy_from_slice(frame), false).map_err(Error::other)?;
    let mut received = BytesMut::new();
    while received.len() < answer.len() {
        let data = input.data().await.ok_or(ErrorKind::UnexpectedEof)?.map_err(Error::other)?;
        input.flow_control().release_capacity(data.len()).map_err(Error::other)?;
        received.extend_from_slice(&data);
    }
    checked(&received, answer)?;
    Ok(Stream { _output: output, _input: input, _client: client })
}
