//! Responses of the application whose body comes from a subscription.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use axum::Router;
use axum::body::Body;
use axum::routing::get;
use bytes::Bytes;
use http_body::Frame;
use serde_json::json;
use tokio::sync::mpsc;
use wingbeat_channels::{Config, Endpoint};
use wingbeat_testkit::block_on;
use wingbeat_transport::Drain;

use crate::reader::{self, Reader};
use crate::site::HOUR;

/// A body with an event for each name that the function returns.
struct Events<F>(F);

impl<F: FnMut(&mut Context<'_>) -> Poll<Option<String>> + Unpin> http_body::Body for Events<F> {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let event = |name| format!("data: {}\n\n", json!({ "topic": "t", "event": name, "payload": {} }));
        (self.0)(cx).map(|name| name.map(|name| Ok(Frame::data(event(name).into()))))
    }
}

#[test]
fn a_drain_ends_a_response_from_a_subscription_but_neither_other_responses_nor_the_subscriptions_of_tasks() {
    let endpoint = Endpoint::new(Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1));
    let (handle, of_route, (senders, sender)) = (endpoint.handle(), endpoint.handle(), std::sync::mpsc::channel());
    let endless = async move || {
        let mut subscription = of_route.subscribe("t");
        Body::new(Events(move |cx: &mut Context<'_>| {
            subscription.poll_recv(cx).map(|next| Some(next.ok()?.event().to_owned()))
        }))
    };
    let finite = async move || {
        let (sender, mut names) = mpsc::unbounded_channel();
        senders.send(sender).unwrap();
        Body::new(Events(move |cx: &mut Context<'_>| names.poll_recv(cx)))
    };
    let app: Router = Router::new().route("/endless", get(endless)).route("/finite", get(finite));
    let mut running = endpoint.start(app).unwrap();
    let address = running.local_addr();
    let readers = [Reader::http1(address, &reader::get("/endless", "")), Reader::http2(address, "/endless")];
    let (mut finite, sender) = (Reader::http1(address, &reader::get("/finite", "")), sender.recv().unwrap());
    // This task waits on the thread that polls the bodies.
    let mut subscription = handle.subscribe("last");
    handle.spawn(async move { sender.send(subscription.recv().await.unwrap().event().to_owned()).unwrap() });
    handle.broadcast("t", "before", json!({})).unwrap();

    let draining = std::thread::spawn(move || block_on(running.drain(Drain::default().with_within(HOUR))));
    for mut reader in readers {
        assert_eq!(reader.rest(), ["t before {}"]);
    }
    handle.broadcast("last", "during", json!({})).unwrap();
    assert_eq!(finite.rest(), ["t during {}"]);
    draining.join().unwrap();
}
