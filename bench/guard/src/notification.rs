//! A notification on its whole way through a server: the event loop, HTTP, the API, the history, and the write to one
//! member.

use std::io::{self, BufReader, Error, Read, Write};
use std::net::{Shutdown, TcpStream};

use wingbeat_channels::{ApiOptions, History};

use crate::channels::{Client, Server, TIMEOUT, TOPIC, read_until};
use crate::repetitions;

pub(crate) const KEY: &str = "the-key-with-which-instructions-are-counted";

/// Counts `count` calls of the API on one connection.
pub(crate) fn notify(payload: &str, count: usize) -> io::Result<usize> {
    let server = start()?;
    let mut notification = Notification::new(&server, payload)?;
    let mut backend = connect(&server)?;
    repetitions::count(&server, count, || notification.send(&mut backend))
}

/// Counts `count` calls of the API, each on a connection of its own.
pub(crate) fn notify_on_new_connections(payload: &str, count: usize) -> io::Result<usize> {
    let server = start()?;
    let mut notification = Notification::new(&server, payload)?;
    let call = || {
        let mut backend = connect(&server)?;
        notification.send(&mut backend)?;
        // Waits for the server's close, so that the count includes it.
        backend.get_ref().shutdown(Shutdown::Write)?;
        backend.read_to_end(&mut Vec::new()).map(drop)
    };
    repetitions::count(&server, count, call)
}

fn start() -> io::Result<Server> {
    let api = ApiOptions::new().with_key(KEY);
    Server::start_with(|endpoint| endpoint.with_api(api).with_history(TOPIC, History::new()))
}

fn connect(server: &Server) -> io::Result<BufReader<TcpStream>> {
    let stream = TcpStream::connect(server.running.local_addr())?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    Ok(BufReader::new(stream))
}

/// A request, and the only member of its topic.
struct Notification {
    request: String,
    member: Client,
    /// The end of the message that the member must receive.
    end: String,
}

impl Notification {
    fn new(server: &Server, payload: &str) -> io::Result<Self> {
        let mut member = Client::open(server.running.local_addr())?;
        member.join_with_history(TOPIC)?;
        let body = format!(r#"{{"topic":"{TOPIC}","event":"notice","payload":{payload}}}"#);
        let request = format!(
            "POST /api/broadcast HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {KEY}\r\n\
             Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        // The first quote ends the position in the history. A message without a position has `null` there.
        let end = format!(r#"","{TOPIC}","notice",{payload}]"#);
        Ok(Self { request, member, end })
    }

    fn send(&mut self, backend: &mut BufReader<TcpStream>) -> io::Result<()> {
        backend.get_mut().write_all(self.request.as_bytes())?;
        let response = read_until(backend, "}")?;
        if !response.ends_with(br#"{"sent":1}"#) {
            return Err(Error::other(format!("expected a confirmation, got {}", String::from_utf8_lossy(&response))));
        }
        self.member.expect(&self.end)
    }
}
