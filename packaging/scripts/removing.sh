#!/bin/sh
# Runs before the package's files go. dpkg says "remove" when no newer version takes their place, rpm says 0.
# Mounts are left alone: they end with umount.
set -e
case "$1" in
  remove | 0) ;;
  *) exit 0 ;;
esac
if [ -d /run/systemd/system ]; then
  systemctl stop varve-expire.timer varve-expire.service || true
  systemctl stop varve-s3.service varve-mirror.service varve-changes.service varve-master.service varve-metalogger.service varve-chunkd.service || true
fi
