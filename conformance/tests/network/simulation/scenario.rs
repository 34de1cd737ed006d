//! Runs one connection from its start to its end, on a server of its own.

use std::sync::{Arc, LazyLock, OnceLock, mpsc};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use wingbeat_client::callback::{self, Target};
use wingbeat_client::connection::{Connection, ConnectionOptions, Protocols, Retry};
use wingbeat_client::{CloseCode, ConnectOptions, WebSocketEnd};
use wingbeat_testkit::Identity;
use wingbeat_testkit::link::{BUFFER_BYTES, Condition, Link};
use wingbeat_transport::listen::{Listener, TlsConfig};
use wingbeat_transport::mount::Accept;
use wingbeat_transport::workers::Turn;
use wingbeat_transport::{Closed, Config, Drain, Running, Server, SocketOptions, WebSocket, not_found};

use super::application::{Application, Record, Script};
use super::seconds;
use super::styles::{ServerCallbacks, Style, run_callbacks, run_loop};

static TLS: LazyLock<TlsConfig> = LazyLock::new(|| {
    let own = Identity::localhost();
    TlsConfig::from_pem(own.certificate.as_bytes(), own.key.as_bytes()).expect("a certificate with its key")
});

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Transport {
    Tcp,
    Tls,
    Http2,
}

/// Only the sizes of buffers and the fields below differ from the default options.
#[derive(Clone, Copy, Debug)]
pub(super) struct Scenario {
    pub(super) transport: Transport,
    pub(super) server: Script,
    pub(super) client: Script,
    /// The condition of the link from the time `link_at` on. Before, it is fast.
    pub(super) link: Condition,
    pub(super) link_at: Duration,
    pub(super) drain_at: Option<Duration>,
    /// Whether the client sends Pings of its own. A browser does not.
    pub(super) has_pings: bool,
    /// If this is set, the server sends no Pings.
    pub(super) idle_timeout: Option<Duration>,
    pub(super) delivery_timeout: Option<Duration>,
    /// The scenario stops at this time, or once both sides have ended.
    pub(super) until: Duration,
}

/// What both sides have seen. A failing test prints it.
pub(super) struct Outcome {
    pub(super) server: Record<Closed>,
    pub(super) client: Record<WebSocketEnd>,
    /// See [`Link::moved_at`].
    pub(super) moved_at: Duration,
}

struct Applications {
    server: Application<Closed>,
    client: Application<WebSocketEnd>,
}

impl Scenario {
    pub(super) fn new(transport: Transport, server: Style, client: Style) -> Self {
        Self {
            transport,
            server: Script { style: server, ..Script::default() },
            client: Script { style: client, ..Script::default() },
            link: Condition::Fast,
            link_at: Duration::ZERO,
            drain_at: None,
            has_pings: true,
            idle_timeout: None,
            delivery_timeout: None,
            until: seconds(1_500),
        }
    }

    /// Runs the scenario, and checks what always holds: messages arrive in order, and at most a tail is missing.
    pub(super) fn run(self) -> Outcome {
        let apps = Arc::new(OnceLock::new());
        let running = self.start_server(apps.clone());
        let workers = running.workers().clone();
        let (started, task) = mpsc::channel();
        let shared = apps.clone();
        let job = move |_: &mut Turn| {
            tokio::time::pause();
            let _ = started.send(tokio::spawn(self.direct(running, shared)));
        };
        workers.run(workers.ids().next().expect("one worker"), job).expect("it runs");
        let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
        // The worker cancels the task when it ends.
        let result = runtime.block_on(task.recv().expect("the job runs"));
        assert!(!result.is_err_and(|error| error.is_panic()), "the scenario has panicked");

        let Applications { server, client } = apps.get().expect("the scenario has begun");
        let outcome = Outcome {
            server: server.record.borrow().clone(),
            client: client.record.borrow().clone(),
            moved_at: *server.link.moved_at.lock() - server.start,
        };
        assert_eq!((outcome.server.misplaced, outcome.client.misplaced), (None, None), "a hole or a wrong order");
        outcome
    }

    fn start_server(self, apps: Arc<OnceLock<Applications>>) -> Running {
        let mut listener = Listener::tcp(([127, 0, 0, 1], 0).into()).with_http2(true);
        if self.transport == Transport::Tls {
            listener = listener.with_tls(TLS.clone());
        }
        let mut options = SocketOptions::default();
        if self.idle_timeout.is_some() {
            options = options.with_idle_timeout(self.idle_timeout).with_keep_alive(None);
        }
        if self.delivery_timeout.is_some() {
            options = options.with_delivery_timeout(self.delivery_timeout);
        }
        let config = Config::default().with_listener(listener).with_threads(1);
        let server = Server::new(config.with_send_buffer_bytes(Some(BUFFER_BYTES))).handler("/", options, move |_| {
            let app = apps.get().expect("the scenario has begun").server.clone();
            Ok(match app.script.style {
                Style::Callbacks => Accept::new(ServerCallbacks::new(app)),
                _ => Accept::new(WebSocket::handler(|socket| run_loop(socket, app))),
            })
        });
        server.start(not_found()).expect("a loopback port")
    }

    /// Runs on the worker: starts the client and the drain, and ends the server.
    async fn direct(self, mut running: Running, apps: Arc<OnceLock<Applications>>) {
        // A drain must not end the worker before its deadline, because the client runs there, too.
        let _guard = running.workers().task_guard(running.workers().ids().next().expect("one worker"));
        let link = Link::connect(running.local_addr()).expect("the server listens");
        let apps = apps.get_or_init(|| Applications {
            server: application(self.server, &link),
            client: application(self.client, &link),
        });
        tokio::spawn(self.run_client(apps.client.clone()));
        let drain = async {
            apps.server.wait_until(apps.server.start + self.drain_at?).await;
            running.drain(Drain::default()).await;
            Some(())
        };
        tokio::select! {
            biased;
            () = link.hold_clock() => {}
            Some(()) = drain => {}
            _ = async { tokio::join!(apps.server.ended(), apps.client.ended()) } => {}
            () = sleep(self.until) => {}
        }
        running.shutdown(CloseCode::GOING_AWAY, "", Duration::ZERO).await;
    }

    async fn run_client(self, app: Application<WebSocketEnd>) {
        let link = app.link.clone();
        let dial = crate::clients::dial().with_connector(move || std::future::ready(Ok(link.stream())));
        let mut options = ConnectOptions::default().with_dial(dial.clone());
        options.socket.keep_alive.take_if(|_| !self.has_pings);
        let url = if self.transport == Transport::Tls { "wss://127.0.0.1/" } else { "ws://127.0.0.1/" };
        let change_link = async {
            app.wait_until(app.start + self.link_at).await;
            app.link.set(self.link);
        };
        if self.client.style == Style::Callbacks {
            let client = callback::start(app.clone(), Target::new(url, options), callback::Options::default()).await;
            tokio::join!(change_link, run_callbacks(client.expect("it opens"), app.clone()));
        } else if self.transport == Transport::Http2 {
            let mut http = ConnectionOptions::default().with_dial(dial).with_protocols(Protocols::Http2);
            if !self.has_pings {
                http = http.with_keep_alive(None);
            }
            http = http.with_max_unread_bytes(2 * BUFFER_BYTES as u32);
            let (connection, _) = Connection::open("http://127.0.0.1", http.with_retry(Retry::never())).expect("a URL");
            let socket = connection.websocket("/", &options.socket).await.expect("it opens");
            tokio::join!(change_link, run_loop(socket, app.clone()));
        } else {
            let socket = wingbeat_client::WebSocket::connect(url, &options).await.expect("it opens");
            tokio::join!(change_link, run_loop(socket, app.clone()));
        }
    }
}

fn application<E>(script: Script, link: &Arc<Link>) -> Application<E> {
    Application { script, start: Instant::now(), link: link.clone(), record: watch::Sender::new(Record::new()) }
}

impl Drop for Outcome {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("the server {:?}\nthe client {:?}", self.server, self.client);
        }
    }
}
