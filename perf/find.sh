#!/bin/bash
# 'varve find' and 'varve rm' beside GNU find and rm on a mount, in a private network; as root. Prints a table.
# The trees are clones of 10,000 empty files in 100 directories. Meanwhile a second mount makes a lookup and a change that
# wait for the master, about 300 times a second. usage: [FILES=10000000] [REMOVED=1000000] [GNU=$REMOVED] perf/find.sh VARVE
set -euo pipefail
[ -n "${FIND_PRIVATE:-}" ] || FIND_PRIVATE=1 exec unshare --net --mount "$0" "$@"
: "${FILES:=10000000}" "${REMOVED:=1000000}" "${GNU:=$REMOVED}"
varve=$(realpath "$1") work=$(mktemp -d "${DIR:-/var/tmp/varve}-find-XXXX")
trap 'umount other || true; kill $(jobs -p) 2>/dev/null || true; wait; rm -rf --one-file-system "$work"' EXIT
cd "$work"
ip link set lo up
"$varve" up --dir state --mount m --servers 1 --goal 1 >up.log 2>&1 &
until grep -qs 'is up' up.log; do
  kill -0 $! || { cat up.log; exit 1; }
  sleep 0.1
done
mkdir other m/{unit,probe}
"$varve" mount --config state/client.toml --state '' -o dirsync other >log 2>&1 || { cat log; exit 1; }
for dir in m/unit/directory-{00..99}; do
  mkdir "$dir"
  touch "$dir"/file-number-{00..99}.dat
done

# grow NAME FILES: clones the unit, a hundred times in one step where it can.
grow() {
  local units=$(($2 / 10000)) i
  mkdir -p "m/$1/0"
  for ((i = 0; i < units && i < 100; i++)); do "$varve" clone m/unit "m/$1/0/$i"; done
  for ((i = 1; i < units / 100; i++)); do "$varve" clone "m/$1/0" "m/$1/$i"; done
}

# No mount caches the name .trash.
probe='
import os, subprocess, sys, time
title, files, *command = sys.argv[1:]
lookups, changes, began = [], [], time.monotonic()
def timed(times, call, path):
    start = time.monotonic(); call(path); times.append(time.monotonic() - start); time.sleep(0.001)
child = subprocess.Popen(command, stdout=subprocess.DEVNULL)
while child.poll() is None:
    timed(lookups, os.lstat, "other/.trash")
    timed(changes, os.rmdir if os.path.isdir("other/probe/d") else os.mkdir, "other/probe/d")
took = time.monotonic() - began
ms = lambda times, percent: f"{sorted(times)[len(times) * percent // 100] * 1000:.2f}"
rate = f"{int(files):,} | {took:.1f} | {int(files) / took:,.0f}" if int(files) else "| |"
print(f"| {title} | {rate} | {ms(lookups, 50)} | {ms(lookups, 99)} | {ms(changes, 50)} | {ms(changes, 99)} |")
sys.exit(child.returncode)'
row() { /usr/bin/python3 -c "$probe" "$@"; }

{ grow gnu "$GNU"; grow ours "$REMOVED"; grow large "$FILES"; } >log
echo '| command | files | seconds | files a second | a lookup, ms: median | p99 | a change, ms: median | p99 |'
echo '|---|---:|---:|---:|---:|---:|---:|---:|'
sleep "${REST:-10}" # the master may write an image
row none 0 sleep 5
row '`varve find`' "$FILES" "$varve" find m/large
row "\`varve find --name '*.log'\`" "$FILES" "$varve" find m/large --name '*.log'
row '`varve find --size +1G --mtime +30`' "$FILES" "$varve" find m/large --size +1G --mtime +30
row '`varve find --json`' "$GNU" "$varve" find m/gnu --json
row '`find -size +1G -mtime +30`' "$GNU" find m/gnu -size +1G -mtime +30
row '`varve rm -r`' "$REMOVED" "$varve" rm -r m/ours
row '`rm -rf`' "$GNU" rm -rf m/gnu
