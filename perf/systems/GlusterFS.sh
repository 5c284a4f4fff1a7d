# A replicated volume of two bricks. Its daemons write to fixed paths, which peers.sh covers.
debian=(glusterd glusterfs)

version() { number glusterfs --version; }

volume() { gluster --mode=script volume "$@"; }

start() {
  mkdir -p /var/log/glusterfs
  daemon glusterd --no-daemon --log-file "$dir.glusterd.log" --xlator-option "management.working-directory=$state/glusterd"
  await volume list
  volume create bench replica 2 "$address:$state"/brick{1,2} force
  volume start bench
  attach "$dir"
}

attach() { serve "$1" glusterfs --no-daemon --volfile-server "$address" --volfile-id bench --log-file "$dir.mount.log" "$1"; }
