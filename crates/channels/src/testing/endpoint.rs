//! An endpoint for tests. Its worker runs while the test awaits something.
//!
//! A `TestEndpoint` and all its clients share one `Kit`, which owns the worker. Every wait in a test goes through
//! `Kit::drive`, which polls the worker before it checks for the result.

use std::any::{TypeId, type_name};
use std::cell::RefCell;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::task::{self, Poll, Waker};

use serde::Serialize;
use tokio::sync::RwLock;
use wingbeat_phoenix::Topic;
use wingbeat_transport::hooks::LocalWorker;
use wingbeat_transport::{Drain, Running};

use super::connecting::{Connecting, Refused};
use super::heartbeats::Heartbeats;
use super::recorder::{TestRecorder, Waiters};
use super::socket::TestSocket;
use super::types::TypeCheck;
use crate::endpoint::{Endpoint, SocketPaths};
use crate::handle::EndpointHandle;
use crate::socket::Socket;

/// An endpoint that runs on the test's own thread, without a network.
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_channels::testing::*;
/// # use wingbeat_channels::*;
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() {
/// # struct UserSocket;
/// # impl Socket for UserSocket {
/// #     type State = ();
/// #     fn channels(_: &mut Routes<Self>) {}
/// #     async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> { Ok(Self) }
/// # }
/// let endpoint = TestEndpoint::start(Endpoint::new(Config::new()).socket::<UserSocket>("/socket"));
/// let ann = endpoint.connect::<UserSocket>(json!({ "name": "Ann" })).await.unwrap();
/// let bob = endpoint.connect::<UserSocket>(json!({ "name": "Bob" })).await.unwrap();
///
/// let sockets = endpoint.run(endpoint.handle().list_sockets()).await;
/// assert_eq!(sockets.len(), 2);
/// # }
/// ```
///
/// The server runs only while the test is awaiting a future from this module, such as [`run`](Self::run). It works on
/// any kind of tokio runtime. All clones refer to the same endpoint.
#[derive(Clone, Debug)]
pub struct TestEndpoint(pub(super) Rc<Kit>);

/// What all clones of a [`TestEndpoint`] and its clients share.
#[derive(Debug)]
pub(super) struct Kit {
    /// The endpoint's only worker; `None` once it has ended.
    worker: RefCell<Option<LocalWorker>>,
    pub(super) running: RwLock<Running>,
    pub(super) handle: EndpointHandle,
    pub(super) recorder: Arc<TestRecorder>,
    pub(super) heartbeats: Heartbeats,
    waiters: Arc<Waiters>,
    sockets: SocketPaths,
}

impl TestEndpoint {
    /// Starts your application's endpoint for testing. Its listen addresses are ignored.
    ///
    /// From now on, this test's tokens and revocations [follow tokio's clock](super::wall_time).
    ///
    /// # Panics
    /// Panics if the endpoint cannot start, for example because its secret is too short.
    #[track_caller]
    pub fn start<A: Send + Sync + 'static>(endpoint: Endpoint<A>) -> Self {
        wingbeat_base::follow_tokio_clock();
        let waiters = Arc::new(Waiters::default());
        let recorder = Arc::new(TestRecorder::new(waiters.clone()));
        let handle = endpoint.handle();
        let (worker, running, sockets) = match endpoint.with_observer(recorder.clone()).into_local() {
            Ok(started) => started,
            Err(error) => panic!("the endpoint cannot start: {error}"),
        };
        let worker = RefCell::new(Some(worker));
        let running = RwLock::new(running);
        Self(Rc::new(Kit { worker, running, handle, recorder, heartbeats: Heartbeats::default(), waiters, sockets }))
    }

    /// Returns the endpoint's handle, which you can use to broadcast, disconnect clients and sign tokens.
    pub fn handle(&self) -> &EndpointHandle {
        &self.0.handle
    }

    /// Connects a client to the socket `S`.
    ///
    /// `params` must serialize to a map. As in a URL, the values become strings, and the keys of nested maps are put in
    /// brackets.
    ///
    /// # Errors
    /// Returns an error if [`Socket::connect`] rejects the client, or if the request fails before `connect` is called.
    ///
    /// # Panics
    /// Panics if `S` isn't mounted.
    pub async fn connect<S: Socket>(&self, params: impl Serialize) -> Result<TestSocket, Refused> {
        self.connecting::<S>().params(params).await
    }

    /// Like [`connect`](Self::connect), but returns a builder with more options for the client.
    ///
    /// ```
    /// # use wingbeat_channels::testing::*;
    /// # use wingbeat_channels::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() {
    /// # struct UserSocket;
    /// # impl Socket for UserSocket {
    /// #     type State = ();
    /// #     fn channels(_: &mut Routes<Self>) {}
    /// #     async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> { Ok(Self) }
    /// # }
    /// # let endpoint = TestEndpoint::start(Endpoint::new(Config::new()).socket::<UserSocket>("/socket"));
    /// let connecting = endpoint.connecting::<UserSocket>().header("origin", "https://other.example");
    /// assert_eq!(connecting.await.unwrap_err().status, 403);
    /// # }
    /// ```
    #[track_caller]
    pub fn connecting<S: Socket>(&self) -> Connecting {
        let found = self.0.sockets.iter().find(|(socket, _)| *socket == TypeId::of::<S>());
        let Some((_, path)) = found else {
            panic!("{} is not mounted: give TestEndpoint::start an endpoint with .socket::<{0}>(..)", type_name::<S>())
        };
        Connecting::new(self.clone(), path, TypeCheck::new::<S>())
    }

    /// Records broadcasts to `topic` from now on, for [`assert_broadcast!`](crate::assert_broadcast).
    pub fn subscribe(&self, topic: impl Into<Topic>) {
        let topic = topic.into();
        let interest = self.0.handle.pubsub().local().context.interests.add(&topic, 0);
        self.0.recorder.state.lock().subscribed.insert(topic, interest);
    }

    /// Runs the server while awaiting a future from outside this module, such as `sleep`.
    pub async fn run<F: Future>(&self, future: F) -> F::Output {
        self.0.run(future).await
    }

    /// Drains the endpoint, as a graceful shutdown would.
    ///
    /// The server closes connections with code 1012, and their channels terminate. Callbacks and tasks that haven't
    /// finished by the drain timeout are canceled. Finally, the adapter is flushed.
    pub async fn drain(&self, drain: Drain) {
        self.run(async { self.0.running.write().await.drain(drain).await }).await;
    }
}

impl Kit {
    /// Runs the worker until `wait` is ready.
    pub(super) async fn drive<T>(&self, mut wait: impl FnMut(&mut task::Context<'_>) -> Poll<T>) -> T {
        poll_fn(|cx| {
            self.waiters.add(cx.waker());
            self.work();
            wait(cx)
        })
        .await
    }

    pub(super) async fn run<F: Future>(&self, future: F) -> F::Output {
        let mut future = pin!(future);
        self.drive(|cx| future.as_mut().poll(cx)).await
    }

    fn work(&self) {
        let mut worker = self.worker.borrow_mut();
        let Some(working) = &mut *worker else { return };
        let waker = Waker::from(self.waiters.clone());
        let cx = &mut task::Context::from_waker(&waker);
        self.heartbeats.send_due(cx);
        if let Poll::Ready(ended) = Pin::new(working).poll(cx) {
            *worker = None;
            if let Err(error) = ended {
                panic!("the worker failed: {error}");
            }
        }
    }
}
