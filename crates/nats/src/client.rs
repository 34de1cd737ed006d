//! The NATS client of a node. It outlives its connections: it learns the other servers of a NATS cluster, and
//! reconnects to one of them by itself. The link takes each new connection, and checks it before it uses it.

use std::error::Error as _;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use async_nats::{ClientError, ConnectErrorKind, ConnectOptions, Event, jetstream};
use tokio::sync::watch;
use tokio::time::timeout;
use wingbeat_engine::ConnectError;

use crate::subjects::Subjects;
use crate::urls::Urls;

/// The timeout for connecting to each server, and for each response.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);

/// The time between two pings. A connection that has not answered two of them is lost.
pub(crate) const PING_INTERVAL: Duration = Duration::from_secs(10);

/// How long the link waits for the client to find a server. It then gets the last failure, so that it can log it.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);

/// The size of the NATS client's own queue, in commands. When it is full, broadcasts wait in the queue of the link,
/// which also has a limit in bytes.
const CLIENT_CAPACITY: usize = 256;

/// The size of the client's read buffer. It is small, so that the messages that the client reads in one turn fit into
/// the buffer of a subscription.
const READ_BYTES: u16 = 16 << 10;

/// A client that has been connected. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    pub(crate) nats: async_nats::Client,
    pub(crate) jetstream: jetstream::Context,
    state: watch::Sender<State>,
    refusals: Arc<Refusals>,
}

/// The subscriptions of one connection that NATS has refused because of `max_subscriptions`. NATS does not name them.
#[derive(Debug, Default)]
struct Refusals {
    /// Until the node subscribes to topics, it needs each of its subscriptions, and a refusal ends the connection.
    are_counted: AtomicBool,
    count: AtomicUsize,
}

#[derive(Clone, Debug, PartialEq)]
enum State {
    /// The client looks for a server. Has the failure of its last attempt, if it has made one.
    Away(Option<String>),
    /// The client looks for a server, and the last one has refused it.
    Refused(String),
    /// The client has a new connection.
    Connected,
    /// The link has taken the connection.
    Taken,
    /// The connection is open, but the node cannot go on with it.
    Unusable(String),
}

impl Client {
    /// Connects to one of these servers.
    pub(crate) async fn connect(
        urls: &Urls,
        options: ConnectOptions,
        subjects: &Subjects,
    ) -> Result<Self, ConnectError> {
        // The server may require TLS even if the URL does not.
        wingbeat_engine::prepare_tls();
        let state = watch::Sender::new(State::Away(None));
        let refusals = Arc::<Refusals>::default();
        let events = Events {
            state: state.clone(),
            refusals: refusals.clone(),
            own_subject: format!("\"{subjects}."),
            is_slow: false.into(),
        };
        let options = options
            .no_echo()
            .connection_timeout(TIMEOUT)
            .request_timeout(Some(TIMEOUT))
            .reconnect_delay_callback(reconnect_delay)
            .client_capacity(CLIENT_CAPACITY)
            .read_buffer_capacity(READ_BYTES)
            .custom_inbox_prefix(subjects.inbox_prefix())
            .event_callback(move |event| {
                events.handle(event);
                async {}
            });
        let nats = options.connect(&urls.addresses[..]).await.map_err(connect_error)?;
        let mut jetstream = match &urls.domain {
            Some(domain) => jetstream::with_domain(nats.clone(), domain),
            None => jetstream::new(nats.clone()),
        };
        jetstream.set_timeout(TIMEOUT);
        Ok(Self { nats, jetstream, state, refusals })
    }

    /// Waits for a connection that the link has not had yet. If the client still has the last one, it leaves it.
    pub(crate) async fn take_connection(&self) -> Result<(), ConnectError> {
        let mut state = self.state.subscribe();
        if matches!(*state.borrow(), State::Taken | State::Unusable(_)) {
            self.state.send_replace(State::Away(None));
            self.nats.force_reconnect().await.map_err(|error| ConnectError::Unreachable(error.into()))?;
        }
        wait_for_server(&mut state).await?;
        self.refusals.are_counted.store(false, Ordering::Relaxed);
        self.refusals.count.store(0, Ordering::Relaxed);
        self.state.send_replace(State::Taken);
        Ok(())
    }

    /// Returns how many subscriptions of this connection NATS has refused. From the first call on, a refusal does not
    /// end the connection.
    pub(crate) fn count_refusals(&self) -> usize {
        self.refusals.are_counted.store(true, Ordering::Relaxed);
        self.refusals.count.load(Ordering::Relaxed)
    }

    /// Waits until the connection that the link has taken is lost or unusable, and returns the reason.
    pub(crate) async fn lost(&self) -> ConnectError {
        match self.state.subscribe().wait_for(|state| *state != State::Taken).await.as_deref() {
            Ok(State::Refused(reason) | State::Unusable(reason)) => ConnectError::Refused(reason.as_str().into()),
            _ => ConnectError::Unreachable("the connection was lost".into()),
        }
    }
}

/// Waits until the client has a connection, at most for [`SEARCH_TIMEOUT`]. The client goes on searching after that.
async fn wait_for_server(state: &mut watch::Receiver<State>) -> Result<(), ConnectError> {
    let _ = timeout(SEARCH_TIMEOUT, state.wait_for(|state| !matches!(state, State::Away(_)))).await;
    match &*state.borrow() {
        State::Connected | State::Taken => Ok(()),
        State::Refused(reason) | State::Unusable(reason) => Err(ConnectError::Refused(reason.as_str().into())),
        State::Away(failure) => {
            let failure = failure.as_deref().unwrap_or("no answer");
            Err(ConnectError::Unreachable(format!("found no server within {SEARCH_TIMEOUT:?}: {failure}").into()))
        }
    }
}

/// Turns the events of the NATS client into its state.
struct Events {
    state: watch::Sender<State>,
    refusals: Arc<Refusals>,
    /// How NATS begins a subject of this cluster in an error: it writes it in quotes.
    own_subject: String,
    is_slow: AtomicBool,
}

impl Events {
    fn handle(&self, event: Event) {
        let state = match event {
            Event::Connected => State::Connected,
            Event::Disconnected => State::Away(None),
            // An attempt to reconnect has failed. The client reports only the text of the error's kind.
            Event::ClientError(ClientError::Other(error)) => {
                let unreachable = [ConnectErrorKind::Dns, ConnectErrorKind::Io, ConnectErrorKind::TimedOut];
                if unreachable.iter().any(|kind| kind.to_string() == error) {
                    State::Away(Some(error))
                } else {
                    State::Refused(error)
                }
            }
            Event::LameDuckMode => State::Unusable("the server shuts down".to_owned()),
            // A node that may not use its own subjects cannot exchange broadcasts. One that may not use JetStream's
            // still can.
            Event::ServerError(error) if error.to_string().contains(&self.own_subject) => {
                State::Unusable(error.to_string())
            }
            Event::ServerError(error) if error.to_string().to_lowercase().contains("maximum subscriptions") => {
                if self.refusals.are_counted.load(Ordering::Relaxed) {
                    self.refusals.count.fetch_add(1, Ordering::Relaxed);
                    return;
                }
                State::Unusable(format!("{error}; raise max_subscriptions"))
            }
            Event::ServerError(error) if error.to_string().contains("Permissions Violation") => {
                return tracing::warn!(%error, "NATS does not allow all that histories or rooms need");
            }
            // NATS closes the connection after most errors, and only this event has the cause.
            Event::ServerError(error) => return wingbeat_base::warn_throttled!(%error, "NATS reports an error"),
            Event::SlowConsumer(_) if !self.is_slow.swap(true, Ordering::Relaxed) => {
                return tracing::warn!("broadcasts of other nodes are lost: they come faster than this node reads");
            }
            _ => return,
        };
        self.is_slow.store(false, Ordering::Relaxed);
        self.state.send_replace(state);
    }
}

/// The delay before an attempt of the NATS client. Its own default reaches 4 s so soon that a short outage would cost the
/// node its rooms; here the attempts of the first 12 s are quick.
fn reconnect_delay(attempt: usize) -> Duration {
    Duration::from_millis(match attempt {
        0..=1 => 0,
        2..=8 => 1 << attempt,
        9..=36 => 400,
        _ => 2000,
    })
}

fn connect_error(error: async_nats::ConnectError) -> ConnectError {
    use ConnectErrorKind::{Authentication, AuthorizationViolation, Configuration, ServerParse, Tls};
    // This is how rustls reports a certificate that it does not accept.
    let source = error.source().and_then(|source| source.downcast_ref::<io::Error>());
    let is_invalid = source.is_some_and(|source| source.kind() == io::ErrorKind::InvalidData);
    match error.kind() {
        Authentication | AuthorizationViolation | Configuration | ServerParse | Tls => {
            ConnectError::Refused(error.into())
        }
        // Such a server waits for the client, and the client for the server, until one of them gives up.
        kind if kind == ConnectErrorKind::TimedOut || error.to_string().contains("expected INFO") => {
            let hint = "if the server has handshake_first, the URL needs ?handshake_first";
            ConnectError::Unreachable(format!("{error}; {hint}").into())
        }
        _ if is_invalid => ConnectError::Refused(error.into()),
        _ => ConnectError::Unreachable(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_long_search_for_a_server_returns_its_last_failure() {
        let (state, mut seen) = watch::channel(State::Taken);
        let events = Events { state, refusals: Arc::default(), own_subject: String::new(), is_slow: false.into() };
        for kind in [ConnectErrorKind::Io, ConnectErrorKind::Dns] {
            events.handle(Event::ClientError(ClientError::Other(kind.to_string())));
        }
        let Err(ConnectError::Unreachable(error)) = wait_for_server(&mut seen).await else { panic!() };
        assert_eq!(error.to_string(), "found no server within 10s: DNS error");
        events.handle(Event::Connected);
        wait_for_server(&mut seen).await.expect("a connection");
    }
}
