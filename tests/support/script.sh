# shellcheck shell=bash
# Assertions for shell scripts that run as the first process of new namespaces. Changes to the directory TEST_DIR.

set -euo pipefail
[ $$ = 1 ] || { echo "run this script through its Rust test" >&2; exit 2; }
cd "${TEST_DIR:?}"
unset http_proxy https_proxy HTTP_PROXY HTTPS_PROXY

fail() { { echo "$1"; tail -n 15 ./*.log; } >&2; exit 1; }
# eventually DESCRIPTION COMMAND...
eventually() {
    local limit=$((SECONDS + 300))
    until "${@:2}" >attempt.log 2>&1; do
        [ $SECONDS -lt $limit ] || fail "timed out: $1"
        sleep 0.5
    done
    echo "ok: $1"
}
# json EXPRESSION: evaluates a Python expression in which `it` is the JSON document on standard input.
json() { python3 -c "import json, sys; it = json.load(sys.stdin); print($1)"; }
# prints TEXT COMMAND...: whether the command succeeds with exactly this output.
prints() {
    local output
    output=$("${@:2}") && echo "$output" && [ "$output" = "$1" ]
}
contains() { "${@:2}" 2>&1 | tee /dev/stderr | grep -F -- "$1" >/dev/null; }
# refuses TEXT COMMAND...
refuses() {
    if "${@:2}" >attempt.log 2>&1 || ! grep -qF -- "$1" attempt.log; then fail "not refused with '$1': ${*:2}"; fi
}
check() { "${@:2}" >attempt.log 2>&1 || fail "failed: $1"; echo "ok: $1"; }
