//! A handler made of functions. It logs all its callbacks, and the test reads them in order. Many tests compare these
//! lines, so their form must not change.

use std::sync::mpsc::{Receiver, Sender, channel};

use wingbeat_testkit::PATIENCE;
use wingbeat_transport::{Closed, Context, Handler, Info, Message, Server, SocketOptions};

use super::{TestServer, config};

/// What a handler does in each callback; by default nothing.
#[derive(Clone, Copy)]
pub(crate) struct Callbacks {
    pub(crate) open: fn(&mut Context<'_>),
    pub(crate) message: fn(Message<'_>, &mut Context<'_>),
    pub(crate) ping: fn(&[u8], &mut Context<'_>),
    pub(crate) pong: fn(&[u8], &mut Context<'_>),
    pub(crate) info: fn(Info, &mut Context<'_>),
    pub(crate) close: fn(&Closed, &mut Context<'_>),
}

impl Default for Callbacks {
    fn default() -> Self {
        Self { open: |_| {}, message: |_, _| {}, ping: |_, _| {}, pong: |_, _| {}, info: |_, _| {}, close: |_, _| {} }
    }
}

/// Logs each callback, and then calls the function for it.
pub(crate) struct Logged {
    log: Sender<String>,
    acts: Callbacks,
}

/// Receives the log of the handlers.
pub(crate) struct Log(Receiver<String>);

impl Log {
    pub(crate) fn next(&self) -> String {
        self.0.recv_timeout(PATIENCE).expect("a callback")
    }

    #[track_caller]
    pub(crate) fn expect(&self, line: &str) {
        assert_eq!(self.next(), line);
    }

    /// All lines that the test has not read yet.
    pub(crate) fn rest(&self) -> Vec<String> {
        self.0.try_iter().collect()
    }
}

/// Makes handlers that share one log.
pub(crate) fn logged(acts: Callbacks) -> (impl Fn() -> Logged + Clone + Send + Sync, Log) {
    let (log, lines) = channel();
    (move || Logged { log: log.clone(), acts }, Log(lines))
}

/// A server with such a handler at `/`.
pub(crate) fn log_server(options: SocketOptions, acts: Callbacks) -> (TestServer, Log) {
    let (make, log) = logged(acts);
    (TestServer::start(Server::new(config()).handler("/", options, move |_| Ok(make()))), log)
}

impl Logged {
    fn tell(&self, line: impl Into<String>) {
        let _ = self.log.send(line.into());
    }
}

impl Handler for Logged {
    fn handle_open(&mut self, cx: &mut Context<'_>) {
        self.tell("open");
        (self.acts.open)(cx);
    }

    fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
        match message {
            Message::Text(text) => self.tell(format!("text {text}")),
            Message::Binary(bytes) => self.tell(format!("binary {}", bytes.len())),
        }
        (self.acts.message)(message, cx);
    }

    fn handle_ping(&mut self, payload: &[u8], cx: &mut Context<'_>) {
        self.tell(format!("ping {}", payload.escape_ascii()));
        (self.acts.ping)(payload, cx);
    }

    fn handle_pong(&mut self, payload: &[u8], cx: &mut Context<'_>) {
        self.tell(format!("pong {}", payload.escape_ascii()));
        (self.acts.pong)(payload, cx);
    }

    fn handle_info(&mut self, info: Info, cx: &mut Context<'_>) {
        self.tell("info");
        (self.acts.info)(info, cx);
    }

    fn handle_close(&mut self, closed: Closed, cx: &mut Context<'_>) {
        self.tell(format!("close {:?} {} {:?}", closed.cause, closed.code.value(), closed.reason));
        (self.acts.close)(&closed, cx);
    }
}
