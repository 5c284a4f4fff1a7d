# A monitor, a manager, a metadata server, and three OSDs with BlueStore in files. The client is ceph-fuse.
debian=(ceph-mon ceph-mgr ceph-mds ceph-osd ceph-fuse)
export CEPH_CONF=${state:-}/ceph.conf

version() { number ceph-mon --version; }

uuid() { cat /proc/sys/kernel/random/uuid; }

configure() {
  cat <<END
[global]
fsid = $1
mon_host = [v2:$address:3300]
auth_cluster_required = none
auth_service_required = none
auth_client_required = none
run_dir = $state
crash_dir = $state
log_file = $dir.\$name.log
mon_cluster_log_to_file = false
mon_data_avail_warn = 1
mon_data_avail_crit = 0
mgr_initial_modules = iostat
osd_pool_default_size = 2
osd_pool_default_pg_autoscale_mode = off
osd_crush_chooseleaf_type = 0
bluestore_block_size = 10G
END
  for kind in mon mgr mds osd; do printf '%s\n' "[$kind]" "${kind}_data = $state/\$name" "public_addr = $address"; done
}

start() {
  local id
  id=$(uuid)
  configure "$id" >"$CEPH_CONF"
  mkdir "$state"/{mon.a,mgr.a,mds.a,osd.{0,1,2}}
  monmaptool --create --fsid "$id" --addv a "[v2:$address:3300]" "$state/monmap"
  ceph-mon -i a --mkfs --monmap "$state/monmap"
  daemon ceph-mon -i a -f
  # The manager is to report no usage, and to leave the host's disks alone.
  for option in telemetry/enabled devicehealth/enable_monitoring; do ceph config set mgr "mgr/$option" false --force; done
  daemon ceph-mgr -i a -f
  for i in 0 1 2; do
    id=$(uuid)
    ceph osd new "$id" $i
    ceph-osd -i $i --mkfs --osd-uuid "$id"
    daemon ceph-osd -i $i -f
  done
  await prints '3 up' ceph osd stat
  for pool in names data; do ceph osd pool create $pool 32; done
  ceph fs new bench names data
  daemon ceph-mds -i a -f
  await prints up:active ceph mds stat
  await prints '^(6[45]) pgs: \1 active\+clean;' ceph pg stat # the manager may add a pool with one
  attach "$dir"
}

attach() {
  ceph tell 'osd.*' cache drop # an OSD has this cache in place of the kernel's
  serve "$1" ceph-fuse -f "$1"
}
