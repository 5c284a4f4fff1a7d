#!/bin/bash
# Installs the Debian packages with these programs, or with all that the tests use, as far as they
# are missing. Names them when it may not install. usage: needs.sh [PROGRAM...]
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
  [smbd]="samba samba-vfs-modules" [mmdebstrap]=mmdebstrap)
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
DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
