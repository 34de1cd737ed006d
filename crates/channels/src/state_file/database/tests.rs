use std::collections::BTreeMap;

use wingbeat_base::SeededRandom;

use super::*;
use crate::access::{LateRemoval, RevocationSpace, Revocations, SessionId};

fn key(user: u64) -> RevocationKey {
    let id = format!("user\0{user}");
    match user % 3 {
        0 => RevocationKey::new(&id, Some("team:1")),
        1 => RevocationKey::new(&id, None),
        _ => RevocationKey::of_session(&id, SessionId::of(Some("phone"))),
    }
}

fn changes(revocations: Vec<(RevocationKey, Revocation)>) -> Changes<'static> {
    Changes { revocations, summaries: Vec::new(), cutoff: None, server: 1, users: Vec::new(), has_all_users: false }
}

/// Revokes each user at the time of its number, and evicts the revocations up to `cutoff`.
fn revoke(database: &mut Database, users: std::ops::Range<u64>, cutoff: u64) {
    let mut evicting = Revocations::new(Duration::ZERO);
    evicting.add(&key(0), Revocation { at_ms: cutoff }, LateRemoval::Never, SystemTime::now());
    evicting.fit(RevocationSpace { all_bytes: 0, old_bytes: 0 }, SystemTime::now());
    let revocations = users.map(|user| (key(user), Revocation { at_ms: user })).collect();
    let cutoff = evicting.cutoff(SystemTime::now());
    database.write(&Changes { summaries: evicting.summaries(), cutoff, ..changes(revocations) }).unwrap();
}

fn load(path: &Path) -> Result<BTreeMap<RevocationKey, Revocation>> {
    Ok(Database::open(path)?.unwrap().read_revocations()?.into_iter().collect())
}

#[test]
fn a_server_reads_each_revocation_of_another_once_and_the_later_one_counts() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("new/state.db");
    assert!(Database::open(&path).unwrap().is_none());
    let [mut old, mut new] = [(); 2].map(|()| Database::create(&path).unwrap());
    assert!(new.has_changed().unwrap());
    for (at_ms, is_news) in [(5, true), (4, false), (5, false), (6, true)] {
        let revocations = vec![(key(1), Revocation { at_ms })];
        let expected = if is_news { revocations.clone() } else { Vec::new() };
        old.write(&changes(revocations)).unwrap();
        assert_eq!(new.has_changed().unwrap(), is_news);
        assert_eq!(new.read_revocations().unwrap(), expected);
    }
}

#[test]
fn the_writes_of_servers_do_not_count_as_a_replaced_file() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("state.db");
    let mut servers = [(); 2].map(|()| Database::create(&path).unwrap());
    let mut random = SeededRandom::new(1);
    for step in 1..100 {
        let server = &mut servers[random.index(2)];
        match random.index(3) {
            0 => revoke(server, step..step + 1, step.saturating_sub(3)),
            1 => drop(server.adopt(0, step.cast_signed()).unwrap()),
            _ => assert!(!server.was_replaced().unwrap(), "step {step}"),
        }
    }
}

#[test]
fn the_file_stops_growing_when_revocations_are_evicted_and_still_covers_them() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("state.db");
    let mut database = Database::create(&path).unwrap();
    for first in (1_000..21_000).step_by(1_000) {
        revoke(&mut database, first..first + 1_000, first - 1);
        assert!(path.metadata().unwrap().len() < 200_000);
    }
    // Another server may have an earlier cutoff.
    revoke(&mut database, 0..0, 5_000);
    let (summaries, revocations): (Vec<_>, Vec<_>) =
        load(&path).unwrap().into_iter().partition(|(key, _)| key.is_summary());
    assert_eq!(Vec::from_iter(summaries.iter().map(|(_, cutoff)| cutoff.at_ms)), [19_999; 16]);
    let expected = BTreeMap::from_iter((20_000..21_000).map(|user| (key(user), Revocation { at_ms: user })));
    assert_eq!(BTreeMap::from_iter(revocations), expected);
}

#[test]
fn a_damaged_file_loads_whole_or_not_at_all() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("state.db");
    revoke(&mut Database::create(&path).unwrap(), 0..300, 100);
    let whole = std::fs::read(&path).unwrap();
    let expected = load(&path).unwrap();
    for seed in 0..300 {
        let mut random = SeededRandom::new(seed);
        let mut bytes = whole.clone();
        let at = random.index(bytes.len());
        match seed % 3 {
            0 => bytes.truncate(at.max(2)),
            1 => bytes[at] ^= 1 << random.index(8),
            _ => bytes[at / 512 * 512..][..512].fill(0),
        }
        std::fs::write(&path, bytes).unwrap();
        match load(&path) {
            Ok(loaded) => assert!(loaded == expected, "seed {seed}"),
            Err(error) => assert!(matches!(error, DatabaseError::Damaged(_)), "seed {seed}: {error}"),
        }
    }
}

#[test]
fn a_backup_program_may_switch_the_file_to_a_write_ahead_log() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("state.db");
    let mut database = Database::create(&path).unwrap();
    let backup = Connection::open(&path).unwrap();
    backup.pragma_update(None, "journal_mode", "WAL").unwrap();
    for step in 1..20 {
        revoke(&mut database, step..step + 1, 0);
        backup.execute_batch("PRAGMA wal_checkpoint(PASSIVE)").unwrap();
        assert!(!database.was_replaced().unwrap(), "step {step}");
    }
    assert_eq!(load(&path).unwrap().keys().filter(|key| !key.is_summary()).count(), 19);
}

#[test]
fn the_file_of_a_later_release_is_rejected() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("state.db");
    Database::create(&path).unwrap().connection.pragma_update(None, "user_version", 2).unwrap();
    assert!(matches!(Database::create(&path), Err(DatabaseError::Newer(2))));
}

#[test]
fn a_full_disk_is_worth_a_retry_and_a_read_only_file_is_not() {
    let folder = tempfile::tempdir().unwrap();
    for (pragma, expected) in [("max_page_count", NotStored::Failed), ("query_only", NotStored::NotWritable)] {
        let mut database = Database::create(&folder.path().join(pragma)).unwrap();
        database.connection.pragma_update(None, pragma, 1).unwrap();
        let revocations = (0..1_000).map(|user| (key(user), Revocation { at_ms: 1 })).collect();
        let changes = changes(revocations);
        assert_eq!(database.write(&changes).unwrap_err().consequence(), expected);
    }
}
