# shellcheck shell=sh disable=SC2154 # install.rs assigns the variables
# The functions that install Onward on a cloud machine, in the same paths as the package.

set -eu
umask 022
export DEBIAN_FRONTEND=noninteractive PATH="$PATH:/usr/sbin:/sbin"

run_setup() {
    [ -n "$setup" ] || return 0
    # /tmp may be mounted with noexec.
    printf '%s\n' "$setup" | install -m 700 /dev/stdin /var/lib/onward-setup
    case $setup in
    '#!'*) /var/lib/onward-setup ;;
    *) sh -e /var/lib/onward-setup ;;
    esac </dev/null >&2
    rm /var/lib/onward-setup
}

install_service() {
    printf '%s\n' "$users" | install -D -m 644 /dev/stdin /usr/lib/sysusers.d/onward.conf
    printf '%s\n' "$unit" | install -D -m 644 /dev/stdin "/usr/lib/systemd/system/$1.service"
    systemd-sysusers onward.conf >&2
    if getent group docker >/dev/null; then
        usermod --append --groups docker onward
    fi
    install -d -o onward -g onward -m 0710 /var/lib/onward
    systemctl daemon-reload
}
