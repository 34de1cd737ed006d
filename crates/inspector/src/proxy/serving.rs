//! Serves one client: its HTTP requests, and then the WebSocket that the last one may open.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use hyper::service::service_fn;
use hyper::upgrade::Upgraded;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use wingbeat_client::Io;

use super::ProxyContext;
use super::forwarder::Forwarder;
use super::tunnel::Tunnel;

/// Serves one client until its connection ends.
pub(super) async fn serve(context: Arc<ProxyContext>, stream: TcpStream, client: SocketAddr) {
    // Turn off Nagle's algorithm, so that the kernel does not delay forwarded data.
    let _ = stream.set_nodelay(true);
    let stream = match accept_tls(&context, stream).await {
        Ok(stream) => stream,
        Err(error) => return tracing::debug!(%client, %error, "a client of the proxy does not speak TLS with it"),
    };
    let forwarder = Arc::new(Forwarder::new(context.clone(), client));
    // Box the large future that serves HTTP, so that its memory is freed when the WebSocket opens, and does not stay
    // part of this task.
    Box::pin(answer_requests(&context, stream, forwarder.clone())).await;
    let Some(opened) = forwarder.take_opened() else { return };
    drop(forwarder);
    match (opened.client.await, opened.server.await) {
        (Ok(client), Ok(server)) => {
            Tunnel::new([stream_of(client), stream_of(server)], opened.record, &context).run().await;
        }
        (client, _) => {
            let who = if client.is_err() { "client" } else { "server" };
            opened.record.end(format!("the {who} hung up as the connection opened"));
        }
    }
}

/// Accepts TLS if it is configured.
async fn accept_tls(context: &ProxyContext, stream: TcpStream) -> io::Result<Box<dyn Io>> {
    let Some(tls) = &context.options.tls else { return Ok(Box::new(stream)) };
    let accept = TlsAcceptor::from(tls.server_config(false)).accept(stream);
    Ok(Box::new(timeout(context.options.head_timeout, accept).await??))
}

async fn answer_requests(context: &ProxyContext, stream: Box<dyn Io>, forwarder: Arc<Forwarder>) {
    let answer = service_fn(move |request| {
        let forwarder = forwarder.clone();
        async move { forwarder.answer(request).await }
    });
    let mut builder = hyper::server::conn::http1::Builder::new();
    // Keeps headers as the target wrote them, and adds none.
    builder.preserve_header_case(true).auto_date_header(false);
    builder.timer(TokioTimer::new()).header_read_timeout(context.options.head_timeout);
    let connection = pin!(builder.serve_connection(TokioIo::new(stream), answer).with_upgrades());
    if let Err(error) = connection.await {
        tracing::debug!(%error, "the connection of a client to the proxy ended with an error");
    }
}

/// The stream after an upgrade, and the bytes that were already read from it.
fn stream_of(upgraded: Upgraded) -> (Box<dyn Io>, Bytes) {
    match upgraded.downcast::<TokioIo<Box<dyn Io>>>() {
        Ok(parts) => (parts.io.into_inner(), parts.read_buf),
        Err(upgraded) => (Box::new(TokioIo::new(upgraded)), Bytes::new()),
    }
}
