package system

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// A host that has nothing but a credential mounts as the unit and as fstab do.
func TestHostWithOnlyACredential(t *testing.T) {
	a, b, _ := machines(t)
	a.daemon("master")
	a.daemon("chunkd")
	a.await(1)
	a.mount()
	a.sh("mkdir -p /mnt/varve/film/shots; echo text >/mnt/varve/film/shots/f")
	text := a.sh(program + " client add render --path /film --from 10.77.2.2 --out - 2>/dev/null")
	b.sh("rm /etc/varve/*; mkdir -p /mnt/sub")
	text = "\uFEFF" + strings.ReplaceAll(text, "\n", "\r\n")
	for _, m := range []machine{a, b} {
		if err := os.WriteFile(m.Root()+"/etc/varve/client.credential", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	b.mount()
	b.helpers("none /mnt/sub varve credential=/etc/varve/client.credential,_netdev 0 0")
	b.sh(`grep text /mnt/varve/shots/f; echo more >/mnt/varve/g; mount /mnt/sub; grep more /mnt/sub/g; umount /mnt/sub
		` + program + " mount --path /film/shots /mnt/sub; grep text /mnt/sub/f; umount /mnt/sub")
	out := b.fails(program + " mount :/other /mnt/sub")
	if !strings.Contains(out, `does not cover this path, "/other"`) {
		t.Error(out)
	}
	out = a.fails("mkdir -p /mnt/sub; " + program + " mount --credential /etc/varve/client.credential /mnt/sub")
	if !strings.Contains(out, "render is not for this address, which the master sees as ") {
		t.Error(out)
	}
	a.sh(program + " status >/mnt/status; grep -w 'render *10.77.2.2' /mnt/status; " +
		"grep '^render .* 10.77.2.1 *1 *is not for this address' /mnt/status")
}

// A mount with a credential keeps working across a rotation of the credential's key, a new leader and a new rule. Once
// the credential is revoked, every access fails, even to what the kernel had cached.
func TestLifeOfACredential(t *testing.T) {
	t.Setenv("VARVE_MASTER_SESSION_LEASE", "3m")
	c := start(t, "--ha")
	dir := t.TempDir()
	file, mnt, log := filepath.Join(dir, "file"), filepath.Join(dir, "mnt"), filepath.Join(dir, "log")
	lead := c.awaitWhole()
	c.sh("mkdir $M/a " + mnt)
	c.varve("client", "add", "a", "--path", "/a", "--out", file)
	c.sh(fmt.Sprintf("%s mount --credential %s --state %s --log-file %s %s", program, file, dir, log, mnt))
	t.Cleanup(func() { _ = syscall.Unmount(mnt, syscall.MNT_DETACH) })
	in := func(script string) { t.Helper(); c.sh("cd " + mnt + "; " + script) }
	in("mkdir d; echo one >d/f; sync d/f")

	c.varve("client", "rotate", "a", "--out", file, "--overwrite")
	c.says("is retired", "client", "rotate", "a", "--finish")
	c.varve("master", "handover")
	c.until(time.Minute, "another master leads", func() bool { return c.awaitWhole().ID != lead.ID })
	in("echo two >>d/f; sync d/f")
	c.says("a: /a, ro,", "client", "change", "a", "--ro")
	in("fails touch g; grep two d/f; ls d")

	open, err := os.Open(mnt + "/d/f")
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	accesses := map[string]func() error{
		"read":  func() error { _, err := open.ReadAt(make([]byte, 3), 0); return err },
		"fstat": func() error { _, err := open.Stat(); return err },
		"stat":  func() error { _, err := os.Stat(mnt + "/d/f"); return err },
		"ls":    func() error { _, err := os.ReadDir(mnt); return err },
	}
	for what, access := range accesses {
		if err := access(); err != nil {
			t.Fatal(what, err)
		}
	}
	before := c.sh("cat " + log)
	c.says("mounts locked out: 1", "client", "revoke", "a")
	revoked := time.Now()
	for what, access := range accesses {
		// This limit is shorter than the session lease, after which the kernel would ask anyway.
		c.until(4*time.Second, what+" is refused", func() bool { return errors.Is(access(), syscall.EACCES) })
	}
	t.Logf("locked out after %v", time.Since(revoked))
	said := strings.TrimPrefix(c.sh("cat "+log), before)
	if strings.Count(said, "level=ERROR") != 1 || !strings.Contains(said, "credential a was revoked") {
		t.Errorf("the log has:\n%s", said)
	}
	t.Log(said)
	_ = open.Close()
	c.sh("umount " + mnt)
	c.says("client-revoked", "events", "--kind", "client")
	c.says("a key that was replaced", "client", "list")
}

// A credential's expiry is announced days ahead, and revoking it can wait until its mounts have written their data.
func TestEndOfACredential(t *testing.T) {
	c := start(t)
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	c.varve("client", "add", "a", "--path", "/", "--expires", "3d", "--out", file)
	mnt := c.second("--credential", file, "--state", dir)
	c.sh("(" + program + " status || true) | grep 'The credential a expires in'")
	c.sh("for i in $(seq 200); do echo text >" + mnt + "/$i; done")
	c.says("mounts locked out: 1", "client", "revoke", "a", "--write-out")
	c.sh("test $(cat $M/[0-9]* | grep -c text) = 200")
}
