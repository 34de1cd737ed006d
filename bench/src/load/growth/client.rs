//! One client of the standalone server. It fails as soon as the server resets, refuses or closes it.

use std::collections::HashSet;
use std::io::{self, Error, ErrorKind};
use std::time::Duration;

use bytes::BytesMut;
use serde_json::{Value, json};
use socket2::SockRef;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};

use crate::load::channels::SOCKET_PATH;
use crate::load::deflate::{RSV1, inflate};
use crate::load::frame::{Opcode, server_frame_len, server_header_len};
use crate::load::notifications::backend::token_until;
use crate::load::phoenix::{join_frame_with, push_frame};
use crate::load::target::{Target, check_response};

/// Clients come from this many addresses. With one, the kernel's search for a free port would slow a large crowd down.
const SOURCES: usize = 64;
/// The least space for one read.
const READ_BYTES: usize = 4 << 10;
/// The largest message that a client inflates.
const MAX_INFLATED_BYTES: usize = 8 << 10;

/// How clients connect.
#[derive(Clone, Copy)]
pub(crate) struct Login {
    pub(crate) target: Target,
    /// The `exp` of the tokens.
    pub(crate) expires_at: u64,
}

pub(crate) struct Client {
    stream: TcpStream,
    input: BytesMut,
    pub(crate) received_bytes: usize,
}

impl Client {
    /// Connects, and offers compression, as a browser does.
    pub(crate) async fn connect(login: Login, user: usize) -> io::Result<Self> {
        let socket = TcpSocket::new_v4()?;
        socket.bind(([127, 0, 0, 1 + (user % SOURCES) as u8], 0).into())?;
        let mut stream = socket.connect(login.target.address).await?;
        stream.set_nodelay(true)?;
        SockRef::from(&stream).set_linger(Some(Duration::ZERO))?;
        let path = format!("{SOCKET_PATH}&token={}", token_until(user, login.expires_at));
        stream.write_all(login.target.deflating_request(&path).as_bytes()).await?;
        let mut client = Self { stream, input: BytesMut::new(), received_bytes: 0 };
        let head = client.read(|input| Some(input.windows(4).position(|bytes| bytes == b"\r\n\r\n")? + 4)).await?;
        check_response(&head)?;
        Ok(client)
    }

    pub(crate) async fn join(&mut self, topic: &str) -> io::Result<()> {
        self.ask(&join_frame_with(topic, &json!({}))).await.map(drop)
    }

    /// Joins with this request for the history, and returns the server's answer to it.
    pub(crate) async fn join_history(&mut self, topic: &str, request: &Value) -> io::Result<Value> {
        self.ask(&join_frame_with(topic, &json!({ "phx_history": request }))).await?;
        Ok(self.receive("phx_history").await?[4].take())
    }

    /// Sends a heartbeat, and returns the response.
    pub(crate) async fn beat(&mut self) -> io::Result<Value> {
        self.ask(&push_frame("phoenix", "heartbeat", &json!({}))).await
    }

    /// Skips messages up to the next one with this event.
    pub(crate) async fn receive(&mut self, event: &str) -> io::Result<Value> {
        loop {
            let message: Value = serde_json::from_str(&self.receive_text().await?)?;
            if message[3] == event {
                return Ok(message);
            }
        }
    }

    /// Skips `count` messages. It does not decode them, so that the generator keeps up with the server.
    pub(crate) async fn skip(&mut self, count: usize) -> io::Result<()> {
        for _ in 0..count {
            self.read(server_frame_len).await?;
        }
        Ok(())
    }

    /// Receives until the messages of presence have named `count` users.
    pub(crate) async fn see_users(&mut self, count: usize) -> io::Result<()> {
        let mut users = HashSet::new();
        while users.len() < count {
            let text = self.receive_text().await?;
            let keys = text.split(r#"":{"metas""#).filter_map(|before| before.rsplit('"').next());
            users.extend(keys.filter_map(|key| key.parse::<u32>().ok()));
        }
        Ok(())
    }

    /// Skips messages up to the server's Close, which must have the code 1001.
    pub(crate) async fn receive_close(mut self) -> io::Result<()> {
        loop {
            match close_code(&self.read(server_frame_len).await?) {
                Some(1001) => return Ok(()),
                Some(code) => return Err(Error::other(format!("expected the close code 1001, got {code}"))),
                None => {}
            }
        }
    }

    async fn ask(&mut self, frame: &[u8]) -> io::Result<Value> {
        self.stream.write_all(frame).await?;
        let mut reply = self.receive("phx_reply").await?;
        if reply[4]["status"] != "ok" {
            return Err(Error::other(format!("expected the status ok, got {reply}")));
        }
        Ok(reply[4]["response"].take())
    }

    async fn receive_text(&mut self) -> io::Result<String> {
        let frame = self.read(server_frame_len).await?;
        if let Some(code) = close_code(&frame) {
            return Err(Error::other(format!("expected a message, got the close code {code}")));
        }
        let payload = &frame[server_header_len(frame[1])..];
        let text = if frame[0] & RSV1 == 0 { payload.to_vec() } else { inflate(payload, MAX_INFLATED_BYTES)? };
        String::from_utf8(text).map_err(Error::other)
    }

    /// Reads one frame or head. `len_of` returns its length as soon as the input shows it.
    async fn read(&mut self, len_of: impl Fn(&[u8]) -> Option<usize>) -> io::Result<BytesMut> {
        loop {
            if let Some(len) = len_of(&self.input)
                && len <= self.input.len()
            {
                self.received_bytes += len;
                return Ok(self.input.split_to(len));
            }
            self.input.reserve(READ_BYTES);
            if self.stream.read_buf(&mut self.input).await? == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
        }
    }
}

fn close_code(frame: &[u8]) -> Option<u16> {
    let is_close = frame[0] & 0x0f == Opcode::Close as u8;
    if is_close { frame[2..].first_chunk().copied().map(u16::from_be_bytes) } else { None }
}
