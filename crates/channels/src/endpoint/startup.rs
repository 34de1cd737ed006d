//! Starts an endpoint, in a fixed order: histories, rooms, adapter, workers. An adapter must create its shared log and
//! its leases before it starts, and a connection can come as soon as the workers run.

use bytes::Bytes;
#[cfg(feature = "testing")]
use wingbeat_transport::hooks::LocalWorker;
use wingbeat_transport::service::{HttpService, Mounted};
use wingbeat_transport::{Drain, Running};

use super::Endpoint;
#[cfg(feature = "testing")]
use super::SocketPaths;
use crate::error::Error;
use crate::pubsub::NoSharedLog;

/// The methods that start the endpoint.
impl<A: Send + Sync + 'static> Endpoint<A> {
    /// Listens, starts the workers, and returns. `app` handles all other HTTP requests, for example an axum router.
    ///
    /// Requests for sockets never reach `app`, so tower layers around it do not see them. If your layers must see them,
    /// run your own axum server, and use [`attach`](Self::attach).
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
    /// # Errors
    /// The address is in use, the secret is too short, a path cannot be mounted, the adapter cannot start, or the
    /// program is built with `panic = "abort"`.
    pub fn start<S, B>(mut self, app: S) -> Result<Running, Error>
    where
        S: HttpService<B>,
        B: http_body::Body<Data = Bytes, Error: Into<Box<dyn std::error::Error + Send + Sync>>> + Send + 'static,
    {
        let secret = self.prepare()?;
        let handle = self.shared.handle.clone();
        let running = handle.pubsub().with_adapter_started(secret, || self.server.start(app).map_err(Error::from))?;
        handle.serve_from(running.workers(), true);
        Ok(running)
    }

    /// Serves until Ctrl-C or SIGTERM. Then it [drains](Running::drain) for up to 30 s, which lets callbacks and
    /// [tasks](crate::EndpointHandle::spawn) finish. A second signal cancels them. In both cases, the server may wait
    /// 1 s more for the broker. To get the address or to choose the drain's time limit, use [`start`](Self::start) and
    /// [`Running::drain_at_signal`].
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
    /// # Errors
    /// As [`start`](Self::start), or the operating system refuses a handler for the signals.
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

    /// Starts the workers without a listener, for use in a hyper or tower server; see
    /// [`Server::into_service`](wingbeat_transport::Server::into_service). With axum, use [`attach`](Self::attach). The
    /// returned [`Running`] shuts the workers and their connections down.
    ///
    /// Without a drain, the workers end with your tokio runtime, and rooms get 1 s to save. A result of
    /// [`handle`](Self::handle) that outlives the runtime keeps them running, and so do its clones and subscriptions.
    /// The handle that callbacks get from `cx.endpoint()` does not.
    ///
    /// # Errors
    /// The secret is too short, a path cannot be mounted, the adapter cannot start, or the build has `panic = "abort"`.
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
            self.server.set_last_task(self.shared.handle.leave_cluster());
        } else if let Some(name) = self.broker_variable {
            tracing::warn!("{name} is set, but this server runs without other nodes: call Endpoint::with_adapter");
        }

        if self.has_secret && pubsub.cluster().is_some() {
            Ok(Some(wingbeat_token::hooks::fingerprint(self.shared.handle.tokens())))
        } else {
            Ok(None)
        }
    }
}
