package system

import (
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/test/rig/ports"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/wire"
)

// ownChunkd is a chunkserver beside those of 'varve up', whose settings a test changes.
type ownChunkd struct {
	c            *cluster
	addr, config string
	process      *process.Process
	stop         func()
}

func (c *cluster) ownChunkd(dirs ...string) *ownChunkd {
	s := &ownChunkd{c: c, addr: ports.Free(c.t), config: filepath.Join(c.t.TempDir(), "varve.toml")}
	s.configure(dirs...)
	s.start()
	return s
}

func (s *ownChunkd) start() {
	s.process, s.stop = s.c.runChunkd("--config", s.config, "--listen", s.addr)
}

// configure sets chunkd.dirs, and reloads a chunkserver that runs.
func (s *ownChunkd) configure(dirs ...string) {
	s.c.t.Helper()
	list, err := json.Marshal(append([]string{}, dirs...))
	if err != nil {
		s.c.t.Fatal(err)
	}
	// The line is appended to the section chunkd, which comes last.
	s.c.sh(fmt.Sprintf(`{ cat %s/daemons.toml; echo 'dirs = %s'; } > %s`, s.c.Dir, list, s.config))
	if s.process != nil {
		_ = s.process.Signal(syscall.SIGHUP) // it may have been stopped
	}
}

// drainsAre waits until the drains have these states, and there is no problem.
func (c *cluster) drainsAre(states ...string) {
	c.t.Helper()
	c.until(time.Minute, fmt.Sprint("no problem, and the drains are ", states), func() bool {
		st := c.status()
		return len(st.Problems) == 0 &&
			slices.EqualFunc(st.Drains, states, func(d wire.DrainStatus, want string) bool { return d.State == want })
	})
}

func (c *cluster) says(want string, args ...string) {
	c.t.Helper()
	if out := c.varve(args...); !strings.Contains(out, want) {
		c.t.Fatalf("varve %s does not say %q:\n%s", strings.Join(args, " "), want, out)
	}
}

// TestDiskRemove: one command removes a disk, and 'forget' works right after a reload.
func TestDiskRemove(t *testing.T) {
	c := start(t, "--servers", "1", "--goal", "1", "--limit", "256MiB")
	a, b, last := t.TempDir(), t.TempDir(), t.TempDir()
	s := c.ownChunkd(a, b, last)
	c.until(time.Minute, "the disks serve", func() bool { return strings.Count(c.varve("disk", "list"), " ok ") == 4 })
	c.sh(`for i in $(seq 20); do seq 50000 > $M/f$i; done; sync $M`)
	c.drainsAre()
	if out, err := c.try("disk", "remove", "/absent"); err == nil || !strings.Contains(out, "this host") {
		t.Errorf("a disk that is not there: %v\n%s", err, out)
	}
	if out, err := c.try("disk", "remove", c.Dir+"/chunkd1"); err == nil || !strings.Contains(out, "a flag") {
		t.Errorf("a disk that a flag names: %v\n%s", err, out)
	}
	c.says("is removed", "disk", "remove", a+"/")
	c.sh("if grep -F " + a + " " + s.config + "; then false; fi")
	c.varve("disk", "drain", "--wait", b)
	s.configure(last)
	c.varve("disk", "forget", b)
	c.drainsAre()
	if out := c.varve("disk", "list"); strings.Contains(out, a) || strings.Contains(out, b) {
		t.Error(out)
	}
	c.sh(`for f in ` + c.second() + `/f*; do seq 50000 | cmp - "$f"; done`)
}

// TestDrain retires the disks of a chunkserver as the manual says: one by command, one by *, and the last one.
func TestDrain(t *testing.T) {
	c := start(t, "--servers", "1", "--goal", "1", "--limit", "256MiB")
	a, b, last := t.TempDir(), t.TempDir(), t.TempDir()
	s := c.ownChunkd(a)
	files := 0
	c.until(time.Minute, "the disk has a file", func() bool {
		files++
		c.sh(fmt.Sprintf(`seq 50000 > $M/$'f\xff'%d; sync $M/*`, files))
		// The command is refused while the chunkserver is still reporting its chunks.
		out, _ := c.try("disk", "list", "--files", "--only-copy", s.addr+a)
		return strings.Contains(out, "/f\xff")
	})
	s.configure(a, b, last)
	c.until(time.Minute, "the disks serve", func() bool { return strings.Count(c.varve("disk", "list"), " ok ") == 4 })
	c.drainsAre()

	c.says("can be removed\nTake it out of chunkd.dirs", "disk", "drain", "--wait", s.addr+a)
	s.configure("*"+b, last)
	c.until(time.Minute, "one disk is gone, one is drained", func() bool {
		text := c.varve("disk", "list")
		return strings.Contains(text, "missing (removed)") && strings.Contains(text, "ok (removable)")
	})
	c.varve("disk", "forget", a)
	c.drainsAre(wire.DrainRemovable)
	if out, err := c.try("disk", "undrain", b); err == nil || !strings.Contains(out, "remove the *") {
		t.Errorf("undrain of a disk with a *: %v\n%s", err, out)
	}
	c.says("stop the chunkserver", "disk", "drain", "--wait", last)
	s.stop()
	c.drainsAre(wire.DrainRemoved, wire.DrainRemoved)
	c.sh(`for f in ` + c.second() + `/f*; do seq 50000 | cmp - "$f"; done`)
	c.varve("server", "forget", s.addr)
	c.drainsAre()
	stays := c.status().Servers[0]
	_, port, _ := strings.Cut(s.addr, ":")
	var events string
	c.until(time.Minute, "the events are found by the name of the host", func() bool {
		events = c.varve("events", stays.Name+":"+port)
		return strings.Contains(events, "server-forgotten   "+stays.Name)
	})
	if !strings.Contains(events, "drain-ended") || strings.Contains(events, "server-lost") {
		t.Errorf("the events of a chunkserver that was drained and stopped:\n%s", events)
	}
	if out, err := c.try("server", "drain", stays.ID); err == nil || !strings.Contains(out, "class 1") ||
		!strings.HasSuffix(out, "waits for that\n") {
		t.Errorf("drain of the only chunkserver: %v\n%s", err, out)
	}
	s.awaitsDisk()
}

// awaitsDisk starts the chunkserver without a disk, as its unit does. It must keep running, and serve a disk once it
// gets one.
func (s *ownChunkd) awaitsDisk() {
	c := s.c
	s.configure()
	s.process = c.background("chunkd", "env", "VARVE_CHUNKD_AWAIT_DISKS=true",
		program, "chunkd", "--config", s.config, "--listen", s.addr, "--http", ports.Free(c.t))
	c.must(s.process.AwaitLog("waits for a disk"))
	s.configure(c.t.TempDir())
	c.must(s.process.AwaitLog("chunkserver is ready"))
	c.must(s.process.Stop(syscall.SIGTERM))
}

// TestDrainsUnderTorment drains disks and chunkservers while torment runs. 'make drains' runs it.
func TestDrainsUnderTorment(t *testing.T) {
	if os.Getenv("VARVE_DRAINS") == "" {
		t.Skip("'make drains' runs it")
	}
	torment := testbed.Build(t, testbed.Source, "./test/stress/torment", "torment")
	for _, goal := range []int{2, 1} {
		t.Run(fmt.Sprint("goal ", goal), func(t *testing.T) {
			c := start(t, "--ha", "--servers", "5", "--goal", fmt.Sprint(goal), "--limit", "2GiB")
			a, b := t.TempDir(), t.TempDir()
			s := c.ownChunkd(a, b)
			c.sh(fmt.Sprintf(`mkdir $M/still $M/load; for i in $(seq %d); do seq $i 150000 > $M/still/$i; done; sync $M/still/*`,
				stillFiles))
			second := c.second()
			load := c.background("torment", torment, "-for", "1h", "-files", "2", c.mnt+"/load", second+"/load")

			c.drainAmidFaults(s, goal, "disk", s.addr+a)
			s.configure(b)
			c.unnoticed(goal)
			c.varve("disk", "forget", a)
			c.drainAmidFaults(s, goal, "server", s.addr)
			s.stop()
			c.unnoticed(goal)
			c.varve("server", "forget", s.addr)

			if err := load.Stop(syscall.SIGINT); err != nil {
				t.Errorf("torment: %v", err)
			}
			t.Log(load.Log())
			c.sh(fmt.Sprintf(`for i in $(seq %d); do seq $i 150000 | cmp - %s/still/$i; done`, stillFiles, second))
		})
	}
}

// stillFiles is the number of files, of one chunk each, that stay unchanged during the drains.
const stillFiles = 200

// drainAmidFaults drains a part of a chunkserver. While that still has replicas, the leader and the chunkserver are
// killed.
func (c *cluster) drainAmidFaults(s *ownChunkd, goal int, kind, name string) {
	c.t.Helper()
	lead, begun := c.awaitWhole(), time.Now()
	c.varve("limits", "--move-rate", "1MB")
	first := c.varve(kind, "drain", name)
	waiting := c.background("drain", program, kind, "drain", "--wait", name, "--config", c.Config())
	c.until(time.Minute, "the command waits", func() bool { return strings.Contains(waiting.Log(), "being drained") })
	looks := c.checkStill(goal)
	if err := syscall.Kill(lead.Pid, syscall.SIGKILL); err != nil {
		c.t.Fatal(err)
	}
	c.until(time.Minute, "another master leads and knows all copies", func() bool {
		now, _ := c.leading()
		return now.Epoch > lead.Epoch && c.checkStill(goal) > 0
	})
	s.process.Kill()
	if d := c.status().Drains; len(d) != 1 || d[0].State != wire.DrainRunning {
		c.t.Fatalf("the faults have come too late: %+v", d)
	}
	s.start()
	c.varve("limits", "--reset")
	c.until(5*time.Minute, "the drain ends", func() bool {
		looks += c.checkStill(goal)
		return !waiting.Running()
	})
	if err := waiting.Result(); err != nil || !strings.Contains(waiting.Log(), "can be removed") {
		c.t.Fatalf("%v\n%s", err, waiting.Log())
	}
	c.t.Logf("%s%safter %v, with %d looks at all files", first, waiting.Log(), time.Since(begun).Round(time.Second), looks)
}

// checkStill fails if one of the unchanged files has fewer replicas than its goal. It returns 1 if it could check, and
// 0 if not all chunkservers have reported to the master.
func (c *cluster) checkStill(goal int) int {
	c.t.Helper()
	ctx := c.t.Context()
	f, err := conf.Load(c.Config(), nil)
	if err != nil {
		c.t.Fatal(err)
	}
	text, readErr := os.ReadFile(f.Cluster.KeyFile)
	key, err := hex.DecodeString(strings.TrimSpace(string(text)))
	if err = errors.Join(readErr, err); err != nil {
		c.t.Fatal(err)
	}
	cl, err := admin.Dial(ctx, f.Cluster.Masters, key)
	if err != nil {
		return 0
	}
	defer cl.Close()
	if st, err := cl.Status(ctx); err != nil || st.Source != nil || st.Safe == wire.LevelUnknown {
		return 0
	}
	var all sync.WaitGroup
	for i := 1; i <= stillFiles; i++ {
		all.Go(func() {
			var k *wire.CheckFile
			ino, err := cl.Path(ctx, fmt.Sprint("/still/", i))
			if err == nil {
				k, err = cl.CheckFile(ctx, ino)
			}
			if err != nil || k.Chunks != 1 || slices.Max(k.Copies[:goal]) > 0 {
				c.t.Errorf("file %d: %+v, %v", i, k, err)
			}
		})
	}
	if all.Wait(); c.t.Failed() {
		c.t.Fatal(c.varve("status"))
	}
	return 1
}

// unnoticed checks that removing a drained disk or chunkserver causes no problem in the status, and costs no replica.
func (c *cluster) unnoticed(goal int) {
	c.t.Helper()
	c.until(time.Minute, "the master knows that it is gone", func() bool {
		st := c.status()
		for _, p := range st.Advice {
			if p.Kind == "server-down" || strings.HasPrefix(p.Kind, "disk-") && p.Kind != "disk-slow" {
				c.t.Fatalf("%+v", p)
			}
		}
		return st.Drains[0].State == wire.DrainRemoved && c.checkStill(goal) > 0
	})
}
