//! Puts a marked secret into the public types that can hold one. Their `Debug` output must not show it.

use std::fmt::Debug;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};

use axum::http::{HeaderMap, HeaderValue, header};
use wingbeat::channels::{ObservedConnect, ObservedJoin, ObservedPush, Observer};
use wingbeat::client::TlsOptions;
use wingbeat::inspector::Access;
use wingbeat::inspector::hooks::{ProxyOptions, Target, Variable};
use wingbeat::nats::Nats;
use wingbeat::prelude::*;
use wingbeat::redis::Redis;
use wingbeat::supabase::{Keys, Supabase};
use wingbeat::testing::{TestEndpoint, assert_reply};
use wingbeat::token::Tokens;
use wingbeat::transport::mount::{Accept, Answer, Handshake, Mount, Request, Upgrade};
use wingbeat::transport::{self, Server, WebSocket};
use wingbeat_testkit::{PATIENCE, Peer, upgrade};

/// The secret that no output may show. It is valid base64, so that it can be the content of a key.
const MARKER: &str = "MarkedSecret0MarkedSecret0Marked";

#[track_caller]
fn assert_hidden(value: impl Debug) {
    let (shown, as_numbers) = (format!("{value:?}"), format!("{:?}", &MARKER.as_bytes()[..6]));
    assert!(!shown.contains("MarkedSecret") && !shown.contains(as_numbers.trim_matches(['[', ']'])), "{shown}");
}

#[test]
fn settings_and_their_errors_show_no_secret() {
    let config = Config::new().with_secret_key_base(MARKER);
    assert_hidden((&config, Tokens::new(MARKER)));
    let endpoint = Endpoint::new(config);
    assert_hidden((endpoint.handle(), endpoint));
    let keys = Keys::new().with_secret(MARKER).unwrap().with_api_key(MARKER, "anon");
    assert_hidden((keys.verify(MARKER), keys.verify(&format!("sb_{MARKER}")), keys.verify(&format!("{MARKER}.a.b"))));
    assert_hidden(keys.clone().with_jwks(&format!("[{MARKER:?}]")).unwrap_err());
    let supabase = Supabase::new(keys);
    assert_hidden((supabase.keys(), supabase));
    let nats = Nats::connect(format!("nats://shop:{MARKER}@127.0.0.1")).with_token(MARKER);
    let redis = Redis::connect(format!("redis://shop:{MARKER}@127.0.0.1")).with_user("shop", MARKER);
    assert_hidden((nats, redis));
    let cut = format!("-----BEGIN PRIVATE KEY-----\\n{MARKER}");
    assert_hidden(transport::listen::TlsConfig::from_pem(cut.as_bytes(), cut.as_bytes()).unwrap_err());
    assert_hidden(transport::listen::TlsConfig::from_pem_files(&cut, &cut).unwrap_err());
    assert_hidden(TlsOptions::system().with_certificate_pem(b"", cut.as_bytes()).unwrap_err());
    assert_hidden(Access::Token(MARKER.into()));
    assert_hidden(format!("ws://127.0.0.1/socket?token={MARKER}").parse::<Target>().unwrap());
    assert_hidden(format!("token={MARKER}").parse::<Variable>().unwrap());
    let headers = HeaderMap::from_iter([(header::COOKIE, HeaderValue::from_static(MARKER))]);
    assert_hidden(ProxyOptions::default().with_headers(headers));
}

/// A mount that sends the `Debug` output of each request, handshake and socket to the test.
struct Printer(Sender<String>);

impl Printer {
    fn print(&self, value: impl Debug) {
        self.0.send(format!("{value:?}")).unwrap();
    }
}

impl Mount for Printer {
    fn handle_request(&self, request: Request) -> Answer {
        let Ok(handshake) = Handshake::parse(&request.head) else { panic!("the request is valid") };
        let accept = Accept::new(WebSocket::handler(async |_| {})).with_subprotocol(Some(MARKER));
        self.print((&request, &handshake, accept.with_header(header::SET_COOKIE, HeaderValue::from_static(MARKER))));
        let printer = Self(self.0.clone());
        let handler = WebSocket::handler(async move |socket| printer.print(socket));
        let Ok(upgrade) = Upgrade::accept(handshake, Some(MARKER), Box::new(handler), Default::default()) else {
            panic!("the subprotocol was offered")
        };
        self.print(&upgrade);
        Answer::Upgrade(upgrade)
    }
}

#[test]
fn a_request_and_its_answer_show_no_secret() {
    let (sender, printed) = channel();
    let config = transport::Config::default().with_listen(([127, 0, 0, 1], 0).into());
    let running = Server::new(config).mount("/:token", Printer(sender)).start(not_found()).unwrap();
    let more = format!("cookie: a={MARKER}\r\nsec-websocket-protocol: {MARKER}\r\nauthorization: {MARKER}\r\n");
    let request = upgrade(&format!("/{MARKER}?password={MARKER}"), "localhost", &more);
    let _client = Peer::request(running.local_addr(), &request).unwrap();
    for expected in ["localhost", "Upgrade", "WebSocket"] {
        let shown = printed.recv_timeout(PATIENCE).unwrap();
        assert!(shown.contains(expected), "{shown}");
        assert_hidden(shown);
    }
}

impl Observer for Printer {
    fn handle_connect(&self, connect: &ObservedConnect<'_>) {
        self.print(connect);
    }

    fn handle_join(&self, join: &ObservedJoin<'_>) {
        self.print(join);
    }

    fn handle_push(&self, push: &ObservedPush<'_>) {
        self.print(push);
    }
}

#[tokio::test(start_paused = true)]
async fn what_an_observer_gets_shows_no_secret() {
    let (sender, printed) = channel();
    let supabase = Supabase::new(Keys::new().with_api_key(MARKER, "anon"));
    let endpoint =
        TestEndpoint::start(supabase.mount(Endpoint::new(Config::new()).with_observer(Arc::new(Printer(sender)))));
    let params = json!({ "apikey": MARKER, "user": { "password": MARKER }, "name": "ada" });
    let socket = endpoint.connect::<wingbeat::supabase::RealtimeSocket<()>>(&params).await.unwrap();
    let (_, room) = socket.join("realtime:a", &params).await.unwrap();
    let pushed = room.push("presence", &params);
    assert_reply!(room, pushed, "error");
    let printed: Vec<_> = printed.try_iter().collect();
    assert_eq!(printed.iter().filter(|shown| shown.contains("ada")).count(), 3, "{printed:?}");
    assert_hidden(printed);
}
