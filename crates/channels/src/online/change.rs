//! One report: a user has come online, or has gone offline. This file does no IO.

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

/// A report that a user has come online or gone offline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change(pub(super) ChangeRecord);

/// A change as nodes exchange it. This is a type of its own, so that the format is not public.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ChangeRecord {
    pub(super) id: Box<str>,
    pub(super) is_online: bool,
    /// When the change was queued, in microseconds since 1970.
    pub(super) micros: u64,
    key: Box<str>,
}

impl Change {
    /// Returns the [ID](crate::Socket::id) of the user's sockets.
    pub fn id(&self) -> &str {
        &self.0.id
    }

    /// Returns `true` if the user came online, or `false` if they went offline.
    pub fn is_online(&self) -> bool {
        self.0.is_online
    }

    /// Returns the time at which the reporting node queued the change. For a user who went offline, this is after the
    /// grace period (`offline_after`) ended.
    ///
    /// Each change has a later time than the previous one, unless all nodes restarted in between or the node's clock is
    /// more than a minute behind the previous change.
    pub fn time(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH.checked_add(Duration::from_micros(self.0.micros)).unwrap_or(SystemTime::UNIX_EPOCH)
    }

    /// Returns a key that identifies this change and consists of ASCII letters and digits. The key stays the same
    /// across retries, even on another node.
    pub fn key(&self) -> &str {
        &self.0.key
    }
}

impl ChangeRecord {
    pub(super) fn new(id: &str, is_online: bool, micros: u64, random: fn() -> u64) -> Self {
        Self { id: id.into(), is_online, micros, key: format!("{:016x}{:016x}", random(), random()).into() }
    }
}
