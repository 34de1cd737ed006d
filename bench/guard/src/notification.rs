//! A notification on its whole way through a server: the event loop, HTTP, the API, the history, and the write to one
//! member.

use std::io::{self, BufReader, Error, Write};
use std::net::TcpStream;

use wingbeat_channels::{ApiOptions, History};

use crate::channels::{Client, Server, TIMEOUT, TOPIC, read_until};
use crate::repetitions;

const KEY: &str = "the-key-with-which-instructions-are-counted";

/// Counts `count` calls of the API on one connection, and receives each message as the only member of its topic.
pub(crate) fn notify(payload: &str, count: usize) -> io::Result<usize> {
    let api = ApiOptions::new().with_key(KEY);
    let server = Server::start_with(|endpoint| endpoint.with_api(api).with_history(TOPIC, History::new()))?;
    let mut member = Client::open(server.running.local_addr())?;
    member.ask(&format!(r#"["1","1","{TOPIC}","phx_join",{{"phx_history":{{}}}}]"#), r#""status":"ok"}]"#)?;
    // The event `phx_history` follows the reply.
    member.expect("}]")?;

    let mut backend = BufReader::new(TcpStream::connect(server.running.local_addr())?);
    backend.get_ref().set_read_timeout(Some(TIMEOUT))?;
    let body = format!(r#"{{"topic":"{TOPIC}","event":"notice","payload":{payload}}}"#);
    let request = format!(
        "POST /api/broadcast HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {KEY}\r\n\
         Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    // The first quote ends the position in the history. A message without a position has `null` there.
    let end = format!(r#"","{TOPIC}","notice",{payload}]"#);
    let call = || {
        backend.get_mut().write_all(request.as_bytes())?;
        let response = read_until(&mut backend, "}")?;
        if !response.ends_with(br#"{"sent":1}"#) {
            return Err(Error::other(format!("expected a confirmation, got {}", String::from_utf8_lossy(&response))));
        }
        member.expect(&end)
    };
    repetitions::count(&server, count, call)
}
