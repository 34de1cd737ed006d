//! Checks of the delays between attempts to connect, which every client that reconnects must pass. They need a paused
//! clock, and hold for any random numbers.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::io::{DuplexStream, duplex};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::Peer;

const SECOND: Duration = Duration::from_secs(1);
const CROWD: usize = 500;

/// A WebSocket server in memory that counts the attempts to connect.
#[derive(Clone, Default)]
pub(crate) struct CountingServer(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    is_away: bool,
    /// Whether the server closes each connection after sending its first message.
    is_closing: bool,
    attempts: usize,
    opened: usize,
    connections: JoinSet<()>,
}

impl CountingServer {
    /// One attempt to connect.
    pub(crate) fn dial(&self) -> std::future::Ready<io::Result<DuplexStream>> {
        let (mut state, server) = (self.state(), self.clone());
        state.attempts += 1;
        if state.is_away {
            return std::future::ready(Err(io::ErrorKind::ConnectionRefused.into()));
        }
        let (ours, theirs) = duplex(1 << 12);
        state.connections.spawn(async move {
            let mut peer = Peer::accept(ours).await;
            server.state().opened += 1;
            peer.send_text(r#"[null,null,"news","hello",{}]"#).await;
            if server.state().is_closing {
                peer.close(1013, "").await;
            }
            while peer.recv().await.is_some_and(|received| !matches!(received, super::Received::Close(_))) {}
        });
        std::future::ready(Ok(theirs))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    fn cut_connections(&self) {
        let mut state = self.state();
        state.connections.abort_all();
        (state.attempts, state.opened) = (0, 0);
    }
}

/// Checks that after an outage many clients spread their attempts over time, and are all back within 10 s. `start`
/// starts a client with default options, and returns a value that keeps the client running.
pub(crate) async fn check_a_crowd_after_an_outage<T>(start: impl Fn(CountingServer) -> T) {
    let server = CountingServer::default();
    let _clients: Vec<T> = (0..CROWD).map(|_| start(server.clone())).collect();
    sleep(10 * SECOND).await;
    for seconds_away in [1, 15, 300] {
        server.state().is_away = true;
        server.cut_connections();
        sleep(SECOND / 10).await;
        assert!(server.state().attempts < CROWD / 2, "the crowd is not spread");
        sleep(SECOND * 9 / 10).await;
        let attempts = server.state().attempts;
        assert!((CROWD..=2 * CROWD).contains(&attempts), "{attempts} attempts in the first second");
        sleep(SECOND * (seconds_away - 1)).await;
        server.state().is_away = false;
        sleep(10 * SECOND).await;
        assert_eq!(server.state().opened, CROWD, "after {seconds_away} s");
        sleep(5 * SECOND).await;
    }
}

/// Checks that the delays grow while the server closes each connection at once, and restart after a connection that
/// lasted. `start` is the same as for [`check_a_crowd_after_an_outage`].
pub(crate) async fn check_a_server_that_closes_at_once<T>(start: impl Fn(CountingServer) -> T) {
    let server = CountingServer::default();
    server.state().is_closing = true;
    let _client = start(server.clone());
    sleep(20 * SECOND).await;
    let opened = server.state().opened;
    assert!((6..=9).contains(&opened), "{opened} connections in 20 s");
    server.state().is_closing = false;
    sleep(15 * SECOND).await;
    server.cut_connections();
    sleep(Duration::from_millis(510)).await;
    assert_eq!(server.state().opened, 1, "the first attempt after a healthy connection is quick");
}
