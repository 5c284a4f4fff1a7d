#!/bin/bash
# Makes the system disk of the test hosts, a sparse file with Debian 12 on ext4, unless it exists: root.sh IMAGE
set -euo pipefail
image=$1
[ ! -e "$image" ] || exit 0
tree=$(mktemp -d "$image.XXXXXX")
trap 'rm -rf --one-file-system "$tree"' EXIT
chmod 755 "$tree"
mmdebstrap --quiet --mode=root --variant=apt --dpkgopt='path-exclude=/usr/share/locale/*' \
  --include=systemd-sysv,libpam-systemd,dbus,ifupdown,iproute2,netbase,openssh-server,openssh-client \
  --include=fuse3,passwd,procps,psmisc,e2fsprogs,curl bookworm "$tree"

# These units would change the kernel that the hosts share with the machine, or need a console or a mirror.
chroot "$tree" systemctl --quiet --root / mask systemd-{binfmt,sysctl,modules-load,random-seed,remount-fs,pstore}.service \
  proc-sys-fs-binfmt_misc.{mount,automount} sys-kernel-{config,debug,tracing}.mount sys-fs-fuse-connections.mount \
  dev-hugepages.mount systemd-journald-audit.socket getty.target e2scrub_reap.service \
  {apt-daily,apt-daily-upgrade,dpkg-db-backup,e2scrub_all,fstrim}.timer
chroot "$tree" systemctl --quiet --root / disable networking.service # each host enables its own kind
rm -f "$tree"/etc/apt/sources.list "$tree"/etc/resolv.conf "$tree"/var/lib/dbus/machine-id
sed -i '/pam_loginuid/s/^/#/' "$tree"/etc/pam.d/* # it needs CAP_AUDIT_CONTROL

# Root of any host may log in on all others.
install -d -m 700 "$tree/root/.ssh"
chroot "$tree" ssh-keygen -q -t ed25519 -N '' -C test -f /root/.ssh/id_ed25519
cp "$tree"/root/.ssh/{id_ed25519.pub,authorized_keys}
echo "* $(cat "$tree/etc/ssh/ssh_host_ed25519_key.pub")" > "$tree/etc/ssh/ssh_known_hosts"

mkdir "$tree/share"
rm -f "$image.new"
mkfs.ext4 -q -E lazy_itable_init,lazy_journal_init,nodiscard -d "$tree" "$image.new" 16G
mv "$image.new" "$image"
