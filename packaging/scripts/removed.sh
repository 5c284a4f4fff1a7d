#!/bin/sh
# Runs after the package's files have gone. dpkg says "purge" when the settings are to go as well; rpm says
# 0 when no newer version has taken their place, and leaves settings. Data and cluster.key stay in any case,
# and so does the user to whom they belong.
set -e
case "$1" in
  purge)
    rm -f /etc/varve/varve.toml
    rmdir --ignore-fail-on-non-empty /etc/varve /var/lib/varve 2>/dev/null || true
    ;;
  remove | 0) ;;
  *) exit 0 ;;
esac
if [ "$1" != remove ] && [ -d /etc/systemd/system ]; then # what 'systemctl enable' has made
  find /etc/systemd/system -type l \( -name 'varve-*.service' -o -name 'varve-*.timer' \) -delete
fi
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || true
fi
