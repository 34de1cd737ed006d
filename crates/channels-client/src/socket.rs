//! The application's handle of a socket. It starts the background task and sends commands to it.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{oneshot, watch};
use wingbeat_phoenix::{Incoming, IntoPayload, Payload, Topic};
use wingbeat_websocket::CloseCode;

use crate::address::SocketUrl;
use crate::channel::Channel;
use crate::driver::SocketDriver;
use crate::error::{BoxError, InvalidSocket, PushError, SocketError};
use crate::inbox::{DriverCommand, Inbox, Responder};
use crate::listeners::{CallbackRef, SocketListener};
use crate::options::ClientSocketOptions;
use crate::param_source::ParamSource;
use crate::socket_inner::SocketInner;
use crate::state::{ConnectionEnd, SocketState};
use crate::system::{self, MaybeSend, MaybeSync, Sendable};

/// A connection to a Phoenix or Wingbeat server that reconnects automatically, with any number of channels. Clones are
/// handles of the same socket.
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_channels_client::*;
/// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
/// let options = ClientSocketOptions::default().with_auth_token(token);
/// let socket = Socket::connect("wss://example.org/socket", options)?;
/// socket.on_error(|error| eprintln!("{error}"));
///
/// let channel = socket.channel("chat:lobby", json!({}));
/// channel.join().await?;
/// socket.disconnect().await;
/// # Ok(())
/// # }
/// ```
///
/// A background task on the tokio runtime, or on the browser's event loop, runs the socket. When the last clone and the
/// last channel are dropped, it closes the connection with code 1000 and ends.
#[derive(Clone)]
pub struct Socket(Arc<SocketInner>);

impl Socket {
    /// Connects to the socket mounted at `url`, such as `wss://example.org/socket`, and reconnects whenever the
    /// connection is lost. Returns at once; use [`opened`](Self::opened) to wait for the connection. A user and
    /// password in the URL are sent as `Authorization: Basic`.
    ///
    /// In a browser, `url` may be a path on the server of the page, such as `/socket`, and must have no user or
    /// password.
    ///
    /// # Errors
    /// `url` is invalid, or there is no tokio runtime. Failed attempts to connect are reported to
    /// [`on_error`](Self::on_error).
    pub fn connect(url: &str, mut options: ClientSocketOptions) -> Result<Self, InvalidSocket> {
        let address = SocketUrl::parse(&options.take_url(url)?)?;
        let inbox = Arc::new(Inbox::new(options.max_buffered_bytes));
        let (announcements, announced) = watch::channel(SocketState::Connecting);
        let timeout = options.timeout;
        system::spawn(SocketDriver::new(address, options, inbox.clone(), announcements).run())?;
        Ok(Self(Arc::new(SocketInner::new(inbox, timeout, announced))))
    }

    /// Creates a channel for `topic`. Call [`join`](Channel::join) to join it; the server's `join` callback receives
    /// `payload`.
    ///
    /// A socket has one channel per topic, so joining a second one closes the first and logs a warning. To use a topic
    /// in several places, clone its channel.
    #[must_use]
    pub fn channel(&self, topic: &str, payload: impl IntoPayload) -> Channel {
        let payload = match payload.into_payload() {
            Ok(payload) => ParamSource::Value(payload),
            Err(error) => {
                let error = error.to_string();
                ParamSource::function(move |_| std::future::ready(Err::<Payload, _>(error.clone())))
            }
        };
        Channel::new(self.0.clone(), Topic::from(topic), payload)
    }

    /// The same as [`channel`](Self::channel), with a function that is called for the payload of each join and rejoin,
    /// for example to get a new token. If it fails, the join fails with [`PushError::Params`] and the channel tries
    /// again. The function is also called when a Wingbeat server asks to renew the channel's token.
    #[must_use]
    pub fn channel_with<F, P, E>(
        &self,
        topic: &str,
        payload: impl Fn() -> F + MaybeSend + MaybeSync + 'static,
    ) -> Channel
    where
        F: Future<Output = Result<P, E>> + MaybeSend + 'static,
        P: IntoPayload,
        E: Into<BoxError>,
    {
        self.channel_with_cached(topic, move |_| payload())
    }

    /// The same as [`channel_with`](Self::channel_with), for a function that caches a token. The function gets `true` if
    /// it must skip the cache, because the token was refused or expires within 20 s.
    #[must_use]
    pub fn channel_with_cached<F, P, E>(
        &self,
        topic: &str,
        payload: impl Fn(bool) -> F + MaybeSend + MaybeSync + 'static,
    ) -> Channel
    where
        F: Future<Output = Result<P, E>> + MaybeSend + 'static,
        P: IntoPayload,
        E: Into<BoxError>,
    {
        let payload = ParamSource::function(move |skip_cache| {
            let asked = payload(skip_cache);
            async move { asked.await.map_err(Into::into)?.into_payload().map_err(BoxError::from) }
        });
        Channel::new(self.0.clone(), Topic::from(topic), payload)
    }

    /// Waits until the socket is connected or disconnected, and returns whether it is connected. While attempts to
    /// connect fail, it keeps waiting. Cancel-safe.
    pub async fn opened(&self) -> bool {
        let mut announced = self.0.announced.clone();
        loop {
            let has_announced_open = *announced.borrow_and_update() == SocketState::Open;
            match self.state() {
                SocketState::Disconnected => return false,
                SocketState::Open if has_announced_open => return true,
                SocketState::Open | SocketState::Connecting => {}
            }
            if announced.changed().await.is_err() {
                return false;
            }
        }
    }

    /// Returns the current state, which shows a [`disconnect`](Self::disconnect) or a [`reconnect`](Self::reconnect) at
    /// once.
    #[must_use]
    pub fn state(&self) -> SocketState {
        self.0.inbox.with_states(|states| states.socket())
    }

    /// Sends a heartbeat and returns the time until the server's reply. Cancel-safe.
    ///
    /// # Errors
    /// There is no connection, or it was lost before the reply.
    pub async fn ping(&self) -> Result<Duration, PushError> {
        let (answer, rtt) = oneshot::channel();
        self.0.inbox.send(DriverCommand::Ping(answer));
        rtt.await.unwrap_or(Err(PushError::Closed))
    }

    /// Sends fresh params and a fresh auth token over the open connection, for example because the user's rights have
    /// changed. Refused channels then try again to join. On the standalone server, joined channels renew their own
    /// tokens. A guest reconnects. Cancel-safe.
    ///
    /// If your function fails or the server's refusal is temporary, the client tries again with the delays of a
    /// reconnect, until the server has a new token. [`renewed`](Self::renewed) waits for that.
    ///
    /// Without a connection, or during a `disconnect`, this call fails the unsent pushes of the channels that you have
    /// left, because the next connection may be another user's.
    ///
    /// # Errors
    /// Your function has failed, or the server has refused the token or did not answer in time. Without a connection, the
    /// error is [`PushError::Disconnected`], and the next connection gets a fresh token. If the token belongs to another
    /// user, the error is [`PushError::UserChanged`], and the socket reconnects as that user.
    pub async fn reauth(&self) -> Result<(), PushError> {
        let (answer, reply) = oneshot::channel();
        self.0.inbox.send(DriverCommand::Reauth(Responder::Push(answer)));
        reply.await.unwrap_or(Err(PushError::Closed)).map(drop)
    }

    /// Waits until the server has accepted a token that was fetched after the latest [`reauth`](Self::reauth), whoever
    /// its user is. Returns at once if that has happened, or if you have not called `reauth`. Cancel-safe.
    ///
    /// ```
    /// # use wingbeat_channels_client::*;
    /// # async fn example(socket: Socket) -> Result<(), PushError> {
    /// // This result is only that of the first attempt.
    /// let _ = socket.reauth().await;
    /// socket.renewed().await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`PushError::Timeout`] after the socket's [`timeout`](ClientSocketOptions::with_timeout), and
    /// [`PushError::Disconnected`] if you disconnect meanwhile. The socket may then still be the former user's. After a
    /// timeout the client keeps trying, and you can wait again.
    ///
    /// [`PushError::Refused`] if the server refuses a renewal for good: it refuses even a fresh token, it cannot renew
    /// this socket, or your function has given no token. Later calls fail in the same way, until you call `reauth` again
    /// or the server accepts a new token. If the server refuses a new connection instead, this call times out, and
    /// [`SocketError::TokenRefused`] is reported.
    pub async fn renewed(&self) -> Result<(), PushError> {
        let (answer, reply) = oneshot::channel();
        self.0.inbox.send(DriverCommand::AwaitRenewed(Responder::Push(answer)));
        reply.await.unwrap_or(Err(PushError::Closed)).map(drop)
    }

    /// Disconnects until you call [`reconnect`](Self::reconnect). Earlier messages are still sent. The channels stay
    /// and rejoin after the next connect.
    ///
    /// If pushes wait for a join, the socket first finishes its running attempts to connect and to join. It starts no
    /// further attempt to connect, and stops waiting when these pushes time out. If you call `reconnect` or
    /// `reauth` meanwhile, the unsent pushes of the channels that you have left fail.
    ///
    /// Waits until the connection is closed. Once you have polled the future, the socket disconnects even if you drop
    /// it.
    ///
    /// If the server stops reading or answering, the connection's `write_timeout` and `close_timeout` limit the wait.
    /// With long poll, `long_poll_timeout` does. In a browser, the wait ends after 5 s in which nothing could be sent.
    ///
    /// `close_timeout` also applies to a close with 1000. Answers to questions that are ready are sent before the
    /// close.
    pub async fn disconnect(&self) {
        self.disconnect_with(CloseCode::NORMAL, "").await;
    }

    /// The same as [`disconnect`](Self::disconnect), with a close code and reason. A browser sends only 1000 and 3000
    /// to 4999; with another code the client closes without code and reason, and writes an error to the console.
    pub async fn disconnect_with(&self, code: CloseCode, reason: &str) {
        system::check_close_code(code);
        let (done, is_done) = oneshot::channel();
        self.0.inbox.send(DriverCommand::Disconnect { code, reason: reason.to_owned(), done });
        // An error means that the task has ended, so there is no connection.
        let _ = is_done.await;
    }

    /// Connects again after [`disconnect`](Self::disconnect), or after the server closed with code 1000 while
    /// [reconnecting](ClientSocketOptions::with_reconnects_after_normal_close) after it is turned off. It also ends
    /// the wait before a reconnect, even one for `Retry-After`. While the socket is opening or open, it does nothing.
    pub fn reconnect(&self) {
        self.0.inbox.send(DriverCommand::Connect);
    }

    /// Calls `callback` each time the connection opens, and at once if it is already open.
    pub fn on_open(&self, callback: impl FnMut() + MaybeSend + 'static) -> CallbackRef {
        let mut callback = Sendable::new(callback);
        self.add(|id| SocketListener::Open(id, Box::new(move || (*callback)())))
    }

    /// Calls `callback` each time a connection has ended.
    pub fn on_close(&self, callback: impl FnMut(&ConnectionEnd) + MaybeSend + 'static) -> CallbackRef {
        let mut callback = Sendable::new(callback);
        self.add(|id| SocketListener::Close(id, Box::new(move |end| callback(end))))
    }

    /// Calls `callback` with errors that concern no channel, such as a failed attempt to connect.
    pub fn on_error(&self, callback: impl FnMut(&SocketError) + MaybeSend + 'static) -> CallbackRef {
        let mut callback = Sendable::new(callback);
        self.add(|id| SocketListener::Error(id, Box::new(move |error| callback(error))))
    }

    /// Calls `callback` with every received message, after the callbacks of its channel.
    pub fn on_message(&self, callback: impl FnMut(&Incoming<'_>) + MaybeSend + 'static) -> CallbackRef {
        let mut callback = Sendable::new(callback);
        self.add(|id| SocketListener::Message(id, Box::new(move |message| callback(message))))
    }

    /// Removes a callback of the socket. A call of it that another thread has begun still finishes.
    pub fn off(&self, callback: CallbackRef) {
        self.0.inbox.send(DriverCommand::Forget { channel: None, callback: Some(callback.0), event: None });
    }

    fn add(&self, listener: impl FnOnce(CallbackRef) -> SocketListener) -> CallbackRef {
        let id = CallbackRef(self.0.next_id());
        self.0.inbox.send(DriverCommand::ListenToSocket(listener(id)));
        id
    }
}

impl fmt::Debug for Socket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Socket").field("state", &self.state()).finish_non_exhaustive()
    }
}
