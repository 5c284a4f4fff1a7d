package chunkd

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// withoutItsLog is the configuration of a server whose disks are as they are now, and whose SSD is empty.
func withoutItsLog(t *testing.T, s *Server, cfg Config) Config {
	settle(t, s)
	cfg.Dirs, cfg.SSD = copyDisks(t, s), t.TempDir()
	must(t, s.Close())
	return cfg
}

// settle waits until all hard disks of a server have logs, and all that those hold.
func settle(t *testing.T, s *Server) {
	for _, d := range s.shelf.alive() {
		eventually(t, "the disk has a log", func() bool {
			var text strings.Builder
			return segment.Inspect(d.path, &text, false, false) == nil && strings.Contains(text.String(), "write-ahead log")
		})
		segment.Ledger{Store: d.store}.Written() // hurries the hard disk, unless an audit has just done so
	}
	eventually(t, "the hard disks have what the logs have", func() bool { return s.ssd.Logs.Stats().Backlog == 0 })
}

// copyDisks copies the hard disks of a server that is idle.
func copyDisks(t *testing.T, s *Server) (dirs []string) {
	for _, d := range s.shelf.alive() {
		dirs = append(dirs, filepath.Join(t.TempDir(), "disk"))
		must(t, os.CopyFS(dirs[len(dirs)-1], os.DirFS(d.path)))
	}
	return dirs
}

// awaitedLogs returns when the master has heard that so many disks of a server wait.
func (m *testMaster) awaitedLogs(t *testing.T, s *Server, disks int) (logs []uint64) {
	eventually(t, "the disks wait for their logs", func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		logs = nil
		for _, d := range m.last[s.ID()].Disks {
			if d.Awaits.ID != 0 {
				logs = append(logs, d.Awaits.ID)
			}
		}
		return len(logs) == disks
	})
	return logs
}

func (m *testMaster) discardLogs(t *testing.T, s *Server, disks int) {
	must(t, m.order(s, &wire.DiscardLogs{Epoch: 7, Logs: m.awaitedLogs(t, s, disks)}, nil))
}

// TestStartWithoutItsLog: the disks serve only when a leader has named the suspects, and then all other copies.
func TestStartWithoutItsLog(t *testing.T) {
	m, p := newMaster(t), data(1000, 1)
	cfg := ssdConfig(t, m)
	cfg.Dirs, cfg.ContainerSegments, cfg.SegmentSize = append(cfg.Dirs, t.TempDir()), 16, 1<<20
	s := startWith(t, cfg)
	ready(t, s)
	const whole, open, stale, leased, absent = 1, 2, 3, 4, 5
	for id := chunk.ID(whole); id < absent; id++ {
		use(t, s).write(wire.Write{Chunk: id, Create: true, Sync: true}, p)
	}
	cfg = withoutItsLog(t, s, cfg)

	cfg.Masters = []string{newMasterAt(t, "127.0.0.1:0", "cluster-1", 0).addr()} // a standby
	s = startWith(t, cfg)
	_, err := use(t, s).read(whole, 1, 0, 10)
	wantCode(t, err, status.Again)
	_, err = use(t, s).read(absent, 1, 0, 10)
	wantCode(t, err, status.Again)
	must(t, s.Close())

	var rounds atomic.Int32
	m.judgeBy(func(a *wire.Audit) *wire.AuditReply {
		switch {
		case !a.LogLost:
			return &wire.AuditReply{Stamp: a.Stamp, Current: a.Doubted}
		case len(a.Doubted) > 0:
			return &wire.AuditReply{Suspects: []wire.Suspect{{Chunk: open, Min: 1, Version: 1}, {Chunk: stale, Min: 2, Version: 2}}}
		case a.From == 0:
			return &wire.AuditReply{Suspects: []wire.Suspect{{Chunk: leased, Version: 2}}, Next: 7}
		}
		rounds.Add(1)
		return &wire.AuditReply{Suspects: []wire.Suspect{{Chunk: absent, Version: 1}}}
	})
	cfg.Masters = []string{m.addr()}
	s = startWith(t, cfg)
	m.discardLogs(t, s, 2)
	ready(t, s)
	for id, want := range map[chunk.ID]segment.Info{
		open: {Length: 1000, Writes: 1}, leased: {Length: 1000}, absent: {}, stale: {Version: 1, Length: 1000, Writes: 1, Open: true},
	} {
		_, info, err := s.shelf.find(id)
		info.Doubted = false
		if k, ok := m.reported(s, id); err != nil || info != want || !ok || k.Version != want.Version {
			t.Errorf("chunk %v is %+v (error: %v), and reported as %+v", id, info, err, k)
		}
	}
	eventually(t, "the other copies are trusted", func() bool { _, info, _ := s.shelf.find(whole); return !info.Doubted })
	use(t, s).want(whole, 1, 0, p)
	must(t, s.Close())

	ready(t, startWith(t, cfg))
	if n := rounds.Load(); n != 2 {
		t.Errorf("two disks have asked %d times", n)
	}
}
