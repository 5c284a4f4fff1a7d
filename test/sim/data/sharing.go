package data

import (
	"fmt"
	"io"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// "Every call ends, whatever other mounts do." Several mounts keep appending, to one file or each to its own, while the
// first mount reads or lists the directory. Nothing fails, so a call has no excuse: it waits for each mount that is ahead
// of it, and for no mount that comes later.

const (
	sharingLength = 700 * seed.Ms    // for which the programs run
	longestCall   = 10_000 * seed.Ms // kernels and disks stall now and then, so time only tells of a hang
	appendBytes   = 16
)

// sharing knows the calls that programs are waiting in.
type sharing struct {
	w     *world
	calls []*sharedCall // the oldest first
	over  bool

	reopen bool // writers close their file after each append, as a shell does, so that a listing revokes W
}

type sharedCall struct {
	what      string
	began     seed.Nanos
	handOvers map[inode.Ino]int // revocations of a file that were answered since
}

// RunWithSharing is Run for a world of contending mounts. One in five is a world of Run instead, whose programs are so
// busy that faults meet minimum hold times.
func RunWithSharing(n uint64, trace io.Writer) (Stats, error) {
	if n%5 == 0 {
		return play(n, trace, func(w *world) {
			w.draw(n)
			w.plan.mounts, w.plan.files, w.plan.think = 3, 1, 500*seed.Us
			w.plan.length, w.plan.pause = 2500*seed.Ms, 200*seed.Ms
			w.start()
		})
	}
	return playSharing(n, trace, func(w *world) {
		w.plan.mounts = 4 + w.Rng.IntN(2)
		w.plan.think = pick(w, []seed.Nanos{400 * seed.Us, 2 * seed.Ms})
		w.plan.disk = pick(w, []seed.Nanos{0, 0, 2 * seed.Ms})
		if n%2 == 1 {
			w.plan.files, w.sharing.reopen = w.plan.mounts-1, n%4 == 1
		}
	})
}

// playSharing runs a world whose plan draw completes: with one file for all writers, or one for each.
func playSharing(n uint64, trace io.Writer, draw func(*world)) (Stats, error) {
	w := &world{}
	r, err := seed.Play(n, trace, func(r *seed.Run) {
		w.Run, w.sharing = r, &sharing{w: w}
		defer w.end()
		w.startCalm(draw)
		w.sharing.run()
		w.finish()
	})
	return w.outcome(r), err
}

// startCalm starts a cluster without faults and programs, whose plan draw completes.
func (w *world) startCalm(draw func(*world)) {
	const never = 1 << 30
	w.plan = plan{
		age: 1000 * seed.Ms, masters: 1, servers: 2, files: 1, goal: 2, notes: true,
		hiccup: never, moment: never, crisis: never, pairs: never, copy: never, wrong: never,
	}
	draw(w)
	w.startServers()
	for i := range w.plan.mounts {
		w.mounts = append(w.mounts, w.newHost(fmt.Sprint("mount ", i+1)).startMount(i))
	}
	w.mounts[0].Go(w.makeFiles)
	w.Pass(1500*seed.Ms, nil)
}

// run lets the programs work, and waits for their last calls.
func (s *sharing) run() {
	w := s.w
	for i, m := range w.mounts[1:] {
		m.Go(func() { s.appender(m, w.files[i%len(w.files)]) })
	}
	w.mounts[0].Go(func() { s.watcher(w.mounts[0]) })
	for end := w.Now + sharingLength; !s.over || len(s.calls) > 0; s.over = w.Now >= end {
		w.Pass(100*seed.Ms, func() {
			if len(s.calls) > 0 && w.Now-s.calls[0].began > longestCall {
				w.Failf("%s does not end%s", s.calls[0].what, w.waiting())
			}
		})
	}
}

func (s *sharing) appender(m *mount, ino inode.Ino) {
	f, what := m.openFile(ino), fmt.Sprintf("%s: an append to file %d", m.host, ino)
	for !s.over {
		s.call(what, func() error { return f.write(0, appendBytes, true) })
		if s.reopen {
			f.close()
		}
		if s.w.Sleep(s.w.Between(0, s.w.plan.think)); s.reopen {
			f = m.openFile(ino)
		}
	}
	f.close()
}

// watcher opens and reads the file of all, or lists the files of the writers.
func (s *sharing) watcher(m *mount) {
	w := s.w
	for w.Sleep(30 * seed.Ms); !s.over; w.Sleep(w.Between(0, 100*seed.Ms)) {
		if len(w.files) > 1 {
			s.call("a listing", func() error { return m.do(&wire.ReadDir{Ino: inode.Root}, &wire.ReadDirReply{}, nil) })
			continue
		}
		f := m.openFile(w.files[0])
		s.call("a read", func() error { return f.look(0, pageSize) })
		f.close()
	}
}

// call makes a call that must succeed.
func (s *sharing) call(what string, do func() error) {
	c := &sharedCall{what: what, began: s.w.Now}
	s.calls = append(s.calls, c)
	s.w.stats.Ops++
	if err := do(); err != nil {
		s.w.Failf("%s: %v", what, err)
	}
	s.calls = slices.DeleteFunc(s.calls, func(o *sharedCall) bool { return o == c })
}

// handedOver is called when a mount answers a wire.Recall. s may be nil. A call may see a revocation of its own mount, and
// two of each other one: W for a reader, and then R for a writer.
func (s *sharing) handedOver(m *wire.Recall) {
	if s == nil {
		return
	}
	for _, c := range s.calls {
		if c.handOvers == nil {
			c.handOvers = map[inode.Ino]int{}
		}
		for _, item := range m.Items {
			if c.handOvers[item.Ino]++; c.handOvers[item.Ino] > 2*len(s.w.mounts) {
				s.w.Failf("%s starves: file %d has changed hands %d times since it began", c.what, item.Ino, c.handOvers[item.Ino])
			}
		}
	}
}
