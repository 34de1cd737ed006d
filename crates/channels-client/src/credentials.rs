//! The params and the auth token. The application gives them anew for each attempt to connect, and for each renewal of
//! a socket that expires (`docs/guide/protocol.md`).

use std::sync::Arc;

use serde_json::{Value, json};
use wingbeat_phoenix::Payload;

use crate::address::SocketUrl;
use crate::error::SocketError;
use crate::options::ClientSocketOptions;
use crate::system::BoxFuture;

pub(crate) struct ConnectCredentials {
    pub(crate) params: Value,
    pub(crate) token: Option<String>,
}

/// A future that gets fresh credentials from the application, and returns them as the payload of a `reauth` message.
pub(crate) type RenewalFuture = BoxFuture<'static, Result<Payload, SocketError>>;

impl ConnectCredentials {
    pub(crate) async fn ask(options: &ClientSocketOptions) -> Result<Self, SocketError> {
        let limit = options.function_timeout();
        let params = options.params.resolve_within(limit).await.map_err(SocketError::Params)?;
        let token = match &options.auth_token {
            Some(token) => Some(token.resolve_within(limit).await.map_err(SocketError::Params)?),
            None => None,
        };
        Ok(Self { params, token })
    }

    pub(crate) fn renew(address: Arc<SocketUrl>, options: Arc<ClientSocketOptions>) -> RenewalFuture {
        Box::pin(async move {
            let Self { params, token } = Self::ask(&options).await?;
            let payload = json!({ "auth_query": address.query(&params, &options.vsn), "auth_token": token });
            Payload::json(&payload).map_err(|error| SocketError::Params(error.into()))
        })
    }
}
