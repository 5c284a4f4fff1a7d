#!/bin/bash
# Runs tests under a kernel of Debian, in qemu without a network: those of test/posix that depend on the kernel,
# test/restarts, torment, the check of linearizability, and the NFS exports of test/vm. The kernel has preempt=full.
# It unpacks the packages that it needs into DIR, and installs none.
# usage: run.sh DIR, which has varve, torment, and posix, restarts, system and vm.test ("make test-vm" builds them)
# KERNEL: a package linux-image-*, by default the distribution's. RUN: other tests than the usual ones, as for -test.run.
# RESTARTS: how long mounts are reloaded and killed, by the machine's clock, which is several times slower; by default 1m.
# TORMENT, LINEAR: the same for torment, by default RESTARTS, and for each subtest of TestLinearizable, by default brief.
# ROWS, SKIP: select rows of test/calls for those two. FAULTS, ARGS: the faults and further arguments of torment.
# CPUS: gives the machine so many processors, and the host's clock. Tests with time limits then need an idle host.
# The machine takes up to 8 GiB. LIMIT: when it is switched off, by the host's clock; by default 1h.
set -euo pipefail
wanted=(rpcbind libnfsidmap1 nfs-common nfs-kernel-server nfs-ganesha nfs-ganesha-vfs sqlite3)
. "$(dirname "$0")/guest.sh"

mkdir -p root/docs/operating
for program in rpcbind rpc.statd rpc.mountd rpc.nfsd exportfs mount.nfs ganesha.nfsd sqlite3; do add $program /usr/sbin; done
add libfsalvfs.so /usr/lib/x86_64-linux-gnu/ganesha
add nsswitch.so /usr/lib/x86_64-linux-gnu/libnfsidmap
cp posix.test vm.test restarts.test system.test torment varve root/bin/
cp "$here/init.sh" root/init
cp "$here/../../docs/operating/nfs.md" root/docs/operating/
cp /etc/{netconfig,services,protocols,rpc} root/etc/
RESTARTS=${RESTARTS:-1m}
for name in RUN RESTARTS TORMENT LINEAR ROWS SKIP FAULTS ARGS; do printf '%s=%q\n' $name "${!name:-}"; done >root/settings
add_modules 'fs/(fuse|nfs|nfsd|nfs_common|lockd|fscache|netfs)/|net/(sunrpc|dns_resolver)/'

# With -icount the machine's clock counts its instructions, so that no test depends on the speed of the host.
machine=(-icount shift=1,sleep=off -rtc clock=vm)
[ -z "${CPUS:-}" ] || machine=(-smp "$CPUS")
boot "${machine[@]}" -nic none | tee console.log
grep -q '^all tests have passed' console.log
