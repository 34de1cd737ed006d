//! A client that is connected through memory instead of a network. It keeps the messages that it receives until an
//! assertion takes them.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::task::{self, Poll, Waker};
use std::time::Duration;

use serde::Serialize;
use serde_json::json;
use tokio::time::timeout;
use wingbeat_phoenix::{IntoPayload, Payload, Topic, events};
use wingbeat_transport::CloseCode;
use wingbeat_transport::in_memory::MemoryClient;
use wingbeat_transport::workers::ConnectionId;

use super::channel::{MessageRef, TestChannel};
use super::endpoint::{Kit, TestEndpoint};
use super::frame::{self, ServerMessage};
use super::types::TypeCheck;
use super::{heartbeats, query};
use crate::access::renewal::RECONNECT_REASON;

/// How long [`TestSocket::close`] waits for the channels to end.
const CLOSE: Duration = Duration::from_secs(5);

/// A connected test client.
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_channels::testing::*;
/// # use wingbeat_channels::*;
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() {
/// # struct UserSocket;
/// # impl Socket for UserSocket {
/// #     type State = ();
/// #     fn channels(_: &mut Routes<Self>) {}
/// #     async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> { Ok(Self) }
/// # }
/// let socket: TestSocket = connect::<UserSocket>(json!({})).await.unwrap();
/// let refusal = socket.join("no such topic", json!({})).await.unwrap_err();
/// assert_eq!(refusal.as_json(), Some(r#"{"reason":"unmatched topic"}"#));
/// socket.close().await;
/// # }
/// ```
///
/// All clones refer to the same client. The connection closes once all clones and all of their channels are dropped.
#[derive(Clone, Debug)]
pub struct TestSocket(pub(super) Rc<TestSocketState>);

#[derive(Debug)]
pub(super) struct TestSocketState {
    pub(super) kit: Rc<Kit>,
    connection: ConnectionId,
    client: Rc<MemoryClient>,
    refs: Cell<u64>,
    /// Received messages that no assertion has taken yet.
    mailbox: RefCell<VecDeque<ServerMessage>>,
    /// The topics that this client has joined, until it finds the end of their channels in the `TestRecorder`.
    joined: RefCell<Vec<Topic>>,
    types: Option<TypeCheck>,
}

impl TestSocket {
    pub(super) fn new(
        kit: Rc<Kit>,
        connection: ConnectionId,
        client: Rc<MemoryClient>,
        types: Option<TypeCheck>,
    ) -> Self {
        Self(Rc::new(TestSocketState {
            kit,
            connection,
            client,
            refs: Cell::new(0),
            mailbox: RefCell::default(),
            joined: RefCell::default(),
            types,
        }))
    }

    /// Returns the endpoint that this client is connected to.
    pub fn endpoint(&self) -> TestEndpoint {
        TestEndpoint(self.0.kit.clone())
    }

    /// Returns the connection's ID, which you can pass to
    /// [`EndpointHandle::list_channels`](crate::EndpointHandle::list_channels), for example.
    pub fn connection(&self) -> ConnectionId {
        self.0.connection
    }

    /// Joins a topic, and returns the reply's payload and the channel. This waits for the reply without a timeout.
    ///
    /// # Errors
    /// Returns the rejection's payload if the join is rejected, or [`Payload::empty`] if the rejection has none.
    ///
    /// # Panics
    /// Panics if the connection closes before the reply arrives, or if `params` can't be serialized.
    pub async fn join(
        &self,
        topic: impl Into<Topic>,
        params: impl IntoPayload,
    ) -> Result<(Payload, TestChannel), Payload> {
        let topic = topic.into();
        let join_ref = self.0.send(None, &topic, events::JOIN, params);
        let Some(reply) = self.0.take(|frame| frame.answers(&topic, &join_ref)).await else {
            panic!("join of {topic} was not answered: {}", self.0.describe_end())
        };
        if reply.event != "ok" {
            return Err(reply.payload);
        }
        self.0.note_join(&topic);
        Ok((reply.payload, TestChannel { client: self.0.clone(), topic, join_ref }))
    }

    /// Like [`join`](Self::join), but first starts recording the topic's broadcasts for
    /// [`assert_broadcast!`](crate::assert_broadcast).
    ///
    /// # Errors
    /// Returns the same errors as [`join`](Self::join).
    pub async fn subscribe_and_join(
        &self,
        topic: impl Into<Topic>,
        params: impl IntoPayload,
    ) -> Result<(Payload, TestChannel), Payload> {
        let topic = topic.into();
        self.endpoint().subscribe(topic.clone());
        self.join(topic, params).await
    }

    /// Sends a heartbeat and waits for the reply.
    ///
    /// # Panics
    /// Panics if the connection closes first.
    pub async fn heartbeat(&self) {
        let topic = Topic::from(events::PHOENIX);
        let message_ref = self.0.send(None, &topic, events::HEARTBEAT, Payload::empty());
        let answered = self.0.take(|frame| frame.answers(&topic, &message_ref)).await;
        assert!(answered.is_some(), "a heartbeat was not answered: {}", self.0.describe_end());
    }

    /// Renews a socket that [expires](crate::Socket::expires_at) with new params and a new auth token, and waits for
    /// the reply.
    ///
    /// Test clients never renew or reconnect automatically. If the server accepts the credentials but [requires a
    /// reconnect](crate::Socket::reauth), this method returns `Ok` once the connection has closed.
    ///
    /// # Errors
    /// Returns the rejection's payload if the renewal is rejected, or [`Payload::empty`] if the rejection has none.
    ///
    /// # Panics
    /// Panics if the connection closes for another reason before the reply arrives, or if `params` doesn't serialize to
    /// a map.
    pub async fn reauth(&self, params: impl Serialize, auth_token: Option<&str>) -> Result<(), Payload> {
        let topic = Topic::from(events::PHOENIX);
        let mut query = query::VSN.to_owned();
        query::push_params(params, &mut query);
        let credentials = json!({ "auth_query": query, "auth_token": auth_token });
        let message_ref = self.0.send(None, &topic, events::REAUTH, credentials);
        let Some(reply) = self.0.take(|frame| frame.answers(&topic, &message_ref)).await else {
            let must_reconnect = self.0.client.closed().is_some_and(|close| close.reason() == RECONNECT_REASON);
            assert!(must_reconnect, "reauth was not answered: {}", self.0.describe_end());
            return Ok(());
        };
        if reply.event == "ok" { Ok(()) } else { Err(reply.payload) }
    }

    /// Sends text unchanged, even if it is not a valid message.
    ///
    /// # Panics
    /// Panics if the connection is closed.
    #[track_caller]
    pub fn send_text(&self, text: &str) {
        let sent = self.0.client.send(wingbeat_transport::Message::Text(text));
        sent.unwrap_or_else(|error| panic!("{text} cannot be sent: {error}"));
    }

    /// Returns the server's close code, or `None` if the client hasn't received a Close frame yet.
    pub fn close_code(&self) -> Option<CloseCode> {
        self.0.client.closed().map(|frame| frame.code())
    }

    /// Waits until the server closes the connection, and returns the close code. Earlier messages stay available to
    /// assertions.
    pub async fn closed(&self) -> CloseCode {
        let client = &self.0;
        client.kit.drive(|cx| client.receive(cx).poll_close_code(client)).await
    }

    /// Closes the connection from the client's side, and waits until all its channels have terminated.
    ///
    /// # Panics
    /// Panics if that takes more than 5 s.
    pub async fn close(&self) {
        let client = &self.0;
        client.client.close(CloseCode::NORMAL, "");
        let over = client.kit.drive(|cx| match client.receive(cx) {
            ReceiveStatus::Closed if client.has_terminated() => Poll::Ready(()),
            _ => Poll::Pending,
        });
        if timeout(CLOSE, over).await.is_err() {
            panic!("channels have not terminated within {CLOSE:?}: {:?}", client.joined.borrow());
        }
    }
}

/// The client's end of the connection of `socket`, for tests that read all messages in their order.
pub fn memory_client(socket: &TestSocket) -> &MemoryClient {
    &socket.0.client
}

/// Whether the client may still receive messages: `Closed` once its connection has closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReceiveStatus {
    Open,
    Closed,
}

impl ReceiveStatus {
    fn poll_close_code(self, client: &TestSocketState) -> Poll<CloseCode> {
        match self {
            Self::Open => Poll::Pending,
            Self::Closed => Poll::Ready(client.client.closed().map_or(CloseCode::ABNORMAL, |frame| frame.code())),
        }
    }
}

impl TestSocketState {
    /// Sends a message, and returns its ref.
    #[track_caller]
    pub(super) fn send(
        &self,
        join_ref: Option<&MessageRef>,
        topic: &Topic,
        event: &str,
        from: impl IntoPayload,
    ) -> MessageRef {
        self.refs.set(self.refs.get() + 1);
        let message_ref = self.refs.get().to_string();
        // The ref of the join is also its `join_ref`.
        let join_ref = match event {
            events::JOIN => Some(message_ref.as_str()),
            _ => join_ref.map(|join_ref| join_ref.0.as_str()),
        };
        if let Some(types) = &self.types {
            types.note_sent(&message_ref, event);
        }
        let payload = from.into_payload().expect("the payload cannot be serialized");
        let message = frame::write(join_ref, &message_ref, topic.as_str(), event, &payload);
        if let Err(error) = self.client.send(message.as_message()) {
            panic!("{event:?} on {topic} cannot be sent: {error}; {}", self.describe_end());
        }
        MessageRef(message_ref)
    }

    /// Moves received messages from the connection to the queue in which assertions look for them.
    pub(super) fn receive(&self, cx: &mut task::Context<'_>) -> ReceiveStatus {
        loop {
            match self.client.poll_recv(cx) {
                Poll::Ready(Some(message)) => {
                    let frame = ServerMessage::read(&message);
                    if heartbeats::is_reply(&frame) {
                        continue;
                    }
                    if let Some(types) = &self.types {
                        types.assert_fits(&frame);
                    }
                    self.mailbox.borrow_mut().push_back(frame);
                }
                Poll::Ready(None) => return ReceiveStatus::Closed,
                Poll::Pending => return ReceiveStatus::Open,
            }
        }
    }

    /// Waits for the first message that is `wanted`; `None` if the connection ends before.
    pub(super) async fn take(&self, wanted: impl Fn(&ServerMessage) -> bool) -> Option<ServerMessage> {
        self.kit
            .drive(|cx| {
                let status = self.receive(cx);
                let mut mailbox = self.mailbox.borrow_mut();
                match mailbox.iter().position(&wanted).and_then(|index| mailbox.remove(index)) {
                    Some(frame) => Poll::Ready(Some(frame)),
                    None if status == ReceiveStatus::Closed => Poll::Ready(None),
                    None => Poll::Pending,
                }
            })
            .await
    }

    /// The received messages that no assertion has taken, oldest first.
    pub(super) fn unexpected(&self) -> Vec<ServerMessage> {
        self.mailbox.borrow().iter().cloned().collect()
    }

    pub(super) fn describe_end(&self) -> String {
        match self.client.closed() {
            Some(frame) if frame.code() == CloseCode::PROTOCOL_ERROR => {
                "the connection is closed with 1002, as after the idle timeout; to keep it open, connect with \
                 `connecting().heartbeats()`"
                    .to_owned()
            }
            Some(frame) => format!("the connection is closed with {}", frame.code().value()),
            None => "the connection is open".to_owned(),
        }
    }

    pub(super) fn is_closed(&self) -> bool {
        self.client.closed().is_some()
    }

    /// If the join of `topic` has succeeded, remembers its channel, so that `TestSocket::close` waits until it has
    /// terminated.
    fn note_join(&self, topic: &Topic) {
        let joined = &mut self.kit.recorder.state.lock().joined;
        if let Some(index) = joined.iter().position(|(connection, of)| *connection == self.connection && of == topic) {
            self.joined.borrow_mut().push(joined.swap_remove(index).1);
        }
    }

    /// Whether every channel that this client has joined has ended.
    fn has_terminated(&self) -> bool {
        let mut state = self.kit.recorder.state.lock();
        let mut joined = self.joined.borrow_mut();
        state.terminated.retain(|(connection, topic)| {
            let index = joined.iter().position(|joined| *connection == self.connection && joined == topic);
            let Some(index) = index else { return true };
            joined.swap_remove(index);
            false
        });
        joined.is_empty()
    }
}

/// Receives the messages that the test has not read, so that they are also checked against the types that their routes
/// declare.
impl Drop for TestSocketState {
    fn drop(&mut self) {
        if self.types.is_some() && !std::thread::panicking() {
            self.receive(&mut task::Context::from_waker(Waker::noop()));
        }
    }
}

impl ServerMessage {
    pub(super) fn answers(&self, topic: &Topic, message_ref: &MessageRef) -> bool {
        self.is_reply && self.topic == topic.as_str() && self.message_ref == format!("{:?}", message_ref.0)
    }
}
