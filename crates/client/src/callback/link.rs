//! One connection of a client: it passes input and infos to the callbacks, and carries out the commands of handles.

use std::collections::VecDeque;

use tokio::sync::oneshot;
use wingbeat_websocket::deflate::Compression;
use wingbeat_websocket::{CloseCode, Message, OwnedMessage, Received};

use super::Client;
use super::application::Application;
use super::context::ClientContext;
use super::end::Reason;
use super::handle::HandleCommand;
use super::login::Login;
use super::unsent::UnwrittenMessages;
use crate::error::ClientSendError;
use crate::outages::Outages;
use crate::websocket::{Progress, WebSocket};

/// The number of infos that are delivered before the socket is polled again.
const MAX_INFOS_AT_ONCE: usize = 64;
/// Infos stay in their queue while this much output waits, in bytes. So a slow server slows down their producer.
const MAX_OUTPUT_BYTES_FOR_INFOS: usize = 64 << 10;

pub(super) struct Link {
    socket: WebSocket,
    login: Login,
    /// The callers that wait until their messages are written. Each has the position in the output at which its last
    /// message ends.
    pending: VecDeque<(u64, oneshot::Sender<Result<(), ClientSendError>>)>,
    unwritten: UnwrittenMessages,
}

/// How a connection ended.
pub(super) struct LinkEnd {
    pub(super) reason: Reason,
    pub(super) is_close_requested: bool,
    pub(super) unwritten: Vec<OwnedMessage>,
}

impl Link {
    pub(super) fn new(socket: WebSocket) -> Self {
        Self { socket, login: Login::Done, pending: VecDeque::new(), unwritten: UnwrittenMessages::default() }
    }

    /// Calls `handle_connect`, and delivers the input that has arrived with the server's response.
    pub(super) fn open<C: Client>(&mut self, application: &mut Application<C>) {
        let WebSocket { response, state, .. } = &mut self.socket;
        let cx = &mut ClientContext { state, login: &mut self.login, unwritten: None };
        application.call(|client| client.handle_connect(response, cx));
        self.deliver_input(application);
    }

    pub(super) const fn is_logged_in(&self) -> bool {
        self.login.is_done()
    }

    /// Waits for the next event, and handles it. Returns false if the caller must [`finish`](Self::finish) the link.
    pub(super) async fn step<C: Client>(&mut self, application: &mut Application<C>, outages: &mut Outages) -> bool {
        if matches!(self.login, Login::Failed(_)) {
            return false;
        }
        // Wake up when the oldest pending send is written, or else when the copies of unwritten messages can be freed
        // or the output has space for infos again.
        let until = match self.pending.front() {
            Some((until, _)) => Some(*until),
            None if self.unwritten.bytes() > 0 || self.is_congested() => Some(self.socket.state.fed_until()),
            None => None,
        };
        let takes_infos = self.takes_infos();
        tokio::select! {
            progress = self.socket.progress_until(until) => {
                if progress == Progress::Closed {
                    return false;
                }
            }
            Some(command) = application.commands.queue.recv() => self.handle_command(command, application, outages),
            Some(info) = application.infos.recv(), if takes_infos => self.deliver_infos(info, application),
            () = self.login.await_timeout() => {}
            () = outages.log.await_recovery() => {}
        }
        self.settle_written();
        self.deliver_input(application);
        true
    }

    /// Answers all callers that still wait. If the connection has not ended yet, it ends now with `code`.
    pub(super) fn finish(mut self, code: CloseCode) -> LinkEnd {
        let is_close_requested = self.socket.state.is_close_requested();
        self.socket.abandon(code, "");
        self.settle_written();
        for (_, answer) in self.pending {
            let _ = answer.send(Err(ClientSendError::Lost));
        }
        let closed = self.socket.outcome().cloned().expect("it was abandoned");
        let reason = match self.login {
            Login::Failed(reason) => reason,
            Login::Done | Login::Pending { .. } => Reason::Closed(closed),
        };
        LinkEnd { reason, is_close_requested, unwritten: self.unwritten.into_messages() }
    }

    /// Delivers all received messages and control frames.
    fn deliver_input<C: Client>(&mut self, application: &mut Application<C>) {
        let WebSocket { input, state, .. } = &mut self.socket;
        let login = &mut self.login;
        application.call(|client| {
            while let Some(received) = state.take(input) {
                let cx = &mut ClientContext { state, login, unwritten: None };
                match received {
                    Received::Text(text) => client.handle_message(Message::Text(&text), cx),
                    Received::Binary(bytes) => client.handle_message(Message::Binary(&bytes), cx),
                    Received::Ping(payload) => client.handle_ping(&payload, cx),
                    Received::Pong(payload) => client.handle_pong(&payload, cx),
                    Received::Close(_) => {}
                }
            }
        });
    }

    fn deliver_info<C: Client>(&mut self, info: C::Info, application: &mut Application<C>) {
        let unwritten = Some(&mut self.unwritten);
        let cx = &mut ClientContext { state: &mut self.socket.state, login: &mut self.login, unwritten };
        application.call(|client| client.handle_info(info, cx));
    }

    /// Passes `first` to `handle_info`, and then further infos from the queue while the output has space.
    fn deliver_infos<C: Client>(&mut self, first: C::Info, application: &mut Application<C>) {
        self.deliver_info(first, application);
        for _ in 0..MAX_INFOS_AT_ONCE {
            if !self.takes_infos() {
                break;
            }
            let Ok(info) = application.infos.try_recv() else { break };
            self.deliver_info(info, application);
        }
    }

    /// Starts the closing handshake. A connection that is logged in first gets all infos that were sent before.
    fn close<C: Client>(&mut self, code: CloseCode, reason: &str, application: &mut Application<C>) {
        // These infos were accepted, so their messages must not fail. The length of the queue limits them.
        self.socket.state.max_output_bytes = usize::MAX;
        for _ in 0..application.infos.len() {
            if self.is_usable()
                && let Ok(info) = application.infos.try_recv()
            {
                self.deliver_info(info, application);
            }
        }
        self.socket.state.close(code, reason);
    }

    fn handle_command<C: Client>(
        &mut self,
        command: HandleCommand,
        application: &mut Application<C>,
        outages: &Outages,
    ) {
        let state = &mut self.socket.state;
        let (sent, answer) = match command {
            HandleCommand::Send(_, answer) if !self.login.is_done() => (Err(outages.send_error()), answer),
            HandleCommand::Send(messages, answer) => {
                let sent = messages.iter().try_for_each(|message| state.feed(message.as_message(), Compression::Auto));
                (sent, answer)
            }
            HandleCommand::Ping(payload, answer) => (state.feed_ping(&payload), answer),
            HandleCommand::Close(code, reason) => return self.close(code, &reason, application),
            HandleCommand::Stop => {
                application.commands.is_stopped = true;
                return self.close(CloseCode::GOING_AWAY, "", application);
            }
        };
        match sent {
            Ok(()) => self.pending.push_back((state.fed_until(), answer)),
            Err(error) => {
                let _ = answer.send(Err(error));
            }
        }
    }

    /// Reports success to the callers whose messages are written, and frees the copies of written messages.
    fn settle_written(&mut self) {
        let written = self.socket.state.written_until();
        self.unwritten.handle_written(written);
        while let Some((_, answer)) = self.pending.pop_front_if(|(until, _)| *until <= written) {
            let _ = answer.send(Ok(()));
        }
    }

    /// Whether the connection is logged in and open. Once it is closing, infos wait for the next one.
    fn is_usable(&self) -> bool {
        self.login.is_done() && self.socket.state.can_send()
    }

    /// Whether so much output waits that infos must stay in their queue.
    fn is_congested(&self) -> bool {
        let waiting = self.socket.waiting_bytes().max(self.unwritten.bytes());
        waiting > MAX_OUTPUT_BYTES_FOR_INFOS.min(self.socket.state.max_output_bytes / 2)
    }

    /// Whether `handle_info` may be called now.
    fn takes_infos(&self) -> bool {
        self.is_usable() && !self.is_congested()
    }
}
