# What firmware and initramfs do for a test host: init.sh DIR SHARE
# It runs as PID 1 of new namespaces, mounts DIR/disk, and waits for a line before it becomes systemd.
set -eu
mount --make-rprivate /
mount -o loop,noinit_itable "$1/disk" "$1/root"
cd "$1/root"
echo mounted
read -r _
exec </dev/null >&2

mount --bind "$2" share
mount -t tmpfs -o mode=0755 run run
mount -t tmpfs -o mode=0755 dev dev
for node in null:1:3 zero:1:5 full:1:7 random:1:8 urandom:1:9 tty:5:0 fuse:10:229; do
  IFS=: read -r name major minor <<< "$node"
  mknod -m 666 "dev/$name" c "$major" "$minor"
done
mkdir dev/pts
mount -t devpts -o newinstance,gid=5,mode=0620,ptmxmode=0666 devpts dev/pts
ln -s pts/ptmx dev/ptmx

# The kernel is the machine's, so its settings are read-only. That also makes systemd go without udev.
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t proc proc proc
for path in proc/sys proc/sysrq-trigger; do
  if [ -e $path ]; then mount --bind -o ro $path $path; fi
done
cp proc/sys/kernel/random/uuid run/boot_id
mount --bind -o ro run/boot_id proc/sys/kernel/random/boot_id

pivot_root . mnt
hash -r
umount --lazy --no-canonicalize --internal-only /mnt
mount --make-rshared /
exec setpriv --bounding-set "$DROPPED" env -i container=varve-test /sbin/init
