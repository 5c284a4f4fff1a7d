# The package varve, for nfpm; package.sh sets the variables and fills TREE.
name: varve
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
  distributed POSIX file system
  Varve keeps files in several copies on the disks of several machines, and
  shows them as one file system. This package has everything for masters,
  metaloggers, chunkservers and clients. Nothing is started before it is told to.
rpm:
  buildhost: localhost # or the packages of two machines would differ
contents:
  - src: ${TREE}
    dst: /
    type: tree
    expand: true
    disown_subtree: [/usr/share/zsh/vendor-completions] # rpm sets mode and owner of the directories that a package owns
  - src: packaging/needrestart.conf
    dst: /etc/needrestart/conf.d/varve.conf
    type: config|noreplace
    file_info: {mode: 0644}
scripts:
  postinstall: packaging/scripts/installed.sh
  preremove: packaging/scripts/removing.sh
  postremove: packaging/scripts/removed.sh
overrides: # the binary itself needs nothing: it is static
  deb:
    depends: [fuse3, passwd]
  rpm:
    depends: [fuse3, shadow-utils]
