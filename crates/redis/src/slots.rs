//! Asks a Redis Cluster which of its servers has a key. All keys of the nodes are in one hash slot, so they need only
//! this server. They connect to it directly: the library's connection to a Cluster repeats commands and subscribes
//! again without a word, which would duplicate broadcasts and hide that some were missed.

use redis::cluster::ClusterClientBuilder;
use redis::cluster::NodeAddress;
use redis::cluster_read_routing::{
    ClusterTopology, ReadCandidates, ReadRoutingStrategy, ReadRoutingStrategyFactory, Shard,
};
use redis::cluster_routing::Slot;
use redis::{ConnectionAddr, ConnectionInfo, TlsCertificates};
use tokio::sync::watch;
use wingbeat_engine::ConnectError;

use crate::dial::{TIMEOUT, connect_error};

/// Returns the primary that has `key`, and all servers of the Cluster. They have the credentials and the TLS settings
/// of `address`.
pub(crate) async fn owner(
    address: &ConnectionInfo,
    key: &str,
    certificates: Option<&TlsCertificates>,
) -> Result<(ConnectionInfo, Vec<ConnectionInfo>), ConnectError> {
    let (observer, topology) = watch::channel(None);
    let mut builder = ClusterClientBuilder::new([address.clone()])
        .connection_timeout(TIMEOUT)
        .response_timeout(TIMEOUT)
        .read_routing_strategy(Observer(observer));
    if let Some(certificates) = certificates {
        builder = builder.certs(certificates.clone());
    }
    builder.build().map_err(connect_error)?.get_async_connection().await.map_err(connect_error)?;
    let topology: Option<ClusterTopology> = topology.borrow().clone();
    let shards: Vec<&Shard> = topology.iter().flat_map(ClusterTopology::shards).collect();
    let slot = Some(Slot::for_key(key));
    let has_slot = |&(first, last): &(u16, u16)| (first..=last).any(|number| Slot::new(number) == slot);
    let owner = shards.iter().find(|shard| shard.slot_ranges().iter().any(has_slot));
    let owner = owner.ok_or_else(|| ConnectError::Unreachable(format!("no server has the slot of {key}").into()))?;
    let all = shards.iter().flat_map(|shard| [shard.primary()].into_iter().chain(shard.replicas()));
    Ok((moved(address, owner.primary()), all.map(|server| moved(address, server)).collect()))
}

/// Returns `address` with the host and port of `server`.
pub(crate) fn moved(address: &ConnectionInfo, server: &NodeAddress) -> ConnectionInfo {
    let mut moved = address.addr().clone();
    if let ConnectionAddr::Tcp(host, port) | ConnectionAddr::TcpTls { host, port, .. } = &mut moved {
        (*host, *port) = (server.host().to_owned(), server.port());
    }
    address.clone().set_addr(moved)
}

/// Receives the topology that the library has found. It tells only a strategy for reads.
#[derive(Clone)]
struct Observer(watch::Sender<Option<ClusterTopology>>);

impl ReadRoutingStrategyFactory for Observer {
    fn create_strategy(&self) -> Box<dyn ReadRoutingStrategy> {
        Box::new(self.clone())
    }
}

impl ReadRoutingStrategy for Observer {
    fn on_topology_changed(&self, topology: ClusterTopology) {
        self.0.send_replace(Some(topology));
    }

    fn route_read<'a>(&self, candidates: &ReadCandidates<'a>) -> &'a NodeAddress {
        match candidates {
            ReadCandidates::AnyNode(servers) => servers.primary(),
            ReadCandidates::ReplicasOnly(servers) => servers.replicas().first(),
        }
    }
}
