//! A blocking WebSocket client that returns each frame: the protocol crate on a TCP stream.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use wingbeat_websocket::handshake::{Answer, ClientHandshake, ClientOptions, WebSocketUri};
use wingbeat_websocket::{CloseCode, CloseFrame, Connection, Limits, ProtocolError, Received, Role};

/// The timeout for writes.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// A connection to one server.
pub(super) struct TranscriptClient {
    stream: TcpStream,
    connection: Connection,
    /// Received bytes that are not processed yet.
    input: Vec<u8>,
}

/// Something that the client received.
#[derive(Debug, PartialEq)]
pub(super) enum ReplayEvent {
    /// A message or a control frame.
    Received(Received<'static>),
    /// The server broke the protocol, and the client has sent a Close. Only [`Event::Lost`] follows.
    Broken(ProtocolError),
    /// The stream ended.
    Lost,
}

impl TranscriptClient {
    /// Connects to `ws://host/resource`, and opens the WebSocket.
    ///
    /// # Errors
    /// The connection failed, the server refused the WebSocket or answered incorrectly, or nothing arrived before the
    /// deadline.
    pub(super) fn connect(host: &str, resource: &str, deadline: Instant) -> io::Result<Self> {
        let uri = WebSocketUri::parse(&format!("ws://{host}{resource}")).map_err(io::Error::other)?;
        let handshake = ClientHandshake::new(&uri, random(), ClientOptions::default()).map_err(io::Error::other)?;
        let mut stream = TcpStream::connect(host)?;
        stream.set_nodelay(true)?;
        stream.set_write_timeout(Some(WRITE_TIMEOUT))?;
        stream.write_all(handshake.request())?;
        let mut input = Vec::new();
        loop {
            match handshake.handle_input(&input).map_err(io::Error::other)? {
                Some((Answer::Accepted(_), used)) => {
                    input.drain(..used);
                    let connection = Connection::new(Role::Client { mask_key: random }, Limits::DEFAULT);
                    return Ok(Self { stream, connection, input });
                }
                Some((Answer::Refused(response), _)) => {
                    return Err(io::Error::other(format!("the server answered {}", response.status())));
                }
                None if read(&mut stream, &mut input, deadline)? == 0 => return Err(ErrorKind::UnexpectedEof.into()),
                None => {}
            }
        }
    }

    /// Sends the output that `encode` appends.
    ///
    /// # Errors
    /// The server no longer reads.
    pub(super) fn send(&mut self, encode: impl FnOnce(&mut Connection, &mut Vec<u8>)) -> io::Result<()> {
        let mut output = Vec::new();
        encode(&mut self.connection, &mut output);
        self.stream.write_all(&output)
    }

    /// Starts the closing handshake.
    ///
    /// # Errors
    /// The server no longer reads.
    pub(super) fn close(&mut self, reason: &str) -> io::Result<()> {
        self.send(|connection, output| connection.close(Some(CloseFrame::new(CloseCode::NORMAL, reason)), output))
    }

    /// Waits for the next frame or the end of the stream. Ignores input after both sides have sent a Close.
    ///
    /// # Errors
    /// Nothing arrived before the deadline, or the stream failed. A reset is not an error.
    pub(super) fn receive(&mut self, deadline: Instant) -> io::Result<ReplayEvent> {
        loop {
            let mut output = Vec::new();
            let taken = self.connection.handle_input(&mut self.input, &mut output);
            let (used, event) = match taken {
                Ok((used, received)) => (used, received.map(|received| ReplayEvent::Received(received.into_owned()))),
                Err(error) => {
                    self.connection.fail(&error, &mut output);
                    (self.input.len(), Some(ReplayEvent::Broken(error)))
                }
            };
            self.input.drain(..used);
            if !output.is_empty() {
                self.stream.write_all(&output)?;
            }
            if let Some(event) = event {
                return Ok(event);
            }
            match read(&mut self.stream, &mut self.input, deadline) {
                Ok(0) => return Ok(ReplayEvent::Lost),
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::ConnectionReset => return Ok(ReplayEvent::Lost),
                Err(error) => return Err(error),
            }
        }
    }

    /// Waits until the server closes the TCP connection after the closing handshake (§7.1.1).
    ///
    /// # Errors
    /// The server sent more data, or did not close the connection before the deadline.
    pub(super) fn wait_for_end(&mut self, deadline: Instant) -> io::Result<()> {
        match read(&mut self.stream, &mut self.input, deadline) {
            Ok(0) => Ok(()),
            Ok(_) => Err(io::Error::other("the server went on after the closing handshake")),
            Err(error) if error.kind() == ErrorKind::ConnectionReset => Ok(()),
            Err(error) => Err(error),
        }
    }
}

/// Reads once and appends to `input`. Returns 0 at the end of the stream, and an error at the deadline.
pub(super) fn read(stream: &mut TcpStream, input: &mut Vec<u8>, deadline: Instant) -> io::Result<usize> {
    let mut chunk = [0; 64 * 1024];
    let count = loop {
        let left = deadline.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Err(io::Error::new(ErrorKind::TimedOut, "nothing came"));
        }
        stream.set_read_timeout(Some(left))?;
        match stream.read(&mut chunk) {
            // Linux interrupts a read with a timeout if the process is stopped and continued.
            Err(error) if matches!(error.kind(), ErrorKind::Interrupted | ErrorKind::WouldBlock) => {}
            outcome => break outcome?,
        }
    };
    input.extend_from_slice(&chunk[..count]);
    Ok(count)
}

fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).expect("the system has a source of randomness");
    bytes
}
