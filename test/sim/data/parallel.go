package data

import (
	"io"
	"math"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// Mounts that keep writing one file share W. In the other worlds a read or a truncation soon ends that, so here programs
// mostly write.

// SharedStats counts what mounts did under a shared W.
type SharedStats struct {
	Writes, Syncs, Stats, Yields int
	Beside                       int // writes while another mount had unsecured ones in another chunk
	Killed, Lost, Regained       int // mounts that died with it; that lost it with unwritten data, and wrote that after all
	Passed, Returned             int // leases that came with a chunk; that the master ended, since they could not
}

// RunInParallel is a run of one of the other kinds in which several mounts write the same files.
func RunInParallel(n uint64, trace io.Writer) (Stats, error) {
	return play(n, trace, func(w *world) {
		w.draw(n / 8)
		p := &w.plan
		if n%8 == 1 {
			w.drawAccess()
		}
		if n%4 == 2 {
			w.drawCoding()
			if p.machines = 0; n%8 == 2 {
				p.code, p.servers, p.goal = stripe.Geometry{K: 4, M: 2}, 7, 3
			}
			p.losses = min(p.losses, int(p.code.M))
		}
		if w.access == nil {
			p.mounts, p.files = 2+w.Rng.IntN(3), 1+w.Rng.IntN(2)
		}
		p.far, p.others = true, pick(w, []int{6, 25, 100})
		p.think, p.length = w.Between(2*seed.Ms, 30*seed.Ms), w.Between(3000*seed.Ms, 5000*seed.Ms)
		if n%8 >= 6 {
			w.snapper = &snapper{}
		}
		w.start()
		if w.access != nil {
			w.access.start(w)
		}
		if w.snapper != nil {
			w.snapper.tool = &operator{process: w.newHost("snapper").newProcess(wire.RoleAdmin)}
			w.snapper.tool.Go(w.snapper.run)
		}
	})
}

// workInParallel is one call that does not end a shared W. A program mostly keeps to the chunk of its mount.
func (f *open) workInParallel() error {
	w := f.m.w
	switch what := w.Rng.IntN(20); {
	case what < 2:
		f.stat()
		return nil
	case what < 4 && w.One(40): // then a mount that is cut off may find the file as it has left it
		w.pausedUntil = w.Now + w.Between(0, 2*sessionLease)
		return nil
	case w.Now < w.pausedUntil:
		w.Sleep(w.pausedUntil - w.Now)
		return f.look(f.place(), w.size())
	case what < 4:
		return f.fsync(w.One(3))
	case what < 8:
		return f.write(f.place(), w.size(), false)
	}
	off := uint64(f.m.host.n%3) * chunk.Size
	if !w.One(4) { // else it may be coded
		off += uint64(w.Rng.IntN(window / 2))
	}
	return f.write(off, w.size(), false)
}

// writeAt is pwrite(2). Under a shared W each chunk gets its part by itself.
func (f *open) writeAt(off uint64, p []byte) error {
	if !f.m.admit(nil) {
		return status.ReadOnly
	}
	defer f.m.endChange()
	for len(p) > 0 {
		err := f.proto.EnterAt(forever, off)
		if f.unlock(); err != nil {
			return err
		}
		n := uint64(len(p))
		if f.caps.Shared() {
			n = min(n, chunk.Size-off%chunk.Size)
		} else {
			f.check()
		}
		f.write1(off, p[:n:n])
		f.proto.Leave(inode.W)
		off, p = off+n, p[n:]
	}
	return f.complaint()
}

// yieldChunk answers wire.RecallChunk.
func (m *mount) yieldChunk(msg *wire.RecallChunk, answer func()) {
	m.Go(func() {
		m.file(msg.Ino).proto.YieldChunk(msg)
		m.w.stats.Shared.Yields++
		answer()
		m.w.moment()
	})
}

// tally counts what the hand-overs of chunks cost.
type tally struct {
	leases, syncs int // requests to the master; rounds of requests to replicas
	recoveries    int // of leases
}

// checkRequest precedes a request of package fileproto.
func (m *mount) checkRequest(req wire.Message) {
	switch req := req.(type) {
	case *wire.Lease:
		m.w.tally.leases++
	case *wire.Commit:
		for _, told := range req.Files {
			f := m.file(told.Ino)
			for _, index := range told.Yielded {
				inside := func(g *cachedPage) bool { return g.off/chunk.Size == uint64(index) }
				if f.proto.MayWrite(index) || slices.ContainsFunc(f.cache.pages, inside) {
					m.w.Failf("%s passes on chunk %d of inode %d, which it still writes or caches", m.host, index, f.ino)
				}
			}
		}
	}
}

// countLeaseEnd follows an operation of the changelog.
func (w *world) countLeaseEnd(op state.Op) {
	switch op := op.(type) {
	case *state.LeaseDrop:
		w.tally.recoveries++
	case *state.SharedCommit:
		if f := op.Files[0]; f.Mtime == math.MinInt64 && f.Ended[0].Chunk != 0 { // else a recovery counts pages
			w.stats.Shared.Returned++
		}
	}
}

// wroteShared precedes wrote for a write under a shared W. Those who have written the chunk before have delivered that.
func (t *truth) wroteShared(m *mount, ino inode.Ino, off uint64) {
	f, stats := t.files[ino], &t.w.stats.Shared
	f.settle(func(c *change) bool { return c.by != m && c.shared && c.sameChunk(off) && !c.doubtful() })
	if stats.Writes++; slices.ContainsFunc(f.open, func(c *change) bool { return c.by != m && c.shared && !c.doubtful() }) {
		stats.Beside++
	}
}

func (c *change) sameChunk(off uint64) bool { return c.off/chunk.Size == off/chunk.Size }
