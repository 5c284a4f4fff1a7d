package cache

import (
	"cmp"
	"math"
	"slices"
	"testing"

	"github.com/varvefs/varve/fuse/internal/fusetest"
	"github.com/varvefs/varve/fuse/internal/notify"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/fuse/internal/state"
)

func TestGaps(t *testing.T) {
	o := &Inode{}
	if free, locked := o.gaps(WholeInode, 4096); len(locked) > 0 || !slices.Equal(free, []Span{WholeInode}) {
		t.Errorf("an idle inode has %v, %v", free, locked)
	}
	r := o.BeginRead(Span{10000, 10010}, &gofuse.ReadIn{}, func() {})
	w := o.BeginWrite(Span{100, 5000}, false) // only its last page can be locked
	free, locked := o.gaps(WholeInode, 4096)
	if want := []Span{{0, 4096}, {12288, math.MaxInt64}}; !slices.Equal(free, want) {
		t.Errorf("free %v, want %v", free, want)
	}
	if want := []Span{{4096, 8192}, {8192, 12288}}; !slices.Equal(locked, want) {
		t.Errorf("locked %v, want %v", locked, want)
	}
	if w.CarriedOut() {
		t.Error("pages were dropped by nobody")
	}
	r.Arrived()
	w.Answered()
	if _, locked := o.gaps(WholeInode, 4096); len(locked) > 0 {
		t.Errorf("still locked: %v", locked)
	}
	o.BeginWrite(Span{8192, 16384}, true) // all its pages are under write-back
	free, locked = o.gaps(Span{5000, 20000}, 4096)
	if !slices.Equal(free, []Span{{5000, 8192}, {16384, 20000}}) || !slices.Equal(locked, []Span{{8192, 16384}}) {
		t.Errorf("beside mapped pages that are written: free %v, locked %v", free, locked)
	}
	if free, locked = o.gaps(Span{0, 4096}, 4096); !slices.Equal(free, []Span{{0, 4096}}) || len(locked) > 0 {
		t.Errorf("away from them: free %v, locked %v", free, locked)
	}
}

// What is held for one request, for another, and for none must be dropped by itself.
func TestCut(t *testing.T) {
	o := &Inode{}
	f := func(s Span, unit int64, held bool, want ...Span) {
		t.Helper()
		parts, got := o.cut(s, unit)
		slices.SortFunc(parts, func(a, b Span) int { return cmp.Compare(a.Off, b.Off) })
		if got != held || !slices.Equal(parts, want) {
			t.Errorf("%v in units of %d: %v, %v, want %v, %v", s, unit, parts, got, want, held)
		}
	}
	const page, most = 4096, math.MaxInt64
	f(WholeInode, page, false)
	f(WholeInode, hugePage, false)
	o.BeginRead(Span{5 * page, 7 * page}, &gofuse.ReadIn{}, func() {})
	o.BeginWrite(Span{0, 5*page + 10}, false)
	o.BeginWrite(Span{5000, 2*page + 1}, false)
	f(WholeInode, page, true, Span{0, 2 * page}, Span{2 * page, 3 * page}, Span{3 * page, 5 * page}, Span{5 * page, 7 * page}, Span{7 * page, most})
	f(Span{5 * page, 7 * page}, page, true)
	f(Span{6 * page, 7 * page}, page, true)
	f(Span{7 * page, most}, page, false)
	f(WholeInode, hugePage, true, Span{0, hugePage}, Span{hugePage, most})
	f(Span{hugePage, most}, hugePage, false)
	// Beside the READ there may be its folio of 8 pages, or a larger one.
	f(Span{7 * page, 32 * page}, hugePage, true, Span{7 * page, 8 * page}, Span{8 * page, 16 * page}, Span{16 * page, 32 * page})
	f(Span{8 * page, 16 * page}, hugePage, true)
	f(Span{3 * page, 5 * page}, hugePage, true, Span{3 * page, 4 * page}, Span{4 * page, 5 * page})
}

func TestReadWaitsForTheWriteBefore(t *testing.T) {
	o := newInodes().Open(1)
	w := o.BeginWrite(Span{0, 100}, false)
	other := o.BeginRead(Span{100, 200}, &gofuse.ReadIn{}, func() {}) // other bytes
	other.Arrived()
	began := make(chan *PageIO)
	go func() { began <- o.BeginRead(Span{99, 200}, &gofuse.ReadIn{}, func() {}) }()
	fusetest.Eventually(t, "the READ is noted", func() bool {
		_, locked := o.gaps(WholeInode, 4096)
		return len(locked) == 2
	})
	select {
	case <-began:
		t.Fatal("the READ does not wait")
	default:
	}
	w.CarriedOut()
	r := <-began
	r.Fetching()
	if o.refetch() != nil || r.Fetched(1<<30) {
		t.Error("what was fetched before a drop is answered")
	}
	r.Fetching()
	if !r.Fetched(1<<30) || !slices.Equal(o.refetch(), []*PageIO{r}) {
		t.Error("it is not on its way")
	}
}

// pageScript plays drops, READs and a WRITE against the page table.
type pageScript struct {
	o    *Inode
	read *PageIO
}

func (s *pageScript) drop() { s.o.endDrop(s.o.beginDrop(WholeInode), Span{0, math.MaxInt64}) }

func (s *pageScript) fetch(at Span) {
	s.read = s.o.BeginRead(at, &gofuse.ReadIn{}, func() {})
	s.read.Fetching()
}

func (s *pageScript) answer(at Span) {
	s.fetch(at)
	s.read.Fetched(1 << 30)
	s.read.Arrived()
}

func (s *pageScript) wrote() {
	w := s.o.BeginWrite(Span{0, 1}, false)
	w.CarriedOut()
	w.Answered()
}

func TestWhatAWriteMustDrop(t *testing.T) {
	here, there := Span{4096, 8192}, Span{8192, 12288}
	var begun uint64
	for _, c := range []struct {
		what   string
		stale  bool
		before func(*pageScript)
	}{
		{"nothing", false, func(s *pageScript) {}},
		{"a READ, and no drop", false, func(s *pageScript) { s.answer(here) }},
		{"a drop, and no READ", false, func(s *pageScript) { s.drop() }},
		{"a READ behind a drop, long ago", true, func(s *pageScript) { s.drop(); s.answer(here) }},
		{"a READ of other pages", false, func(s *pageScript) { s.drop(); s.answer(there) }},
		{"a READ before a drop", false, func(s *pageScript) { s.answer(here); s.drop() }},
		{"a READ between drops", false, func(s *pageScript) { s.drop(); s.answer(here); s.drop() }},
		{"a READ beside a drop", true, func(s *pageScript) {
			begun = s.o.beginDrop(WholeInode)
			s.answer(here)
			s.o.endDrop(begun, Span{0, 1 << 20})
		}},
		{"a READ before a drop of other pages", true, func(s *pageScript) {
			s.drop()
			s.answer(here)
			s.o.endDrop(s.o.beginDrop(WholeInode), there)
		}},
		{"a READ whose answer is on its way", true, func(s *pageScript) { s.drop(); s.fetch(here); s.read.Fetched(1 << 30) }},
		{"a READ that can fetch again", false, func(s *pageScript) { s.drop(); s.fetch(here) }},
		{"a READ before the last WRITE", false, func(s *pageScript) { s.drop(); s.answer(here); s.wrote() }},
		{"many READs", true, func(s *pageScript) {
			s.drop()
			for i := range int64(2 * fillsKept) {
				s.answer(Span{i * 4096, i*4096 + 4096})
			}
		}},
	} {
		s := &pageScript{o: &Inode{}}
		s.wrote()
		c.before(s)
		w := s.o.BeginWrite(Span{5000, 5100}, false)
		if stale := w.CarriedOut(); stale != c.stale {
			t.Errorf("%s: stale %v", c.what, stale)
		}
		if s.read != nil && c.what == "a READ that can fetch again" && s.read.Fetched(1<<30) {
			t.Error("it does not fetch again")
		}
		if len(s.o.pages.fills) > fillsKept {
			t.Errorf("%d READs are remembered", len(s.o.pages.fills))
		}
	}
}

func TestOnceRunsAfterEachCall(t *testing.T) {
	o := newInodes().Open(1)
	entered, leave := make(chan int), make(chan bool)
	runs := 0
	run := func(*notify.Sender) { runs++; entered <- runs; <-leave }
	first := o.once(run)
	<-entered
	second := o.once(run) // while the first is in work: one more run
	third := o.once(run)  // shares it
	leave <- true
	<-first.Done
	if n := <-entered; n != 2 {
		t.Fatalf("run %d", n)
	}
	leave <- true
	<-second.Done
	<-third.Done
	fourth := o.once(run)
	<-entered
	leave <- true
	<-fourth.Done
	if runs != 3 {
		t.Errorf("%d runs instead of 3", runs)
	}
}

func TestInodes(t *testing.T) {
	tab := newInodes()
	a := tab.Open(5)
	a.Inherit(&state.Handle{})
	if tab.Open(5) != a || tab.Get(5) != a || tab.Get(6) != nil || !a.PageCached() {
		t.Fatal("inodes get mixed up")
	}
	a.Remove(&state.Handle{})
	tab.Close(a)
	if a.PageCached() || tab.Get(5) != a {
		t.Error("the direct handle is gone, too")
	}
	tab.Close(a)
	if tab.Get(5) != nil {
		t.Error("a closed inode is remembered")
	}
}
