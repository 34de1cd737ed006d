//! A long-poll client that makes plain HTTP requests.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use wingbeat_testkit::{ask, dial};

/// An HTTP response with its decoded body.
pub struct Answer {
    pub head: String,
    pub body: Value,
}

impl Answer {
    #[track_caller]
    pub fn of(answer: &str) -> Self {
        let (head, body) = answer.split_once("\r\n\r\n").expect("a head");
        Self { head: head.to_lowercase(), body: serde_json::from_str(body).unwrap_or(Value::Null) }
    }

    pub fn status(&self) -> u64 {
        self.body["status"].as_u64().unwrap_or_else(|| panic!("no status: {} {}", self.head, self.body))
    }

    pub fn token(&self) -> String {
        self.body["token"].as_str().expect("a token").to_owned()
    }

    /// The messages; each is a string.
    pub fn messages(&self) -> Vec<&str> {
        let messages = self.body["messages"].as_array().expect("messages");
        messages.iter().map(|message| message.as_str().expect("a string")).collect()
    }

    /// The bytes of the only message, which must be marked as binary.
    #[track_caller]
    pub fn binary(&self) -> Vec<u8> {
        let messages = &self.body["messages"];
        assert_eq!(messages.as_array().map(Vec::len), Some(1), "{messages}");
        STANDARD.decode(messages[0]["binary"].as_str().expect("bytes")).expect("base64")
    }
}

/// A long-poll client.
pub struct Poller {
    pub address: SocketAddr,
    pub path: String,
    pub token: String,
}

pub fn get(target: &str, more: &str) -> String {
    format!("GET {target} HTTP/1.1\r\nhost: h\r\n{more}\r\n")
}

impl Poller {
    #[track_caller]
    pub fn open(address: SocketAddr, path: &str) -> Self {
        let answer = Answer::of(&ask(address, &get(path, "")));
        assert_eq!(answer.status(), 410, "{}", answer.body);
        assert_eq!(answer.messages(), [""; 0]);
        Self { address, path: path.into(), token: answer.token() }
    }

    pub fn target(&self) -> String {
        format!("{}&token={}", self.path, self.token)
    }

    #[track_caller]
    pub fn poll(&self) -> Answer {
        self.poll_with("")
    }

    #[track_caller]
    pub fn poll_with(&self, more: &str) -> Answer {
        Answer::of(&ask(self.address, &get(&format!("{}{more}", self.target()), "")))
    }

    /// Sends a poll without waiting for the response.
    pub fn hold(&self) -> TcpStream {
        self.hold_request(&get(&self.target(), "connection: close\r\n"))
    }

    /// Sends a POST with these header fields and `body`, which may be incomplete, without waiting for the response.
    pub fn hold_post(&self, fields: &str, body: &str) -> TcpStream {
        self.hold_request(&format!(
            "POST {} HTTP/1.1\r\nhost: h\r\nconnection: close\r\n{fields}\r\n\r\n{body}",
            self.target()
        ))
    }

    fn hold_request(&self, request: &str) -> TcpStream {
        let mut stream = dial(self.address);
        // Send a HEAD request before `request`, in the same write. The response to the HEAD shows that the server has
        // read both. Without that proof, a server that has not begun to answer a poll may close the connection.
        let question = "HEAD / HTTP/1.1\r\nhost: h\r\n\r\n";
        stream.write_all(format!("{question}{request}").as_bytes()).expect("the server reads");
        let mut answer = Vec::new();
        while !answer.ends_with(b"\r\n\r\n") {
            let mut byte = [0];
            stream.read_exact(&mut byte).expect("an answer");
            answer.push(byte[0]);
        }
        stream
    }

    pub fn post_as(&self, content_type: &str, body: &str) -> String {
        let length = body.len();
        ask(
            self.address,
            &format!(
                "POST {} HTTP/1.1\r\nhost: h\r\ncontent-type: {content_type}\r\ncontent-length: {length}\r\n\r\n{body}",
                self.target()
            ),
        )
    }

    /// Sends lines, and returns the status.
    #[track_caller]
    pub fn post(&self, body: &str) -> u64 {
        let answer = Answer::of(&self.post_as("application/x-ndjson", body));
        assert_eq!(answer.body.as_object().map(serde_json::Map::len), Some(1), "the status and nothing else");
        answer.status()
    }

    #[track_caller]
    pub fn join(&self, topic: &str) {
        assert_eq!(self.post(&format!(r#"["1","1","{topic}","phx_join",{{}}]"#)), 200);
        assert_eq!(self.poll().messages(), [ok("1", topic, "{}")]);
    }
}

/// The reply to what was sent under `message_ref`.
pub fn ok(message_ref: &str, topic: &str, response: &str) -> String {
    format!(r#"["1","{message_ref}","{topic}","phx_reply",{{"response":{response},"status":"ok"}}]"#)
}
