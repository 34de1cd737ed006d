//! The options that need control over the network connection.

use std::borrow::Cow;
use std::io;
use std::sync::Arc;

use http::header::AUTHORIZATION;
use wingbeat_client::hooks::take_credentials;
use wingbeat_client::{ConnectOptions, Io};

use super::network::{Dialer, NetworkOptions};
use crate::error::InvalidSocket;
use crate::options::ClientSocketOptions;

impl ClientSocketOptions {
    /// Sets the headers, TLS, proxies and limits of the connection.
    #[must_use]
    pub fn with_connect(self, connect: ConnectOptions) -> Self {
        Self { connect, ..self }
    }

    /// Sets a function that opens each stream to the server, replacing the normal network connection. Such a stream can
    /// be a tunnel, or a [`duplex`](tokio::io::duplex) in a test. [`DialOptions`](wingbeat_client::DialOptions) then
    /// have no effect: the function must provide TLS and proxies itself. It [may take 20 s](Self::with_timeout).
    #[must_use]
    pub fn with_dialer<F, S>(self, dial: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = io::Result<S>> + Send + 'static,
        S: Io,
    {
        let dialer = Dialer(Arc::new(move || {
            let dialing = dial();
            Box::pin(async move { Ok(Box::new(dialing.await?) as Box<dyn Io>) })
        }));
        Self { dialer: Some(dialer), ..self }
    }

    /// Returns the URL without user and password, because errors show the URL. User and password become an
    /// `Authorization` header.
    pub(crate) fn take_url<'u>(&mut self, url: &'u str) -> Result<Cow<'u, str>, InvalidSocket> {
        let (url, authorization) = take_credentials(url);
        if let Some(authorization) = authorization {
            self.connect.socket.request.headers.entry(AUTHORIZATION).or_insert(authorization);
        }
        Ok(url)
    }

    pub(crate) fn network(&self) -> NetworkOptions {
        let mut connect = self.connect.clone();
        // Turn off the WebSocket's limit on output. The driver applies its own limit, because only the driver knows
        // which messages are pushes.
        connect.socket = connect.socket.with_max_output_bytes(usize::MAX);
        // Heartbeats end with the Close frame. So apply the close timeout to every close, or nothing would notice a
        // dead server during `disconnect`.
        let close_timeout = connect.socket.close_timeout;
        connect.socket = connect.socket.with_normal_close_timeout(close_timeout);
        NetworkOptions { connect, dialer: self.dialer.clone(), dialer_timeout: self.function_timeout() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_and_password_move_from_the_url_to_a_header() {
        let mut options = ClientSocketOptions::default();
        assert_eq!(options.take_url("wss://ann:secret@h/socket").unwrap(), "wss://h/socket");
        assert_eq!(options.connect.socket.request.headers[AUTHORIZATION], "Basic YW5uOnNlY3JldA==");
    }
}
