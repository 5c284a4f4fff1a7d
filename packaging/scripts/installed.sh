#!/bin/sh
# Runs after the package's files are there. dpkg says "configure" and the version that was there
# before; rpm says how many versions there are now.
set -e
case "$1" in
  configure) before=$2 ;;
  1) before= ;;
  2) before=some ;;
  *) exit 0 ;;
esac

getent group varve >/dev/null || groupadd --system varve
getent passwd varve >/dev/null ||
  useradd --system --gid varve --home-dir /var/lib/varve --no-create-home --shell /usr/sbin/nologin varve
[ -d /var/lib/varve ] || install -d -o varve -g varve /var/lib/varve
# A mount has made it, or a disk is mounted there. What is in it keeps its owner.
if [ -z "$before" ] && [ "$(stat -L -c %u /var/lib/varve)" = 0 ]; then
  chown varve:varve /var/lib/varve || true
fi
# What is made in here, or copied here, belongs to the group varve: so the daemons can read the cluster key.
[ -d /etc/varve ] || install -d -g varve -m 2755 /etc/varve
[ -e /etc/varve/varve.toml ] || install -m 644 /usr/share/varve/varve.toml /etc/varve/varve.toml

# Only what runs is restarted, and only if the new version accepts its settings.
failed=
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || true
  for role in ${before:+chunkd metalogger master mirror changes}; do
    unit=varve-$role.service
    pid=$(systemctl show -p MainPID "$unit" | sed 's/^MainPID=//')
    [ "${pid:-0}" != 0 ] || continue
    if ! /usr/bin/varve check-config --pid "$pid" >/dev/null && [ -d "/proc/$pid" ]; then
      echo "varve: $unit goes on with the old version; correct its settings, and run 'systemctl restart $unit'" >&2
      failed=yes
    elif ! systemctl try-restart "$unit"; then
      echo "varve: $unit does not start with the new version; 'systemctl status $unit' says why" >&2
      failed=yes
    fi
  done
fi

# Mounts go on with the old program, unless the operator has made this file. Those that the kubelet has staged follow the
# version of the CSI driver.
if [ -n "$before" ] && [ -e /etc/varve/reload-mounts ]; then
  awk '/ - fuse\.varve / && !seen[$3]++ && !index($5, "/kubernetes.io/csi/") { print $5 }' /proc/self/mountinfo |
    sed 's/\\/\\0/g' | while IFS= read -r dir; do
    deadline=$(($(date +%s) + 120))
    for _ in 1 2 3; do # a master on this host may still be starting
      /usr/bin/varve mount --reload "$(printf %b "$dir")" && break
      [ "$(date +%s)" -lt "$deadline" ] || break
    done
  done
fi

# An upgrade of many hosts must stop at this one.
[ -z "$failed" ]
