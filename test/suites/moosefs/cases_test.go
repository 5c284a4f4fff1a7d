package moosefs

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

func (c *cluster) shell(script string) string {
	c.Helper()
	return must(c, "sh", "-ec", "cd "+c.users+"\n"+script)
}

// succeeds runs a pass of the import, which must succeed and print want.
func (v *varve) succeeds(want, verb, dir string, more ...string) {
	v.Helper()
	if verb == "finish" {
		more = append(more, "--quiet", "0s")
	}
	if out, err := v.pass(3*time.Minute, verb, dir, more...); err != nil || !strings.Contains(out, want) {
		v.Fatalf("%s: got %v, want %q", verb, err, want)
	}
}

func (v *varve) verify() (string, error) {
	out, err := exec.Command(v.program, "import", "verify", "--from", v.from, v.mount).CombinedOutput()
	return string(out), err
}

// settle waits until the mounts have sent the times of their writes.
func settle() { time.Sleep(3 * time.Second) }

// hideWrites overwrites two files in a gap of the changelogs, so that MooseFS moves neither ctime.
func hideWrites(t *testing.T) *varve {
	c := startMooseFS(t)
	v := startVarve(c)
	c.shell("for f in future orphan same; do echo old > $f; done; sleep 3; touch -d 2037-01-01 future; sleep 3; mkdir later")
	v.succeeds("", "run", "")
	c.shell("echo new | dd of=future conv=notrunc,fsync")
	c.onDoomedMount(func(dir string) {
		f, err := os.OpenFile(dir+"/orphan", os.O_WRONLY, 0)
		ok(t, err)
		t.Cleanup(func() { _ = f.Close() })
		_, err = f.WriteString("new")
		ok(t, err)
		ok(t, f.Sync())
	})
	settle()
	c.shell("mfsmakesnapshot future shared")
	c.loseChangelogs()
	v.refuses(formerBytes, "run", "")
	v.remount()
	v.succeeds("will read all data", "run", "")
	if out, err := v.verify(); err == nil || !strings.Contains(out, "--compare") {
		t.Fatal("no write was hidden:", out)
	}
	return v
}

func TestFinishFindsHiddenWrites(t *testing.T) {
	v := hideWrites(t)
	v.succeeds("chunks to copy again", "finish", "")
	v.wantSame("")
}

func TestCompareMendsWhatVerifyFinds(t *testing.T) {
	v := hideWrites(t)
	v.succeeds("chunks to copy again", "run", "", "--compare")
	if out, err := v.verify(); err != nil {
		t.Fatal(out)
	}
	if out, err := v.pass(time.Minute, "finish", "", "--quiet", "0s"); err != nil || strings.Contains(out, "comparing") {
		t.Fatal("the comparison was forgotten:", err)
	}
	v.shell("echo odd | dd of=future conv=notrunc,fsync; rm same")
	settle()
	out, _ := v.verify()
	must(t, "sh", "-c", out[strings.LastIndex(out, "rsync"):])
	if out, err := v.verify(); err != nil {
		t.Fatal(out)
	}
}

// A write into a new chunk makes a file longer, also if its bytes are then refused.
func TestWriterBeyondItsQuota(t *testing.T) {
	c := startMooseFS(t)
	v := startVarve(c)
	c.shell(`mkdir q; mfssetquota -L 68157440 q; dd if=/dev/urandom of=q/f bs=8M count=1 seek=60M oflag=seek_bytes conv=fsync || true`)
	settle()
	v.succeeds("can still write", "finish", "")
	v.wantSame("")
}

// The import's mount has the old chunks of the file in its cache, and a snapshot keeps them readable.
func TestChunksThatAreReplacedBetweenPasses(t *testing.T) {
	c := startMooseFS(t)
	v := startVarve(c)
	c.shell(`for f in written appended; do for at in 0 64; do echo old | dd of=$f bs=1M seek=$at conv=notrunc; done; done`)
	v.succeeds("", "run", "")
	c.shell("mfsmakesnapshot written kept; mfsmakesnapshot appended kept2; echo new | dd of=written bs=1M seek=64 conv=notrunc")
	v.succeeds("", "run", "")
	c.shell(`truncate -s 64M appended; echo new > part; mfsappendchunks appended part; rm part`)
	settle()
	v.refuses(formerBytes, "finish", "")
	v.remount()
	v.succeeds("", "finish", "")
	if got := must(t, "tail", "-qc", "4", v.mount+"/written", v.mount+"/appended", v.mount+"/kept"); got != "new\nnew\nold\n" {
		t.Errorf("the files end with %q", got)
	}
}

// The import copies a file's new chunks, although its MooseFS mount has cached the old ones in a pass that was killed.
func TestChunksThatADroppedPassHasRead(t *testing.T) {
	c := startMooseFS(t)
	v := startVarve(c)
	c.shell(`for at in 0 64; do echo old | dd of=f bs=1M seek=$at conv=notrunc; done`)
	settle()
	if _, err := v.pass(5*time.Second, "run", "", "--limit", "1MB/s"); err != context.DeadlineExceeded {
		t.Fatal("the pass was not killed:", err)
	}
	c.shell(`mfsmakesnapshot f kept; truncate -s 64M f; echo new > part; mfsappendchunks f part; rm part`)
	settle()
	if out, _ := v.pass(time.Minute, "finish", "", "--quiet", "0s", "--restart"); strings.Contains(out, formerBytes) {
		v.remount()
		v.succeeds("", "finish", "", "--restart")
	}
	if got := must(t, "tail", "-qc", "4", v.mount+"/f", v.mount+"/kept"); got != "new\nold\n" {
		t.Errorf("the files end with %q", got)
	}
}

// The import copies a directory whose listing is longer than the longest answer that a mount of MooseFS 3 passes on.
func TestLargeDirectory(t *testing.T) {
	const count = 14000
	c := startMooseFS(t)
	v := startVarve(c)
	c.shell("mkdir -p a/large/d; echo f > f; echo g > a/large/d/g")
	for i := range count {
		ok(t, os.Link(c.users+"/f", fmt.Sprintf("%s/a/large/%0255d", c.users, i)))
	}
	v.source = c.dir + "/sub" // now the large directory is the root of a mount
	c.mount(v.source+"/top", "-S", "/a/large")
	v.succeeds("", "run", "/top")
	if names, err := os.ReadDir(v.mount + "/top"); err != nil || len(names) != count+1 {
		t.Error(len(names), err)
	}
	v.source = c.from
	v.succeeds("", "finish", "/a")
	if names, err := os.ReadDir(v.mount + "/a/large"); err != nil || len(names) != count+1 {
		t.Error(len(names), err)
	}
	if got := must(t, "cat", fmt.Sprintf("%s/a/large/%0255d", v.mount, 0), v.mount+"/a/large/d/g"); got != "f\ng\n" {
		t.Errorf("the files have %q", got)
	}
}

func TestMountsThatAreRefused(t *testing.T) {
	c := startMooseFS(t)
	v := startVarve(c)
	c.shell("mkdir part; echo mine > part/.stats; mkdir part/.snapshot; mfssettrashtime 0 part/.snapshot")
	settle()
	v.source = c.dir + "/mapall"
	c.mount(v.source, "-o", "mfspassword=mapall")
	v.refuses("without mapall", "run", "/part")
	v.source = c.dir + "/sub"
	c.mount(v.source+"/part", "-S", "/part")
	v.refuses(`in place of ".stats"`, "run", "/part")
	c.shell("mv part/.stats part/stats")
	v.succeeds("", "run", "/part")
	c.shell("mv part/stats part/.stats")
	v.source = c.from
	v.succeeds("", "finish", "/part")
	v.wantSame("/part")
}

func TestCancel(t *testing.T) {
	c := startMooseFS(t)
	v := startVarve(c)
	cancel := exec.Command(v.program, "import", "cancel", "--config", v.home+"/client.toml", "--state", v.dir+"/state", v.mount+"/part")
	c.shell("mkdir part part/d; echo a > part/d/f; mfsseteattr -r -f immutable part/d")
	v.succeeds("", "run", "/part")
	c.shell("head -c 30M /dev/urandom > part/large")
	ended := make(chan error)
	go func() {
		_, err := v.pass(time.Minute, "run", "/part", "--limit", "2MB/s")
		ended <- err
	}()
	eventually(t, "the pass", func() bool {
		return strings.Contains(must(t, v.program, "mirror", "status", "--config", v.home+"/client.toml", v.mount+"/part"), "copying")
	})
	if out, err := exec.Command(v.program, append(cancel.Args[1:], "--state", v.dir+"/other")...).CombinedOutput(); err == nil {
		t.Fatalf("a mirror was emptied without the state of an import: %s", out)
	}
	must(t, cancel.Args...)
	if err := <-ended; err == nil {
		t.Error("the pass has gone on")
	}
	if left := must(t, "find", c.dir+"/state", v.mount+"/part", "-mindepth", "1"); left != "" {
		t.Error("the import has left ", left)
	}
	v.succeeds("", "run", "/part")
	must(t, "rm", "-r", v.dir+"/state")
	must(t, append(cancel.Args, "--force")...)
	v.succeeds("", "finish", "/part")
	if out, err := cancel.CombinedOutput(); err == nil {
		t.Errorf("a finished import was called off: %s", out)
	}
	v.wantSame("/part")
}

func TestErasureCodedFile(t *testing.T) {
	c := startMooseFS(t, "CHUNKS_LOOP_MIN_TIME = 60", "REPLICATIONS_DELAY_INIT = 1")
	if !c.is4 {
		t.Skip("MooseFS 3 has no erasure codes")
	}
	for range 4 {
		c.addServer()
	}
	c.awaitServers()
	v := startVarve(c)
	c.makeClass("-K 2 -A @4+1 -o f coded")
	c.shell("mfssetsclass coded .; head -c 3000000 /dev/urandom > f; mfssetarchive f")
	for range 2 { // the conversion may take two of the MooseFS master's chunk loops
		for end := time.Now().Add(time.Minute); time.Now().Before(end) && strings.Contains(c.shell("mfsfileinfo f"), "copy"); {
			time.Sleep(time.Second)
		}
	}
	if info := c.shell("mfsfileinfo f"); strings.Contains(info, "copy") {
		t.Fatal(info)
	}
	v.succeeds("class coded is created", "finish", "")
	v.wantSame("")
}
