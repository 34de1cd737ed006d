//! A client in the background never fails in silence: it logs its outages, holds its infos until it is logged in, and
//! gives back what it has not sent.

mod log;
mod login;
mod schedules;

use std::sync::Arc;
use std::time::Duration;

use http::Response;
use parking_lot::Mutex;
use wingbeat_client::callback::{Client, ClientContext, Disconnected, Next, Target, Unsent};
use wingbeat_client::{ConnectOptions, DialOptions, Message, OwnedMessage};

const SECOND: Duration = Duration::from_secs(1);
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);
const SECRET: &str = "hunter2";

const OUTAGE: &str = "a WebSocket client has no connection";
const RECOVERY: &str = "a WebSocket client has reconnected";
const GAVE_UP: &str = "a WebSocket client has given up";
const PANICKED: &str = "a WebSocket client has ended because a callback panicked";

/// Logs in on each connection, and sends each info as a message. Clones share their state with the test.
#[derive(Clone, Default)]
struct Uplink(Arc<Mutex<UplinkState>>);

#[derive(Default)]
struct UplinkState {
    /// The texts of the unsent messages and infos.
    given_back: Vec<String>,
    /// The reasons after which the client has reconnected.
    failures: Vec<String>,
    gives_up: bool,
    panics: bool,
}

impl Uplink {
    fn panic_if_told(&self) {
        if self.0.lock().panics {
            // Unlike `panic!`, this prints nothing.
            std::panic::resume_unwind(Box::new("told to panic"));
        }
    }
}

impl Client for Uplink {
    type Info = String;

    fn handle_connect(&mut self, _: &Response<()>, cx: &mut ClientContext<'_>) {
        cx.begin_login(LOGIN_TIMEOUT);
        cx.send(Message::Text("login")).unwrap();
    }

    fn handle_message(&mut self, message: Message<'_>, cx: &mut ClientContext<'_>) {
        self.panic_if_told();
        match message {
            Message::Text("welcome") => cx.finish_login(),
            Message::Text(cause) => cx.fail_login(cause),
            Message::Binary(_) => {}
        }
    }

    fn handle_info(&mut self, text: String, cx: &mut ClientContext<'_>) {
        cx.send(Message::Text(&text)).unwrap();
        self.panic_if_told();
    }

    async fn handle_disconnect(&mut self, disconnected: &Disconnected, _: &mut Target) -> Next {
        self.panic_if_told();
        let mut state = self.0.lock();
        let next = if state.gives_up { Next::Stop } else { disconnected.advice() };
        if next != Next::Stop {
            state.failures.push(disconnected.reason.to_string());
        }
        next
    }

    fn handle_unsent(&mut self, unsent: Unsent<String>) {
        let texts = unsent.messages.into_iter().map(|message| match message {
            OwnedMessage::Text(text) => text,
            OwnedMessage::Binary(_) => unreachable!("the client sends only text"),
        });
        self.0.lock().given_back.extend(texts.chain(unsent.infos));
    }
}

/// A target with a secret in each place that can hold one.
fn target(dial: DialOptions) -> Target {
    let options = ConnectOptions::default().with_dial(dial).with_header(http::header::COOKIE, SECRET.parse().unwrap());
    Target::new(format!("ws://ann:{SECRET}@server.test:81/{SECRET}?token={SECRET}"), options)
}
