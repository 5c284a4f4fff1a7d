package refresh_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/varvefs/varve/internal/moosefs/manifest"
	"github.com/varvefs/varve/internal/moosefs/metadata"
	"github.com/varvefs/varve/internal/moosefs/recorded"
	"github.com/varvefs/varve/internal/moosefs/refresh"
	"github.com/varvefs/varve/test/rig/seeds"
)

func ok(t *testing.T, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

// pass is one of an import.
type pass struct {
	*testing.T
	refresh.Refresher
	master *recorded.Master
	tree   *metadata.Tree
}

func newPass(t *testing.T, image, now *metadata.Tree, base *manifest.Manifest) *pass {
	p := &pass{T: t, master: &recorded.Master{Tree: now}, tree: image}
	if p.Master, p.Base, p.Unload = p.master, base, (func() {}); base == nil {
		p.Base = &manifest.Manifest{}
	}
	ok(t, p.AskClasses(t.Context()))
	return p
}

func (p *pass) walk(log []byte, top metadata.Ino) *manifest.Manifest {
	for l := range recorded.Lines(log) {
		p.See(p.tree, l)
		p.tree.Observe(l)
	}
	ok(p.T, p.Walk(p.Context(), p.tree, top))
	var b bytes.Buffer
	ok(p.T, manifest.Write(&b, p.tree, top, manifest.Header{Asked: true}))
	m, err := manifest.Open(b.Bytes())
	ok(p.T, err)
	return m
}

func (p *pass) wantSame(top metadata.Ino) {
	p.Helper()
	ok(p.T, recorded.Compare(p.tree, p.master.Tree, top))
}

// The changelogs of real masters name all that they have changed, also for each directory alone.
func TestRecordedRounds(t *testing.T) {
	for _, major := range recorded.Majors {
		for _, r := range recorded.Rounds(major) {
			after, tops := recorded.Image(r.After), []metadata.Ino{metadata.Root}
			for ino := metadata.Root + 1; ino <= after.Highest() && len(tops) < 20; ino++ {
				if after.Attr(ino).Kind == metadata.Dir {
					tops = append(tops, ino)
				}
			}
			for _, top := range tops {
				p := newPass(t, recorded.Image(r.Before), after, nil)
				p.walk(r.Log, top)
				p.wantSame(top)
			}
		}
	}
}

// With the last pass as a base, an old image costs no questions about what that pass has seen.
func TestBaseSparesQuestions(t *testing.T) {
	for _, major := range recorded.Majors {
		rounds := recorded.Rounds(major)
		image, middle := func() *metadata.Tree { return recorded.Image(rounds[1].Before) }, recorded.Image(rounds[1].After)
		base := newPass(t, image(), middle, nil).walk(rounds[1].Log, metadata.Root)

		log := bytes.Clone(rounds[1].Log)
		for i := range base.Len() { // as the importer's reads are logged
			e := base.Entry(i)
			log = fmt.Appendf(log, "%d: %d|AMTIME(%d,5,%d,%d)\n", base.Version+uint64(i), base.Time, e.Ino, e.Mtime, e.Ctime)
		}
		p := newPass(t, image(), middle, base)
		if p.walk(log, metadata.Root); p.master.Asked != 1 {
			t.Errorf("MooseFS %d was asked for %d inodes", major, p.master.Asked)
		}
		p.wantSame(metadata.Root)

		p = newPass(t, image(), recorded.Image(rounds[2].After), base)
		p.walk(append(bytes.Clone(rounds[1].Log), rounds[2].Log...), metadata.Root)
		p.wantSame(metadata.Root)
	}
}

// small has a/b/f, with the numbers 2, 3 and 4, and the directory c with 5.
var small = []string{"CREATE(1,a,2,511,0,0,0,0):2", "CREATE(2,b,2,511,0,0,0,0):3", "CREATE(3,f,1,438,0,0,0,0):4", "CREATE(1,c,2,511,0,0,0,0):5"}

// Each case changes f, though no line names it.
func TestUnnamedChanges(t *testing.T) {
	const setTree = "SETTRASHTIME(2,0,0,4):3,0,0"
	for name, c := range map[string]struct {
		operations []string
		top        metadata.Ino
	}{
		"a tool":                         {[]string{setTree}, 1},
		"a tool above the top":           {[]string{setTree}, 3},
		"a tool, and a move out":         {[]string{setTree, "MOVE(2,b,5,b):3"}, 1},
		"a move of the top, and a tool":  {[]string{"MOVE(2,b,5,b):3", "SETTRASHTIME(5,0,0,4):3,0,0"}, 3},
		"a snapshot over it":             {[]string{"SNAPSHOT(5,1,a,1,0,0,[0],0):0"}, 1},
		"a snapshot above the top":       {[]string{"SNAPSHOT(5,1,a,1,0,0,[0],0):0"}, 3},
		"an operation that is not known": {[]string{"NEWOP(1)"}, 1},
		"a line that is cut":             {[]string{"UNLINK(1,x)"}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			now := recorded.Tree(small...)
			var log []byte
			for _, op := range c.operations {
				if op[0] == 'M' {
					log = append(log, recorded.Do(now, op)...)
				} else {
					log, now.Version = fmt.Appendf(log, "%d: 2000|%s\n", now.Version, op), now.Version+1
				}
			}
			recorded.Edit(now, 4, func(in *metadata.Inode) { in.TrashHours = 0 })
			p := newPass(t, recorded.Tree(small...), now, nil)
			p.walk(log, c.top)
			p.wantSame(c.top)
		})
	}
}

func TestDepthsNeedNoLines(t *testing.T) {
	now := recorded.Tree(small...)
	recorded.Do(now, "CREATE(3,g,1,438,0,0,0,0):6", "LENGTH(4,9,0)")
	for _, depth := range []refresh.Depth{refresh.Listings, refresh.All} {
		p := newPass(t, recorded.Tree(small...), now, nil)
		p.Depth = depth
		p.walk(nil, metadata.Root)
		p.wantSame(metadata.Root)
		recorded.Edit(now, 5, func(in *metadata.Inode) { in.Class = 3 }) // no listing shows that
	}
}

// away is a master that cannot reach the names of one directory, or one inode.
type away struct {
	*recorded.Master
	dir, ino metadata.Ino
}

func (m away) Names(ctx context.Context, dir metadata.Ino) ([]metadata.Name, error) {
	if dir == m.dir {
		return nil, refresh.ErrGone
	}
	return m.Master.Names(ctx, dir)
}

func (m away) Inode(ctx context.Context, ino metadata.Ino) (*metadata.Inode, string, error) {
	if ino == m.ino {
		return nil, "", refresh.ErrGone
	}
	return m.Master.Inode(ctx, ino)
}

// The lines name only a, which has left the mounted directory while the walk was below it.
func TestTreeThatLeavesAndReturns(t *testing.T) {
	for _, master := range []away{{dir: 3}, {ino: 4}} {
		now := recorded.Tree(small...)
		p := newPass(t, recorded.Tree(small...), now, nil)
		master.Master = p.master
		p.Master, p.Depth = master, refresh.Listings
		p.walk(recorded.Do(now, "LENGTH(4,9,0)"), metadata.Root)
		p.Master = p.master
		p.walk(recorded.Do(now, "MOVE(1,a,5,a):2", "MOVE(5,a,1,a):2"), metadata.Root)
		p.wantSame(metadata.Root)
	}
}

// Users move and remove names between any two answers. Each walk gives a tree, and the first quiet one the right one.
func TestWalkAmongUsers(t *testing.T) {
	for seed := range seeds.Of(t, 30) {
		random, now, next := rand.New(rand.NewPCG(seed, 0)), recorded.Tree(), 2
		var log []byte
		step := func(metadata.Ino) {
			from, to := randomDir(random, now, 0), metadata.Ino(0)
			for name, ino := range now.Children(from) {
				if to = randomDir(random, now, ino); random.IntN(2) == 0 {
					log = append(log, recorded.Do(now, fmt.Sprintf("MOVE(%d,%s,%d,n%d):%d", from, name, to, next, ino))...)
				} else if now.Attr(ino).Kind == metadata.File {
					log = append(log, recorded.Do(now, fmt.Sprintf("UNLINK(%d,%s):%d", from, name, ino))...)
				}
				break
			}
			log = append(log, recorded.Do(now, fmt.Sprintf("CREATE(%d,c%d,%d,511,0,0,0,0):%d", from, next, 1+random.IntN(2), next))...)
			next++
		}
		for range 30 {
			step(0)
		}
		var base *manifest.Manifest
		for _, busy := range []bool{true, true, true, false} {
			p, seen, steps := newPass(t, recorded.Tree(), now, base), 0, 0
			p.master.OnAsk = func(ino metadata.Ino) {
				if steps++; busy && steps%3 == 0 && steps < 120 {
					step(ino)
				}
			}
			for range 1 + random.IntN(2) {
				lines := log[seen:]
				seen = len(log)
				base = p.walk(lines, metadata.Root)
				for i := range base.Len() {
					if first, _ := base.Find(base.Entry(i).Ino); base.Entry(i).Kind == 0 || base.Entry(i).Kind == metadata.Dir && first != i {
						t.Fatalf("%q is no inode, or a second name of a directory", base.Path(i))
					}
				}
			}
			if !busy {
				p.wantSame(metadata.Root)
			}
		}
	}
}

// randomDir returns one that is not within another one.
func randomDir(random *rand.Rand, t *metadata.Tree, outside metadata.Ino) metadata.Ino {
	dirs := []metadata.Ino{metadata.Root}
	for i := 0; i < len(dirs); i++ {
		for _, ino := range t.Children(dirs[i]) {
			if t.Attr(ino).Kind == metadata.Dir && ino != outside {
				dirs = append(dirs, ino)
			}
		}
	}
	return dirs[random.IntN(len(dirs))]
}
