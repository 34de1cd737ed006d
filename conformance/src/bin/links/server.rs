//! Serves a feed in each way that an application can.

use std::net::SocketAddr;

use axum::Router;
use serde_json::json;
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, Joined, Outcome, Params, Payload, Reason, Refusal, Routes, Socket,
    Topic,
};
use wingbeat_transport::listen::{Listener, TlsConfig};
use wingbeat_transport::{self as transport, Closed, EncodedMessage, Handler, Message, SocketOptions, WebSocket};

use crate::feed::{Feed, Pace};
use crate::{Failure, exit, print};

pub(crate) async fn serve(address: SocketAddr, pace: Pace, has_tls: bool) -> Result<(), Failure> {
    let mut listener = Listener::tcp(address);
    if has_tls {
        let own = rcgen::generate_simple_self_signed(["localhost".to_owned()])?;
        let tls = TlsConfig::from_pem(own.cert.pem().as_bytes(), own.signing_key.serialize_pem().as_bytes())?;
        listener = listener.with_tls(tls);
    }
    let mut running = Endpoint::new(Config::new().with_listener(listener).with_threads(1))
        .with_state(pace)
        .socket::<AnySocket>("/channel")
        .handler("/handler", SocketOptions::default(), None, move |_| Ok(FeedHandler(pace)))
        .handler("/loop", SocketOptions::default(), None, move |_| {
            Ok(WebSocket::handler(move |socket| feed_loop(socket, pace)))
        })
        .start(Router::new())?;
    println!("listening on {}", running.local_addr());
    running.wait().await;
    Ok(())
}

struct FeedHandler(Pace);

impl Handler for FeedHandler {
    fn handle_open(&mut self, cx: &mut transport::Context<'_>) {
        let connection = cx.handle();
        let mut feed = Feed::new(self.0);
        tokio::spawn(async move { while connection.send(EncodedMessage::text(&feed.next().await)).is_ok() {} });
    }

    fn handle_message(&mut self, message: Message<'_>, _: &mut transport::Context<'_>) {
        print(message);
    }

    fn handle_close(&mut self, closed: Closed, _: &mut transport::Context<'_>) {
        exit(closed);
    }
}

async fn feed_loop(mut socket: WebSocket, pace: Pace) {
    let mut feed = Feed::new(pace);
    loop {
        tokio::select! {
            text = feed.next() => if socket.send(Message::Text(&text)).await.is_err() {
                exit(socket.closed().await);
            },
            message = socket.recv() => match message {
                Some(message) => print(message.as_message()),
                None => exit(socket.closed().await),
            },
        }
    }
}

struct AnySocket;

impl Socket for AnySocket {
    type State = Pace;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<FeedChannel>("feed");
    }

    async fn connect(_: &Params, _: &ConnectInfo<Pace>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

struct FeedChannel;

/// The channel accepts no pushes.
#[derive(serde::Deserialize)]
enum NoPush {}

impl Channel for FeedChannel {
    type Socket = AnySocket;
    type In = NoPush;

    async fn join(_: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        let endpoint = cx.endpoint().clone();
        let mut feed = Feed::new(*cx.state());
        tokio::spawn(async move {
            loop {
                let text = feed.next().await;
                endpoint.local_broadcast("feed", "tick", json!({ "text": text })).expect("the node takes the text");
            }
        });
        Ok(Self.into())
    }

    async fn handle_in(&mut self, push: NoPush, _: &mut Context<Self>) -> Outcome {
        match push {}
    }

    async fn terminate(&mut self, reason: Reason, _: &mut Context<Self>) {
        exit(reason);
    }
}
