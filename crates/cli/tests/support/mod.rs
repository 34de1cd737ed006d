//! Helpers for the tests of commands: run the binary with pipes, and play a server step by step.

pub(crate) mod picture;
pub(crate) mod place;
pub(crate) mod reference;
pub(crate) mod screen;

use std::io::{ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Output, Stdio};

use wingbeat::websocket::handshake::{HeadLimits, UpgradeRequest, parse_head, write_response_head};
use wingbeat::websocket::{CloseCode, CloseFrame, Connection, Limits, Received, Role};
use wingbeat_testkit::{PATIENCE, Program, read_some};

pub(crate) const SECRET: &str = "a secret of the tests, long enough";

/// The binary with these arguments, with pipes for input and output, and with an empty environment.
pub(crate) fn wingbeat(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_wingbeat"));
    command.args(args).env_clear().stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Starts `wingbeat serve` with [`SECRET`] and these arguments.
pub(crate) fn serve(args: &[&str]) -> Program {
    Program::listening(wingbeat(&["serve"]).args(args).env("WINGBEAT_SECRET", SECRET))
}

/// Starts `wingbeat demo` with [`SECRET`] and these arguments.
pub(crate) fn demo(args: &[&str]) -> Program {
    Program::listening(wingbeat(&["demo"]).args(args).env("WINGBEAT_SECRET", SECRET))
}

/// Runs the binary with this input until it ends.
pub(crate) fn run(args: &[&str], input: &[u8]) -> Ended {
    let mut child = wingbeat(args).spawn().expect("the binary");
    // The program may have ended without reading its input.
    let _ = child.stdin.take().expect("piped").write_all(input);
    Ended::of(child)
}

/// The output and the exit status.
#[derive(Debug)]
pub(crate) struct Ended {
    pub(crate) stdout: String,
    pub(crate) stderr: String,
    pub(crate) status: Option<i32>,
}

impl Ended {
    /// Waits for the end of the program, and reads the pipes that the test has not taken.
    pub(crate) fn of(child: Child) -> Self {
        let Output { status, stdout, stderr } = child.wait_with_output().expect("it ends");
        let text = |bytes| String::from_utf8(bytes).expect("text");
        Self { stdout: text(stdout), stderr: text(stderr), status: status.code() }
    }
}

/// A listener on a free port, and its URL.
pub(crate) fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("ws://{}/there", listener.local_addr().expect("bound"));
    (listener, url)
}

/// The server's end of a connection, with Wingbeat's own protocol implementation.
pub(crate) struct Peer<S> {
    pub(crate) stream: S,
    connection: Connection,
    input: Vec<u8>,
    /// The request of the client's handshake.
    pub(crate) request: axum::http::Request<()>,
}

impl Peer<TcpStream> {
    /// Accepts the next connection and its WebSocket handshake.
    pub(crate) fn accept_on(listener: &TcpListener) -> Self {
        Self::accept(accept(listener), None)
    }
}

/// Accepts the next connection. Reading from it fails after [`PATIENCE`].
pub(crate) fn accept(listener: &TcpListener) -> TcpStream {
    let stream = listener.accept().expect("a connection").0;
    stream.set_read_timeout(Some(PATIENCE)).expect("a time");
    stream
}

impl<S: Read + Write> Peer<S> {
    /// Reads the request and accepts the handshake with this subprotocol.
    pub(crate) fn accept(mut stream: S, subprotocol: Option<&str>) -> Self {
        let (request, input) = read_request(&mut stream);
        let parts = request.into_parts().0;
        let upgrade = UpgradeRequest::parse(&parts).expect("a handshake");
        let mut answer = Vec::new();
        write_response_head(&upgrade.accept(subprotocol).expect("it was offered"), &mut answer);
        stream.write_all(&answer).expect("space");
        stream.flush().expect("space");
        let connection = Connection::new(Role::Server, Limits::DEFAULT);
        Self { stream, connection, input, request: axum::http::Request::from_parts(parts, ()) }
    }

    /// Accepts messages of up to 1 GiB from now on.
    pub(crate) fn with_large_messages(self) -> Self {
        let limits = Limits::DEFAULT.with_max_frame_bytes(1 << 30).with_max_message_bytes(1 << 30);
        Self { connection: Connection::new(Role::Server, limits), ..self }
    }

    /// The next message or control frame of the client. `None` if the client has closed the connection.
    pub(crate) fn recv(&mut self) -> Option<Received<'static>> {
        self.next_received(true)
    }

    /// Like [`recv`](Self::recv), but does not answer Pings and Close frames.
    pub(crate) fn recv_without_reply(&mut self) -> Option<Received<'static>> {
        self.next_received(false)
    }

    fn next_received(&mut self, answers: bool) -> Option<Received<'static>> {
        loop {
            let mut output = Vec::new();
            let (used, received) = self.connection.handle_input(&mut self.input, &mut output).expect("a good client");
            let received = received.map(Received::into_owned);
            self.input.drain(..used);
            if answers && !output.is_empty() {
                // After a Close, the client may have closed the connection already.
                let _ = self.stream.write_all(&output).and_then(|()| self.stream.flush());
            }
            if received.is_some() {
                return received;
            }
            let mut chunk = [0; 4096];
            match read_some(&mut self.stream, &mut chunk) {
                Ok(count @ 1..) => self.input.extend_from_slice(&chunk[..count]),
                Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                    panic!("the client says nothing")
                }
                _ => return None,
            }
        }
    }

    pub(crate) fn recv_text(&mut self) -> String {
        match self.recv() {
            Some(Received::Text(text)) => text.into_owned(),
            other => panic!("expected a text, got {other:?}"),
        }
    }

    /// Receives a Close, closes the connection, and returns the close code.
    pub(crate) fn recv_close(mut self) -> u16 {
        match self.recv() {
            Some(Received::Close(Some(frame))) => frame.code().value(),
            other => panic!("expected a Close, got {other:?}"),
        }
    }

    pub(crate) fn send_text(&mut self, text: &str) {
        self.send_with(|connection, output| connection.send_text(text, output).expect("it is open"));
    }

    /// Sends all messages back until the client closes. Returns the client's close code.
    pub(crate) fn echo(mut self) -> Option<u16> {
        loop {
            match self.recv() {
                Some(Received::Text(text)) => self.send_text(&text),
                Some(Received::Binary(bytes)) => {
                    self.send_with(|connection, output| connection.send_binary(&bytes, output).expect("it is open"));
                }
                Some(Received::Close(frame)) => return frame.map(|frame| frame.code().value()),
                Some(_) => {}
                None => return None,
            }
        }
    }

    /// Sends a Close and waits for the answer.
    pub(crate) fn close(mut self, code: u16, reason: &str) {
        let frame = CloseFrame::new(CloseCode::new(code).expect("a code"), reason);
        self.send_with(|connection, output| connection.close(Some(frame), output));
        while self.recv().is_some_and(|received| !matches!(received, Received::Close(_))) {}
    }

    pub(crate) fn send_with(&mut self, encode: impl FnOnce(&mut Connection, &mut Vec<u8>)) {
        let mut output = Vec::new();
        encode(&mut self.connection, &mut output);
        self.stream.write_all(&output).expect("space");
        self.stream.flush().expect("space");
    }
}

/// Reads the head of a request, and returns it with the bytes after it.
pub(crate) fn read_request<S: Read>(stream: &mut S) -> (axum::http::Request<()>, Vec<u8>) {
    let mut input = Vec::new();
    loop {
        let mut chunk = [0; 4096];
        let count = read_some(stream, &mut chunk).expect("a request");
        assert!(count > 0, "the client hung up");
        input.extend_from_slice(&chunk[..count]);
        if let Some((request, used)) = parse_head(&input, HeadLimits::DEFAULT).expect("a head") {
            return (request, input.split_off(used));
        }
    }
}
