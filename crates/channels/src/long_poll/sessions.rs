//! The table of a mount's sessions, and the tokens by which they are found. A session exists only in this process, so
//! all requests of a client must reach the same process.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::Handle;
use tokio::time::Instant;
use wingbeat_base::random_bytes;
use wingbeat_transport::hooks::note_limit;
use wingbeat_transport::in_memory::{MemoryLimits, memory};
use wingbeat_transport::mount::Request;
use wingbeat_transport::workers::OpenError;

use super::handler::{PolledSocket, SessionHandler};
use super::session::{ClientName, PollSession};
use crate::over_http::{AcceptedHandler, WorkerRotation};
use crate::telemetry::{PeerIp, client_span};
use crate::token::{MaxAge, SignOptions, Tokens, VerifyOptions};

/// The salt of session tokens.
const SALT: &str = "wingbeat long poll";

/// The number of maps over which the sessions are spread. Each map has its own lock, so requests for different sessions
/// rarely wait for each other.
const SHARDS: usize = 16;

/// Identifies a session. It is random, so it cannot be guessed.
pub(super) type PollSessionId = u128;

/// The sessions of one mount.
pub(super) struct PollSessions {
    /// A random name for this table. Session tokens contain the name, so a token of another node or mount is
    /// recognized.
    node: String,
    shards: [Mutex<HashMap<PollSessionId, Arc<PollSession>>>; SHARDS],
    workers: WorkerRotation,
    /// How long the last messages of an ended session can still be polled.
    max_wait: Duration,
}

/// The content of a token: the name of the table, and the id of the session.
type TokenContent = (String, String);

impl PollSessions {
    pub(super) fn new(max_wait: Duration) -> Self {
        let node = format!("{:032x}", random());
        Self { node, shards: std::array::from_fn(|_| Mutex::default()), workers: WorkerRotation::default(), max_wait }
    }

    fn shard(&self, id: PollSessionId) -> MutexGuard<'_, HashMap<PollSessionId, Arc<PollSession>>> {
        self.shards[id as usize % SHARDS].lock()
    }

    /// Finds the session of `token`, if the token is valid and the session still exists. Sessions of another node are
    /// not found: nodes cannot ask each other yet, so a load balancer must send a client to the same node.
    pub(super) fn find(&self, tokens: &Tokens, token: &str, max_age: Duration) -> Option<Arc<PollSession>> {
        let options = VerifyOptions::DEFAULT.with_max_age(max_age);
        let (node, id): TokenContent = tokens.verify_with(SALT, token, options).ok()?;
        if node != self.node {
            return None;
        }
        let id = PollSessionId::from_str_radix(&id, 16).ok()?;
        let session = self.shard(id).get(&id).cloned()?;
        if session.is_over() {
            self.remove(id);
            return None;
        }
        Some(session)
    }

    /// Whether `token` is the token of any session, even of another mount or an expired one.
    pub(super) fn is_token(tokens: &Tokens, token: &str) -> bool {
        let options = VerifyOptions::DEFAULT.with_max_age(MaxAge::Infinite);
        tokens.verify_with::<TokenContent>(SALT, token, options).is_ok()
    }

    /// Opens a session for the client that sent `request`, and returns its id. Sessions are spread evenly over the
    /// workers. The server sends the client its positions in histories once in each `position_interval`.
    pub(super) fn open(
        self: &Arc<Self>,
        request: &Request,
        opened: AcceptedHandler,
        position_interval: Duration,
    ) -> Result<PollSessionId, OpenError> {
        let AcceptedHandler { handler, options, hooks, serializer } = opened;
        let id = random();
        let (stream, client) = memory(MemoryLimits::default());
        let owned = Arc::new_cyclic(|session| {
            let session = session.clone();
            let sessions = Arc::downgrade(self);
            request.workers.count_memory_of(&client, move |limit| Self::end_for_budget(&sessions, id, &session, limit));
            let mut owned = PollSession::new(client, serializer);
            *owned.name =
                ClientName { peer: PeerIp::new(request.peer_addr), socket_id: handler.socket_id().map(Into::into) };
            owned
        });
        let session = Arc::downgrade(&owned);
        self.shard(id).insert(id, owned);
        // The session is now in the table. Dropping the `SessionHandler` that is created below removes it again, also
        // if the connection cannot be opened.
        let sessions = Arc::downgrade(self);
        let runtime = Handle::current();
        let socket = hooks.map(|hooks| PolledSocket { hooks, interval: position_interval, sent_at: Instant::now() });
        let handler = Box::new(SessionHandler {
            handler,
            sessions,
            session,
            id,
            runtime,
            is_open: false,
            is_in_message: false,
            socket,
        });
        request.open_in_memory(self.workers.next(request), handler, options, stream)?;
        Ok(id)
    }

    pub(super) fn token(&self, tokens: &Tokens, id: PollSessionId, max_age: Duration) -> String {
        let content: TokenContent = (self.node.clone(), format!("{id:032x}"));
        let options = SignOptions::DEFAULT.with_max_age(max_age);
        tokens.sign_with(SALT, &content, options).expect("two short strings can be signed")
    }

    /// The connection of a session has ended. Its last messages can be polled for a limited time, then the session is
    /// removed.
    pub(super) fn handle_end(self: &Arc<Self>, id: PollSessionId, runtime: &Handle) {
        let session = self.shard(id).get(&id).cloned();
        let Some(session) = session else { return };
        session.intake.handle_end();
        let sessions = Arc::downgrade(self);
        let max_wait = self.max_wait;
        runtime.spawn(async move {
            tokio::time::sleep(max_wait).await;
            if let Some(sessions) = sessions.upgrade() {
                sessions.remove(id);
            }
        });
    }

    /// Removes a session with all its messages, because a memory budget of the server is used up. The session may
    /// have left the table before, while a response that nobody reads still holds it.
    fn end_for_budget(sessions: &Weak<Self>, id: PollSessionId, session: &Weak<PollSession>, limit: &'static str) {
        let Some(session) = session.upgrade() else { return };
        if let Some(sessions) = sessions.upgrade() {
            sessions.remove(id);
        }
        client_span(session.name.peer, session.name.socket_id.as_deref()).in_scope(|| note_limit(limit, None));
        session.abort();
    }

    pub(super) fn remove(&self, id: PollSessionId) {
        let session = self.shard(id).remove(&id);
        // Drop the session only after the lock was released, because dropping it wakes the session's worker.
        drop(session);
    }
}

fn random() -> u128 {
    u128::from_ne_bytes(random_bytes())
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;
    use wingbeat_transport::EncodedMessage;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn last_messages_are_kept_for_a_limited_time() {
        const MAX_WAIT: Duration = Duration::from_secs(15);
        let sessions = Arc::new(PollSessions::new(MAX_WAIT));
        let (mut stream, client) = memory(MemoryLimits::default());
        stream.write_all(EncodedMessage::text("last").as_frame()).await.expect("space");
        sessions.shard(1).insert(1, Arc::new(PollSession::new(client, None)));
        drop(stream);
        sessions.handle_end(1, &Handle::current());
        let is_there = || sessions.shard(1).contains_key(&1);
        tokio::time::sleep(MAX_WAIT - Duration::from_secs(1)).await;
        assert!(is_there(), "nobody has fetched them");
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert!(!is_there());
    }
}
