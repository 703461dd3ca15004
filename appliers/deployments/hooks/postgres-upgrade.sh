# shellcheck shell=sh disable=SC2154 # the hook sets the variables
# Major upgrades of PostgreSQL. They use pg_dumpall, because an image has the programs of only one version.
#
# While $state/upgrade exists, the app is locked out, so its dump stays current. It has the versions `from` and `to`.
# The data of other versions than the running one is in $state/data-VERSION.

version() { cat "$state/data/PG_VERSION"; }

# Replaces the rules that lock out everyone except the administrator with standard input.
set_lockout() {
    rules=$state/data/pg_hba.conf
    cp -p "$rules" "$rules.new"
    { sed 's/$/ # upgrade/' && grep -v '# upgrade$' "$rules"; } >"$rules.new"
    sync "$rules.new"
    mv "$rules.new" "$rules"
    sync "$state/data"
}

lock_out() { printf '%s\n' 'host all postgres 127.0.0.1/32 scram-sha-256' 'host all all all reject' | set_lockout; }

# Completes or cancels an upgrade: whichever version runs now gets the app's writes.
end_upgrade() {
    grep -q '# upgrade$' "$state/data/pg_hba.conf" || return 0
    lock_restore
    rm -f "$state/upgrade/to"
    sync -f "$state"
    rm -rf "$state/upgrade"
    set_lockout </dev/null
    sql --dbname="$admin_url" --command='SELECT pg_reload_conf()'
}

# Prepares the change to version $1. $2 is `convert` or `old-data`.
upgrade() {
    from=$(version)
    case $1 in *[!0-9]*) fail "specify a major version, such as 17" ;; esac
    [ ! -e "$state/data-$from" ] ||
        fail "an earlier upgrade has kept data of version $from; first delete it with \`onward addon upgrade APP postgres $from --delete-old-data\`"
    if [ "$2" = convert ]; then
        [ -z "$(ls "$state/data/pg_tblspc")" ] || fail "cannot upgrade a server that has tablespaces"
        TMPDIR=$state has_space $((2 * $(size_of "$state/data"))) || fail "an upgrade requires twice the database's size plus 1 GiB of free space"
    else
        [ -d "$state/data-$1" ] || fail "no data of version $1 is kept"
    fi
    lock_restore
    connect_as_admin
    rm -rf "$state/upgrade"
    lock_out
    # A second round catches a client that was logging in during the first.
    quiet=0
    while [ $quiet -lt 2 ]; do
        count=$(query --dbname="$admin_url" --command='SELECT pg_reload_conf()' --command='SELECT pg_sleep(0.5)' \
            --command="SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity
                WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()")
        if [ "$(echo "$count" | tail -n 1)" = 0 ]; then quiet=$((quiet + 1)); else quiet=0; fi
    done
    flush >/dev/null
    mkdir "$state/upgrade"
    if [ "$2" = convert ] && ! pg_dumpall --no-password --quote-all-identifiers --file="$state/upgrade/dump.sql"; then
        # The dump may have filled the server's disk.
        rm -rf "$state/upgrade"
        fail "cannot dump the data"
    fi
    await_archive
    echo "$from" >"$state/upgrade/from"
    sync -f "$state"
    echo "$1" >"$state/upgrade/to"
}

# Returns to the data from before an upgrade that has not ended. The app has not written to the other data.
revert_upgrade() {
    [ -s upgrade/to ] && [ -d "data-$(cat upgrade/from)" ] || return 0
    if [ -e upgrade/dump.sql ]; then
        rm -rf data
    elif [ -d data ]; then
        mv -T data "data-$(cat upgrade/to)"
    fi
    [ ! -d upgrade/wal ] || { rm -rf ../wal && mv upgrade/wal ../wal; }
    mv -T "data-$(cat upgrade/from)" data
}

is_upgrading() { [ -s upgrade/to ] && [ "$(cat upgrade/to)" = "$ADDON_VERSION" ]; }

# The temporary server listens only on a socket in its own directory.
convert() {
    # The rollout retries, but the same dump would fail in the same way, with the app still locked out.
    [ ! -e upgrade/rejected ] || fail "$(cat upgrade/rejected)"
    initialize
    cd data.new || exit
    export PGHOST=/proc/self/cwd PGPORT=5432 PGUSER=postgres PGDATABASE=postgres PGOPTIONS='-c statement_timeout=0'
    $unprivileged sh -c 'echo local all all trust >upgrade.conf'
    # shellcheck disable=SC2046 # no option contains a space
    $unprivileged setpriv --pdeathsig QUIT postgres -D /proc/self/cwd -h '' -k "$PGHOST" -c hba_file=upgrade.conf -c fsync=off \
        -c max_locks_per_transaction=256 $(server_options) &
    SCRATCH_PID=$!
    wait_for_server pg_isready
    # The new server already has its administrator. The last line shows that the whole dump has arrived.
    result=$({ awk '!seen && $0 == "CREATE ROLE \"postgres\";" { seen = 1; next }
        /^SELECT pg_catalog.set_config\(\047search_path\047, \047\047, false\);$/ && previous ~ /^SET standard_conforming_strings/ {
            $0 = "SET search_path = public, heroku_ext, extensions;"
        }
        { print; previous = $0 }' ../upgrade/dump.sql && printf '%s\n' '\echo loaded'; } | query --output=/dev/null 2>../upgrade/log) || result=$?
    if [ "$result" != loaded ]; then
        problem="the data does not load into PostgreSQL $ADDON_VERSION: $(tail -n 3 ../upgrade/log)"
        # That is psql's status for an SQL error.
        [ "$result" != 3 ] || printf '%s\n' "$problem" >../upgrade/rejected
        fail "$problem"
    fi
    vacuumdb --quiet --all --analyze-only
    kill -INT "$SCRATCH_PID"
    wait "$SCRATCH_PID"
    rm upgrade.conf
    sync -f .
}

switch_version() {
    new=data-$ADDON_VERSION
    if [ -e upgrade/dump.sql ]; then
        (convert)
        new=data.new
        cp -p data/pg_hba.conf $new
    fi
    mv -T data "data-$(cat upgrade/from)"
    mv -T "$new" data
    lock_out
    # Forming a replicated database changes the password, so kept data may have another.
    if [ "$new" != data.new ]; then
        rm -f data/postmaster.pid
        echo "ALTER ROLE postgres PASSWORD '$(cat admin-password)';" | standalone || fail "$(tail -n 5 restore.log)"
        rm -f restore.log
    fi
    # What is left of the earlier server's WAL must not be archived among the new server's.
    [ ! -d ../wal ] || { rm -rf upgrade/wal && mv ../wal upgrade/wal; }
}

# Deletes the kept data of version $1.
delete_old_data() {
    case $1 in *[!0-9]*) fail "specify a major version, such as 15" ;; esac
    lock_restore
    [ ! -e "$state/upgrade" ] || fail "an upgrade is in progress; retry when it has ended"
    [ -d "$state/data-$1" ] || fail "no data of version $1 is kept"
    rm -rf "$state/deleted"
    mv "$state/data-$1" "$state/deleted"
    rm -rf "$state/deleted"
}
