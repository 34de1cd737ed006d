//! Connections in memory, without a socket and without a handshake, behave like any other: they have the same limits,
//! timeouts and ends.

use std::sync::Arc;
use std::sync::mpsc::channel;
use std::time::Duration;

use wingbeat_testkit::{PATIENCE, block_on};
use wingbeat_transport::in_memory::{MemoryClient, MemoryLimits, memory};
use wingbeat_transport::mount::Upgrade;
use wingbeat_transport::workers::OpenError;
use wingbeat_transport::{
    Cause, CloseCode, Closed, Config, Context, Handler, Message, OwnedMessage, Running, Server, SocketOptions,
};

use crate::support::{TestServer, config, options};

/// Echoes messages, except for the commands `close` and `flood`. Reports how the connection ended.
struct Echo(std::sync::mpsc::Sender<Closed>);

impl Handler for Echo {
    fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
        match message {
            Message::Text("close") => cx.close(CloseCode::GOING_AWAY, "asked"),
            Message::Text("flood") => while cx.send(Message::Binary(&[0; 1000])).is_ok() {},
            message => drop(cx.send(message)),
        }
    }

    fn handle_close(&mut self, closed: Closed, _: &mut Context<'_>) {
        let _ = self.0.send(closed);
    }
}

fn start(config: Config) -> TestServer {
    TestServer::of(Server::new(config).into_service().expect("workers").1)
}

fn open(
    running: &Running,
    options: SocketOptions,
) -> Result<(MemoryClient, std::sync::mpsc::Receiver<Closed>), OpenError> {
    let (stream, client) = memory(MemoryLimits::default());
    let (ended, end) = channel();
    let worker = running.workers().ids().next().expect("a worker");
    let upgrade = Upgrade::without_handshake(Box::new(Echo(ended)), Arc::new(options));
    running.workers().open(worker, upgrade, stream)?;
    Ok((client, end))
}

#[test]
fn a_connection_without_a_socket_is_like_any_other() {
    let running = start(config());
    let (client, end) = open(&running, options()).expect("space");
    let large = "x".repeat(1 << 20);
    block_on(async {
        for text in ["", "hi", &large] {
            client.send(Message::Text(text)).expect("space");
            assert!(client.recv().await == Some(OwnedMessage::Text(text.into())), "{} bytes", text.len());
        }
        client.send(Message::Binary(&[0xFF])).expect("space");
        let ping = client.ping().expect("open");
        std::future::poll_fn(|cx| client.poll_pong(ping, cx)).await.expect("open");
        assert_eq!(client.try_recv(), Some(OwnedMessage::Binary(vec![0xFF])), "the answer comes before the Pong");
        client.close(CloseCode::new(4000).expect("a code"), "enough");
        assert_eq!(client.recv().await, None);
    });
    let closed = end.recv_timeout(PATIENCE).expect("it ends");
    assert_eq!((closed.code.value(), &*closed.reason, closed.cause), (4000, "enough", Cause::Peer));
}

#[test]
fn a_close_of_the_server_needs_nobody_who_waits() {
    let running = start(config());
    let (client, end) = open(&running, options().with_close_timeout(PATIENCE * 9)).expect("space");
    client.send(Message::Text("close")).expect("space");
    assert_eq!(end.recv_timeout(PATIENCE).expect("the answer came by itself").code, CloseCode::GOING_AWAY);
    block_on(async { while client.recv().await.is_some() {} });
    let close = client.closed().expect("it is closed");
    assert_eq!((close.code(), close.reason()), (CloseCode::GOING_AWAY, "asked"));
}

#[test]
fn who_does_not_take_messages_is_a_slow_consumer() {
    let running = start(config());
    let options = options().with_close_timeout(Duration::from_millis(10)).with_max_output(1 << 20, 1024);
    let (client, end) = open(&running, options).expect("space");
    client.send(Message::Text("flood")).expect("space");
    assert_eq!(running.clock().advance_to("it ends", || end.try_recv().ok()).cause, Cause::SlowConsumer);
    let mut count = 0;
    block_on(async {
        while client.recv().await.is_some() {
            count += 1;
        }
    });
    // The client gets the 64 KiB that waited in the stream, the worker's last write, and up to 1,024 messages from the
    // output queue.
    assert!((60..=85 + 1024).contains(&count), "{count} messages waited");
}

#[test]
fn silence_and_pings_are_seen_as_on_a_socket() {
    let running = start(config());
    let idle = options().with_idle_timeout(Some(Duration::from_millis(300)));
    let (client, end) = open(&running, idle).expect("space");
    assert_eq!(running.clock().advance_to("it was silent", || end.try_recv().ok()).cause, Cause::Idle);
    assert!(client.closed().is_some());
}

#[test]
fn a_client_that_is_dropped_is_lost() {
    let running = start(config());
    let (client, end) = open(&running, options()).expect("space");
    drop(client);
    assert_eq!(end.recv_timeout(PATIENCE).expect("it ends").cause, Cause::Lost);
}

#[test]
fn it_takes_a_seat() {
    let running = start(config().with_max_connections(1));
    let (client, end) = open(&running, options()).expect("space");
    assert_eq!(open(&running, options()).err(), Some(OpenError::Full));
    drop(client);
    end.recv_timeout(PATIENCE).expect("it ends");
    // The connection stops counting when the worker drops the stream, which is shortly after the callback.
    while running.connections() > 0 {
        std::thread::yield_now();
    }
    assert!(open(&running, options()).is_ok());
}

#[test]
fn after_the_end_nothing_opens() {
    let running = start(config());
    let workers = running.workers().clone();
    let (_client, end) = open(&running, options()).expect("space");
    block_on(running.shutdown(CloseCode::SERVICE_RESTART, PATIENCE));
    assert_eq!(end.recv_timeout(PATIENCE).expect("it ends").code, CloseCode::SERVICE_RESTART);
    let (stream, _client) = memory(MemoryLimits::default());
    let upgrade = Upgrade::without_handshake(Box::new(Echo(channel().0)), Arc::new(options()));
    let worker = workers.ids().next().expect("a worker");
    assert_eq!(workers.open(worker, upgrade, stream), Err(OpenError::Closed));
}
