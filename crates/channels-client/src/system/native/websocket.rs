//! A WebSocket of `wingbeat-client`.

use std::mem;
use std::time::Duration;

use wingbeat_client::ConnectError;
use wingbeat_websocket::{CloseCode, Message, Received};

use super::network::NetworkOptions;
use crate::error::{BoxError, PushError};
use crate::state::ConnectionEnd;

pub(crate) struct WebSocket(wingbeat_client::WebSocket);

impl WebSocket {
    pub(crate) const CAN_PAUSE: bool = true;
    pub(crate) const HIDES_STATUS: bool = false;
    /// [`ready`](Self::ready) also returns for a part of a message.
    pub(crate) const SHOWS_PARTS: bool = true;

    /// Offers `subprotocols` after those that the application has set.
    pub(crate) async fn connect(
        network: NetworkOptions,
        url: &str,
        subprotocols: Vec<String>,
    ) -> Result<Self, BoxError> {
        let NetworkOptions { mut connect, dialer, dialer_timeout } = network;
        let chosen = mem::take(&mut connect.socket.request.subprotocols);
        let connect = connect.with_subprotocols(chosen.into_iter().chain(subprotocols));
        Ok(Self(match dialer {
            Some(dialer) => {
                wingbeat_client::WebSocket::open(dialer.dial(dialer_timeout).await?, url, &connect.socket).await?
            }
            None => wingbeat_client::WebSocket::connect(url, &connect).await?,
        }))
    }

    pub(crate) async fn ready(&mut self) -> bool {
        self.0.ready().await
    }

    pub(crate) fn waiting_bytes(&self) -> usize {
        self.0.waiting_bytes()
    }

    #[inline]
    pub(crate) fn take_received(&mut self) -> Option<Received<'_>> {
        self.0.take_received()
    }

    pub(crate) fn feed(&mut self, message: Message<'_>) -> Result<(), PushError> {
        self.0.feed(message).map_err(|_| PushError::Lost)
    }

    pub(crate) fn close(&mut self, code: CloseCode, reason: &str) {
        self.0.close(code, reason);
    }

    pub(crate) fn outcome(&self) -> Option<ConnectionEnd> {
        self.0.outcome().map(|closed| ConnectionEnd { code: closed.code, reason: closed.reason.clone() })
    }
}

/// The status of a refused handshake.
pub(crate) fn refusal_status(error: &BoxError) -> Option<u16> {
    error.downcast_ref::<ConnectError>()?.status().map(u16::from)
}

/// The `Retry-After` of a refused handshake.
pub(crate) fn retry_after(error: &BoxError) -> Option<Duration> {
    error.downcast_ref::<ConnectError>()?.retry_after()
}

/// This WebSocket can send every code that RFC 6455 allows, so there is nothing to report.
pub(crate) const fn check_close_code(_: CloseCode) {}
