# A master and three chunkservers. OPTIONS are those of the mount.
version() { "$VARVE" --version | cut -d' ' -f3; }

start() {
  daemon "$VARVE" up --dir "$state/cluster"
  await grep -q 'Varve is up' "$dir.log"
  attach "$dir"
}

attach() { "$VARVE" mount --config "$state/cluster/client.toml" ${OPTIONS:+-o "$OPTIONS"} "$1"; }
