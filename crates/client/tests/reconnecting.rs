//! The callback client, `PersistentWebSocket` and `ReconnectingWebSocket` all use the same backoff between attempts to
//! connect.

use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::sleep;
use wingbeat_client::callback::{Client, ClientContext, Handle, Options, Target, spawn};
use wingbeat_client::connection::{Connection, ConnectionOptions, Retry};
use wingbeat_client::{Backoff, ConnectOptions, DialOptions, Message, PersistentWebSocket, WebSocketOptions};

use crate::connection::dials::open_with;
use crate::support::Peer;
use crate::support::outages::{CountingServer, check_a_crowd_after_an_outage, check_a_server_that_closes_at_once};

struct Listener;

impl Client for Listener {
    type Info = ();

    fn handle_message(&mut self, _: Message<'_>, _: &mut ClientContext<'_>) {}
}

fn dial(server: CountingServer) -> DialOptions {
    DialOptions::default().with_connector(move || server.dial())
}

fn callback_client(server: CountingServer) -> Handle<()> {
    spawn(Listener, Target::new("ws://test", ConnectOptions::default().with_dial(dial(server))), Options::default())
}

fn persistent_websocket(server: CountingServer) -> JoinHandle<()> {
    let target = Target::new("ws://test", ConnectOptions::default().with_dial(dial(server)));
    let mut socket = PersistentWebSocket::new(move || std::future::ready(Ok(target.clone())));
    tokio::spawn(async move { while socket.recv().await.is_some() {} })
}

fn kept_websocket(server: CountingServer) -> JoinHandle<()> {
    let (connection, _) =
        Connection::open("http://test", ConnectionOptions::default().with_dial(dial(server))).unwrap();
    tokio::spawn(async move {
        let mut socket = connection.keep_websocket("/", WebSocketOptions::default(), |_, _| {}).await.unwrap();
        while socket.recv().await.is_some() {}
    })
}

#[tokio::test(start_paused = true)]
async fn a_crowd_returns_spread_out_and_soon_under_load() {
    check_a_crowd_after_an_outage(callback_client).await;
    check_a_crowd_after_an_outage(persistent_websocket).await;
    check_a_crowd_after_an_outage(kept_websocket).await;
}

#[tokio::test(start_paused = true)]
async fn delays_grow_until_a_connection_lasts() {
    check_a_server_that_closes_at_once(callback_client).await;
    check_a_server_that_closes_at_once(persistent_websocket).await;
    check_a_server_that_closes_at_once(kept_websocket).await;
}

#[tokio::test(start_paused = true)]
async fn a_websocket_that_brought_a_message_or_lasted_uses_up_no_retry() {
    let (connection, _events, mut dials) =
        open_with(ConnectionOptions::default().with_retry(Retry::new(Backoff::DEFAULT, 1)));
    let server = async {
        for has_message in [true, true, true, false, false, true] {
            let mut peer = Peer::accept(dials.accept().await).await;
            if has_message { peer.send_text("news").await } else { sleep(Duration::from_secs(6)).await }
        }
    };
    let client = async {
        let mut socket = connection.keep_websocket("/", WebSocketOptions::default(), |_, _| {}).await.unwrap();
        for _ in 0..4 {
            assert!(socket.recv().await.is_some(), "{:?}", socket.error());
        }
    };
    tokio::join!(server, client);
}
