#!/usr/bin/env bash
# Runs a one-node Kubernetes cluster on three Onward servers.

# shellcheck source=tests/support/kubernetes.sh
source tests/support/kubernetes.sh
export ONWARD_SERVER=http://127.0.0.1:7400,http://127.0.0.1:7500,http://127.0.0.1:7600

start_onward() {
    "$onward" dev --nodes 3 --dir onward --json >nodes.json 2>onward.log &
    eventually "Onward is ready" "$onward" kv retention short /registry/
}

# Whether exactly this many pods exist and respond.
pods_respond() {
    local addresses
    read -ra addresses <<<"$(kubectl get pods -o 'jsonpath={.items[*].status.podIP}')"
    [ ${#addresses[@]} = "$1" ] || return 1
    for address in "${addresses[@]}"; do curl --silent --max-time 5 "http://$address/" || return 1; done
}

# Kills the leader while a deployment is scaled, and then restarts that server.
scale_without_leader() {
    local leader
    leader=$("$onward" cluster status -o json | python3 -c 'import json, sys; print(json.load(sys.stdin)["leader"])') || true
    eventually "the deployment is scaled to $1" kubectl scale deployment web --replicas "$1"
    pkill -KILL -f "serve.*node$leader/onward.toml"
    eventually "$1 pods respond without server $leader" pods_respond "$1"
    start "$onward" serve --config "onward/node$leader/onward.toml"
    eventually "server $leader is back" "$onward" cluster status --wait
}

isolate
start_onward
start_containerd
start_kubernetes http://127.0.0.1:7479,http://127.0.0.1:7579,http://127.0.0.1:7679
kubectl create deployment web --image $image -- httpd -f -h /www >/dev/null
eventually "a pod responds" pods_respond 1
scale_without_leader 3
scale_without_leader 5
"$onward" event list --area kv >events.txt
if grep /registry/ events.txt | grep -v retention >&2; then exit 1; fi
echo "ok: no Kubernetes key is in the event log"
