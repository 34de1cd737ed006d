//! A thread for a server that is not Wingbeat's, such as one of axum.

use std::net::SocketAddr;

use tokio::net::TcpListener;
use tokio::sync::oneshot;

/// Runs a future on a thread and a runtime of its own. Dropping this value cancels the future and its tasks.
pub struct Background {
    _alive: oneshot::Sender<()>,
}

impl Background {
    /// Runs the future that `make` returns.
    pub fn run<F: Future<Output = ()>>(make: impl FnOnce() -> F + Send + 'static) -> Self {
        let (alive, dropped) = oneshot::channel();
        std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
            runtime.block_on(async {
                tokio::select! {
                    () = make() => {}
                    _ = dropped => {}
                }
            });
        });
        Self { _alive: alive }
    }

    /// Runs `serve` with a listener on a loopback port, and returns the listener's address, too.
    pub fn listen<F: Future<Output = ()>>(serve: impl FnOnce(TcpListener) -> F + Send + 'static) -> (SocketAddr, Self) {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a loopback port");
        listener.set_nonblocking(true).expect("an option");
        let addr = listener.local_addr().expect("an address");
        (addr, Self::run(|| serve(TcpListener::from_std(listener).expect("a runtime"))))
    }
}
