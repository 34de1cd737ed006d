//! Responses of the application whose body comes from a subscription.

use axum::Router;
use axum::body::Body;
use axum::routing::get;
use futures_util::stream::{TryStreamExt as _, select_all};
use serde_json::json;
use wingbeat_channels::{Config, Endpoint};
use wingbeat_testkit::block_on;
use wingbeat_transport::Drain;

use crate::reader::{self, Reader};
use crate::site::HOUR;
use crate::support::Started;

#[test]
fn a_drain_ends_a_response_from_subscriptions_after_all_its_data() {
    // The last size exceeds the flow-control window of an HTTP/2 client.
    for (topics, bytes) in [(&["a"][..], 1), (&["a", "b"], 1), (&["a"], 200_000)] {
        let endpoint = Endpoint::new(Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1));
        let (handle, of_route) = (endpoint.handle(), endpoint.handle());
        let events = async move || {
            let broadcasts = select_all(topics.iter().map(|topic| of_route.subscribe(*topic)));
            let event = json!({ "topic": "a", "event": "x".repeat(bytes), "payload": {} });
            Body::from_stream(broadcasts.map_ok(move |_| format!("data: {event}\nid:\n\n")))
        };
        let mut running = Started::of(endpoint.start(Router::new().route("/", get(events))).unwrap());
        let address = running.local_addr();
        let readers = [Reader::http1(address, &reader::get("/", "")), Reader::http2(address, "/")];
        handle.broadcast("a", "step", json!({})).unwrap();

        let workers = running.workers().clone();
        let draining = running.drain(Drain::default().with_within(HOUR));
        block_on(workers.closed());
        for mut reader in readers {
            assert_eq!(reader.rest(), [format!("a {} {{}}", "x".repeat(bytes))]);
        }
        running.clock().finish(draining);
    }
}
