//! A server behind proxies for tests. It sends each client the address from which it came, echoes messages, and closes
//! with 1012 when it is stopped. It prints its addresses and a certificate as a line of JSON, which
//! `conformance/server/proxies/programs.js` reads.

use std::error::Error;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;
use serde_json::json;
use wingbeat_transport::listen::{Listener, Network, TlsConfig};
use wingbeat_transport::mount::Request;
use wingbeat_transport::{Config, Context, Handler, Message, Server, Signal, Signals, SocketOptions, not_found};
use wingbeat_websocket::CloseCode;

/// Serves clients that connect through proxies on this machine.
#[derive(Parser)]
struct Arguments {
    /// The path of the Unix socket to create.
    #[arg(long)]
    unix: PathBuf,
}

/// A handler that echoes messages. If `seen` is set, it first sends that JSON: the client's address, scheme and host as
/// the server sees them.
struct Mirror {
    seen: Option<String>,
}

impl Mirror {
    fn new(request: &Request) -> Self {
        let address = request.peer_addr.map(|address| address.to_string());
        let (scheme, host) = (request.scheme.as_str(), request.header("host"));
        Self { seen: Some(json!({ "address": address, "scheme": scheme, "host": host }).to_string()) }
    }
}

impl Handler for Mirror {
    fn handle_open(&mut self, cx: &mut Context<'_>) {
        if let Some(seen) = &self.seen {
            let _ = cx.send(Message::Text(seen));
        }
    }

    fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
        let _ = cx.send(message);
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let Arguments { unix } = Arguments::parse();
    let mut terminate = Signals::new([Signal::Terminate])?;
    let any_port = SocketAddr::from(([127, 0, 0, 1], 0));
    let proxy: Network = "127.0.0.1".parse()?;
    let own = rcgen::generate_simple_self_signed(["localhost".to_owned()])?;
    let (certificate, key) = (own.cert.pem(), own.signing_key.serialize_pem());
    let tls = TlsConfig::from_pem(certificate.as_bytes(), key.as_bytes())?;
    let config = Config::default()
        .with_listener(Listener::tcp(any_port).with_trusted_proxies([proxy]))
        .with_listener(Listener::tcp(any_port).with_proxy_protocol([proxy]))
        .with_listener(Listener::tcp(any_port).with_proxy_protocol([proxy]).with_tls(tls))
        .with_listener(Listener::unix(unix).with_mode(0o666).with_trusted_proxies([]));
    let server = Server::new(config)
        .handler("/", SocketOptions::default(), |request| Ok(Mirror::new(request)))
        .handler("/echo", SocketOptions::default(), |_| Ok(Mirror { seen: None }));
    let running = server.start(not_found())?;
    let [forwarded, proxied, encrypted] = running.local_addrs() else { unreachable!("three addresses") };
    let addresses = json!({ "forwarded": forwarded, "proxied": proxied, "encrypted": encrypted });
    // The certificate and key are for the proxy that terminates TLS.
    println!("{}", json!({ "addresses": addresses, "certificate": certificate, "key": key }));
    terminate.recv().await;
    running.shutdown(CloseCode::SERVICE_RESTART, "restart", Duration::from_secs(5)).await;
    Ok(())
}
