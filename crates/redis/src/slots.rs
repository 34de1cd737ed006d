//! Asks a Redis Cluster which of its servers has a key. All keys of Wingbeat are in one hash slot, so the nodes need
//! only this server. They connect to it directly, because the Redis library's Cluster connection silently repeats
//! commands and subscribes again. That would duplicate broadcasts, and hide that some were missed.

use std::net::IpAddr;

use redis::aio::ConnectionLike;
use redis::{ConnectionAddr, Value};
use wingbeat_engine::ConnectError;

use crate::address::ServerAddress;
use crate::dial::connect_error;

/// The number of hash slots in a Redis Cluster.
const SLOTS: u16 = 16_384;

/// Returns the primary that has `key`, and all servers of the Cluster. `connection` is connected to `address`. All
/// returned addresses get the credentials and TLS settings of `address`.
pub(crate) async fn owner(
    connection: &mut impl ConnectionLike,
    address: &ServerAddress,
    key: &str,
) -> Result<(ServerAddress, Vec<ServerAddress>), ConnectError> {
    let command = redis::cmd("CLUSTER").arg("SLOTS").query_async(connection).await;
    let ranges: Vec<Vec<Value>> = command.map_err(connect_error)?;
    let slot = i64::from(slot(key));
    let mut owner = None;
    let mut all = Vec::<ServerAddress>::new();
    for range in &ranges {
        let [Value::Int(first), Value::Int(last), primary, ..] = &range[..] else { continue };
        if (*first..=*last).contains(&slot) {
            owner = server(address, primary);
        }
        for new in range[2..].iter().filter_map(|listed| server(address, listed)) {
            if all.iter().all(|known| known.addr() != new.addr()) {
                all.push(new);
            }
        }
    }
    let owner = owner.ok_or_else(|| ConnectError::Unreachable(format!("no server has the slot of {key}").into()))?;
    Ok((owner, all))
}

/// The hash slot of `key`, as the Redis Cluster specification defines it under "Hash tags". The Redis library offers this
/// only together with its Cluster client, which takes long to compile.
fn slot(key: &str) -> u16 {
    let hashed = match key.split_once('{').and_then(|(_, rest)| rest.split_once('}')) {
        None | Some(("", _)) => key,
        Some((tag, _)) => tag,
    };
    crc16::State::<crc16::XMODEM>::calculate(hashed.as_bytes()) % SLOTS
}

/// Reads the address of one server in the answer of `from` to `CLUSTER SLOTS`. Returns `None` for the host `?`, which
/// means that the address is unknown.
fn server(from: &ServerAddress, listed: &Value) -> Option<ServerAddress> {
    let (host, port) = match listed.as_sequence()? {
        [Value::BulkString(host), Value::Int(port), ..] => (str::from_utf8(host).ok()?, port),
        [Value::Nil, Value::Int(port), ..] => ("", port),
        _ => return None,
    };
    if host == "?" {
        return None;
    }
    Some(moved(from, host, u16::try_from(*port).ok()?))
}

/// Returns `address` with another host and port. If `new_host` is empty or an unspecified address such as `0.0.0.0`,
/// the host stays the same.
pub(crate) fn moved(address: &ServerAddress, new_host: &str, new_port: u16) -> ServerAddress {
    let mut moved = address.addr().clone();
    if let ConnectionAddr::Tcp(host, port) | ConnectionAddr::TcpTls { host, port, .. } = &mut moved {
        if !new_host.is_empty() && !new_host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified()) {
            new_host.clone_into(host);
        }
        *port = new_port;
    }
    ServerAddress { info: address.info.clone().set_addr(moved), tls: address.tls.clone() }
}

#[cfg(test)]
mod tests {
    use redis::IntoConnectionInfo as _;

    use super::*;

    /// The numbers are the answers of Redis to `CLUSTER KEYSLOT`.
    #[test]
    fn only_the_first_tag_of_a_key_counts_unless_it_is_empty() {
        let keys = ["foo", "a:{foo}:{b}", "a{}{foo}", "{{foo}}", "}{foo", "{é}"];
        assert_eq!(keys.map(slot), [12182, 12182, 700, 13308, 3840, 10180]);
    }

    #[test]
    fn a_server_without_a_host_has_that_of_the_one_that_lists_it() {
        let (from, text) =
            (ServerAddress { info: "redis://10.0.0.5".into_connection_info().unwrap(), tls: None }, |host: &str| {
                Value::BulkString(host.into())
            });
        for (host, expected) in [
            (text("10.0.0.6"), Some("10.0.0.6:7000")),
            (text(""), Some("10.0.0.5:7000")),
            (text("0.0.0.0"), Some("10.0.0.5:7000")),
            (Value::Nil, Some("10.0.0.5:7000")),
            (text("?"), None),
        ] {
            let found = server(&from, &Value::Array(vec![host, Value::Int(7000)]));
            assert_eq!(found.map(|server| server.addr().to_string()).as_deref(), expected);
        }
    }
}
