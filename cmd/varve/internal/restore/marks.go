package restore

import (
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// mark is a path at or below which the diff has found a change. A nil one says that everything there has to be compared.
type mark struct {
	below   map[string]*mark
	swaps   int // how often an inode has come to this path, or left it
	renamed bool
}

func marksOf(changes []Change) *mark {
	top := &mark{}
	for _, c := range changes {
		for _, at := range []string{c.Old, c.New} {
			if at == "" {
				continue
			}
			if m := top.add(at); c.Swapped {
				m.swaps, m.renamed = m.swaps+1, m.renamed || c.renamed()
			}
		}
	}
	return top
}

// add finds or makes the mark of a path below.
func (m *mark) add(at string) *mark {
	if at == "." {
		return m
	}
	for name := range strings.SplitSeq(at, "/") {
		if m.below == nil {
			m.below = map[string]*mark{}
		}
		if m.below[name] == nil {
			m.below[name] = &mark{}
		}
		m = m.below[name]
	}
	return m
}

// enter returns the mark that counts for what is below a name.
func (m *mark) enter(name string) *mark {
	if m == nil || m.add(name).swaps > 0 {
		return nil
	}
	return m.add(name)
}

// trusted returns the mark of a directory, or nil if the diff may have hidden what is in it.
func (r *run) trusted(dir string, m *mark) *mark {
	if m == nil || !r.old.readable(dir) || !r.living.readable(translate(r.unmoved, dir)) {
		return nil
	}
	return m
}

// simple reports whether a rename can be undone whatever becomes of other names.
func (m *mark) simple(c Change) bool {
	for dir := range upFrom(path.Dir(c.Old)) {
		if m.add(dir).swaps > 0 {
			return false
		}
	}
	for dir := range upFrom(path.Dir(c.New)) {
		if m.add(dir).renamed {
			return false
		}
	}
	return m.add(c.Old).swaps == 1 && m.add(c.New).swaps == 1
}

// moveBack gives renamed directories their old names where that is simple, and returns the changes that are left. So they
// keep their quotas, snapshots and mounts, and need no walk. Other renames are undone by a clone and a removal.
func (r *run) moveBack(changes []Change) []Change {
	marks, moved := marksOf(changes), map[string]string{}
	changes = slices.Clone(changes)
	for i, c := range changes {
		if !c.renamed() || !c.IsDir || r.KeepAdded || r.ctx.Err() != nil ||
			!r.selected(path.Dir(c.Old)) || !r.selected(path.Dir(c.New)) || !marks.simple(c) {
			continue
		}
		s := Step{Action: Move, Path: c.Old, From: c.New, IsDir: true}
		if r.DryRun {
			r.unmoved[c.Old], r.leaving[c.New] = c.New, true
		} else if r.living.between(s, func(from, to int) error {
			return unix.Renameat2(from, path.Base(s.From), to, path.Base(s.Path), unix.RENAME_NOREPLACE)
		}) != nil {
			continue
		}
		r.Done(s)
		changes[i].Swapped, moved[c.New] = false, c.Old
	}
	for i := range changes {
		changes[i].New = translate(moved, changes[i].New)
	}
	return changes
}

// translate returns a path after some directories have got other ones.
func translate(moved map[string]string, at string) string {
	for dir := range upFrom(at) {
		if to, found := moved[dir]; found {
			return to + at[len(dir):]
		}
	}
	return at
}
