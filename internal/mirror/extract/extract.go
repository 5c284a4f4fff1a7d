package extract

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/delta"
	"github.com/varvefs/varve/internal/delta/zip"
)

// Extraction is a Sink that writes the files that a delta has whole, at or below one path. It replaces nothing.
type Extraction struct {
	records
	Written int // inodes

	index  *Index
	root   *os.Root
	top    string
	failed func(path string, why error)

	made    delta.Record // the last Make
	current *local       // whose records are coming
	dirs    []*local     // get their attributes at the end
	buf     []byte
}

// Extract prepares an Extraction of the delta of the index. Each file gets its whole path below root. It goes on after
// one that has failed.
func (x *Index) Extract(top string, root *os.Root, failed func(path string, why error)) *Extraction {
	return &Extraction{index: x, root: root, top: path.Clean("/" + top)[1:], failed: failed, buf: make([]byte, delta.MaxExtent)}
}

func (e *Extraction) unwanted(p string) bool {
	return e.top != "" && p != e.top && !strings.HasPrefix(p, e.top+"/")
}

var errPartial = errors.New("the stream has only how it differs from the base; " + remedy)

// Record implements delta.Sink.
func (e *Extraction) Record(r delta.Record) error {
	if r.Op <= delta.Make || e.current == nil || e.current.id != r.ID {
		if err := e.start(&r); err != nil || e.current == nil {
			return err
		}
	}
	switch l := e.current; {
	case l.kind == 0:
	case r.Op == delta.Lose:
		l.err = fmt.Errorf("the sender could not read it: %.200q", r.Value)
	case r.Op == delta.Set:
		l.set = r
	case r.Op == delta.Xattr:
		l.xattrs = append(l.xattrs, r)
		return e.spend(nameCost + r.Bytes())
	}
	return nil
}

func (e *Extraction) spend(bytes int) error {
	e.current.memory += bytes
	return e.index.spend(bytes)
}

// start ends the current inode, and begins that of a record.
func (e *Extraction) start(r *delta.Record) error {
	if e.leave(); r.Op == delta.Make {
		e.made = *r
	}
	if r.Op <= delta.Make && r.Op != delta.Link {
		return nil
	}
	paths, err := e.index.paths(r.ID, &e.made)
	l := &local{id: r.ID, paths: slices.DeleteFunc(paths, e.unwanted)}
	switch e.current = l; {
	case len(l.paths) == 0:
	case r.ID == delta.Root:
		l.kind = inode.Dir
	case r.ID == e.made.ID:
		l.create(e.root, &e.made)
		return e.spend(3*nameCost + len(l.paths[0]))
	case r.Op == delta.Truncate && r.Size == 0, r.Op == delta.Chunk && r.Common == 0:
		l.create(e.root, &delta.Record{Kind: inode.File})
	case r.Op != delta.Set:
		e.failed(l.paths[0], errPartial)
	}
	return err
}

// Extent implements delta.Sink. The file is new, so it has its holes already.
func (e *Extraction) Extent(x delta.Extent) error {
	l := e.current
	if l == nil || l.file == nil || l.err != nil || x.Encoding == delta.Hole {
		return nil
	}
	plain, err := zip.Unpack(&x, e.buf)
	if err == nil {
		_, l.err = l.file.WriteAt(plain, int64(x.Off))
	}
	return err
}

func (e *Extraction) leave() {
	l := e.current
	switch e.current = nil; {
	case l == nil || l.kind == 0:
	case l.kind == inode.Dir:
		e.dirs = append(e.dirs, l)
	default:
		e.finish(l)
	}
}

func (e *Extraction) finish(l *local) {
	e.index.memory -= l.memory
	if err := l.finish(e.root); err != nil {
		e.failed(l.paths[0], err)
	} else {
		e.Written++
	}
}

// End implements delta.Sink. A directory comes after those in it, since its mode may close it.
func (e *Extraction) End(uint64) error {
	e.leave()
	slices.SortFunc(e.dirs, func(a, b *local) int { return cmp.Or(len(b.paths[0])-len(a.paths[0]), cmp.Compare(b.id, a.id)) })
	for _, l := range e.dirs {
		e.finish(l)
	}
	return nil
}

// Close removes a file that is half written.
func (e *Extraction) Close() { e.leave() }
