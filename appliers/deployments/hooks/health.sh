# shellcheck shell=sh disable=SC2034 # the hooks use the variables
# The `health` action of a managed server. A hook first asks the server itself whether it responds, because a restart helps only
# then. It then runs a query as the app, through the app's address.

# Prefixes a command that must not wait for a server indefinitely. Its status is 124 after the timeout.
within='timeout 10'
app_host=${ADDON_ADDRESS:-${ADDON_HOST:-}}

unresponsive() { exit 74; }

recovering() { exit 75; }

rejecting() {
    printf '%s\n' "$*" | head -n 1 | cut -c 1-300 >&2
    exit 76
}

# Runs the app's query, and sets $response to its output.
query_as_app() {
    status=0
    response=$("$@" 2>&1) || status=$?
    [ "$status" != 124 ] || rejecting "a query through the app's address has timed out"
    [ "$status" = 0 ] || rejecting "${response#*FATAL:  }"
}

check_disk_has_space() {
    [ "$(df -Pk "$DATA_DIR" | awk 'NR == 2 { print $4 }')" -ge 1024 ] || rejecting "its disk is full"
}
