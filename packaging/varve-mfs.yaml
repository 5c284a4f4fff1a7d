# The package varve-mfs, for nfpm; package.sh sets the variables and fills TREE.
name: varve-mfs
arch: ${ARCH}
platform: linux
version: ${VERSION}
version_schema: none
section: admin
priority: optional
maintainer: Varve <varvefs@users.noreply.github.com>
homepage: https://github.com/varvefs/varve
license: Apache-2.0
description: |
  MooseFS names for the tools of Varve
  mfsmount, mfssetgoal and others, with the arguments that they have in MooseFS,
  for scripts and lines of fstab that use them.
provides:
  - moosefs-client
  - moosefs-cli
conflicts:
  - moosefs-client
  - moosefs-cli
replaces:
  - moosefs-client
  - moosefs-cli
rpm:
  buildhost: localhost # or the packages of two machines would differ
contents:
  - src: ${TREE}
    dst: /
    type: tree
    expand: true
overrides: # its links work with every later varve, which must not remove it
  deb:
    depends: ["varve (>= ${VERSION})"]
    scripts:
      postinstall: packaging/scripts/mfs-installed.sh
  rpm:
    depends: ["varve >= ${VERSION}"]
