#!/bin/bash
# 'varve perf files' on Varve beside MooseFS 3 from Debian's packages, as root. Both have a master,
# three chunkservers and two copies, on this machine and one disk. Each cold row begins on a new mount.
# OPTIONS=noshortcircuit: Varve reads through connections too, as from another host.
# OLD=path: another build of varve, as a further column.
# MOUNTS=4: 'varve perf cluster' instead, with so many mounts of each; it prints a table for each system.
# usage: perf/moosefs.sh [flags of 'varve perf files']
set -euo pipefail
OLD=${OLD:+$(realpath -e "$OLD")}
cd "$(dirname "$0")/.."
packaging/needs.sh fusermount3 ip mfsmaster mfschunkserver mfsmount >&2
make -s build >&2
dir=$(mktemp -d "${TMPDIR:-/var/tmp}/varve-bench-XXXXXX")
net=${dir##*/}
inside=(nsenter --net="/run/netns/$net")
nets=() varves=() mounts=() hosts=()

stop() {
  [ $? = 0 ] || cat "$dir"/*.log >&2
  {
    for p in "${hosts[@]}"; do kill "$p" && wait "$p"; done
    umount "${mounts[@]}"
    for c in "$dir"/chunk?.cfg; do "${inside[@]}" mfschunkserver -c "$c" stop; done
    "${inside[@]}" mfsmaster -c "$dir/master.cfg" stop
  } >/dev/null 2>&1 || true
  for p in "${varves[@]}"; do kill "$p" && wait "$p" || true; done
  for n in "${nets[@]}"; do ip netns del "$n"; done
  rm -rf --one-file-system "$dir"
}

# Each cluster has a network, since their ports are the same.
network() {
  ip netns add "$1"
  nets+=("$1")
  ip -n "$1" link set lo up
}

# mounter COLUMN COMMAND...: writes the script COLUMN.mount, which mounts that system on its argument.
mounter() {
  local column=$1
  shift
  echo "${*@Q} \"\$1\" >>${dir@Q}/$column.mount.log 2>&1" >"$dir/$column.mount"
}

# attach COLUMN POINT
attach() {
  mkdir "$2"
  bash "$dir/$1.mount" "$2"
  mounts+=("$2")
}

# up PROGRAM COLUMN
up() {
  local varve=(nsenter --net="/run/netns/$net-$2" "$1")
  network "$net-$2"
  "${varve[@]}" up --dir "$dir/$2.state" >"$dir/$2.log" 2>&1 &
  varves+=($!)
  until grep -qs 'Varve is up' "$dir/$2.log"; do
    kill -0 $!
    sleep 0.2
  done
  mounter "$2" "${varve[@]}" mount --config "$dir/$2.state/client.toml" ${OPTIONS:+-o "$OPTIONS"}
  attach "$2" "$dir/$2"
}

# together COLUMN FLAGS...: runs the suite on MOUNTS mounts of one system.
together() {
  local column=$1 point others=()
  shift
  for i in $(seq 2 "$MOUNTS"); do
    point=$dir/$column.$i
    attach "$column" "$point"
    others+=(--mounts "$point")
    bin/varve perf cluster --of "$MOUNTS" --dir "$point" --name "mount $i" "$@" >>"$dir/$column.log" 2>&1 &
    hosts+=($!)
  done
  echo "$column"
  bin/varve perf cluster --of "$MOUNTS" --dir "$dir/$column" --name "mount 1" "${others[@]}" "$@"
  for p in "${hosts[@]}"; do wait "$p"; done
  hosts=()
}

trap stop EXIT
up bin/varve Varve
[ -z "$OLD" ] || up "$OLD" Old

network "$net"
ip -n "$net" addr add 10.77.0.1/32 dev lo # MooseFS does not take a master on 127.0.0.1
mkdir "$dir/master"

own=$'WORKING_USER = root\nWORKING_GROUP = root\n'
echo '* / rw,alldirs,admin,maproot=0:0' >"$dir/exports.cfg"
echo "${own}DATA_PATH = $dir/master
EXPORTS_FILENAME = $dir/exports.cfg" >"$dir/master.cfg"
printf 'MFSM NEW' >"$dir/master/metadata.mfs"
"${inside[@]}" mfsmaster -c "$dir/master.cfg" start >"$dir/moosefs.log" 2>&1
for i in 1 2 3; do
  mkdir -p "$dir/chunk$i/disk"
  echo "$dir/chunk$i/disk" >"$dir/chunk$i.disks"
  echo "${own}DATA_PATH = $dir/chunk$i
HDD_CONF_FILENAME = $dir/chunk$i.disks
MASTER_HOST = 10.77.0.1
CSSERV_LISTEN_PORT = 950$i" >"$dir/chunk$i.cfg"
  "${inside[@]}" mfschunkserver -c "$dir/chunk$i.cfg" start >>"$dir/moosefs.log" 2>&1
done
mounter MooseFS "${inside[@]}" mfsmount -H 10.77.0.1
attach MooseFS "$dir/MooseFS"
until [ "$("${inside[@]}" ss -Htn state established sport = :9420 | wc -l)" = 3 ]; do sleep 0.2; done
"${inside[@]}" mfssetgoal -r 2 "$dir/MooseFS" >/dev/null
"${inside[@]}" mfssettrashtime 0 "$dir/MooseFS" >/dev/null # as 'varve perf' does in Varve

echo "MooseFS $(mfsmaster -v 2>&1 | sed -n 's/.*version: \([^ ]*\).*/\1/p') beside Varve $(bin/varve --version | cut -d' ' -f3)${OPTIONS:+ with $OPTIONS}" >&2
[ -z "$OLD" ] || echo "Old is $("$OLD" --version)" >&2
if [ -z "${MOUNTS:-}" ]; then
  bin/varve perf files --remount 'umount "$1" && bash "$1.mount" "$1"' "$@" \
    "$dir/Varve" "$dir/MooseFS" ${OLD:+"$dir/Old"}
else
  for column in Varve MooseFS ${OLD:+Old}; do together "$column" "$@"; done
fi
