//! Stands for the reader's application in the manual. An example imports from `my_app` what would only distract from
//! its subject, so it compiles without hidden lines.

mod chat_channel;
pub mod feed;
pub mod game;
pub mod list;
mod user_socket;

pub use chat_channel::{ChatChannel, ChatEvent};
pub use user_socket::UserSocket;

/// Makes the Rust blocks of these pages doctests. The step `documents` fails if a page with Rust code is missing here.
#[cfg(doctest)]
mod pages {
    #[doc = include_str!("../../../crates/transport/README.md")]
    struct TransportReadme;
    #[doc = include_str!("../../guide/beside-phoenix.md")]
    struct BesidePhoenix;
    #[doc = include_str!("../../guide/channels-client.md")]
    struct ChannelsClient;
    #[doc = include_str!("../../guide/channels.md")]
    struct Channels;
    #[doc = include_str!("../../guide/clients.md")]
    struct Clients;
    #[doc = include_str!("../../guide/cluster-reference.md")]
    struct ClusterReference;
    #[doc = include_str!("../../guide/coming-from-axum.md")]
    struct ComingFromAxum;
    #[doc = include_str!("../../guide/coming-from-phoenix.md")]
    struct ComingFromPhoenix;
    #[doc = include_str!("../../guide/deploy-rust.md")]
    struct DeployRust;
    #[doc = include_str!("../../guide/handlers.md")]
    struct Handlers;
    #[doc = include_str!("../../guide/history-reference.md")]
    struct HistoryReference;
    #[doc = include_str!("../../guide/inspecting.md")]
    struct Inspecting;
    #[doc = include_str!("../../guide/limits.md")]
    struct Limits;
    #[doc = include_str!("../../guide/login.md")]
    struct Login;
    #[doc = include_str!("../../guide/mounting.md")]
    struct Mounting;
    #[doc = include_str!("../../guide/presence.md")]
    struct Presence;
    #[doc = include_str!("../../guide/room-members.md")]
    struct RoomMembers;
    #[doc = include_str!("../../guide/rooms.md")]
    struct Rooms;
    #[doc = include_str!("../../guide/send-queue.md")]
    struct SendQueue;
    #[doc = include_str!("../../guide/sending.md")]
    struct Sending;
    #[doc = include_str!("../../guide/sse.md")]
    struct Sse;
    #[doc = include_str!("../../guide/supabase.md")]
    struct Supabase;
    #[doc = include_str!("../../guide/testing.md")]
    struct Testing;
    #[doc = include_str!("../../guide/tokens.md")]
    struct Tokens;
    #[doc = include_str!("../../guide/types.md")]
    struct Types;
}

#[cfg(doctest)]
#[doc = include_str!(concat!(env!("OUT_DIR"), "/pasted.md"))]
struct PagesPastedIntoOneFile;
