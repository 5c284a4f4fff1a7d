package chunkd

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/data/class"
)

// dirEntry is one entry of Config.Dirs: marks, a path, and labels in brackets, as in "*/srv/a [fast A]".
type dirEntry struct {
	path   string
	labels class.Labels
	drain  bool // *
	empty  bool // <
	fill   bool // >
}

// parseDir reads an entry. One that names a store as it stands has no marks or labels: releases knew none.
func parseDir(text string) (e dirEntry, err error) {
	if hasSuperblock(text) {
		return dirEntry{path: text}, nil
	}
	e.path = strings.TrimLeft(text, "*<>")
	if marks := text[:len(text)-len(e.path)]; marks != "" {
		e.drain = strings.Contains(marks, "*")
		e.empty, e.fill = strings.Contains(marks, "<"), strings.Contains(marks, ">")
		e.path = strings.TrimSpace(e.path)
	}
	if i := strings.LastIndex(e.path, "["); i > 0 && strings.ContainsAny(e.path[i-1:i], " \t") &&
		!strings.Contains(e.path[i:], "/") {
		labels, closed := strings.CutSuffix(strings.TrimSpace(e.path[i+1:]), "]")
		if !closed {
			return e, errors.New("the labels do not end with ]; separate them by spaces, as in '/srv/a [fast new]'")
		}
		if e.labels, err = class.ParseLabels(labels); err != nil {
			return e, fmt.Errorf("%w; if the brackets are part of the directory's name, end it with /", err)
		}
		e.path = strings.TrimSpace(e.path[:i])
	}
	switch {
	case e.path == "":
		return e, errors.New("it names no directory")
	case e.fill && (e.empty || e.drain):
		return e, errors.New("> fills a disk, and < and * empty it; keep one of them")
	case e.labels.Has(class.HDD) && e.labels.Has(class.SSD):
		return e, errors.New("a disk is hdd or ssd, not both")
	}
	return e, nil
}

// DirOf returns the directory or device that an entry of Config.Dirs names, without its marks and labels.
func DirOf(entry string) string {
	e, _ := parseDir(entry) // Config.Check says what is wrong with it
	return filepath.Clean(e.path)
}

// dirList is the entries of Config.Dirs.
type dirList []dirEntry

// parseDirs reads all entries. It leaves out those that repeat an earlier one, with a slash at the end or without.
func parseDirs(texts []string) (list dirList, err error) {
	if len(texts) == 0 {
		return nil, fmt.Errorf("%w: there is no directory to store chunks in", ErrNoDisk)
	}
	for _, text := range texts {
		e, err := parseDir(text)
		if err != nil {
			return nil, fmt.Errorf("chunkd.dirs %q: %w", text, err)
		}
		first, twice := list.find(e.path)
		if !twice {
			list = append(list, e)
		} else if first.path = e.path; first != e {
			return nil, fmt.Errorf("chunkd.dirs %q: it is named twice, with other marks or labels; keep one", text)
		}
	}
	return list, nil
}

func (l dirList) find(path string) (dirEntry, bool) {
	i := slices.IndexFunc(l, func(e dirEntry) bool { return filepath.Clean(e.path) == filepath.Clean(path) })
	if i < 0 {
		return dirEntry{}, false
	}
	return l[i], true
}

func (l dirList) paths() []string {
	paths := make([]string, len(l))
	for i, e := range l {
		paths[i] = e.path
	}
	return paths
}

// role is what the settings and the master say of one disk. The zero role takes every chunk.
type role struct {
	dirEntry
	ordered bool // the master has it drain
	pinned  bool // the master knows it by other labels, and rebalancing leaves it alone
}

func (r role) draining() bool { return r.drain || r.ordered }

// roles gives each disk its role. It is guarded by shelf.mu.
type roles struct {
	dirs             dirList
	draining, pinned []uint64
}

// assign gives disks their present roles.
func (r *roles) assign(disks []*disk) {
	for _, d := range disks {
		e, _ := r.dirs.find(d.path)
		e.drain = e.drain || d.readOnly // a reload may have removed the * while it was opened
		now := role{e, slices.Contains(r.draining, d.id), slices.Contains(r.pinned, d.id)}
		if !e.labels.Has(class.HDD) && !e.labels.Has(class.SSD) && d.store != nil {
			now.labels = e.labels.Union(kindLabel(d.medium))
		}
		if old := d.admission.get(); d.store != nil && old.draining() != now.draining() {
			d.log.Info("drain of disk begins or ends", "dir", d.path, "draining", now.draining())
		}
		d.admission.role.Store(&now)
	}
}

func kindLabel(m engine.Medium) class.Labels {
	if m == engine.HDD {
		return class.LabelsOf(class.HDD)
	}
	return class.LabelsOf(class.SSD)
}

// marked reports whether a * stands before a directory.
func (s *shelf) marked(dir string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	e, _ := s.roles.dirs.find(dir)
	return e.drain
}

// setOrders takes in a master's wire.DrainDisks.
func (s *shelf) setOrders(draining, pinned []uint64) {
	s.mu.Lock()
	s.roles.draining, s.roles.pinned = draining, pinned
	s.roles.assign(s.all())
	news := s.known.drain(draining)
	s.mu.Unlock()
	if news {
		s.remember()
	}
}

// admission keeps new chunks from a disk that drains, and knows when the last one has arrived.
type admission struct {
	role     atomic.Pointer[role]
	incoming atomic.Int32 // writes, orders and moves that may make a chunk that is not in the news yet
}

func (a *admission) get() role {
	if r := a.role.Load(); r != nil {
		return *r
	}
	return role{}
}

// enter counts in what is about to make a chunk, until leave; false: the disk drains.
func (a *admission) enter() bool {
	a.incoming.Add(1) // first: see closed
	if a.get().draining() {
		a.leave()
		return false
	}
	return true
}

func (a *admission) leave() { a.incoming.Add(-1) }

// closed reports whether the disk drains, and no chunk that was admitted before is still on its way.
func (a *admission) closed() bool { return a.get().draining() && a.incoming.Load() == 0 }
