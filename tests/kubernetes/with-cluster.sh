#!/usr/bin/env bash
# `with-cluster.sh COMMAND...`: runs a command beside a Kubernetes cluster, in the directory with its `ca.crt`.

# shellcheck source=tests/support/kubernetes.sh
source tests/support/kubernetes.sh

isolate
start_kubernetes_on_etcd
eventually "pods can be created" kubectl get serviceaccount default
# Under this name, the API server presents the CA's own certificate, as servers with a self-signed certificate do.
TEST_KUBERNETES=https://localhost:6443 "$@"
