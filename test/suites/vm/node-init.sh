#!/bin/busybox sh
# The first process of the virtual machine that node.sh starts.
/bin/busybox --install -s /bin
export PATH=/usr/sbin:/bin
if [ ! -e /switched ]; then # runc cannot pivot out of an initramfs
  mkdir /new
  mount -t tmpfs -o mode=755 root /new
  mv /etc /images /opt /new/
  cp -a /bin /init /lib /lib64 /usr /new/
  touch /new/switched
  exec switch_root /new /init
fi
mkdir -p /proc /sys /dev /tmp /run /var/log /var/lib/kubelet /etc/cni/net.d /etc/containerd
ln -s /run /var/run
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
mount -t cgroup2 cgroup /sys/fs/cgroup
mount --make-rshared /
for module in fuse overlay veth virtio_pci virtio_net; do modprobe $module; done
hostname node
echo 'root:x:0:0::/:/bin/sh' >/etc/passwd
printf '127.0.0.1 localhost\n192.0.2.2 node\n192.0.2.1 mfsmaster\n' >/etc/hosts
touch /etc/resolv.conf
ip link set lo up
ip link set eth0 up
ip address add 192.0.2.2/30 dev eth0
ip route add default via 192.0.2.1

cat >/etc/cni/net.d/pods.conf <<END
{"cniVersion": "0.4.0", "name": "pods", "type": "ptp",
 "ipam": {"type": "host-local", "subnet": "192.0.2.64/26", "routes": [{"dst": "192.0.2.0/24"}]}}
END
cat >/etc/containerd/config.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/busybox:1"
disable_apparmor = true
END
cat >/etc/kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
localStorageCapacityIsolation: false
makeIPTablesUtilChains: false
END
containerd --log-level warn &
for image in /images/*; do
  until ctr -n k8s.io images import "$image"; do sleep 1; done
done
while sleep 1; do kubelet --config /etc/kubelet.yaml --kubeconfig /etc/admin --node-ip 192.0.2.2 --housekeeping-interval 1m; done
