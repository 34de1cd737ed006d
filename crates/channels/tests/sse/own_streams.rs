//! Responses of the application whose body comes from a subscription.

use std::convert::Infallible;
use std::io::ErrorKind;
use std::pin::Pin;
use std::task::{Context, Poll};

use axum::Router;
use axum::body::Body;
use axum::routing::get;
use bytes::Bytes;
use futures_util::stream::{StreamExt as _, poll_fn, select_all};
use http_body::Frame;
use serde_json::json;
use tokio::sync::mpsc;
use wingbeat_channels::{Config, Endpoint};
use wingbeat_testkit::block_on;
use wingbeat_transport::Drain;

use crate::reader::{self, Reader};
use crate::site::HOUR;
use crate::support::Started;

/// A body with an event for each name that the function returns.
struct Events<F>(F);

impl<F: FnMut(&mut Context<'_>) -> Poll<Option<String>> + Unpin> http_body::Body for Events<F> {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let event = |name| format!("data: {}\nid:\n\n", json!({ "topic": "t", "event": name, "payload": {} }));
        (self.0)(cx).map(|name| name.map(|name| Ok(Frame::data(event(name).into()))))
    }
}

/// The names of the events of a response that must end with an error.
#[track_caller]
fn until_cut(reader: &mut Reader) -> Vec<String> {
    let end = std::iter::repeat_with(|| reader.read()).find(|read| !matches!(read, Ok(true))).unwrap();
    let error = end.expect_err("the response must not look complete");
    assert!(matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::Other), "{error:?}");
    reader.parser.events.drain(..).map(|it| it.event).collect()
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
    let mut running = Started::of(endpoint.start(app).unwrap());
    let address = running.local_addr();
    let readers = [Reader::http1(address, &reader::get("/endless", "")), Reader::http2(address, "/endless")];
    let (mut finite, sender) = (Reader::http1(address, &reader::get("/finite", "")), sender.recv().unwrap());
    // This task feeds the finite response. It runs on the thread that also polls the bodies of the responses.
    let mut subscription = handle.subscribe("last");
    handle.spawn(async move { sender.send(subscription.recv().await.unwrap().event().to_owned()).unwrap() });
    handle.broadcast("t", "before", json!({})).unwrap();

    let draining = running.drain(Drain::default().with_within(HOUR));
    for mut reader in readers {
        assert_eq!(until_cut(&mut reader), ["before"]);
    }
    handle.broadcast("last", "during", json!({})).unwrap();
    assert_eq!(finite.rest(), ["t during {}"]);
    running.clock().finish(draining);
}

#[test]
fn a_drain_cuts_off_a_response_from_several_subscriptions() {
    let endpoint = Endpoint::new(Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1));
    let handle = endpoint.handle();
    let all = async move || {
        let mut all = select_all(["a", "b"].map(|topic| {
            let mut subscription = handle.subscribe(topic);
            poll_fn(move |cx| subscription.poll_recv(cx).map(|next| Some(next.ok()?.event().to_owned())))
        }));
        Body::new(Events(move |cx: &mut Context<'_>| all.poll_next_unpin(cx)))
    };
    let mut running = Started::of(endpoint.start(Router::new().route("/", get(all))).unwrap());
    let readers =
        [Reader::http1(running.local_addr(), &reader::get("/", "")), Reader::http2(running.local_addr(), "/")];
    let draining = running.drain(Drain::default().with_within(HOUR));
    for mut reader in readers {
        assert_eq!(until_cut(&mut reader), [""; 0]);
    }
    running.clock().finish(draining);
}

#[test]
fn a_response_is_cut_off_only_after_its_data_is_written() {
    // More bytes than the flow-control window of an HTTP/2 client allows.
    const BYTES: usize = 200_000;
    let endpoint = Endpoint::new(Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1));
    let (handle, of_route) = (endpoint.handle(), endpoint.handle());
    let job = async move || {
        let mut subscription = of_route.subscribe("t");
        Body::new(Events(move |cx: &mut Context<'_>| subscription.poll_recv(cx).map(|_| Some("x".repeat(BYTES)))))
    };
    let mut running = Started::of(endpoint.start(Router::new().route("/", get(job))).unwrap());
    let readers =
        [Reader::http1(running.local_addr(), &reader::get("/", "")), Reader::http2(running.local_addr(), "/")];
    handle.broadcast("t", "step", json!({})).unwrap();
    let workers = running.workers().clone();
    let draining = running.drain(Drain::default().with_within(HOUR));
    block_on(workers.closed());
    for mut reader in readers {
        assert_eq!(Vec::from_iter(until_cut(&mut reader).iter().map(String::len)), [BYTES]);
    }
    running.clock().finish(draining);
}
