package restore

import (
	"cmp"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// sides says which trees have a directory.
type sides uint8

const (
	both sides = iota
	onlyOld
	onlyLiving
)

// entry is a path on both sides.
type entry struct {
	wire.Compared
	path    string
	implied bool // it comes with a directory that is restored
}

func isDir(n wire.ComparedInode) bool { return inode.Kind(n.Kind) == inode.Dir }

// compare has the master look at names in a directory.
func (r *run) compare(dir string, in sides, names []string) (found []entry, err error) {
	ask := func(at, old *admin.Target) error {
		for some := range batches(names) {
			reply, err := at.Compare(r.ctx, old, some)
			if err != nil {
				return err
			}
			for i, e := range reply.Entries {
				if in == onlyOld {
					e = wire.Compared{Was: e.Is}
				}
				if at := path.Join(dir, some[i]); !r.leaving[at] {
					found = append(found, entry{Compared: e, path: at})
				}
			}
		}
		return nil
	}
	alone, now := func(at *admin.Target) error { return ask(at, nil) }, translate(r.unmoved, dir)
	switch {
	case r.ctx.Err() != nil:
		err = r.ctx.Err()
	case in == onlyOld:
		err = r.old.ask(r.ctx, dir, alone)
	case in == onlyLiving:
		err = r.living.ask(r.ctx, now, alone)
	default:
		err = r.old.ask(r.ctx, dir, func(old *admin.Target) error {
			return r.living.ask(r.ctx, now, func(at *admin.Target) error { return ask(at, old) })
		})
	}
	return found, err
}

// read compares a directory itself, and then its marked names. It returns nil after a failure.
func (r *run) read(dir string, in sides, m *mark) (found []entry) {
	var names, more []string
	var err error
	if m != nil {
		names = slices.Collect(maps.Keys(m.below))
	}
	if m == nil && in != onlyLiving {
		names, err = r.old.list(dir)
	}
	if m == nil && in != onlyOld && err == nil {
		more, err = r.living.list(translate(r.unmoved, dir))
	}
	if err == nil {
		names = append(names, more...)
		slices.Sort(names)
		found, err = r.compare(dir, in, slices.Insert(slices.Compact(names), 0, "."))
	}
	if err != nil {
		r.fail(dir, err)
		return nil
	}
	return found
}

// plan is the steps that are left to do. Making it changes nothing.
type plan struct {
	*run
	steps      []Step
	made       map[string]bool    // by Mkdir
	links      map[uint64][]entry // by the inode in the snapshot, if that has several names
	standsFor  map[uint64]uint64  // living inode with several names -> the one in the snapshot that it is like
	lacksLinks bool               // not all names of a file that is restored were met
}

var (
	errNoTrash  = errors.New("its trash time is 0, so it would be lost for good; move it away, or give --force")
	errInTheWay = errors.New("it is no directory any more; move it away, or restore it as a whole")
	errAddedDir = errors.New("a new directory has this name; move it away, or leave out --keep-added")
)

func (r *run) plan() *plan {
	p := &plan{run: r, made: map[string]bool{}, links: map[uint64][]entry{}, standsFor: map[uint64]uint64{}}
	for _, at := range r.Paths {
		if at == "." || !r.selected(path.Dir(at)) {
			p.descend(at)
		}
	}
	for _, ino := range slices.Sorted(maps.Keys(p.links)) {
		p.link(p.links[ino])
	}
	return p
}

func (p *plan) add(s Step) { p.steps = append(p.steps, s) }

// descend goes down to one of Paths.
func (p *plan) descend(goal string) {
	dir, in, m := ".", both, p.marks
	for name := range strings.SplitSeq(goal, "/") {
		found, err := p.compare(dir, in, []string{name})
		if err != nil || len(found) == 0 {
			p.fail(goal, cmp.Or(err, errInTheWay))
			return
		}
		e := found[0]
		switch dir, m = e.path, p.trusted(dir, m).enter(name); {
		case dir == goal:
			p.visit(e, m)
		case e.Is.Ino == 0:
			if in = onlyOld; !p.made[dir] {
				p.made[dir] = true
				p.add(Step{Action: Mkdir, Path: dir, IsDir: true})
			}
		case !isDir(e.Is):
			p.fail(dir, errInTheWay)
			return
		}
	}
}

// visit plans for a path and all below it.
func (p *plan) visit(e entry, m *mark) {
	switch {
	case isDir(e.Was) && isDir(e.Is), p.unmoved[e.path] != "":
		p.merge(e.path, m)
	case e.Was.Ino == 0:
		if e.Is.Ino != 0 && !p.KeepAdded {
			p.remove(e)
		}
	case e.Is.Ino == 0:
		p.bring(e)
	case p.KeepChanged && !e.Alike:
	case p.KeepAdded && isDir(e.Is):
		p.fail(e.path, errAddedDir)
	case e.Is.Kind != e.Was.Kind, e.Alike && !p.claim(e):
		if p.remove(e) {
			p.bring(entry{Compared: wire.Compared{Was: e.Was}, path: e.path})
		}
	case e.Alike || p.mayLose(e):
		p.bring(e)
	}
}

// merge plans for a directory that both sides have.
func (p *plan) merge(dir string, m *mark) {
	m = p.trusted(dir, m)
	for i, e := range p.read(dir, both, m) {
		if i > 0 {
			p.visit(e, m.enter(path.Base(e.path)))
		} else if !e.Alike && !p.KeepChanged {
			p.add(Step{Action: Reset, Path: dir, IsDir: true})
		}
	}
}

// claim reports whether a living inode stands for no other one of the snapshot, as after equal files were linked.
func (p *plan) claim(e entry) bool {
	if e.Is.Links < 2 || p.KeepChanged {
		return true
	}
	p.standsFor[e.Is.Ino] = cmp.Or(p.standsFor[e.Is.Ino], e.Was.Ino)
	return p.standsFor[e.Is.Ino] == e.Was.Ino
}

// mayLose reports whether a living file may lose its name.
func (p *plan) mayLose(e entry) bool {
	may := e.Is.Trash > 0 || p.Force
	if !may {
		p.fail(e.path, errNoTrash)
	}
	return may
}

// remove plans the removal of a living file or tree, and reports whether all of it can go.
func (p *plan) remove(e entry) (all bool) {
	if isDir(e.Is) {
		for i, inner := range p.read(e.path, onlyLiving, nil) {
			all = i == 0 || p.remove(inner) && all
		}
	} else {
		all = p.mayLose(e)
	}
	if all {
		p.add(Step{Action: Remove, Path: e.path, IsDir: isDir(e.Is)})
	}
	return all
}

// bring plans for an inode of the snapshot whose name is free, or has a living one of its kind.
func (p *plan) bring(e entry) {
	if !isDir(e.Was) && e.Was.Links > 1 {
		p.links[e.Was.Ino] = append(p.links[e.Was.Ino], e)
		return
	}
	if p.clone(e); !isDir(e.Was) {
		return
	}
	for i, inner := range p.read(e.path, onlyOld, nil) { // for the hard links that lead out of it
		if inner.implied = true; i > 0 {
			p.bring(inner)
		}
	}
}

func (p *plan) clone(e entry) {
	switch {
	case e.Alike, e.implied:
	case e.Is.Ino == 0:
		p.add(Step{Action: Restore, Path: e.path, IsDir: isDir(e.Was)})
	default:
		p.add(Step{Action: Replace, Path: e.path})
	}
}

// link plans for the names of one inode: the best of them is restored, and the others are linked to that.
func (p *plan) link(names []entry) {
	rank := func(e entry) int {
		was := inode.Ino(e.Was.Ino)
		original := inode.Ino(e.Is.Ino).In(was.Snap()) == was
		return slices.Index([]bool{e.Alike && original, e.Alike, e.implied, true}, true)
	}
	best := slices.MinFunc(names, func(a, b entry) int { return rank(a) - rank(b) })
	p.lacksLinks = p.lacksLinks || rank(best) > 0 && len(names) < int(best.Was.Links)
	p.clone(best)
	for _, e := range names {
		if e.path != best.path && !(e.Alike && (e.Is.Ino == best.Is.Ino || p.KeepChanged)) {
			p.add(Step{Action: Link, Path: e.path, From: best.path, implied: e.implied})
		}
	}
}
