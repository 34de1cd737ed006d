//! Which loops a drain waits for, and how a connection ends whose callback panics after it has given its socket away.

use std::future::pending;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::time::Duration;

use futures_util::{SinkExt, StreamExt};
use tokio::sync::Notify;
use wingbeat_testkit::Peer;
use wingbeat_transport::{CloseCode, Drain, MessageKind, WebSocket};

use crate::support::clock::{Clock, poll_once};
use crate::support::{TestServer, options};
use crate::websocket_loop::serve_with;

/// Longer than a loop may take to notice the end of its connection.
const A_WHILE: Duration = Duration::from_secs(2);

/// A server with one loop, which waits for an event of the test before each of its steps.
struct Scene {
    server: TestServer,
    clock: Clock,
    event: Arc<Notify>,
    peer: Option<Peer>,
    drain: Pin<Box<dyn Future<Output = ()>>>,
}

impl Scene {
    /// The client sends one message.
    fn new<F: Future<Output = ()> + Send + 'static>(
        serve: impl Fn(WebSocket, Arc<Notify>) -> F + Send + Sync + 'static,
    ) -> Self {
        let event = Arc::new(Notify::new());
        let awaited = event.clone();
        let server = serve_with(options(), move |socket| serve(socket, awaited.clone()));
        let mut peer = server.open("/");
        peer.send_text("hello");
        let clock = server.clock();
        clock.advance(A_WHILE);
        Self { server, clock, event, peer: Some(peer), drain: Box::pin(pending()) }
    }

    fn lose_client(&mut self) {
        self.peer.as_ref().expect("a client").hang_up();
        // If the loop has not taken the client's message, the server holds the FIN for a minute.
        self.clock.advance(Duration::from_secs(60));
        self.peer = None;
        self.clock.advance_until("the connection ends", || self.server.connections() == 0);
        self.clock.advance(A_WHILE);
    }

    /// The drain has more time than the test ever lets pass.
    fn drain(&mut self) {
        let drain = Drain::default().with_within(Duration::from_hours(1));
        self.drain = Box::pin(self.server.drain(drain));
        if let Some(mut peer) = self.peer.take() {
            peer.expect_close(1012);
            peer.expect_fin();
        }
    }

    fn step(&self) {
        self.event.notify_one();
        self.clock.advance(Duration::ZERO);
    }

    #[track_caller]
    fn expect_wait_for_one_step(mut self) {
        self.clock.advance(A_WHILE);
        assert!(poll_once(Pin::new(&mut self.drain)).is_none(), "the drain waits");
        self.step();
        let event = self.event.clone();
        self.expect_end();
        // A cancelled loop leaves the event for the next one that waits.
        assert!(poll_once(pin!(event.notified())).is_none(), "the loop has taken its step");
    }

    #[track_caller]
    fn expect_end(self) {
        self.clock.finish(self.drain);
    }
}

#[test]
fn a_drain_waits_until_another_task_that_receives_has_seen_the_end_or_dropped_the_socket() {
    for drops in [false, true] {
        let mut scene = Scene::new(move |mut socket, event| async move {
            tokio::spawn(async move {
                socket.recv().await;
                event.notified().await;
                if drops {
                    drop(socket);
                } else {
                    socket.recv().await;
                }
                pending::<()>().await;
            });
        });
        scene.drain();
        scene.expect_wait_for_one_step();
    }
}

#[test]
fn a_drain_does_not_wait_for_a_socket_that_has_received_only_before_it_moved() {
    let mut scene = Scene::new(async |mut socket, _| {
        socket.recv().await;
        tokio::spawn(async move {
            let _kept = socket;
            pending::<()>().await;
        });
    });
    scene.drain();
    scene.expect_end();
}

#[test]
fn a_drain_does_not_wait_for_a_feed_without_events() {
    for has_left in [false, true] {
        let mut scene = Scene::new(async |_socket, _| pending().await);
        if has_left {
            scene.lose_client();
        }
        scene.drain();
        scene.expect_end();
    }
}

#[test]
fn a_drain_waits_for_the_clean_up_of_a_feed_that_knows_of_the_end() {
    for way in ["send", "sink", "handle", "stream", "closed", "recv", "drop"] {
        for has_left in [false, true] {
            let mut scene = Scene::new(move |mut socket, event| async move {
                event.notified().await;
                match way {
                    "send" => assert!(WebSocket::send(&socket, "news".into()).await.is_err()),
                    "sink" => assert!(SinkExt::send(&mut socket, "news".into()).await.is_err()),
                    "handle" => assert!(socket.handle().send_and_wait("news".into()).await.is_err()),
                    "stream" => assert!(socket.stream(MessageKind::Text).finish("news").await.is_err()),
                    "closed" => _ = socket.closed().await,
                    "recv" => drop(socket.recv().await),
                    _ => drop(socket),
                }
                event.notified().await;
            });
            if has_left {
                scene.lose_client();
                scene.step();
                scene.drain();
            } else {
                scene.drain();
                scene.clock.advance(Duration::from_millis(500));
                scene.step();
            }
            scene.expect_wait_for_one_step();
        }
    }
}

#[test]
fn a_drain_waits_for_the_clean_up_of_a_feed_that_has_closed_its_socket() {
    for closes_sink in [false, true] {
        let mut scene = Scene::new(move |mut socket, event| async move {
            if closes_sink {
                SinkExt::close(&mut socket).await.expect("open");
            } else {
                WebSocket::close(&socket, CloseCode::NORMAL, "");
            }
            event.notified().await;
        });
        scene.peer.as_mut().expect("a client").expect_close(1000);
        scene.lose_client();
        scene.drain();
        scene.expect_wait_for_one_step();
    }
}

#[test]
fn a_panic_closes_with_1011_although_the_sink_lives_on() {
    let (sender, _sinks) = channel();
    let server = serve_with(options(), move |socket| {
        sender.send(socket.split().0).expect("the test waits");
        async { panic!("on purpose") }
    });
    server.open("/").expect_close(1011);
}

#[test]
fn a_panic_closes_with_1011_although_another_thread_drops_the_socket_first() {
    struct DropsElsewhere(Option<WebSocket>);

    impl Drop for DropsElsewhere {
        fn drop(&mut self) {
            let socket = self.0.take();
            let _ = std::thread::spawn(|| drop(socket)).join();
        }
    }

    let server = serve_with(options(), async |socket| {
        let _socket = DropsElsewhere(Some(socket));
        panic!("on purpose");
    });
    server.open("/").expect_close(1011);
}
