//! A connected client: its API key or token, its rate limits, and the mapping that keeps private topics apart from
//! public ones.

use std::marker::PhantomData;
use std::sync::{Arc, OnceLock};

use serde_json::Value;
use wingbeat_base::bucket::{BucketTable, SharedBucket};
use wingbeat_base::warn_throttled;
use wingbeat_channels::{ConnectInfo, Params, Refusal, Routes, Socket, Topic};
use wingbeat_phoenix::PayloadRef;

use crate::channel::RealtimeChannel;
use crate::claims::Claims;
use crate::dialect::{RealtimeState, UserPermit};
use crate::join::is_private;
use crate::keys::TokenError;
use crate::limits::SWEEP_EVERY;
use crate::policy::Denied;
use crate::topic::{REALTIME, topic, unscope};

/// The socket of one Supabase Realtime client. `A` is the type of your application's state, which this socket doesn't
/// use.
///
/// Its [`id`](Socket::id) is `user_socket:SUB`, where `SUB` is the `sub` claim of the token that the client connected
/// with. The socket has no ID if the client connected with an API key or with a token that has no `sub`.
///
/// Tokens that channels send later don't change the ID. As a result, `supabase-js` clients usually have none, because
/// they connect with the `anon` key and send the user's token with each join.
pub struct RealtimeSocket<A> {
    pub(crate) dialect: Arc<RealtimeState>,
    /// The claims of the key or token that the client connected with. They also apply to channels without a token of
    /// their own.
    pub(crate) claims: Claims,
    /// The hash of the API key or token that the client connected with.
    pub(crate) key_hash: u64,
    /// Whether the client speaks version 1 of the protocol.
    pub(crate) is_v1: bool,
    joins: SharedBucket,
    events: SharedBucket,
    renewals: SharedBucket,
    /// The rate limits of presence events by topic, created when first needed.
    presences: OnceLock<Box<BucketTable<u64>>>,
    _permit: UserPermit,
    _state: PhantomData<fn() -> A>,
}

impl<A: Send + Sync + 'static> Socket for RealtimeSocket<A> {
    type State = A;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<RealtimeChannel<A>>("realtime:*");
    }

    async fn connect(params: &Params, cx: &ConnectInfo<A>) -> Result<Self, Refusal> {
        let Some(dialect) = cx.value::<Arc<RealtimeState>>() else {
            return Err(Refusal::reason("mount this socket with Supabase::mount"));
        };
        let header = cx.x_headers().find(|(name, _)| *name == "x-api-key").map(|(_, key)| key);
        let key = header.or_else(|| params.get("apikey")).map(str::trim).filter(|key| !key.is_empty());
        let key = key.ok_or_else(|| Denied::unauthorized("API key is missing"))?;
        let claims = dialect.keys.current().verify(key).map_err(|error| {
            tracing::debug!(error = error.to_string(), "refused a token or API key");
            match error {
                TokenError::Expired(_) => Denied::unauthorized("Token has expired"),
                error => Denied::unauthorized(error.to_string()),
            }
        })?;
        dialect.policy.connect(&claims).await?;
        let permit = dialect.permit().ok_or_else(|| {
            warn_throttled!(
                max = dialect.limits.max_concurrent_users,
                "ConnectionRateLimitReached: Too many connected users"
            );
            Denied::too_many("Too many connected users")
        })?;
        let dialect = dialect.clone();
        let key_hash = dialect.hash(key);
        Ok(Self {
            claims,
            key_hash,
            is_v1: params.get("vsn").is_none_or(|vsn| vsn.starts_with("1.")),
            joins: SharedBucket::default(),
            events: SharedBucket::new(dialect.now()),
            renewals: SharedBucket::default(),
            presences: OnceLock::new(),
            dialect,
            _permit: permit,
            _state: PhantomData,
        })
    }

    fn id(&self) -> Option<String> {
        self.claims.sub().map(|sub| format!("user_socket:{sub}"))
    }

    fn scope(&self, name: &str, join: PayloadRef<'_>) -> Topic {
        // A join that is not JSON counts as public here, but `RealtimeChannel::join` refuses it.
        let is_private = join.parse().is_ok_and(|join: Value| is_private(&join));
        topic(name.strip_prefix(REALTIME).unwrap_or(name), is_private)
    }

    fn unscope(topic: &str) -> &str {
        unscope(topic)
    }
}

impl<A> RealtimeSocket<A> {
    /// Whether the rate limit allows one more join.
    pub(crate) fn may_join(&self) -> bool {
        self.dialect.allows(&self.joins, self.dialect.limits.joins())
    }

    /// Whether the rate limit allows one more broadcast or presence event.
    pub(crate) fn may_send(&self) -> bool {
        self.dialect.allows(&self.events, self.dialect.limits.events())
    }

    /// Whether the rate limit allows one more presence event in `topic`. The limit survives a leave, so a client cannot
    /// avoid it by joining again.
    pub(crate) fn may_track(&self, topic: &str) -> bool {
        let limits = &self.dialect.limits;
        let presences =
            self.presences.get_or_init(|| Box::new(BucketTable::new(limits.max_channels_per_client, SWEEP_EVERY)));
        self.dialect.allows_for_key(presences, topic, limits.presence())
    }

    /// Whether the rate limit allows one more new token.
    pub(crate) fn may_renew(&self) -> bool {
        self.dialect.allows(&self.renewals, self.dialect.limits.renewals())
    }
}
