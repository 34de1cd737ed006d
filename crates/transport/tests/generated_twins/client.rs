//! A client that follows its plan. Like a browser, it answers Pings and Closes when it reads them.

use std::future::pending;
use std::pin::pin;

use bytes::Bytes;
use http_body_util::Empty;
use hyper::client::conn::{http1, http2};
use hyper::ext::Protocol;
use hyper::upgrade::Upgraded;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::sync::mpsc;
use wingbeat_testkit::frame::{BINARY, CLOSE, FIN, PONG, close_payload, masked};
use wingbeat_testkit::link::Condition;
use wingbeat_websocket::{Connection, Limits, Received, Role};

use crate::plan::{Leaving, Reading, StreamKind};
use crate::seconds;
use crate::session::{Output, Session};

/// The bytes that a slow client reads in a second. The manual promises to keep a client that reads 2 KB.
const SLOW_BYTES: usize = 2_500;

type Stream = TokioIo<Upgraded>;

/// What the client must answer.
enum Due {
    Pong(Vec<u8>),
    Close,
}

pub(crate) async fn run(session: Session, index: usize) {
    let clients = session.plan.clients;
    let (input, output) = tokio::io::split(open(&session, index).await);
    let (due, answers) = mpsc::unbounded_channel();
    // Pinned, so that the stream outlives the `select!`. Dropping it would close the socket before a reset.
    let talk = pin!(async {
        tokio::select! {
            () = read(input, due, &session) => {}
            () = write(output, answers, &session) => {}
        }
    });
    let is_cut = matches!(clients.leaving, Leaving::HangUp | Leaving::Reset);
    tokio::select! {
        biased;
        () = session.wait_until(clients.leave_at), if is_cut => {
            session.record.lock().left_at = Some(session.now());
            if clients.leaving == Leaving::Reset {
                session.link.set(Condition::Reset);
            }
        }
        () = talk => {}
    }
    // This closes the socket, which a task of hyper still uses over HTTP/2.
    drop(session.link.stream());
}

async fn open(session: &Session, index: usize) -> Stream {
    let stream = TokioIo::new(session.link.stream());
    let request = http::Request::builder().header("sec-websocket-version", "13");
    let body = Empty::<Bytes>::new();
    let response = if session.plan.stream == StreamKind::Http2 {
        let mut builder = http2::Builder::new(TokioExecutor::new());
        builder.initial_stream_window_size(64 << 10);
        let (mut sender, connection) = builder.handshake(stream).await.expect("a connection");
        tokio::spawn(connection);
        let request = request.method("CONNECT").uri(format!("http://localhost/{index}"));
        let request = request.extension(Protocol::from_static("websocket"));
        sender.send_request(request.body(body).expect("a request")).await
    } else {
        let (mut sender, connection) = http1::handshake(stream).await.expect("a connection");
        tokio::spawn(connection.with_upgrades());
        let request = request.uri(format!("/{index}")).header("host", "localhost");
        let request = request.header("connection", "upgrade").header("upgrade", "websocket");
        let request = request.header("sec-websocket-key", "AAAAAAAAAAAAAAAAAAAAAA==");
        sender.send_request(request.body(body).expect("a request")).await
    };
    TokioIo::new(hyper::upgrade::on(response.expect("a response")).await.expect("the server accepts"))
}

/// Returns at the end of the stream.
async fn read(mut stream: ReadHalf<Stream>, due: mpsc::UnboundedSender<Due>, session: &Session) {
    let reading = session.plan.clients.reading;
    let mut buffer = match reading {
        Reading::Fast => vec![0; 64 << 10],
        Reading::Slow => vec![0; SLOW_BYTES],
        Reading::Never => return pending().await,
    };
    let mut protocol = Connection::new(Role::Client { mask_key: || [0; 4] }, Limits::DEFAULT);
    let mut input = Vec::new();
    while let Ok(count @ 1..) = stream.read(&mut buffer).await {
        input.extend_from_slice(&buffer[..count]);
        while !protocol.is_done() {
            let (used, received) = protocol.handle_input(&mut input, &mut Vec::new()).expect("a good server");
            let mut record = session.record.lock();
            match received {
                Some(Received::Binary(bytes)) => record.delivered.push((Output::decode(&bytes), session.now())),
                Some(Received::Ping(payload)) => drop(due.send(Due::Pong(payload.to_vec()))),
                Some(Received::Close(frame)) => {
                    record.end = Some((session.now(), frame.map_or(1005, |frame| frame.code().value())));
                    drop(due.send(Due::Close));
                }
                _ if used == 0 => break,
                _ => {}
            }
            input.drain(..used);
        }
        if reading == Reading::Slow {
            session.wait(seconds(1) * count as u32 / SLOW_BYTES as u32).await;
        }
    }
    session.record.lock().end.get_or_insert((session.now(), 1006));
}

/// Never returns, so that the client reads on after its last write.
async fn write(mut stream: WriteHalf<Stream>, mut due: mpsc::UnboundedReceiver<Due>, session: &Session) {
    let clients = session.plan.clients;
    let close = masked(FIN | CLOSE, &close_payload(1000, ""));
    let mut number = 0;
    loop {
        let has_message = number < clients.messages;
        let frame = tokio::select! {
            biased;
            Some(due) = due.recv() => match due {
                Due::Pong(payload) => masked(FIN | PONG, &payload),
                Due::Close => close.clone(),
            },
            () = session.wait_until(clients.interval * number), if has_message => {
                number += 1;
                masked(FIN | BINARY, &vec![number as u8 - 1; clients.message_bytes])
            }
            () = session.wait_until(clients.leave_at), if !has_message && clients.leaving == Leaving::Close => {
                session.record.lock().left_at = Some(session.now());
                close.clone()
            }
        };
        if stream.write_all(&frame).await.is_err() || frame == close {
            return pending().await;
        }
        if frame[0] == FIN | BINARY {
            session.record.lock().written.push(session.now());
        }
    }
}
