package cache

import (
	"flag"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig/seeds"
)

var nameSeeds = flag.Int("names", 60, "seeds of TestNames for each kind of host")

// TestNames: programs open, list and exchange names while another mount replaces them. Each call must find a file that
// had the name during the call.
func TestNames(t *testing.T) {
	const quick, slow = 8 * time.Second, 2 * time.Minute // the model's own pauses can take seconds
	for name, c := range map[string]struct {
		namesHost
		most time.Duration // for a call
	}{
		"root":            {namesHost{}, quick},
		"newer kernel":    {namesHost{findsFirst: true}, quick},
		"older kernel":    {namesHost{timed: true}, quick},
		"no stacks":       {namesHost{noStacks: true}, slow},
		"outsiders":       {namesHost{outsiders: true}, slow},
		"no proc":         {namesHost{noProc: true, findsFirst: true}, slow},
		"older, no proc":  {namesHost{timed: true, noProc: true}, slow},
		"older, outsider": {namesHost{timed: true, outsiders: true}, quick},
	} {
		t.Run(name, func(t *testing.T) {
			n := *nameSeeds
			if c.noProc || testing.Short() { // such a host polls much
				n /= 10
			}
			for seed := range seeds.Of(t, n) {
				synctest.Test(t, func(t *testing.T) {
					w := &namesWorld{namesKernel: newNamesKernel(t, c.namesHost)}
					w.run(seed, c.most)
				})
			}
		})
	}
}

// namesWorld is the model with programs and a cluster.
type namesWorld struct {
	*namesKernel
	files  map[state.EntryName][]holder // that have had each name, oldest first
	strays map[state.EntryName][]holder // the exception in docs/reference/known-faults.md
	made   int
}

// holder is a file that calls may find under a name if they begin before until.
type holder struct {
	file  int
	until time.Time // zero: it has the name, or the call that has taken it away has not returned
}

var modelNames = []state.EntryName{{Dir: 2, Name: "a"}, {Dir: 2, Name: "b"}, {Dir: 3, Name: "a"}}

func (w *namesWorld) run(seed uint64, most time.Duration) {
	w.files, w.strays = map[state.EntryName][]holder{}, map[state.EntryName][]holder{}
	if w.timed {
		w.n.Dirs.Shorten(false)
	}
	for _, at := range modelNames {
		w.dirs[at.Dir] = &directory{names: map[string]*dentry{}}
		w.made++
		w.files[at] = []holder{{file: w.made}}
	}
	var all sync.WaitGroup
	w.mu.Lock()
	for i := range uint32(4) {
		p := &thread{number: 1 + i, state: 'S', random: rand.New(rand.NewPCG(seed, uint64(i)))}
		if w.threads[p.number] = p; w.outsiders && i%2 == 1 {
			p.number = 0
		}
		all.Go(func() { w.program(p, most) })
	}
	w.mu.Unlock()
	all.Wait()
	time.Sleep(time.Minute) // for the last expiries
}

// program makes calls in bursts, between which the directories cool down and TTLs end. It also plays the other mount.
func (w *namesWorld) program(p *thread, most time.Duration) {
	const period = MaxTTL/2 + briefTTL
	w.mu.Lock()
	defer w.mu.Unlock()
	for range 8 {
		p.state = 'S'
		w.outside(func() { time.Sleep(time.Until(time.Now().Truncate(period).Add(period))) })
		for range 6 {
			w.pause(p, 'S')
			begin, order := time.Now(), p.random.Perm(len(modelNames))
			switch at := modelNames[order[0]]; p.random.IntN(12) {
			case 0:
				w.replace(p, at)
			case 1:
				w.exchange(p, at, modelNames[order[1]])
			case 2: // a listing
				unlock := w.lock(p, w.dirs[at.Dir], false)
				w.pause(p, 'S')
				unlock()
			default:
				w.open(p, at)
			}
			if took := time.Since(begin); took > most {
				w.t.Errorf("a call takes %v", took)
			}
		}
	}
	p.state = proc.Absent
}

func (w *namesWorld) fileAt(at state.EntryName) int { return w.files[at][len(w.files[at])-1].file }

// give lets a name mean a file. returned must be called when the call that does so returns.
func (w *namesWorld) give(at state.EntryName, file int) (returned func()) {
	w.files[at] = append(w.files[at], holder{file: file})
	before := len(w.files[at]) - 2
	return func() { w.files[at][before].until = time.Now() }
}

func (w *namesWorld) replace(p *thread, at state.EntryName) {
	w.made++
	defer w.give(at, w.made)()
	p.state = 'S'
	w.outside(func() { w.n.Entry(at.Dir, at.Name) })
}

func (w *namesWorld) find(p *thread, at state.EntryName, locked bool) *dentry {
	delay := time.Duration(p.random.Int64N(int64(10 * time.Millisecond)))
	return w.follow(p, at, locked, func() int {
		defer time.Sleep(delay)
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.fileAt(at)
	})
}

func (w *namesWorld) open(p *thread, at state.EntryName) {
	begin := time.Now()
	w.permission(p, at.Dir, proc.Walking)
	file := w.find(p, at, false).file
	had := func(h holder) bool { return h.file == file && (h.until.IsZero() || !h.until.Before(begin)) }
	if !slices.ContainsFunc(slices.Concat(w.files[at], w.strays[at]), had) {
		w.t.Errorf("%v: a call that began at %v finds file %d, not %d", at, begin, file, w.fileAt(at))
	}
}

// NameLent is NameLender's: every change by the other mount is told.
func (w *namesWorld) NameLent(inode.Ino, string) (lent, backed bool) { return true, true }

func (w *namesWorld) exchange(p *thread, a, b state.EntryName) {
	dirs := slices.Compact([]inode.Ino{min(a.Dir, b.Dir), max(a.Dir, b.Dir)})
	for _, dir := range dirs {
		w.permission(p, dir, proc.Walking)
	}
	for _, dir := range dirs {
		defer w.lock(p, w.dirs[dir], true)()
	}
	first, second := w.find(p, a, true), w.find(p, b, true)
	for _, dir := range dirs {
		w.permission(p, dir, proc.Walked)
	}
	var returned [2]func()
	delay := time.Duration(p.random.Int64N(int64(10 * time.Millisecond)))
	w.ask(p, func(h *gofuse.InHeader) {
		r := w.n.BeginRename(w, a, b, true)
		w.mu.Lock()
		atA, atB := w.fileAt(a), w.fileAt(b)
		returned = [2]func(){w.give(a, atB), w.give(b, atA)}
		w.mu.Unlock()
		time.Sleep(delay)
		r.End(h, true)
	})
	w.dirs[a.Dir].names[a.Name], w.dirs[b.Dir].names[b.Name] = second, first
	// A call that is past the directory's attributes may find a dentry that has moved after its file was replaced.
	w.strays[a], w.strays[b] = append(w.strays[a], holder{second.file, time.Now()}), append(w.strays[b], holder{first.file, time.Now()})
	returned[0]()
	returned[1]()
}
