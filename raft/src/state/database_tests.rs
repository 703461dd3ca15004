//! The tuning of the database does what its settings say.

use super::*;
use crate::types::LeaderId;
use onward_statemachine::keys;
use rocksdb::WaitForCompactOptions;
use rocksdb::perf::{PerfContext, PerfMetric, PerfStatsLevel, set_perf_stats};

fn batch(index: u64) -> Batch {
    let leader = LeaderId { term: 1, node_id: 1 };
    Batch {
        changes: vec![(vec![keys::KV, index as u8], Some(vec![1]))],
        applied: LogId::new(leader, index),
        membership: None,
        kept: None,
    }
}

/// The names of the journal's files, and the level of each.
fn journal_files(state: &RocksState) -> Vec<(String, i32)> {
    let files = state.db.live_files().expect("lists files").into_iter();
    files
        .filter(|file| file.column_family_name == JOURNAL)
        .map(|file| (file.name, file.level))
        .collect()
}

/// The filter of a file with so many rows has more than a mebibyte.
#[test]
fn a_lookup_reads_little_of_a_large_file() {
    let dir = tempfile::tempdir().expect("makes a directory");
    let state = RocksState::open(&dir.path().join("state")).expect("opens");
    let key = |number: u32| [&[keys::KV], &number.to_be_bytes()[..]].concat();
    for part in 0..20 {
        let numbers = (0..50_000).map(|number| part * 100_000 + 2 * number);
        let rows = numbers.map(|number| (key(number), Some(Vec::new())));
        state.put(rows.collect()).expect("writes");
    }
    let rows = state.family(ROWS);
    state.db.compact_range_cf(rows, None::<&[u8]>, None::<&[u8]>);
    set_perf_stats(PerfStatsLevel::EnableCount);
    let mut counted = PerfContext::default();
    counted.reset();
    for number in 0..1000 {
        let missing = key(2 * 997 * number + 1);
        assert_eq!(state.db.get_cf(rows, missing).expect("reads"), None);
    }
    let read = counted.metric(PerfMetric::BlockReadByte);
    set_perf_stats(PerfStatsLevel::Disable);
    assert!(read < 8 << 20, "1000 lookups read {read} bytes");
}

#[test]
fn the_journal_is_written_once() {
    let dir = tempfile::tempdir().expect("makes a directory");
    let state = RocksState::open(&dir.path().join("state")).expect("opens");
    let mut written: Vec<String> = Vec::new();
    for revision in 1..=4_u8 {
        let row = (vec![keys::JOURNAL, revision], Some(vec![7; 100]));
        state.put(Changes::from([row])).expect("writes");
        state.flush().expect("flushes");
        written.extend(journal_files(&state).into_iter().map(|(name, _)| name));
    }
    written.sort();
    written.dedup();
    // The fourth file is too many for the first level, and some move down.
    let compacted = || state.db.wait_for_compact(&WaitForCompactOptions::default());
    compacted().expect("compacts");
    assert!(journal_files(&state).iter().any(|(_, level)| *level > 0));
    // Deleting a snapshot is a reason to rewrite the last level.
    state.view(&mut |_| {});
    compacted().expect("compacts");
    let mut files: Vec<String> = journal_files(&state).into_iter().map(|(name, _)| name).collect();
    files.sort();
    assert_eq!(
        files, written,
        "the files that were flushed, and no other was written"
    );
}

#[test]
fn rows_that_are_read_together_are_those_that_are_read_one_by_one() {
    let dir = tempfile::tempdir().expect("makes a directory");
    let state = RocksState::open(&dir.path().join("state")).expect("opens");
    let key = |table: u8, number: u8| vec![table, number];
    let row = |table, number, value: &str| (key(table, number), Some(value.into()));
    let long = "long".repeat(4 << 10);
    let written = [
        row(keys::KV, 1, "flushed"),
        row(keys::KV, 2, "overwritten"),
        row(keys::KV, 3, "deleted"),
        row(keys::KV, 4, &long),
        row(keys::REPLIES, 1, "reply"),
    ];
    state.put(Changes::from(written)).expect("writes");
    state.flush().expect("flushes");
    let newer = [row(keys::KV, 2, "newer"), (key(keys::KV, 3), None)];
    state.put(Changes::from(newer)).expect("writes");
    let mut asked: Vec<_> = (0..6).map(|number| key(keys::KV, number)).collect();
    asked.extend([key(keys::REPLIES, 1), key(keys::KV, 1), key(keys::REPLIES, 9)]);
    state.view(&mut |view| {
        let later = row(keys::KV, 5, "after the view");
        state.put(Changes::from([later])).expect("writes");
        let one_by_one: Result<Vec<_>, _> = asked.iter().map(|key| view.get(key)).collect();
        let together = view.get_many(&asked).expect("reads");
        assert_eq!(together, one_by_one.expect("reads"));
        let there: Vec<_> = together.iter().map(Option::is_some).collect();
        assert_eq!(there, [false, true, true, false, true, false, true, true, false]);
    });
}

#[test]
fn the_page_cache_lets_go_of_the_journal_and_of_nothing_else() {
    /// Whether a file is in the page cache.
    fn is_cached(path: &Path) -> bool {
        let file = std::fs::File::open(path).expect("opens");
        let mut byte = [0];
        let mut buffers = [io::IoSliceMut::new(&mut byte)];
        match rustix::io::preadv2(&file, &mut buffers, 0, ReadWriteFlags::NOWAIT) {
            Ok(_) => true,
            Err(Errno::AGAIN) => false,
            Err(error) => panic!("reading {} failed: {error}", path.display()),
        }
    }
    use rustix::io::{Errno, ReadWriteFlags};

    // /tmp may be in memory.
    let dir = tempfile::tempdir_in("/var/tmp").expect("makes a directory");
    let state = RocksState::open(&dir.path().join("state")).expect("opens");
    let version = state.tables_version();
    let rows = [keys::JOURNAL, keys::KV].map(|table| (vec![table, 1], Some(vec![7; 9 << 10])));
    state.put(Changes::from(rows)).expect("writes");
    state.flush().expect("flushes");
    assert_ne!(state.tables_version(), version);
    let of = |family: &str| {
        let live = state.db.live_files().expect("lists files");
        let file = live.into_iter().find(|file| file.column_family_name == family);
        let name = file.expect("has a file").name;
        state.db.path().join(name.trim_start_matches('/'))
    };
    assert!(is_cached(&of(JOURNAL)));
    // For the kernel this is advice: a page in use stays, until it is asked again.
    let is_gone = || {
        state.uncache_journal().expect("lets go");
        !is_cached(&of(JOURNAL))
    };
    assert!((0..1000).any(|_| is_gone()));
    assert!(is_cached(&of(ROWS)));
    let blobs = std::fs::read_dir(state.db.path()).expect("lists").flatten();
    let blobs = blobs.filter(|file| file.path().extension() == Some("blob".as_ref()));
    assert_eq!(blobs.count(), 1, "that of the long row, and none of the journal");
}

#[test]
fn a_batch_that_would_have_to_wait_is_given_back_whole() {
    let dir = tempfile::tempdir().expect("makes a directory");
    let state = RocksState::open(&dir.path().join("state")).expect("opens");
    assert!(state.try_write(batch(1)).expect("writes").is_none());
    state.flush().expect("flushes");

    // With one file on the first level, and none more allowed before a compaction that never begins.
    let set = |stop: &str, begin: &str| {
        let options = [
            ("level0_stop_writes_trigger", stop),
            ("level0_slowdown_writes_trigger", stop),
            ("level0_file_num_compaction_trigger", begin),
        ];
        state
            .db
            .set_options_cf(state.family(ROWS), &options)
            .expect("sets options");
    };
    set("1", "1000");
    let given_back = state.try_write(batch(2)).expect("does not fail").expect("waits");
    assert_eq!(given_back.changes, batch(2).changes);
    let applied = state.standing().expect("reads").applied;
    assert_eq!(applied, Some(batch(1).applied), "nothing of it is there");

    set("36", "4");
    state.write(given_back).expect("writes");
    let applied = state.standing().expect("reads").applied;
    assert_eq!(applied, Some(batch(2).applied));
}

#[test]
fn versions_change_their_family_with_the_feature_level_and_stay_readable() {
    let dir = tempfile::tempdir().expect("makes a directory");
    let open = || RocksState::open(&dir.path().join("state")).expect("opens");
    let write = |state: &RocksState, key: &[u8], value| {
        state
            .write(Batch {
                changes: vec![(key.to_vec(), value)],
                ..batch(1)
            })
            .expect("writes");
    };
    let key = |number| [keys::KV_CHANGES, number];
    let check = |state: &RocksState, expected: &[u8]| {
        let view = state.new_view();
        let mut found = Vec::new();
        view.scan(&[keys::KV_CHANGES], &[], Order::Ascending, &mut |_, value| {
            found.push(value[0]);
            ControlFlow::Continue(())
        })
        .expect("scans");
        assert_eq!(found, expected);
        for &number in expected {
            assert_eq!(view.get(&key(number)), Ok(Some(vec![number])));
        }
    };
    let state = open();
    write(&state, &key(1), Some(vec![1]));
    let gate = system::Gate {
        feature_level: VERSIONS_FEATURE_LEVEL,
        journal_floor: Revision(0),
    };
    write(&state, &[keys::SYSTEM, 2], Some(codec::encode(&gate)));
    write(&state, &key(2), Some(vec![2]));
    for (family, number) in [(ROWS, 1), (VERSIONS, 2)] {
        assert!(
            state
                .db
                .get_cf(state.family(family), key(number))
                .expect("reads")
                .is_some()
        );
    }
    check(&state, &[1, 2]);
    drop(state);
    let state = open();
    check(&state, &[1, 2]);
    write(&state, &key(1), None);
    drop(state);
    check(&open(), &[2]);
}
