package moosefs

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/seeds"
)

// formerBytes is part of the error with which the import refuses a MooseFS mount whose chunk cache may be stale.
const formerBytes = "may show former bytes"

// varve is the Varve cluster into which the tests import, with a mount.
type varve struct {
	*cluster
	program, home, mount string
	source               string // the MooseFS mount point to import from
}

func startVarve(c *cluster) *varve {
	v := &varve{cluster: c, program: os.Getenv("VARVE_PROGRAM"), home: c.dir + "/varve", mount: c.dir + "/varve.mount", source: c.from}
	up := exec.Command(v.program, "up", "--dir", v.home, "--mount", v.mount)
	up.Env = append(os.Environ(), "VARVE_CHUNKD_SEGMENT_SIZE=4MiB")
	ok(c, up.Start())
	c.Cleanup(func() {
		_ = up.Process.Signal(os.Interrupt)
		_ = up.Wait()
	})
	eventually(c, "the mount of Varve", func() bool { return exec.Command("mountpoint", "-q", v.mount).Run() == nil })
	return v
}

// pass runs 'import run' or 'import finish', and kills it after a time.
func (v *varve) pass(limit time.Duration, verb, dir string, more ...string) (out string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	b, err := exec.CommandContext(ctx, v.program, slices.Concat([]string{"import", verb, "--config", v.home + "/client.toml",
		"--state", v.dir + "/state", "--metadata", v.metadata, "--from", v.source + dir, v.mount + dir}, more)...).CombinedOutput()
	v.Logf("%s: %v\n%s", verb, err, b)
	if err != nil && ctx.Err() != nil {
		err = ctx.Err()
	}
	return string(b), err
}

// killedPass repeats a pass, killing it later each time, until the pass ends by itself.
func (v *varve) killedPass(r *rand.Rand, verb, dir string, more ...string) (out string, err error) {
	for limit := 100 * time.Millisecond; ; limit += limit / 2 {
		if out, err = v.pass(limit+time.Duration(r.Int64N(int64(limit))), verb, dir, more...); strings.Contains(out, formerBytes) {
			v.remount()
		} else if err != context.DeadlineExceeded {
			return out, err
		}
	}
}

func (v *varve) refuses(want, verb, dir string, more ...string) {
	v.Helper()
	if out, err := v.pass(time.Minute, verb, dir, more...); err == nil || !strings.Contains(out, want) {
		v.Fatalf("%s: got %v, want %q", verb, err, want)
	}
}

// TestImport moves all of a MooseFS, and a directory, while users change them. Mounts die as they write. Between two of
// the passes the master restarts; for all of MooseFS or for the directory, by the seed, the changelogs are then lost.
func TestImport(t *testing.T) {
	for seed := range seeds.Of(t, 1) {
		t.Run(fmt.Sprint("all/", seed), func(t *testing.T) { move(t, seed, "") })
		t.Run(fmt.Sprint("part/", seed), func(t *testing.T) { move(t, seed+1001, "/part") })
	}
}

func move(t *testing.T, seed uint64, dir string) {
	c := startMooseFS(t, "CHANGELOG_SAVE_MODE = 1")
	v, r := startVarve(c), rand.New(rand.NewPCG(seed, 1))
	defer func() {
		if keep := os.Getenv("VARVE_KEEP"); t.Failed() && keep != "" {
			must(t, "cp", "-r", c.metadata, fmt.Sprintf("%s/master-%d", keep, seed))
		}
	}()
	ok(t, os.MkdirAll(c.users+dir, 0o777))
	u := newUsers(c, c.users+dir, seed)
	if u.run(400); dir == "" {
		u.corners(t)
	}
	busy := func(work func()) {
		var group sync.WaitGroup
		ctx, stop := context.WithCancel(context.Background())
		defer group.Wait()
		defer stop()
		group.Go(func() {
			for ctx.Err() == nil {
				u.run(30)
			}
		})
		work()
	}
	for round := range 4 {
		busy(func() {
			_, err := v.killedPass(r, "run", dir)
			ok(t, err)
		})
		u.run(100)
		if u.writeAndDie(); round == 2 && seed%2 == 0 {
			c.loseChangelogs()
		} else if round == 2 {
			c.restart(c.age)
		}
	}
	busy(func() {
		out, err := v.pass(time.Minute, "finish", dir, "--quiet", "3s")
		for ; strings.Contains(out, formerBytes); out, err = v.pass(time.Minute, "finish", dir, "--quiet", "3s") {
			v.remount()
		}
		if err == nil || !strings.Contains(out, c.users) {
			t.Fatal("the users were not named:", err)
		}
	})
	time.Sleep(3 * time.Second) // until the mount has sent its last times
	out, err := v.killedPass(r, "finish", dir, "--quiet", "1s")
	for end := time.Now().Add(3 * time.Minute); strings.Contains(out, "has died while it wrote") && time.Now().Before(end); {
		out, err = v.pass(time.Minute, "finish", dir, "--quiet", "10s")
	}
	if err != nil && !strings.Contains(out, "import is finished") {
		t.Fatal(err)
	}
	v.wantSame(dir)
	t.Log(must(t, v.program, "import", "verify", "--from", c.from+dir, v.mount+dir))
	v.refuses("no pass may follow", "run", dir)
	if left := must(t, "find", c.dir+"/state", "-mindepth", "1"); left != "" {
		t.Error("the import has left ", left)
	}
}

// remount mounts the import's MooseFS mount again. Otherwise it would show the cached old bytes of a file that was
// truncated and extended since.
func (v *varve) remount() {
	must(v, "umount", v.from)
	v.cluster.mount(v.from, "-o", "ro,mfserroronlostchunk")
}

// wantSame compares a directory in MooseFS and in Varve, by the output of system programs and of each side's mfs tools.
func (v *varve) wantSame(dir string) {
	v.remount()
	var all, objects, dirs []string
	ok(v, fs.WalkDir(rawFS(v.from+dir), ".", func(path string, d fs.DirEntry, err error) error {
		if all = append(all, "./"+path); err == nil && d.IsDir() {
			dirs = append(dirs, "./"+path)
		}
		if err == nil && (d.IsDir() || d.Type().IsRegular()) {
			objects = append(objects, "./"+path)
		}
		return err
	}))
	same := func(filter func(string) string, paths []string, tool string, args ...string) {
		var outs [2][]string
		for side, root := range []string{v.from, v.mount} {
			cmd := exec.Command(tool, append(args, paths...)...)
			// Varve's tools quote odd names, so the mfs tools get symbolic links with plain names.
			if cmd.Dir = root + dir; strings.HasPrefix(tool, "mfs") {
				cmd.Dir = v.TempDir()
				for i, path := range paths {
					link := fmt.Sprint(i, "-", strings.Map(plain, path[max(0, len(path)-40):]))
					ok(v, os.Symlink(root+dir+"/"+path, cmd.Dir+"/"+link))
					cmd.Args[1+len(args)+i] = link
				}
				cmd.Path = []string{cmd.Path, v.program}[side]
			}
			out, err := cmd.Output()
			if err != nil {
				v.Fatalf("%s in %s: %v", tool, root, err)
			}
			outs[side] = strings.Split(filter(string(out)), "\n")
		}
		for i, line := range outs[0] {
			if i >= len(outs[1]) || line != outs[1][i] {
				v.Errorf("%s: MooseFS has\n%q\nand Varve\n%q", tool, outs[0][max(0, i-3):i+1], outs[1][min(i, len(outs[1])-1)])
				break
			}
		}
	}
	whole := func(s string) string { return s }
	same(whole, all, "stat", "-c", "%N %f %u:%g %Y %t:%T")
	same(whole, slices.DeleteFunc(slices.Clone(all), func(p string) bool { return slices.Contains(dirs, p) }), "stat", "-c", "%n %s %Z")
	// MooseFS shows this default mask also where there is none.
	same(strings.NewReplacer("default:mask::rwx\n", "").Replace, objects, "getfacl", "-n")
	same(whole, all, "getfattr", "-h", "-d", "-e", "hex", "-m", `^(user|trusted|security)\.`)
	same(strings.NewReplacer("'", "").Replace, objects, "mfsgetsclass") // MooseFS 4 has no quotes
	same(strings.NewReplacer("mfsgettrashtime is deprecated, use mfsgettrashretention instead\n", "").Replace, objects, "mfsgettrashtime")
	same(whole, objects, "mfsgeteattr")
	same(limits, dirs, "mfsgetquota", "-n")
	var length, stored int64
	for _, path := range objects {
		var st syscall.Stat_t
		if ok(v, syscall.Stat(v.mount+dir+"/"+path, &st)); st.Mode&syscall.S_IFMT != syscall.S_IFREG {
			continue
		}
		if length, stored = length+st.Size, stored+512*st.Blocks; !bytes.Equal(sum(v, v.from+dir+"/"+path), sum(v, v.mount+dir+"/"+path)) {
			v.Errorf("%q has other bytes", path)
		}
	}
	v.Logf("compared %d names; the files have %d bytes, and take %d", len(all), length, stored)
}

// limits extracts the limits from a listing of quotas. It leaves out the usage, which Varve counts differently, and
// what only MooseFS 4 prints. MooseFS 4 also rounds the grace period.
func limits(quotas string) (text string) {
	for line := range strings.Lines(quotas) {
		switch cells := strings.Split(strings.Join(strings.Fields(line), ""), "|"); {
		case strings.Contains(line, "grace period"):
			text += fmt.Sprintln(strings.Contains(line, "default"), strings.Contains(line, "1000 s") || strings.Contains(line, "16.7m"))
		case len(cells) == 5:
			text += fmt.Sprintln(cells[0], cells[2], cells[3])
		case len(cells) == 7 && cells[0] != "":
			text += fmt.Sprintln(cells[0], cells[2], cells[4])
		}
	}
	return text
}

func plain(r rune) rune {
	if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' {
		return r
	}
	return '_'
}

// rawFS is os.DirFS for names that are not UTF-8.
type rawFS string

func (r rawFS) Open(name string) (fs.File, error) { return os.Open(filepath.Join(string(r), name)) }

func sum(t testing.TB, path string) []byte {
	f, err := os.OpenFile(path, syscall.O_DIRECT, 0)
	ok(t, err)
	defer f.Close()
	h := sha256.New()
	_, err = io.CopyBuffer(h, struct{ io.Reader }{f}, make([]byte, 1<<20))
	ok(t, err)
	return h.Sum(nil)
}

func (c *cluster) loseFirstChunk() {
	for _, name := range c.servers {
		c.daemon(name, "stop")
		must(c, "find", c.dir+"/"+name, "(", "-name", "chunk_0000000000000001_*", "-o", "-name", ".chunkdb", ")", "-delete")
		c.daemon(name, "start")
	}
	c.awaitServers()
}

func TestChunkThatIsLostAfterItsPass(t *testing.T) {
	const named = "lost cannot be read in MooseFS; it keeps its earlier copy"
	c := startMooseFS(t)
	v := startVarve(c)
	c.shell("echo lost > lost; sleep 3; echo fine > fine")
	v.succeeds("", "run", "")
	c.loseFirstChunk()
	v.refuses(named, "run", "", "--compare")
	v.refuses("--skip-unreadable", "finish", "", "--quiet", "0s")
	v.succeeds(named, "finish", "", "--skip-unreadable")
	if got := must(t, "cat", v.mount+"/lost"); got != "lost\n" {
		t.Errorf("the copy has %q", got)
	}
}

func TestLostChunk(t *testing.T) {
	c := startMooseFS(t)
	v := startVarve(c)
	c.shell("echo lost > lost; echo fine > fine")
	c.loseFirstChunk()
	v.refuses("lost cannot be read", "run", "")
	if got := must(t, "stat", "-c", "%s %a", v.mount+"/lost", v.mount+"/fine"); got != "0 0\n5 644\n" {
		t.Fatal(got)
	}
	v.refuses("--skip-unreadable", "finish", "", "--quiet", "0s")
	must(t, "mfsfilerepair", c.users+"/lost")
	_, err := v.pass(time.Minute, "finish", "", "--quiet", "0s")
	ok(t, err)
	v.wantSame("")
}
