# A master, three volume servers and a filer.
debian=(curl) others=(weed)

version() { number weed version; }

registered() { [ "$(curl -s --noproxy '*' "http://$address:9333/dir/status" | grep -o '"Url"' | wc -l)" = 3 ]; }

# servers [OPTION of the filer...]
servers() {
  mkdir "$state"/{master,filer,volumes{1,2,3}}
  daemon weed master -ip "$address" -mdir "$state/master" -peers none -defaultReplication 001 -telemetry=false
  for i in 1 2 3; do
    daemon weed volume -ip "$address" -port "808$i" -master "$address:9333" -dir "$state/volumes$i" -max 20 -preStopSeconds 0
  done
  await registered
  # Writes that race with the creation of the first volumes can close the mount's connection to the filer, and then fail.
  curl -sf --noproxy '*' "http://$address:9333/vol/grow?count=6"
  daemon weed filer -ip "$address" -master "$address:9333" -defaultStoreDir "$state/filer" -localSocket "$state/filer.sock" "$@"
  await curl -sf --noproxy '*' -o /dev/null "http://$address:8888/"
}

start() {
  servers
  attach "$dir"
}

attach() {
  serve "$1" weed mount -filer "$address:8888" -dir "$1" -cacheDir "$(mktemp -d)" -localSocket "$(mktemp -u)"
}
