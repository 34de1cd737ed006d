//! Runs the reference app: a copy, built on Wingbeat, of the Phoenix app from which the conformance tests were
//! recorded.

use std::net::SocketAddr;

use tokio::runtime::Runtime;
use wingbeat_conformance::reference_app;
use wingbeat_testkit::ask_to_end;

/// A running reference app, which stops when it is dropped.
pub(crate) struct Reference {
    address: SocketAddr,
    _runtime: Runtime,
}

impl Reference {
    pub(crate) fn start() -> Self {
        let runtime = Runtime::new().expect("threads");
        let mut running = {
            let _inside = runtime.enter();
            reference_app::start(([127, 0, 0, 1], 0).into(), Some(1)).expect("a port")
        };
        let address = running.local_addr();
        // The runtime ends this task when it is dropped.
        runtime.spawn(async move { running.wait().await });
        Self { address, _runtime: runtime }
    }

    /// The WebSocket URL for a path.
    pub(crate) fn url(&self, path: &str) -> String {
        format!("ws://{}{path}", self.address)
    }

    /// Sends a POST request, and returns the body of the response.
    pub(crate) fn post(&self, path: &str) -> String {
        let request = format!("POST {path} HTTP/1.1\r\nHost: {}\r\nConnection: close\r\n\r\n", self.address);
        let answer = ask_to_end(self.address, &request);
        answer.split_once("\r\n\r\n").expect("a body").1.to_owned()
    }
}
