#!/bin/bash
# 'varve perf cluster' on hosts in network namespaces, as root: first on one mount, then on all. Each mount and each
# chunkserver has a link that is so slow that the processors idle. So a small machine can show what further hosts add.
# HOSTS=8: so many mounts, and as many chunkservers.
# LINK=32mbit: the speed of a mount's link in each direction. A chunkserver's is SERVER_LINK, four times that by default,
# since it takes two copies and passes one on.
# COUNTS="1 8": the numbers of mounts that are measured. VARVE=path: another build.
# usage: perf/hosts.sh [flags of 'varve perf cluster']
set -euo pipefail
VARVE=${VARVE:+$(realpath -e "$VARVE")}
cd "$(dirname "$0")/.."
[ -n "$VARVE" ] || make -s build
VARVE=${VARVE:-$PWD/bin/varve} HOSTS=${HOSTS:-8} LINK=${LINK:-32mbit}
SERVER_LINK=${SERVER_LINK:-$((4 * ${LINK%%[a-zA-Z]*}))${LINK##*[0-9]}}
dir=$(mktemp -d "${TMPDIR:-/var/tmp}/varve-hosts-XXXXXX")
net=${dir##*/}
nets=() daemons=() mounts=() others=()
export XDG_RUNTIME_DIR=$dir VARVE_CLUSTER_KEY_FILE=$dir/cluster.key VARVE_CLUSTER_MASTERS=10.77.0.1:9421

stop() {
  [ $? = 0 ] || tail -n 20 "$dir"/*.log >&2
  {
    for p in "${others[@]}"; do kill "$p" && wait "$p"; done
    umount "${mounts[@]}"
    kill "${daemons[@]}" && wait "${daemons[@]}"
  } >/dev/null 2>&1 || true
  for n in "${nets[@]}"; do ip netns del "$n"; done
  rm -rf --one-file-system "$dir"
}

# host NAME NUMBER [SPEED] plugs a host into the bridge.
host() {
  ip netns add "$net-$1"
  nets+=("$net-$1")
  ip -n "$net" link add name "$1" type veth peer name eth0 netns "$net-$1"
  ip -n "$net" link set dev "$1" master switch up
  ip -n "$net-$1" addr add "10.77.0.$2/24" dev eth0
  ip -n "$net-$1" link set eth0 up
  ip -n "$net-$1" link set lo up
  [ -z "${3:-}" ] || for end in "$net qdisc add dev $1" "$net-$1 qdisc add dev eth0"; do
    tc -n $end root tbf rate "$3" burst 96k latency 20ms
  done
}

# measure N FLAGS... runs the suite on the first N mounts.
measure() {
  local n=$1
  shift
  for i in $(seq 2 "$n"); do
    "$VARVE" perf cluster --of "$n" --dir "$dir/mount$i/$n" --name "mount $i" "$@" >>"$dir/suite.log" 2>&1 &
    others+=($!)
  done
  "$VARVE" perf cluster --of "$n" --dir "$dir/mount1/$n" --name "mount 1" "$@"
  for p in "${others[@]}"; do wait "$p"; done
  others=()
}

trap stop EXIT
ip netns add "$net"
nets+=("$net")
ip -n "$net" link add switch up type bridge
"$VARVE" init >"$dir/init.log"

host master 1
nsenter --net="/run/netns/$net-master" "$VARVE" master --dir "$dir/master" --trash-time 0s >"$dir/master.log" 2>&1 &
daemons+=($!)
for i in $(seq "$HOSTS"); do
  host "server$i" $((10 + i)) "$SERVER_LINK"
  mkdir "$dir/disk$i"
  nsenter --net="/run/netns/$net-server$i" "$VARVE" chunkd --masters 10.77.0.1:9420 --dirs "$dir/disk$i" --state "" \
    --share "$HOSTS" --segment-size 8MiB >"$dir/server$i.log" 2>&1 &
  daemons+=($!)
done
until [ "$(nsenter --net="/run/netns/$net-master" ss -Htn state established sport = :9420 | wc -l)" -ge "$HOSTS" ]; do
  for p in "${daemons[@]}"; do kill -0 "$p"; done
  sleep 0.2
done
for i in $(seq "$HOSTS"); do
  host "mount$i" $((130 + i)) "$LINK"
  mkdir "$dir/mount$i"
  nsenter --net="/run/netns/$net-mount$i" "$VARVE" mount -o noshortcircuit "$dir/mount$i" >"$dir/mount$i.log" 2>&1
  mounts+=("$dir/mount$i")
done

for n in ${COUNTS:-1 $HOSTS}; do
  echo "$n of $HOSTS mounts; links of $LINK, and $SERVER_LINK at chunkservers"
  measure "$n" "$@"
done
