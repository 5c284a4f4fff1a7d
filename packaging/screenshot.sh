#!/bin/bash
# Takes the README's picture of the status page, from a cluster under a light load: screenshot.sh VARVE PICTURE
# It needs root. The cluster has namespaces of its own, so it meets no other one and leaves no process or mount.
set -euo pipefail
if [ $$ != 1 ]; then
  work=$(mktemp -d -p /var/tmp)
  trap 'rm -rf "$work"' EXIT
  cp "$1" "$work/varve"
  unshare --net --uts --pid --kill-child --mount-proc bash -s "$work" < "$0"
  install -m 644 "$work/page.png" "$2"
  exit
fi

hostname demo
ip link set lo up
mount --bind "$1" /srv
mount -t tmpfs none /mnt
mount -t tmpfs none /run
export XDG_RUNTIME_DIR=/run VARVE_MOUNT_STATE=/srv/intents VARVE_CHUNKD_SEGMENT_SIZE=4MiB
/srv/varve up --ha --limit 1GiB --dir /srv/cluster --mount /mnt/varve -o noshortcircuit &
cluster=$!
trap 'kill $cluster; wait' EXIT
timeout 60 sh -c 'until mountpoint -q /mnt/varve; do sleep 0.2; done'
for i in $(seq 60); do
  dd if=/dev/zero of="/mnt/varve/$i" bs=1M count=$((1 + i % 7)) conv=fsync status=none
  sleep 1
done
timeout 120 chromium --headless --no-sandbox --disable-gpu --hide-scrollbars --log-level=3 --user-data-dir=/srv/browser \
  --virtual-time-budget=4000 --window-size=1440,596 --screenshot=/srv/page.png http://127.0.0.1:9425/ < /dev/null
