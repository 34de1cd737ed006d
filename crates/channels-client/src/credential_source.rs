//! Calls the application's functions for the socket's credentials, and keeps a former user's token out.
//!
//! The client drops a call that takes too long or is no longer needed. The work behind it may go on, in a spawned task
//! or in JavaScript, and put its token into the application's cache at any later time. If that call began before a
//! `Socket::reauth`, the token may be a former user's. From then on, the client accepts from the cache only the
//! credentials that it already knows. For any others it calls again, and skips the cache.

use std::sync::{Arc, Mutex};

use crate::credentials::ConnectCredentials;
use crate::error::SocketError;
use crate::lock::lock;
use crate::options::ClientSocketOptions;
use crate::param_source::FunctionTimeout;

pub(crate) struct CredentialSource {
    options: Arc<ClientSocketOptions>,
    calls: Mutex<CallLog>,
}

#[derive(Default)]
struct CallLog {
    /// The number of calls of `Socket::reauth` so far.
    demands: u64,
    /// How many calls have not returned, of those that began before the latest `reauth`, and of those after it.
    former_unfinished: u64,
    current_unfinished: u64,
    /// The credentials that the client has last accepted from the application.
    known: Option<ConnectCredentials>,
}

impl CredentialSource {
    pub(crate) fn new(options: Arc<ClientSocketOptions>) -> Self {
        Self { options, calls: Mutex::default() }
    }

    /// Call this for each `Socket::reauth`.
    pub(crate) fn handle_demand(&self) {
        let mut calls = lock(&self.calls);
        calls.demands += 1;
        calls.former_unfinished += calls.current_unfinished;
        calls.current_unfinished = 0;
    }

    pub(crate) async fn ask(&self, skip_cache: bool) -> Result<ConnectCredentials, SocketError> {
        let mut credentials = self.call(skip_cache).await?;
        if !skip_cache && self.may_be_from_late_call(&credentials) {
            credentials = self.call(true).await?;
        }
        lock(&self.calls).known = Some(credentials.clone());
        Ok(credentials)
    }

    fn may_be_from_late_call(&self, credentials: &ConnectCredentials) -> bool {
        let calls = lock(&self.calls);
        calls.former_unfinished > 0 && calls.known.as_ref() != Some(credentials)
    }

    /// A call that times out, or whose future is dropped, stays unfinished.
    async fn call(&self, skip_cache: bool) -> Result<ConnectCredentials, SocketError> {
        let demands = lock(&self.calls).begin();
        let result = ConnectCredentials::ask(&self.options, skip_cache).await;
        if !matches!(&result, Err(SocketError::Params(error)) if error.is::<FunctionTimeout>()) {
            lock(&self.calls).finish(demands);
        }
        result
    }
}

impl CallLog {
    /// Returns the argument for [`finish`](Self::finish).
    fn begin(&mut self) -> u64 {
        self.current_unfinished += 1;
        self.demands
    }

    fn finish(&mut self, demands: u64) {
        if demands == self.demands {
            self.current_unfinished -= 1;
        } else {
            self.former_unfinished -= 1;
        }
    }
}
