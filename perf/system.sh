#!/bin/bash
# Runs a cluster with two copies for moosefs.sh and peers.sh, as root. The cluster has a network namespace with only a
# loopback device, and all its processes stay in it. It has no PID namespace, in which a mount of Varve would be slower.
#
#   system.sh needs SYSTEM                  installs its Debian packages; fails and prints a program that is missing
#   system.sh version SYSTEM
#   system.sh up SYSTEM DIR [COMMAND...]    starts it in DIR.state, mounts it on DIR, and runs COMMAND in its network
#   system.sh mount DIR POINT               mounts it once more
#   system.sh remount DIR                   replaces the mount by one with empty caches
#   system.sh down SCRATCH                  ends all clusters in this directory, and removes it
#
# systems/SYSTEM.sh lists its programs in 'debian' and 'others', and has the functions 'version', 'start' and
# 'attach POINT'. 'start' also makes the first mount, on $dir. VARVE is the path of Varve's program.
set -euo pipefail
shopt -s nullglob
self=$(realpath "$0")
here=${self%/*}
address=10.77.0.1 # MooseFS and GlusterFS refuse 127.0.0.1
debian=() others=()

# daemon COMMAND...: it has a process group of its own, so that Ctrl-C does not take the servers from a mount.
daemon() { (set -m && { "$@" </dev/null & }); }

# await COMMAND...: repeats it until it succeeds.
await() {
  local end=$((SECONDS + 120))
  until "$@"; do
    [ $SECONDS -lt $end ] || { echo "waited in vain for: $*" && return 1; }
    sleep 0.1
  done
}

# serve POINT COMMAND...: for a mount that stays in the foreground. Its lock lets 'remount' wait until it has ended.
serve() {
  daemon flock "$1.lock" "${@:2}"
  await mountpoint -q "$1"
}

# prints PATTERN COMMAND...
prints() { grep -qE "$1" <<<"$("${@:2}")"; }

# number COMMAND...: the first version in what it prints.
number() { [[ $("$@" 2>&1) =~ [0-9]+(\.[0-9]+)+ ]] && echo "${BASH_REMATCH[0]}"; }

# enter ARGUMENTS...: starts this script again in the cluster's network, unless it is there.
enter() {
  [ /proc/self/ns/net -ef "$state/net" ] || exec nsenter --net="$state/net" "$self" "$@"
  . "$state/settings"
  . "$here/systems/$system.sh"
  export TMPDIR=$state
}

# members SCRATCH: the processes in the networks of its clusters.
members() {
  for net in "$1"/*.state/net; do
    for process in /proc/[0-9]*; do
      if [ "$process/ns/net" -ef "$net" ]; then echo "${process#/proc/}"; fi
    done
  done
}

down() {
  local pids signal=TERM end=$((SECONDS + 5))
  trap '' INT TERM HUP
  for point in "$1"/*; do umount --lazy --no-canonicalize "$point" 2>/dev/null || true; done
  while pids=$(members "$1") && [ -n "$pids" ]; do
    kill -s $signal $pids 2>/dev/null || true
    sleep 0.2
    if [ $SECONDS -lt $end ]; then signal=0; else signal=KILL; fi
  done
  for point in "$1"/* "$1"/*.state/net; do umount --lazy --no-canonicalize "$point" 2>/dev/null || true; done
  rm -rf --one-file-system "$1"
}

case $1 in
needs)
  . "$here/systems/$2.sh"
  "$here/../packaging/needs.sh" fusermount3 ip "${debian[@]}" >&2 || true
  for program in "${debian[@]}" "${others[@]}"; do
    type -P "$program" >/dev/null || { echo "$program" && exit 1; }
  done
  ;;
version)
  . "$here/systems/$2.sh"
  version
  ;;
up)
  system=$2 dir=$3 state=$3.state
  if [ ! /proc/self/ns/net -ef "$state/net" ]; then
    mkdir "$dir" "$state"
    echo "system=${system@Q} VARVE=${VARVE@Q}" >"$state/settings"
    touch "$state/net"
    unshare --net="$state/net" sh -ec "ip link set lo up; ip address add $address/32 dev lo"
  fi
  enter "$@"
  start >>"$dir.log" 2>&1
  # The first write of some systems waits until their servers are ready, or have made room. No row is to pay for that.
  dd if=/dev/urandom of="$dir/first" bs=1M count=8 conv=fsync status=none
  rm "$dir/first"
  "${@:4}"
  ;;
mount)
  dir=$2 state=$2.state
  enter "$@"
  mkdir "$3"
  attach "$3" >>"$dir.log" 2>&1
  ;;
remount)
  dir=$2 state=$2.state
  enter "$@"
  umount "$dir"
  flock "$dir.lock" true
  attach "$dir" >>"$dir.log" 2>&1
  ;;
down) down "$2" ;;
*) echo "$0: there is no action '$1'" >&2 && exit 2 ;;
esac
