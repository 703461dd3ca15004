# shellcheck shell=sh disable=SC2154,SC2153 # the hook and Onward set the variables
# Rebuilds the indexes whose collation library has changed.
#
# Another version of ICU or glibc can sort text differently, so that an index misses rows and accepts duplicates. PostgreSQL
# records the version in its catalog, but only warns about a difference.

# Prints a psql script that connects to the add-on's database and compares the recorded versions with the libraries'. It quits
# if there is nothing to record, and otherwise sets `affected` if the database uses a collation that has changed.
compare_collations() {
    printf '%s\n' "\\set name $ADDON_NAME"
    cat <<'SQL'
SELECT NOT EXISTS (SELECT FROM pg_database WHERE datname = :'name' AND datallowconn) AS is_new \gset
\if :is_new \quit \endif
\connect :name
SELECT count(set_config(name, '0', false)) FROM pg_settings WHERE name ~ '^(lock|idle_.*|transaction)_timeout$' \gset
-- Opening all of ICU's collations is slow, so one represents those that have the same version.
SELECT coalesce(array_agg(c.oid), '{}') AS changed, current_setting('server_version_num')::int >= 150000 AS records_default
FROM pg_collation c JOIN (SELECT collprovider, collversion FROM pg_collation WHERE collprovider <> 'd' GROUP BY 1, 2
    HAVING collversion IS DISTINCT FROM pg_collation_actual_version(min(oid))) AS old
ON old.collprovider = c.collprovider AND old.collversion IS NOT DISTINCT FROM c.collversion \gset
\if :records_default
    SELECT datcollversion IS DISTINCT FROM pg_database_collation_actual_version(oid) AS default_changed, false AS unrecorded
    FROM pg_database WHERE datname = :'name' \gset
\else
    -- Before version 15, the default collation is glibc's and has no record. Any named collation of glibc has the same version.
    SELECT count(*) FILTER (WHERE c.oid = ANY (:'changed')) > 0 AS default_changed, count(*) > 0 AND count(c.oid) = 0 AS unrecorded
    FROM pg_database LEFT JOIN pg_collation c ON collprovider = 'c' AND collcollate !~ '^(C|POSIX)(\.|$)'
    WHERE datname = :'name' AND datcollate !~ '^(C|POSIX)(\.|$)' \gset
\endif
SELECT :'changed' = '{}' AND NOT :'default_changed' AND NOT :'unrecorded' AS is_current \gset
\if :is_current \quit \endif
-- pg_depend omits built-in collations, such as `unicode`.
SELECT :'default_changed' OR :'unrecorded' OR EXISTS (SELECT FROM (
    SELECT refobjid FROM pg_depend WHERE refclassid = 'pg_collation'::regclass
    UNION SELECT attcollation FROM pg_attribute
    UNION SELECT rngcollation FROM pg_range
    UNION SELECT unnest(partcollation) FROM pg_partitioned_table
    UNION SELECT (regexp_matches(concat(indexprs, indpred), ':inputcollid (\d+)', 'g'))[1]::oid FROM pg_index
) AS used (id) WHERE id = ANY (:'changed')) AS affected \gset
SQL
}

# Prints a script that rebuilds what is affected, and records the new versions. That is one transaction, so after a failure or a
# crash, the data is still right for the former library.
update_collations() {
    compare_collations
    printf '%s\n' 'BEGIN;' '\if :affected'
    rebuild_indexes
    cat <<'SQL'
\endif
-- REFRESH VERSION would fail if one of the libraries has no version, as with musl.
UPDATE pg_collation SET collversion = pg_collation_actual_version(oid) WHERE oid = ANY (:'changed');
\if :records_default
    UPDATE pg_database SET datcollversion = pg_database_collation_actual_version(oid) WHERE datname = :'name' AND :'default_changed';
\elif :unrecorded
    SELECT format('CREATE COLLATION pg_catalog.%I (LOCALE = %1$L)', datcollate) FROM pg_database WHERE datname = :'name' \gexec
\endif
COMMIT;
SQL
}

rebuild_indexes() {
    cat <<'SQL'
\echo 'the collation library has changed; rebuilding indexes before the app can connect'
\warn rebuilding
-- Functions in indexes often rely on the search path. The app's own setting comes first.
SELECT concat_ws(', ', (SELECT substr(setting, 13) FROM pg_db_role_setting, unnest(setconfig) AS setting
    WHERE setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = :'name')) AND setrole IN (0, :'name'::regrole)
        AND setting LIKE 'search_path=%' ORDER BY setrole DESC, setdatabase DESC LIMIT 1),
    '"$user", public, heroku_ext, extensions') AS path \gset

-- A row may now belong to another partition. A partition key can call the app's functions, so this runs as the app, with the
-- policies disabled, and is rolled back.
SAVEPOINT partitions;
CREATE FUNCTION pg_temp.check_partition(name text, bounds text, path text) RETURNS void SECURITY DEFINER LANGUAGE plpgsql
SET search_path = pg_catalog SET constraint_exclusion = off AS $$
DECLARE
    query text = format('SELECT FROM ONLY %s WHERE NOT (%s) LIMIT 1', name, bounds);
    misplaced int;
BEGIN
    EXECUTE format('ALTER TABLE ONLY %s DISABLE ROW LEVEL SECURITY', name);
    PERFORM set_config('search_path', path, true);
    EXECUTE query;
    GET DIAGNOSTICS misplaced = ROW_COUNT;
    IF misplaced > 0 THEN
        RAISE 'partition % has rows that now sort outside its bounds', name;
    END IF;
END $$;
ALTER FUNCTION pg_temp.check_partition OWNER TO :"name";
SELECT count(pg_temp.check_partition(oid::regclass::text, pg_get_partition_constraintdef(oid), :'path')) FROM pg_class c
WHERE relispartition AND relkind = 'r' AND relpersistence <> 't' AND pg_get_partition_constraintdef(oid) IS NOT NULL
    AND EXISTS (SELECT FROM pg_partition_ancestors(c.oid) JOIN pg_partitioned_table ON partrelid = relid, unnest(partclass, partcollation) AS key (class, id)
        JOIN pg_opclass o ON o.oid = class JOIN pg_type t ON t.oid = opcintype WHERE id <> 0 OR typtype = 'p' OR typname = 'jsonb') \gset
ROLLBACK TO partitions;

-- Expressions, jsonb, and generic types such as records and ranges can compare text although the key has no collation. Only
-- unique and exclusion indexes can fail, so they come first. REINDEX runs an index's functions as its owner.
SELECT format('SELECT FROM pg_catalog.set_config(''search_path'', %L, true)', :'path'), format('REINDEX INDEX %s', indexrelid::regclass)
FROM pg_index JOIN pg_class c ON c.oid = indexrelid
WHERE relkind = 'i' AND relpersistence <> 't' AND indisvalid AND relnamespace NOT IN ('pg_catalog'::regnamespace, 'pg_toast'::regnamespace)
    AND (indexprs IS NOT NULL OR indpred IS NOT NULL OR EXISTS (SELECT FROM unnest(indclass, indcollation) AS key (class, id)
        JOIN pg_opclass o ON o.oid = class JOIN pg_type t ON t.oid = opcintype WHERE id <> 0 OR typtype = 'p' OR typname = 'jsonb'))
ORDER BY indisunique OR indisexclusion DESC \gexec
SET search_path = pg_catalog;
SQL
}

# Prints a script for $state that runs psql as the administrator on this server, whatever settings the app has stored.
local_psql() {
    cat <<'SCRIPT'
export PGHOST="$HOST" PGPORT="$PORT" PGUSER=postgres PGDATABASE=postgres PGSSLMODE=disable PGCLIENTENCODING=UTF8
export PGOPTIONS='-c role=none -c search_path=pg_catalog -c statement_timeout=0 -c default_transaction_read_only=off -c jit=off'
PGOPTIONS="$PGOPTIONS -c default_transaction_isolation=read\\ committed -c synchronous_commit=local -c client_min_messages=error"
unset PGSSLROOTCERT PGSSLNEGOTIATION PGCHANNELBINDING PGGSSENCMODE
PGPASSWORD=$(cat admin-password) exec psql --no-psqlrc --no-password --quiet --tuples-only --no-align --set ON_ERROR_STOP=1 "$@"
SCRIPT
}

# A single server starts with rules that admit only the administrator. Unlike a check in single-user mode, this leaves crash
# recovery and archiving to the real server, and a long rebuild does not miss the deadline for opening the port.
is_checking_collations() { [ -e "$state/admin-only.conf" ]; }

# Runs in the data directory. The server opens ../hba.conf through the descriptor of its lock, which stays valid if the path changes.
admit_only_admin() {
    echo 'host all postgres all scram-sha-256' | $unprivileged tee ../admin-only.conf >/dev/null
    ln -sfn admin-only.conf ../hba.conf
}

update_started_server() {
    cd .. || exit
    until [ "$(sed -n '8s/ *$//p' data/postmaster.pid 2>/dev/null)" = ready ]; do
        kill -0 "$server" 2>/dev/null || exit
        sleep 0.02
    done
    update_collations | sh -c "$(local_psql)"
}

# Admits the app once $server has the right indexes, or stops the server and fails.
admit_app() {
    [ -z "$stopping" ] || return 0
    # Only `wait` lets a signal interrupt the check.
    update_started_server 2>../collation.log &
    if wait $!; then
        ln -sfn data/pg_hba.conf ../hba.conf
        kill -HUP "$server" 2>/dev/null || true
        rm ../admin-only.conf ../collation.log
    elif [ -z "$stopping" ] && kill -0 "$server" 2>/dev/null; then
        while kill -INT "$server" 2>/dev/null; do sleep 0.1 || true; done
        if archives; then spool_rest; fi
        grep -qx rebuilding ../collation.log || fail "cannot check the database's collations: $(paste -sd ' ' ../collation.log)"
        problem=$(sed -En '/^rebuilding$/,$s/^(psql:[^ ]* )?(ERROR|DETAIL|FATAL|error): +//p' ../collation.log | paste -sd ' ')
        fail "the collation library (ICU or glibc) has changed, and the indexes cannot be rebuilt: ${problem%.}; nothing was changed; \
return to the former image or operating system release, correct the problem there, and try again"
    fi
}

# A member whose library differs from the recorded one rejects the app, but keeps receiving the log. If it becomes the primary, it
# rebuilds the indexes first. Refusing the promotion could leave no member to elect: Patroni has by then named this one as the
# only synchronous member.
#
# Patroni runs the script before a promotion, and after a start or a change of role. The server's `hba_file` is patroni/hba.conf.
prepare_member_collations() {
    rm -f admin-only.conf hba.conf
    printf 'host %s all scram-sha-256\n' 'all postgres' 'replication postgres' | tee patroni/admin-only.conf >patroni/hba.conf
    printf 'host %s all scram-sha-256\n' 'all all' 'replication postgres' >patroni/everyone.conf
    local_psql >patroni/psql
    { compare_collations && printf '%s\n' '\echo :affected'; } >patroni/compare.sql
    update_collations >patroni/update.sql
    cat >patroni/collation <<'SCRIPT'
set -e
is_standby() { [ "$(sh patroni/psql --command='SELECT pg_is_in_recovery()')" != f ]; }
use_rules() {
    [ "$(cat patroni/hba.conf)" != "$(cat "patroni/$1.conf")" ] || return 0
    cp "patroni/$1.conf" patroni/hba.new
    mv patroni/hba.new patroni/hba.conf
    sh patroni/psql --command='SELECT pg_reload_conf()' >/dev/null
}
# Patroni reports the new role before the server has left recovery.
while [ "${2:-}" = primary ] && is_standby; do kill -0 "$PPID"; sleep 0.1; done
exec 8<patroni/collation
flock 8
# The result is empty if all versions are current.
if ! affected=$(sh patroni/psql --file=patroni/compare.sql 2>/dev/null); then
    [ "$1" != promote ] || use_rules admin-only
    exit 0
fi
if [ "$affected" = t ]; then
    use_rules admin-only
    sh patroni/psql --command="SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '$ADDON_NAME'" >/dev/null
fi
if [ -n "$affected" ] && ! is_standby; then
    sh patroni/psql --file=patroni/update.sql || {
        # That is psql's status for an SQL error. Another member may still have the former library.
        [ $? = 3 ] || exit 1
        echo "the collation library (ICU or glibc) has changed, and the indexes cannot be rebuilt; nothing was changed; \
return to the former image or operating system release, correct the problem above, and try again" >&2
        kill -TERM "${MEMBER_PID:-$PPID}"
        exit 1
    }
elif [ "$affected" = t ]; then
    echo "this standby rejects the app, because its collation library (ICU or glibc) differs from the primary's; \
give all members the same image or operating system release" >&2
    exit 0
fi
use_rules everyone
SCRIPT
}

# A standby gets no event when a new primary has rebuilt the indexes.
watch_member_collations() {
    MEMBER_PID=$server $unprivileged setpriv --pdeathsig TERM \
        sh -c 'while setpriv --pdeathsig TERM sleep 15; do sh patroni/collation watch; done' 9<&- &
}
