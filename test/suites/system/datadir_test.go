package system

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/varvefs/varve/test/rig/process"
)

// daemonWords defines shell functions that run daemons as nobody, with their own network and an empty /mnt. "run ROLE
// DIR" prints the daemon's final error, or "is ready". "fix" runs the command that this error suggests.
const daemonWords = `
mount -t tmpfs -o mode=755 none /mnt; ip link set lo up; cp "$V" /mnt/varve; cd /mnt
./varve init --key-file key > /dev/null; chmod 644 key; : > none.toml
run() {
  local args="--dir $2"
  case $1 in chunkd) args="--dirs $2 --limit 128MiB" ;; metalogger) args+=" --id 3 --voters 1=127.0.0.1:1,2=127.0.0.1:2,3=127.0.0.1:9419" ;; esac
  : > log
  setpriv --reuid nobody --regid 65534 --clear-groups ./varve $1 --config none.toml --key-file /mnt/key $args 2> log & local pid=$!
  until command grep -q 'is ready\|^varve:' log; do sleep .02; done
  kill $pid 2> /dev/null || true; wait $pid || true
  command grep -o 'is ready\|^varve:.*' log | tail -1 | tee said >&2; cat said
}
fix() { eval "$(sed 's/.*as root: //' said)"; }
`

// TestDirectoryRemedies starts each daemon on directories that it may not use, and applies the remedy that it prints.
func TestDirectoryRemedies(t *testing.T) {
	process.NeedFuse(t)
	needTool(t, "unshare", "setpriv", "ip", "setfacl")
	script := filepath.Join(t.TempDir(), "script")
	if err := os.WriteFile(script, []byte(shellWords+daemonWords+`
for role in master metalogger chunkd; do
  mkdir $role
  run $role /mnt/$role/data | grep "/mnt/$role belongs to root"; fix; run $role /mnt/$role/data | grep 'is ready'
  chown -R root: $role/data
  run $role /mnt/$role/data | grep chown; fix; run $role /mnt/$role/data | grep 'is ready'
  find $role/data -type f -exec chown root: {} +
  run $role /mnt/$role/data | grep chown; fix; run $role /mnt/$role/data | grep 'is ready'
  chmod 700 $role
  run $role /mnt/$role/data | grep setfacl; fix; run $role /mnt/$role/data | grep 'is ready'
  rm -r $role
done

# What systemd mounts for ProtectHome, ProtectSystem and PrivateTmp.
private=systemd-private-0123abcd-varve-chunkd.service-Ab12Cd/tmp
mkdir -p home/disk usr/disk tmp inaccessible $private; mkdir -m 0 inaccessible/dir; chmod 1777 $private; chown nobody {home,usr}/disk
mount --bind inaccessible/dir home; mount --bind -o ro usr usr; mount --bind $private tmp; ln -s home/disk link
for role in master metalogger chunkd; do
  run $role /mnt/home/disk | grep ProtectHome=no
  INVOCATION_ID=1 run $role /mnt/usr/disk | grep ReadWritePaths=/mnt/usr/disk
  run $role /mnt/tmp/disk | grep PrivateTmp
done
run chunkd /mnt/link | grep ProtectHome=no
chmod 600 key; run chunkd /mnt/disk | grep 'chgrp varve /mnt/key'`), 0o644); err != nil {
		t.Fatal(err)
	}
	newCluster(t).sh("V=" + program + " unshare --mount --net --pid --fork --kill-child --mount-proc bash -euo pipefail " + script)
}

// TestBackupRecipe follows docs/operating/recovery.md, with the directory of a master that has stopped.
func TestBackupRecipe(t *testing.T) {
	recipe := regexp.MustCompile("(?s)## Backup and restore.*?```sh\n(.*?)```").FindStringSubmatch(readText(t, "../../../docs/operating/recovery.md"))
	if recipe == nil {
		t.Fatal("docs/operating/recovery.md has no recipe for a backup")
	}
	c := start(t, "--servers", "1", "--goal", "1")
	c.sh(`echo x > "$M/file"`)
	c.down()
	dir := t.TempDir()
	here := strings.NewReplacer("/backup", dir+"/backup", "/var/lib/varve/metalogger", filepath.Join(c.Dir, "master"))
	c.tools("cd " + dir + "; systemctl() { :; }\n" + here.Replace(recipe[1]) + `
spoilt() { rm -rf copy; cp -a "$backup" copy; (cd copy; eval "$1"); fails varve master verify --dir copy; }
for image in $(cd "$backup"; echo image.*); do spoilt "echo damage | dd of=$image bs=1 seek=200 conv=notrunc"; done
spoilt 'rm -r log'
spoilt 'rm log/*.wal'
fails varve master verify --dir nowhere`)
}
