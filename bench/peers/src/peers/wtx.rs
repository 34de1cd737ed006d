//! wtx with messages that are read in place (`Adaptive`) and checked text. It writes each frame separately.

use ::wtx::collections::Vector;
use ::wtx::rng::{ChaCha20, Xorshift64, simple_seed};
use ::wtx::tls::{PlaintextCtx, TlsAcceptor, TlsConfig};
use ::wtx::web_socket::{Frame, OpCode, WebSocket, WebSocketBuffer, WebSocketPayloadOrigin};
use bytes::Bytes;
use tokio::net::TcpStream;

use super::Ended;
use crate::head::Role;
use crate::{MAX_MESSAGE_BYTES, Settings};

type WtxSocket = WebSocket<(), TcpStream, PlaintextCtx, false>;

pub(super) async fn serve(stream: TcpStream, role: Role, settings: Settings) -> Ended {
    let random = Xorshift64::from(simple_seed());
    // wtx wraps each stream in its TLS type, even one without encryption.
    let acceptor = TlsAcceptor::new(TlsConfig::plaintext(), ChaCha20::from_key([0; 32]), stream);
    let stream = acceptor.accept().await?.tls_stream;
    let mut socket: WtxSocket = WebSocket::new((), false, random, stream, WebSocketBuffer::new());
    *socket.max_payload_len_mut() = MAX_MESSAGE_BYTES;
    match role {
        Role::Echo => echo(socket).await?,
        Role::Subscriber => {
            let mut published = settings.hub.subscribe();
            while let Some(payload) = published.recv().await {
                // wtx needs a mutable payload, because a client would mask it in place. So the payload is copied.
                socket.write_frame(&mut Frame::new_fin(OpCode::Binary, payload.to_vec())?).await?;
            }
        }
        Role::Publisher => {
            let mut buffer = Vector::new();
            loop {
                buffer.clear();
                let frame = socket.read_frame(&mut buffer, WebSocketPayloadOrigin::Adaptive).await?;
                match frame.op_code() {
                    OpCode::Close => break,
                    OpCode::Text | OpCode::Binary => settings.hub.publish(&Bytes::copy_from_slice(frame.payload())),
                    _ => {}
                }
            }
        }
    }
    Ok(())
}

async fn echo(mut socket: WtxSocket) -> ::wtx::Result<()> {
    let mut buffer = Vector::new();
    let (mut common, mut reader, mut writer) = socket.split_mut();
    loop {
        buffer.clear();
        let mut frame = reader.read_frame(&mut buffer, &mut common, WebSocketPayloadOrigin::Adaptive).await?;
        match frame.op_code() {
            OpCode::Close => return Ok(()),
            OpCode::Text | OpCode::Binary => writer.write_frame(&mut common, &mut frame).await?,
            _ => {}
        }
    }
}
