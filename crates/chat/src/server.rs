//! Starts the endpoint with the HTTP routes of the chat, and ends it in an orderly way at a signal.

use std::time::Duration;

use axum::Router;
use wingbeat::prelude::*;
use wingbeat::transport::{self, Signal, Signals};
use wingbeat::{ApiOptions, CloseCode, Drain, Running};

use crate::{api, login, page, typing};

/// How long the drain may take after Ctrl-C or SIGTERM. Sending the last broadcasts to a broker may take 1 s more. Both
/// together fit into the 5 s that Windows gives a process after its console is closed.
const SHUTDOWN: Duration = Duration::from_secs(3);

/// A running chat server.
#[derive(Debug)]
pub struct Server {
    running: Running,
    signals: Signals,
}

impl Server {
    /// Serves `endpoint` with the page, the login, `/ready` and `/live`. If [`ApiOptions::from_env`] finds a key, it
    /// also serves the HTTP API at `/api`. Call it in a tokio runtime.
    ///
    /// # Errors
    /// Returns an error if the secret or a key is invalid, or the server cannot listen.
    pub fn start_from_env(endpoint: Endpoint) -> Result<Self, Error> {
        let signals = catch_signals()?;
        let running = start_chat(endpoint, api::from_env())?;
        Ok(Self { running, signals })
    }

    /// Returns the listeners and connections of the server.
    #[must_use]
    pub fn running(&self) -> &Running {
        &self.running
    }

    /// Waits for Ctrl-C or SIGTERM. No signal is lost if the future is dropped.
    pub async fn signal(&mut self) {
        self.signals.recv().await;
    }

    /// Closes all connections within 3 s, or immediately if another signal arrives. Clients are told to reconnect.
    /// Sending the last broadcasts to a broker may take 1 s more.
    pub async fn stop(self) {
        let Self { mut running, mut signals } = self;
        tracing::info!(connections = running.connections(), "shutting down: closing all connections");
        let is_hurried = tokio::select! {
            () = running.drain(Drain::default().with_within(SHUTDOWN)) => false,
            _ = signals.recv() => true,
        };
        if is_hurried {
            running.shutdown(CloseCode::SERVICE_RESTART, "", Duration::ZERO).await;
        }
    }
}

/// Call this before the first client can connect, so that a signal always closes the connections in an orderly way.
fn catch_signals() -> Result<Signals, transport::Error> {
    Signals::new([Signal::Interrupt, Signal::Terminate]).map_err(transport::Error::Signals)
}

/// Starts `endpoint` with the page and the login of the chat.
pub(crate) fn start_chat(endpoint: Endpoint, api: Option<ApiOptions>) -> Result<Running, Error> {
    let handle = endpoint.handle();
    let app = page::router().merge(login::router(handle.clone()));
    let running = start_app(app, endpoint, api)?;
    tokio::spawn(typing::relay(handle));
    Ok(running)
}

/// Starts `endpoint` with the routes of `app`, with `/ready` and `/live`, and with the HTTP API if there is one.
pub(crate) fn start_app(app: Router, endpoint: Endpoint, api: Option<ApiOptions>) -> Result<Running, Error> {
    let app = app.merge(endpoint.handle().probes());
    let (endpoint, app) = api::mount(api, endpoint, app);
    endpoint.start(app)
}
