//! Opens a connection to one server, and asks the server for its mode, role and version.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use redis::aio::ConnectionLike;
use redis::{
    AsyncConnectionConfig, ErrorKind, FromRedisValue as _, PushInfo, PushKind, RedisError, RedisResult, Value,
};
use wingbeat_engine::hooks::silence::TIMEOUT;
use wingbeat_engine::{ConnectError, Session};

use crate::address::ServerAddress;
use crate::failure::is_mismatch;
use crate::names::key_of;
use crate::phoenix::PhoenixBridge;
use crate::search::{ServerSearch, WantedServer};
use crate::server_connection::ServerConnection;
use crate::stream::ServerStream;

/// The text that replaces an error that [`quotes_arguments`].
pub(crate) const UNKNOWN_COMMAND: &str =
    "expected Redis 6.2 or later, or Valkey: the server does not know a command, such as HELLO";

/// Connects to one server, and passes the published messages on: those on the channel of Phoenix to `phoenix`, and all
/// others to `session`. `observe` is called for each message that the server pushes, and when the connection ends.
pub(crate) async fn listen(
    address: &ServerAddress,
    search: ServerSearch,
    session: &Session,
    phoenix: Option<Arc<PhoenixBridge>>,
    observe: impl Fn(&PushInfo) + Send + Sync + 'static,
) -> RedisResult<(ServerConnection, Hello)> {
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
    let attempt = |stream| async move {
        // Only the connection that is kept gets the handler, because the end of another one is no failure.
        let handler = PushHandler::default();
        let mut connection = log_in(address, stream, handler.clone()).await?;
        let mut commands = redis::pipe();
        commands.cmd("HELLO").arg(3);
        let database = address.info.redis_settings().db();
        if database != 0 {
            commands.cmd("SELECT").arg(database);
        }
        let hello = Hello::from_replies(connection.send_packed_commands(&commands, 0, commands.len()).await?)?;
        search.check(&hello)?;
        Ok((connection, hello, handler))
    };
    let (connection, hello, handler) = search.connect(address, attempt).await?;
    handler.get_or_init(|| Box::new(handle_push));
    Ok((connection, hello))
}

/// Connects to a Sentinel, which has neither a role nor databases. `handle_push` gets its published messages.
pub(crate) async fn dial_sentinel(
    address: &ServerAddress,
    handle_push: impl Fn(PushInfo) + Send + Sync + 'static,
) -> RedisResult<ServerConnection> {
    let handler = PushHandler::default();
    handler.get_or_init(|| Box::new(handle_push));
    let search = ServerSearch { wanted: WantedServer::Sentinel, ..ServerSearch::DEFAULT };
    search.connect(address, |stream| log_in(address, stream, handler.clone())).await
}

/// Once it is set, this function gets the published messages of a connection, and its end.
type PushHandler = Arc<OnceLock<Box<dyn Fn(PushInfo) + Send + Sync>>>;

async fn log_in(
    address: &ServerAddress,
    stream: Box<dyn ServerStream>,
    handler: PushHandler,
) -> RedisResult<ServerConnection> {
    let config = AsyncConnectionConfig::new().set_response_timeout(Some(TIMEOUT)).set_push_sender(move |push| {
        if let Some(handle_push) = handler.get() {
            handle_push(push);
        }
        Ok::<_, ()>(())
    });
    ServerConnection::log_in(address, stream, config).await
}

/// A server's answer to `HELLO`. Unlike `ROLE` and `INFO`, this command needs no permission.
#[derive(Debug)]
pub(crate) struct Hello {
    pub(crate) mode: ServerMode,
    /// `false` if the answer has no role, as with some proxies.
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
        Self::from_replies(vec![redis::cmd("HELLO").arg(3).query_async(connection).await?])
    }

    /// Reads the replies to `HELLO` and to the commands that were sent with it. Fails if any of them is an error.
    pub(crate) fn from_replies(replies: Vec<Value>) -> RedisResult<Self> {
        let replies: Vec<_> = replies.into_iter().map(Value::extract_error).collect::<RedisResult<_>>()?;
        let fields = replies.first().and_then(|reply| HashMap::<String, Value>::from_redis_value_ref(reply).ok());
        let fields = fields.unwrap_or_default();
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

/// Classifies an error as `Refused` if the server rejects this node or is unsuitable, and otherwise as `Unreachable`.
pub(crate) fn connect_error(error: RedisError) -> ConnectError {
    if error.kind() == ErrorKind::RESP3NotSupported {
        return ConnectError::Refused(format!("expected Redis 6.2 or later, or Valkey: {error}").into());
    }
    if quotes_arguments(&error) {
        return ConnectError::Refused(UNKNOWN_COMMAND.into());
    }
    let is_refusal = matches!(error.kind(), ErrorKind::AuthenticationFailed | ErrorKind::InvalidClientConfig)
        || error.code().is_some_and(|code| ["NOAUTH", "NOPERM", "WRONGPASS"].contains(&code))
        || is_mismatch(&error);
    if is_refusal { ConnectError::Refused(error.into()) } else { ConnectError::Unreachable(error.into()) }
}

/// Whether `error` is the answer to an unknown command. Do not show such an error of a login: it repeats the command's
/// arguments, and those of `HELLO` include the password.
pub(crate) fn quotes_arguments(error: &RedisError) -> bool {
    error.detail().is_some_and(|detail| detail.contains("with args beginning with"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_server_that_names_another_role_counts_as_a_replica() {
        for (reply, is_replica) in [
            ("%1\r\n+role\r\n+replica\r\n", true),
            ("*2\r\n+role\r\n+replica\r\n", true),
            ("*2\r\n+role\r\n+master\r\n", false),
            ("%1\r\n+server\r\n+proxy\r\n", false),
            ("+OK\r\n", false),
        ] {
            let hello = Hello::from_replies(vec![redis::parse_redis_value(reply.as_bytes()).unwrap()]).unwrap();
            assert_eq!(hello.is_replica, is_replica, "{reply}");
        }
    }
}
