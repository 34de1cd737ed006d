//! A client of server-sent events, over each version of HTTP.

use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::SocketAddr;

use bytes::{Buf as _, Bytes};
use serde_json::Value;
use tokio::runtime::Runtime;
use wingbeat_testkit::{PATIENCE, dial};

/// What an `EventSource` dispatches.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Event {
    pub(crate) topic: String,
    pub(crate) event: String,
    pub(crate) payload: Value,
    /// The `lastEventId` of the event.
    pub(crate) id: String,
}

/// Interprets a stream as in the HTML Standard §9.2.6, and checks the shape of each block.
#[derive(Default)]
pub(crate) struct Parser {
    line: Vec<u8>,
    is_after_cr: bool,
    /// The names of the fields of the current block, without `retry`.
    fields: Vec<String>,
    data: String,
    id_buffer: String,
    /// What a browser would send as `Last-Event-ID`.
    pub(crate) last_id: String,
    pub(crate) retry_ms: Option<u64>,
    /// The events with the name `phx_stream`, which `onmessage` does not get.
    pub(crate) named: Vec<Event>,
    pub(crate) events: VecDeque<Event>,
}

impl Parser {
    pub(crate) fn feed(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            let is_after_cr = std::mem::replace(&mut self.is_after_cr, byte == b'\r');
            match byte {
                b'\n' if is_after_cr => {}
                b'\r' | b'\n' => {
                    let line = String::from_utf8(std::mem::take(&mut self.line)).expect("UTF-8");
                    self.handle_line(&line);
                }
                _ => self.line.push(byte),
            }
        }
    }

    fn handle_line(&mut self, line: &str) {
        assert!(!line.contains(['\u{85}', '\u{2028}', '\u{2029}']), "Python would split {line:?}");
        if line.is_empty() {
            return self.dispatch();
        }
        let (field, value) = line.split_once(':').unwrap_or((line, ""));
        let value = value.strip_prefix(' ').unwrap_or(value);
        if field != "retry" {
            self.fields.push(field.into());
        }
        match field {
            "event" => assert_eq!(value, "phx_stream"),
            "data" => self.data.extend([value, "\n"]),
            "id" if !value.contains('\0') => self.id_buffer = value.into(),
            "retry" => self.retry_ms = Some(value.parse().expect("a number")),
            _ => panic!("the server writes no such field: {line:?}"),
        }
    }

    fn dispatch(&mut self) {
        self.last_id.clone_from(&self.id_buffer);
        let mut data: Value = serde_json::from_str(&std::mem::take(&mut self.data)).expect("JSON");
        assert_eq!(data.as_object().expect("an object").len(), 3, "{data}");
        let [topic, event] = ["topic", "event"].map(|name| data[name].as_str().expect(name).to_owned());
        let event = Event { topic, event, payload: data["payload"].take(), id: self.last_id.clone() };
        match (&*std::mem::take(&mut self.fields).join(" "), &*event.topic, &*event.event) {
            ("data id", ..) => self.events.push_back(event),
            ("data event id", "phoenix", "phx_stream") => self.named.push(event),
            other => panic!("expected the data first and the id last, got {other:?}"),
        }
    }
}

/// A response, whose body is read only when the test says so.
pub(crate) struct Reader {
    pub(crate) status: u16,
    pub(crate) headers: http::HeaderMap,
    pub(crate) parser: Parser,
    /// The body so far.
    pub(crate) bytes: Vec<u8>,
    body: Box<dyn Read + Send>,
}

/// A request over HTTP/1.1, with the header lines `more`.
pub(crate) fn get(target: &str, more: &str) -> String {
    format!("GET {target} HTTP/1.1\r\nHost: localhost\r\n{more}\r\n")
}

impl Reader {
    pub(crate) fn http1(address: SocketAddr, request: &str) -> Self {
        Self::over(dial(address), request)
    }

    pub(crate) fn over(mut stream: impl Read + Write + Send + 'static, request: &str) -> Self {
        stream.write_all(request.as_bytes()).expect("the server reads");
        let mut input = BufReader::new(stream);
        let mut lines = input.by_ref().lines().map(|line| line.expect("a head")).take_while(|line| !line.is_empty());
        let status = lines.next().expect("a status line")[9..12].parse().expect("a status");
        let header = |line: String| {
            let (name, value) = line.split_once(": ").expect("a header");
            (name.parse::<http::HeaderName>().expect(name), value.parse().expect(value))
        };
        let headers: http::HeaderMap = lines.map(header).collect();
        let body: Box<dyn Read + Send> = match headers.get("content-length") {
            Some(length) => Box::new(input.take(length.to_str().unwrap().parse().unwrap())),
            None if headers.contains_key("transfer-encoding") => Box::new(Chunks { input, missing: 0 }),
            None => Box::new(input),
        };
        Self { status, headers, parser: Parser::default(), bytes: Vec::new(), body }
    }

    pub(crate) fn http2(address: SocketAddr, target: &str) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let (head, body) = runtime.block_on(async {
            let stream = tokio::net::TcpStream::connect(address).await.expect("someone listens");
            let (mut client, connection) = h2::client::handshake(stream).await.expect("HTTP/2");
            tokio::spawn(connection);
            let request = http::Request::get(format!("http://localhost{target}")).body(()).unwrap();
            client.send_request(request, true).unwrap().0.await.expect("a response").into_parts()
        });
        let body = Box::new(Http2Body { body, rest: Bytes::new(), runtime });
        Self { status: head.status.as_u16(), headers: head.headers, parser: Parser::default(), bytes: Vec::new(), body }
    }

    /// Reads once. Returns whether the body goes on.
    pub(crate) fn read(&mut self) -> io::Result<bool> {
        let mut piece = [0; 16 << 10];
        let count = wingbeat_testkit::read_some(&mut self.body, &mut piece)?;
        self.bytes.extend(&piece[..count]);
        self.parser.feed(&piece[..count]);
        Ok(count > 0)
    }

    #[track_caller]
    pub(crate) fn next(&mut self) -> Event {
        while self.parser.events.is_empty() {
            assert!(self.read().expect("an event"), "the stream has ended");
        }
        self.parser.events.pop_front().unwrap()
    }

    /// Skips the events before the next one with this name.
    #[track_caller]
    pub(crate) fn until(&mut self, name: &str) -> Event {
        std::iter::repeat_with(|| self.next()).find(|event| event.event == name).unwrap()
    }

    /// The remaining events of a stream that must end properly, each as `TOPIC EVENT PAYLOAD`.
    #[track_caller]
    pub(crate) fn rest(&mut self) -> Vec<String> {
        while self.read().expect("a proper end") {}
        self.parser.events.drain(..).map(|it| format!("{} {} {}", it.topic, it.event, it.payload)).collect()
    }

    /// The status and the body of a permanent refusal, after which a browser does not try again.
    pub(crate) fn refusal(mut self) -> (u16, Value) {
        assert_eq!(self.headers["access-control-allow-origin"], "*");
        (self.status, serde_json::from_reader(&mut self.body).expect("JSON"))
    }

    /// Checks that the response makes a browser try again. Returns the reason.
    #[track_caller]
    pub(crate) fn expect_retry(&mut self) -> String {
        assert_eq!(
            (self.status, self.headers["content-type"].as_bytes()),
            (200, &b"text/event-stream; charset=utf-8"[..])
        );
        assert_eq!(self.rest(), [""; 0]);
        assert!(self.parser.retry_ms >= Some(1000));
        let [Event { payload, .. }] = &self.parser.named[..] else { panic!("expected one named event") };
        assert_eq!(payload["retry_after_ms"].as_u64(), self.parser.retry_ms);
        assert!(payload["refusal"].is_object(), "{payload}");
        payload["refusal"].to_string()
    }
}

/// The chunked coding (RFC 9112 §7.1). A body without its last chunk is an error.
struct Chunks<R> {
    input: R,
    missing: usize,
}

impl<R: BufRead> Read for Chunks<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.missing == 0 {
            let line = self.input.by_ref().lines().next().ok_or(io::ErrorKind::UnexpectedEof)??;
            if !line.is_empty() {
                self.missing = usize::from_str_radix(&line, 16).expect("a size");
                if self.missing == 0 {
                    return Ok(0);
                }
            }
        }
        let count = self.input.by_ref().take(self.missing as u64).read(buffer)?;
        self.missing -= count;
        if count == 0 { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(count) }
    }
}

struct Http2Body {
    body: h2::RecvStream,
    rest: Bytes,
    runtime: Runtime,
}

impl Read for Http2Body {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.rest.is_empty() {
            let data = self.runtime.block_on(async { tokio::time::timeout(PATIENCE, self.body.data()).await })?;
            let Some(data) = data else { return Ok(0) };
            self.rest = data.map_err(io::Error::other)?;
            let _ = self.body.flow_control().release_capacity(self.rest.len());
        }
        let count = self.rest.len().min(buffer.len());
        self.rest.copy_to_slice(&mut buffer[..count]);
        Ok(count)
    }
}
