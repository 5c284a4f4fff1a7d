#!/bin/busybox sh
# The first process of the virtual machine that run.sh starts.
/bin/busybox --install -s /bin
export PATH=/usr/sbin:/bin GOMAXPROCS=2 VARVE_VM=1
mkdir -p /proc /sys /dev /tmp /var/tmp /run /var/lib/nfs/sm /var/lib/nfs/sm.bak /var/lib/nfs/v4recovery /var/lib/nfs/rpc_pipefs
ln -s /run /var/run
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
mkdir /dev/shm
mount -t tmpfs -o size=6g tmp /tmp
for module in fuse overlay nfsd nfsv3 nfsv4; do modprobe -q $module; done # some are built in
mount -t fusectl fusectl /sys/fs/fuse/connections
mount -t nfsd nfsd /proc/fs/nfsd
mount -t rpc_pipefs pipes /var/lib/nfs/rpc_pipefs
touch /etc/fuse.conf /var/lib/nfs/etab /var/lib/nfs/rmtab
printf 'root:x:0:0::/:/bin/sh\n_rpc:x:101:65534::/:/bin/sh\nstatd:x:102:65534::/:/bin/sh\n' >/etc/passwd
echo 'nobody:x:65534:65534::/:/bin/sh' >>/etc/passwd
printf 'root:x:0:\nnogroup:x:65534:\n' >/etc/group
printf '[General]\nDomain = localdomain\n' >/etc/idmapd.conf
echo '127.0.0.1 localhost vm' >/etc/hosts
hostname vm
ip link set lo up
ip address add 10.0.0.1/24 dev lo
mount -t debugfs debug /sys/kernel/debug
preemption=$(cat /sys/kernel/debug/sched/preempt 2>/dev/null) # only where it can be chosen at boot
echo "Linux $(uname -rm), $(nproc) processors, pages of $(awk '/^KernelPageSize/ { print $2; exit }' /proc/self/smaps) KiB," \
  "preemption: ${preemption:-as built}"
case $preemption in '' | *'(full)'*) ;; *) echo 'preempt=full is not in force'; poweroff -f ;; esac

. /settings
# The NFS tools need mtab. The newer fusermount3 of arm64 would update it with options that BusyBox's mount lacks.
[ "$ARCH" = arm64 ] || ln -s /proc/self/mounts /etc/mtab
only=$RUN
failed=
usual='IO|TwoMounts|Names|CallsMeetRemovals|RenameBeside.*|UnusualCalls|Rights|FileHandles|GenerationOfRoot|SnapDir|L(ost|ocal)Locks'
/bin/posix.test -test.v -test.short -test.run "${only:-^Test($usual)$}" || failed=1
[ "$ARCH" = amd64 ] || only=${only:-Torment}
VARVE_PROGRAM=/bin/varve VARVE_RESTARTS=$RESTARTS /bin/restarts.test -test.v -test.run "$only" || failed=1
# Rows of test/stress/calls that the kernel refuses for FUSE.
if /bin/posix.test -test.v -test.run TestIO/ZeroRange | grep -q -- '--- SKIP'; then SKIP=${SKIP:+$SKIP|}ZERO_RANGE; fi
if echo Torment | grep -Eq "$only"; then
  VARVE_CHUNKD_SEGMENT_SIZE=4MiB torment -varve /bin/varve -state /tmp/torment -for "${TORMENT:-$RESTARTS}" -files 2 \
    -faults "${FAULTS:-reload,worker,host}" -rows "$ROWS" -skip "$SKIP" -settings "$SETTINGS" $ARGS ||
    { failed=1; tail -n 20 /tmp/torment/*.log; }
fi
case ${only:-TestLinearizable} in TestLinearizable*)
  VARVE_PROGRAM=/bin/varve VARVE_LINEAR=$LINEAR VARVE_ROWS=$ROWS VARVE_SKIP_ROWS=$SKIP VARVE_SETTINGS=$SETTINGS \
    /bin/system.test -test.v -test.run "${only:-TestLinearizable}" -test.skip Writers || failed=1
esac
/bin/vm.test -test.v -test.run "$only" || failed=1
[ -n "$failed" ] || echo 'all tests have passed'
poweroff -f
