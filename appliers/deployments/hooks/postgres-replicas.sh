# shellcheck shell=sh disable=SC2154,SC2153 # the hook and Onward set the variables
# Runs PostgreSQL under Patroni, as a member of a replicated database.
#
# $state/group names the group whose data the directory has. Only the service app brings data into a new group, and the other
# members clone the primary. Patroni has no `bootstrap` section, so it never creates an empty database.

is_member() { [ -n "${ADDON_GROUP:-}" ]; }

check_replicas() {
    install="run \`sudo onward addon install-patroni\` on every node, or for a container, see the log of the image's build"
    has openssl || fail "replicas require openssl, which is not installed; install the package openssl"
    found=$(patroni --version 2>/dev/null | awk '{ print $2 }')
    [ -n "$found" ] || fail "replicas require Patroni 4.1 or later, which is not installed; $install"
    # Earlier versions stop accepting writes when the servers are down.
    printf '%s\n' 4.1 "$found" | sort -CV || fail "replicas require Patroni 4.1 or later, not $found; $install"
    python=$(sed -n '1s/^#! *\([^ ]*python[0-9.]*\)$/\1/p' "$(command -v patroni)")
    [ -z "$python" ] || "$python" -c 'import etcd, dns' 2>/dev/null || fail "Patroni lacks its etcd client; $install"
}

# Patroni's server has no parent death signal, and does not hold the lock.
stop_orphan() {
    orphan=$(head -n 1 data/postmaster.pid 2>/dev/null) || return 0
    # shellcheck disable=SC3013 # dash and BusyBox have -ef
    while [ "/proc/$orphan/cwd" -ef data ] && [ "$(cat "/proc/$orphan/comm")" = postgres ]; do
        kill -QUIT "$orphan" || break
        kill -CONT "$orphan" || break
        sleep 0.1
    done
}

record_group() {
    echo "$1" >group.new
    sync group.new
    mv group.new group
    sync .
}

# Removes what Patroni has added to data directory $1, which may be from a backup.
remove_member_files() {
    # Without archive recovery, a standby would ignore the WAL of a new primary until its next restart point.
    [ ! -e "$1/standby.signal" ] || mv "$1/standby.signal" "$1/recovery.signal"
    # A slot would retain WAL until the disk is full.
    rm -rf "$1"/pg_replslot/* "$1/patroni.dynamic.json" "$1"/*.conf.backup "$1/postmaster.pid"
    [ ! -e "$1/postgresql.base.conf" ] || mv "$1/postgresql.base.conf" "$1/postgresql.conf"
}

# Turns the data of a member into that of a single server. A standby keeps all the WAL that it has received.
leave_group() {
    [ -e group ] || [ -e data/postgresql.base.conf ] || return 0
    [ -d data ] || fail "this member of a replicated database has no data yet; restore a backup with \`onward addon restore\`"
    remove_member_files data
    rm -rf patroni
    [ -e group ] || return 0
    echo "ALTER ROLE postgres PASSWORD '$(cat admin-password)';" |
        standalone data -c restore_command=false -c recovery_target_timeline=latest || fail "$(tail -n 5 restore.log)"
    rm -f group restore.log
}

unverified_group() {
    fail "after the restore of the cluster, this directory may lack commits that a former member of the replicated database has; \
compare the copies with \`onward addon copies\`, and choose one with \`onward addon restore --copy\`"
}

# A group is named after the revision at which it was formed.
check_group_is_verified() {
    formed=$(grep -x '[0-9][0-9]*' group 2>/dev/null) || return 0
    for range in ${ADDON_UNVERIFIED_GROUPS:-}; do
        if [ "$formed" -gt "${range%-*}" ] && [ "$formed" -lt "${range#*-}" ]; then unverified_group; fi
    done
}

join_group() {
    if [ -d data ]; then
        [ -n "${ADDON_SEEDS:-}" ] || unverified_group
        # From here on, a single server would set the password again too.
        record_group none
    fi
    printf %s "$ADDON_GROUP_PASSWORD" >admin-password.new
    sync admin-password.new
    mv admin-password.new admin-password
    drop_root
    [ ! -d data ] || leave_group
    record_group "$ADDON_GROUP"
}

# All members derive the same CA key from their password, so only they can connect to Patroni's REST API.
create_member_certificate() (
    cd patroni || exit
    seed=$(printf 'rest %s' "$ADDON_GROUP_PASSWORD" | sha256sum | cut -c 1-64)
    printf '%s\n' 'asn1 = SEQUENCE:key' '[key]' 'version = INTEGER:0' 'type = SEQUENCE:type' "seed = FORMAT:HEX,OCTWRAP,OCT:$seed" \
        '[type]' 'name = OID:1.3.101.112' >key.conf
    printf '%s\n' '[req]' 'distinguished_name = name' '[name]' '[policy]' 'commonName = supplied' \
        '[signing]' 'database = issued' 'new_certs_dir = .' 'serial = serial' 'policy = policy' 'default_md = default' \
        '[group]' 'basicConstraints = critical,CA:true' 'keyUsage = critical,keyCertSign' 'subjectKeyIdentifier = hash' \
        '[member]' 'authorityKeyIdentifier = keyid' >openssl.conf
    touch issued
    echo 01 >serial
    # Only `openssl ca` sets a start date, without which a member whose clock is behind would reject the others.
    sign() {
        name=$1
        shift
        openssl req -config openssl.conf -new -key key.pem -subj "/CN=$name" -out "$name.csr" &&
            openssl ca -config openssl.conf -name signing -batch -notext -keyfile key.pem -in "$name.csr" -extensions "$name" \
                -startdate 20000101000000Z -enddate 99991231235959Z "$@"
    }
    openssl asn1parse -genconf key.conf -noout -out key.der &&
        openssl pkey -inform DER -in key.der -out key.pem &&
        sign group -selfsign -out ca.pem &&
        sign member -cert ca.pem -out member.pem
)

# Commits wait for a failed standby until `wal_sender_timeout`. Clones and backups set a longer one for their own connections.
patroni_config() {
    directory=$(pwd | sed "s/'/''/g")
    # In a container, the port is the container's own. Otherwise it is free on every address.
    case $HOST in 127.*) rest=127.0.0.2:$PORT ;; *) rest=$HOST:8008 ;; esac
    login="{username: postgres, password: '$(cat admin-password)', sslmode: disable}"
    cat <<CONFIG
scope: '$ADDON_GROUP'
name: '$ADDON_MEMBER'
log: {deduplicate_heartbeat_logs: true, traceback_level: DEBUG}
watchdog: {mode: 'off'}
etcd:
  hosts: '${ADDON_ADDRESS:-$ADDON_HOST}:$ADDON_STORE_PORT'
  use_proxies: true
  username: '$ADDON_MEMBER'
  password: '$ADDON_GROUP_PASSWORD'
restapi:
  listen: '$rest'
  connect_address: 'members.invalid:$ADDON_PATRONI_PORT'
  verify_client: required
  cafile: patroni/ca.pem
  certfile: patroni/member.pem
  keyfile: patroni/key.pem
ctl: {insecure: true, certfile: patroni/member.pem, keyfile: patroni/key.pem}
postgresql:
  listen: '$HOST:$PORT'
  connect_address: 'members.invalid:$ADDON_MEMBER_PORT'
  data_dir: '$directory/data'
  pgpass: '$directory/patroni/pgpass'
  authentication: {superuser: $login, replication: $login}
  create_replica_methods: [clone]
  clone: {command: sh patroni/clone}
  pre_promote: sh patroni/collation promote
  callbacks: {on_start: sh patroni/collation, on_role_change: sh patroni/collation}
  remove_data_directory_on_rewind_failure: true
  parameters:
    hba_file: '$directory/patroni/hba.conf'
    unix_socket_directories: ''
    ssl: 'on'
    authentication_timeout: 15
    wal_sender_timeout: 3s
    wal_receiver_timeout: 10s
    wal_retrieve_retry_interval: 500ms
    max_slot_wal_keep_size: 4GB
CONFIG
    if archives; then printf '    %s\n' "archive_mode: 'on'" 'archive_timeout: 30' "archive_command: '$ARCHIVE_COMMAND'"; fi
    # A later option overrides an earlier one.
    server_options | tr ' ' '\n' | sed -n "s/^--\([^=]*\)=\(.*\)/    \1: '\2'/p"
}

serve_member() {
    [ -n "${ADDON_NODE_ARCHIVES:-}" ] || fail "this node cannot run a member of a replicated database; upgrade its agent"
    check_replicas
    check "$ADDON_GROUP_VERSION"
    [ "$(cat group 2>/dev/null)" = "$ADDON_GROUP" ] || join_group
    drop_root
    mark_initialized
    prepare_archive
    if [ -d data ]; then
        [ -f data/server.crt ] || create_certificate || fail "openssl cannot create a TLS certificate for the server"
        rm -f data/postmaster.pid
        if archives && [ ! -e data/standby.signal ]; then (cd data && spool_rest); fi
    fi
    rm -rf patroni data.new
    mkdir patroni
    problem=$(create_member_certificate 2>&1) || fail "cannot create Patroni's certificate: $problem"
    patroni_config >patroni/config.yml
    prepare_member_collations
    # An interrupted clone must not pass for data.
    cat >patroni/clone <<'SCRIPT'
for argument; do case $argument in --connstring=*) source=${argument#*=} ;; esac; done
rm -rf data.new
PGOPTIONS='-c wal_sender_timeout=60s' pg_basebackup --no-password --dbname="$source" --pgdata=data.new --checkpoint=fast && mv -T data.new data
SCRIPT
    chown -R "$(stat -c %u:%g .)" patroni

    stopping=
    trap 'stopping=yes' TERM INT
    $unprivileged setpriv --pdeathsig TERM patroni patroni/config.yml &
    server=$!
    watch_member_collations
    status=0
    [ -n "$stopping" ] || wait "$server" || status=$?
    # Patroni hands over to a standby before it exits.
    if [ -n "$stopping" ]; then
        kill -TERM "$server" 2>/dev/null || true
        while kill -0 "$server" 2>/dev/null; do sleep 0.1 || true; done
    fi
    stop_orphan
    if archives && [ -d data ] && [ ! -e data/standby.signal ]; then (cd data && spool_rest); fi
    exit "$status"
}
