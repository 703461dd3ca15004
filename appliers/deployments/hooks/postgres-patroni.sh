# shellcheck shell=sh
# Installs Patroni, in the image of a replicated add-on or for `onward addon install-patroni`. Debian's own package is too old.

install_patroni() {
    if [ "$(id -u)" != 0 ]; then
        echo "only root can install Patroni; use sudo, or for a container, an image that has Patroni" >&2
        return 1
    fi
    # Another Python on the path may be in a directory that the users of apps cannot read.
    if ! /usr/bin/python3 -c 'import ensurepip' 2>/dev/null || ! command -v openssl >/dev/null; then
        if ! command -v apt-get >/dev/null; then
            echo "Patroni requires openssl, and Python 3 with its venv module; install them first" >&2
            return 1
        fi
        apt-get update
        DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends ca-certificates openssl python3-venv
    fi
    umask 022
    /usr/bin/python3 -m venv /opt/patroni
    /opt/patroni/bin/pip install --quiet --disable-pip-version-check --no-cache-dir --upgrade 'patroni[etcd,psycopg2-binary]>=4.1,<5'
    ln -sf /opt/patroni/bin/patroni /usr/local/bin/patroni
}
