//! The delays before reconnects and rejoins follow the backoff rule that all Wingbeat clients share.

use std::time::Duration;

use serde_json::json;
use tokio::time::{Instant, sleep};
use wingbeat_channels_client::{ClientSocketOptions, Socket};

use crate::support::outages::{CountingServer, check_a_crowd_after_an_outage, check_a_server_that_closes_at_once};
use crate::support::{Server, connect};

fn start(server: CountingServer) -> Socket {
    connect(ClientSocketOptions::default().with_dialer(move || server.dial()))
}

#[tokio::test(start_paused = true)]
async fn cl_j1_a_crowd_returns_spread_out_and_soon_under_load() {
    check_a_crowd_after_an_outage(start).await;
}

#[tokio::test(start_paused = true)]
async fn cl_j1_delays_grow_until_a_connection_lasts() {
    check_a_server_that_closes_at_once(start).await;
}

#[tokio::test(start_paused = true)]
async fn cl_j3_delays_grow_until_a_join_lasts() {
    let (_server, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({}));
    room.join();
    let (mut join_ref, _) = client.accept_join().await;
    for (lasts, delay) in [(0, 1), (0, 2), (4, 5), (6, 1)] {
        sleep(Duration::from_secs(lasts)).await;
        client.send(json!([join_ref, join_ref, "room:1", "phx_error", {}])).await;
        let since = Instant::now();
        (join_ref, _) = client.accept_join().await;
        assert_eq!(since.elapsed().as_secs(), delay);
    }
}
