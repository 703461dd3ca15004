//! The verification of a PostgreSQL backup together with its WAL.

use super::*;
use std::path::Path;

/// Runs `verify-wal` on a backup and these files of the spool.
fn verify(addon: &Addon, spool: &Path, files: &[String], backup: &[u8]) -> Output {
    let packed = Command::new("tar").arg("-cC").arg(spool).args(files).output();
    let wal = succeeded(packed.expect("tar runs"));
    let input = addon.directory.path().join("input");
    fs::write(&input, [&wal, backup].concat()).expect("writable");
    let mut command = addon.command("verify-wal");
    command.arg(wal.len().to_string());
    command
        .stdin(File::open(input).expect("readable"))
        .output()
        .expect("the hook runs")
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn verification_tells_a_bad_backup_from_a_stopped_replay_and_from_corrupt_data() {
    let mut addon = Addon::new(&POSTGRES, "shop", None);
    for variable in ["ADDON_ARCHIVE", "ADDON_NODE_ARCHIVES"] {
        addon.environment.insert(variable, "yes".to_owned());
    }
    addon.serve();
    addon.ensure();
    let backup = addon.command("dump").env("ADDON_PURPOSE", "backup").output();
    let backup = succeeded(backup.expect("the hook runs"));
    let data = PathBuf::from(&addon.environment["DATA_DIR"]);
    let spool = data.join("wal");
    let names = |directory: &Path| {
        let entries = fs::read_dir(directory).expect("readable").flatten();
        let mut names = Vec::from_iter(entries.map(|it| it.file_name().to_string_lossy().into_owned()));
        names.sort();
        names
    };
    let archive = |statement: &str| {
        succeeded(addon.query(statement));
        addon.ok("flush", &[]);
        eventually("the WAL is spooled", || {
            !names(&data.join("postgres/data/pg_wal/archive_status"))
                .concat()
                .contains("ready")
        });
        names(&spool)
    };
    archive("CREATE FUNCTION key(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1; END'");
    archive("CREATE TABLE orders AS SELECT generate_series(1, 100) AS id");
    let mut files = archive("CREATE INDEX ON orders (key(id))");

    let summary = text(&succeeded(verify(&addon, &spool, &files, &backup)));
    assert!(summary.contains("with 1 table,"), "{summary}");
    let truncated = verify(&addon, &spool, &files, &backup[..backup.len() / 2]);
    assert_eq!(truncated.status.code(), Some(1), "{truncated:?}");

    files.remove(files.len() - 2);
    let stopped = verify(&addon, &spool, &files, &backup);
    assert_eq!(stopped.status.code(), Some(66), "{stopped:?}");
    assert_eq!(text(&stopped.stdout) + ".gz", files[files.len() - 2]);

    let files = archive(
        "CREATE OR REPLACE FUNCTION key(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN -$1; END'",
    );
    let corrupt = verify(&addon, &spool, &files, &backup);
    assert_eq!(corrupt.status.code(), Some(67), "{corrupt:?}");
    assert!(text(&corrupt.stderr).contains("orders_key_idx"), "{corrupt:?}");
}
