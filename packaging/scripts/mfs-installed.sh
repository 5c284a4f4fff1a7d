#!/bin/sh
# Runs after the files of varve-mfs are there. moosefs-client has /sbin/mount.moosefs, which dpkg does not know to be
# /usr/sbin/mount.moosefs: 'dpkg -i' removes it after it has unpacked ours.
set -e
[ "$1" = configure ] || exit 0
for name in moosefs mfsmount fuse.mfsmount; do
  link=$DPKG_ROOT/usr/sbin/mount.$name
  [ -L "$link" ] || [ -e "$link" ] || ln -s ../bin/varve "$link"
done
