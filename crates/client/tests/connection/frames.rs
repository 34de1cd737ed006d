//! An HTTP/2 server that the test plays frame by frame (RFC 9113 §6). Tests use it to send or inspect frames that the
//! server of `h2` gives no access to.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};

pub(super) const DATA: u8 = 0;
pub(super) const HEADERS: u8 = 1;
pub(super) const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;

pub(super) const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;

pub(super) struct Frames(pub(super) DuplexStream);

#[derive(Debug)]
pub(super) struct Frame {
    pub(super) kind: u8,
    pub(super) flags: u8,
    pub(super) id: u32,
    pub(super) payload: Vec<u8>,
}

impl Frames {
    /// Reads the preface, and allows WebSockets.
    pub(super) async fn accept(mut stream: DuplexStream) -> Self {
        stream.read_exact(&mut [0; 24]).await.unwrap();
        let mut frames = Self(stream);
        frames.send(SETTINGS, 0, 0, &[0, 8, 0, 0, 0, 1]).await;
        frames
    }

    /// Sends one frame. Ignores an error, because the client may have closed the connection.
    pub(super) async fn send(&mut self, kind: u8, flags: u8, id: u32, payload: &[u8]) {
        let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
        let _ = self.0.write_all(&[&length[1..], &[kind, flags], &id.to_be_bytes(), payload].concat()).await;
    }

    /// The next HEADERS, DATA or `RST_STREAM`; `None` at the end of the connection. Answers Pings and settings.
    pub(super) async fn next(&mut self) -> Option<Frame> {
        loop {
            let mut head = [0; 9];
            self.0.read_exact(&mut head).await.ok()?;
            let [_, high, low, kind, flags, id @ ..] = head;
            let mut payload = vec![0; u16::from_be_bytes([high, low]).into()];
            self.0.read_exact(&mut payload).await.ok()?;
            match (kind, flags) {
                (SETTINGS, 0) => self.send(SETTINGS, ACK, 0, &[]).await,
                (PING, 0) => self.send(PING, ACK, 0, &payload).await,
                (DATA | HEADERS | RST_STREAM, _) => {
                    return Some(Frame { kind, flags, id: u32::from_be_bytes(id), payload });
                }
                _ => {}
            }
        }
    }

    /// Waits for the head of a request, and returns its stream.
    pub(super) async fn request(&mut self) -> u32 {
        loop {
            if let Frame { kind: HEADERS, id, .. } = self.next().await.expect("a request") {
                return id;
            }
        }
    }

    /// Sends the status 200.
    pub(super) async fn respond(&mut self, id: u32, flags: u8) {
        self.send(HEADERS, END_HEADERS | flags, id, &[0x88]).await;
    }

    /// Sends a whole response with the status 413.
    pub(super) async fn refuse(&mut self, id: u32) {
        self.send(HEADERS, END_HEADERS | END_STREAM, id, b"\x08\x03413").await;
    }

    pub(super) async fn go_away(&mut self, last_id: u32) {
        self.send(GOAWAY, 0, 0, &[last_id.to_be_bytes(), [0; 4]].concat()).await;
    }

    pub(super) async fn reset(&mut self, id: u32, reason: h2::Reason) {
        self.send(RST_STREAM, 0, id, &u32::from(reason).to_be_bytes()).await;
    }

    /// Accepts the next request as a WebSocket or tunnel, and returns its stream.
    pub(super) async fn open_stream(&mut self) -> u32 {
        let id = self.request().await;
        self.respond(id, 0).await;
        id
    }
}
