#!/bin/bash
# Makes the packages of one architecture after the other in DIR: package.sh DIR VERSION ARCH...
# They are the same, byte for byte, whenever and wherever the same commit is built with the same Go.
set -euo pipefail
cd "$(dirname "$0")/.."
out=$1 version=$2
shift 2
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct 2>/dev/null || echo 0)
export SOURCE_DATE_EPOCH VERSION=$version TZ=UTC LC_ALL=C GOFLAGS=-buildvcs=false
umask 022
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$out"
out=$(cd "$out" && pwd)

(cd packaging && go build -o "$work/nfpm" github.com/goreleaser/nfpm/v2/cmd/nfpm)
make -s build GOARCH="$(go env GOHOSTARCH)" VERSION="$version" BIN="$work/varve" # runs here, to tell its help

pages() { # DIR PATTERN: moves the manual pages of these names to where a package has them
  local section
  for section in 1 8; do
    mkdir -p "$1/usr/share/man/man$section"
    find "$work/man/man$section" -type f -name "$2" -exec mv -t "$1/usr/share/man/man$section" {} +
    gzip -9n "$1/usr/share/man/man$section"/*
  done
}

# What is the same for all architectures. The names of MooseFS are those manual pages that do not say varve.
"$work/varve" man "$work/man"
mfs=$work/mfs all=$work/all
mkdir -p "$mfs/usr/bin" "$mfs/usr/sbin" "$all"/usr/{bin,sbin,share/varve,lib/systemd/system} "$all"/usr/share/{bash-completion/completions,zsh/{vendor-completions,site-functions},fish/vendor_completions.d}
pages "$all" '*varve*'
for page in "$work"/man/man?/*; do
  name=$(basename "${page%.?}")
  case $name in
    mount.*) ln -s ../bin/varve "$mfs/usr/sbin/$name" ;;
    *) ln -s varve "$mfs/usr/bin/$name" ;;
  esac
done
pages "$mfs" '*'
for name in mount.varve umount.fuse.varve; do ln -s ../bin/varve "$all/usr/sbin/$name"; done
"$work/varve" completion bash > "$all/usr/share/bash-completion/completions/varve"
"$work/varve" completion zsh > "$all/usr/share/zsh/vendor-completions/_varve"
cp "$all"/usr/share/zsh/{vendor-completions,site-functions}/_varve # Debian looks there, others here
"$work/varve" completion fish > "$all/usr/share/fish/vendor_completions.d/varve.fish"
"$work/varve" sample-config | sed 's/^# user = ""$/user = "varve"/' > "$all/usr/share/varve/varve.toml"
grep -q '^user = "varve"$' "$all/usr/share/varve/varve.toml"
cp -r packaging/six-machines packaging/monitoring packaging/romio-hints "$all/usr/share/varve/"
cp packaging/systemd/* "$all/usr/lib/systemd/system/"
cp packaging/updatedb/prune.sh "$all/usr/share/varve/updatedb-prune.sh"
for name in plocate-updatedb mlocate-updatedb mlocate updatedb; do # as the distributions name the unit
  install -D packaging/updatedb/varve.conf "$all/usr/lib/systemd/system/$name.service.d/varve.conf"
done
for name in varve varve-mfs; do
  tree=$([ $name = varve ] && echo "$all" || echo "$mfs")
  mkdir -p "$tree/usr/share/doc/$name"
  cp packaging/copyright "$tree/usr/share/doc/$name/copyright"
  gzip -9n < CHANGELOG.md > "$tree/usr/share/doc/$name/changelog.gz"
done
cp -r LICENSE ./*.md docs "$all/usr/share/doc/varve/" # with the manual
find "$work/all" "$work/mfs" -type f -exec chmod 644 {} +

package() { # NAME ARCH
  local kind
  find "$work/tree" -exec touch -h -d "@$SOURCE_DATE_EPOCH" {} +
  for kind in deb rpm; do
    ARCH=$2 TREE=$work/tree "$work/nfpm" package --config "packaging/$1.yaml" --packager $kind --target "$out" >/dev/null
  done
}
for arch in "$@"; do
  rm -rf "$work/tree"
  cp -a "$all" "$work/tree"
  make -s build GOARCH="$arch" VERSION="$version" BIN="$work/tree/usr/bin/varve"
  package varve "$arch"
  cp -a "$mfs/usr" "$work/tree/" # the archive has both
  install -D -m 644 packaging/needrestart.conf "$work/tree/etc/needrestart/conf.d/varve.conf"
  packaging/archive.sh "$work/tree" "varve-$version" > "$out/varve-$version-linux-$arch.tar.gz"
done
rm -rf "$work/tree"
cp -a "$mfs" "$work/tree"
package varve-mfs all
ls -l "$out"
