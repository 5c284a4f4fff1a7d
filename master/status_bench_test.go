package master

import (
	"fmt"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/internal/activity"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// largeCluster gives a master a thousand chunkservers of twelve disks, of which one is connected, and a thousand mounts
// that report fifty users and files each.
func largeCluster(b *testing.B) *Master {
	b.Helper()
	cfg := testConfig(&testing.T{}, b.TempDir())
	cfg.SessionLease, cfg.Light = 1<<40, false
	m, err := Start(cfg)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := m.Close(); err != nil {
			b.Error(err)
		}
	})
	for m.Ready() != nil {
		time.Sleep(time.Millisecond)
	}
	inLoop(b, m, func(l *loop) {
		for id := chunk.Server(1); id <= 1000; id++ {
			var disks []wire.Disk
			for d := range uint64(12) {
				disks = append(disks, wire.Disk{ID: d + 1, Path: fmt.Sprint("/disk", d), Total: 1 << 44, Free: 1 << 43})
			}
			conn := registerMute(b, l, id, disks)
			if addLoad(b, l, conn); id > 1 {
				l.chunks.Registry.Disconnected(conn)
			}
			mount := l.newSession(state.SessionInfo{ID: uint64(id), Host: "h", Mount: "/mnt"})
			mount.state = sessionLost
			told := &wire.Activity{Nanos: 1e9, Watched: 1e9}
			for i := range uint64(wire.MaxBusy) {
				told.Users = append(told.Users, wire.Usage{ID: i, Ops: i})
				told.Files = append(told.Files, wire.Usage{ID: i * uint64(id), Ops: i})
			}
			mount.activity = activity.NewSample(l.now, told)
		}
	})
	return m
}

func addLoad(b *testing.B, l *loop, conn muteConn) {
	load := &wire.DiskLoad{Nanos: 1e10, Disks: make([]wire.DiskCalls, 12)}
	for i := range load.Disks {
		load.Disks[i].ID = uint64(i + 1)
	}
	if err := l.chunks.Servers.AddLoad(conn, load); err != nil {
		b.Error(err)
	}
}

func inLoop(b *testing.B, m *Master, f func(*loop)) {
	b.Helper()
	done := make(chan struct{})
	m.in.post(func(l *loop) { f(l); close(done) })
	<-done
}

// BenchmarkLargeCluster is for how long the loop of a large cluster is held by questions, and by what a chunkserver tells of its disks.
func BenchmarkLargeCluster(b *testing.B) {
	m := largeCluster(b)
	for name, f := range map[string]func(*loop){
		"status": func(l *loop) { l.status() },
		"top":    func(l *loop) { l.askTop(&request{local: func(wire.Message, error) {}}, nil) },
		"disks":  func(l *loop) { addLoad(b, l, muteConn{1}) },
	} {
		b.Run(name, func(b *testing.B) {
			inLoop(b, m, func(l *loop) {
				for b.Loop() {
					f(l)
				}
			})
		})
	}
}
