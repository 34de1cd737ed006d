//! Starts an endpoint, in a fixed order: histories, rooms, adapter, workers. An adapter must create its shared log and
//! its leases before it starts, and a connection can come as soon as the workers run.

use std::time::Duration;

use bytes::Bytes;
#[cfg(feature = "testing")]
use wingbeat_transport::hooks::LocalWorker;
use wingbeat_transport::service::{HttpService, Mounted};
use wingbeat_transport::{Drain, Running};

use super::Endpoint;
#[cfg(feature = "testing")]
use super::SocketPaths;
use crate::access::Revocation;
use crate::error::Error;
use crate::pubsub::NoSharedLog;

/// How long a node waits for the broker after the time of its shutdown is over.
const FLUSH_TIME: Duration = Duration::from_secs(1);

/// How long a server waits for its checkpoint after the time of its shutdown is over, which one silent client causes.
/// With the drain of the standalone server, this stays within the 10 seconds that Docker allows.
const CHECKPOINT_TIME: Duration = Duration::from_secs(6);

/// The methods that start the endpoint.
impl<A: Send + Sync + 'static> Endpoint<A> {
    /// Starts listening and serving in the background, and returns a [`Running`] that controls the server.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// # async fn example(endpoint: Endpoint) -> Result<(), Box<dyn std::error::Error>> {
    /// use wingbeat_transport::Drain;
    ///
    /// let running = endpoint.start(not_found())?;
    /// println!("listening on {}", running.local_addr());
    /// running.drain_at_signal(Drain::default())?.await;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// `app`, such as an axum router, handles all HTTP requests that aren't for the endpoint. Requests for sockets
    /// never reach `app`, so its tower layers don't see them. If your layers need to see those requests, run your own
    /// axum server and use [`attach`](Self::attach).
    ///
    /// axum routes can extract `axum::extract::ConnectInfo<SocketAddr>`, which holds the same address as
    /// [`ConnectInfo::peer_addr`](crate::ConnectInfo::peer_addr). On a Unix socket, that extractor fails unless a
    /// trusted proxy reports the address.
    ///
    /// # Errors
    /// Returns an error if the address is in use, the secret is too short, a path can't be mounted, the adapter can't
    /// start, or the program was built with `panic = "abort"`.
    pub fn start<S, B>(mut self, app: S) -> Result<Running, Error>
    where
        S: HttpService<B>,
        B: http_body::Body<Data = Bytes, Error: Into<Box<dyn std::error::Error + Send + Sync>>> + Send + 'static,
    {
        // Opening the state file uses up its checkpoint, so a server that can't listen must fail before that.
        #[cfg(feature = "state-file")]
        if self.state_file.is_some() && self.shared.handle.pubsub().cluster().is_none() {
            self.server.bind()?;
        }
        let secret = self.prepare()?;
        let handle = self.shared.handle.clone();
        let running = handle.pubsub().with_adapter_started(secret, || self.server.start(app).map_err(Error::from))?;
        handle.serve_from(running.workers(), true);
        Ok(running)
    }

    /// Runs the server until it receives Ctrl-C or SIGTERM, and then shuts it down gracefully.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// # async fn example<UserSocket: Socket<State = ()>>() -> Result<(), Error> {
    /// use axum::{Router, routing::get};
    ///
    /// let app: Router = Router::new().route("/", get(async || "Hello"));
    /// Endpoint::new(Config::from_env()?).socket::<UserSocket>("/socket").serve_until_signal(app).await
    /// # }
    /// ```
    ///
    /// After the signal, the server [drains](Running::drain) for up to 30 seconds so that callbacks and
    /// [tasks](crate::EndpointHandle::spawn) can finish. A second signal cancels them. In either case, the server may
    /// wait one more second for the broker, or six more for its state file.
    ///
    /// To get the server's address or change the drain's timeout, use [`start`](Self::start) and
    /// [`Running::drain_at_signal`] instead.
    ///
    /// # Errors
    /// Returns the same errors as [`start`](Self::start). Also returns an error if the signal handlers can't be
    /// installed.
    pub async fn serve_until_signal<S, B>(self, app: S) -> Result<(), Error>
    where
        S: HttpService<B>,
        B: http_body::Body<Data = Bytes, Error: Into<Box<dyn std::error::Error + Send + Sync>>> + Send + 'static,
    {
        // Keeps a handle until the drain has ended. The adapter shuts down when the last handle is dropped, and an
        // endpoint without sockets holds no other handle.
        let _handle = self.handle();
        let running = self.start(app)?;
        let address = running.local_addr();
        let drained = running.drain_at_signal(Drain::default())?;
        tracing::info!(%address, "listening");
        drained.await;
        Ok(())
    }

    /// Starts the workers without a listener, so that you can serve the endpoint from your own hyper or tower server.
    ///
    /// See [`Server::into_service`](wingbeat_transport::Server::into_service) for how to use the service. With axum,
    /// use [`attach`](Self::attach) instead.
    ///
    /// # Shutdown
    /// Use the returned [`Running`] to shut down the workers and their connections. If you don't drain, the workers
    /// stop when your tokio runtime does, and rooms get one second to save.
    ///
    /// However, the workers keep running if a handle from [`handle`](Self::handle) outlives the runtime. The same goes
    /// for that handle's clones and subscriptions, but not for the handle that callbacks get from `cx.endpoint()`.
    ///
    /// # Errors
    /// Returns an error if the secret is too short, a path can't be mounted, the adapter can't start, or the program
    /// was built with `panic = "abort"`.
    pub fn into_service(mut self) -> Result<(Mounted, Running), Error> {
        let secret = self.prepare()?;
        let handle = self.shared.handle.clone();
        let (mounted, running) =
            handle.pubsub().with_adapter_started(secret, || self.server.into_service().map_err(Error::from))?;
        self.hold.get_or_init(|| running.workers().clone());
        handle.serve_from(&running.workers().without_hold(), true);
        Ok((mounted, running))
    }

    /// Starts a worker that runs only while it is polled. Also returns the path of each socket type.
    #[cfg(feature = "testing")]
    pub(crate) fn into_local(mut self) -> Result<(LocalWorker, Running, SocketPaths), Error> {
        self.may_forget_revocations = true;
        let secret = self.prepare()?;
        let handle = self.shared.handle.clone();
        let (worker, running) =
            handle.pubsub().with_adapter_started(secret, || self.server.into_local().map_err(Error::from))?;
        handle.serve_from(running.workers(), false);
        Ok((worker, running, self.sockets))
    }

    /// Checks the configuration, and sets up observers, histories and rooms before the start. If there is an adapter
    /// and the secret is configured, returns the secret's fingerprint, with which nodes check that they have the same
    /// secret.
    fn prepare(&mut self) -> Result<Option<String>, Error> {
        if cfg!(panic = "abort") {
            return Err(Error::PanicAbort);
        }
        self.shared.handle.telemetry().set_observers(std::mem::take(&mut self.observers));
        if !self.faults.is_empty() {
            return Err(self.faults.swap_remove(0));
        }
        for (history, _) in &self.histories {
            if let Some(route) = self.intercepting.iter().find(|route| route.overlaps(history)) {
                return Err(Error::InterceptedHistory { history: history.to_string(), route: route.to_string() });
            }
        }

        self.prepare_revocations()?;
        let pubsub = self.shared.handle.pubsub();
        let histories = std::mem::take(&mut self.histories);
        let has_histories = !histories.is_empty();
        pubsub.keep_histories(histories, self.shared_log_bytes).map_err(|NoSharedLog| Error::HistoryOfOneNode)?;
        if has_histories {
            pubsub.serializers().add_positions()?;
        }

        #[cfg(feature = "state-file")]
        if let Some(path) = &self.state_file {
            self.shared.handle.open_state_file(path).map_err(Error::StateFile)?;
        }
        if self.shared.handle.state_file().is_some() {
            self.server.set_last_task(self.shared.handle.leave_state_file(), CHECKPOINT_TIME);
        }

        if let Some(rooms) = &self.extension
            && !pubsub.set_extension(rooms)
        {
            return Err(Error::RoomsWithoutLeases);
        }
        if let Some(online) = self.shared.handle.online()
            && let Some(cluster) = pubsub.cluster()
            && !online.connect(cluster)
        {
            return Err(Error::OnlineWithoutLeases);
        }
        if pubsub.cluster().is_some() {
            self.server.set_last_task(self.shared.handle.leave_cluster(), FLUSH_TIME);
        } else if let Some(name) = self.broker_variable {
            tracing::warn!("{name} is set, but this server runs without other nodes: call Endpoint::with_adapter");
        }

        if self.has_secret && pubsub.cluster().is_some() {
            Ok(Some(wingbeat_token::hooks::fingerprint(self.shared.handle.tokens())))
        } else {
            Ok(None)
        }
    }

    /// Checks that the revocations have a store, and makes the shared log carry them if there is one.
    fn prepare_revocations(&mut self) -> Result<(), Error> {
        let Some(lasting) = self.revocations else { return Ok(()) };
        let pubsub = self.shared.handle.pubsub();
        let has_state_file = cfg_select! {
            feature = "state-file" => self.state_file.is_some(),
            _ => false,
        };
        if pubsub.cluster().is_some() {
            // The first matching pattern wins, so an application's history for all topics must come later.
            self.histories.insert(0, Revocation::history(lasting));
        } else if !has_state_file && !self.may_forget_revocations {
            return Err(Error::RevocationsWithoutStore);
        }
        pubsub.access().keep_revocations(lasting);
        Ok(())
    }
}
