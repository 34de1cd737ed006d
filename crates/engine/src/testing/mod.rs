//! Tests that each adapter for a broker must pass: they stop and restart its server, which this module also runs. The
//! tests that need only a running broker are in `wingbeat_channels::testing::adapter_suite`.

mod distance;
mod kind;
mod lines;
mod log;
mod outage;
mod routing;
mod server;
mod skip;
mod system;

use std::sync::Arc;
use std::time::Duration;

pub use distance::{LONGEST_ROUND_TRIP, a_distant_node_reads_a_burst_in_few_reads};
pub use lines::an_outage_is_two_lines_without_credentials;
pub use log::{
    a_log_appends_together_and_trims, a_log_keeps_its_order, a_log_outlives_a_restart, histories_outlive_their_nodes,
};
pub use outage::a_node_serves_alone_and_comes_back;
pub use routing::{
    a_node_receives_only_its_topics, topics_are_subscribed_again, topics_keep_their_order_with_other_broadcasts,
};
pub use server::Server;
pub use skip::{find_or_skip, skip};
pub use system::HeldPort;
use tokio::time::{sleep, timeout};
use wingbeat_channels::pubsub::Adapter;
use wingbeat_channels::{Config, Endpoint, EndpointHandle, Running, Subscription, not_found};

/// Timeout for each step. Only a failing test waits that long.
const TIMEOUT: Duration = Duration::from_secs(30);

/// An endpoint and its adapter.
struct AdapterNode<A> {
    adapter: Arc<A>,
    handle: EndpointHandle,
    running: Running,
}

impl<A: Adapter> AdapterNode<A> {
    fn start(adapter: A) -> Self {
        Self::start_with(adapter, |endpoint| endpoint)
    }

    fn start_with(adapter: A, change: impl FnOnce(Endpoint) -> Endpoint) -> Self {
        let adapter = Arc::new(adapter);
        let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
        let endpoint =
            change(Endpoint::new(config)).socket::<routing::AnySocket>("/socket").with_adapter(adapter.clone());
        let handle = endpoint.handle();
        let running = endpoint.start(not_found()).expect("an endpoint starts with or without a broker");
        Self { adapter, handle, running }
    }

    /// Subscribes, and waits until the broker has the subscription.
    async fn subscribe(&self, topic: &str) -> Subscription {
        let subscription = self.handle.subscribe(topic);
        timeout(TIMEOUT, self.adapter.flush()).await.expect("a subscription in time");
        subscription
    }

    fn say(&self, topic: &str, n: u64) {
        self.handle.broadcast(topic, "said", serde_json::json!({ "n": n })).expect("a broadcast");
    }

    /// Waits until the adapter is connected, or until it is not. It polls, because adapters do not report changes.
    async fn connected(&self, is_connected: bool) {
        let changed = async {
            while self.adapter.is_connected() != is_connected {
                sleep(Duration::from_millis(5)).await;
            }
        };
        let changed = timeout(TIMEOUT, changed).await;
        changed.unwrap_or_else(|_| panic!("is_connected is not {is_connected} within {TIMEOUT:?}"));
    }
}
