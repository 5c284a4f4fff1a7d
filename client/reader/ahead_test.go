package reader

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/servers"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/wire"
)

// hardDisks returns a reader of a file of 64 MiB that two servers have on hard disks.
func hardDisks(t *testing.T) (*Reader, *testFile, []*testServer) {
	data := random(chunk.Size)
	at := []*testServer{startServer(t, data), startServer(t, data)}
	at[0].hdd.Store(true)
	at[1].hdd.Store(true)
	r, f := newTestReader(t, func(cfg *Config) { cfg.NoShort = true }, at...)
	r.Limit(Limits{Cache: 128 << 20, Ahead: 8 << 20, AheadHDD: 96 << 20})
	return r, f, at
}

func (r *Reader) readIn(t *testing.T, f File, s *Stream, p []byte, off int) {
	t.Helper()
	f.Lock()
	rd := r.Plan(f, s, p, int64(off))
	f.Unlock()
	if err := rd.Do(bg); err != nil {
		t.Fatal(err)
	}
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(latency.Bound(20 * time.Second)); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("not so: " + what)
		}
	}
}

// TestStreamFromHardDisks: the bytes are right, each is asked for once, and nothing stays pinned.
func TestStreamFromHardDisks(t *testing.T) {
	r, f, at := hardDisks(t)
	s, p := new(Stream), make([]byte, blockSize)
	for off := 0; off < chunk.Size; off += len(p) {
		r.readIn(t, f, s, p, off)
		same(t, p, at[0].data[off:][:len(p)])
	}
	s.Close()
	if n := r.met.requests.Get() - r.met.hedges.Get(); n > 64+1 {
		t.Errorf("%d requests for 64 blocks", n)
	}
	eventually(t, "the file is unpinned", func() bool { return f.pins.Load() == 0 })
}

// TestQueuedRunsEnd: runs that no disk has begun are not read when the program closes the file, or when the capability goes.
func TestQueuedRunsEnd(t *testing.T) {
	for _, revoke := range []bool{false, true} {
		r, f, at := hardDisks(t)
		s, v := new(Stream), &survey{}
		s.hdd.Store(true)
		s.survey = v
		rd := Read{r: r, f: f, stream: s}
		rd.readAhead(0, 32*blockSize, runShort)
		rd.start()
		if revoke {
			r.Forget(f)
		} else {
			s.Close()
		}
		r.disks.surveyed(v, 1, []diskID{{at: f.loc.Replicas[0]}}, 0)
		eventually(t, "the file is unpinned", func() bool { return f.pins.Load() == 0 })
		if n := r.met.requests.Get(); n != 0 || r.cache.size() != 0 || r.cache.streams != 0 {
			t.Errorf("revoked: %v: %d requests, %d bytes, %d streams", revoke, n, r.cache.size(), r.cache.streams)
		}
		same(t, r.read(t, f, 20*blockSize, 100), at[0].data[20*blockSize:][:100])
	}
}

// TestRunOfDamagedReplica: the other replica stands in for the disk that was chosen.
func TestRunOfDamagedReplica(t *testing.T) {
	r, f, at := hardDisks(t)
	at[0].damaged.Store(true)
	s, p := new(Stream), make([]byte, blockSize)
	for off := 0; off < 40*blockSize; off += len(p) {
		r.readIn(t, f, s, p, off)
		same(t, p, at[1].data[off:][:len(p)])
	}
}

// TestScheduler: a disk has one run at a time, takes the oldest that it has a replica of, and first those for which programs wait.
func TestScheduler(t *testing.T) {
	var started []*run
	now := int64(1)
	s := scheduler{start: func(u *run) { started = append(started, u) }, now: func() int64 { return now }, disks: map[diskID]*diskQueue{}}
	first, second := &survey{}, &survey{index: 1}
	var runs []*run
	for i := range 16 {
		u := &run{survey: []*survey{first, second}[i/8]}
		for k := range 8 {
			u.blocks = append(u.blocks, &block{index: uint64(8*i + k)})
		}
		runs = append(runs, u)
	}
	expect := func(what string, pairs ...int) { // run, disk
		t.Helper()
		var got []int
		for _, u := range started {
			got = append(got, slices.Index(runs, u), int(u.disk.id))
		}
		if started = nil; !slices.Equal(got, pairs) {
			t.Fatalf("%s: runs and disks %v, want %v", what, got, pairs)
		}
	}
	finish := func(id uint64, blocks int) {
		for range blocks {
			s.done(s.disks[diskID{id: id}])
		}
	}
	s.add(runs)
	expect("before the surveys")
	s.surveyed(first, 1, []diskID{{id: 1}, {id: 2}}, 0)
	s.surveyed(second, 2, []diskID{{id: 2}, {id: 3}}, 0)
	expect("at first", 0, 1, 1, 2, 8, 3)
	finish(3, 8-refillAt-1)
	expect("within a run")
	finish(3, 1)
	expect("near its end", 9, 3)
	finish(2, 8)
	expect("a disk with both chunks", 2, 2)
	s.hurry(runs[15].blocks[3])
	s.hurry(runs[14].blocks[0])
	s.hurry(runs[13].blocks[0])
	expect("programs wait for busy disks")
	finish(2, 8)
	expect("the first of them", 15, 2)
	now += int64(busyPatience)
	s.hurry(runs[13].blocks[0])
	expect("the disks are stuck", 14, 2, 13, 3)
	s.disks[diskID{id: 1}].overtaken.Store(1)
	finish(1, 8)
	expect("a disk that was too slow")
}

// TestCodedRunsYieldToAWantedOne: a stripe's disks do not get more while a program waits for one of them.
func TestCodedRunsYieldToAWantedOne(t *testing.T) {
	idle, busy := &diskQueue{}, &diskQueue{blocks: refillAt + 1}
	coded := &run{survey: &survey{done: true, width: 2, disks: []*diskQueue{idle, busy}}, blocks: []*block{{}}}
	copied := &run{survey: &survey{done: true, disks: []*diskQueue{busy}}, blocks: []*block{{}}, latest: 2}
	var started []*run
	s := scheduler{start: func(u *run) { started = append(started, u) }, now: func() int64 { return 1 }}
	s.add([]*run{copied, coded})
	if s.done(busy); !slices.Equal(started, []*run{copied, coded}) {
		t.Errorf("%d runs have started, or in the wrong order", len(started))
	}
}

// TestBusyDiskIsWaitedFor: a stream on hard disks asks no second replica while the first server answers, but not for ever.
func TestBusyDiskIsWaitedFor(t *testing.T) {
	r, f := newTestReader(t, nil, startServer(t, random(100)))
	a := attempt{stream: new(Stream), order: r.rank(&f.loc, 0), asked: 1}
	if a.queueTime(hedgeMin) > 0 {
		t.Error("an SSD is waited for")
	}
	a.stream.hdd.Store(true)
	if a.queueTime(hedgeMin) <= 0 {
		t.Error("a hard disk is not waited for")
	}
	eventually(t, "a server that answers is waited for", func() bool {
		a.order[0].Took(0)
		return a.queueTime(3*runPatience) > 0
	})
	if a.queueTime(busyPatience) > 0 {
		t.Error("a disk that hangs is waited for")
	}
}

// TestStreamsShareMemory: streams get equal parts, and blocks that were read go before those that wait for their stream.
func TestStreamsShareMemory(t *testing.T) {
	c, f := newCache(blockSize), &testFile{}
	c.resize(64*blockSize, 48*blockSize)
	streams := make([]Stream, 4)
	for i := range streams {
		c.put(c.makeAhead(f, uint64(i), blockSize, &streams[i]))
	}
	for i := range uint64(100) {
		c.put(load(t, c, f, 10+i))
	}
	if got := c.share(); got != 12*blockSize {
		t.Errorf("each of four streams gets %d bytes", got)
	}
	for i := range 3 {
		c.release(f, &streams[i])
	}
	if got := c.share(); got != 48*blockSize {
		t.Errorf("the last stream gets %d bytes", got)
	}
	c.unread.Oldest.since = time.Now().Add(-2 * unreadFor)
	if c.put(load(t, c, f, 200)); c.streams != 0 {
		t.Error("a program that has paused still counts")
	}
}

// TestSmallFilesFromOneReplica: files that were written together are read from the same server, however the master lists the
// replicas; all files together are spread.
func TestSmallFilesFromOneReplica(t *testing.T) {
	data := random(100)
	r, f := newTestReader(t, nil, startServer(t, data), startServer(t, data))
	first := func(id chunk.ID) string {
		slices.Reverse(f.loc.Replicas)
		return r.rank(&wire.ChunkLoc{Chunk: id, Replicas: f.loc.Replicas}, 0)[0].Addr()
	}
	count := map[string]int{}
	for i := range chunk.ID(200) {
		if first(neighbours+i) != first(neighbours) {
			t.Fatalf("chunk %d is read from another server", i)
		}
		count[first(i*neighbours)]++
	}
	for addr, n := range count {
		if n < 70 || n > 130 {
			t.Errorf("%s has %d of 200", addr, n)
		}
	}
}

// TestReadsPassReadAhead: while a stream's blocks are on their way, other reads get another connection.
func TestReadsPassReadAhead(t *testing.T) {
	at := startServer(t, random(16*blockSize))
	r, f := newTestReader(t, func(cfg *Config) { cfg.NoShort = true }, at)
	v, s := r.cfg.Servers.Get(f.loc.Replicas[0]), new(Stream)
	defer s.Close()
	release := sync.OnceFunc(at.holdReads())
	defer release()
	var reads sync.WaitGroup
	for off := range int64(2) {
		f.Lock()
		rd := r.Plan(f, s, make([]byte, blockSize), off*blockSize)
		f.Unlock()
		reads.Go(func() { _ = rd.Do(bg) })
	}
	eventually(t, "the stream reads ahead", func() bool { return v.Prompt() != servers.Read })
	lane := v.Begin(1)
	if v.End(lane, 1); lane != v.Prompt() {
		t.Errorf("a read goes to lane %d", lane)
	}
	release()
	reads.Wait()
	eventually(t, "reads share the first connection again", func() bool { return v.Prompt() == servers.Read })
}
