#!/bin/bash
# Runs tests under a kernel of Debian, in qemu without a network: those of test/posix that depend on the kernel,
# test/restarts, torment, and the NFS exports of test/vm. It unpacks the packages that it needs into DIR, and installs none.
# usage: run.sh DIR, which has varve, torment, posix.test, restarts.test and vm.test ("make test-vm" builds them)
# KERNEL: a package linux-image-*, by default the distribution's. RUN: other tests than the usual ones, as for -test.run.
# RESTARTS: how long mounts are reloaded and killed, by the machine's clock, which is several times slower; by default 1m.
# The machine takes up to 8 GiB. LIMIT: when it is switched off, by the host's clock; by default 1h.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
command -v apt-get >/dev/null && [ "$(uname -m)" = x86_64 ] || { echo "this needs Debian on amd64" >&2; exit 1; }
kernel=${KERNEL:-$(apt-cache depends linux-image-amd64 | awk '/Depends: linux-image/ { print $2; exit }')}
[ -n "$kernel" ] || { echo "apt knows no kernel; run apt-get update" >&2; exit 1; }
release=${kernel#linux-image-}
cd "$1"

# unpack DIR PACKAGE... unpacks packages, unless DIR has them.
unpack() {
  local dir=$1 deb; shift
  [ "$(cat "$dir/packages" 2>/dev/null)" = "$*" ] && return
  rm -rf "$dir" debs unpacking; mkdir debs unpacking
  (cd debs; apt-get download -qq "$@")
  for deb in debs/*.deb; do dpkg -x "$deb" unpacking; done
  echo "$*" >unpacking/packages
  mv unpacking "$dir"; rm -r debs
}
wanted=(qemu-system-x86 qemu-system-data seabios busybox-static rpcbind libnfsidmap1 nfs-common nfs-kernel-server nfs-ganesha nfs-ganesha-vfs
  sqlite3)
mapfile -t lacking < <(apt-get install -s --no-install-recommends "${wanted[@]}" | awk '/^Inst/ { print $2 }')
unpack tools "${wanted[@]}" "${lacking[@]}"
unpack "$kernel" "$kernel"
tools=$PWD/tools
libraries=$tools/usr/lib/x86_64-linux-gnu:$tools/lib/x86_64-linux-gnu:$tools/usr/lib/ganesha
busybox=$(find "$tools" -name busybox -type f -path '*bin/*')

# add NAME DIR copies a program or a plug-in into the machine, with the libraries that it loads.
add() {
  local file lib
  file=$(find "$tools" -name "$1" -type f -not -path '*/share/*' -not -path '*/etc/*' -print -quit)
  install -D "$file" "root$2/$1"
  for lib in $(LD_LIBRARY_PATH=$libraries ldd "$file" | grep -o '/[^ ]*'); do
    case $lib in
      /lib64/*) install -D "$lib" "root$lib" ;;
      *) install -D "$lib" "root/lib/x86_64-linux-gnu/${lib##*/}" ;;
    esac
  done
}
rm -rf root; mkdir -p root/{bin,etc,docs/operating,lib/modules/"$release"}
for program in rpcbind rpc.statd rpc.mountd rpc.nfsd exportfs mount.nfs ganesha.nfsd sqlite3; do add $program /usr/sbin; done
add libfsalvfs.so /usr/lib/x86_64-linux-gnu/ganesha
add nsswitch.so /usr/lib/x86_64-linux-gnu/libnfsidmap
cp "$busybox" posix.test vm.test restarts.test torment varve root/bin/
cp "$here/init.sh" root/init
cp "$here/../../docs/operating/nfs.md" root/docs/operating/
cp /etc/{netconfig,services,protocols,rpc} root/etc/
printf '%s' "${RUN:-}" >root/run-only
printf '%s' "${RESTARTS:-1m}" >root/restarts
modules=$(find "$kernel" -type d -path "*/modules/$release")
find "$modules/kernel" -regextype egrep -type f \
  -regex '.*/(fs/(fuse|nfs|nfsd|nfs_common|lockd|fscache|netfs)|net/(sunrpc|dns_resolver))/.*' \
  -exec cp -t "root/lib/modules/$release" {} +
find root -name '*.ko.xz' -exec xz -d {} +
"$busybox" depmod -b root "$release"
(cd root; find . | "$busybox" cpio -o -H newc -R 0:0 2>/dev/null) >initrd

# With -icount the machine's clock counts its instructions, so that no test depends on the speed of the host.
LD_LIBRARY_PATH=$libraries timeout --foreground "${LIMIT:-1h}" "$tools/usr/bin/qemu-system-x86_64" \
  -L "$tools/usr/share/qemu" -L "$tools/usr/share/seabios" -cpu Westmere -m 8G -icount shift=1,sleep=off -rtc clock=vm \
  -nic none -vga none -display none -serial stdio -no-reboot -kernel "$kernel/boot/vmlinuz-$release" -initrd initrd \
  -append 'console=ttyS0 quiet cryptomgr.notests mitigations=off panic=-1' </dev/null | tee console.log
grep -q '^all tests have passed' console.log
