//! A server for Supabase Realtime clients. It works with the unmodified `@supabase/realtime-js` and its ports to other
//! languages.
//!
//! - **Broadcast**: JSON or binary, through a channel or over HTTP, with optional acknowledgment and echo to the
//!   sender.
//! - **Presence**: tracked under the key specified in the join, or under a generated key.
//! - **Tokens**: JSON Web Tokens, signed with a secret or with a key from a key set. Clients can refresh the token of a
//!   joined channel. The channel closes when its token expires.
//! - **Private channels**: your application's [`Policy`] grants access. Without a policy, all attempts to join a
//!   private channel are rejected.
//! - **Replay**: recent broadcasts in private channels, served from memory. See [`Supabase::with_replay`].
//! - **`postgres_changes`**: not supported, because there is no database. The server reports this to the client in a
//!   `system` message and logs a warning. The join itself succeeds unless the client sets
//!   `postgres_changes_options.wait`.
//!
//! Mount [`Supabase`] on an [`Endpoint`](wingbeat_channels::Endpoint), alongside any other sockets. For the full list
//! of supported features, see `docs/guide/supabase.md` in the repository.
//!
//! # Internals
//! [`Supabase::mount`] mounts [`RealtimeSocket`], whose channels are `RealtimeChannel`s, and `BroadcastMount` for
//! HTTP. The `SupabaseV1` and `SupabaseV2` serializers translate messages for both.

#![cfg_attr(docsrs, feature(doc_cfg))]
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

pub use claims::Claims;
pub use dialect::Supabase;
pub use keys::{KeyError, Keys, MIN_SECRET_BYTES, TokenError, sign};
pub use limits::Limits;
pub use policy::{Denied, Grants, Policy, policy_fn};
pub use shared_keys::SharedKeys;
pub use socket::RealtimeSocket;
pub use topic::{private_topic, public_topic};
pub use user_broadcast::{BROADCAST, EventTooLong, binary_broadcast, json_broadcast};
