//! Opens a connection to one server, and asks the server for its mode, role and version.

use std::collections::HashMap;
use std::sync::Arc;

use redis::aio::ConnectionLike;
use redis::{
    AsyncConnectionConfig, ErrorKind, FromRedisValue as _, PushInfo, PushKind, RedisError, RedisResult, Value,
};
use wingbeat_engine::hooks::silence::TIMEOUT;
use wingbeat_engine::{ConnectError, Session};

use crate::address::ServerAddress;
use crate::names::key_of;
use crate::phoenix::PhoenixBridge;
use crate::server_connection::ServerConnection;

/// The text that replaces an error that [`quotes_arguments`].
pub(crate) const UNKNOWN_COMMAND: &str =
    "expected Redis 6.2 or later, or Valkey: the server does not know a command, such as HELLO";

/// Connects to one server, and passes the published messages on: those on the channel of Phoenix to `phoenix`, and all
/// others to `session`. `observe` is called for each message that the server pushes, and when the connection ends.
pub(crate) async fn listen(
    address: &ServerAddress,
    session: &Session,
    phoenix: Option<Arc<PhoenixBridge>>,
    observe: impl Fn(&PushInfo) + Send + Sync + 'static,
) -> RedisResult<ServerConnection> {
    let session = session.clone();
    let handle_push = move |push: PushInfo| {
        observe(&push);
        match (push.kind, &push.data[..]) {
            (PushKind::Message | PushKind::SMessage, [Value::BulkString(channel), Value::BulkString(payload)]) => {
                match phoenix.as_ref().filter(|phoenix| phoenix.channel().as_bytes() == channel) {
                    Some(phoenix) => {
                        if let Some(inbound) = session.inbound() {
                            phoenix.receive(payload, inbound);
                        }
                    }
                    None => session.deliver(payload),
                }
            }
            // A server of a Redis Cluster also confirms `SUNSUBSCRIBE` without a request, when the channel's hash slot
            // moves to another server.
            (PushKind::SUnsubscribe, [Value::BulkString(channel), ..]) => {
                if let Some(key) = key_of(channel) {
                    session.handle_unsubscribed(key);
                }
            }
            _ => {}
        }
    };
    dial(address, handle_push).await
}

/// Connects to one server. `handle_push` gets its published messages, and the end of the connection.
pub(crate) async fn dial(
    address: &ServerAddress,
    handle_push: impl Fn(PushInfo) + Send + Sync + 'static,
) -> RedisResult<ServerConnection> {
    let config = AsyncConnectionConfig::new()
        .set_connection_timeout(Some(TIMEOUT))
        .set_response_timeout(Some(TIMEOUT))
        .set_push_sender(move |push| {
            handle_push(push);
            Ok::<_, ()>(())
        });
    ServerConnection::open(address, config).await
}

/// A server's answer to `HELLO`. Unlike `ROLE` and `INFO`, this command needs no permission.
#[derive(Debug)]
pub(crate) struct Hello {
    pub(crate) mode: ServerMode,
    pub(crate) is_replica: bool,
    pub(crate) version: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ServerMode {
    Standalone,
    Sentinel,
    Cluster,
}

impl Hello {
    pub(crate) async fn ask(connection: &mut impl ConnectionLike) -> RedisResult<Self> {
        let fields: HashMap<String, Value> = redis::cmd("HELLO").arg(3).query_async(connection).await?;
        let field = |name: &str| fields.get(name).and_then(|value| String::from_redis_value_ref(value).ok());
        let mode = match field("mode").as_deref() {
            Some("sentinel") => ServerMode::Sentinel,
            Some("cluster") => ServerMode::Cluster,
            _ => ServerMode::Standalone,
        };
        let is_replica = field("role").is_some_and(|role| role != "master");
        Ok(Self { mode, is_replica, version: field("version").unwrap_or_default() })
    }
}

/// Classifies an error as `Refused` if the server rejects this node or is too old, and otherwise as `Unreachable`.
pub(crate) fn connect_error(error: RedisError) -> ConnectError {
    if error.kind() == ErrorKind::RESP3NotSupported {
        return ConnectError::Refused(format!("expected Redis 6.2 or later, or Valkey: {error}").into());
    }
    if quotes_arguments(&error) {
        return ConnectError::Refused(UNKNOWN_COMMAND.into());
    }
    let is_refusal = matches!(error.kind(), ErrorKind::AuthenticationFailed | ErrorKind::InvalidClientConfig)
        || error.code().is_some_and(|code| ["NOAUTH", "NOPERM", "WRONGPASS"].contains(&code));
    if is_refusal { ConnectError::Refused(error.into()) } else { ConnectError::Unreachable(error.into()) }
}

/// Whether `error` is the answer to an unknown command. Do not show such an error of a login: it repeats the command's
/// arguments, and those of `HELLO` include the password.
pub(crate) fn quotes_arguments(error: &RedisError) -> bool {
    error.detail().is_some_and(|detail| detail.contains("with args beginning with"))
}
