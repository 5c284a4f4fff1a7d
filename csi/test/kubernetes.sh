#!/bin/bash
# Runs a command with Kubernetes' servers and the external-provisioner on its PATH, in a network of its own. As root.
set -euo pipefail
version=$(sed -n 's/.*csi-provisioner://p' "$(dirname "$0")/../deploy/controller.yaml")
tools=${XDG_CACHE_HOME:-$HOME/.cache}/varve-kubernetes
PATH=$tools/servers/bin:$tools/$version:$PATH
if ! hash etcd kube-apiserver kube-controller-manager kube-scheduler kubelet kubectl 2>/dev/null; then
  hash micromamba || { echo "install etcd and Kubernetes' programs, or micromamba" >&2; exit 1; }
  micromamba create -y -q -p "$tools/servers" -c conda-forge kubernetes-server kubernetes-node kubernetes-client etcd
fi
if ! hash csi-provisioner 2>/dev/null; then # 'go install' refuses a module that replaces others
  module=github.com/kubernetes-csi/external-provisioner/${version%%.*}@$version
  go -C / mod download "$module"
  CGO_ENABLED=0 go -C "$(go env GOMODCACHE)/$module" build -buildvcs=false -gcflags='all=-N -l -dwarf=false' -ldflags='-s -w' \
    -o "$tools/$version/" ./cmd/csi-provisioner
fi
VARVE_KUBERNETES=1 exec unshare --net sh -ec 'ip link set lo up; ip address add 192.0.2.1/32 dev lo; exec env "$@"' sh "$@"
