#!/bin/sh
# Copies an updatedb.conf, and adds the type of Varve's mounts to its PRUNEFS: prune.sh FROM TO
set -e
setting='^[[:space:]]*PRUNEFS[[:space:]]*=[[:space:]]*"'
cp -aL "$1" "$2.new" # with its label of SELinux
if grep -q "$setting" "$1"; then
  sed "s/$setting/&fuse.varve /" "$1" > "$2.new"
else
  printf '\nPRUNEFS="fuse.varve"\n' >> "$2.new"
fi
mv "$2.new" "$2"
