# What run.sh and node.sh share. It enters the directory $1, unpacks qemu, a kernel and the packages in $wanted there,
# and begins the machine's files in root/.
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
wanted+=(qemu-system-x86 qemu-system-data seabios busybox-static)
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

# add_modules REGEXP copies the kernel's modules whose paths begin so.
add_modules() {
  find "$(find "$kernel" -type d -path "*/modules/$release")/kernel" -regextype egrep -type f -regex ".*/($1).*" \
    -exec cp -t "root/lib/modules/$release" {} +
  find root -name '*.ko.xz' -exec xz -d {} +
  "$busybox" depmod -b root "$release"
}

# boot OPTION... becomes the machine, with further options of qemu.
boot() {
  (cd root; find . | "$busybox" cpio -o -H newc -R 0:0 2>/dev/null) >initrd
  LD_LIBRARY_PATH=$libraries exec timeout --foreground "${LIMIT:-1h}" "$tools/usr/bin/qemu-system-x86_64" \
    -L "$tools/usr/share/qemu" -L "$tools/usr/share/seabios" -cpu Westmere -m 8G "$@" \
    -vga none -display none -serial stdio -no-reboot -kernel "$kernel/boot/vmlinuz-$release" -initrd initrd \
    -append 'console=ttyS0 quiet cryptomgr.notests mitigations=off preempt=full panic=-1' </dev/null
}

rm -rf root; mkdir -p root/{bin,etc,lib/modules/"$release"}
cp "$busybox" root/bin/
