//! Calls the application's functions for fresh credentials and for the payloads of joins.

use std::sync::Arc;

use tokio::sync::oneshot;

use super::SocketDriver;
use crate::credentials::ConnectCredentials;
use crate::error::{PushError, SocketError};
use crate::outage::shown;
use crate::param_source::ParamSource;
use crate::session::{ChannelId, ChannelRenewal, TokenCall};
use crate::system::now;

/// How many renewals of the socket, or of one channel, may wait for the application at the same time. At the limit,
/// the client ignores the server's further requests for a renewal.
const MAX_RENEWING: usize = 4;

impl SocketDriver {
    /// Starts to get fresh credentials for the socket from the application.
    pub(super) fn request_credentials(&mut self, call: TokenCall) {
        if self.renewing.len() < MAX_RENEWING {
            let source = self.credentials.clone();
            self.renewing.push(Box::pin(async move { (call, source.ask(call.skip_cache).await) }));
        }
    }

    /// Starts to get a fresh payload from the application, to renew a joined channel.
    pub(super) fn request_renewal(&mut self, renewal: ChannelRenewal) {
        let Some(entry) = self.dispatcher.channels.get(&renewal.channel) else { return };
        // Each running call holds a clone of `renewal_calls`, and the entry holds one more.
        if Arc::strong_count(&entry.renewal_calls) > MAX_RENEWING {
            return;
        }
        let call = entry.renewal_calls.clone();
        let payload = entry.payload.clone();
        let limit = self.options.function_timeout();
        self.renewing_channels.push(Box::pin(async move {
            let payload = payload.resolve_within(limit, renewal.skip_cache).await;
            drop(call);
            (renewal, payload.map_err(|error| PushError::Params(error.into())))
        }));
    }

    /// Gets the payload for the channel's attempt number `join`: at once if it is a value, or else by starting a call
    /// of the application's function.
    pub(super) fn request_payload(&mut self, channel: ChannelId, join: u64) {
        let Some(entry) = self.dispatcher.channels.get_mut(&channel) else { return };
        let skip_cache = match self.dispatcher.session.rights(channel) {
            Some(rights) => rights.token.take_skip_cache(now()),
            None => false,
        };
        match entry.payload.clone() {
            ParamSource::Value(payload) => {
                self.dispatcher.session.handle_join_payload(channel, join, Ok(payload), now());
            }
            payload => {
                // Replacing `payload_call` cancels the call for the previous join. Otherwise calls that never return
                // would pile up.
                let (call, cancelled) = oneshot::channel();
                entry.payload_call = Some(call);
                self.join_payloads.push(Box::pin(async move {
                    let payload = tokio::select! {
                        payload = payload.resolve(skip_cache) => payload,
                        _ = cancelled => return None,
                    };
                    Some((channel, join, payload.map_err(|error| PushError::Params(error.into()))))
                }));
            }
        }
    }

    /// Sends the fresh credentials, or reports that the application could not provide them. After such an error the
    /// connection stays open, and the server or the session starts another renewal.
    pub(super) fn handle_renewal(&mut self, call: TokenCall, credentials: Result<ConnectCredentials, SocketError>) {
        match credentials {
            Ok(credentials) => {
                let payload = credentials.to_payload(&self.address, &self.options);
                self.dispatcher.session.reauth(call, payload, credentials.has_token(), now());
            }
            Err(error) => {
                tracing::warn!(error = shown(&error).as_str(), "cannot renew the socket before it expires");
                self.dispatcher.listeners.handle_error(&error);
                self.dispatcher.session.finish_renewal(call.round, &Err(PushError::Params(Arc::new(error))), now());
            }
        }
    }
}
