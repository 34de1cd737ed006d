//! A server with HTTP/2 for tests, without and with TLS. It serves a page and an echo, which first sends the version of
//! HTTP of its request. It prints its addresses as a line of JSON, which `conformance/protocols/peers/programs.js`
//! reads.

use std::error::Error;
use std::net::SocketAddr;

use axum::Router;
use axum::response::Html;
use axum::routing::get;
use serde_json::json;
use wingbeat_transport::listen::{Listener, TlsConfig};
use wingbeat_transport::mount::Request;
use wingbeat_transport::{Config, Context, DeflateConfig, Handler, Message, Server, SocketOptions};

struct Echo {
    version: String,
}

impl Echo {
    fn new(request: &Request) -> Self {
        Self { version: format!("{:?} {}", request.head.version, request.scheme) }
    }
}

impl Handler for Echo {
    fn handle_open(&mut self, cx: &mut Context<'_>) {
        let _ = cx.send(Message::Text(&self.version));
    }

    fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
        let _ = cx.send(message);
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let any_port = SocketAddr::from(([127, 0, 0, 1], 0));
    let own = rcgen::generate_simple_self_signed(["localhost".to_owned()])?;
    let tls = TlsConfig::from_pem(own.cert.pem().as_bytes(), own.signing_key.serialize_pem().as_bytes())?;
    let config = Config::default()
        .with_listener(Listener::tcp(any_port).with_http2(true))
        .with_listener(Listener::tcp(any_port).with_http2(true).with_tls(tls));
    let options = SocketOptions::default().with_deflate(DeflateConfig::default());
    let server = Server::new(config).handler("/echo", options, |request| Ok(Echo::new(request)));
    let mut running = server.start(Router::new().route("/", get(|| async { Html("<title>a page</title>") })))?;
    let [clear, encrypted] = running.local_addrs() else { unreachable!("two addresses") };
    println!("{}", json!({ "clear": clear, "encrypted": encrypted }));
    running.wait().await;
    Ok(())
}
