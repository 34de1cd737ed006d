//! The application's callbacks and event queues. Each callback runs within [`call`], which catches its panic.

use std::sync::Arc;

use wingbeat_phoenix::{Incoming, Payload, RawPayload};

use crate::callback::call;
use crate::error::{ChannelError, PushError, SocketError};
use crate::history::HistoryState;
use crate::inbox::Inbox;
use crate::questions::QuestionHandler;
use crate::queue::{EventStreamQueue, QueueWriter, ReceivedEvent};
use crate::session::ChannelId;
use crate::state::ConnectionEnd;

/// Identifies a callback so that you can remove it with [`Channel::off`](crate::Channel::off) or
/// [`Socket::off`](crate::Socket::off).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct CallbackRef(pub(crate) u64);

type OnEvent = Box<dyn FnMut(&ReceivedEvent<'_>) + Send>;
type OnJoinResult = Box<dyn FnMut(&Result<Payload, PushError>) + Send>;
type Hook = Box<dyn FnMut(&str, RawPayload<'_>) -> Option<Payload> + Send>;

/// One callback or event queue of a channel.
pub(crate) enum ChannelListener {
    Event(CallbackRef, Box<str>, OnEvent),
    Question(CallbackRef, Box<str>, QuestionHandler),
    Queue(QueueWriter),
    Join(CallbackRef, OnJoinResult),
    Error(CallbackRef, Box<dyn FnMut(&ChannelError) + Send>),
    History(CallbackRef, Box<dyn FnMut(HistoryState) + Send>),
    Close(CallbackRef, Box<dyn FnMut() + Send>),
    /// The client's own callback for [`ChannelError::Revoked`].
    Revocation(Box<dyn FnMut() + Send>),
    Hook(Hook),
}

impl ChannelListener {
    /// Whether this is the callback whose `CallbackRef` is `callback`, or a callback of `event`.
    fn is_named(&self, callback: Option<u64>, event: Option<&str>) -> bool {
        match self {
            Self::Event(CallbackRef(id), name, _) => callback == Some(*id) || event == Some(&**name),
            Self::Question(CallbackRef(id), ..)
            | Self::Join(CallbackRef(id), _)
            | Self::Error(CallbackRef(id), _)
            | Self::History(CallbackRef(id), _)
            | Self::Close(CallbackRef(id), _) => callback == Some(*id),
            Self::Queue(_) | Self::Revocation(_) | Self::Hook(_) => false,
        }
    }
}

/// One callback of the socket.
pub(crate) enum SocketListener {
    Open(CallbackRef, Box<dyn FnMut() + Send>),
    Close(CallbackRef, Box<dyn FnMut(&ConnectionEnd) + Send>),
    Error(CallbackRef, Box<dyn FnMut(&SocketError) + Send>),
    Message(CallbackRef, Box<dyn FnMut(&Incoming<'_>) + Send>),
}

impl SocketListener {
    fn is_named(&self, callback: Option<u64>) -> bool {
        let (Self::Open(CallbackRef(id), _)
        | Self::Close(CallbackRef(id), _)
        | Self::Error(CallbackRef(id), _)
        | Self::Message(CallbackRef(id), _)) = self;
        callback == Some(*id)
    }
}

/// All callbacks and event queues of one channel, in the order in which they were added.
pub(crate) struct ChannelListeners {
    channel: ChannelId,
    inbox: Arc<Inbox>,
    listeners: Vec<ChannelListener>,
    hook: Option<Hook>,
}

impl ChannelListeners {
    pub(crate) const fn new(channel: ChannelId, inbox: Arc<Inbox>) -> Self {
        Self { channel, inbox, listeners: Vec::new(), hook: None }
    }

    /// The listeners to call. The iterator checks each one at its turn, because an earlier callback may remove it.
    fn current(&mut self) -> impl Iterator<Item = &mut ChannelListener> {
        self.listeners.iter_mut().filter(|listener| {
            !self.inbox.removes(Some(self.channel), |callback, event| listener.is_named(callback, event))
        })
    }

    pub(crate) fn add(&mut self, listener: ChannelListener) {
        match listener {
            ChannelListener::Hook(hook) => self.hook = Some(hook),
            ChannelListener::Question(id, event, handler) => {
                // A question has only one handler, so the new one replaces the old one.
                self.listeners
                    .retain(|other| !matches!(other, ChannelListener::Question(_, name, _) if *name == event));
                self.listeners.push(ChannelListener::Question(id, event, handler));
            }
            listener => self.listeners.push(listener),
        }
    }

    /// Removes the callback whose `CallbackRef` is `callback`, or all callbacks of `event`.
    pub(crate) fn forget(&mut self, callback: Option<u64>, event: Option<&str>) {
        self.listeners.retain(|listener| !listener.is_named(callback, event));
    }

    /// The handler that `Channel::answer` has set for the server's question `event`.
    pub(crate) fn handler(&mut self, event: &str) -> Option<&mut QuestionHandler> {
        self.listeners.iter_mut().find_map(|listener| match listener {
            ChannelListener::Question(_, name, handler) if **name == *event => Some(handler),
            _ => None,
        })
    }

    pub(crate) fn has_callback(&self, event: &str) -> bool {
        self.listeners.iter().any(|listener| matches!(listener, ChannelListener::Event(_, name, _) if **name == *event))
    }

    pub(crate) fn has(&self, is_wanted: fn(&ChannelListener) -> bool) -> bool {
        self.listeners.iter().any(is_wanted)
    }

    pub(crate) const fn has_hook(&self) -> bool {
        self.hook.is_some()
    }

    /// Lets the hook of `Channel::on_message` replace the payload. Returns `None` if there is no hook or if it leaves
    /// the payload unchanged.
    pub(crate) fn apply_hook(&mut self, event: &str, payload: RawPayload<'_>) -> Option<Payload> {
        let hook = self.hook.as_mut()?;
        let mut changed = None;
        call(|| changed = hook(event, payload));
        changed
    }

    /// Passes an event to its callbacks and to the event queues. Adds to `full` each queue that is now full, and whose
    /// reader the socket's task should wait for.
    pub(crate) fn handle_event(&mut self, received: &ReceivedEvent<'_>, full: &mut Vec<Arc<EventStreamQueue>>) {
        // A queue is abandoned when the application has dropped its `Events` stream.
        let mut has_abandoned_queue = false;
        for listener in self.current() {
            match listener {
                ChannelListener::Event(_, event, callback) if **event == *received.event => call(|| callback(received)),
                ChannelListener::Queue(queue) if queue.is_abandoned() => has_abandoned_queue = true,
                ChannelListener::Queue(queue) => {
                    let must_wait = queue.push(received);
                    if must_wait {
                        full.push(queue.0.clone());
                    }
                }
                _ => {}
            }
        }
        if has_abandoned_queue {
            let is_wanted =
                |listener: &ChannelListener| !matches!(listener, ChannelListener::Queue(queue) if queue.is_abandoned());
            self.listeners.retain(is_wanted);
        }
    }

    pub(crate) fn handle_joined(&mut self, answer: &Result<Payload, PushError>) {
        for listener in self.current() {
            if let ChannelListener::Join(_, callback) = listener {
                call(|| callback(answer));
            }
        }
    }

    pub(crate) fn handle_error(&mut self, error: &ChannelError) {
        for listener in self.current() {
            match listener {
                ChannelListener::Error(_, callback) => call(|| callback(error)),
                ChannelListener::Revocation(callback) if matches!(error, ChannelError::Revoked) => callback(),
                _ => {}
            }
        }
    }

    /// Tells the event streams that the channel has reached this position in the history. `state` is set after a join, or
    /// if the server dropped messages. Returns whether the channel has a stream.
    pub(crate) fn move_streams(
        &mut self,
        position: &str,
        state: Option<HistoryState>,
        full: &mut Vec<Arc<EventStreamQueue>>,
    ) -> bool {
        let mut has_stream = false;
        for listener in self.current() {
            if let ChannelListener::Queue(queue) = listener {
                has_stream |= !queue.is_abandoned();
                let must_wait = queue.move_to(position, state);
                if must_wait {
                    full.push(queue.0.clone());
                }
            }
        }
        has_stream
    }

    /// Calls the callbacks of `Channel::on_history`. Returns whether there is one.
    pub(crate) fn handle_history(&mut self, state: HistoryState) -> bool {
        let mut has_callback = false;
        for listener in self.current() {
            if let ChannelListener::History(_, callback) = listener {
                has_callback = true;
                call(|| callback(state));
            }
        }
        has_callback
    }

    pub(crate) fn handle_close(&mut self) {
        for listener in self.current() {
            match listener {
                ChannelListener::Close(_, callback) => call(callback),
                ChannelListener::Queue(queue) => queue.close(),
                _ => {}
            }
        }
    }
}

/// All callbacks of the socket.
pub(crate) struct SocketListeners {
    inbox: Arc<Inbox>,
    listeners: Vec<SocketListener>,
}

impl SocketListeners {
    pub(crate) const fn new(inbox: Arc<Inbox>) -> Self {
        Self { inbox, listeners: Vec::new() }
    }

    /// See [`ChannelListeners::current`].
    fn current(&mut self) -> impl Iterator<Item = &mut SocketListener> {
        self.listeners
            .iter_mut()
            .filter(|listener| !self.inbox.removes(None, |callback, _| listener.is_named(callback)))
    }

    pub(crate) fn add(&mut self, listener: SocketListener) {
        self.listeners.push(listener);
    }

    pub(crate) fn forget(&mut self, callback: Option<u64>) {
        self.listeners.retain(|listener| !listener.is_named(callback));
    }

    pub(crate) fn handle_open(&mut self) {
        for listener in self.current() {
            if let SocketListener::Open(_, callback) = listener {
                call(callback);
            }
        }
    }

    pub(crate) fn handle_close(&mut self, closed: &ConnectionEnd) {
        for listener in self.current() {
            if let SocketListener::Close(_, callback) = listener {
                call(|| callback(closed));
            }
        }
    }

    pub(crate) fn handle_error(&mut self, error: &SocketError) {
        for listener in self.current() {
            if let SocketListener::Error(_, callback) = listener {
                call(|| callback(error));
            }
        }
    }

    pub(crate) fn want_errors(&self) -> bool {
        self.listeners.iter().any(|listener| matches!(listener, SocketListener::Error(..)))
    }

    pub(crate) fn want_ends(&self) -> bool {
        self.listeners.iter().any(|listener| matches!(listener, SocketListener::Close(..)))
    }

    /// Whether the application has set a callback with `Socket::on_message`, which must get every received message.
    pub(crate) fn want_messages(&self) -> bool {
        self.listeners.iter().any(|listener| matches!(listener, SocketListener::Message(..)))
    }

    pub(crate) fn handle_message(&mut self, message: &Incoming<'_>) {
        for listener in self.current() {
            if let SocketListener::Message(_, callback) = listener {
                call(|| callback(message));
            }
        }
    }
}
