# shellcheck shell=sh disable=SC2034,SC2154 # the hooks set $state, and use the variables that these functions set
# Physical backups, and their verification in a scratch server.
#
# A physical backup is a tar archive. Its first file is `onward-physical-KIND`, which contains the database's name. The hook's
# `copy_data DIR` adds the server's files, and its `extract_data DIR TARGET` reads them. `finish_restore` runs once the
# restored server is up.

finish_restore() { :; }

is_physical() { [ "$(head -c 100 "$1" 2>/dev/null | tr -d '\0')" = "onward-physical-${state##*/}" ]; }

# Whether the temporary directory can take $1 KiB and stay 1 GiB from full. It may share its disk with the live database.
has_space() { [ "$(df -Pk "${TMPDIR:-/tmp}" | awk 'NR == 2 { print $4 }')" -gt $(($1 + 1048576)) ]; }

# Whether $1 KiB fit into the machine and this cgroup. Otherwise, the kernel might kill the live server.
has_memory() {
    group=/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup)
    if limit=$(grep -sx '[0-9]*' "$group/memory.max"); then
        [ $((limit - $(sed -n 's/^anon //p' "$group/memory.stat"))) -gt $(($1 * 1024)) ] || return 1
    fi
    [ "$(awk '/^MemAvailable/ { print $2 }' /proc/meminfo)" -gt "$1" ]
}

size_of() { du -sk "$1" 2>/dev/null | awk '{ size = $1 } END { printf "%.0f", size }'; }

is_backup() { [ "$ADDON_MODE:${ADDON_PURPOSE:-}" = managed:backup ]; }

wants_physical_backup() {
    is_backup || return 1
    has_space $((2 * $(size_of "$state/data"))) && return
    echo "warning: taking a dump, because a physical backup requires twice the database's size plus 1 GiB of free space" >&2
    return 1
}

# $1 is the function that writes the files, by default `copy_data`.
# shellcheck disable=SC2120 # not every hook passes one
print_physical_backup() {
    create_work_directory
    echo "$ADDON_NAME" >"$work/onward-physical-${state##*/}"
    "${1:-copy_data}" "$work/files"
    tar -c -C "$work" "onward-physical-${state##*/}" files
}

# Creates the server's data from the physical backup that a restore has put into a new $DATA_DIR, if there is one. After an
# interruption, it starts again.
unpack() {
    if [ -d "$state/data" ] || ! is_physical "$DATA_DIR/backup/dump"; then return 0; fi
    rm -rf "$state/unpacked" "$state/data.new"
    mkdir -p "$state/unpacked" "$state/data.new"
    tar -x --no-same-owner -C "$state/unpacked" <"$DATA_DIR/backup/dump"
    extract_data "$state/unpacked/files" "$state/data.new"
    rm -r "$state/unpacked"
    sync -f "$state"
    mv "$state/data.new" "$state/data"
}

# As `receive_dump`, but also accepts a physical backup. Exits if the server has already started from that backup.
receive_backup() {
    # shellcheck disable=SC3013 # dash and BusyBox have -ef
    if is_backup && [ "${ADDON_START:-}" != open ] && [ /dev/stdin -ef "$DATA_DIR/backup/dump" ] && is_physical "$DATA_DIR/backup/dump"; then
        finish_restore
        exit 0
    fi
    receive_dump
    is_physical "$work/dump" || return 0
    source_name=$(tar -xOf "$work/dump" "onward-physical-${state##*/}") || reject "the backup is truncated or corrupt"
    case $source_name in '' | *[!a-z0-9_]*) reject "the backup is corrupt" ;; esac
    # As a backup, the scratch server's dump would be physical again.
    if ! start_scratch import "$source_name" || ! ADDON_PURPOSE='' in_scratch dump >"$work/dump"; then
        reject "cannot convert the physical backup to a dump"
    fi
    stop_scratch
}

# Scratch servers

scratch=
scratch_pid=
scratch_port=0

# Replaces this shell with the hook, for the scratch server. It has the default settings, which need little memory.
exec_in_scratch() {
    DATA_DIR=$scratch HOST=127.0.0.1 PORT=$scratch_port ADDON_HOST=127.0.0.1 ADDON_PORT=$scratch_port ADDON_MODE=managed \
        ADDON_NAME=$scratch_name ADDON_MEMORY_MIB='' ADDON_SETTINGS='' ADDON_ARCHIVE='' ADDON_GROUP='' ADDON_START=initialize \
        ADDON_UPGRADE_TO='' SCRATCH_PID=$scratch_pid exec nice setpriv --pdeathsig TERM "$0" "$@" 7<&-
}

in_scratch() (exec_in_scratch "$@")

# Restores $work/dump into a temporary server, by the same steps as a real restore. $1 names its directory, and $2 the database.
start_scratch() {
    # Onward does not mistake the files in `.cache` for a database that an app has misplaced.
    parent=${TMPDIR:-/tmp}/.cache
    (umask 066 && mkdir -p "$parent") && exec 7>"$parent/$1.lock" || return
    flock -w 60 7 || skip "another scratch server is still running"
    scratch=$parent/$1 scratch_name=$2
    rm -rf "$scratch" && mkdir -p "$scratch/backup" && mv "$work/dump" "$scratch/backup/dump" || return
    [ ! -d "$work/replay" ] || mv "$work/replay" "$scratch/backup" || return
    if is_physical "$scratch/backup/dump"; then
        started=$(date +%s)
        in_scratch unpack >&2 || return
        [ "$1" != verify ] || [ $(($(date +%s) - started)) -lt 3000 ] ||
            fail "unpacking takes almost the hour that a restore allows; also keep a dump from \`onward addon export\`"
    fi
    # Another process can take the port before the server opens it.
    for attempt in 1 2 3 4 5; do
        while scratch_port=$((32768 + $(od -An -N2 -tu2 /dev/urandom) % 28000)); do
            grep -qs ":$(printf %04X $scratch_port) " /proc/net/tcp /proc/net/tcp6 || break
        done
        scratch_pid=
        exec_in_scratch serve >"$scratch/log" 2>&1 &
        scratch_pid=$!
        if in_scratch ensure >/dev/null 2>"$scratch/errors"; then break; fi
        if [ $attempt = 5 ] || ! grep -qi 'address .*in use' "$scratch/log"; then
            tail -qn 10 "$scratch/errors" "$scratch/log" >&2
            return 1
        fi
        wait "$scratch_pid" || true
    done
    (export ADDON_PURPOSE=backup && exec_in_scratch restore) <"$scratch/backup/dump" >&2
}

stop_scratch() {
    if [ -n "$scratch_pid" ] && kill "$scratch_pid" 2>/dev/null; then wait "$scratch_pid" || true; fi
    [ -z "$scratch" ] || rm -rf "$scratch"
    scratch='' scratch_pid=''
}

# Ends a verification that is not possible here.
skip() {
    printf '%s\n' "$*" >&2
    exit 69
}

# Skips the verification unless a scratch server for $1 KiB of data fits.
require_resources() {
    has_space $((2 * $1)) || skip "not enough disk space to test the backup: it requires $(($1 / 512 + 1024)) MiB"
    has_memory 163840 || skip "not enough free memory for a scratch server (160 MiB)"
}

# A server that has filled the disk may have been unable to log that.
skip_if_full() { has_space -1000000 || skip "the disk became full during the test"; }

# Queries the scratch server as the app's user, with the hook's `describe`, and sets $contents.
read_scratch() {
    in_scratch dump >/dev/null || fail "the restored data cannot be read"
    contents=$(in_scratch describe) || fail "the app's user cannot query the restored data"
}

# Verifies $work/dump, whose data takes about $1 KiB.
verify_in_scratch() {
    require_resources "$1"
    method=dump
    if is_physical "$work/dump"; then method='physical backup'; fi
    if tar -tf "$work/dump" files/server.sql.gz >/dev/null 2>&1; then method='dump of the server'; fi
    start_scratch verify "$ADDON_NAME" || {
        [ $? != 69 ] || exit 69
        skip_if_full
        fail "the $method does not restore"
    }
    read_scratch
    report "$method" "$contents"
}

report() { echo "$1 with $2" | sed 's/\( with 1 [a-z]*\)s/\1/'; }
