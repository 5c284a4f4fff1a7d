#!/bin/bash
# 'varve mirror sync' beside 'rsync -aHAX' between the mounts of the same two clusters, in a private network; as root.
# Only the mirror encrypts, and waits until all is durable. Prints a table. An empty setting leaves its rows out.
# usage: [TREE=GOROOT/src] [LARGE_MIB=2048] [FILES='100000 1000000'] [CHANGES=1000] perf/mirror.sh VARVE
set -euo pipefail
[ -n "${MIRROR_PRIVATE:-}" ] || MIRROR_PRIVATE=1 exec unshare --net --mount "$0" "$@"
: "${TREE=$(go env GOROOT)/src}" "${LARGE_MIB=2048}" "${FILES=100000 1000000}" "${CHANGES:=1000}"
varve=$(realpath "$1") TREE=${TREE:+$(realpath "$TREE")} work=$(mktemp -d "${DIR:-/var/tmp/varve}-mirror-XXXX")
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf --one-file-system "$work"' EXIT
cd "$work"
ip link set lo up
for site in a b; do
  "$varve" up --dir $site.state --mount $site -o noshortcircuit >$site.log 2>&1 &
  until grep -qs 'is up' $site.log; do
    kill -0 $! || { cat $site.log; exit 1; }
    sleep 0.1
  done
done

at() { "$varve" "${@:2}" --config "$1.state/client.toml" >log 2>&1 || { cat log; exit 1; }; }

# timed COMMAND...: sets ms, and mib to its peak memory. The output is in log.
timed() {
  sleep 2 # the mounts deliver what was written before
  local begin=${EPOCHREALTIME/[.,]/}
  command time -o peak -f %M "$@" >log 2>&1 || { cat log; exit 1; }
  ms=$(((${EPOCHREALTIME/[.,]/} - begin) / 1000)) mib=$(($(<peak) / 1024))
}

add() {
  mkdir "a/$1" "b/$1.rsync"
  sync a
  at a client add "$1" --path "/$1" --mirror --out "$1.credential"
  at b mirror add "b/$1" --from "$1.credential" --every 1d --keep 9d
}

pull() { timed "$varve" mirror sync "b/$1" --config b.state/client.toml; }

# race NAME TITLE: prints a row. The file 'copied' lists what rsync has copied; the mirror must have the same.
race() {
  pull "$1"
  local own=$ms peak=$mib
  timed rsync -aHAX --out-format=%n "a/$1/" "b/$1.rsync"
  grep -v '/$' log >copied
  echo "| $2 | $own | $ms | $((ms / own)).$((ms * 10 / own % 10)) | $peak |"
  head -1000 copied | rsync -nci --links --no-implied-dirs --files-from=- "a/$1/" "b/$1" >log
  [ ! -s log ] || { echo "the mirror differs:"; head log; exit 1; }
}

echo '| what | mirror, ms | rsync, ms | times as fast | peak memory of the mirror, MiB |'
echo '|---|---|---|---|---|'
if [ -n "$TREE" ]; then
  add tree
  cp -a "$TREE/." a/tree
  race tree "a source tree of $(find "$TREE" -type f | wc -l) files"
fi
if [ -n "$LARGE_MIB" ]; then
  add large
  for i in 1 2 3 4; do
    dd if=/dev/urandom of=a/large/$i bs=256K count="$LARGE_MIB" conv=fsync status=none
  done
  race large "four files with $LARGE_MIB MiB of random bytes"
fi

# The large trees, and rsync's first copies of them, are clones of a thousand files. A tenth of those have data.
mkdir -p a/unit/{0..9}
touch a/unit/{0..9}/{10..99}
for file in a/unit/{0..9}/{0..9}; do echo "$file" >"$file"; done
rsync -aHAX a/unit b
for files in $FILES; do
  name=n$files units=$((files / 1000))
  add "$name"
  for ((i = 0; i < units; i++)); do
    "$varve" snapshot a/unit "a/$name/$i" &
    "$varve" snapshot b/unit "b/$name.rsync/$i"
    wait $!
  done >log
  pull "$name"
  echo "| the first copy of $files files, most of them empty | $ms | | | $mib |"
  for ((i = 0; i < CHANGES; i++)); do
    n=$((i * 7919 % (units * 1000)))
    echo more >>"a/$name/$((n / 1000))/$((n / 100 % 10))/$((n % 100))"
  done
  race "$name" "$CHANGES changes among them"
  [ "$(wc -l <copied)" = "$CHANGES" ] || { echo "rsync has copied $(wc -l <copied) files"; exit 1; }
done
