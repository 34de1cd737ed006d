//! One report: a user has come online, or has gone offline. This file does no IO.

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

/// A user has come online, or has gone offline.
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
    /// The [id](crate::Socket::id) of the user's sockets.
    pub fn id(&self) -> &str {
        &self.0.id
    }

    /// Whether the user has come online. Otherwise the user has gone offline.
    pub fn is_online(&self) -> bool {
        self.0.is_online
    }

    /// When the reporting node queued the change. For a user who has gone offline, that is after the user has had no
    /// socket for the time `offline_after`.
    ///
    /// Each change has a later time than the one before, unless the clock is more than a minute behind that one, or
    /// all nodes have restarted in between.
    pub fn time(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH.checked_add(Duration::from_micros(self.0.micros)).unwrap_or(SystemTime::UNIX_EPOCH)
    }

    /// Identifies the change, in ASCII letters and digits. Each retry has the same key, also on another node.
    pub fn key(&self) -> &str {
        &self.0.key
    }
}

impl ChangeRecord {
    pub(super) fn new(id: &str, is_online: bool, micros: u64, random: fn() -> u64) -> Self {
        Self { id: id.into(), is_online, micros, key: format!("{:016x}{:016x}", random(), random()).into() }
    }
}
