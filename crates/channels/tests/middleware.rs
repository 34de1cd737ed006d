//! Tests that `connect` gets the `Authorization` field, and the user whom axum middleware has found by it.

use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, Sender, channel};

use axum::Router;
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use tokio::runtime::Runtime;
use wingbeat_channels::{
    Config, ConnectInfo, Endpoint, LoginTime, LongPollOptions, MountOptions, Params, Refusal, Routes, Socket,
};
use wingbeat_testkit::{PATIENCE, ask};

use crate::support::Started;
use crate::support::client::upgrade;
use crate::support::peer::Transport;
use crate::support::poller::get;

#[derive(Clone)]
struct User(String);

async fn find_user(mut request: Request, next: Next) -> Response {
    let name = request.headers().get("authorization").and_then(|field| field.to_str().ok()?.strip_prefix("Bearer "));
    if let Some(user) = name.map(|name| User(name.to_owned())) {
        request.extensions_mut().insert(user);
    }
    next.run(request).await
}

/// Reports what `connect` got.
struct Reporter;

impl Socket for Reporter {
    type State = Sender<String>;

    fn channels(_: &mut Routes<Self>) {}

    async fn connect(_: &Params, cx: &ConnectInfo<Self::State>) -> Result<Self, Refusal> {
        let user = cx.extensions().get::<User>().map(|user| &user.0);
        cx.state().send(format!("{user:?} {:?}", cx.authorization())).expect("the test waits");
        Ok(Self)
    }

    fn id(&self) -> Option<String> {
        Some("ada".into())
    }
}

fn reported(reports: &Receiver<String>) -> String {
    reports.recv_timeout(PATIENCE).expect("connect runs")
}

/// Opens a WebSocket over HTTP/2, and returns the status.
async fn connect_over_http2(address: SocketAddr) -> u16 {
    let stream = tokio::net::TcpStream::connect(address).await.expect("someone listens");
    let (client, connection) = h2::client::handshake(stream).await.expect("HTTP/2");
    tokio::spawn(async move { drop(connection.await) });
    while !client.is_extended_connect_protocol_enabled() {
        tokio::task::yield_now().await;
    }
    let request = http::Request::connect(format!("http://{address}/socket/websocket"))
        .extension(h2::ext::Protocol::from_static("websocket"))
        .header("sec-websocket-version", "13")
        .header("authorization", "Bearer ada");
    let mut client = client.ready().await.expect("space for a stream");
    let (response, _output) = client.send_request(request.body(()).expect("a request"), false).expect("a request");
    response.await.expect("an answer").status().as_u16()
}

#[test]
fn middleware_passes_the_user_to_connect() {
    for is_service in [false, true] {
        let (runtime, (report, reports)) = (Runtime::new().expect("a runtime"), channel());
        let endpoint = Endpoint::new(Config::new().with_threads(1))
            .with_state(report)
            .socket_with::<Reporter>("/socket", MountOptions::new().with_longpoll(LongPollOptions::new()));
        let (app, running) = if is_service {
            let (service, running) = endpoint.into_service().expect("workers");
            (Router::new().fallback_service(service), running)
        } else {
            endpoint.attach(Router::new()).expect("workers")
        };
        let _running = Started::of(running);
        let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).expect("a loopback port");
        let address = listener.local_addr().expect("an address");
        runtime.spawn(axum::serve(listener, app.layer(from_fn(find_user))).into_future());

        let ada = r#"Some("ada") Some("Bearer ada")"#;
        for (field, expected) in [("authorization: Bearer ada\r\n", ada), ("", "None None")] {
            for request in [upgrade("/socket/websocket", field), get("/socket/longpoll", field)] {
                ask(address, &request);
                assert_eq!(reported(&reports), expected, "{request}");
            }
        }
        let status = runtime.block_on(async { tokio::time::timeout(PATIENCE, connect_over_http2(address)).await });
        assert_eq!((status, reported(&reports).as_str()), (Ok(200), ada));
    }
}

#[test]
fn a_logout_closes_a_login_that_middleware_has_checked_before_it() {
    let (runtime, (report, _reports)) = (Runtime::new().expect("a runtime"), channel());
    let endpoint = Endpoint::new(Config::new().with_threads(1))
        .with_state(report)
        .socket_with::<Reporter>("/socket", MountOptions::new().with_longpoll(LongPollOptions::new()));
    let handle = endpoint.handle();
    let log_in = move |mut request: Request, next: Next| {
        request.extensions_mut().insert(LoginTime::now());
        // Only the first request of a long-poll session matches, because later queries end with the session's token.
        if request.uri().query().is_some_and(|query| query.ends_with("logs_out")) {
            handle.disconnect("ada").expect("the worker runs");
        }
        next.run(request)
    };
    let (app, running): (Router, _) = endpoint.attach(Router::new()).expect("workers");
    let _running = Started::of(running);
    let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).expect("a loopback port");
    let address = listener.local_addr().expect("an address");
    runtime.spawn(axum::serve(listener, app.layer(from_fn(log_in))).into_future());
    for transport in [Transport::WebSocket, Transport::LongPoll] {
        let answers = ["logs_out", "stays"].map(|query| transport.connect(address, query).ask("phoenix", "heartbeat"));
        assert_eq!(answers, ["end", "ok"], "{transport:?}");
    }
}
