//! The backend of the crowd: it calls the HTTP API, and receives the webhook.

use std::io::{self, Error, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use crate::load::notifications::API_KEY;
use crate::load::notifications::backend::read_message;
use crate::load::payload::Payload;
use crate::load::target::Target;

/// So many messages of 2 KB fit into a request.
const MESSAGES_PER_BATCH: usize = 200;
/// The longest wait for the next call of the webhook.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Makes a request such as `GET /ready`, which must get the status 200. Returns the body of the response.
pub(crate) fn call(target: Target, request: &str, body: &str) -> io::Result<String> {
    let mut stream = target.connect(0)?;
    let fields = format!("Host: localhost\r\nAuthorization: Bearer {API_KEY}\r\nContent-Length: {}", body.len());
    stream.write_all(format!("{request} HTTP/1.1\r\n{fields}\r\n\r\n{body}").as_bytes())?;
    let (response, body) = read_message(&mut stream)?;
    if !response.starts_with(b"HTTP/1.1 200") {
        return Err(Error::other(format!("expected 200 for {request}, got {}", String::from_utf8_lossy(&response))));
    }
    Ok(String::from_utf8_lossy(&response[body]).into_owned())
}

/// Sends `event` to each of `topics`, with a payload of about `bytes`.
pub(crate) fn publish(target: Target, topics: &[String], event: &str, bytes: usize) -> io::Result<()> {
    let text = String::from_utf8_lossy(&Payload::Json.bytes(bytes)).replace('"', "'");
    let message = |topic| json!({ "topic": topic, "event": event, "payload": { "text": text } });
    for topics in topics.chunks(MESSAGES_PER_BATCH) {
        let batch = json!({ "messages": Vec::from_iter(topics.iter().map(message)) });
        call(target, "POST /api/batch", &batch.to_string())?;
    }
    Ok(())
}

/// Answers the calls of the webhook.
pub(crate) struct Webhook {
    pub(crate) address: SocketAddr,
    events: Receiver<Value>,
}

impl Webhook {
    pub(crate) fn start() -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let address = listener.local_addr()?;
        let (sender, events) = mpsc::channel();
        thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                let sender = sender.clone();
                thread::spawn(move || answer(stream, &sender));
            }
        });
        Ok(Self { address, events })
    }

    /// Waits for `count` events of this type, and skips the others.
    pub(crate) fn wait_for(&self, kind: &str, count: usize) -> io::Result<()> {
        let mut seen = 0;
        while seen < count {
            let event = self.events.recv_timeout(TIMEOUT);
            let event = event.map_err(|_| Error::other(format!("expected {count} events {kind}, got {seen}")))?;
            seen += usize::from(event["type"] == kind);
        }
        Ok(())
    }
}

fn answer(mut stream: TcpStream, events: &Sender<Value>) -> io::Result<()> {
    loop {
        let (request, body) = read_message(&mut stream)?;
        stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n")?;
        events.send(serde_json::from_slice(&request[body])?).map_err(Error::other)?;
    }
}
