//! The options of a TCP socket that a worker takes over from another server.

use axum::serve::ListenerExt as _;
use socket2::SockRef;
use wingbeat_testkit::{Background, PATIENCE, Peer};
use wingbeat_transport::Server;

use crate::support::{TestServer, config, echo, options, probe};

#[test]
fn a_socket_from_another_server_sends_small_messages_without_a_delay() {
    let (open, events) = probe(echo);
    let (mounted, running) = Server::new(config()).handler("/ws", options(), open).into_service().expect("workers");
    let _server = TestServer::of(running);
    let app: axum::Router = mounted.router();
    let (accepted, sockets) = std::sync::mpsc::channel();
    let (addr, _axum) = Background::listen(|listener| async {
        let listener = listener.tap_io(move |stream| {
            stream.set_nodelay(false).expect("a TCP socket");
            accepted.send(SockRef::from(&*stream).try_clone().expect("a second handle")).expect("the test waits");
        });
        axum::serve(listener, app).await.expect("it serves");
    });
    let _peer = Peer::open(addr, "/ws");
    events.opened();
    let socket = std::net::TcpStream::from(sockets.recv_timeout(PATIENCE).expect("a connection"));
    assert!(socket.nodelay().expect("a TCP socket"));
}
