package master

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/wire"
)

// crowdRequests is how many requests of each kind a crowd sends.
const crowdRequests = 48_000

// BenchmarkSerial prints the processor time that the master's serial stages spend on a request, the kernel's included:
//
//	go test -run '^$' -bench Serial -benchtime 1x ./master
//
// "loop" is the loop's thread, "journal" all goroutines of the journal of one voter, and "all" the whole process with
// the played mounts. Each mount changes a directory of its own, and all look up the same files, which have a chunk.
func BenchmarkSerial(b *testing.B) {
	for _, size := range []struct{ mounts, depth int }{{16, 64}, {1000, 4}} {
		b.Run(fmt.Sprintf("mounts=%d", size.mounts), func(b *testing.B) {
			for b.Loop() {
				newCrowd(b, size.mounts, size.depth).work()
			}
		})
	}
}

// crowd is a master with mounts that each keep depth requests under way.
type crowd struct {
	b      *testing.B
	m      *Master
	mounts []*mount
	dirs   []inode.Ino
	depth  int
}

func newCrowd(b *testing.B, mounts, depth int) *crowd {
	m, first := benchMaster(b)
	first.must(&wire.SetAttr{Ino: inode.Root, Valid: inode.SetTrash, Trash: 3600}, &wire.AttrReply{})
	c := &crowd{b: b, m: m, depth: depth}
	for i := range mounts {
		mt := dialMountWithout(first.t, m, 0)
		mt.must(&wire.SessionOpen{Host: "host", Mount: "/mnt"}, &mt.session)
		c.mounts, c.dirs = append(c.mounts, mt), append(c.dirs, mt.mkdir(inode.Root, fmt.Sprint("d", i)).Ino)
	}
	onLoop(m, func(*loop) { runtime.LockOSThread() })
	return c
}

// work takes files through their lives. Request i comes from mount i modulo their number.
func (c *crowd) work() {
	files := make([]wire.CommitFile, crowdRequests)
	want := wire.Early{Want: true}
	dir := func(i int) inode.Ino { return c.dirs[i%len(c.dirs)] }
	name := func(i int) string { return fmt.Sprint("name-of-file-", i) }
	c.measure("create", func(i int) wire.Message {
		return &wire.Make{
			Parent: dir(i), Name: name(i), What: inode.File, Mode: 0o644, Open: true, Lease: true, Early: want,
		}
	}, func(i int, r *link.Reply) error {
		var e wire.EntryReply
		if err := r.Decode(&e); err != nil {
			return err
		}
		end := wire.LeaseEnd{Chunk: e.Chunks[0].Chunk, Version: e.Chunks[0].Version, Written: true}
		files[i] = wire.CommitFile{Ino: e.Attr.Ino, Size: 5, Mtime: 1, Ended: []wire.LeaseEnd{end}}
		return nil
	})
	c.measure("commit", func(i int) wire.Message { return &wire.Commit{Files: files[i : i+1]} }, succeeded)
	c.measure("unlink", func(i int) wire.Message {
		return &wire.Remove{Parent: dir(i), Name: name(i), Ino: files[i].Ino, Early: want}
	}, succeeded)

	const shared = 199
	for i := range shared {
		ino, loc := c.mounts[0].create(name(i))
		c.mounts[0].finish(ino, loc, 5)
		c.mounts[1].getattr(ino) // ends W
	}
	c.measure("lookup", func(i int) wire.Message {
		return &wire.Lookup{Parent: inode.Root, Name: name(i % shared)}
	}, succeeded)
	c.measure("ping", func(int) wire.Message { return &wire.Ping{} }, succeeded)
	onLoop(c.m, func(l *loop) {
		const ticks = 100
		begun := c.clock(unix.CLOCK_THREAD_CPUTIME_ID)
		for range ticks {
			l.tick()
		}
		c.b.Logf("tick   µs: loop %6.2f", (c.clock(unix.CLOCK_THREAD_CPUTIME_ID)-begun)/ticks)
	})
}

func succeeded(_ int, r *link.Reply) error { return r.Err }

// spent is what a master has used so far; times are microseconds.
type spent struct {
	loop, all      float64
	entries, bytes uint64 // of the changelog
}

func (c *crowd) spent() (s spent) {
	onLoop(c.m, func(*loop) { s.loop = c.clock(unix.CLOCK_THREAD_CPUTIME_ID) })
	s.all, s.entries = c.clock(unix.CLOCK_PROCESS_CPUTIME_ID), c.m.log.Status().Last
	s.bytes = c.m.cfg.Metrics.GetOrCreateCounter("varve_journal_written_bytes_total").Get()
	return s
}

func (c *crowd) clock(id int32) float64 {
	var t unix.Timespec
	if err := unix.ClockGettime(id, &t); err != nil {
		c.b.Error(err)
	}
	return float64(t.Nano()) / float64(time.Microsecond)
}

// measure sends crowdRequests requests, and prints a row.
func (c *crowd) measure(row string, request func(i int) wire.Message, check func(i int, r *link.Reply) error) {
	before := c.spent()
	var wg sync.WaitGroup
	wg.Add(crowdRequests)
	for k, mt := range c.mounts {
		var sent atomic.Int64
		var next func()
		next = func() {
			i := k + int(sent.Add(1)-1)*len(c.mounts)
			if i >= crowdRequests {
				return
			}
			m := request(i)
			mt.number(m)
			mt.conn.Start(m, nil, func(r *link.Reply) {
				defer wg.Done()
				if err := check(i, r); err != nil {
					c.b.Errorf("%s %d: %v", row, i, err)
				}
				r.Free()
				next()
			})
		}
		for range c.depth {
			next()
		}
	}
	wg.Wait()
	after := c.spent()
	text := fmt.Sprintf("%-6s µs: loop %6.2f, all %6.1f", row,
		(after.loop-before.loop)/crowdRequests, (after.all-before.all)/crowdRequests)
	if entries := after.entries - before.entries; entries > 0 {
		text += fmt.Sprintf(", journal %.2f with %d changes in an entry",
			c.journalTime(entries, after.bytes-before.bytes)/crowdRequests, crowdRequests/entries)
	}
	c.b.Log(text)
}

// journalTime is what the process spends while it does nothing but commit entries, each with a sync of its own.
func (c *crowd) journalTime(entries, bytes uint64) float64 {
	must := func(err error) {
		if err != nil {
			c.b.Fatal(err)
		}
	}
	log, err := journal.Open(journal.Config{Dir: c.b.TempDir(), ID: 1, Log: c.m.cfg.Log})
	must(err)
	defer func() { must(log.Close()) }()
	<-log.Committed() // the first entry of its term
	runtime.GC()
	data, begun := make([]byte, bytes/entries), c.clock(unix.CLOCK_PROCESS_CPUTIME_ID)
	for range entries {
		must(log.Propose(data, nil))
		<-log.Committed()
	}
	return c.clock(unix.CLOCK_PROCESS_CPUTIME_ID) - begun
}
