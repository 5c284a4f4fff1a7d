# What run.sh and node.sh share. It enters the directory $1, unpacks qemu, a kernel and the packages in $wanted there,
# and begins the machine's files in root/.
here=$(dirname "$(readlink -f "$0")")
command -v apt-get >/dev/null && [ "$(uname -m)" = x86_64 ] || { echo "this needs Debian on amd64" >&2; exit 1; }
ARCH=${ARCH:-amd64} KERNEL=${KERNEL:-} suite=
case $ARCH in
  amd64) flavour=amd64 console=ttyS0 qemu=(qemu-system-x86_64 -cpu Westmere -vga none)
    wanted+=(qemu-system-x86 seabios) ;;
  arm64) flavour=arm64-16k console=ttyAMA0 qemu=(qemu-system-aarch64 -M virt -cpu neoverse-n1) suite=trixie
    wanted+=(qemu-system-arm) ;;
  *) echo "ARCH must be amd64 or arm64" >&2; exit 1 ;;
esac
case $KERNEL in
  5.10) suite=bullseye KERNEL= ;;
  6.1) suite=bookworm KERNEL= ;;
  6.12) suite=trixie KERNEL= ;;
  *.deb) KERNEL=$(readlink -e "$KERNEL") || { echo "KERNEL: no such file" >&2; exit 1; } ;;
  '' | linux-image-*) ;; # apt would take any other word as a pattern, and fetch all that matches
  *) echo "KERNEL must be 5.10, 6.1, 6.12, a package linux-image-* or a .deb file" >&2; exit 1 ;;
esac
cd "$1"

# unpack DIR PACKAGE... unpacks packages or a .deb file, unless DIR has them.
unpack() {
  local dir=$1 deb; shift
  [ "$(cat "$dir/packages" 2>/dev/null)" = "$*" ] && return
  rm -rf "$dir" debs unpacking; mkdir debs unpacking
  case $1 in
    *.deb) ln -s "$1" debs/ ;;
    *) (cd debs; apt-get "${apt[@]}" download -qq "$@") ;;
  esac
  for deb in debs/*.deb; do dpkg -x "$deb" unpacking; done
  echo "$*" >unpacking/packages
  mv unpacking "$dir"; rm -r debs
}

# use_suite sets apt's options for $suite and $ARCH, on the host's mirrors. The lists are fetched once, into apt/.
use_suite() {
  local state=$PWD/apt/$suite-$ARCH
  apt=(-o Dir::State="$state" -o Dir::State::status=/dev/null -o Dir::Cache="$state"
    -o Dir::Etc::SourceList="$state/sources" -o Dir::Etc::SourceParts=/dev/null
    -o APT::Architecture="$ARCH" -o APT::Architectures="$ARCH")
  [ -e "$state/fetched" ] && return
  mkdir -p "$state/lists/partial"
  apt-get indextargets --format '$(LABEL) $(REPO_URI)' | awk -v suite="$suite" 'seen[$1]++ { next }
    $1 == "Debian" { print "deb [target=Packages]", $NF, suite, "main" }
    $1 == "Debian-Security" { print "deb [target=Packages]", $NF, suite "-security main" }' >"$state/sources"
  [ -s "$state/sources" ] || { echo "apt knows no mirror of Debian; run apt-get update" >&2; exit 1; }
  # The host's hooks would update its own databases.
  printf '#clear APT::Update;\n' >"$state/no-hooks"
  apt-get -c "$state/no-hooks" "${apt[@]}" update -qq --error-on=any
  touch "$state/fetched"
}

apt=()
wanted+=(qemu-system-common qemu-system-data busybox-static)
mapfile -t lacking < <(apt-get install -s --no-install-recommends "${wanted[@]}" | awk '/^Inst/ { print $2 }')
unpack "tools-$ARCH" "${wanted[@]}" "${lacking[@]}"
tools=$PWD/tools-$ARCH
libraries=$tools/usr/lib/x86_64-linux-gnu:$tools/lib/x86_64-linux-gnu:$tools/usr/lib/ganesha
busybox=$(find "$tools" -name busybox -type f -path '*bin/*')

[ -z "$suite" ] || use_suite
[ -n "$KERNEL" ] ||
  KERNEL=$(apt-cache "${apt[@]}" depends "linux-image-$flavour" | awk '/Depends: linux-image/ && !n++ { print $2 }') ||
  { echo "apt knows no linux-image-$flavour in ${suite:-its lists; run apt-get update}" >&2; exit 1; }
kernel=$(basename "$KERNEL" .deb)
unpack "$kernel" "$KERNEL"
release=$(basename "$kernel"/boot/vmlinuz-*) release=${release#vmlinuz-}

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
  LD_LIBRARY_PATH=$libraries exec timeout --foreground "${LIMIT:-1h}" "$tools/usr/bin/${qemu[0]}" "${qemu[@]:1}" \
    -L "$tools/usr/share/qemu" -L "$tools/usr/share/seabios" -m 8G "$@" \
    -display none -serial stdio -no-reboot -kernel "$kernel/boot/vmlinuz-$release" -initrd initrd \
    -append "console=$console quiet cryptomgr.notests mitigations=off preempt=full panic=-1" </dev/null
}

rm -rf root; mkdir -p root/{bin,etc,lib/modules/"$release"}
cp "$busybox" root/bin/
