package master

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/image"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/wire"
)

func TestRestartKeepsEverything(t *testing.T) {
	t.Parallel()
	for _, clean := range []bool{true, false} {
		t.Run(fmt.Sprint("clean=", clean), func(t *testing.T) {
			dir := t.TempDir()
			m, servers := cluster(t, testConfig(t, dir), 2)
			a := newMount(t, m).keepAlive()
			d := a.mkdir(inode.Root, "d")
			ino, loc := a.create("f")
			write(servers, loc, "data")
			a.finish(ino, loc, 4)
			a.must(&wire.SetXattr{Ino: ino, Name: "user.x", Value: []byte("v")}, &wire.AttrReply{})
			orphan, _ := a.create("gone")
			a.must(&wire.Remove{Parent: inode.Root, Name: "gone", Ino: orphan, Open: true}, &wire.RemoveReply{})
			if clean {
				if err := m.Close(); err != nil {
					t.Fatal(err)
				}
			} else {
				dir = crashCopy(t, dir)
				kill(m)
			}

			m2 := startMaster(t, testConfig(t, dir))
			if m2.Status().Cluster != m.loop.st.Cluster() {
				t.Fatal("the cluster has another identity")
			}
			a2, err := a.again(m2, wire.Held{Ino: ino, Rights: inode.R | inode.W}, wire.Held{Ino: orphan, Open: true})
			if err != nil {
				t.Fatal(err)
			}
			a2.keepAlive()
			if len(a2.session.Kept) != 2 || a2.session.Kept[0].Rights&inode.W == 0 || a2.session.Epoch <= a.session.Epoch {
				t.Fatalf("session taken up: %+v", a2.session)
			}
			if e := a2.lookup(inode.Root, "d"); !e.Found || e.Attr.Ino != d.Ino {
				t.Fatalf("directory: %+v", e)
			}
			if e := a2.lookup(inode.Root, "f"); e.Attr.Size != 4 {
				t.Fatalf("file: %+v", e)
			}
			a2.getattr(orphan)
			servers[0].register(m2)
			servers[1].register(m2)
			var lay wire.LayoutReply
			a2.must(&wire.Layout{Ino: ino, Count: 1}, &lay)
			if len(lay.Chunks) != 1 || len(lay.Chunks[0].Replicas) != 2 || lay.Chunks[0].Version != 1 {
				t.Fatalf("layout: %+v", lay)
			}
			if next := a2.mkdir(inode.Root, "e"); next.Ino == d.Ino {
				t.Fatal("an inode number was given twice")
			}
		})
	}
}

func TestGraceWaitsForMountsThatMayHoldRights(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := startMaster(t, testConfig(t, dir))
	a, b := newMount(t, m), newMount(t, m)
	f := a.mkfile(inode.Root, "f")
	a.acquire(f.Ino, inode.W)
	m.Close()

	m = startMaster(t, testConfig(t, dir))
	b, err := b.again(m)
	if err != nil {
		t.Fatal(err)
	}
	b.keepAlive()
	reply := &wire.AttrReply{}
	get := b.start(&wire.GetAttr{Ino: f.Ino}, reply)
	mk := b.start(&wire.Make{Parent: inode.Root, Name: "g", What: inode.File}, &wire.EntryReply{})
	waits(t, "getattr of what another mount may be writing", get)
	back := make(chan *mount, 1)
	a.before = func(item wire.RecallItem) {
		if item.Ino == f.Ino {
			a := <-back
			a.must(&wire.Commit{Files: []wire.CommitFile{{Ino: f.Ino, Size: 9, Mtime: 1, DropW: true}}}, &wire.CommitReply{})
		}
	}
	a, err = a.again(m, wire.Held{Ino: f.Ino, Rights: inode.R | inode.W, Open: true})
	if err != nil {
		t.Fatal(err)
	}
	back <- a
	a.keepAlive()
	comes(t, "getattr", get)
	comes(t, "make", mk)
	if reply.Attr.Size != 9 {
		t.Fatalf("size %d, not what the other mount had not yet told", reply.Attr.Size)
	}
}

// TestToolsWaitForMounts: a mount that has not come back relies on what a tool is about to change.
func TestToolsWaitForMounts(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := startMaster(t, testConfig(t, dir))
	a := newMount(t, m)
	f := a.mkfile(inode.Root, "f")
	a.getattr(f.Ino)
	kill(m)

	m = startMaster(t, testConfig(t, dir))
	o := newTool(t, m)
	set := make(chan error, 1)
	go func() {
		set <- o.ask(wire.AskSetGoal, wire.GoalArgs{Ino: uint64(f.Ino), Goal: 3}, &wire.GoalReply{})
	}()
	waits(t, "a change of what a missing mount knows", set)
	told := make(chan struct{}, 1)
	a.before = func(item wire.RecallItem) {
		if item.Ino == f.Ino {
			told <- struct{}{}
		}
	}
	a, err := a.again(m, wire.Held{Ino: f.Ino, Rights: inode.R})
	if err != nil {
		t.Fatal(err)
	}
	a.keepAlive()
	comes(t, "the change", set)
	select {
	case <-told:
	default:
		t.Error("the mount was not told")
	}
}

func TestGraceEndsWithTheLease(t *testing.T) {
	t.Parallel()
	slow(t)
	cfg := shortLease(t)
	cfg.SessionKeep = time.Hour
	m := startMaster(t, cfg)
	a, b := newMount(t, m), newMount(t, m)
	f := a.mkfile(inode.Root, "f")
	_ = a
	m.Close()
	m = startMaster(t, cfg)
	b, err := b.again(m)
	if err != nil {
		t.Fatal(err)
	}
	b.keepAlive()
	begun := time.Now()
	b.getattr(f.Ino) // a never comes back
	if took := time.Since(begun); took > latency.Bound(3*time.Second) {
		t.Fatalf("a mount that did not come back held others up for %v", took)
	}
}

// A chunk that nobody has written yet is not missing after a restart; one that was, is.
func TestUnwrittenChunkIsNotMissing(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m, servers := cluster(t, testConfig(t, dir), 3)
	a := newMount(t, m)
	unwritten, _ := a.create("unwritten")
	ino, loc := a.create("lost")
	write(servers, loc, "one ")
	a.finish(ino, loc, 4)
	kill(m)
	for _, s := range servers {
		s.mu.Lock()
		delete(s.copies, loc.Chunk)
		s.mu.Unlock()
	}

	m = startMaster(t, testConfig(t, dir))
	a, err := a.again(m, wire.Held{Ino: unwritten, Rights: inode.R | inode.W, Open: true})
	if err != nil {
		t.Fatal(err)
	}
	a.keepAlive()
	for _, s := range servers {
		s.register(m)
	}
	var st *wire.Status
	eventually(t, "all have told their copies, one is missing", func() bool {
		st = m.Status()
		return st.Chunks.Missing == 1 && !slices.ContainsFunc(st.Servers, func(s wire.ServerStatus) bool { return s.State != "up" })
	})
	if st.Chunks.Total != 2 || st.Chunks.Leased != 1 {
		t.Errorf("%+v", st.Chunks)
	}
}

func TestLeaseOfBeforeARestartGoesOn(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m, servers := cluster(t, testConfig(t, dir), 3)
	a := newMount(t, m)
	ino, loc := a.create("f")
	write(servers, loc, "one ")
	a.finish(ino, loc, 4)
	var l wire.LeaseReply
	a.must(&wire.Lease{Ino: ino, Count: 1}, &l)
	loc = l.Chunks[0] // version 2
	write(servers, loc, "two ")
	// A third server has a copy of before the lease: it must not get into the set.
	third := servers[6-loc.Replicas[0].Server-loc.Replicas[1].Server-1]
	third.wrote(wire.ChunkLoc{Chunk: loc.Chunk, Version: 1}, "one ")
	kill(m)

	m = startMaster(t, testConfig(t, dir))
	a, err := a.again(m, wire.Held{Ino: ino, Rights: inode.R | inode.W, Open: true})
	if err != nil {
		t.Fatal(err)
	}
	a.keepAlive()
	done := a.start(&wire.Lease{Ino: ino, Count: 1}, &l)
	waits(t, "a lease whose copies are not known yet", done)
	for _, s := range servers {
		s.register(m)
	}
	comes(t, "lease", done)
	next := l.Chunks[0]
	if next.Version <= loc.Version || len(next.Replicas) != 2 {
		t.Fatalf("lease: %+v", next)
	}
	for _, r := range next.Replicas {
		if r.Server == third.id {
			t.Fatalf("a copy that has missed writes is in the set: %+v", next)
		}
	}
	write(servers, next, "three")
	a.finish(ino, next, 13)
}

func TestCommitOfALeaseOfBeforeARestart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m, servers := cluster(t, testConfig(t, dir), 2)
	a := newMount(t, m)
	ino, loc := a.create("f")
	write(servers, loc, "data")
	kill(m)
	m = startMaster(t, testConfig(t, dir))
	a, err := a.again(m, wire.Held{Ino: ino, Rights: inode.R | inode.W})
	if err != nil {
		t.Fatal(err)
	}
	a.keepAlive()
	servers[0].register(m)
	a.finish(ino, loc, 4)
	servers[1].register(m)
	eventually(t, "both copies count", func() bool {
		var lay wire.LayoutReply
		a.must(&wire.Layout{Ino: ino, Count: 1}, &lay)
		return len(lay.Chunks[0].Replicas) == 2 && m.Status().Chunks.UnderGoal == 0
	})
}

func TestAtMostOnce(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := startMaster(t, testConfig(t, dir))
	a := newMount(t, m)
	req := &wire.Make{Parent: inode.Root, Name: "f", What: inode.File, Mode: 0o600, Open: true}
	var first, second wire.EntryReply
	a.must(req, &first)
	a.must(req, &second) // the same Seq
	if second.Attr.Ino != first.Attr.Ino || !second.Found || second.Rights&inode.W == 0 {
		t.Fatalf("sent again: %+v", second)
	}
	rm := &wire.Remove{Parent: inode.Root, Name: "f", Ino: first.Attr.Ino, Open: true}
	var removed wire.RemoveReply
	a.must(rm, &removed)
	m.Close()
	m = startMaster(t, testConfig(t, dir))
	b, err := a.again(m)
	if err != nil {
		t.Fatal(err)
	}
	b.keepAlive()
	b.must(rm, &removed)
	if !removed.Orphan && removed.Attr.Ino != first.Attr.Ino {
		t.Fatalf("remove sent again behind a restart: %+v", removed)
	}
	b.fails(&wire.Remove{Parent: inode.Root, Name: "f"}, status.NotFound)
}

// TestLeaseSentAgain: the answer to a Lease was lost with the master that gave it, and the next one is asked before it knows of any
// copy. It must not take that for a lease without copies: nobody could read or write the chunk any more.
func TestLeaseSentAgain(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m, servers := cluster(t, testConfig(t, dir), 2)
	a := newMount(t, m)
	ino, loc := a.create("f")
	write(servers, loc, "data")
	a.finish(ino, loc, 4)
	req, reply := &wire.Lease{Ino: ino, Count: 1}, wire.LeaseReply{}
	a.must(req, &reply)
	kill(m)
	m = startMaster(t, testConfig(t, dir))
	a, err := a.again(m, wire.Held{Ino: ino, Rights: inode.R | inode.W})
	if err != nil {
		t.Fatal(err)
	}
	a.keepAlive()
	for _, s := range servers {
		reply = wire.LeaseReply{}
		if a.must(req, &reply); len(reply.Chunks) > 0 {
			t.Errorf("nobody knows which copies are in the set: %+v", reply.Chunks)
		}
		s.register(m)
	}
	var l wire.LayoutReply
	if a.must(&wire.Layout{Ino: ino, Count: 1}, &l); len(l.Chunks) != 1 || len(l.Chunks[0].Replicas) != 2 {
		t.Errorf("read from %+v", l.Chunks)
	}
	if a.must(&wire.Lease{Ino: ino, Count: 1}, &reply); len(reply.Chunks) != 1 || len(reply.Chunks[0].Replicas) != 2 || reply.Chunks[0].Version <= 2 {
		t.Errorf("write to %+v", reply.Chunks)
	}
}

func TestSentAgainWhileUnderWay(t *testing.T) {
	t.Parallel()
	m := startMaster(t, testConfig(t, t.TempDir()))
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	b.lookup(inode.Root, "f")
	b.set(func() { b.hold = true })
	req := &wire.Make{Parent: inode.Root, Name: "f", What: inode.File}
	old := a.start(req, &wire.EntryReply{})
	waits(t, "make", old)
	a.conn.Close()
	a2, err := a.again(m)
	if err != nil {
		t.Fatal(err)
	}
	a2.keepAlive()
	var e wire.EntryReply
	again := a2.start(req, &e)
	waits(t, "make, sent again", again)
	b.letGo()
	comes(t, "make, sent again", again)
	if !e.Found || e.Attr.Ino != a2.lookup(inode.Root, "f").Attr.Ino {
		t.Fatalf("made %+v", e)
	}
}

// TestManyMountsAndKills lets mounts change the tree while the master is killed
// again and again: whatever was acknowledged must be there.
func TestManyMountsAndKills(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cfg := testConfig(t, dir)
	cfg.ImageEntries = 50
	m := startMaster(t, cfg)
	rounds, mounts := 4, 3
	if testing.Short() {
		rounds = 2
	}
	type made struct {
		name string
		ino  inode.Ino
	}
	acked := make([][]made, mounts)
	all := make([]*mount, mounts)
	for i := range all {
		all[i] = newMount(t, m)
	}
	for round := range rounds {
		var wg sync.WaitGroup
		for i, mt := range all {
			wg.Go(func() {
				for n := 0; ; n++ {
					name := fmt.Sprintf("r%d-m%d-%d", round, i, n)
					var e wire.EntryReply
					if mt.call(&wire.Make{Parent: inode.Root, Name: name, What: inode.File, Mode: 0o600}, &e) != nil {
						return
					}
					acked[i] = append(acked[i], made{name, e.Attr.Ino})
				}
			})
		}
		time.Sleep(100 * time.Millisecond) // the time that changes go on, not a wait for anything
		kill(m)
		wg.Wait()
		m = startMaster(t, cfg)
		for i := range all {
			next, err := all[i].again(m)
			if err != nil {
				t.Fatal(err)
			}
			all[i] = next
		}
		for i := range acked {
			for _, f := range acked[i] {
				if e := all[0].lookup(inode.Root, f.name); !e.Found || e.Attr.Ino != f.ino {
					t.Fatalf("%s was acknowledged as inode %d and is %+v", f.name, f.ino, e)
				}
			}
		}
	}
	total := 0
	for i := range acked {
		total += len(acked[i])
	}
	t.Logf("%d files in %d rounds", total, rounds)
}

// TestImagesFollowTheLog: many small changes fill the changelog's files, whatever the changes
// themselves have: an image comes, and a start has little to read.
func TestImagesFollowTheLog(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir())
	cfg.ImageBytes, cfg.ImageEvery = 1<<20, 100*time.Hour
	m := startMaster(t, cfg)
	mt := newMount(t, m)
	var f wire.EntryReply
	mt.must(&wire.Make{Parent: inode.Root, Name: "f", What: inode.File, Mode: 0o600}, &f)
	newest := func() uint64 {
		list, err := image.List(cfg.Dir)
		if err != nil || len(list) == 0 {
			t.Fatal(list, err)
		}
		return list[0].Index
	}
	begun := newest()
	for i := range 600 {
		mt.must(&wire.SetAttr{Ino: f.Attr.Ino, Valid: wire.SetMode, Mode: uint32(i) & 0o777}, &wire.AttrReply{})
	}
	eventually(t, "an image is written", func() bool { return newest() > begun })
	eventually(t, "a start has little to read", func() bool { return m.log.Behind(newest()) < 2*cfg.ImageBytes })
}

// TestLapsedMountComesFirst: a mount that was cut off until its capability went to another one does not get it
// back from the next master because it is the first to ask, whether or not the other one has told of a change yet.
func TestLapsedMountComesFirst(t *testing.T) {
	t.Parallel()
	t.Run("told", func(t *testing.T) { lapsedMountComesFirst(t, true) })
	t.Run("not told", func(t *testing.T) { lapsedMountComesFirst(t, false) })
}

func lapsedMountComesFirst(t *testing.T, told bool) {
	dir := t.TempDir()
	cfg := testConfig(t, dir)
	m := startMaster(t, cfg)
	a, b, c := newMount(t, m), newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	f, g := a.mkfile(inode.Root, "f"), a.mkfile(inode.Root, "g")
	a.acquire(f.Ino, inode.W)
	c.acquire(g.Ino, inode.W)
	a.conn.Close()
	silent := time.Now()
	b.acquire(f.Ino, inode.W) // waits until a's lease has run out
	if told {
		b.must(&wire.Commit{Files: []wire.CommitFile{{Ino: f.Ino, Size: 5, Mtime: 1}}}, &wire.CommitReply{})
	}
	kill(m)

	m = startMaster(t, testConfig(t, dir))
	claim := func(mt *mount, ino inode.Ino, held ...wire.Held) inode.Rights {
		t.Helper()
		mt, err := mt.again(m, append(held, wire.Held{Ino: ino, Rights: inode.R | inode.W})...)
		if err != nil {
			t.Fatal(err)
		}
		for _, k := range mt.session.Kept {
			if k.Ino == ino {
				return k.Rights
			}
		}
		return 0
	}
	if got := claim(a, f.Ino, wire.Lapsed(time.Since(silent)-cfg.SessionLease)); got != 0 { //nolint:staticcheck // as a mount of ff58a91
		t.Errorf("the mount that was cut off has %v", got)
	}
	if got := claim(b, f.Ino); got&inode.W == 0 {
		t.Errorf("the one that had it last has %v", got)
	}
	if got := claim(c, g.Ino); got&inode.W == 0 {
		t.Errorf("a mount whose lease lasts has %v", got)
	}
}

// TestCopiesMadeAfterARestart: under a lease of an earlier master a mount has copies made of which chunkservers tell
// a moment later. Nobody may take their chunk for lost, or for never written, meanwhile.
func TestCopiesMadeAfterARestart(t *testing.T) {
	t.Parallel()
	// begin returns a mount whose first write to a file went out after a restart.
	begin := func(t *testing.T) (*Master, []*fakeChunkd, *mount, inode.Ino, wire.ChunkLoc) {
		dir := t.TempDir()
		m, servers := cluster(t, testConfig(t, dir), 2)
		a := newMount(t, m)
		ino, loc := a.create("f")
		kill(m)
		m = startMaster(t, testConfig(t, dir))
		a, err := a.again(m, wire.Held{Ino: ino, Rights: inode.R | inode.W})
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range servers {
			s.register(m)
		}
		write(servers, loc, "data")
		return m, servers, a, ino, loc
	}
	// lease asks until the chunkservers have said which version their copies have.
	lease := func(t *testing.T, a *mount, ino inode.Ino) (l wire.LeaseReply) {
		eventually(t, "the chunk is leased", func() bool {
			err := a.call(&wire.Lease{Ino: ino, Count: 1}, &l)
			if code := status.CodeOf(err); code != status.OK && code != status.NoServers {
				t.Error(err)
				return true
			}
			return err == nil
		})
		return l
	}
	t.Run("the lease ends and is wanted again", func(t *testing.T) {
		_, _, a, ino, loc := begin(t)
		a.keepAlive()
		a.finish(ino, loc, 4)
		l := lease(t, a, ino)
		if got := l.Chunks[0]; got.Chunk != loc.Chunk || got.Version != 2 || len(got.Replicas) == 0 {
			t.Errorf("lease: %+v", got)
		}
	})
	t.Run("the lease ends and is wanted again while chunkservers list their copies", func(t *testing.T) {
		dir := t.TempDir()
		m, servers := cluster(t, testConfig(t, dir), 2)
		a := newMount(t, m)
		ino, loc := a.create("f")
		kill(m)
		m = startMaster(t, testConfig(t, dir))
		a, err := a.again(m, wire.Held{Ino: ino, Rights: inode.R | inode.W})
		if err != nil {
			t.Fatal(err)
		}
		a.keepAlive()
		for _, s := range servers {
			if err := s.enter(m); err != nil {
				t.Fatal(err)
			}
		}
		write(servers, loc, "data") // which is in no list any more
		a.finish(ino, loc, 4)
		var l wire.LeaseReply
		leased := a.start(&wire.Lease{Ino: ino, Count: 1}, &l)
		a.must(&wire.Ping{}, nil) // so the request waits at the master when the lists end
		for _, s := range servers {
			if err := s.conn.Call(t.Context(), &wire.Report{Last: true}, nil, nil); err != nil {
				t.Fatal(err)
			}
		}
		if err := result(t, "the lease", leased); status.CodeOf(err) == status.NoServers {
			l = lease(t, a, ino)
		} else if err != nil {
			t.Fatal(err)
		}
		if len(l.Chunks) != 1 || l.Chunks[0].Chunk != loc.Chunk || len(l.Chunks[0].Replicas) == 0 {
			t.Errorf("lease: %+v", l)
		}
	})
	t.Run("the lease is renewed", func(t *testing.T) {
		_, servers, a, ino, loc := begin(t)
		a.keepAlive()
		var l wire.LeaseReply
		a.must(&wire.Lease{Ino: ino, Count: 1}, &l)
		got := l.Chunks[0]
		if got.Chunk != loc.Chunk || got.Version < 2 || len(got.Replicas) != 2 {
			t.Errorf("lease: %+v", got)
		}
		for _, s := range servers {
			if c, _ := s.copyOf(loc.Chunk); c.version != got.Version {
				t.Errorf("a copy with the writer's bytes is at version %d, not in the lease", c.version)
			}
		}
	})
	t.Run("the lease is renewed after an order that the changelog does not know", func(t *testing.T) {
		_, servers, a, ino, loc := begin(t)
		a.keepAlive()
		for _, s := range servers {
			s.mu.Lock()
			s.copies[loc.Chunk].version = loc.Version + 5
			s.mu.Unlock()
		}
		var l wire.LeaseReply
		a.must(&wire.Lease{Ino: ino, Count: 1}, &l)
		got := l.Chunks[0]
		if c, _ := servers[0].copyOf(loc.Chunk); got.Chunk != loc.Chunk || got.Version <= loc.Version+5 || c.version != got.Version {
			t.Errorf("lease: %+v, the copies are at version %d", got, c.version)
		}
	})
	t.Run("the mount dies", func(t *testing.T) {
		m, _, a, ino, loc := begin(t)
		a.must(&wire.Commit{Files: []wire.CommitFile{{Ino: ino, Size: 4, Mtime: 1}}}, &wire.CommitReply{})
		a.must(&wire.SessionClose{}, nil)
		b := newMount(t, m).keepAlive()
		var lay wire.LayoutReply
		eventually(t, "the lease has ended", func() bool {
			b.must(&wire.Layout{Ino: ino, Count: 1}, &lay)
			return len(lay.Chunks) == 0 || lay.Chunks[0].Version == lay.Chunks[0].Min
		})
		if len(lay.Chunks) != 1 || lay.Chunks[0].Chunk != loc.Chunk || len(lay.Chunks[0].Replicas) != 2 {
			t.Errorf("layout: %+v", lay)
		}
	})
}

// A chunk is not called gone because its copies, made under an earlier leader's lease, have yet to be reported.
func TestLayoutAwaitsNewCopiesAfterARestart(t *testing.T) {
	t.Parallel()
	cfg := patientConfig(t)
	m, servers := cluster(t, cfg, 2)
	a := newMount(t, m)
	ino, loc := a.create("f")
	m = nextLeader(t, m, cfg)
	for _, s := range servers {
		s.register(m)
	}
	a, err := a.again(m, wire.Held{Ino: ino, Rights: inode.R | inode.W})
	if err != nil {
		t.Fatal(err)
	}
	write(servers, loc, "new")
	ended := []wire.LeaseEnd{{Chunk: loc.Chunk, Version: loc.Version, Written: true}}
	a.must(&wire.Commit{Files: []wire.CommitFile{{Ino: ino, Size: 3, Mtime: 1, Ended: ended}}}, nil)
	var got wire.LayoutReply
	if a.must(&wire.Layout{Ino: ino, Count: 1}, &got); got.Chunks[0].Gone {
		t.Errorf("%+v", got.Chunks[0])
	}
}
