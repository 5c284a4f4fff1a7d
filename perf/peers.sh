#!/bin/bash
# 'varve perf files' on Varve and five peers, one after the other, as root. systems/ has their settings, and system.sh
# runs each in a network without a way out. Each cold row begins on a new mount. A line with '#' names each system and
# its version, or says why it is left out. Peers from Debian are installed; 'weed' and 'juicefs' must be in PATH.
# OPTIONS=noshortcircuit: Varve reads through connections too, as from another host.
# SYSTEMS='Varve CephFS': only these.
# LIMIT=seconds after which a system counts as failed; the default is 300.
# VARVE=path: this build of varve, in place of a new one.
# usage: perf/peers.sh [flags of 'varve perf files']
set -euo pipefail
export VARVE=${VARVE:+$(realpath -e "$VARVE")}
cd "$(dirname "$0")/.."
if [ -z "$VARVE" ]; then
  make -s build >&2
  VARVE=$PWD/bin/varve
fi
unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
dir= job=

stop() {
  trap '' INT TERM HUP
  [ -z "$job" ] || { kill "$job" && wait "$job"; } 2>/dev/null || true
  [ -z "$dir" ] || perf/system.sh down "$dir"
}

# measure SYSTEM FLAGS...: prints nothing to stdout if the system fails.
measure() {
  local failed=0
  dir=$(realpath "$(mktemp -d "${TMPDIR:-/var/tmp}/varve-bench-XXXXXX")")
  # Go preempts by signals, and SeaweedFS fails a read whose caller gets one. The mounts keep their default.
  timeout --foreground "${LIMIT:-300}" perf/system.sh up "$1" "$dir/$1" env GODEBUG=asyncpreemptoff=1 \
    "$VARVE" perf files --remount 'GODEBUG= perf/system.sh remount "$1"' "${@:2}" "$dir/$1" >"$dir/report" &
  job=$!
  wait $job || failed=$?
  job=
  if [ $failed = 0 ]; then
    echo "# $1 $(perf/system.sh version "$1")"
    cat "$dir/report"
  else
    [ $failed != 124 ] || echo "$1 has reached the LIMIT of time" >&2
    tail -n 15 "$dir"/*.log >&2
  fi
  return $failed
}

# The daemons of some peers have fixed paths for their sockets, logs and state, so each system gets a mount namespace.
if [ "${1:-}" = --alone ]; then
  for path in /run /var/log /var/lib/glusterd; do [ ! -d $path ] || mount -t tmpfs -o mode=755 bench $path; done
  trap stop EXIT
  measure "${@:2}"
  exit
fi

for system in ${SYSTEMS:-Varve MooseFS CephFS GlusterFS SeaweedFS JuiceFS}; do
  [ -f "perf/systems/$system.sh" ] || { echo "$0: perf/systems has no system '$system'" >&2 && exit 2; }
  began=$SECONDS
  if ! missing=$(perf/system.sh needs "$system"); then
    echo "# $system is left out: \`$missing\` is not in PATH."
  elif ! unshare --mount perf/peers.sh --alone "$system" "$@"; then
    echo "# $system is left out: its run has failed."
    [ "$system" != Varve ] || exit 1
  fi
  echo "$system has taken $((SECONDS - began)) s" >&2
done
