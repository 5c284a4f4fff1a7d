#!/bin/bash
# 'varve import run' beside 'rsync -aHAXS' from the MooseFS in the PATH to a Varve, in a private network; as root. Only the import
# waits until all is durable. Prints tables. An empty setting leaves its rows out.
# usage: [TREE=GOROOT/src] [LARGE_MIB=2048] [FILES=200000] [CHANGES=100] [MEMORY='200000 1000000'] perf/import.sh VARVE
set -euo pipefail
if [ -z "${IMPORT_WORK:-}" ]; then # all daemons and mounts end with the namespaces
  IMPORT_WORK=$(mktemp -d "${DIR:-/var/tmp/varve}-import-XXXX")
  trap 'rm -rf --one-file-system "$IMPORT_WORK"' EXIT
  IMPORT_WORK=$IMPORT_WORK unshare --net --pid --mount-proc --kill-child "$0" "$@"
  exit
fi
: "${TREE=$(go env GOROOT)/src}" "${LARGE_MIB=2048}" "${FILES=200000}" "${CHANGES:=100}" "${MEMORY=200000 1000000}"
varve=$(realpath "$1") TREE=${TREE:+$(realpath "$TREE")} work=$(realpath "$IMPORT_WORK")
cd "$work"
ip link set lo up
ip address add 10.77.0.1/24 dev lo # MooseFS refuses 127.0.0.1

configure() { mkdir "$1"; printf '%s\n' WORKING_{USER,GROUP}=root NICE_LEVEL=0 "DATA_PATH=$work/$1" "${@:2}" >"$1.cfg"; }
echo '* / rw,alldirs,admin,maproot=0:0' >exports
configure master "EXPORTS_FILENAME=$work/exports" MATO{ML,CS,CL}_LISTEN_HOST=10.77.0.1
printf 'MFSM NEW' >master/metadata.mfs
mfsmaster -c master.cfg start >log 2>&1
for i in 1 2 3; do
  configure cs$i "HDD_CONF_FILENAME=$work/disks$i" {MASTER,CSSERV_LISTEN}_HOST=10.77.0.1 CSSERV_LISTEN_PORT=950$i MASTER_RECONNECTION_DELAY=1
  mkdir hdd$i
  echo "$work/hdd$i" >disks$i
  mfschunkserver -c cs$i.cfg start >log 2>&1
done
mkdir mfs from
mfsmount mfs -H 10.77.0.1 -o mfsnice=0 >log 2>&1
mfsmount from -H 10.77.0.1 -o ro,mfserroronlostchunk,mfsnice=0 >log 2>&1
"$varve" up --dir state --mount varve -o noshortcircuit >up.log 2>&1 &
until grep -qs 'is up' up.log; do
  kill -0 $! || { cat up.log; exit 1; }
  sleep 0.1
done

# save has the master write an image, as it does each hour.
save() {
  mfsmaster -c master.cfg restart >log 2>&1
  local room=$(($(stat -f -c '(%b - %f + %a) * %S' .) * 5 / 2)) # all three chunkservers have this disk
  until ls mfs from >log && (($(stat -f -c '%b * %S' mfs) > room)); do sleep 0.5; done
}

busy() { cat /proc/[0-9]*/stat 2>/dev/null | awk '{ sub(/.*\) /, ""); sum += $12 + $13 + $14 + $15 } END { print sum * 10 }' || true; }

# timed COMMAND...: sets ms, cpu to the processor time of both clusters and the command, and kib to its peak memory.
timed() {
  sleep 2 # the mounts deliver what was written before
  local begin=${EPOCHREALTIME/[.,]/} before=$(busy)
  command time -o peak -f %M "$@" >log 2>&1 || { cat log; exit 1; }
  ms=$(((${EPOCHREALTIME/[.,]/} - begin) / 1000)) cpu=$(($(busy) - before)) kib=$(<peak)
}

# pass NAME [VERB [FLAG...]]
pass() { timed "$varve" import "${2:-run}" --config state/client.toml --state passes --metadata master --from "from/$1" "varve/$1" "${@:3}"; }

# race NAME TITLE: prints a row. The file 'copied' lists what rsync has copied; the import must have the same.
race() {
  pass "$1"
  local own=$ms own_cpu=$cpu
  timed rsync -aHAXS --numeric-ids --delete --out-format=%n "from/$1/" "varve/$1.rsync"
  grep -v '/$' log >copied
  echo "| $2 | $own | $ms | $((ms / own)).$((ms * 10 / own % 10)) | $own_cpu | $cpu |"
  head -200 copied | rsync -nci --links --no-implied-dirs --files-from=- "from/$1/" "varve/$1" >log
  [ ! -s log ] || { echo "the import differs:"; head log; exit 1; }
}

# grow NAME FILES: the large trees are snapshots of a thousand files, which all have data.
grow() {
  [ -d mfs/unit ] || { mkdir -p mfs/unit/{0..9}; for file in mfs/unit/{0..9}/some-file-{0..99}.txt; do echo "$file" >"$file"; done; }
  mkdir -p "mfs/$1"
  for ((i = $(ls "mfs/$1" | wc -l); i < $2 / 1000; i++)); do mfsmakesnapshot mfs/unit "mfs/$1/$i"; done
}

save
echo '| what | import, ms | rsync, ms | times as fast | processor time, ms: import | rsync |'
echo '|---|---|---|---|---|---|'
if [ -n "$TREE" ]; then
  cp -a "$TREE" mfs/tree
  race tree "a source tree of $(find "$TREE" -type f | wc -l) files"
fi
if [ -n "$LARGE_MIB" ]; then
  mkdir mfs/large
  for i in 1 2 3 4; do dd if=/dev/urandom of=mfs/large/$i bs=256K count="$LARGE_MIB" conv=fsync status=none; done
  race large "four files with $LARGE_MIB MiB of random bytes"
fi
if [ -n "$FILES" ]; then
  grow many "$FILES"
  save
  pass many
  echo "| the first pass of $FILES files in snapshots | $ms | | | $cpu | |"
  "$varve" clone varve/many varve/many.rsync >log # in place of rsync's first copy
  for ((i = 0; i < CHANGES; i++)); do
    n=$((i * 7919 % FILES))
    echo more >>"mfs/many/$((n / 1000))/$((n / 100 % 10))/some-file-$((n % 100)).txt"
  done
  race many "$CHANGES changes among them"
  [ "$(wc -l <copied)" = "$CHANGES" ] || { echo "rsync has copied $(wc -l <copied) files"; exit 1; }
  grow asked 20000
  pass asked
  echo "| the first pass of 20000 files that are newer than the image | $ms | | | $cpu | |"
  pass many finish --quiet 0s
  echo "| the last pass of the $FILES files, and the end | $ms | | | $cpu | |"
fi

# The first pass and a later one count. MooseFS's master is measured after a start.
[ -z "$MEMORY" ] || printf '\n| files | peak memory of a pass, MiB | its time, ms | memory of the master of MooseFS, MiB |\n|---|---|---|---|\n'
for files in $MEMORY; do
  grow growing "$files"
  save
  pass growing
  first=$kib
  pass growing
  master=$(ps -o rss= -C mfsmaster | sort -n | tail -1) # the other one writes the changelog
  echo "| $files | $(((first > kib ? first : kib) / 1024)) | $ms | $((master / 1024)) |"
done
