package systemd

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
)

const installNew = `apt-get install -y /share/new/varve_*.deb /share/new/varve-mfs_*.deb >/dev/null 2>&1
echo '10.77.0.11 mfsmaster' >> /etc/hosts
`

// serverAndClient boots a host with a whole cluster and a mount on /mnt/all, and a client with ifupdown and a
// credential.
func serverAndClient(t *testing.T) (server, client *Host) {
	s := NewSite(t)
	server, client = s.Add("server", "10.77.0.11", Ifupdown), s.Add("client", "10.77.0.31", Ifupdown)
	server.Boot()
	client.Boot()
	server.Run(installNew + `cat > /etc/varve/varve.toml <<END
[cluster]
masters = ["10.77.0.11:9421"]
[master]
user = "varve"
[chunkd]
masters = ["10.77.0.11:9420"]
limit = "1GiB"
segment-size = "4MiB"
END
varve init; mkdir /mnt/all
systemctl enable --now varve-master varve-chunkd varve-mount@mnt-all
chmod 777 /mnt/all; echo ready > /mnt/all/ready; sync /mnt/all
varve client add client --path / --admin --out /share/client.credential`)
	client.Run(installNew + `cp -p /share/client.credential /etc/varve/
mkdir /mnt/varve /mnt/film '/mnt/a-b c'; chattr +i /mnt/*`)
	return server, client
}

// manualsLine is the line of fstab that the manual has for a mount point.
func manualsLine(t *testing.T, dir string) string {
	page, err := os.ReadFile("../../../docs/operating/mounting.md")
	line := regexp.MustCompile(`(?m)^\S+ +` + dir + ` +varve .*`).Find(page)
	if line == nil {
		t.Fatalf("mounting.md has no line of fstab for %s: %v", dir, err)
	}
	return strings.Replace(string(line), "FILE", "/etc/varve/client.credential", 1)
}

// byFstab returns a script that mounts a line of fstab as a boot does. The line is gone again at the next boot.
func byFstab(line string) string {
	return fmt.Sprintf("echo '%s' > /etc/fstab; systemctl daemon-reload; systemctl start %s; : > /etc/fstab",
		line, strings.Fields(line)[1])
}

// awaitWatcher waits until the watcher of a new mount runs.
const awaitWatcher = "\nuntil pgrep -x mount-watcher; do sleep .1; done"

// savers starts two services that write and close files in dir/name some time after they are asked to stop. One has a
// file open all the time, and is ordered after the network. The other has neither.
func savers(h *Host, dir, name string) {
	h.Run(fmt.Sprintf(`mkdir '%[1]s/%[2]s'; cat > /run/saver <<'END'
dir='%[1]s/%[2]s'
[ $1 = idle ] || exec 3> "$dir/log"
trap 'sleep 2; for i in $(seq 20); do printf %%10000s > "$dir/$1$i"; done; [ $1 = idle ] || echo stopped >&3; exit' TERM
touch /run/$1
sleep infinity & wait
END
systemd-run -p KillMode=mixed -p After=network.target bash /run/saver busy
systemd-run -p KillMode=mixed bash /run/saver idle
until [ -e /run/busy -a -e /run/idle ]; do sleep .1; done`, dir, name))
}

func wantSaved(t *testing.T, server *Host, name string) {
	t.Helper()
	got, _ := server.Try("cd /mnt/all/" + name + "; cat busy* idle* | wc -c; cat log; varve events")
	if !strings.HasPrefix(got, "400000\nstopped\n") || strings.Contains(got, "files-") {
		t.Errorf("bytes of 40 files, the log, and events:\n%s", got)
	}
}

// powerOffSoon fails if the shutdown has waited for one of systemd's limits, the shortest of which is 90 s.
func powerOffSoon(t *testing.T, h *Host) {
	t.Helper()
	begin := time.Now()
	if h.PowerOff(); time.Since(begin) > time.Minute {
		t.Errorf("the shutdown has taken %v", time.Since(begin))
	}
}

// TestShutdownOfMounts: what services write while they stop outlasts the shutdown, however the mount was made.
func TestShutdownOfMounts(t *testing.T) {
	server, client := serverAndClient(t)
	const ownUnit = `printf '[Service]\nType=forking\nExecStart=/usr/bin/mfsmount /mnt/varve\nExecStop=/bin/umount /mnt/varve' \
		> /run/systemd/system/mfs.service; systemctl start mfs`
	for _, way := range []struct{ name, dir, mount string }{
		{"unit", "/mnt/varve", "systemctl start varve-mount@mnt-varve"},
		{"fstab", "/mnt/varve", byFstab(manualsLine(t, "/mnt/varve"))},
		{"fstab-credential", "/mnt/film", byFstab(manualsLine(t, "/mnt/film"))},
		{"mfsmount-netdev", "/mnt/varve", byFstab("mfsmount /mnt/varve fuse mfsmaster=mfsmaster,_netdev 0 0")},
		{"moosefs", "/mnt/varve", byFstab("mfsmaster:9421:/ /mnt/varve moosefs defaults,mfsdelayedinit 0 0")},
		{"automount", "/mnt/varve", `echo 'mfsmaster:/ /mnt/varve varve _netdev,x-systemd.automount 0 0' > /etc/fstab
			systemctl daemon-reload; systemctl start mnt-varve.automount || systemctl start /mnt/varve; ls /mnt/varve; : > /etc/fstab`},
		{"by-hand", "/mnt/a-b c", `ssh localhost "varve mount '/mnt/a-b c'"`},
		{"reloaded", "/mnt/varve", "ssh localhost mount -t varve mfsmaster:/ /mnt/varve; varve mount --reload /mnt/varve"},
		// This mount may end after the network is down, and leave its session to expire.
		{"own-unit", "/mnt/varve", ownUnit},
	} {
		t.Log(way.name)
		server.Run("if varve status | grep '^/mnt/.* client '; then false; fi") // the last mount has ended its session
		client.Run(way.mount + awaitWatcher)
		savers(client, way.dir, way.name)
		powerOffSoon(t, client)
		client.Boot()
		wantSaved(t, server, way.name)
	}

	t.Log("by hand on the server")
	server.Run("systemctl stop varve-mount@mnt-all; mkdir /mnt/here; ssh localhost varve mount /mnt/here" + awaitWatcher)
	savers(server, "/mnt/here", "server")
	server.Reboot()
	wantSaved(t, server, "server")
}

// TestShutdownWithoutServers: closed files that a shutdown has lost are named by the next mount and by the events.
func TestShutdownWithoutServers(t *testing.T) {
	server, client := serverAndClient(t)
	client.Run(`cd /etc/systemd/system; mkdir varve-shutdown-.scope.d varve-mount@.service.d
printf '[Scope]\nTimeoutStopSec=2' > varve-shutdown-.scope.d/short.conf
printf '[Service]\nTimeoutStopSec=2' > varve-mount@.service.d/short.conf
systemctl enable --now varve-mount@mnt-varve` + awaitWatcher)
	server.Run("pkill -STOP -f '^/usr/bin/varve chunkd'")
	client.Run("cd /mnt/varve; mkdir d; for f in closed d/1 d/2; do echo text > $f; done; mv d/2 d/renamed")
	client.PowerOff()
	server.Run("pkill -KILL -f '^/usr/bin/varve chunkd'")
	client.Boot()
	client.Run(`timeout 30 sh -c 'until journalctl -b | grep "may have been lost.*path=/mnt/varve/closed"; do sleep .2; done'
if sync /mnt/varve/closed; then false; fi`)
	server.Run(`timeout 30 sh -c 'until varve events | grep "files-lost-writes.*/closed"; do sleep .2; done'
timeout 30 sh -c 'until varve events | grep "files-lost-writes.*/d/renamed"; do sleep .2; done'`)
}

// TestPowerCutNamesFiles: the file that a client was writing is named, though its next mount ends the old session.
func TestPowerCutNamesFiles(t *testing.T) {
	server, client := serverAndClient(t)
	client.Run(`systemctl enable --now varve-mount@mnt-varve
timeout 30 sh -c 'until od -An -j16 -N8 -tu8 /var/lib/varve/mount/*.intents | grep "[1-9]"; do sleep .1; done' # the session
sync # as the kernel does in half a minute
systemd-run sh -c 'while sleep .1; do echo line; done > /mnt/varve/log'; sleep 2`)
	client.Cut()
	client.Boot()
	server.Run(`timeout 30 sh -c 'until varve events | grep "files-unsynced.*/log"; do sleep .2; done'`)
}

// TestLocalLinesOfFstab: systemd takes a line without _netdev for a local disk, mounts it before there is a network,
// and stops all services if that fails.
func TestLocalLinesOfFstab(t *testing.T) {
	server, client := serverAndClient(t)
	server.Run("varve client add all --path / --map-all 77:77 --out /share/all.credential")
	client.Run(`cp -p /share/all.credential /etc/varve/
echo 'mfsmount /mnt/varve fuse credential=/etc/varve/all.credential 0 0' > /etc/fstab
systemctl daemon-reload; systemctl start /mnt/varve`)
	client.Reboot()
	client.Run(`setpriv --reuid 5 sh -c 'umask 77; mkdir /mnt/varve/d; touch /mnt/varve/d/f'` + awaitWatcher)
	server.Cut()
	client.Run("kill -KILL $(ps -o ppid= -C mount-watcher); sleep 35; systemctl is-active ssh /mnt/varve")
	server.Boot()
	client.Run("grep ready /mnt/varve/ready")

	// A mount that has started offline and wrongly assumed a credential that maps users must serve no user.
	client.PowerOff()
	server.Run("rm /share/all.credential; varve client add plain --path / --out /share/all.credential")
	server.PowerOff()
	client.Boot()
	client.Run(`cp -p /share/all.credential /etc/varve/; systemctl stop /mnt/varve
varve mount -o bg --credential /etc/varve/all.credential /mnt/varve
setpriv --reuid 6 sh -c 'ls /mnt/varve/d > /tmp/seen 2>&1; echo done >> /tmp/seen' > /dev/null 2>&1 &`)
	server.Boot()
	client.Run(`timeout 60 sh -c 'until grep -s done /tmp/seen; do sleep .2; done'; if grep -x f /tmp/seen; then false; fi
varve mount --credential /etc/varve/all.credential /mnt/varve; [ ! -e /var/lib/varve/mount/*.maps-all ]`)
}

// TestIdleShutdownWithoutServers: a mount that has nothing to write does not wait for the cluster.
func TestIdleShutdownWithoutServers(t *testing.T) {
	server, client := serverAndClient(t)
	client.Run("systemctl start varve-mount@mnt-varve\n" + byFstab(manualsLine(t, "/mnt/film")) + `
for dir in /mnt/varve /mnt/film; do echo text > $dir/f; sync $dir; done; sleep 3` + awaitWatcher)
	server.Cut()
	client.Run("sleep 12") // the mounts' capabilities expire
	powerOffSoon(t, client)
}

// TestClientBootsFirst: the services of a client wait for a cluster that comes later than a mount would give up.
func TestClientBootsFirst(t *testing.T) {
	server, client := serverAndClient(t)
	client.Run(`echo '` + manualsLine(t, "/mnt/film") + `' > /etc/fstab
echo '/mnt/film/sub /srv none bind,_netdev,nofail 0 0' >> /etc/fstab # systemd itself looks at that path
mkdir -p /mnt/tmp; varve mount /mnt/tmp; mkdir /mnt/tmp/sub; umount /mnt/tmp
cat > /etc/systemd/system/app.service <<END
[Unit]
After=remote-fs.target
Requires=varve-mount@mnt-varve.service mnt-film.mount
[Service]
ExecStart=/bin/sh -c 'cat /mnt/varve/ready /mnt/film/ready > /run/read; exec sleep infinity'
[Install]
WantedBy=multi-user.target
END
systemctl enable app varve-mount@mnt-varve`)
	client.PowerOff()
	server.PowerOff()
	client.PowerOn()
	client.Run("sleep 35; timeout 10 systemctl is-active remote-fs.target; [ ! -e /run/nologin ]")
	server.Boot()
	client.Run(`timeout 60 sh -c 'until [ "$(grep -c ready /run/read)" = 2 ]; do sleep .2; done'; systemctl is-active app
timeout 60 sh -c 'until mountpoint /srv; do sleep .2; done'`)
}

// TestKilledParent: the mount comes back under its unit, although programs still have the dead one open, and so does a
// service that needs it. After umount it stays away.
func TestKilledParent(t *testing.T) {
	_, client := serverAndClient(t)
	client.Run(`echo '` + manualsLine(t, "/mnt/film") + `' > /etc/fstab; systemctl daemon-reload`)
	for dir, unit := range map[string]string{"/mnt/film": "mnt-film.mount", "/mnt/varve": "varve-mount@mnt-varve.service"} {
		client.Run(fmt.Sprintf(`systemctl start %[2]s`+awaitWatcher+`
systemd-run -p WorkingDirectory=/ sh -c 'exec sleep infinity < %[1]s/ready'
systemd-run -u needs -p Requires=%[2]s -p After=%[2]s sh -c 'exec sleep infinity < %[1]s/ready'
sleep 1; kill -KILL $(ps -o ppid= -C mount-watcher)
timeout 60 sh -c 'until grep -qs ready /proc/$(systemctl show -P MainPID needs)/fd/0; do sleep .2; done'
systemctl stop needs`+awaitWatcher+`
umount %[1]s; while pgrep -x mount-watcher; do sleep .1; done; sleep 2
if mountpoint %[1]s; then false; fi`, dir, unit))
	}
	// The end of a mount that was replaced leaves the new one alone.
	client.Run(`systemctl start /mnt/film` + awaitWatcher + `
old=$(ps -o ppid= -C mount-watcher); exec 3< /mnt/film/ready; umount -l /mnt/film
while systemctl is-active /mnt/film; do sleep .1; done
systemctl start /mnt/film; exec 4< /mnt/film/ready; kill -KILL $old; sleep 5; grep ready <&4`)
}
