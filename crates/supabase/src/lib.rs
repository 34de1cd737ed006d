//! A server for clients of Supabase Realtime. The unmodified `@supabase/realtime-js` and its ports to other languages
//! connect to it.
//!
//! - **Broadcast** of JSON and bytes, through a channel or HTTP, with acknowledgement and echo to the sender if
//!   requested.
//! - **Presence**, under the key that the join names or under a generated one.
//! - **Tokens**: JSON Web Tokens, signed with a secret or a key of a set. Clients can renew the token of a joined
//!   channel. When a token expires, the channel ends.
//! - **Private channels**: a [`Policy`] of the application grants access. Without one, all joins of private channels
//!   are refused.
//! - **Replay** of recent broadcasts in private channels, from memory, see [`Supabase::with_replay`].
//! - **`postgres_changes`** are not supported, because there is no database. The server tells the client so.
//!
//! Mount [`Supabase`] in an [`Endpoint`](wingbeat_channels::Endpoint), beside any other sockets. The guide
//! `docs/guide/supabase.md` lists what is supported.
//!
//! # Inside
//!
//! [`Supabase::mount`] mounts [`RealtimeSocket`], whose channels are [`RealtimeChannel`]s, and `BroadcastMount` for
//! HTTP. The serializers [`SupabaseV1`] and [`SupabaseV2`] translate the messages of both.

// Only `worker/post.rs` of the channels crate hands work to a worker, see `clippy.toml`.
#![deny(clippy::disallowed_methods)]

mod batch;
mod broadcast;
mod channel;
mod claims;
mod dialect;
mod failure;
mod flag;
#[doc(hidden)]
pub mod hooks;
mod http;
mod join;
mod keys;
mod limits;
mod policy;
mod presence;
mod replay;
mod serializer;
mod shared_keys;
mod socket;
mod system;
mod topic;
mod user_broadcast;

pub use channel::RealtimeChannel;
pub use claims::Claims;
pub use dialect::Supabase;
pub use keys::{KeyError, Keys, MIN_SECRET_BYTES, TokenError, sign};
pub use limits::Limits;
pub use policy::{Denied, Grants, Policy, policy_fn};
pub use serializer::{SupabaseV1, SupabaseV2};
pub use shared_keys::SharedKeys;
pub use socket::RealtimeSocket;
pub use topic::{private_topic, public_topic};
pub use user_broadcast::{BROADCAST, EventTooLong, binary_broadcast, json_broadcast};
