//! What becomes of a channel's handles when a renewal [repeats its `join`](super::repeatable).
//!
//! A task that holds a handle acts with the permissions of the socket that the channel had when it gave the handle out.
//!
//! - The repeated `join` starts its tasks again. So the handles of the earlier `join` stop working, or every timer would
//!   fire twice.
//! - Nothing repeats the work of other callbacks, such as a job that a push has started. Their handles keep working, but
//!   if one still exists when the old token expires, the channel ends.
//!
//! A callback that handles an info passes the sender's lineage on to the handles that it takes. So a timer that starts
//! itself again keeps its origin.

use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use wingbeat_transport::SendError;

use super::expiry::ChannelExpiry;
use crate::delivery::MemberId;
use crate::info::Info;

tokio::task_local! {
    /// The channel whose repeated `join` is being polled.
    pub(super) static REPEATING: MemberId;
}

/// The state that handles of the same origin share.
pub(super) enum Lineage {
    /// The handles of one call of `join`, and of the callbacks that handle their infos.
    Join(Mutex<JoinStage>),
    /// The handles, `SocketRef`s and subscriptions of all other callbacks. A renewal stores the expiry of the old token
    /// here, and dropping the last of them cancels it.
    Later(OnceLock<Arc<ChannelExpiry>>),
}

pub(super) enum JoinStage {
    First,
    /// A repeated `join` is running. Holds the infos that it has sent to its own channel.
    Repeating(Vec<Info>),
    Joined,
    Replaced,
}

/// An info with the lineage of the handle through which it was sent.
pub(super) struct RoutedInfo {
    pub(super) info: Info,
    pub(super) lineage: Arc<Lineage>,
    /// Whether the info was sent during `join`. Its callback then finishes the work of `join`.
    pub(super) is_after_join: bool,
}

impl Lineage {
    /// Returns the info to post to `channel`; `None` if a repeated `join` has sent it, and will handle it itself.
    pub(super) fn route(self: &Arc<Self>, channel: MemberId, info: Info) -> Result<Option<Info>, SendError> {
        let mut is_after_join = false;
        if let Self::Join(stage) = &**self {
            match &mut *stage.lock() {
                JoinStage::Replaced => return Err(SendError::Closed),
                JoinStage::Repeating(infos) if REPEATING.try_get().is_ok_and(|repeating| repeating == channel) => {
                    infos.push(info);
                    return Ok(None);
                }
                JoinStage::First => is_after_join = true,
                JoinStage::Repeating(_) | JoinStage::Joined => {}
            }
        }
        Ok(Some(Info::new(RoutedInfo { info, lineage: self.clone(), is_after_join })))
    }

    /// Whether a renewal has replaced the socket that the channel had when this lineage began.
    pub(super) fn is_outdated(&self) -> bool {
        match self {
            Self::Join(stage) => matches!(*stage.lock(), JoinStage::Replaced),
            Self::Later(old_expiry) => old_expiry.get().is_some(),
        }
    }

    /// Whether this is the lineage of a `join` that a later one has replaced.
    pub(super) fn is_replaced(&self) -> bool {
        matches!(self, Self::Join(_)) && self.is_outdated()
    }

    /// Moves the handles of a `join` to the stage `next`. Returns the infos that a repeated `join` has sent.
    pub(super) fn advance(&self, next: JoinStage) -> Vec<Info> {
        let Self::Join(stage) = self else { return Vec::new() };
        match std::mem::replace(&mut *stage.lock(), next) {
            JoinStage::Repeating(infos) => infos,
            JoinStage::First | JoinStage::Joined | JoinStage::Replaced => Vec::new(),
        }
    }
}

impl std::fmt::Debug for Lineage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Join(_) => "Join",
            Self::Later(_) => "Later",
        })
    }
}
