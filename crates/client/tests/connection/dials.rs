//! Helpers for tests of `Connection`: the test answers each attempt to connect, and plays the server on an in-memory
//! stream. Nothing depends on real IO, so tests can pause tokio's clock.

use std::io::{self, ErrorKind};

use bytes::Bytes;
use h2::RecvStream;
use h2::server::SendResponse;
use http::Request;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use wingbeat_client::DialOptions;
use wingbeat_client::connection::{Connection, ConnectionOptions, Events, Protocols};

use crate::support::read_request;

pub(crate) struct Dials(mpsc::UnboundedReceiver<Dial>);

/// An attempt to connect that the test has not answered yet.
pub(crate) struct Dial(oneshot::Sender<io::Result<DuplexStream>>);

impl Dials {
    pub(crate) async fn next(&mut self) -> Dial {
        self.0.recv().await.expect("somebody connects")
    }

    pub(crate) async fn accept(&mut self) -> DuplexStream {
        self.next().await.accept()
    }

    /// Accepts the next dial and starts an HTTP/2 server on it.
    pub(crate) async fn accept_http2(&mut self) -> Http2 {
        let mut builder = h2::server::Builder::new();
        builder.enable_connect_protocol();
        Http2::accept(self.accept().await, &builder).await
    }
}

impl Dial {
    pub(crate) fn accept(self) -> DuplexStream {
        let (ours, theirs) = duplex(1 << 16);
        self.0.send(Ok(theirs)).expect("it is waited for");
        ours
    }

    pub(crate) fn refuse(self) {
        self.0.send(Err(ErrorKind::ConnectionRefused.into())).expect("it is waited for");
    }
}

/// Waits for `future`, and panics after ten minutes. A paused clock advances by itself when all tasks are idle.
pub(crate) async fn in_time<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(std::time::Duration::from_mins(10), future).await.expect("it hangs")
}

/// Returns options that hand each attempt to connect to the test, and the receiver of these attempts.
pub(crate) fn dials() -> (DialOptions, Dials) {
    let (sender, receiver) = mpsc::unbounded_channel();
    let connect = move || {
        let (dial, answer) = oneshot::channel();
        let _ = sender.send(Dial(dial));
        async { answer.await.unwrap_or(Err(ErrorKind::ConnectionReset.into())) }
    };
    (DialOptions::default().with_connector(connect), Dials(receiver))
}

/// Opens a `Connection` for a test that plays an HTTP/1.1 server.
pub(crate) fn open() -> (Connection, Events, Dials) {
    open_with(ConnectionOptions::default())
}

pub(crate) fn open_http2() -> (Connection, Events, Dials) {
    open_with(ConnectionOptions::default().with_protocols(Protocols::Http2))
}

pub(crate) fn open_with(options: ConnectionOptions) -> (Connection, Events, Dials) {
    let (dial, dials) = dials();
    let (connection, events) = Connection::open("http://test", options.with_dial(dial)).expect("a server's name");
    (connection, events, dials)
}

/// Reads a request without a body, writes `answer` and returns the request.
pub(crate) async fn answer(stream: &mut DuplexStream, answer: &str) -> Request<()> {
    let (request, _) = read_request(stream).await;
    stream.write_all(answer.as_bytes()).await.expect("it is read");
    request
}

/// Returns all bytes until the client closes the connection.
pub(crate) async fn read_to_end(stream: &mut DuplexStream) -> Vec<u8> {
    let mut rest = Vec::new();
    stream.read_to_end(&mut rest).await.expect("memory does not break");
    rest
}

/// An HTTP/2 server of the `h2` crate that runs in its own task.
pub(crate) struct Http2 {
    requests: mpsc::UnboundedReceiver<ReceivedRequest>,
    /// Resolves when the client has closed the connection.
    pub(crate) ended: oneshot::Receiver<Result<(), h2::Error>>,
    task: tokio::task::JoinHandle<()>,
    frozen: CancellationToken,
    /// Cancelling this sends GOAWAY. Open streams can still finish.
    pub(crate) goaway: CancellationToken,
}

pub(crate) type ReceivedRequest = (Request<RecvStream>, SendResponse<Bytes>);

impl Http2 {
    pub(crate) async fn accept(stream: DuplexStream, builder: &h2::server::Builder) -> Self {
        let mut connection = builder.handshake::<_, Bytes>(stream).await.expect("HTTP/2");
        let (sender, requests) = mpsc::unbounded_channel();
        let (end, ended) = oneshot::channel();
        let frozen = CancellationToken::new();
        let freeze = frozen.clone();
        let (goaway, mut has_left) = (CancellationToken::new(), false);
        let leave = goaway.clone();
        let task = tokio::spawn(async move {
            let result = loop {
                let asked = tokio::select! {
                    asked = connection.accept() => asked,
                    () = leave.cancelled(), if !has_left => {
                        connection.graceful_shutdown();
                        has_left = true;
                        continue;
                    }
                    () = freeze.cancelled() => std::future::pending().await,
                };
                match asked {
                    Some(Ok(asked)) => _ = sender.send(asked),
                    Some(Err(error)) => break Err(error),
                    None => break Ok(()),
                }
            };
            let _ = end.send(result);
        });
        Self { requests, ended, task, frozen, goaway }
    }

    pub(crate) async fn next(&mut self) -> ReceivedRequest {
        self.requests.recv().await.expect("somebody asks")
    }

    /// Stops reading and writing, but keeps the socket open.
    pub(crate) fn freeze(self) -> impl Sized {
        self.frozen.cancel();
        self
    }

    /// Closes the connection without GOAWAY.
    pub(crate) fn vanish(self) {
        self.task.abort();
    }
}

/// An HTTP/2 response with `status` and without a body.
pub(crate) fn status(status: u16) -> http::Response<()> {
    http::Response::builder().status(status).body(()).expect("a status")
}
