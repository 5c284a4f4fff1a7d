#!/bin/bash
# Runs tests under a kernel of Debian, in qemu without a network: those of test/suites/posix that depend on the kernel,
# test/suites/restarts, torment, the check of linearizability, and the NFS exports and encrypted disks of test/suites/vm.
# The kernel has preempt=full if it lets one choose.
# It unpacks the packages that it needs into DIR, and installs none.
# usage: run.sh DIR, which has varve, torment, and posix, restarts, system and vm.test ("make test-vm" builds them)
# KERNEL: 5.10, 6.1 or 6.12 for that of Debian 11, 12 or 13, a package linux-image-*, or a .deb file; by default the
# distribution's. Remove DIR/apt to get newer ones. RUN: other tests than the usual ones, as for -test.run.
# ARCH=arm64: 6.12 with pages of 16 KiB. That machine has no NFS, LUKS or SQLite, and runs only test/suites/posix and torment.
# RESTARTS: how long mounts are reloaded and killed, by the machine's clock, which is several times slower; by default 1m.
# TORMENT, LINEAR: the same for torment, by default RESTARTS, and for each subtest of TestLinearizable, by default brief.
# ROWS, SKIP, SETTINGS: select rows of test/stress/calls, and the settings of mounts, for those two.
# FAULTS, ARGS: the faults and further arguments of torment.
# CPUS: gives the machine so many processors, and the host's clock. Tests with time limits then need an idle host.
# The machine takes up to 8 GiB. LIMIT: when it is switched off, by the host's clock; by default 1h.
set -euo pipefail
# BusyBox lacks these, or its id drops suid, and its shell and unshare prefer its own programs.
programs=(fusermount3 setpriv unshare id dash) packages=(fuse3 util-linux coreutils dash) wanted=()
[ "${ARCH:-}" = arm64 ] || wanted=(rpcbind libnfsidmap1 nfs-common nfs-kernel-server nfs-ganesha nfs-ganesha-vfs sqlite3
  cryptsetup-bin e2fsprogs "${packages[@]}")
. "$(dirname "$0")/guest.sh"

mkdir -p root/docs/operating
if [ "$ARCH" = amd64 ]; then
  for program in rpcbind rpc.statd rpc.mountd rpc.nfsd exportfs mount.nfs ganesha.nfsd sqlite3 cryptsetup mke2fs "${programs[@]}"; do
    add $program /usr/sbin
  done
  ln -s mke2fs root/usr/sbin/mkfs.ext4
  add libfsalvfs.so /usr/lib/x86_64-linux-gnu/ganesha
  add nsswitch.so /usr/lib/x86_64-linux-gnu/libnfsidmap
else # ldd cannot read these programs
  unpack programs-arm64 "${packages[@]}" busybox-static libc6 libcap-ng0 libselinux1 libpcre2-8-0
  cp programs-arm64/usr/bin/busybox root/bin/
  for program in "${programs[@]}"; do install -D -t root/usr/sbin programs-arm64/usr/bin/$program; done
  cp -a programs-arm64/usr/lib/aarch64-linux-gnu/*.so* root/lib/
fi
ln -s /usr/sbin/dash root/bin/sh
chmod u+s root/usr/sbin/fusermount3
cp posix.test vm.test restarts.test system.test torment varve root/bin/
cp "$here/init.sh" root/init
cp "$here/../../../docs/operating/"{nfs,encryption}.md root/docs/operating/
cp /etc/{netconfig,services,protocols,rpc} root/etc/
RESTARTS=${RESTARTS:-1m}
for name in ARCH RUN RESTARTS TORMENT LINEAR ROWS SKIP SETTINGS FAULTS ARGS; do printf '%s=%q\n' $name "${!name:-}"; done >root/settings
luks='fs/(ext4/|jbd2/|mbcache)|lib/crc16|crypto/(xts|ecb|crc32c)|drivers/(block/loop|md/dm-(mod|crypt))'
add_modules "fs/(fuse|overlayfs|nfs|nfsd|nfs_common|lockd|fscache|netfs)/|net/(sunrpc|dns_resolver)/|$luks"

# With -icount the machine's clock counts its instructions, so that no test depends on the speed of the host.
machine=(-icount shift=1,sleep=off -rtc clock=vm)
[ -z "${CPUS:-}" ] || machine=(-smp "$CPUS")
boot "${machine[@]}" -nic none | tee console.log
grep -q '^all tests have passed' console.log
