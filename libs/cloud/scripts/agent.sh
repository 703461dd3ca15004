# shellcheck shell=sh disable=SC2154 # install.rs assigns the variables
# Joins a new machine as an agent. The arguments are the URLs of the servers.

# The machine does not know the cluster's CA yet, so the checksum authenticates the download.
download() {
    for server in "$@"; do
        curl --fail --silent --show-error --globoff --insecure --connect-timeout 10 --speed-time 60 \
            --output /usr/bin/onward.new "$server/boot/v1/agent" || continue
        echo "$sha256  /usr/bin/onward.new" | sha256sum --check --quiet || continue
        chmod 755 /usr/bin/onward.new
        mv /usr/bin/onward.new /usr/bin/onward
        return 0
    done
    return 1
}

run_setup
attempts=0
until [ -x /usr/bin/onward ] || download "$@"; do
    attempts=$((attempts + 1))
    if [ "$attempts" = 60 ]; then
        echo "cannot download Onward from $*" >&2
        exit 1
    fi
    sleep 10
done
install_service onward-agent
echo "$token" | /usr/bin/onward agent join "$@" --wait 600
systemctl enable --now --no-block onward-agent
