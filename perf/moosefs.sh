#!/bin/bash
# 'varve perf files' on Varve beside MooseFS 3 from Debian's packages, as root. Both have a master,
# three chunkservers and two copies, on this machine and one disk. Each cold row begins on a new mount.
# OPTIONS=noshortcircuit: Varve reads through connections too, as from another host.
# VARVE=path: this build of varve, in place of a new one.
# OLD=path: another build of varve, as a further column.
# MOUNTS=4: 'varve perf cluster' instead, with so many mounts of each; it prints a table for each system.
# usage: perf/moosefs.sh [flags of 'varve perf files']
set -euo pipefail
OLD=${OLD:+$(realpath -e "$OLD")}
export VARVE=${VARVE:+$(realpath -e "$VARVE")}
cd "$(dirname "$0")/.."
perf/system.sh needs MooseFS >&2
if [ -z "$VARVE" ]; then
  make -s build >&2
  VARVE=$PWD/bin/varve
fi
dir=$(realpath "$(mktemp -d "${TMPDIR:-/var/tmp}/varve-bench-XXXXXX")")
hosts=()

stop() {
  [ $? = 0 ] || cat "$dir"/*.log >&2 || true
  for p in "${hosts[@]}"; do kill "$p" && wait "$p" || true; done 2>/dev/null
  perf/system.sh down "$dir"
}

# together COLUMN FLAGS...: runs the suite on MOUNTS mounts of one system.
together() {
  local column=$1 point others=()
  shift
  for i in $(seq 2 "$MOUNTS"); do
    point=$dir/$column.$i
    perf/system.sh mount "$dir/$column" "$point"
    others+=(--mounts "$point")
    "$VARVE" perf cluster --of "$MOUNTS" --dir "$point" --name "mount $i" "$@" >>"$dir/$column.log" 2>&1 &
    hosts+=($!)
  done
  echo "$column"
  "$VARVE" perf cluster --of "$MOUNTS" --dir "$dir/$column" --name "mount 1" "${others[@]}" "$@"
  for p in "${hosts[@]}"; do wait "$p"; done
  hosts=()
}

trap stop EXIT
perf/system.sh up Varve "$dir/Varve"
[ -z "$OLD" ] || VARVE=$OLD perf/system.sh up Varve "$dir/Old"
perf/system.sh up MooseFS "$dir/MooseFS"

echo "MooseFS $(perf/system.sh version MooseFS) beside Varve $(perf/system.sh version Varve)${OPTIONS:+ with $OPTIONS}" >&2
[ -z "$OLD" ] || echo "Old is $("$OLD" --version)" >&2
if [ -z "${MOUNTS:-}" ]; then
  "$VARVE" perf files --remount 'perf/system.sh remount "$1"' "$@" "$dir/Varve" "$dir/MooseFS" ${OLD:+"$dir/Old"}
else
  for column in Varve MooseFS ${OLD:+Old}; do together "$column" "$@"; done
fi
