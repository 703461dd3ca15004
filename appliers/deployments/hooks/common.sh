# shellcheck shell=sh disable=SC2034,SC2154 # the hooks set $state, and use the variables that these functions set
# Functions that the database hooks share. Onward replaces the line that sources this file with its content.
set -eu
umask 077

fail() {
    printf '%s\n' "$*" >&2
    exit 1
}

# Ends a restore that has not touched the data.
reject() {
    printf '%s; nothing was changed\n' "$*" >&2
    exit 65
}

has() { command -v "$1" >/dev/null 2>&1; }

percent_decode() {
    ENCODED=$1 LC_ALL=C awk 'function digit(at) { return index("0123456789abcdef", tolower(substr(text, at, 1))) - 1 }
    BEGIN {
        text = ENVIRON["ENCODED"]
        while (match(text, /%[0-9A-Fa-f][0-9A-Fa-f]/)) {
            printf "%s%c", substr(text, 1, RSTART - 1), 16 * digit(RSTART + 1) + digit(RSTART + 2)
            text = substr(text, RSTART + 3)
        }
        printf "%s", text
    }'
}

# Splits $ADDON_SERVER into the url_* variables. $1 is the default port. Errors never quote the URL, which has a password.
parse_server_url() {
    rest=${ADDON_SERVER#*://}
    login=
    case $rest in *@*) login=${rest%@*} rest=${rest##*@} ;; esac
    url_user=$(percent_decode "${login%%:*}")
    url_password=
    case $login in *:*) url_password=$(percent_decode "${login#*:}") ;; esac
    url_query=
    case $rest in *\?*) url_query=${rest#*\?} ;; esac
    address=${rest%%[/?]*}
    url_port=$1
    case ${address##*\]} in *:*) url_port=${address##*:} address=${address%:*} ;; esac
    url_host=${address#\[}
    url_host=${url_host%\]}
    case $url_port in '' | *[!0-9]*) fail "the server URL has an invalid port" ;; esac
    case $url_host in '' | *[!A-Za-z0-9.:_-]*) fail "the server URL must have exactly one host name or IP address" ;; esac
}

# Prints HOST:PORT for a URL.
url_address() {
    case $1 in
    *:*) echo "[$1]:$2" ;;
    *) echo "$1:$2" ;;
    esac
}

create_work_directory() {
    work=$(mktemp -d)
    trap 'stop_scratch; rm -rf "$work"' EXIT
    trap 'exit 143' HUP INT TERM
}

# Stores standard input as $work/dump, so that it can be checked before any data changes.
receive_dump() {
    cat >"$work/dump"
    if [ "$(od -An -N2 -tx1 "$work/dump" | tr -d ' ')" = 1f8b ]; then
        gzip -dc <"$work/dump" >"$work/unpacked" || reject "the compressed dump is truncated or corrupt"
        mv "$work/unpacked" "$work/dump"
    fi
    [ -s "$work/dump" ] || reject "the dump is empty"
}

# Retries a command until it succeeds.
wait_for_server() {
    deadline=$(($(date +%s) + 60))
    until reason=$("$@" 2>&1); do
        [ "$(date +%s)" -lt "$deadline" ] || fail "the server is not ready after 60 s: $reason"
        [ -z "${SCRATCH_PID:-}" ] || kill -0 "$SCRATCH_PID" 2>/dev/null || fail "the server has exited"
        sleep 0.1
    done
}

# Fails unless program $1 has option $2. The BusyBox versions of these programs lack options, or are left out.
require_option() {
    "$1" --help 2>&1 | grep -q -e "$2" ||
        fail "$1 from util-linux is not installed, and BusyBox cannot replace it; use an image based on Debian or Ubuntu" \
            "instead of Alpine, or install util-linux (Alpine: the packages flock and setpriv)"
}

require_util_linux() {
    require_option flock --timeout
    require_option setpriv --pdeathsig
}

# The server inherits the lock, so it is held until the last process of the server has exited.
lock_state() {
    require_util_linux
    mkdir -p "$state"
    exec 9<"$state"
    flock -w 60 9 || fail "another server is still using $state"
}

# The administrator has a separate password, because the app knows $ADDON_PASSWORD.
create_admin_password() {
    [ ! -s "$state/admin-password" ] || return 0
    od -An -N24 -tx1 /dev/urandom | tr -d ' \n' >"$state/admin-password.new"
    sync "$state/admin-password.new"
    mv "$state/admin-password.new" "$state/admin-password"
}

# An orphaned earlier restore may still be running.
lock_restore() {
    require_option flock --timeout
    exec 8<"$DATA_DIR"
    flock -w 600 8 || fail "another restore is still in progress; try again later"
}

# A server that has had data never starts again with an empty database. The arguments are the paths in $state without which
# it would; the default is `data`.
# shellcheck disable=SC2120 # not every hook passes paths
require_data() {
    [ ! -d "$state" ] || [ -x "$state" ] || fail "user $(id -un) cannot access $state; give it the owner of $DATA_DIR with chown -R"
    [ "${ADDON_START:-}" = open ] || [ -e "$DATA_DIR/initialized" ] || return 0
    [ $# -gt 0 ] || set -- data
    for essential; do
        [ -e "$state/$essential" ] ||
            fail "$state/$essential is missing; put it back, or restore a backup with \`onward addon restore\`"
    done
}

# From now on, `require_data` applies even if the cluster does not know that, as after its restore from an older backup.
mark_initialized() { [ -e "$DATA_DIR/initialized" ] || touch "$DATA_DIR/initialized"; }

# Options

: "${ADDON_VERSION:=}" "${ADDON_LOCALE:=}" "${ADDON_EXTENSIONS:=}" "${ADDON_MEMORY_MIB:=}" "${ADDON_SETTINGS:=}"

# Fails if a setting is not among the arguments. The `check` of every database calls this, so it also checks the shared tools.
allow_settings() {
    require_util_linux
    for setting in $ADDON_SETTINGS; do
        case " $* " in *" ${setting%%=*} "*) ;; *) fail "unsupported setting ${setting%%=*}; supported settings: ${*:-none}" ;; esac
    done
}

refuse_postgres_options() {
    [ -z "$ADDON_LOCALE$ADDON_EXTENSIONS" ] || fail "only PostgreSQL has the options --locale and --extension"
}

# Fails unless program $1 is of the requested release series.
require_version() {
    [ -n "$ADDON_VERSION" ] || return 0
    installed=$("$1" --version | grep -oE '[ =v][0-9]+\.[0-9]+\.[0-9]+' | head -n 1 | cut -c 2-)
    case $installed. in "$ADDON_VERSION".*) ;; *) fail "$1 $installed is installed instead of $ADDON_VERSION" ;; esac
}

# Connects with the app's variables, which are on standard input, and makes a trial backup if $1 is `backup`.
probe() {
    [ "$ADDON_MODE" != managed ] || check
    variables=$(sed "s/${ADDON_HOST:-^}/${ADDON_ADDRESS:-${ADDON_HOST:-}}/")
    while IFS= read -r variable; do export "${variable?}"; done <<VARIABLES
$variables
VARIABLES
    # The private port of a managed server opens shortly after the server.
    deadline=$(($(date +%s) + 10))
    until reason=$(ADDON_MODE=external "$0" describe 2>&1); do
        [ "$(date +%s)" -lt "$deadline" ] || fail "cannot connect with the app's variables: $reason"
        sleep 0.2
    done
    [ "${1:-}" != backup ] || ADDON_PURPOSE=backup "$0" dump >/dev/null || fail "the trial backup failed"
}
