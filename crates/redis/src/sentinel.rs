//! Asks a Sentinel for the primary, and listens for a failover.

use std::collections::HashMap;

use redis::{ConnectionAddr, ProtocolVersion, PushInfo, RedisConnectionInfo, Value};
use tokio::time::sleep;
use wingbeat_engine::hooks::silence::CHECK_INTERVAL;
use wingbeat_engine::{ConnectError, Session};

use crate::address::ServerAddress;
use crate::dial::{connect_error, dial_sentinel};
use crate::server_connection::ServerConnection;
use crate::slots::moved;

/// Returns the primary that the Sentinel at `address` knows by this name. The result has the credentials, the database
/// and the TLS settings of `address`.
pub(crate) async fn primary(address: &ServerAddress, name: &str) -> Result<ServerAddress, ConnectError> {
    let answer = redis::cmd("SENTINEL").arg("MASTERS").query_async(&mut log_in(address, drop).await?).await;
    let primaries: Vec<HashMap<String, String>> = answer.map_err(connect_error)?;
    let found = primaries.iter().find_map(|fields| {
        let is_down = fields.get("flags")?.split(',').any(|flag| ["s_down", "o_down"].contains(&flag));
        let primary = moved(address, fields.get("ip")?, fields.get("port")?.parse().ok()?);
        (fields.get("name")? == name && !is_down).then_some(primary)
    });
    found.ok_or_else(|| ConnectError::Unreachable(format!("the Sentinel knows no primary {name:?} that is up").into()))
}

/// Ends the session when the Sentinel announces another primary. The old one may not know that yet, and would accept
/// messages that the other nodes never get.
pub(crate) async fn watch(address: ServerAddress, name: String, primary: ConnectionAddr, session: Session) {
    let handle_push = move |push: PushInfo| {
        if let [_, Value::BulkString(message)] = &push.data[..]
            && let Some(new) = replacement(&String::from_utf8_lossy(message), &name, &primary)
        {
            session.end(format!("Sentinel has made {new} the primary"));
        }
    };
    loop {
        if let Ok(mut connection) = log_in(&address, handle_push.clone()).await
            && connection.subscribe("+switch-master").await.is_ok()
        {
            while redis::cmd("PING").exec_async(&mut connection).await.is_ok() {
                sleep(CHECK_INTERVAL).await;
            }
        }
        sleep(CHECK_INTERVAL).await;
    }
}

/// Returns the new primary if a message of `+switch-master` replaces this node's `primary`. The message has the form
/// `NAME OLD-HOST PORT NEW-HOST PORT`.
fn replacement(message: &str, name: &str, primary: &ConnectionAddr) -> Option<String> {
    let [switched, _, _, host, port] = message.split(' ').collect::<Vec<_>>()[..] else { return None };
    let (ConnectionAddr::Tcp(our_host, our_port) | ConnectionAddr::TcpTls { host: our_host, port: our_port, .. }) =
        primary
    else {
        return None;
    };
    let is_our_primary = host == our_host && port.parse() == Ok(*our_port);
    if switched == name && !is_our_primary { Some(format!("{host}:{port}")) } else { None }
}

/// Connects to a Sentinel without credentials, or else with those for Redis.
async fn log_in(
    address: &ServerAddress,
    handle_push: impl Fn(PushInfo) + Clone + Send + Sync + 'static,
) -> Result<ServerConnection, ConnectError> {
    let attempt = async |login: RedisConnectionInfo| {
        let address = ServerAddress { info: address.info.clone().set_redis_settings(login), tls: address.tls.clone() };
        dial_sentinel(&address, handle_push.clone()).await.map_err(connect_error)
    };
    let anonymous = RedisConnectionInfo::default().set_protocol(ProtocolVersion::RESP3).set_skip_set_lib_name();
    match attempt(anonymous).await {
        Err(ConnectError::Refused(_)) => attempt(address.info.redis_settings().clone()).await,
        attempted => attempted,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_another_primary_of_the_same_name_replaces_ours() {
        let ours = ConnectionAddr::Tcp("10.0.0.5".into(), 6379);
        for (message, expected) in [
            ("shop 10.0.0.5 6379 10.0.0.6 6379", Some("10.0.0.6:6379")),
            ("shop 10.0.0.5 6379 10.0.0.5 6380", Some("10.0.0.5:6380")),
            ("shop 10.0.0.6 6379 10.0.0.5 6379", None),
            ("blog 10.0.0.5 6379 10.0.0.6 6379", None),
            ("shop", None),
        ] {
            assert_eq!(replacement(message, "shop", &ours).as_deref(), expected, "{message}");
        }
    }
}
