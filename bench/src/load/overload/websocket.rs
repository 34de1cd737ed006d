//! The WebSocket client of the overloads.

use std::io::{self, Error};

use tokio::try_join;

use super::PATH;
use super::link::{self, Downlink, Uplink};
use super::messages::{TOPIC, heartbeat};
use crate::load::frame::{Opcode, server_frame_len, server_header_len};
use crate::load::phoenix::join_frame;
use crate::load::target::Target;

pub(super) struct WebSocketClient {
    pub(super) uplink: Uplink,
    downlink: Downlink,
}

impl WebSocketClient {
    /// Connects, joins [`TOPIC`], and sends a heartbeat. The server is less patient with a client that sends none.
    pub(super) async fn join(target: Target, bytes_per_second: usize, is_deflating: bool) -> io::Result<Self> {
        let (mut uplink, mut downlink) = link::connect(target, bytes_per_second).await?;
        let request = if is_deflating { target.deflating_request(PATH) } else { target.request(PATH) };
        uplink.send(request.as_bytes()).await?;
        downlink.receive_head(101).await?;
        let mut client = Self { uplink, downlink };
        client.ask(&[join_frame(TOPIC), heartbeat()].concat(), 2, || {}).await?;
        Ok(client)
    }

    /// Sends `frames`, and meanwhile receives this number of answers. Fails as soon as the server refuses something.
    pub(super) async fn ask(&mut self, frames: &[u8], answers: usize, handle_answer: impl Fn()) -> io::Result<()> {
        let receiving = async {
            for _ in 0..answers {
                check_answer(&self.downlink.receive(server_frame_len).await?)?;
                handle_answer();
            }
            Ok(())
        };
        try_join!(biased; receiving, self.uplink.send(frames)).map(drop)
    }
}

/// The server sends only files as binary messages, so these need no check. Any text must be a reply with the status `ok`.
fn check_answer(frame: &[u8]) -> io::Result<()> {
    let payload = &frame[server_header_len(frame[1])..];
    let opcode = frame[0] & 0x0f;
    if opcode == Opcode::Binary as u8 || payload.ends_with(br#""status":"ok"}]"#) {
        return Ok(());
    }
    let found = match payload.first_chunk() {
        Some(code) if opcode == Opcode::Close as u8 => format!("the close code {}", u16::from_be_bytes(*code)),
        _ => String::from_utf8_lossy(&payload[payload.len().saturating_sub(80)..]).into_owned(),
    };
    Err(Error::other(format!("expected an answer, found {found}")))
}
