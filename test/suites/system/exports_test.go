package system

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/wire"
)

// A host without a key or any configuration file mounts with the command lines of MooseFS.
func TestHostWithNoKey(t *testing.T) {
	a, b, _ := machines(t)
	a.daemon("master")
	a.daemon("chunkd")
	a.await(1)
	a.mount()
	a.sh(`cd /mnt/varve; mkdir -p film/shots; chmod 777 film; echo text | tee film/shots/f >film/gone
		sync film/gone; rm film/gone`)
	b.helpers("mfsmaster:/film /mnt/sub varve mfspassfile=/mnt/password,_netdev 0 0")
	b.sh(`rm /etc/varve/*; echo 10.77.2.1 mfsmaster >>/etc/hosts; mkdir /mnt/sub; printf 'secret\r\n' >/mnt/password
		ln -s ` + program + " /mnt/mfsmount")
	t.Cleanup(func() { _, _ = b.Run("timeout", "10", "umount", "-f", "-l", "/mnt/sub") })
	says := func(out string, texts ...string) {
		t.Helper()
		for _, text := range texts {
			if !strings.Contains(out, text) {
				t.Errorf("%q is not in:\n%s", text, out)
			}
		}
	}
	says(b.fails("/mnt/mfsmount /mnt/sub"), "without the cluster key", "no exports are loaded")
	says(a.fails(`printf '* / RW\n* /\nb /\n' | `+program+" exports load -"), "line 1: ", "line 3: ")
	says(a.sh(`printf '%s\r\n' '* /film ro,alldirs' '10.77.2.0/24 /film rw,password=secret' '10.77.2.2 . rw' '* /no' |
		`+program+" exports load - 2>&1"), "exports: 4", "line 4: there is no directory /no")
	says(a.sh(program+" exports check 10.77.2.2 /film --password secret"), "admitted by line 2")
	says(a.fails(program+" exports check 10.77.2.2"), "no export of")
	b.sh(`/mnt/mfsmount /mnt/sub -H mfsmaster -S /film/shots; grep text /mnt/sub/f
		touch /mnt/sub/g 2>&1 | grep Read-only; umount /mnt/sub
		/mnt/mfsmount /mnt/sub -m -o mfsflattrash; cd /mnt/sub/trash; gone=$(ls | grep gone)
		echo film/new/back >"$gone"; mv "$gone" undel; cd /; umount /mnt/sub
		echo secret | /mnt/mfsmount /mnt/sub -H mfsmaster -S /film -p; grep text /mnt/sub/new/back; touch /mnt/sub/a
		umount /mnt/sub; mount /mnt/sub; touch /mnt/sub/b; umount /mnt/sub
		/mnt/mfsmount mfsmaster:/film /mnt/sub -o mfsmd5pass=5ebe2294ecd0e0f08eab7690d2a6ee69; touch /mnt/sub/c
		umount /mnt/sub; ` + program + " mount mfsmaster:/film /mnt/sub -o mfspassword=secret; echo more >/mnt/sub/d")
	b.sh(`cat /proc/[0-9]*/cmdline 2>/dev/null | tr '\0' '\n' | grep -x 'mfspassword=\*'`)
	says(a.sh(program+" status; "+program+" exports list"), "(exports, line 2)", "no exports are loaded", "password")
	says(a.sh(program+" exports clear; cd /mnt/varve/film; stat -c '%n %u:%g' a b c; cat d"),
		"locked out: 1", "a 999:999\nb 999:999\nc 999:999\nmore")
	b.sh("while ls /mnt/sub; do sleep 0.05; done; umount /mnt/sub")
	says(a.sh(program+" events --kind client"), "client-exports", "client-refused")
	a.sh("echo '* /film rw,mapall=5:5' | " + program + " exports load -")
	b.sh(`/mnt/mfsmount /mnt/sub -S /film -o mfsdelayedinit
		setpriv --reuid 6 --regid 6 --clear-groups sh -ec 'mkdir /mnt/sub/own; touch /mnt/sub/own/f'; umount /mnt/sub`)
}

// A mount without a key finds the leader by a standby, and goes on under the next one.
func TestExportsOutlastALeader(t *testing.T) {
	c := start(t, "--ha")
	dir, lead := t.TempDir(), c.awaitWhole()
	c.sh("mkdir " + dir + "/mnt; echo '127.0.0.0/8 / rw,maproot=0:0,password=secret' >" + dir + "/exports")
	c.varve("exports", "load", dir+"/exports")
	masters := c.status().Masters
	standby := masters[slices.IndexFunc(masters, func(m wire.MasterStatus) bool { return m.ID != lead.ID })].Addr
	c.sh(fmt.Sprintf("%s mount %s %s/mnt --state %[3]s -o mfspassword=secret", program, standby, dir))
	t.Cleanup(func() { _ = syscall.Unmount(dir+"/mnt", syscall.MNT_DETACH) })
	c.sh("echo one >" + dir + "/mnt/f")
	c.varve("master", "handover")
	c.until(time.Minute, "another master leads", func() bool { return c.awaitWhole().ID != lead.ID })
	c.sh("echo two >>" + dir + "/mnt/f; sync " + dir + "/mnt/f; test $(wc -l <$M/f) = 2")
	c.says("(exports, line 1)", "status")
	c.sh("umount " + dir + "/mnt")
}
