# A master and three chunkservers.
debian=(mfsmaster mfschunkserver mfsmount)

version() { number mfsmaster -v; }

# server PROGRAM NAME SETTING...
server() {
  mkdir -p "$state/$2"
  printf '%s\n' WORKING_{USER,GROUP}=root "DATA_PATH=$state/$2" "${@:3}" >"$state/$2.cfg"
  "$1" -c "$state/$2.cfg" start
}

registered() { [ "$(ss -Htn state established sport = :9420 | wc -l)" = 3 ]; }

start() {
  mkdir "$state/master" "$state"/disk{1,2,3}
  printf 'MFSM NEW' >"$state/master/metadata.mfs"
  echo '* / rw,alldirs,admin,maproot=0:0' >"$state/exports"
  server mfsmaster master "EXPORTS_FILENAME=$state/exports"
  for i in 1 2 3; do
    echo "$state/disk$i" >"$state/disks$i"
    server mfschunkserver "chunkserver$i" "HDD_CONF_FILENAME=$state/disks$i" "MASTER_HOST=$address" "CSSERV_LISTEN_PORT=950$i"
  done
  attach "$dir"
  await registered
  mfssetgoal -r 2 "$dir"
  mfssettrashtime 0 "$dir" # as 'varve perf' does in Varve
}

attach() { mfsmount -H "$address" "$1"; }
