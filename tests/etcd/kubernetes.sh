#!/usr/bin/env bash
# `kubernetes.sh ONWARD PROGRAMS CGROUP DIR`: runs a one-node Kubernetes cluster on three Onward servers. `kubernetes.rs` starts it
# in new network, mount and PID namespaces, so nothing outlives it and all ports are free.

set -euo pipefail
[ $$ = 1 ] || { echo "run this through the test in kubernetes.rs" >&2; exit 2; }
onward=$1 programs=$2 cgroup=$3
cd "$4"
unset http_proxy https_proxy HTTP_PROXY HTTPS_PROXY
export PATH=$programs/bin:$programs/debian/usr/bin:$programs/debian/usr/sbin:$PATH
export HOME=$PWD KUBECONFIG=$PWD/kubeconfig ONWARD_SERVER=http://127.0.0.1:7400,http://127.0.0.1:7500,http://127.0.0.1:7600
node=192.0.2.1 image=localhost/test:1

# eventually DESCRIPTION COMMAND...
eventually() {
    local limit=$((SECONDS + 300))
    until "${@:2}" >attempt.log 2>&1; do
        [ $SECONDS -lt $limit ] || { echo "timed out: $1"; tail -n 5 ./*.log; exit 1; } >&2
        sleep 1
    done
    echo "ok: $1"
}
start() { "$@" >"${1##*/}.log" 2>&1 & }

# Keeps the kubelet's files and kernel settings away from the host.
isolate() {
    mount --make-rshared /
    for directory in /run /opt /var/lib /var/log; do mount -t tmpfs tmpfs $directory; done
    while read -r setting value; do
        echo "$value" >"/run/${setting//\//.}"
        mount --bind "/run/${setting//\//.}" "/proc/sys/$setting"
    done <<SETTINGS
kernel/keys/root_maxbytes 25000000
kernel/keys/root_maxkeys 1000000
kernel/panic 10
kernel/panic_on_oops 1
vm/overcommit_memory 1
vm/panic_on_oom 0
SETTINGS
    ip link set lo up
    ip link add name host up type bridge
    ip address add $node/24 dev host
}

start_onward() {
    "$onward" dev --nodes 3 --dir onward --json >nodes.json 2>onward.log &
    eventually "Onward is ready" "$onward" kv retention short /registry/
}

start_containerd() {
    mkdir -p cni rootfs/bin
    echo '{"cniVersion": "1.0.0", "name": "test", "plugins": [{"type": "ptp", "ipam": {"type": "host-local", "subnet": "198.51.100.0/24",
        "routes": [{"dst": "0.0.0.0/0"}]}}]}' >cni/test.conflist
    cat >containerd.toml <<CONFIG
version = 2
root = "$PWD/containerd"
[plugins."io.containerd.grpc.v1.cri"]
cni = { bin_dir = "$programs/debian/usr/lib/cni", conf_dir = "$PWD/cni" }
disable_apparmor = true
restrict_oom_score_adj = true
sandbox_image = "$image"
CONFIG
    start containerd --config containerd.toml
    cp "$(command -v busybox)" rootfs/bin/
    tar -C rootfs -cf rootfs.tar bin
    printf '{"os": "linux", "architecture": "%s", "config": {"Cmd": ["/bin/busybox", "httpd", "-f"]},
        "rootfs": {"type": "layers", "diff_ids": ["sha256:%.64s"]}}' "$(dpkg --print-architecture)" "$(sha256sum rootfs.tar)" >image.json
    printf '[{"RepoTags": ["%s"], "Config": "image.json", "Layers": ["rootfs.tar"]}]' $image >manifest.json
    tar -cf image.tar manifest.json image.json rootfs.tar
    eventually "containerd has the image" ctr -n k8s.io images import image.tar
}

start_kubernetes() {
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=test -addext subjectAltName=IP:$node -keyout tls.key -out tls.crt 2>/dev/null
    echo test,admin,1,system:masters >tokens.csv
    {
        kubectl config set-cluster test --server https://$node:6443 --certificate-authority "$PWD/tls.crt"
        kubectl config set-credentials test --token test
        kubectl config set-context test --cluster test --user test
        kubectl config use-context test
    } >/dev/null
    start kube-apiserver --etcd-servers http://127.0.0.1:7479,http://127.0.0.1:7579,http://127.0.0.1:7679 \
        --etcd-compaction-interval 15s --advertise-address $node --tls-cert-file tls.crt --tls-private-key-file tls.key \
        --token-auth-file tokens.csv --service-cluster-ip-range 203.0.113.0/24 --service-account-issuer https://$node:6443 \
        --service-account-key-file tls.key --service-account-signing-key-file tls.key
    eventually "the API server is ready" kubectl get --raw /readyz
    start kube-controller-manager --kubeconfig kubeconfig --secure-port 0 --root-ca-file tls.crt \
        --service-account-private-key-file tls.key --flex-volume-plugin-dir /opt/volumes
    start kube-scheduler --kubeconfig kubeconfig --secure-port 0
    cat >kubelet.json <<CONFIG
{"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration", "cgroupDriver": "cgroupfs", "cgroupRoot": "/$cgroup",
 "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock", "evictionHard": {"memory.available": "1Mi"},
 "failSwapOn": false, "imageGCHighThresholdPercent": 100, "makeIPTablesUtilChains": false, "volumePluginDir": "/opt/volumes"}
CONFIG
    start kubelet --config kubelet.json --kubeconfig kubeconfig --hostname-override test --node-ip $node
    eventually "the node is ready" kubectl wait --for condition=Ready node/test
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
start_kubernetes
kubectl create deployment web --image $image >/dev/null
eventually "a pod responds" pods_respond 1
scale_without_leader 3
scale_without_leader 5
"$onward" event list --area kv >events.txt
if grep /registry/ events.txt | grep -v retention >&2; then exit 1; fi
echo "ok: no Kubernetes key is in the event log"
