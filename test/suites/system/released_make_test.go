package system

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/test/rig/testbed"
)

// TestMakeReleased stores a cluster of a released version as test data. It takes some minutes.
func TestMakeReleased(t *testing.T) {
	release := os.Getenv("VARVE_RELEASE")
	if release == "" {
		t.Skip("only for a new release, see releasedDir")
	}
	_, program = testbed.Released(t, release)
	c := start(t, releasedArgs...)
	c.tools(`varve trashtime set 36500d .`) // the tests do not depend on the date
	c.sh(fillReleased)
	c.tools(`varve goal set 2 plain
mkdir -p gone/inner; echo kept > gone/file; ln gone/file gone/inner/other; echo x > gone/owned; chown 1001:1002 gone/owned; chmod 2750 gone/inner; sync .`)
	gone := inTrash + c.listingOf("gone")
	c.tools(`rm -r gone
varve snapshot rewritten empty/snapshot; echo changed | dd of=empty/snapshot bs=4096 seek=2 conv=notrunc,fsync status=none`)
	trash := c.fillImageAndChangelog(start(t, farArgs...))
	late := filepath.Join(c.mnt, "made while the master was away")
	open, err := os.OpenFile(filepath.Join(c.mnt, "open when it was killed"), os.O_RDWR|os.O_CREATE, 0o640)
	if err != nil {
		t.Fatal(err)
	}
	if _, err = open.Write(bytes.Repeat([]byte("synced "), 5000)); err == nil {
		err = open.Sync()
	}
	if err != nil {
		t.Fatal(err)
	}
	want := c.listing()
	_ = c.Supervisor.Signal(syscall.SIGSTOP) // so that it starts no other master
	c.kill("master")
	// What is made now is in the intent log only. The first release waits for the master instead.
	if err := exec.Command("timeout", "-s", "KILL", "5", "ln", "-s", "nowhere", late).Run(); err == nil {
		root := c.describe("")
		want = root + strings.SplitAfterN(want, "\n", 2)[1] + c.describe(filepath.Base(late))
	} else {
		t.Log("nothing can be made without a master:", err)
	}
	c.killAll()
	_ = open.Close() // fails, since the mount is gone
	_ = syscall.Unmount(c.mnt, unix.MNT_DETACH)
	name := filepath.Join(releasedDir, release)
	if err := os.MkdirAll(releasedDir, 0o755); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("tar", "-C", c.Dir, "--exclude=*.log", "--exclude=*.lock", "-cSzf", name+".tar.gz", ".").CombinedOutput(); err != nil {
		t.Fatalf("tar: %v\n%s", err, out)
	}
	if err := os.WriteFile(name+".txt", []byte(want+gone), 0o644); err != nil {
		t.Fatal(err)
	}
	text, err := json.MarshalIndent(trash, "", " ")
	if err == nil {
		err = os.WriteFile(name+trashSuffix, append(text, '\n'), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	c.up() // for what ends the test
}

// removalGap is the time between the early and the late removals of a history.
const removalGap = 2 * time.Minute

// fillImageAndChangelog makes settings and removals that the master's image has, and the same again in the changelog
// after the image. The chunks of the first settings are in the chunkserver's checkpoint, too.
func (c *cluster) fillImageAndChangelog(far *cluster) *releasedTrash {
	trash := &releasedTrash{Trees: map[string][]string{}}
	in := func(dir, script string) { c.tools("mkdir -p " + dir + "; cd " + dir + "\n" + script + "\nsync .") }
	early := func(where string) {
		in("trash/"+where, fillTrash)
		trash.Trees[where] = strings.Split(strings.TrimSpace(c.listingOf("trash/"+where+"/tree")), "\n")
		in("trash/"+where, removeEarly)
	}
	in("set/image", "id=2001"+fillSettings)
	c.tools(c.inSnaps("image", far) + fillSnaps + fillTenant)
	c.tools(`touch filler; varve trashtime set 0 filler; head -c 24M /dev/zero > filler; sync filler; rm filler`)
	c.until(time.Minute, "the chunkserver has written a checkpoint", func() bool {
		found, _ := filepath.Glob(filepath.Join(c.Dir, "chunkd1/checkpoint-*"))
		if len(found) == 0 { // from 0.3.0 on: maps, which are saved after 128 segments or at a stop
			c.down()
			c.up()
			found, _ = filepath.Glob(filepath.Join(c.Dir, "chunkd1/maps-*"))
		}
		return len(found) > 0
	})
	early("image")
	early("across")
	time.Sleep(removalGap)
	in("trash/image", removeLate)
	c.down()
	c.up()
	in("set/changelog", "id=2002"+fillSettings)
	c.tools(c.inSnaps("changelog", far) + fillSnaps + fillTenant)
	far.down()
	c.sh("cp -a " + far.Dir + " " + filepath.Join(c.Dir, farSite))
	far.up() // for what ends the test
	early("changelog")
	time.Sleep(removalGap)
	in("trash/changelog", removeLate)
	in("trash/across", removeLate)
	trash.Files = c.removedFiles()
	return trash
}

// fillSettings makes quotas, flags, chunks that are shared or cloned, and holes in chunks.
const fillSettings = `
mkdir limited; echo 1 > limited/first; echo 2 > limited/second; chown $id:$id limited/first
varve quota set --inodes 2 --length 1000000 --soft-size 1GiB --grace 3d limited
varve quota set --user $id --inodes 77 .; varve quota set --group $id --inodes 88 .
varve trashtime set 7d limited
for flag in immutable appendonly undeletable noowner; do echo $flag > $flag; varve flags set $flag $flag; done
seq -f %099.0f 2000 > original
for copy in shared changed punched; do varve snapshot original $copy; done
echo changed | dd of=changed bs=4096 seek=2 conv=notrunc,fsync status=none
fallocate --punch-hole --offset 16384 --length 65536 punched; sync punched`

// fillReleased is a script that creates an example of everything that a cluster can store.
const fillReleased = `cd "$M"
mkdir -p 'größe/日本語/عربي' deep/{a,b}/c empty "$(printf 'not\377UTF-8')"
echo text > 'größe/日本語/файл.txt'
echo quoted > "$(printf 'line\nend "and" \\')"
seq -f %0299.0f 2000 > plain
touch -d '1969-07-20 20:17:40.123456789 UTC' plain
seq -f %099.0f 1700 > rewritten; for i in 1 7 3 20; do seq $((i * 1000)) $((i * 1000 + 700)) | dd of=rewritten bs=4096 seek=$i conv=notrunc status=none; sync rewritten; done
truncate -s 70000 rewritten; echo end >> rewritten
truncate -s 200M holes; echo middle | dd of=holes bs=1M seek=100 conv=notrunc status=none; echo begin | dd of=holes conv=notrunc status=none
echo linked > deep/a/one; ln deep/a/one deep/b/two; ln deep/a/one three
ln -s ../plain deep/link; ln -s 'nowhere/ü' dangling
mkfifo pipe; mknod null c 1 3
echo acl > acl; chown 1001:1002 acl; setfacl -m u:4002:rw,g:4003:r acl
mkdir acls; setfacl -d -m u:4002:rwx acls; setfacl -m g:4003:rx acls; echo inherited > acls/file
echo x > attrs; setfattr -n user.größe -v 'a value' attrs; setfattr -n user.binary -v 0x00ff00 attrs; setfattr -n trusted.t -v t attrs
chmod 4755 attrs; mkdir -m 3770 sticky; chown 1001:1002 sticky
echo removed > removed; rm removed; echo moved > moved; mv moved deep/b/c/
sync .`
