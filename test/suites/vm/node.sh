#!/bin/bash
# Runs a node of Kubernetes under a kernel of Debian, in qemu: containerd, runc, and the kubelet that is on the PATH.
# Its only network is the tap device "node". TestKubelet in csi/test starts it.
# usage: node.sh DIR                                 only unpacks the packages, which needs the host's network
#        node.sh DIR SITE VARVE VARVE-CSI            SITE has the kubeconfig "admin" and the API server's certificate
set -euo pipefail
wanted=(containerd runc containernetworking-plugins mount)
. "$(dirname "$0")/guest.sh"
[ $# -gt 1 ] || exit 0

# image NAME ENTRYPOINT PROGRAM... packs static programs as an image. ENTRYPOINT is the inside of a list in JSON.
image() {
  local name=$1 entry=$2; shift 2
  rm -rf image; mkdir -p image/files/bin root/images
  cp "$@" image/files/bin/
  tar -C image/files -cf image/layer.tar .
  printf '{"architecture":"amd64","os":"linux","config":{"Env":["PATH=/bin"],"Entrypoint":[%s]},
    "rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' "$entry" "$(sha256sum <image/layer.tar | cut -c-64)" >image/config.json
  printf '[{"Config":"config.json","RepoTags":["%s"],"Layers":["layer.tar"]}]' "$name" >image/manifest.json
  tar -C image -cf "root/images/${name//[\/:]/-}.tar" manifest.json config.json layer.tar
}
named() { kubectl kustomize "$here/../../../csi/deploy" | awk -v name="/$1:" '$0 ~ "image: .*" name { last = $NF } END { print last }'; }
cp "$3" varve; cp "$4" varve-csi
image localhost/busybox:1 '"busybox","sleep","inf"' "$busybox"
image "$(named varve-csi)" '"/bin/varve-csi"' varve varve-csi
for sidecar in csi-provisioner csi-node-driver-registrar; do
  hash $sidecar
  image "$(named $sidecar)" "\"$sidecar\"" "$(command -v $sidecar)"
done

cp "$(command -v kubelet)" "$tools/usr/bin/"
for program in containerd containerd-shim-runc-v2 ctr runc kubelet mount umount; do add $program /usr/sbin; done
for plugin in ptp host-local loopback; do add $plugin /opt/cni/bin; done
cp "$2"/{admin,apiserver.crt} root/etc/
cp "$here/node-init.sh" root/init
add_modules 'fs/(fuse|overlayfs)/|drivers/virtio/|drivers/net/(veth|virtio_net|net_failover)|net/core/failover'
boot -netdev tap,id=node,ifname=node,script=no,downscript=no -device virtio-net-pci,netdev=node,romfile=
