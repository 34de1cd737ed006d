//! The application's side of a running client: its callbacks, and the two queues that its handles fill.
//!
//! A `Handle` sends commands, such as "send" or "close", and infos. An info is a value of the application's own type,
//! which the task passes to `Client::handle_info`.

use std::panic::AssertUnwindSafe;

use futures_util::FutureExt as _;
use tokio::sync::mpsc;
use tokio::task::coop::unconstrained;
use wingbeat_websocket::OwnedMessage;

use super::Client;
use super::context::RunningCallback;
use super::handle::HandleCommand;
use super::unsent::Unsent;
use crate::error::ClientSendError;

pub(super) struct Application<C: Client> {
    pub(super) id: u64,
    pub(super) client: C,
    pub(super) commands: Commands,
    pub(super) infos: mpsc::Receiver<C::Info>,
}

pub(super) struct Commands {
    pub(super) queue: mpsc::Receiver<HandleCommand>,
    /// Whether the application has stopped the client, which then ends without a call of `handle_disconnect`.
    pub(super) is_stopped: bool,
}

impl<C: Client> Application<C> {
    /// Runs callbacks, and records meanwhile that a callback of this client is running.
    pub(super) fn call(&mut self, call: impl FnOnce(&mut C)) {
        let _calling = RunningCallback::begin(self.id);
        call(&mut self.client);
    }

    /// Runs a callback of a client that is ending, which a panic must not interrupt.
    pub(super) fn call_at_end(&mut self, callback: &str, call: impl FnOnce(&mut Self)) {
        if std::panic::catch_unwind(AssertUnwindSafe(|| call(self))).is_err() {
            tracing::error!(client = std::any::type_name::<C>(), "{callback} panicked");
        }
    }

    pub(super) fn give_back(&mut self, messages: Vec<OwnedMessage>, infos: Vec<C::Info>) {
        if !messages.is_empty() || !infos.is_empty() {
            self.call(|client| client.handle_unsent(Unsent { messages, infos }));
        }
    }

    /// Closes the queue of infos, and returns every info that it has accepted.
    pub(super) fn take_infos(&mut self) -> Vec<C::Info> {
        self.infos.close();
        let mut infos = Vec::new();
        loop {
            match unconstrained(self.infos.recv()).now_or_never() {
                Some(Some(info)) => infos.push(info),
                Some(None) => return infos,
                // Another thread is in the middle of `Handle::info`, and has already reserved its place.
                None => std::thread::yield_now(),
            }
        }
    }
}

impl Commands {
    /// Takes the commands while there is no connection, and fails each `Send` and `Ping` with `error`. Returns when the
    /// application closes or stops the client.
    pub(super) async fn await_close(&mut self, error: ClientSendError) {
        while let Some(command) = self.queue.recv().await {
            match command {
                HandleCommand::Send(_, answer) | HandleCommand::Ping(_, answer) => {
                    let _ = answer.send(Err(error.clone()));
                }
                HandleCommand::Close(..) => return,
                HandleCommand::Stop => {
                    self.is_stopped = true;
                    return;
                }
            }
        }
        // All handles are dropped. The client keeps running, and no request to stop can arrive any more.
        std::future::pending::<()>().await;
    }
}
