#!/bin/bash
# Installs the Debian packages with these programs, or with all that the tests use, as far as they
# are missing, without starting or enabling their services. Names them when it may not install.
# usage: needs.sh [PROGRAM...]
set -euo pipefail
declare -A of=( [fusermount3]=fuse3 [fio]=fio [sqlite3]=sqlite3 [setfacl]=acl [getfattr]=attr [rsync]=rsync
  [ip]=iproute2 [git]=git [chromium]=chromium [dbench]=dbench [nft]=nftables [prometheus]=prometheus [time]=time
  [promtool]=prometheus [openssl]=openssl [pgrep]=procps [mkfs.ext4]=e2fsprogs [mkfs.btrfs]=btrfs-progs [curl]=curl )
PATH+=:/usr/sbin:/sbin
missing=()
[ $# -gt 0 ] || set -- "${!of[@]}"
# Only benchmarks and longer targets ask for these.
of+=([mkfs.xfs]=xfsprogs [mfsmaster]=moosefs-master [mfschunkserver]=moosefs-chunkserver [mfsmount]=moosefs-client [mfscli]=moosefs-cli
  [/usr/bin/python3]=python3 [/usr/bin/aws]=awscli [rclone]=rclone [restic]=restic [smbclient]=smbclient
  [smbd]="samba samba-vfs-modules" [mmdebstrap]=mmdebstrap [redis-server]=redis-server
  [ceph-mon]=ceph-mon [ceph-mgr]=ceph-mgr [ceph-mds]=ceph-mds [ceph-osd]=ceph-osd [ceph-fuse]=ceph-fuse
  [glusterd]=glusterfs-server [glusterfs]=glusterfs-client [mpirun.openmpi]=openmpi-bin [h5pcc.openmpi]=libhdf5-openmpi-dev
  [gcc]=gcc)
for tool; do
  type -P "$tool" >/dev/null || missing+=(${of[$tool]})
done
[ ${#missing[@]} -eq 0 ] && exit 0
if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
  echo "not installed: ${missing[*]} (what needs them will fail)" >&2
  exit 0
fi
echo "installing ${missing[*]}"
apt-get update -qq
# The packages' scripts find these helpers before Debian's. They record each new service as disabled, so that an upgrade
# does not start it either. /tmp may forbid programs.
helpers=$(mktemp -d /var/lib/varve-needs-XXXXXX)
trap 'rm -r "$helpers"' EXIT
helper() { printf '#!/bin/bash\n%s\n' "$2" | install /dev/stdin "$helpers/$1"; }
helper invoke-rc.d :
helper deb-systemd-invoke :
helper deb-systemd-helper 'exec /usr/bin/deb-systemd-helper "${@/#enable/update-state}"'
helper update-rc.d 'exec /usr/sbin/update-rc.d "${@/%defaults/defaults-disabled}"'
DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends \
  -o DPkg::Path="$helpers:/usr/sbin:/usr/bin:/sbin:/bin" "${missing[@]}" >/dev/null
