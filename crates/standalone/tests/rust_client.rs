//! Tests that the Rust client gets its rights from the standalone server, over both transports.

use std::convert::Infallible;
use std::future::ready;
use std::time::{Duration, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use clap::Parser;
use ring::hmac;
use serde_json::json;
use tokio::sync::mpsc::unbounded_channel;
use tokio::time::{sleep, timeout};
use wingbeat::channels_client::{ClientSocketOptions, Socket, SocketError, Transport};
use wingbeat::transport::listen::Listener;
use wingbeat::{Config, Endpoint};
use wingbeat_standalone::Options;

const SECRET: &str = "the-secret-of-the-tests-has-32-bytes";
const TOPIC_TOKEN_SECONDS: u64 = 5;

#[derive(Parser)]
struct CommandLine {
    #[command(flatten)]
    options: Options,
}

fn sign(topic: &str, seconds: u64) -> String {
    let now = UNIX_EPOCH.elapsed().unwrap().as_secs();
    let claims = json!({ "sub": 7, "iat": now, "exp": now + seconds, "topics": { topic: ["send"] } });
    let signed = [json!({ "alg": "HS256" }), claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, SECRET.as_bytes()), signed.as_bytes());
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
}

async fn check(url: &str, transport: Transport) {
    let options = ClientSocketOptions::default().with_transport(transport);
    let stranger = Socket::connect(url, options.clone().with_auth_token("forged")).unwrap();
    let (report, mut refusals) = unbounded_channel();
    stranger.on_error(move |error| _ = report.send(matches!(error, SocketError::TokenRefused)));

    let token = |skip_cache| ready(Ok::<_, Infallible>(sign(if skip_cache { "team:2" } else { "team:1" }, 600)));
    let socket = Socket::connect(url, options.with_cached_auth_token_from(token)).unwrap();
    let team = socket.channel("team:2", json!({}));
    team.join().await.unwrap();

    let payload = || ready(Ok::<_, Infallible>(json!({ "token": sign("doc:1", TOPIC_TOKEN_SECONDS) })));
    let doc = socket.channel_with("doc:1", payload);
    let (report, errors) = unbounded_channel();
    doc.on_error(move |_| _ = report.send(()));
    doc.join().await.unwrap();
    sleep(Duration::from_secs(TOPIC_TOKEN_SECONDS)).await;
    doc.push("typing", json!({})).await.unwrap();
    assert!(errors.is_empty(), "{transport:?}");

    while !refusals.recv().await.unwrap() {}
}

#[tokio::test]
async fn the_client_gains_a_right_keeps_a_topic_and_learns_of_a_refusal_in_time() {
    let CommandLine { options } = CommandLine::parse_from(["serve", "--jwt-secret", SECRET]);
    let config = Config::new().with_listener(Listener::tcp(([127, 0, 0, 1], 0).into())).with_threads(1);
    let endpoint = options.mount(Endpoint::new(config), &["the-key-of-the-tests"]).unwrap();
    let server = endpoint.start(wingbeat_standalone::router()).unwrap();
    let url = format!("ws://{}/socket", server.local_addr());
    let both = async { tokio::join!(check(&url, Transport::WebSocket), check(&url, Transport::LongPoll)) };
    timeout(Duration::from_secs(60), both).await.unwrap();
}
