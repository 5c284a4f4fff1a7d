package finder

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// maxPatternBytes bounds all patterns of a search together, and so the time for one name.
const maxPatternBytes = 4096

// tests are wire.FindTests with their patterns compiled.
type tests struct {
	wire.FindTests
	names, exclude []*pattern
	cost           int // of one name, where one without patterns costs 1
}

func newTests(args *wire.FindArgs) (tests, error) {
	t, bytes := tests{FindTests: args.FindTests}, 0
	add := func(to *[]*pattern, texts []string, fold bool) {
		for _, text := range texts {
			if bytes += len(text) + 1; bytes <= maxPatternBytes {
				*to = append(*to, newPattern(text, fold, args.UTF8))
			}
		}
	}
	add(&t.names, args.Names, false)
	add(&t.names, args.INames, true)
	add(&t.exclude, args.Exclude, false)
	if bytes > maxPatternBytes {
		return t, status.Limitf(status.Invalid, "the patterns of a search have at most %d bytes; give fewer", maxPatternBytes)
	}
	t.Kinds = slices.Compact(slices.Sorted(slices.Values(t.Kinds)))
	t.cost = 1 + bytes/16
	return t, nil
}

// excludes is false for a top that is given as "." or "..", which is not its name.
func (t *tests) excludes(name string) bool {
	return name != "." && name != ".." && slices.ContainsFunc(t.exclude, func(p *pattern) bool { return p.matches(name) })
}

// matchEntry applies the tests for which a listing is enough.
func (t *tests) matchEntry(name string, kind inode.Kind) bool {
	return (len(t.Kinds) == 0 || slices.Contains(t.Kinds, kind)) &&
		!slices.ContainsFunc(t.names, func(p *pattern) bool { return !p.matches(name) })
}

// matchAttr applies the others.
func (t *tests) matchAttr(a *wire.FindAttr) bool {
	return t.matchSteady(a) && t.Size.Has(a.Size) && t.Mtime.Has(a.Mtime) && t.Ctime.Has(a.Ctime)
}

// matchSteady applies those that the removal of a directory's names does not affect.
func (t *tests) matchSteady(a *wire.FindAttr) bool {
	return t.Atime.Has(a.Atime) && (t.Uid == nil || *t.Uid == a.Uid) && (t.Gid == nil || *t.Gid == a.Gid) &&
		(t.Class == "" || t.Class == a.Class)
}

// unsteady reports whether matchAttr has more tests than matchSteady.
func (t *tests) unsteady() bool { return t.Size != nil || t.Mtime != nil || t.Ctime != nil }

// needAttr reports whether matchAttr has any.
func (t *tests) needAttr() bool {
	return t.unsteady() || t.Atime != nil || t.Uid != nil || t.Gid != nil || t.Class != ""
}
