package extract

import (
	"cmp"
	"errors"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
)

// Why a file is not written.
var (
	errPartial = errors.New("the streams have only how it differs from an earlier snapshot; give those before them, too")
	errGap     = errors.New("a part of it is damaged or missing")
	errUnsure  = errors.New("a change of it may lie in a damaged part; the streams before the damaged one have an older version")
	errUnread  = errors.New("it was not read to its end")
)

// Why one that is written may be wrong.
var (
	errBase  = errors.New("it was written, but is right only if no stream was left out, which a damaged header keeps from being checked")
	errOlder = errors.New("it was written, but lacks a later change, which was made under a name that lies in a damaged part")
	errOwner = errors.New("it keeps its earlier owner and mode, since a damaged part may have given its name to another")
)

// Extraction writes the files that a chain has whole, at or below one path. It replaces nothing, and goes on after a file
// that has failed.
type Extraction struct {
	Root   *os.Root // each file gets its whole path below it
	Top    string
	Failed func(path string, why error)
	Gap    func(delta int, after string, why error) // after is the last path before it

	Written int // inodes

	index   *Index
	waiting []*local // directories, and what a later delta changes
	buf     []byte
}

// Run reads the deltas of an index again. If it fails, it leaves no file that is half written.
func (e *Extraction) Run(x *Index, deltas []Reader) (err error) {
	e.index, e.Top, e.buf = x, path.Clean("/" + e.Top)[1:], make([]byte, delta.MaxExtent)
	for number := 0; number < len(deltas) && err == nil; number++ {
		w := &writer{Extraction: e, number: number}
		err = deltas[number](w)
		w.leave()
	}
	// A directory comes after all that is in it, since its mode may close it.
	order := func(l *local) int {
		if l.kind != inode.Dir {
			return 2 * maxPath
		}
		return len(strings.TrimPrefix(l.paths[0]+"/", "./"))
	}
	slices.SortStableFunc(e.waiting, func(a, b *local) int { return order(b) - order(a) })
	for _, l := range e.waiting {
		e.finish(l)
	}
	if err != nil {
		return err
	}
	return e.reportMissing()
}

func (e *Extraction) unwanted(p string) bool {
	return e.Top != "" && p != e.Top && !strings.HasPrefix(p, e.Top+"/")
}

func (e *Extraction) finish(l *local) {
	if e.index.memory -= l.memory; l.at < l.last {
		l.err = cmp.Or(l.err, errUnread)
	} else if l.kind == inode.File && writes(e.index.steps[l.at+1:], l.id) {
		l.doubt = errOlder
	}
	if err := l.finish(e.Root); err != nil {
		for _, p := range l.paths {
			e.Failed(p, err)
		}
	} else {
		e.Written++
	}
}

// reportMissing names the inodes of which the chain has nothing but a name.
func (e *Extraction) reportMissing() error {
	missing := map[string]error{}
	for at, n := range e.index.names {
		if n.out == nil && n.named {
			if p, err := e.index.path(at, e.index.placeOf); err != nil {
				return err
			} else if p != "" && !e.unwanted(p) {
				missing[p] = e.whyUnknown()
			}
		}
	}
	for _, p := range slices.Sorted(maps.Keys(missing)) {
		e.Failed(p, missing[p])
	}
	return nil
}

// whyUnknown explains an inode whose Make was not seen.
func (e *Extraction) whyUnknown() error {
	if damaged(e.index.steps) {
		return errGap
	}
	return errPartial
}

// writes finds the changes that whole deltas make to a file under a name which an earlier gap has hidden. A file has the
// same ID in all deltas of one cluster.
func writes(steps []*step, id delta.ID) bool {
	return slices.ContainsFunc(steps, func(s *step) bool { return s.written[id] })
}

func damaged(steps []*step) bool {
	return slices.ContainsFunc(steps, func(s *step) bool { return s.damaged })
}
