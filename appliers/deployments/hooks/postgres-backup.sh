# shellcheck shell=sh disable=SC2154,SC2016,SC2034 # the hook shares the variables, and the server expands some
# Physical backups of PostgreSQL, and point-in-time recovery.
#
# The server compresses each complete WAL file into $DATA_DIR/wal, from where Onward archives it. For a recovery, Onward
# provides $DATA_DIR/backup/replay, with the backup as `base`, the Unix time in `target`, and the WAL files.

archives() { [ -n "${ADDON_ARCHIVE:-}" ] && [ -n "${ADDON_NODE_ARCHIVES:-}" ]; }

# Relative to $state. The WAL stays there until the restore has ended, so that a copy of the directory has the same data.
REPLAY=../backup/replay
# The server runs this in its data directory.
ARCHIVE_COMMAND='sh ../archive %f'

prepare_archive() {
    if ! archives; then
        # A node that cannot archive must keep what another one will.
        [ -n "${ADDON_ARCHIVE:-}" ] || rm -rf ../wal
        return 0
    fi
    mkdir -p ../wal
    chown "$(stat -c %u:%g .)" ../wal
    $unprivileged tee archive >/dev/null <<'SCRIPT'
set -e
# Onward reads timeline histories, and the files that a former primary has not archived, from the server's own directory.
case $1 in *.*) exit ;; esac
to=../../wal/$1
gzip -4n <"pg_wal/$1" >"$to.part"
# The archive is complete up to the time of the file.
touch -r "pg_wal/$1" "$to.part"
sync "$to.part"
mv "$to.part" "$to.gz"
sync ../../wal
SCRIPT
}

# Spools what a stopped server has left. Its archiver quits early if it receives the signal too.
spool_rest() {
    for ready in pg_wal/archive_status/*.ready; do
        [ -e "$ready" ] || continue
        name=${ready##*/}
        $unprivileged sh ../archive "${name%.ready}"
        mv "$ready" "${ready%.ready}.done"
    done
}

# Gives the complete WAL files up to ten seconds to reach the archive.
await_archive() {
    deadline=$(($(date +%s) + 10))
    while archives && [ "$(date +%s)" -lt "$deadline" ] &&
        [ -n "$(find "$state/data/pg_wal" "$DATA_DIR/wal" -name '*.ready' -o -name '*.gz')" ]; do
        sleep 0.2
    done
}

# Completes the current WAL file, so that the archive will reach the present. The commit marks that time in an idle database.
# Prints that time in milliseconds.
flush() (
    archives || exit 0
    connect_as_admin
    query --dbname="$admin_url" --command='SELECT (extract(epoch FROM now()) * 1000)::bigint'
    # File times lag behind the clock by up to a tick.
    sleep 0.02
    sql --dbname="$admin_url" --command="SELECT pg_logical_emit_message(true, 'onward', '')" --command='SELECT pg_switch_wal()'
)

unlogged_columns() {
    query --command="SELECT attrelid::regclass, attname, atttypid FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
        WHERE relpersistence = 'u' AND relkind IN ('r', 'S') ORDER BY 1, 2"
}

copy_data() {
    columns=$(unlogged_columns)
    PGOPTIONS="$PGOPTIONS -c wal_sender_timeout=60s" pg_basebackup --no-password --pgdata="$1" --format=tar --compress=1 --checkpoint=fast --no-sync
    if archives && [ -d "$DATA_DIR/backup" ]; then
        echo >"$DATA_DIR/backup/consistent"
        flush >/dev/null
    fi
    # A base backup omits the rows of unlogged tables.
    query --record-separator-zero --command="SELECT format('--table=%s.%I', relnamespace::regnamespace, relname) FROM pg_class
        WHERE relpersistence = 'u' AND relkind IN ('r', 'S')" >"$work/unlogged"
    xargs -0rx -n 100000 pg_dump --no-password --format=custom --data-only --file="$1/unlogged.dump" <"$work/unlogged"
    [ "$(unlogged_columns)" = "$columns" ] || fail "an unlogged table was created, altered or dropped during the backup; try again"
}

# Loads the unlogged tables as the app. No trigger, check or policy may change their rows, and only the catalog can turn all of
# those off. The server has no clients yet, and its directory is discarded if this fails.
finish_restore() {
    rm -rf "$DATA_DIR/backup/replay"
    [ ! -e "$state/recovered" ] || { cat "$state/recovered" >&2 && rm "$state/recovered"; }
    [ -e "$state/unlogged.dump" ] || return 0
    connect_as_admin
    export PGDATABASE="$ADDON_NAME"
    query --command="UPDATE pg_class c SET relhastriggers = false, relchecks = 0, relforcerowsecurity = false
        FROM pg_class was WHERE was.oid = c.oid AND c.relpersistence = 'u' AND c.relkind = 'r'
        RETURNING format('UPDATE pg_class SET relhastriggers = %L, relchecks = %s, relforcerowsecurity = %L WHERE oid = %s;',
            was.relhastriggers, was.relchecks, was.relforcerowsecurity, was.oid)" >"$work/enable.sql"
    pg_restore --file="$work/rows.sql" "$state/unlogged.dump"
    (connect_as_app && portable_sql <"$work/rows.sql" >"$work/load.sql" && sql --file="$work/load.sql") ||
        fail "the rows of unlogged tables do not restore"
    sql --file="$work/enable.sql"
    rm "$state/unlogged.dump"
}

# Creates complete data in $2, which is $state/data.new. The backup may be that of another add-on, or a copy of a standby.
extract_data() (
    cd "$state" || exit
    create_admin_password
    drop_root
    if [ -e "$1/server.sql.gz" ]; then load_server_dump "$1"; else extract_files "$1"; fi
    source_name=$(tr -cd 'a-z0-9_' <"$1/../onward-physical-postgres")
    {
        echo "ALTER ROLE postgres PASSWORD '$(cat admin-password)';"
        [ "$source_name" = "$ADDON_NAME" ] || for kind in DATABASE ROLE; do echo "ALTER $kind \"$source_name\" RENAME TO \"$ADDON_NAME\";"; done
    } | standalone data.new -c restore_command=false || fail "$(tail -n 5 restore.log)"
    rm -f replayed restore.log
)

extract_files() {
    tar -xz --no-same-owner -C data.new <"$1/base.tar.gz"
    for wal in "$1"/pg_wal.tar*; do [ ! -e "$wal" ] || tar -x --no-same-owner -C data.new/pg_wal -f "$wal"; done
    # Recovery would link to the directories of the live server.
    [ ! -s data.new/tablespace_map ] || fail "cannot restore a physical backup that has tablespaces"
    use_server_programs "$(cat data.new/PG_VERSION)"
    [ ! -e "$1/backup_manifest" ] || pg_verifybackup --quiet --manifest-path="$1/backup_manifest" data.new
    remove_member_files data.new
    give_to_server data.new
    # WAL does not advance the rows of unlogged tables, so a recovery leaves them empty, as a crash does.
    if [ -d "$REPLAY" ]; then
        give_to_server ../backup
        recover
    elif [ -e "$1/unlogged.dump" ]; then
        mv "$1/unlogged.dump" .
    fi
}

# Runs standard input in a server without clients on directory $1, after any recovery.
# shellcheck disable=SC2046 # no option contains a space
standalone() {
    directory=$1
    shift
    $unprivileged setpriv --pdeathsig KILL postgres --single -D "$directory" -c exit_on_error=on -c lc_messages=C -c archive_mode=off \
        -c hot_standby=off -c default_transaction_read_only=off -c log_min_error_statement=panic $(server_options) "$@" \
        postgres >/dev/null 2>restore.log
}

replay_wal() {
    $unprivileged touch data.new/recovery.signal
    timeline=current
    [ ! -e "$REPLAY/$(printf %.8s "$last").history.gz" ] || timeline=$((0x$(printf %.8s "$last")))
    # PostgreSQL takes any status up to 125 for the end of the archive.
    standalone data.new -c recovery_target_timeline=$timeline -c recovery_target_action=promote "$@" \
        -c restore_command="[ -e ../$REPLAY/%f.gz ] && { gzip -dc ../$REPLAY/%f.gz >%p && echo %f >>../replayed || exit 200; }" </dev/null
}

recover() {
    rm -f replayed
    first=$(sed -n 's/^START WAL LOCATION.*file \(.*\))/\1/p' data.new/backup_label)
    last=$(find "$REPLAY" -name '*.gz' ! -name '*.history.gz' | sed 's|.*/||; s/.gz$//' | LC_ALL=C sort | tail -n 1)
    if [ -s "$REPLAY/target" ]; then
        time=$(cat "$REPLAY/target")
        ! replay_wal -c recovery_target_time="$(date -u -d "@${time%.*}" '+%F %T').${time#*.}+00" || { note_end && return; }
        # That is also the result if nothing was committed between the target and the end of the log.
        grep -q 'recovery ended before configured recovery target' restore.log || fail "$(tail -n 5 restore.log)"
    fi
    replay_wal || fail "$(tail -n 5 restore.log)"
    printf '%s\n' "$last" "$first" | LC_ALL=C sort -c 2>/dev/null || grep -qsx "$last" replayed ||
        fail "the archived log has a gap; recover to an earlier time ($(grep -o 'last completed transaction.*' restore.log))"
    note_end
}

# Keeps what the server has logged about the end of the replay.
note_end() {
    position=$(sed -n 's/.*redo done at \([0-9A-F]*.[0-9A-F]*\).*/\1/p' restore.log | tail -n 1)
    commit=$(sed -n 's/.*last completed transaction was at log time //p' restore.log | tail -n 1)
    echo "the WAL was replayed to position ${position:-unknown}${commit:+, and its last commit was at $commit}" >recovered
}

# Restores a backup, replays its WAL, and checks the result. Standard input has $1 bytes of tar archives with WAL files, and
# then the backup.
verify_wal() {
    create_work_directory
    size=$(size_of "$state/data")
    require_resources $((size + $1 / 1024))
    mkdir "$work/replay"
    [ "$1" = 0 ] || head -c "$1" | tar -xi --no-same-owner -C "$work/replay" || { skip_if_full && skip "cannot unpack the WAL"; }
    count=$(find "$work/replay" -name '*.gz' ! -name '*.history.gz' | wc -l)
    receive_dump
    ln "$work/dump" "$work/base"
    ADDON_VERSION=$(cat "$state/data/PG_VERSION")
    export ADDON_VERSION
    problem=
    if start_scratch verify "$ADDON_NAME" 2>"$work/errors"; then
        read_scratch
        in_scratch check-indexes || exit
    else
        skip_if_full
        problem=$(tail -n 10 "$work/errors")
        last=$(grep -sv history "$scratch/postgres/replayed" | tail -n 1)
    fi
    # The backup alone shows whether the WAL is at fault. A replay also leaves out the rows of unlogged tables.
    if [ -n "$problem" ] || tar -tf "$work/base" files/unlogged.dump >/dev/null 2>&1; then
        stop_scratch
        mv "$work/base" "$work/dump"
        verify_in_scratch "$size" >/dev/null
    fi
    if [ -n "$problem" ]; then
        echo "$last"
        printf 'the replay stopped%s: %s\n' "${last:+ in or after WAL file $last}" "$problem" >&2
        exit 66
    fi
    echo "$(report 'physical backup' "$contents"); WAL files replayed: $count"
}

# Compares the app's B-tree indexes with their tables, for up to ten minutes. Running out of time is no evidence of corruption.
check_indexes() {
    connect_as_admin
    has_extension amcheck || return 0
    errors=$(sql --dbname="$ADDON_NAME" --set VERBOSITY=verbose --file=- 2>&1 <<'SQL'
SET statement_timeout = '10min';
CREATE EXTENSION IF NOT EXISTS amcheck;
SELECT extnamespace::regnamespace AS amcheck FROM pg_extension WHERE extname = 'amcheck' \gset
SELECT :amcheck.bt_index_check(oid, true) FROM (
    SELECT c.oid FROM pg_class c JOIN pg_index ON indexrelid = c.oid JOIN pg_am ON pg_am.oid = relam
    WHERE amname = 'btree' AND relkind = 'i' AND relpersistence = 'p' AND indisvalid AND c.oid >= 16384 ORDER BY random()
) AS indexes;
SQL
    ) && return
    case $errors in *ERROR:\ \ XX00[12]:*) ;; *) return 0 ;; esac
    printf '%s\n' "$errors" | sed -n 's/.*ERROR:  XX00.: //p' >&2
    exit 67
}
