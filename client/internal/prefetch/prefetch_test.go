package prefetch

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/sched/series"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/wire"
)

const fileSize = 20 << 10

var usual = Limits{Hints: 1 << 18, Window: [needs]int64{4096, 128 << 20, 256, 256, 256}}

// mount is a file system, a cache of it and a Policy. A Batch arrives after the program's next step.
type mount struct {
	*Policy
	rng  *rand.Rand
	now  int64
	tree map[inode.Ino][]wire.DirEntry // the youngest first
	next inode.Ino

	listed, named map[inode.Ino]bool
	has           [needs]map[inode.Ino]bool // fetched and not yet used; for Entries, nothing
	offsets       map[inode.Ino]int
	arriving      []Batch

	waits, fetched, used [needs]int
}

func newMount(seed uint64) *mount {
	m := &mount{
		Policy: New(), rng: rand.New(rand.NewPCG(seed, 0)), tree: map[inode.Ino][]wire.DirEntry{}, next: 1,
		listed: map[inode.Ino]bool{}, named: map[inode.Ino]bool{}, offsets: map[inode.Ino]int{},
	}
	for need := range m.has {
		m.has[need] = map[inode.Ino]bool{}
	}
	m.Limit(usual)
	return m
}

// grow makes a directory with files and, down to a depth, subdirectories. The names are random.
func (m *mount) grow(files, dirs, depth int) inode.Ino {
	m.next++
	ino, list := m.next, []wire.DirEntry{}
	for i := range files + dirs*min(depth, 1) {
		m.next++
		a := inode.Attr{Ino: m.next, Kind: inode.File, Size: fileSize, Nlink: 2}
		if i >= files {
			a.Kind, a.Ino = inode.Dir, m.grow(files, dirs, depth-1)
			a.Size = uint64(len(m.tree[a.Ino]))
		}
		list = append(list, wire.DirEntry{Name: fmt.Sprintf("%xx", m.rng.Uint64()), Attr: a})
	}
	m.tree[ino] = m.shuffled(list)
	return ino
}

func (m *mount) shuffled(list []wire.DirEntry) []wire.DirEntry {
	m.rng.Shuffle(len(list), func(i, k int) { list[i], list[k] = list[k], list[i] })
	return list
}

// step delivers what was asked for before, and sends b.
func (m *mount) step(b Batch) {
	m.now += 1e6
	due := m.arriving
	m.arriving = []Batch{b}
	for _, b := range due {
		for _, page := range b.Pages {
			entries, more := m.page(page)
			m.arriving = append(m.arriving, m.Fetched(m.now, page, entries, more))
		}
		for need, files := range map[Need][]inode.Ino{Bytes: b.Read, Change: b.Write} {
			for _, ino := range files {
				need := need
				if m.tree[ino] != nil {
					need = Names
				}
				m.has[need][ino] = true
				m.fetched[need]++
			}
		}
	}
}

func (m *mount) page(p Page) (entries []wire.DirEntry, more bool) {
	all := m.tree[p.Dir]
	if p.After != "" {
		for name := series.Next(p.After, p.Suffix); len(entries) < p.Max; name = series.Next(name, p.Suffix) {
			i := slices.IndexFunc(all, func(e wire.DirEntry) bool { return e.Name == name })
			if more = i >= 0; !more {
				break
			}
			entries = append(entries, all[i])
		}
	} else {
		if p.First {
			m.offsets[p.Dir] = 0
		}
		entries = all[m.offsets[p.Dir]:min(m.offsets[p.Dir]+p.Max, len(all))]
		m.offsets[p.Dir] += len(entries)
		more = m.offsets[p.Dir] < len(all)
		m.listed[p.Dir] = !more
	}
	for i := range entries {
		m.named[entries[i].Attr.Ino] = true
	}
	m.fetched[Entries] += len(entries)
	return entries, more
}

func (m *mount) list(dir inode.Ino) []wire.DirEntry {
	if !m.listed[dir] {
		m.listed[dir] = true
		m.waits[Entries]++
		m.Listed(dir, m.tree[dir], true)
	}
	m.used[Entries] += len(m.tree[dir]) + pageCost
	m.step(m.List(m.now, dir))
	return slices.Clone(m.tree[dir])
}

func (m *mount) lookup(dir inode.Ino, e *wire.DirEntry) {
	l := Lookup{dir, e.Name, e.Attr.Ino, e.Cookie}
	if m.used[Entries]++; m.named[l.Ino] {
		m.step(m.Hit(m.now, l))
		return
	}
	m.named[l.Ino] = true
	m.waits[Entries]++
	m.step(m.Miss(m.now, l, len(m.tree[dir])))
}

func (m *mount) use(need Need, ino inode.Ino) {
	if m.used[need]++; !m.has[need][ino] {
		m.waits[need]++
	}
	switch delete(m.has[need], ino); need {
	case Bytes:
		m.step(m.Read(m.now, ino, fileSize))
	case Names:
		m.step(m.WriteDir(m.now, ino))
	default:
		m.step(m.Use(m.now, ino, need))
	}
}

// program is how a walk finds its names, and in which order it takes them.
type program struct {
	lists bool
	order func(*mount, []wire.DirEntry) []wire.DirEntry
}

func sortedBy(f func(a, b wire.DirEntry) int) func(*mount, []wire.DirEntry) []wire.DirEntry {
	return func(_ *mount, list []wire.DirEntry) []wire.DirEntry {
		slices.SortStableFunc(list, f)
		return list
	}
}

var (
	inListing  = sortedBy(func(_, _ wire.DirEntry) int { return 0 })
	inNames    = sortedBy(func(a, b wire.DirEntry) int { return cmp.Compare(a.Name, b.Name) })
	inNumbers  = sortedBy(func(a, b wire.DirEntry) int { return cmp.Compare(a.Attr.Ino, b.Attr.Ino) })
	filesFirst = sortedBy(func(a, b wire.DirEntry) int { return cmp.Compare(a.Attr.Kind, b.Attr.Kind) })
)

func backwards(_ *mount, list []wire.DirEntry) []wire.DirEntry {
	slices.Reverse(list)
	return list
}

func (m *mount) walk(p program, dir inode.Ino, visit func(inode.Ino)) {
	list := slices.Clone(m.tree[dir])
	if p.lists {
		list = m.list(dir)
	}
	for _, e := range p.order(m, list) {
		if !p.lists {
			m.lookup(dir, &e)
		}
		if e.Attr.Kind == inode.Dir {
			m.walk(p, e.Attr.Ino, visit)
		} else {
			visit(e.Attr.Ino)
		}
	}
}

func TestWalksRarelyWait(t *testing.T) {
	for name, c := range map[string]struct {
		program
		percent int // of the files for which it may wait
	}{
		"grep -r":       {program{true, inListing}, 2},
		"cp -r":         {program{true, inNumbers}, 2},
		"oldest first":  {program{true, backwards}, 2},
		"sorted tar":    {program{true, inNames}, 2},
		"os.walk":       {program{true, filesFirst}, 5},
		"git":           {program{false, inNames}, 8},
		"in any order":  {program{true, (*mount).shuffled}, 40},
		"list of files": {program{false, backwards}, 8},
	} {
		for shape, size := range map[string][3]int{"deep": {8, 4, 4}, "wide": {100, 30, 1}, "flat": {5000, 0, 0}} {
			for _, need := range []Need{Bytes, Change} {
				m := newMount(1)
				m.walk(c.program, m.grow(size[0], size[1], size[2]), func(ino inode.Ino) { m.use(need, ino) })
				waits, most := m.waits[Entries]+m.waits[need], m.used[need]*c.percent/100
				if need == Change && c.percent == 40 { // its window is small beside a large directory
					most = m.used[need]
				}
				if waits > most || m.fetched[Bytes+Change-need] > 0 {
					t.Errorf("%s, %s, need %d: it waits %v times for %v, and has fetched %v", name, shape, need, m.waits, m.used, m.fetched)
				}
			}
		}
	}
}

func TestFindFetchesOnlyListings(t *testing.T) {
	m := newMount(1)
	m.walk(program{true, inListing}, m.grow(8, 4, 4), func(inode.Ino) {})
	if m.waits[Entries] > len(m.tree)/10 || m.fetched[Bytes]+m.fetched[Change] > 0 {
		t.Errorf("it waits for %d of %d directories, and has fetched %v", m.waits[Entries], len(m.tree), m.fetched)
	}
}

// find | xargs
func TestFilesAreUsedAfterTheWalk(t *testing.T) {
	for _, need := range []Need{Bytes, Change} {
		m, files := newMount(1), []inode.Ino{}
		m.walk(program{true, inListing}, m.grow(8, 4, 4), func(ino inode.Ino) { files = append(files, ino) })
		for _, ino := range files {
			m.use(need, ino)
		}
		if m.waits[need] > len(files)/50 {
			t.Errorf("need %d: it waits for %d of %d files", need, m.waits[need], len(files))
		}
	}
}

// chmod -R changes a directory before it lists it, rm -r after that, and chown -R when it leaves it.
func TestDirectoriesGetWAhead(t *testing.T) {
	for when := range 3 {
		m := newMount(1)
		var walk func(inode.Ino)
		walk = func(dir inode.Ino) {
			steps := []func(){func() { m.list(dir) }, func() {
				for _, e := range m.tree[dir] {
					if m.step(Batch{}); e.Attr.Kind == inode.Dir {
						walk(e.Attr.Ino)
					}
				}
			}}
			for _, step := range slices.Insert(steps, when, func() { m.use(Names, dir) }) {
				step()
			}
		}
		if walk(m.grow(8, 4, 4)); m.waits[Names] > len(m.tree)/10 || m.fetched[Change] > 0 {
			t.Errorf("at step %d: it waits %v times in %d directories, and has fetched %v", when, m.waits, len(m.tree), m.fetched)
		}
	}
}

// chown -R, and then chmod -R.
func TestSecondPassGetsWAgain(t *testing.T) {
	m := newMount(1)
	top := m.grow(100, 5, 1)
	for range 2 {
		m.walk(program{true, inListing}, top, func(ino inode.Ino) { m.use(Change, ino) })
	}
	if m.waits[Change] > m.used[Change]/10 {
		t.Errorf("it waits for %d of %d files", m.waits[Change], m.used[Change])
	}
}

func TestSingleAccessesFetchNothing(t *testing.T) {
	m := newMount(1)
	for _, e := range m.list(m.grow(50, 50, 1)) {
		if e.Attr.Kind == inode.File {
			m.use(Bytes, e.Attr.Ino)
			m.use(Change, e.Attr.Ino)
			break
		}
	}
	if m.step(Batch{}); m.fetched != [needs]int{} {
		t.Errorf("it has fetched %v", m.fetched)
	}
}

func TestOneFileInAHundred(t *testing.T) {
	for _, size := range [][3]int{{8, 4, 5}, {100, 100, 1}, {10000, 0, 0}} {
		m, seen := newMount(1), 0
		m.walk(program{true, inListing}, m.grow(size[0], size[1], size[2]), func(ino inode.Ino) {
			if seen++; seen%100 == 0 {
				m.use(Bytes, ino)
			}
		})
		if m.fetched[Bytes] > m.used[Bytes]/10 {
			t.Errorf("%v: %d files were fetched for %d", size, m.fetched[Bytes], m.used[Bytes])
		}
	}
}

// Four hosts have filled a directory at the same time, and a program reads what one of them has written.
func TestFilesOfOneWriter(t *testing.T) {
	const files, writers, run = 8000, 4, 50
	m := newMount(1)
	dir := m.grow(files, 0, 0)
	list := m.tree[dir]
	for i := range files {
		list[files-1-i].Attr.Ino = inode.Ino((1+i/run%writers)*files + i)
	}
	for _, e := range inNumbers(m, m.list(dir))[:files/writers] {
		m.use(Bytes, e.Attr.Ino)
	}
	if m.waits[Bytes] > m.used[Bytes]/50 || len(m.has[Bytes]) > horizon {
		t.Errorf("it waits for %d of %d files, and %d were fetched in vain", m.waits[Bytes], m.used[Bytes], len(m.has[Bytes]))
	}
}

// Of a shuffled set that is much larger than the cache, what is fetched would be gone before it is read.
func TestLargeShuffledSetIsLeftAlone(t *testing.T) {
	m := newMount(1)
	m.Limit(Limits{Hints: usual.Hints, Window: [needs]int64{Bytes: 100 * fileSize}})
	for _, e := range m.shuffled(m.list(m.grow(10000, 0, 0)))[:5000] {
		m.use(Bytes, e.Attr.Ino)
	}
	if m.fetched[Bytes] > m.used[Bytes]/10 {
		t.Errorf("%d files were fetched for %d", m.fetched[Bytes], m.used[Bytes])
	}
}

func TestShuffledFilesAreLocated(t *testing.T) {
	const files = 10000
	m, located, waits := newMount(1), map[inode.Ino]bool{}, 0
	m.Limit(Limits{Hints: usual.Hints, Window: [needs]int64{Bytes: 100 * fileSize}})
	for i, e := range m.shuffled(m.list(m.grow(files, 0, 0))) {
		if !located[e.Attr.Ino] {
			waits++
		}
		for _, ino := range m.Read(m.now, e.Attr.Ino, fileSize).Locate {
			if located[ino] || i < files/100 {
				t.Fatalf("after %d reads, file %d is located again or too soon", i, ino)
			}
			located[ino] = true
		}
	}
	if waits > files/8 {
		t.Errorf("%d of %d reads wait for the location", waits, files)
	}
}

// An interpreter loads some of the modules in a directory, and a loader of samples jumps between directories.
func TestSmallDirectoryIsLocatedEarly(t *testing.T) {
	m := newMount(1)
	files := m.shuffled(m.list(m.grow(PageSize, 0, 0)))
	for i, want := range []int{0, fileSize / locateCost} {
		if located := len(m.Read(m.now, files[i].Attr.Ino, fileSize).Locate); located != want {
			t.Errorf("read %d locates %d files, want %d", i+1, located, want)
		}
	}
	if located := len(m.Read(m.now, files[2].Attr.Ino, locateCost-1).Locate); located > 0 {
		t.Errorf("a read of a few bytes locates %d files", located)
	}
}

func TestSeriesFetchesOnlyItsNames(t *testing.T) {
	m := newMount(1)
	dir := m.grow(3000, 0, 0)
	for i := range 1000 {
		m.tree[dir][3*i].Name = fmt.Sprintf("frame%04d.png", i)
	}
	for i := range 1000 {
		m.lookup(dir, &m.tree[dir][3*i])
		m.use(Bytes, m.tree[dir][3*i].Attr.Ino)
	}
	if m.waits[Entries]+m.waits[Bytes] > 30 || m.fetched[Entries] > 1000 {
		t.Errorf("it waits %v times, and has fetched %v", m.waits, m.fetched)
	}
}

// Whatever programs do, and however outdated the hints are, the waste and the memory stay within their bounds.
func TestBounds(t *testing.T) {
	for seed := range seeds.Of(t, 30) {
		m := newMount(seed)
		limits := usual
		limits.Hints = 1 << m.rng.IntN(12)
		m.Limit(limits)
		m.grow(1+m.rng.IntN(40), 3, 3)
		dirs := slices.Sorted(maps.Keys(m.tree))
		for range 300 {
			m.stray(dirs)
			m.check(t, seed)
		}
	}
}

// stray takes a few steps at a random place.
func (m *mount) stray(dirs []inode.Ino) {
	dir := dirs[m.rng.IntN(len(dirs))]
	switch what := m.rng.IntN(20); what {
	case 0:
		m.Forget(dir)
		delete(m.listed, dir)
	case 1: // a rename, which may turn the hints into a cycle
		moved := inode.Attr{Ino: dirs[m.rng.IntN(len(dirs))], Kind: inode.Dir}
		m.Listed(dir, []wire.DirEntry{{Name: "moved", Attr: moved}}, true)
	case 2:
		m.now += int64(m.rng.IntN(3e9))
	case 3, 4:
		m.use(Names, dir)
	default:
		list := m.tree[dir]
		if what%2 == 0 {
			m.list(dir)
		}
		for _, e := range list[m.rng.IntN(len(list)):] {
			if m.lookup(dir, &e); e.Attr.Kind == inode.File && what%3 > 0 {
				m.use(Need(what%3), e.Attr.Ino)
			}
			if m.rng.IntN(8) == 0 {
				return
			}
		}
	}
}

func (m *mount) check(t *testing.T, seed uint64) {
	t.Helper()
	size, unread := len(m.dirs), int64(0)
	for _, d := range m.dirs {
		if size += len(d.entries); d.used[Bytes] > 0 {
			unread += d.unread
		}
	}
	if size != m.size || size > m.most || len(m.index) > size || unread != m.unread {
		t.Fatalf("seed %d: %d hints of %d, counted as %d; %d unread bytes, counted as %d", seed, size, m.most, m.size, unread, m.unread)
	}
	for _, need := range []Need{Bytes, Change, Names} {
		if wasted := len(m.has[need]); wasted > m.used[need] {
			t.Fatalf("seed %d, need %d: %d files were fetched in vain for %d", seed, need, wasted, m.used[need])
		}
	}
}
