package chunkd

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/chunkd/ssd"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// crashed is what a power cut has left of a server. Chunk 1 is whole on the hard disk, chunk 2 has its second write in the
// log only, and chunk 3 all.
type crashed struct {
	cfg    Config
	master *testMaster
	server chunk.Server
	ssd    string // a copy of the SSD, far from cfg.SSD, which is absent
}

var first, second = data(1000, 1), data(1000, 2)

// cutPower makes one, with a directory or a whole device as its SSD.
func cutPower(t *testing.T, device bool) *crashed {
	for range 20 {
		if c := tryPowerCut(t, device); c != nil {
			return c
		}
	}
	t.Fatal("synced writes go to the hard disk, not to the log")
	return nil
}

// tryPowerCut returns nil if a tick or an audit has written to the hard disk between its copy and that of the log.
func tryPowerCut(t *testing.T, device bool) *crashed {
	c := &crashed{master: newMaster(t), ssd: filepath.Join(t.TempDir(), "far", "away", "copy")}
	must(t, os.MkdirAll(filepath.Dir(c.ssd), 0o700))
	c.cfg = ssdConfig(t, c.master)
	if c.cfg.SSD = filepath.Join(c.cfg.SSD, "ssd0"); device {
		must(t, os.WriteFile(c.cfg.SSD, nil, 0o600))
		must(t, os.Truncate(c.cfg.SSD, 2*ssd.MinSize))
	} else {
		must(t, os.Mkdir(c.cfg.SSD, 0o700))
	}
	s := startWith(t, c.cfg)
	ready(t, s)
	u := use(t, s)
	u.write(wire.Write{Chunk: 1, Create: true, Sync: true}, first)
	must(t, segment.Ledger{Store: s.shelf.alive()[0].store}.Finalize(1, 1))
	u.write(wire.Write{Chunk: 2, Create: true, Sync: true}, first)
	settle(t, s)
	diskWrites := func() uint64 { return s.shelf.alive()[0].store.Work(time.Now()).Writes.Count }
	before := diskWrites()
	c.cfg.Dirs, c.server = copyDisks(t, s), s.ID()
	u.write(wire.Write{Chunk: 2, Off: 1000, Sync: true}, second)
	u.write(wire.Write{Chunk: 3, Create: true, Sync: true}, second)
	if diskWrites() != before {
		must(t, s.Close())
		return nil
	}
	if device {
		content, err := os.ReadFile(c.cfg.SSD)
		must(t, err)
		must(t, os.WriteFile(c.ssd, content, 0o600))
	} else {
		logs, _ := filepath.Glob(filepath.Join(c.cfg.SSD, "wal-*"))
		content, err := os.ReadFile(logs[0])
		must(t, err)
		must(t, os.Mkdir(c.ssd, 0o700))
		must(t, os.WriteFile(filepath.Join(c.ssd, filepath.Base(logs[0])), content, 0o600))
	}
	must(t, s.Close())
	must(t, os.RemoveAll(c.cfg.SSD))
	return c
}

// whole checks that a server has all that was synced.
func (c *crashed) whole(t *testing.T, s *Server) {
	t.Helper()
	ready(t, s)
	eventually(t, "the copies are trusted", func() bool {
		_, info, err := s.shelf.find(3)
		return err == nil && !info.Doubted
	})
	use(t, s).want(2, 1, 0, slices.Concat(first, second))
	use(t, s).want(3, 1, 0, second)
}

func eachKindOfSSD(t *testing.T, test func(*testing.T, *crashed)) {
	for name, device := range map[string]bool{"directory": false, "device": true} {
		t.Run(name, func(t *testing.T) { test(t, cutPower(t, device)) })
	}
}

func TestLateSSDLosesNothing(t *testing.T) {
	eachKindOfSSD(t, func(t *testing.T, c *crashed) {
		s := startWith(t, c.cfg)
		logs := c.master.awaitedLogs(t, s, 1)
		must(t, c.master.order(s, &wire.DiscardLogs{Epoch: 7, Logs: []uint64{logs[0] + 1}}, nil))
		_, err := use(t, s).read(1, 1, 0, 10)
		wantCode(t, err, status.Again)
		if err := s.Ready(); err == nil || !strings.Contains(err.Error(), "wait for the logs") {
			t.Errorf("the server is ready, or says %v", err)
		}
		var reply wire.WholeReply
		ask := []wire.Copy{{Chunk: 1, Version: 2}, {Chunk: 1, Version: 1}, {Chunk: 2, Version: 1}, {Chunk: 3, Version: 1}}
		if must(t, c.master.order(s, &wire.FindWhole{Epoch: 7, Copies: ask}, &reply)); !slices.Equal(reply.Chunks, []chunk.ID{1}) {
			t.Errorf("whole are %v", reply.Chunks)
		}
		must(t, s.Close())

		c.master = newMaster(t) // which has no heartbeat of the first start
		c.cfg.Masters = []string{c.master.addr()}
		s = startWith(t, c.cfg)
		c.master.awaitedLogs(t, s, 1)
		must(t, os.Rename(c.ssd, c.cfg.SSD))
		c.whole(t, s)
	})
}

func TestRenamedSSDIsFound(t *testing.T) {
	eachKindOfSSD(t, func(t *testing.T, c *crashed) {
		must(t, os.Rename(c.ssd, c.cfg.SSD+"-renamed"))
		must(t, syscall.Mkfifo(c.cfg.SSD+"-pipe", 0o600))
		c.whole(t, startWith(t, c.cfg))
	})
}

func TestSSDOfAnEarlierStartIsFound(t *testing.T) {
	c := cutPower(t, false)
	c.cfg.State, c.cfg.SSD, c.cfg.SSDSize = t.TempDir(), "", 0
	must(t, knownSSDs(c.cfg.State).note(c.ssd))
	c.whole(t, startWith(t, c.cfg))
}

func TestLogOnAReadOnlySSDIsReplayed(t *testing.T) {
	c := cutPower(t, false)
	must(t, os.Mkdir(c.cfg.SSD, 0o700))
	if err := syscall.Mount(c.ssd, c.cfg.SSD, "", syscall.MS_BIND, ""); err != nil {
		t.Skipf("mount: %v", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(c.cfg.SSD, syscall.MNT_DETACH) })
	must(t, syscall.Mount("", c.cfg.SSD, "", syscall.MS_BIND|syscall.MS_REMOUNT|syscall.MS_RDONLY, ""))
	c.whole(t, startWith(t, c.cfg))
}

// TestWaitingDiskMoves: a reload frees it, and the next server names the one that has written its log.
func TestWaitingDiskMoves(t *testing.T) {
	c := cutPower(t, false)
	moved := c.cfg.Dirs[0]
	old := startWith(t, c.cfg)
	c.master.awaitedLogs(t, old, 1)
	must(t, old.Reload([]string{t.TempDir()}))
	eventually(t, "the disk is closed", func() bool {
		d, err := segment.OpenReadOnly(moved)
		return err == nil && d.Close() == nil
	})

	writers := make(chan chunk.Server, 100)
	c.master.judgeBy(func(a *wire.Audit) *wire.AuditReply {
		if a.LogLost {
			writers <- a.Writer
		}
		return &wire.AuditReply{Stamp: a.Stamp, Current: a.Doubted}
	})
	cfg := testConfig(t, c.master)
	s := startWith(t, cfg)
	ready(t, s)
	must(t, s.Reload(append(cfg.Dirs, moved)))
	c.master.discardLogs(t, s, 1)
	eventually(t, "the disk serves", func() bool { return len(s.shelf.alive()) == 2 })
	if got := <-writers; got != c.server || s.shelf.at(moved).store.Identity().Server != s.ID() {
		t.Errorf("the master has heard of the writer %v, want %v; or the disk is not taken in", got, c.server)
	}
}

// TestHungDiskHoldsUpNoLostLog: the empty copy that stands in for one on the hung disk does not outlast that.
func TestHungDiskHoldsUpNoLostLog(t *testing.T) {
	m := newMaster(t)
	cfg := ssdConfig(t, m)
	cfg.Dirs, cfg.ContainerSegments, cfg.SegmentSize = append(cfg.Dirs, t.TempDir()), 16, 1<<20
	s := startWith(t, cfg)
	ready(t, s)
	use(t, s).write(wire.Write{Chunk: 1, Create: true, Sync: true}, first)
	d, _, _ := s.shelf.find(1)
	hung := slices.Index(cfg.Dirs, d.path)
	cfg = withoutItsLog(t, s, cfg)

	m.judgeBy(func(a *wire.Audit) *wire.AuditReply {
		return &wire.AuditReply{Stamp: a.Stamp, Suspects: []wire.Suspect{{Chunk: 1, Version: 2}}}
	})
	held := make(chan struct{})
	release := sync.OnceFunc(func() { close(held) })
	defer release()
	cfg.StartWait, cfg.opening = time.Millisecond, func(dir string) {
		if dir == cfg.Dirs[hung] {
			<-held
		}
	}
	s = startWith(t, cfg)
	m.discardLogs(t, s, 1)
	eventually(t, "the other disk serves", func() bool { return len(s.shelf.alive()) == 1 })
	m.awaitedLogs(t, s, 0)
	release()
	m.discardLogs(t, s, 1)
	ready(t, s)
	if _, info, err := s.shelf.find(1); err != nil || info.Length != uint32(len(first)) {
		t.Errorf("the copy that is left is %+v; error: %v", info, err)
	}
}

func TestDeadlineOfAStart(t *testing.T) {
	for _, c := range []struct {
		disks, serve int
		after, want  time.Duration
	}{
		{36, 35, 5 * time.Second, 5*time.Second + labelWait},
		{2, 1, time.Minute, 2 * time.Minute},
		{36, 1, time.Second, openWait}, // a new disk says nothing of how long full ones take
		{2, 1, 7 * time.Minute, openWait},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := newDeadline(c.disks)
			time.Sleep(c.after)
			for range c.serve {
				d.served()
			}
			if <-d.passed.Done(); time.Since(d.began) != c.want {
				t.Errorf("%+v: it passes after %v", c, time.Since(d.began))
			}
		})
	}
}
