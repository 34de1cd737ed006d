//! Tests questions to clients. Only `network` uses real sockets; the others use the testing kit, with a paused clock.

mod answers;
mod app;
mod endings;
mod network;

use std::sync::Arc;
use std::task::{self, Poll, Waker};
use std::time::Duration;

use serde_json::{Value, json};
use wingbeat_channels::hooks::memory_client;
use wingbeat_channels::testing::{TestChannel, TestEndpoint, TestSocket, assert_push};
use wingbeat_channels::{Ask, Config, MountOptions};
use wingbeat_transport::OwnedMessage;

use app::{App, HOUR, User};

const ENDED: &str = "the channel ended before the client answered";

/// An endpoint with one client.
struct Scene {
    endpoint: TestEndpoint,
    app: Arc<App>,
    socket: TestSocket,
}

impl Scene {
    async fn start() -> Self {
        Self::start_with(Config::new(), MountOptions::new(), json!({})).await
    }

    async fn start_with(config: Config, options: MountOptions, params: Value) -> Self {
        let (endpoint, app) = App::endpoint(config, options);
        let endpoint = TestEndpoint::start(endpoint);
        let socket = endpoint.connect::<User>(params).await.unwrap();
        Self { endpoint, app, socket }
    }

    async fn join(&self, topic: &str) -> TestChannel {
        self.socket.join(topic, json!({})).await.unwrap().1
    }

    /// Spawns a task that asks a question of the client that has joined last.
    fn ask(&self) {
        self.spawn(self.app.handle().ask("q", ()).within(HOUR));
    }

    fn spawn(&self, ask: Ask<Value>) -> tokio::task::JoinHandle<String> {
        tokio::spawn(self.app.clone().note(ask))
    }

    /// Lets the server finish all work that waits for no timer. A short sleep is enough, because the paused clock
    /// advances only when all tasks are idle.
    async fn settle(&self) {
        self.endpoint.run(tokio::time::sleep(Duration::from_millis(1))).await;
    }

    /// The results of the questions that have ended by now.
    async fn notes(&self) -> Vec<String> {
        self.settle().await;
        self.app.take_notes()
    }

    /// All messages that have come and that the kit has not read, in their order.
    async fn messages(&self) -> Vec<Value> {
        self.settle().await;
        let next = || match memory_client(&self.socket).poll_recv(&mut task::Context::from_waker(Waker::noop())) {
            Poll::Ready(Some(OwnedMessage::Text(text))) => Some(serde_json::from_str(&text).unwrap()),
            _ => None,
        };
        std::iter::from_fn(next).collect()
    }

    fn send(&self, message: Value) {
        self.socket.send_text(&message.to_string());
    }
}

fn events(messages: &[Value]) -> Vec<&str> {
    messages.iter().map(|message| message[3].as_str().unwrap()).collect()
}

/// Waits for a question, and returns its id.
async fn next_id(channel: &TestChannel) -> Value {
    assert_push!(channel, "phx_ask").parse::<Value>().unwrap()["id"].take()
}

/// The payload of an answer with the status `ok`.
fn ok(id: &Value, response: impl serde::Serialize) -> Value {
    json!({ "id": id, "status": "ok", "response": response })
}
