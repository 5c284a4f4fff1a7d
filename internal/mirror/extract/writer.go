package extract

import (
	"fmt"
	"os"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
)

// writer is the second pass over one delta.
type writer struct {
	*Extraction
	number   int
	previous delta.Record // zero at first and after a gap; never a Bind
	afterGap bool
	lastPath string
	current  *local // whose records are coming; nil if they are passed over
}

func (w *writer) Gap(why error) {
	if l := w.current; l != nil && l.set.Op == 0 {
		l.err = errGap
	} else if l != nil {
		l.cutXattrs = true
	}
	w.leave()
	w.previous, w.afterGap = delta.Record{}, true
	w.Extraction.Gap(w.number, w.lastPath, why)
}

func (w *writer) Record(r delta.Record) (err error) {
	switch {
	case r.Op == delta.Bind: // it is repeated even among the records of an inode
		return nil
	case r.Op <= delta.Make:
		w.leave()
	case w.previous.Op <= delta.Make || w.previous.ID != r.ID:
		w.leave()
		err = w.enter(&r)
	}
	if w.previous, w.afterGap = r, false; w.current == nil {
		return err
	}
	switch l := w.current; r.Op {
	case delta.Truncate:
		l.truncate(r.Size)
	case delta.Lose:
		l.err = fmt.Errorf("the sender could not read it: %.200q", r.Value)
	case delta.Set:
		l.set, l.xattrs, l.cutXattrs = r, nil, false
	case delta.Xattr:
		l.xattrs = append(l.xattrs, r)
		return w.spend(l, nameCost+r.Bytes())
	}
	return err
}

func (w *writer) Extent(x delta.Extent) error {
	if w.current != nil && x.ID == w.previous.ID {
		w.current.write(&x, w.buf)
	}
	return nil
}

func (w *writer) spend(l *local, bytes int) error {
	l.memory += bytes
	return w.index.spend(bytes)
}

// enter begins the inode whose first record is r.
func (w *writer) enter(r *delta.Record) error {
	made := w.previous.Op == delta.Make && w.previous.ID == r.ID
	names := w.index.find(w.number, r.ID, &w.previous)
	if !made && len(names.nodes) > 0 && names.nodes[0].out != nil {
		w.resume(names.nodes[0].out, r)
		return nil
	}
	paths, err := w.index.paths(names)
	if len(paths) > 0 {
		w.lastPath = paths[0]
	}
	l := &local{id: r.ID, paths: slices.DeleteFunc(paths, w.unwanted), at: w.number, places: len(names.plain)}
	switch {
	case len(l.paths) == 0:
		return err
	case r.ID == delta.Root:
		l.kind = inode.Dir
	case made:
		l.create(w.Root, &w.previous)
	case r.Op == delta.Set || r.Op == delta.Xattr: // most often of a directory of the base
		return nil
	case w.rewrites(r):
		l.create(w.Root, &delta.Record{Kind: inode.File})
	default:
		l.kind, l.err = inode.File, w.whyUnknown()
	}
	for _, n := range names.nodes {
		n.out, l.last, l.places = l, max(l.last, n.last), l.places+len(n.places)
	}
	if w.current = l; l.kind == inode.Dir || len(names.nodes) > 0 {
		l.waits, w.waiting = true, append(w.waiting, l)
	}
	return w.spend(l, nameCost+len(l.paths[0]))
}

// headless reports whether a gap may have taken records of an inode before this one.
func (w *writer) headless(r *delta.Record) bool {
	return w.afterGap && r.Op != delta.Truncate && (r.Op != delta.Chunk || r.Index > 0 || r.Common > 0)
}

// rewrites reports whether the records from r on need nothing of the file's past.
func (w *writer) rewrites(r *delta.Record) bool {
	return !w.headless(r) && (r.Op == delta.Truncate && r.Size == 0 || r.Op == delta.Chunk && r.Common == 0)
}

// unsure reports whether an inode may have missed a change, or may have lost its name to the one with that ID.
func (w *writer) unsure(l *local, id delta.ID) bool {
	between := w.index.steps[l.at+1 : w.number]
	return damaged(between) || writes(between, l.id) || writes(between, id) || l.at > 0 && w.index.steps[l.at].damaged && l.id != id
}

// resume goes on with an inode that was written before.
func (w *writer) resume(l *local, r *delta.Record) {
	w.lastPath = l.paths[0]
	if l.at == w.number { // a gap has interrupted it
		return
	}
	unsure, was := w.unsure(l, r.ID), l.set.Attr
	if slices.ContainsFunc(w.index.steps[l.at+1:w.number+1], func(s *step) bool { return s.unchecked }) {
		l.doubt = errBase
	}
	switch {
	case l.kind != inode.File:
		if unsure && r.ID != delta.Root && (r.Attr.Mode != was.Mode || r.Attr.Uid != was.Uid || r.Attr.Gid != was.Gid) {
			l.doubt, l.last = errOwner, l.at
			return
		}
	case w.rewrites(r) && (!unsure || l.places == 1):
		l.err, l.doubt = nil, nil
		l.open(w.Root, os.O_TRUNC)
	case l.err != nil:
	case w.headless(r):
		l.err = errGap
	case unsure:
		l.err = errUnsure
	default:
		l.open(w.Root, 0)
	}
	w.current, l.id, l.at, l.set = l, r.ID, w.number, delta.Record{}
}

func (w *writer) leave() {
	if l := w.current; l != nil {
		if l.close(); !l.waits {
			w.finish(l)
		}
	}
	w.current = nil
}
