package readahead

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/internal/data/readplan"
)

// TestRecordedDecisions in package reader has recorded sequences of reads for all patterns.

const faultBytes = 256 << 10

// program is a Detector with the conditions under which it reads.
type program struct {
	Detector[program]
	Conditions
}

// see returns whether a read fetches whole blocks, and what its stream reads ahead.
func (p *program) see(off, n, size, most int64) (whole bool, from, to int64) {
	p.Size, p.Most, p.NextStart = size, most, func(int64) int64 { return math.MaxInt64 }
	fetch := p.See(off, n, &p.Conditions)
	return fetch.Whole, fetch.Ahead.From, fetch.Ahead.To
}

func TestReadAheadSequence(t *testing.T) {
	var r program
	const size, most = 64 << 20, 16 << 20
	var upto int64
	for off := int64(0); off < 32<<20; off += 128 << 10 {
		blocks, from, to := r.see(off, 128<<10, size, most)
		if off > 0 && !blocks {
			t.Fatalf("a stream at %d is not noticed", off)
		}
		if to > from {
			if from < upto {
				t.Fatalf("%d..%d is asked for twice", from, upto)
			}
			upto = to
		}
	}
	if upto < 32<<20 || upto > 32<<20+most {
		t.Fatalf("read ahead up to %d", upto)
	}
	var rnd program
	for _, off := range []int64{50 << 20, 3 << 20, 20 << 20, 40 << 20, 10 << 20} {
		if blocks, from, to := rnd.see(off, 4096, size, most); blocks || to > from {
			t.Fatalf("a random read at %d is taken for a stream", off)
		}
	}
}

func TestStripesOnHardDisksAreReadInSpans(t *testing.T) {
	var s program
	s.HDD = true
	s.Width = 4
	for off := int64(0); off < 32<<20; off += Block {
		if _, _, to := s.see(off, Block, 64<<20, 24<<20); to%readplan.MaxLen != 0 || to > off+25<<20 {
			t.Fatalf("a read at %d reads ahead up to %d", off, to)
		}
	}
	if s.stream.upto <= 32<<20 {
		t.Errorf("read ahead up to %d", s.stream.upto)
	}
}

func TestStridedReaderFetchesOnlyItsShare(t *testing.T) {
	for _, n := range []int64{47008, 1 << 20} {
		for _, hosts := range []int64{1, 2, 4, 5} {
			var s program
			for i := range int64(100) {
				blocks, from, to := s.see((i*hosts+hosts-1)*n, n, 1<<40, 16<<20)
				if i > lateFrom && (blocks != (hosts <= 2) || to > from && !blocks) {
					t.Fatalf("read %d of %d bytes by one of %d hosts: whole blocks: %v, ahead: %d", i, n, hosts, blocks, to-from)
				}
			}
		}
	}
}

// TestWindow: how far a stream is ahead after it has read so much.
func TestWindow(t *testing.T) {
	const most = 192 * Block
	for _, c := range []struct {
		name        string
		hdd, waits  bool
		transfer    time.Duration
		read, ahead int64 // MiB
	}{
		{"the head of a file", true, true, 0, 2, 2},
		{"a program that waits for hard disks", true, true, 0, 16, 192},
		{"a slow program", true, false, 0, 64, 16},
		{"a slow network", true, true, 15 * time.Millisecond, 64, 32},
		{"SSDs that keep up", false, false, 0, 64, 2},
	} {
		var s program
		s.HDD = c.hdd
		s.Transfer = int64(c.transfer)
		for i := range c.read {
			_, from, to := s.see(i*Block, Block, 1<<40, most)
			if c.hdd && i > 16 && to > from && (from%RunShort != 0 || to%RunShort != 0) {
				t.Errorf("%s: %d..%d is no whole run", c.name, from, to)
			}
			if c.waits {
				s.Waited += Block
			}
		}
		if got := (s.stream.upto - s.stream.next) / Block; got != c.ahead {
			t.Errorf("%s: %d MiB ahead, want %d", c.name, got, c.ahead)
		}
	}
}

// TestManyStreams: with a small share of memory a stream on hard disks still asks for whole runs before the kernel wants them,
// and what the kernel waits for counts against the share.
func TestManyStreams(t *testing.T) {
	var s program
	s.HDD = true
	s.Waited = 1 << 30
	s.Awaited = 16 * Block
	for i := range int64(64) {
		_, _, to := s.see(i*Block, Block, 1<<40, 24*Block)
		if ahead := s.stream.upto - s.stream.next; i > 0 && (to%RunShort != 0 || ahead <= 0 || ahead > RunShort) {
			t.Fatalf("at MiB %d: %d bytes ahead, up to %d", i, ahead, to)
		}
	}
}

// TestTooManyStreams: with less than a run each, streams read no further ahead than the kernel leaves them room for.
func TestTooManyStreams(t *testing.T) {
	for awaited, want := range []int64{3, 2, 1, 0, 0} {
		var s program
		s.HDD = true
		s.Waited = 1 << 30
		s.Awaited = int64(awaited) * Block
		for i := range int64(8) {
			s.see(i*Block, Block, 1<<40, 3*Block)
		}
		if ahead := max(s.stream.upto-s.stream.next, 0) / Block; ahead != want {
			t.Errorf("%d MiB ahead while %d are awaited, want %d", ahead, awaited, want)
		}
	}
}

// TestLateRequest: a request of the kernel that many others have overtaken does not end the stream; going back for good does.
func TestLateRequest(t *testing.T) {
	var s program
	see := func(i int64) { s.see(i*Block, Block, 1<<40, 16*Block) }
	for i := range int64(40) {
		see(i)
	}
	if see(30); s.stream.next != 40*Block {
		t.Errorf("the stream is at %d", s.stream.next)
	}
	if see(2); s.stream.next != 3*Block {
		t.Errorf("the stream is at %d", s.stream.next)
	}
}

// pagesOf is what the kernel asks for when a program reads n bytes at off.
func pagesOf(off, n int64) (int64, int64) {
	from := off &^ (Page - 1)
	return from, (off+n+Page-1)&^(Page-1) - from
}

// Each record lies in what was read ahead for it, which is little more, and begins where reader.slicePages finds it.
func TestStrideIsForeseen(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		size := 8192 + random.Int64N(recordMost-4*Page)
		distance, first := size*(6+random.Int64N(1000))+random.Int64N(2)*random.Int64N(size), random.Int64N(1<<40)
		var s stride
		var ahead []Range
		for i := range int64(200) {
			off, n := pagesOf(first+i*distance, size)
			if i > strideFrom+1 {
				k := ahead[0]
				if ahead = ahead[1:]; k.From > off || k.From <= off-3*Page || k.To < off+n || k.To-k.From > n+4*Page {
					t.Fatalf("records of %d bytes every %d: number %d is %d+%d, read ahead was %+v", size, distance, i, off, n, k)
				}
			}
			ahead = append(slices.DeleteFunc(ahead, func(k Range) bool { return k.From <= off }), s.see(off, n, 16<<20)...)
		}
	}
}

func TestNoStrideInOtherReads(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var scattered, sequential stride
	for i := range int64(10_000) {
		if scattered.see(random.Int64N(1<<30), Page, 16<<20) != nil || sequential.see(i*Page, Page, 16<<20) != nil {
			t.Fatalf("read %d is taken for part of a stride", i)
		}
	}
}

func TestRangesInOrderAreAStream(t *testing.T) {
	var s, file program
	for place := range int64(20) {
		for _, fault := range []int64{0, 7, 1, 2, 3, 4, 5, 6} {
			if file.Pick(place<<21+fault*faultBytes, faultBytes, func(*program) {}) == &file.Detector && place > ownAfter {
				t.Fatalf("a read of range %d is parted from its stream", place)
			}
			s.see(place<<21+fault*faultBytes, faultBytes, 1<<30, RunLong)
			if s.scatter.length() > 0 {
				t.Fatalf("range %d holds the stream's read-ahead back", place)
			}
		}
	}
}

func TestScatterBoundsItsWaste(t *testing.T) {
	const size, spare = 4 << 30, 64 << 20
	var s scatter
	var read, fetched int64
	for _, place := range rand.New(rand.NewPCG(1, 2)).Perm(size / RunShort) {
		for off := int64(0); off < Block; off += faultBytes {
			if read += faultBytes; s.see(int64(place)*RunShort+off, faultBytes) {
				fetched += int64(len(s.plan(size, RunLong, spare))) * Block
			}
		}
		if fetched > read+spare || fetched > read && read < size/denseShare {
			t.Fatalf("%d MiB were fetched for %d", fetched>>20, read>>20)
		}
	}
	if fetched <= read {
		t.Error("nothing was fetched but the ranges")
	}
	for i := range int64(probesMost + 2) {
		s.see(i<<28, faultBytes)
	}
	if s.length() > 0 {
		t.Error("small records do not end the pattern")
	}
}

func TestCodedRuns(t *testing.T) {
	if short, long := runLength(20<<20, 4), runLength(192<<20, 4); short != RunShort || long != 4*RunShort {
		t.Errorf("runs of %d and %d bytes", short, long)
	}
}
