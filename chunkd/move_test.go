package chunkd

import (
	"bytes"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// moveCase is a server with two disks, of which the first has chunk 1.
type moveCase struct {
	*user
	m        *testMaster
	from, to *disk
	bytes    []byte
}

func newMoveCase(t *testing.T) *moveCase {
	m := newMaster(t)
	s := start(t, m, t.TempDir(), t.TempDir())
	c := &moveCase{user: use(t, s), m: m, from: s.shelf.all()[0], to: s.shelf.all()[1], bytes: data(100_000, 1)}
	c.write(wire.Write{Chunk: 1, Create: true, Sync: true, Disks: []uint64{c.from.id}}, c.bytes)
	return c
}

func (c *moveCase) order(to *disk, ids ...chunk.ID) (reply wire.ReplicateManyReply) {
	m := &wire.MoveCopies{Epoch: 7, Disks: []uint64{to.id}, Copies: asTheyAre(c.s, ids)}
	if err := c.m.order(c.s, m, &reply); err != nil {
		c.t.Error(err)
	}
	return reply
}

// asTheyAre gives chunks the versions that a server has of them.
func asTheyAre(s *Server, ids []chunk.ID) (copies []wire.Copy) {
	for _, id := range ids {
		_, info, _ := s.shelf.find(id)
		copies = append(copies, wire.Copy{Chunk: id, Version: info.Version})
	}
	return copies
}

// hookedHost calls functions between the steps of a move.
type hookedHost struct {
	*orderHost
	staged, committed func()
}

func (h hookedHost) Hold(id chunk.ID, check func(*replica.Fence) error) error {
	if h.staged != nil {
		h.staged()
	}
	return h.orderHost.Hold(id, check)
}

func (h hookedHost) Moving(ids []chunk.ID) {
	if h.orderHost.Moving(ids); h.committed != nil {
		h.committed()
	}
}

// moveWith moves chunks without an order.
func moveWith(s *Server, hooks hookedHost, from, to *disk, ids ...chunk.ID) map[chunk.ID]error {
	hooks.orderHost = &orderHost{fence: s.fence, s: s, ctx: s.ctx, disks: s.shelf.lookup.Load()}
	return replica.Move(hooks, orderDisk{hooks.orderHost, from}, orderDisk{hooks.orderHost, to}, asTheyAre(s, ids))
}

// onlyOn checks that one disk of a server has a chunk, and no other.
func onlyOn(t testing.TB, s *Server, id chunk.ID, want *disk) {
	t.Helper()
	for _, d := range s.shelf.alive() {
		if _, has := d.store.Stat(id); has != (d == want) {
			t.Fatalf("disk %s has chunk %v: %t", d.path, id, has)
		}
	}
}

func TestMoveOrder(t *testing.T) {
	c := newMoveCase(t)
	s, note, far := c.s, wire.Note{Size: 7, Mtime: 8}, data(2<<20+5, 2)
	must(t, c.m.order(s, &wire.Clone{Epoch: 7, From: 1, Version: 1, To: 2, ToVersion: 3}, nil))
	c.write(wire.Write{Chunk: 1, Off: 9<<20 + 1}, far[:1<<20])
	must(t, c.noted(wire.Write{Chunk: 1, Off: 20 << 20, Sync: true}, far[:10], note))
	before, _ := c.from.store.Stat(1)
	used := c.from.store.Space().Used

	want := wire.ReplicateManyReply{Codes: []status.Code{status.OK, status.NoChunk}, Disks: []uint64{c.to.id, 0}}
	for range 2 { // an order may be repeated
		if got := c.order(c.to, 1, 9); !reflect.DeepEqual(got, want) {
			t.Fatalf("%+v, want %+v", got, want)
		}
	}
	onlyOn(t, s, 1, c.to)
	onlyOn(t, s, replica.NoteOf(1), c.to)
	onlyOn(t, s, 2, c.from)
	if after, _ := c.to.store.Stat(1); after != before || c.to.store.Space().Used > used+4096 {
		t.Errorf("%+v in %d bytes has become %+v in %d", before, used, after, c.to.store.Space().Used)
	}
	c.want(1, 1, 0, c.bytes)
	c.want(1, 1, 9<<20+1, far[:1<<20])
	c.want(2, 3, 0, c.bytes)
	eventually(t, "the master knows the disk", func() bool { k, _ := c.m.reported(s, 1); return k.Disk == c.to.id })
	if got := noteFrom(t, c.m, s, 1); got.Note != note || got.Noted != 1 {
		t.Errorf("the note is %+v", got)
	}
	if a, b := c.from.state().Chunks, c.to.state().Chunks; a != 1 || b != 1 {
		t.Errorf("the disks count %d and %d chunks", a, b)
	}
}

func TestMoveIsCancelled(t *testing.T) {
	order := func(m wire.Message) func(*moveCase) {
		return func(c *moveCase) {
			if err := c.m.order(c.s, m, nil); err != nil {
				c.t.Error(err)
			}
		}
	}
	for name, during := range map[string]func(*moveCase){
		"write":   func(c *moveCase) { c.write(wire.Write{Chunk: 1}, data(10, 2)) },
		"version": order(&wire.SetVersion{Epoch: 7, Chunk: 1, Min: 1, Max: 1, Version: 2}),
		"delete":  order(&wire.Delete{Epoch: 7, Copies: []wire.Copy{{Chunk: 1, Version: 1}}}),
		"clone":   order(&wire.Clone{Epoch: 7, From: 1, Version: 1, To: 2, ToVersion: 1}),
		"digest":  order(&wire.Digest{Epoch: 7, Chunk: 1}),
		"damage":  func(c *moveCase) { c.s.damaged(c.from, badBlocks, 1) },
		"reserve": func(c *moveCase) { _ = c.s.reserved.set(1, 100, c.s.shelf, choice{}) },
		"target":  func(c *moveCase) { c.to.fail(syscall.EIO) },
	} {
		t.Run(name, func(t *testing.T) {
			c := newMoveCase(t)
			if moveWith(c.s, hookedHost{staged: func() { during(c) }}, c.from, c.to, 1)[1] == nil {
				t.Fatal("the chunk has moved")
			}
			if name == "delete" {
				c.from = nil
			}
			onlyOn(t, c.s, 1, c.from)
		})
	}
}

// A lease was granted and used after the order had left. A copy that the move left behind could miss its later writes.
func TestNoMoveAtAnotherVersion(t *testing.T) {
	c := newMoveCase(t)
	c.write(wire.Write{Chunk: 1, Min: 1, Version: 2}, c.bytes)
	var reply wire.ReplicateManyReply
	m := &wire.MoveCopies{Epoch: 7, Disks: []uint64{c.to.id}, Copies: []wire.Copy{{Chunk: 1, Version: 1}}}
	if must(t, c.m.order(c.s, m, &reply)); reply.Codes[0] != status.Busy {
		t.Errorf("%+v", reply)
	}
	onlyOn(t, c.s, 1, c.from)
}

func TestDamageDoesNotMove(t *testing.T) {
	c := newMoveCase(t)
	damage(t, c.from.path, c.bytes[50_000:][:100])
	if got := c.order(c.to, 1); got.Codes[0] != status.Corrupt {
		t.Fatalf("%+v", got)
	}
	onlyOn(t, c.s, 1, c.from)
	eventually(t, "the damage is reported", func() bool { _, damaged := c.m.counts(1); return damaged > 0 })
}

// TestWriteWaitsForMove: a write that comes while both disks have the chunk goes to the new one.
func TestWriteWaitsForMove(t *testing.T) {
	c, p := newMoveCase(t), data(5000, 2)
	written := make(chan error, 1)
	failed := moveWith(c.s, hookedHost{committed: func() {
		go func() {
			_, err := c.send(wire.Write{Chunk: 1, Sync: true}, p)
			written <- err
		}()
		eventually(t, "the write has come", func() bool { return c.s.met.queue.Load() > 0 || len(written) > 0 })
		use(t, c.s).want(1, 1, 0, c.bytes)
	}}, c.from, c.to, 1)
	if err := <-written; err != nil || len(failed) > 0 {
		t.Fatal(err, failed)
	}
	onlyOn(t, c.s, 1, c.to)
	c.want(1, 1, 0, p)
}

// TestReadFollowsMove: a read waits for its disk while the chunk leaves that.
func TestReadFollowsMove(t *testing.T) {
	c := newMoveCase(t)
	moved := make(chan struct{})
	for range readLane {
		c.from.reads.run(func() { <-moved })
	}
	read := make(chan []byte)
	go func() {
		p, _ := c.read(1, 1, 0, uint32(len(c.bytes)))
		read <- p
	}()
	eventually(t, "the read waits", func() bool {
		c.from.reads.mu.Lock()
		defer c.from.reads.mu.Unlock()
		return c.from.reads.Queued()
	})
	c.order(c.to, 1)
	if close(moved); !bytes.Equal(<-read, c.bytes) {
		t.Error("the read has failed")
	}
	onlyOn(t, c.s, 1, c.to)
}

// TestMovesBesideReadsAndWrites: no request fails, and each read has the last write.
func TestMovesBesideReadsAndWrites(t *testing.T) {
	c := newMoveCase(t)
	var rounds atomic.Int64
	var mover sync.WaitGroup
	defer mover.Wait()
	const enough = 30
	mover.Go(func() {
		for disks := []*disk{c.to, c.from}; rounds.Load() < enough && !t.Failed(); {
			if reply := c.order(disks[0], 1); slices.Equal(reply.Codes, []status.Code{status.OK}) {
				slices.Reverse(disks)
				rounds.Add(1)
			}
		}
	})
	for i, last := uint64(0), int64(-1); rounds.Load() < enough; i++ {
		if now := rounds.Load(); now != last && i%4 == 0 { // once for each move, at some moment of it
			last, c.bytes = now, data(20_000, i)
			c.write(wire.Write{Chunk: 1, Sync: i%8 == 0}, c.bytes)
		}
		c.want(1, 1, 0, c.bytes)
		c.sync(1)
		if _, err := c.places(1, 0, 4096); status.CodeOf(err) != status.Busy { // while the copy is not on its disk yet
			must(t, err)
		}
	}
}

func TestNewDiskFills(t *testing.T) {
	const chunks, size = 60, 256 << 10
	m, a, b, other := newMaster(t), t.TempDir(), t.TempDir(), t.TempDir()
	m.noted = map[chunk.ID]chunk.Version{2: 1} // under lease
	cfg := testConfig(t, m, a)
	cfg.Rebalance = 100
	s := startWith(t, cfg)
	ready(t, s)
	u := use(t, s)
	for id := chunk.ID(1); id <= chunks; id++ {
		u.write(wire.Write{Chunk: id, Create: true, Sync: id == 1}, data(size, uint64(id)))
	}
	must(t, m.order(s, &wire.Clone{Epoch: 7, From: 1, Version: 1, To: 100, ToVersion: 1}, nil))
	must(t, s.Reload([]string{a, b, other + " [other]"}))
	eventually(t, "the new disk has nearly half", func() bool {
		return s.Stats().Disks[1].Chunks >= chunks/2-2 && s.met.rebalancing.Load() == 0
	})
	if d := s.Stats().Disks; d[1].Chunks > chunks/2+1 || d[2].Chunks != 0 || s.met.moved.Get() != d[1].Chunks {
		t.Errorf("%d chunks have moved: %+v", s.met.moved.Get(), d)
	}
	original, _, _ := s.shelf.find(1)
	onlyOn(t, s, 100, original) // if they have moved, then together, and in the space of one chunk

	must(t, s.Reload([]string{"<" + a, b}))
	eventually(t, "the old disk has only what is being written", func() bool {
		return s.Stats().Disks[0].Chunks <= 1 && s.met.rebalancing.Load() == 0
	})
	onlyOn(t, s, 2, s.shelf.at(a))
	for id := chunk.ID(1); id <= chunks; id++ {
		u.want(id, 1, 0, data(size, uint64(id)))
	}
}
