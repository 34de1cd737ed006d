//! Stores the ledger in the broker's *records*, for a node that finds no running node with a copy. This file does no
//! IO.
//!
//! The users are spread over 255 *parts* by a hash of their id. Each part is one record that depends on no other, so a
//! write may fail halfway. The reporting node rewrites a part when a user enters or leaves it, and all parts when it
//! takes over or has lost the broker. When it shuts down, it adds the queued reports, and then writes the *seal*, which
//! says that the parts are complete. The next reporting node removes the seal first.
//!
//! Nodes of different releases read the same records, so these must keep their form:
//!
//! | key | record |
//! |---|---|
//! | 0 | `{"exact_at":1}` in seconds since 1970, or empty |
//! | 1 to 255 | `{"users":["7"],"reports":[..]}`, or empty |

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::change::ChangeRecord;
use super::ledger::ReportLedger;
use super::output::{OnlineLogLine, OnlineOutput};
use crate::presence::PresenceKey;

const SEAL_KEY: u8 = 0;

/// The size of the largest record. A write ends with the record that makes it reach this size, and a running node
/// makes one write in each tick.
pub(super) const MAX_RECORD_BYTES: usize = 64 << 10;

/// How long a node relies on a seal. Nodes of an earlier release may have reported since, without removing the seal.
const SEAL_LASTS: Duration = Duration::from_mins(10);

/// The delay after a write has failed.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// How long an elected node tries to load the records. After that, it reports without them.
const LOAD_PATIENCE: Duration = Duration::from_secs(30);

pub(super) enum RecordRequest {
    /// Reads all records, in the order of their keys.
    Load,
    Store(Vec<(u8, Bytes)>),
}

/// The records that were loaded, or the error. The answer to [`RecordRequest::Store`] has no records.
pub(super) type RecordAnswer = Result<Vec<Bytes>, String>;

#[derive(Serialize, Deserialize)]
struct Seal {
    /// When the parts had exactly what the reporter was told. `None` if the node was unsure about some users.
    exact_at: Option<u64>,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct LedgerPart {
    /// The users who are reported online, or have queued reports.
    pub(super) users: Vec<Box<str>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) reports: Vec<ChangeRecord>,
}

/// All parts that a node has loaded.
#[derive(Default)]
pub(super) struct LoadedLedger {
    pub(super) content: LedgerPart,
    /// If `false`, the reporter may have been told that some of the users are offline.
    pub(super) is_exact: bool,
}

/// Decides when a node reads and writes which records; see the [module](self).
#[derive(Default)]
pub(super) struct LedgerRecords {
    /// The users of each part, as of the last time that this node was reporting.
    parts: BTreeMap<u8, BTreeSet<PresenceKey>>,
    /// The records that the broker may not have in their current form.
    outdated: BTreeSet<u8>,
    /// The part that was written last. Parts take turns, so that busy ones cannot hold up the others.
    last_key: u8,
    request: Option<OpenRequest>,
    /// When the node may write again, if the last write has failed.
    retry_from: Option<Duration>,
    loaded: Option<Vec<Bytes>>,
    progress: StopProgress,
    /// Whether the node has warned that a part does not fit into its record.
    has_cut_part: bool,
}

enum OpenRequest {
    Load,
    Store(Vec<u8>),
}

#[derive(Default)]
enum StopProgress {
    #[default]
    Running,
    /// The node writes the parts with their reports, and then this seal.
    Stopping(Seal),
    /// The seal is written, or on its way.
    Sealed,
    /// The node writes the remaining parts without a seal, because some reports did not fit.
    Incomplete,
}

impl LedgerRecords {
    /// Whether a write is on its way that reports should wait for. They do not wait for a broker that refuses writes.
    pub(super) fn is_storing(&self) -> bool {
        matches!(self.request, Some(OpenRequest::Store(_))) && self.retry_from.is_none()
    }

    /// Whether the next node will find the queued reports.
    pub(super) fn is_sealed(&self) -> bool {
        matches!(self.progress, StopProgress::Sealed) && self.request.is_none() && self.outdated.is_empty()
    }

    pub(super) fn poll_load(&mut self) -> Option<RecordRequest> {
        if self.request.is_some() || self.loaded.is_some() {
            return None;
        }
        self.request = Some(OpenRequest::Load);
        Some(RecordRequest::Load)
    }

    /// Returns `None` while a node that was elected `waited` ago must wait longer for the records.
    pub(super) fn take_loaded(
        &mut self,
        waited: Duration,
        wall: SystemTime,
        output: &mut OnlineOutput,
    ) -> Option<LoadedLedger> {
        if let Some(records) = self.loaded.take() {
            return Some(decode(&records, wall));
        }
        if waited < LOAD_PATIENCE {
            return None;
        }
        output.log_lines.push(OnlineLogLine::NotLoaded);
        Some(LoadedLedger::default())
    }

    /// Call this when the node begins to report.
    pub(super) fn begin(&mut self, ledger: &ReportLedger) {
        self.loaded = None;
        self.parts.clear();
        for id in ledger.online().iter().chain(ledger.waiting()) {
            self.parts.entry(key_of(id)).or_default().insert(id.clone());
        }
        self.outdate_all();
    }

    /// Call this if the broker may have lost records.
    pub(super) fn outdate_all(&mut self) {
        self.outdated.extend(0..=u8::MAX);
    }

    /// Call this if the user may have entered or left the ledger.
    pub(super) fn handle_changed(&mut self, id: &PresenceKey, ledger: &ReportLedger) {
        let key = key_of(id);
        let part = self.parts.entry(key).or_default();
        let is_in_ledger = ledger.is_online(id) || !ledger.queued(id).is_empty();
        let has_changed = if is_in_ledger { part.insert(id.clone()) } else { part.remove(id) };
        if has_changed {
            self.outdated.insert(key);
        }
    }

    /// Call this once the ledger no longer changes. `exact_at` is the current time, unless the node is unsure what the
    /// reporter was told about some users.
    pub(super) fn begin_stop(&mut self, ledger: &ReportLedger, exact_at: Option<SystemTime>) {
        self.outdated.extend(ledger.waiting().map(|id| key_of(id)));
        self.retry_from = self.retry_from.and(Some(Duration::ZERO));
        self.progress = StopProgress::Stopping(Seal { exact_at: exact_at.map(seconds) });
    }

    /// Returns the next write of the reporting node.
    pub(super) fn poll_store(
        &mut self,
        ledger: &ReportLedger,
        now: Duration,
        output: &mut OnlineOutput,
    ) -> Option<RecordRequest> {
        if self.request.is_some() || self.retry_from.is_some_and(|from| now < from) {
            return None;
        }
        let mut records = Vec::new();
        if self.outdated.remove(&SEAL_KEY) {
            records.push((SEAL_KEY, Bytes::new()));
        }
        let mut bytes = 0;
        while bytes < MAX_RECORD_BYTES
            && let Some(key) = self.take_outdated_part()
        {
            let record = self.encode_part(key, ledger, output);
            bytes += record.len();
            records.push((key, record));
        }
        // The seal has a write of its own, because the broker must have confirmed all parts.
        if records.is_empty() {
            let StopProgress::Stopping(seal) = &self.progress else { return None };
            records.push((SEAL_KEY, encode(seal)));
            self.progress = StopProgress::Sealed;
        }
        self.request = Some(OpenRequest::Store(records.iter().map(|(key, _)| *key).collect()));
        Some(RecordRequest::Store(records))
    }

    pub(super) fn handle_answer(&mut self, answer: RecordAnswer, now: Duration, output: &mut OnlineOutput) {
        match (self.request.take(), answer) {
            (Some(OpenRequest::Load), answer) => self.loaded = answer.ok(),
            (Some(OpenRequest::Store(_)), Ok(_)) => self.retry_from = None,
            (Some(OpenRequest::Store(keys)), Err(error)) => {
                self.outdated.extend(keys);
                if self.retry_from.is_none() {
                    output.log_lines.push(OnlineLogLine::NotStored(error));
                }
                self.retry_from = Some(now + RETRY_DELAY);
            }
            (None, _) => {}
        }
    }

    fn take_outdated_part(&mut self) -> Option<u8> {
        let later = self.outdated.iter().find(|key| **key > self.last_key);
        self.last_key = *later.or(self.outdated.first())?;
        self.outdated.take(&self.last_key)
    }

    /// Encodes a part. If it is too large, this leaves out its reports, and then some of its users.
    fn encode_part(&mut self, key: u8, ledger: &ReportLedger, output: &mut OnlineOutput) -> Bytes {
        let Some(ids) = self.parts.get(&key).filter(|ids| !ids.is_empty()) else { return Bytes::new() };
        let mut part = LedgerPart { users: ids.iter().map(|id| (**id).into()).collect(), reports: Vec::new() };
        if matches!(self.progress, StopProgress::Stopping(_)) {
            part.reports.extend(ids.iter().flat_map(|id| ledger.queued(id)).cloned());
        }
        loop {
            let record = encode(&part);
            if record.len() <= output.max_record_bytes || part.users.is_empty() {
                return record;
            }
            if !part.reports.is_empty() {
                part.reports.clear();
                self.progress = StopProgress::Incomplete;
                continue;
            }
            part.users.truncate(part.users.len() * output.max_record_bytes / record.len());
            if !std::mem::replace(&mut self.has_cut_part, true) {
                output.log_lines.push(OnlineLogLine::PartlyStored);
            }
        }
    }
}

/// The key of a user's part, from the FNV-1a hash of the id.
fn key_of(id: &str) -> u8 {
    let hash = id.bytes().fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
    1 + (hash % u32::from(u8::MAX)) as u8
}

fn seconds(time: SystemTime) -> u64 {
    time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs()
}

fn encode(record: &impl Serialize) -> Bytes {
    serde_json::to_vec(record).expect("strings and numbers").into()
}

/// Joins the parts. A record that is empty or malformed has no users. Without a seal, reports are left out, because
/// another node may have made them, and newer ones after them.
fn decode(records: &[Bytes], wall: SystemTime) -> LoadedLedger {
    let Some((seal, parts)) = records.split_first() else { return LoadedLedger::default() };
    let seal = serde_json::from_slice::<Seal>(seal).ok();
    let mut content = LedgerPart::default();
    for part in parts.iter().filter_map(|record| serde_json::from_slice::<LedgerPart>(record).ok()) {
        content.users.extend(part.users);
        if seal.is_some() {
            content.reports.extend(part.reports);
        }
    }
    let exact_at = seal.and_then(|seal| seal.exact_at);
    let is_exact = exact_at.is_some_and(|at| at.abs_diff(seconds(wall)) < SEAL_LASTS.as_secs());
    LoadedLedger { content, is_exact }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::online::ledger::LedgerEntry;

    const EPOCH: SystemTime = SystemTime::UNIX_EPOCH;

    /// Shuts down a node that has `users`, each with a queued report. Returns the records that it has written.
    fn records_after_stop(users: usize, max_record_bytes: usize) -> Vec<Bytes> {
        let mut ledger = ReportLedger::default();
        for user in 0..users {
            ledger.apply(LedgerEntry::Queued(ChangeRecord::new(&format!("{user:036}"), true, 1, || 0)));
        }
        let mut output = OnlineOutput { max_record_bytes, ..OnlineOutput::default() };
        let (mut records, mut stored) = (LedgerRecords::default(), vec![Bytes::new(); 256]);
        records.begin(&ledger);
        records.begin_stop(&ledger, Some(EPOCH));
        while let Some(RecordRequest::Store(written)) = records.poll_store(&ledger, Duration::ZERO, &mut output) {
            for (key, record) in written {
                assert!(record.len() <= max_record_bytes);
                stored[usize::from(key)] = record;
            }
            records.handle_answer(Ok(Vec::new()), Duration::ZERO, &mut output);
        }
        stored
    }

    #[test]
    fn a_small_broker_costs_first_the_reports_and_then_some_users() {
        for (users, max_record_bytes, kept_users, kept_reports) in [
            (1_000, MAX_RECORD_BYTES, 1_000..=1_000, 1_000),
            (100_000, 32 << 10, 100_000..=100_000, 0),
            (10_000, 1 << 10, 5_000..=7_000, 0),
        ] {
            let LoadedLedger { content, is_exact } = decode(&records_after_stop(users, max_record_bytes), EPOCH);
            assert!(kept_users.contains(&content.users.len()), "{} of {users}", content.users.len());
            assert_eq!((content.reports.len(), is_exact), (kept_reports, kept_reports > 0));
        }
    }

    #[test]
    fn only_a_recent_seal_makes_the_stored_form_exact() {
        let part = r#"{"users":["7"],"reports":[{"id":"7","is_online":true,"micros":1,"key":"a"}]}"#;
        for (seal, reports, is_exact) in [
            (r#"{"exact_at":401}"#, 1, true),
            (r#"{"exact_at":400}"#, 1, false),
            (r#"{"exact_at":1600}"#, 1, false),
            (r#"{"exact_at":null}"#, 1, false),
            ("", 0, false),
        ] {
            let loaded = decode(&[seal, "", "{malformed", part].map(Bytes::from), EPOCH + Duration::from_secs(1_000));
            assert_eq!(loaded.content.users, ["7".into()]);
            assert_eq!((loaded.content.reports.len(), loaded.is_exact), (reports, is_exact), "{seal}");
        }
    }
}
