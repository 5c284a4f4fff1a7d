#!/bin/bash
# Writes the archive of a tree to standard output, below the directory NAME: archive.sh TREE NAME
# It has no entries for directories. Unpacked over /, tar would replace a link in the place of one (/usr/sbin on Fedora
# and Arch), and give those that are there the mode and owner of the archive.
set -euo pipefail
cd "$1"
find . ! -type d -print0 | LC_ALL=C sort -z |
  tar --null --files-from=- --mtime="@${SOURCE_DATE_EPOCH:-0}" --owner=0 --group=0 --numeric-owner --transform "s,^\.,$2,S" -c |
  gzip -9n
