//! A client of channels. It returns each message unchanged, because tests compare them byte for byte.

use std::io;
use std::net::SocketAddr;

use wingbeat_testkit::Peer;
use wingbeat_testkit::frame::{FIN, TEXT, masked};
use wingbeat_websocket::deflate::DeflateConfig;
use wingbeat_websocket::handshake::Extension;
use wingbeat_websocket::{CloseFrame, Received};

pub struct Client(Peer);

/// An opening handshake for the host `h`.
pub fn upgrade(target: &str, more: &str) -> String {
    wingbeat_testkit::upgrade(target, "h", more)
}

impl Client {
    #[track_caller]
    pub fn connect(address: SocketAddr, target: &str) -> Self {
        Self::connect_with(address, target, "").0
    }

    /// Connects and offers compression. Also returns the head of the response.
    #[track_caller]
    pub fn connect_deflating(address: SocketAddr, target: &str) -> (Self, String) {
        let offer = Extension { name: "permessage-deflate", params: Vec::new() };
        let (mut client, head) =
            Self::connect_with(address, target, "sec-websocket-extensions: permessage-deflate\r\n");
        if head.to_lowercase().contains("sec-websocket-extensions") {
            let params = DeflateConfig::DEFAULT.accept([offer]).expect("a good offer");
            client.0.set_deflate(params, DeflateConfig::DEFAULT);
        }
        (client, head)
    }

    /// Connects with more header fields. Also returns the head of the response.
    #[track_caller]
    pub fn connect_with(address: SocketAddr, target: &str, more: &str) -> (Self, String) {
        let (peer, response) = Peer::request(address, &upgrade(target, more)).expect("a response");
        assert_eq!(response.status, 101, "{response:?}");
        (Self(peer), response.head)
    }

    /// Sends a text frame.
    pub fn send(&mut self, text: &str) {
        self.send_all(&[text]);
    }

    /// As `send`, but returns an error if the connection is closed.
    pub fn try_send(&mut self, text: &str) -> io::Result<()> {
        self.0.try_write(&masked(FIN | TEXT, text.as_bytes()))
    }

    /// Sends text frames in one write.
    pub fn send_all(&mut self, texts: &[&str]) {
        self.0.say(|protocol, output| texts.iter().for_each(|text| protocol.send_text(text, output).expect("open")));
    }

    pub fn send_binary(&mut self, bytes: &[u8]) {
        self.0.send_binary(bytes);
    }

    pub fn ping(&mut self, payload: &[u8]) {
        self.0.ping(payload);
    }

    pub fn pong(&mut self, payload: &[u8]) {
        self.0.say(|protocol, output| protocol.send_pong(payload, output).expect("open"));
    }

    /// Receives a Pong and returns its payload. Nothing else may come.
    #[track_caller]
    pub fn recv_pong(&mut self) -> Vec<u8> {
        match self.0.recv() {
            Received::Pong(payload) => payload.to_vec(),
            other => panic!("a pong was expected, came {other:?}"),
        }
    }

    /// Sends a text frame with any bytes.
    pub fn send_raw_text(&mut self, bytes: &[u8]) {
        self.0.write(&masked(FIN | TEXT, bytes));
    }

    /// How many compressed messages were received.
    pub fn inflated(&self) -> u64 {
        self.0.inflated_messages()
    }

    /// Begins the closing handshake.
    pub fn close(&mut self) {
        self.0.close(1000, "bye");
    }

    /// The next message, or the code of the Close: `close 1011`.
    #[track_caller]
    pub fn recv(&mut self) -> String {
        loop {
            return match self.0.try_recv() {
                Some(Received::Text(text)) => text.into_owned(),
                Some(Received::Binary(bytes)) => format!("{bytes:?}"),
                Some(Received::Close(frame)) => format!("close {}", frame.map_or(1005, |frame| frame.code().value())),
                Some(Received::Ping(_) | Received::Pong(_)) => continue,
                None => "end".into(),
            };
        }
    }

    /// The Close, which must come next. The client does not answer it.
    #[track_caller]
    pub fn recv_close(&mut self) -> CloseFrame {
        self.0.is_polite = false;
        match self.0.recv() {
            Received::Close(frame) => frame.expect("a code"),
            other => panic!("{other:?} instead of a Close"),
        }
    }

    /// Sends `text` and expects exactly `answers`, in order, then silence.
    #[track_caller]
    pub fn check(&mut self, text: &str, answers: &[&str]) {
        self.send(text);
        self.expect(answers);
        self.expect_silence();
    }

    /// Expects exactly these messages, in order.
    #[track_caller]
    pub fn expect(&mut self, answers: &[&str]) {
        for answer in answers {
            assert_eq!(self.recv(), *answer);
        }
    }

    /// Checks that no message comes before the reply to a heartbeat, so all earlier messages are done.
    #[track_caller]
    pub fn expect_silence(&mut self) {
        self.send(r#"[null,"hb","phoenix","heartbeat",{}]"#);
        assert_eq!(self.recv(), r#"[null,"hb","phoenix","phx_reply",{"response":{},"status":"ok"}]"#);
    }

    /// Joins and expects `ok`.
    #[track_caller]
    pub fn join(&mut self, join_ref: &str, topic: &str) {
        self.send(&format!(r#"["{join_ref}","{join_ref}","{topic}","phx_join",{{}}]"#));
        let ok = format!(r#"["{join_ref}","{join_ref}","{topic}","phx_reply",{{"response":{{}},"status":"ok"}}]"#);
        assert_eq!(self.recv(), ok);
    }
}
