//! A server that echoes: messages at `/echo`, request bodies at `/body`, and pushes to any topic of `/socket`.

use std::net::SocketAddr;
use std::time::Duration;

use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, Joined, LongPollOptions, MountOptions, Outcome, Params, Payload,
    RawEvent, Refusal, Routes, Running, Socket, Topic, not_found,
};
use wingbeat_transport::hooks::{HttpAnswer, HttpMount, RequestBody, ResponseBody, set_read_buffer_bytes};
use wingbeat_transport::listen::{Listener, TlsConfig};
use wingbeat_transport::mount::Request;
use wingbeat_transport::{self as transport, Handler, Message, SocketOptions};

pub(crate) struct EchoServer(Running);

impl EchoServer {
    pub(crate) fn start(tls: &TlsConfig, read_buffer_bytes: usize) -> Self {
        let listener = || Listener::tcp(([127, 0, 0, 1], 0).into()).with_http2(true);
        let mut config = Config::new().with_listener(listener()).with_listener(listener().with_tls(tls.clone()));
        set_read_buffer_bytes(&mut config.transport, read_buffer_bytes);
        let endpoint = Endpoint::new(config.with_threads(1))
            .socket_with::<Anyone>("/socket", MountOptions::new().with_longpoll(LongPollOptions::new()))
            .with_server(|server| server.handler("/echo", SocketOptions::default(), |_| Ok(Echo)).http("/body", Echo));
        Self(endpoint.start(not_found()).expect("loopback ports"))
    }

    pub(crate) fn address(&self, has_tls: bool) -> SocketAddr {
        self.0.local_addrs()[usize::from(has_tls)]
    }
}

struct Echo;

impl Handler for Echo {
    fn handle_message(&mut self, message: Message<'_>, cx: &mut transport::Context<'_>) {
        cx.send(message).expect("space for the echo");
    }
}

impl HttpMount for Echo {
    fn handle_request(&self, _: Request, body: RequestBody) -> HttpAnswer {
        Box::pin(async {
            let body = body.read(1 << 20, Duration::from_secs(60)).await;
            http::Response::new(ResponseBody::new(body.unwrap_or_else(|error| error.to_string().into())))
        })
    }
}

impl Channel for Echo {
    type Socket = Anyone;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, event: RawEvent, _: &mut Context<Self>) -> Outcome {
        Outcome::ok(event.payload)
    }
}

struct Anyone;

impl Socket for Anyone {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Echo>("*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}
