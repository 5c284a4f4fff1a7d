#!/bin/bash
# Prints the version of this source as dpkg and rpm sort it: 1.2.0 for the tag v1.2.0, 1.2.0~rc1 for
# v1.2.0-rc1, 1.2.0+5.gCOMMIT five commits later, and without any tag NEXT~gitTIME.gCOMMIT.
# Uncommitted changes add .dirty; arguments are pathspecs for the files that count.
set -euo pipefail
next=0.7.0 # the first heading of CHANGELOG.md
cd "$(dirname "$0")/.."
if ! commit=$(git rev-parse --short=7 HEAD 2>/dev/null); then
  echo "$next~git0.unknown"
  exit 0
fi
tag=$(git -c versionsort.suffix=- tag --merged HEAD --list 'v[0-9]*' --sort=-v:refname | sed -n 1p)
if [ -n "$tag" ]; then
  version=${tag#v}
  version=${version//-/\~}
  after=$(git rev-list --count "$tag..HEAD")
  [ "$after" = 0 ] || version+=+$after.g$commit
else
  version=$next~git$(TZ=UTC git log -1 --date=format-local:%Y%m%d%H%M%S --format=%cd).g$commit
fi
git diff --quiet HEAD -- "$@" || version+=.dirty
echo "$version"
