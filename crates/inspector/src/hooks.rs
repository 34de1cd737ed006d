//! Items for the `wingbeat inspect` command. They may change in any release.

use wingbeat_transport::observer::Redaction;

pub use crate::decode::{Decoded, MAX_CHANGES, Protocol, View, changes};
pub use crate::faults::{Faults, Rule, Rules};
pub use crate::format::transcript::Transcript;
pub use crate::format::{MAX_FILE_BYTES, ndjson, read_recording};
use crate::masking::SecretNames;
pub use crate::page::{generate_access, page_url, proxy_inspector, recording_inspector};
pub use crate::proxy::{InvalidTarget, Proxy, ProxyOptions, Refused, Target};
pub use crate::query::{KEYS, MAX_QUERY_BYTES, Query, QueryError};
pub use crate::record::{Connection, End, Entry, Frame, Handshake, Side, Tally, Timestamp};
use crate::recorder;
pub use crate::recorder::{Follower, Recorder, Tape};
pub use crate::replay::{Ignored, Pace, ReplayError, ReplayOptions, Session, Variable, compare, replay};
pub use crate::view::{Row, Watcher, drawing, fields, meaning};

/// Masks the usual secrets in the entries of a file, as a recorder would. Connections and frames keep their numbers.
pub fn mask(entries: &mut [Entry]) {
    recorder::mask_entries(entries, &SecretNames::new(Redaction::default()));
}
