//! The long-poll clients of the overloads.

use std::io::{self, BufRead, BufReader, Error, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::Value;

use super::{CLIENTS, LARGE_BYTES, STAY};
use crate::load::target::Target;

/// A long-poll session, and the HTTP connection for its requests.
struct PollingClient {
    stream: TcpStream,
    token: String,
}

/// Opens the sessions, and sends the head of a large POST for each.
pub(super) fn begin_posts(target: &Target) -> io::Result<Vec<TcpStream>> {
    let sessions = (0..CLIENTS).map(|index| PollingClient::open(target, index)).collect::<io::Result<Vec<_>>>()?;
    sessions.into_iter().map(|mut session| session.send("POST", LARGE_BYTES, "").map(|()| session.stream)).collect()
}

/// Lets all sessions poll, and broadcasts a large message to them. The sessions keep their connections open for at
/// least `time`, without reading the response.
pub(super) fn broadcast_to_polls(target: &Target, time: Duration) -> io::Result<()> {
    let mut sessions = Vec::new();
    for index in 0..CLIENTS {
        let mut session = PollingClient::open(target, index)?;
        session.post(r#"["1","1","polled","phx_join",{}]"#)?;
        session.send("GET", 0, "")?;
        session.receive(200)?;
        sessions.push(session);
    }
    let mut sender = sessions.pop().expect("there are clients");
    sessions.iter_mut().try_for_each(|session| session.send("GET", 0, ""))?;
    let share = r#"["1","2","polled","share",{}]"#;
    sender.send("POST", share.len(), share)?;
    std::thread::sleep(time.max(STAY));
    Ok(())
}

impl PollingClient {
    fn open(target: &Target, index: usize) -> io::Result<Self> {
        let mut session = Self { stream: target.connect(index)?, token: String::new() };
        session.send("GET", 0, "")?;
        session.token = session.receive(410)?["token"].as_str().unwrap_or_default().to_owned();
        Ok(session)
    }

    fn post(&mut self, body: &str) -> io::Result<()> {
        self.send("POST", body.len(), body)?;
        self.receive(200).map(drop)
    }

    fn send(&mut self, method: &str, body_bytes: usize, body: &str) -> io::Result<()> {
        let target = format!("/socket/longpoll?vsn=2.0.0&token={}", self.token);
        let request = format!("{method} {target} HTTP/1.1\r\nhost: h\r\ncontent-length: {body_bytes}\r\n\r\n{body}");
        self.stream.write_all(request.as_bytes())
    }

    /// Receives the body of a response, which must have this status.
    fn receive(&mut self, status: u16) -> io::Result<Value> {
        let (mut reader, mut bytes) = (BufReader::new(&self.stream), 0);
        for line in reader.by_ref().lines() {
            match line?.split_once(": ") {
                Some(("content-length", value)) => bytes = value.parse().map_err(Error::other)?,
                None if bytes > 0 => break,
                _ => {}
            }
        }
        let body: Value = serde_json::from_reader(reader.take(bytes))?;
        if body["status"] == status { Ok(body) } else { Err(Error::other(format!("expected {status}, found {body}"))) }
    }
}
