//! Tests the channels client in topics with history, over connections that are cut at random, with each transport and
//! protocol version.

use std::net::SocketAddr;
use std::time::Duration;

use serde::Deserialize;
use serde_json::json;
use tokio::sync::mpsc;
use wingbeat_channels_client::{
    ClientSocketOptions, Delays, EventError, HistoryOptions, HistoryState, Socket, Transport, V1Json,
};
use wingbeat_conformance::reference_app;
use wingbeat_testkit::{Fault, FaultyProxy};

/// The number of messages while connections are cut.
const COUNT: u64 = 800;
/// The first bytes of a connection always get through: its handshake, and a join with its reply.
const SAFE_BYTES: u64 = 700;

/// Starts a proxy in front of `server` that cuts each connection after `SAFE_BYTES` plus a pseudo-random number of
/// bytes below `within`.
async fn cut_before(server: SocketAddr, within: u64) -> FaultyProxy {
    let mut number = 0;
    let choose = move |_: &[u8]| {
        number += 1;
        Fault::CutAfter(SAFE_BYTES + number * 7919 % within)
    };
    FaultyProxy::start(server, choose).await
}

#[derive(Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum Event {
    Said { n: u64 },
}

fn soon(options: ClientSocketOptions) -> ClientSocketOptions {
    let soon = || Delays::new([Duration::from_millis(2)]);
    options.with_reconnect(soon()).with_rejoin(soon())
}

#[tokio::test]
async fn each_message_comes_once_and_in_order_however_often_it_is_cut_off() {
    let running = reference_app::start(([127, 0, 0, 1], 0).into(), Some(2)).unwrap();
    let options = || ClientSocketOptions::default().with_heartbeat(Duration::from_millis(30), Duration::from_secs(5));
    for (way, options, within) in [
        ("version 2", options(), 4_000),
        ("version 1", options().with_serializer("1.0.0", V1Json), 4_000),
        // A response must arrive completely, so more bytes may pass.
        ("long poll", options().with_transport(Transport::LongPoll), 100_000),
    ] {
        let proxy = cut_before(running.local_addr(), within).await;
        let socket = Socket::connect(&format!("ws://{}/socket", proxy.address()), soon(options)).unwrap();
        let listener = socket.channel(&format!("log:{way}"), json!({})).with_history(HistoryOptions::default());
        let mut events = listener.events::<Event>();
        let (tell, mut states) = mpsc::unbounded_channel();
        listener.on_history(move |state| _ = tell.send(state));
        listener.join();
        assert_eq!(states.recv().await, Some(HistoryState::New { missed: 0 }), "{way}");

        let direct = format!("ws://{}/socket", running.local_addr());
        let speaker = Socket::connect(&direct, ClientSocketOptions::default()).unwrap();
        let speaker = speaker.channel(listener.topic(), json!({}));
        speaker.join().await.unwrap();
        let speaking = tokio::spawn(async move {
            for n in 1..=COUNT {
                speaker.push("say", json!({ "n": n })).await.unwrap();
            }
        });
        for expected in 1..=COUNT {
            let heard: Result<Event, EventError> = events.recv().await.unwrap();
            let Event::Said { n } = heard.unwrap_or_else(|error| panic!("{way}, {expected}: {error}"));
            assert_eq!(n, expected, "{way}");
        }
        speaking.await.unwrap();
        while let Ok(state) = states.try_recv() {
            assert!(matches!(state, HistoryState::Recovered { .. }), "{way}: {state:?}");
        }
        assert!(proxy.cuts() > 0, "{way}: no connection was cut");
    }
}
