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

/// A connection to a Phoenix or Wingbeat server that carries any number of channels and reconnects automatically.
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
/// Clones share the same socket. It runs in a background task on the tokio runtime or on the browser's event loop. When
/// its last clone and its last channel are dropped, it closes the connection with code 1000.
///
/// # Order of calls
/// Calls take effect in order, even if there's no `await` between them:
///
/// - `state` immediately reflects a `join`, `leave`, `disconnect` or `reconnect`.
/// - After [`reconnect`](Self::reconnect), [`opened`](Self::opened) waits for the new connection.
/// - A newly registered callback receives the next message. A callback receives nothing after `off` or `leave`, unless
///   another thread has already started delivering a message to it.
/// - An `async` method such as [`disconnect`](Self::disconnect) takes effect when it is first polled.
///
/// # Logging
/// If you don't set callbacks for errors, the client logs a warning with the cause instead: when an outage begins or
/// has a new cause for 5 s, when a join keeps failing, and when a channel crashes or the server closes it. Setting
/// [`on_error`](Self::on_error) replaces the warning about failed connection attempts.
#[derive(Clone)]
pub struct Socket(Arc<SocketInner>);

impl Socket {
    /// Connects to the socket mounted at `url`, such as `wss://example.org/socket`, and reconnects whenever the
    /// connection is lost. This function returns immediately. To wait for the connection, use [`opened`](Self::opened).
    /// A username and password in the URL are sent as `Authorization: Basic`.
    ///
    /// In a browser, `url` may be a path on the server of the page, such as `/socket`, and must have no user or
    /// password.
    ///
    /// # Errors
    /// Returns an error if `url` is invalid, or there is no tokio runtime. Failed connection attempts are reported to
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
    /// A socket has one channel per topic, so joining a second one fails with [`PushError::AlreadyJoined`]. To use a
    /// topic in several places, clone its channel. To join with a different payload, leave the first channel.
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

    /// Like [`channel`](Self::channel), but with a function that is called for the payload of each join and rejoin, for
    /// example to get a new token. If it fails, the join fails with [`PushError::Params`] and the channel tries again.
    /// The function is also called when a Wingbeat server asks to renew the channel's token.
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

    /// Like [`channel_with`](Self::channel_with), but for a function that caches a token. The function gets `true` if
    /// it must skip the cache, because the token was rejected or expires within 20 s.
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

    /// Waits until the socket is connected or disconnected, and returns whether it is connected. It keeps waiting while
    /// connection attempts fail. This method is cancel-safe.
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

    /// Returns the current state. It immediately reflects a [`disconnect`](Self::disconnect) or a
    /// [`reconnect`](Self::reconnect).
    #[must_use]
    pub fn state(&self) -> SocketState {
        self.0.inbox.with_states(|states| states.socket())
    }

    /// Sends a heartbeat and returns the time until the server's reply. This method is cancel-safe.
    ///
    /// # Errors
    /// Returns an error if there is no connection, or it was lost before the reply.
    pub async fn ping(&self) -> Result<Duration, PushError> {
        let (answer, rtt) = oneshot::channel();
        self.0.inbox.send(DriverCommand::Ping(answer));
        rtt.await.unwrap_or(Err(PushError::Closed))
    }

    /// Sends fresh params and a fresh auth token over the open connection.
    ///
    /// Call this when the user's permissions have changed, for example. Channels that were rejected then try to join
    /// again. On the standalone server, joined channels renew their own tokens, and a guest reconnects.
    ///
    /// If your function fails or the server's rejection is temporary, the client retries with the reconnect delays
    /// until the server has a new token. To wait for that, use [`renewed`](Self::renewed).
    ///
    /// If the socket is disconnected or disconnecting, this call fails the unsent pushes of any channels that you have
    /// left, because the next connection may belong to a different user.
    ///
    /// This method is cancel-safe.
    ///
    /// # Errors
    /// Returns an error if your function fails, or if the server rejects the token or doesn't reply in time.
    ///
    /// Returns [`PushError::Disconnected`] if there is no connection. The next connection then uses a fresh token.
    ///
    /// Returns [`PushError::Lost`] if the server closes the connection, which a Rust server does if the new token
    /// changes the user's permissions. The socket then reconnects with the new token.
    ///
    /// Returns [`PushError::UserChanged`] if the token belongs to a different user. The socket then reconnects as that
    /// user.
    pub async fn reauth(&self) -> Result<(), PushError> {
        let (answer, reply) = oneshot::channel();
        self.0.inbox.send(DriverCommand::Reauth(Responder::Push(answer)));
        reply.await.unwrap_or(Err(PushError::Closed)).map(drop)
    }

    /// Waits until the server has accepted a token that was fetched after the latest [`reauth`](Self::reauth), no
    /// matter which user it belongs to.
    ///
    /// Returns immediately if that has already happened, or if you haven't called `reauth`. This method is cancel-safe.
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
    /// # Switch users
    /// To switch users on the same socket:
    ///
    /// - Leave the previous user's channels, so that none of their pending pushes are sent as the next user.
    /// - Make your token function return the new token, and call `reauth`.
    /// - If you disconnected on logout, call [`reconnect`](Self::reconnect).
    /// - Await `renewed`. Don't join or push until it succeeds, because until then the socket may still belong to the
    ///   previous user.
    ///
    /// # Errors
    /// Returns [`PushError::Timeout`] after the socket's [`timeout`](ClientSocketOptions::with_timeout), and
    /// [`PushError::Disconnected`] if you disconnect while waiting. In both cases, the socket may still belong to the
    /// previous user. After a timeout, the client keeps trying, and you can call this method again.
    ///
    /// Returns [`PushError::Refused`] if the renewal has failed permanently: the server rejects even a fresh token, the
    /// server can't renew this socket, or your function returned no token. Later calls fail in the same way until you
    /// call `reauth` again or the server accepts a new token. If the server rejects a new connection instead, this call
    /// times out, and the socket reports [`SocketError::TokenRefused`].
    pub async fn renewed(&self) -> Result<(), PushError> {
        let (answer, reply) = oneshot::channel();
        self.0.inbox.send(DriverCommand::AwaitRenewed(Responder::Push(answer)));
        reply.await.unwrap_or(Err(PushError::Closed)).map(drop)
    }

    /// Disconnects the socket until you call [`reconnect`](Self::reconnect), and waits for the connection to close.
    ///
    /// Earlier messages and finished answers to the server's questions are still sent. The socket keeps its channels,
    /// and they rejoin when it reconnects. Once you have polled the future, the socket disconnects even if you drop it.
    ///
    /// # Pending pushes
    /// If pushes are waiting for a join, the socket first finishes any connection or join attempt that is already
    /// underway. It starts no new connection attempt, and it stops waiting when those pushes time out. If you call
    /// `reconnect` or `reauth` in the meantime, the unsent pushes of any channels that you have left fail.
    ///
    /// # Timeouts
    /// If the server stops reading or responding, the connection's `write_timeout` and `close_timeout` limit the wait.
    /// Unlike in the WebSocket client, `close_timeout` also applies when closing with code 1000. With long polling,
    /// `long_poll_timeout` limits the wait. In a browser, the wait ends after 5 s in which nothing could be sent.
    pub async fn disconnect(&self) {
        self.disconnect_with(CloseCode::NORMAL, "").await;
    }

    /// Like [`disconnect`](Self::disconnect), but with a close code and reason. A browser can send only 1000 and the
    /// codes from 3000 to 4999. With any other code, the client closes without a code or reason, and writes an error to
    /// the console.
    pub async fn disconnect_with(&self, code: CloseCode, reason: &str) {
        system::check_close_code(code);
        let (done, is_done) = oneshot::channel();
        self.0.inbox.send(DriverCommand::Disconnect { code, reason: reason.to_owned(), done });
        // An error means that the task has ended, so there is no connection.
        let _ = is_done.await;
    }

    /// Reconnects a socket that is disconnected or waiting to reconnect.
    ///
    /// Call this after [`disconnect`](Self::disconnect). It also skips the current reconnect delay, even one that the
    /// server requested with `Retry-After`. If the socket is opening or already open, this does nothing.
    pub fn reconnect(&self) {
        self.0.inbox.send(DriverCommand::Connect);
    }

    /// Calls `callback` each time the connection opens, and immediately if it is already open.
    pub fn on_open(&self, callback: impl FnMut() + MaybeSend + 'static) -> CallbackRef {
        let mut callback = Sendable::new(callback);
        self.add(|id| SocketListener::Open(id, Box::new(move || (*callback)())))
    }

    /// Calls `callback` each time a connection has ended.
    pub fn on_close(&self, callback: impl FnMut(&ConnectionEnd) + MaybeSend + 'static) -> CallbackRef {
        let mut callback = Sendable::new(callback);
        self.add(|id| SocketListener::Close(id, Box::new(move |end| callback(end))))
    }

    /// Calls `callback` with errors that don't belong to a channel, such as a failed connection attempt.
    pub fn on_error(&self, callback: impl FnMut(&SocketError) + MaybeSend + 'static) -> CallbackRef {
        let mut callback = Sendable::new(callback);
        self.add(|id| SocketListener::Error(id, Box::new(move |error| callback(error))))
    }

    /// Calls `callback` with every received message, after the callbacks of its channel.
    pub fn on_message(&self, callback: impl FnMut(&Incoming<'_>) + MaybeSend + 'static) -> CallbackRef {
        let mut callback = Sendable::new(callback);
        self.add(|id| SocketListener::Message(id, Box::new(move |message| callback(message))))
    }

    /// Removes a callback from the socket. If another thread is already running the callback, that call still finishes.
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
