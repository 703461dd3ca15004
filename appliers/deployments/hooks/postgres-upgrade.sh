# shellcheck shell=sh disable=SC2154 # the hook sets the variables
# The tools for major upgrades of PostgreSQL. They use pg_dumpall, because an image has the programs of only one version.
#
# `upgrade` locks the app out of the running server, and points $state/outgoing to the data that `dump` is to print as the backup.
# Onward restores that into a new directory. The lockout ends with `ensure` or with the server, and Onward cancels the upgrade then.

version() { cat "$state/data/PG_VERSION"; }

use_rules() {
    ln -sfn "$1" "$state/hba.conf"
    sql --dbname="$admin_url" --command='SELECT pg_reload_conf()'
}

lock_out() {
    # The server must be able to read the file.
    cp -p "$state/data/pg_hba.conf" "$state/locked.conf"
    echo 'host all postgres all scram-sha-256' >"$state/locked.conf"
    use_rules locked.conf
    # A second round catches a client that was logging in during the first.
    quiet=0
    while [ $quiet -lt 2 ]; do
        count=$(query --dbname="$admin_url" --command='SELECT pg_sleep(0.5)' \
            --command="SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity
                WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()")
        if [ "$(echo "$count" | tail -n 1)" = 0 ]; then quiet=$((quiet + 1)); else quiet=0; fi
    done
    ! (connect_as_app && sql --command=SELECT) 2>/dev/null || fail "the server still accepts the app's connections"
}

end_lockout() {
    [ -e "$state/locked.conf" ] || return 0
    # An `upgrade` that Onward has given up may still be running.
    lock_restore
    rm -f "$state/outgoing"
    use_rules data/pg_hba.conf
    rm "$state/locked.conf"
}

copy_outgoing() {
    mkdir "$1"
    if [ "$(readlink "$state/outgoing")" = data ]; then
        pg_dumpall --no-password --quote-all-identifiers --file="$1/server.sql"
        gzip -1 "$1/server.sql"
        cp "$state/data/PG_VERSION" "$state/data/pg_hba.conf" "$1"
    else
        tar -cz -C "$state/outgoing" -f "$1/base.tar.gz" .
    fi
}

# Prepares the change to version $1. $2 is `convert`, or `old-data` for what Onward 0.3.0 has kept in $state/data-VERSION.
upgrade() {
    case $1 in *[!0-9]*) fail "specify a major version, such as 17" ;; esac
    outgoing=data
    [ "$2" = convert ] || outgoing=data-$1
    [ -d "$state/$outgoing" ] || fail "no data of version $1 is kept"
    [ -z "$(ls "$state/$outgoing/pg_tblspc")" ] || fail "cannot upgrade a server that has tablespaces"
    size=$((2 * $(size_of "$state/$outgoing")))
    if ! has_space $size || ! (TMPDIR=$state && has_space $size); then
        fail "an upgrade requires twice the database's size plus 1 GiB of free space"
    fi
    lock_restore
    connect_as_admin
    lock_out
    ln -sfn "$outgoing" "$state/outgoing"
    flush >/dev/null
    await_archive
}

# Loads the files in $1 into data.new.
load_server_dump() {
    dumped=$(cat "$1/PG_VERSION")
    check "${ADDON_UPGRADE_TO:-${ADDON_VERSION:-$dumped}}"
    initialize
    cat "$1/pg_hba.conf" >data.new/pg_hba.conf
    (load_sql "$1")
}

# The temporary server listens only on a socket in its own directory.
load_sql() {
    cd data.new || exit
    export PGHOST=/proc/self/cwd PGPORT=5432 PGUSER=postgres PGDATABASE=postgres PGOPTIONS='-c statement_timeout=0'
    $unprivileged sh -c 'echo local all all trust >upgrade.conf'
    # shellcheck disable=SC2046 # no option contains a space
    $unprivileged setpriv --pdeathsig QUIT postgres -D /proc/self/cwd -h '' -k "$PGHOST" -c hba_file=upgrade.conf -c fsync=off \
        -c max_locks_per_transaction=256 -c log_min_messages=fatal $(server_options) &
    SCRATCH_PID=$!
    wait_for_server pg_isready
    # The new server already has its administrator. The last line shows that the whole dump has arrived.
    result=$({ gzip -dc "$1/server.sql.gz" && printf '%s\n' '\echo loaded'; } |
        awk '!seen && $0 == "CREATE ROLE \"postgres\";" { seen = 1; next }
        /^SELECT pg_catalog.set_config\(\047search_path\047, \047\047, false\);$/ && previous ~ /^SET standard_conforming_strings/ {
            $0 = "SET search_path = public, heroku_ext, extensions;"
        }
        { print; previous = $0 }' | query --output=/dev/null 2>../restore.log) || result=failed
    [ "$result" = loaded ] || fail "the data does not load into PostgreSQL $(cat PG_VERSION): $(tail -n 3 ../restore.log | paste -sd ' ')"
    vacuumdb --quiet --all --analyze-only
    kill -INT "$SCRATCH_PID"
    wait "$SCRATCH_PID"
    rm upgrade.conf
}

# Removes what an unfinished upgrade has left. Onward 0.3.0 locked the app out with marked lines in pg_hba.conf.
remove_upgrade_files() {
    rm -rf locked.conf outgoing upgrade
    ! grep -qs '# upgrade$' data/pg_hba.conf || $unprivileged sed -i '/# upgrade$/d' data/pg_hba.conf
}

# Deletes the data of version $1 that Onward 0.3.0 has kept.
delete_old_data() {
    case $1 in *[!0-9]*) fail "specify a major version, such as 15" ;; esac
    lock_restore
    [ -d "$state/data-$1" ] || fail "no data of version $1 is kept"
    rm -rf "$state/deleted"
    mv "$state/data-$1" "$state/deleted"
    rm -rf "$state/deleted"
}
