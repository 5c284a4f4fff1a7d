// Package recorded has images and changelogs that MooseFS 3.0.117 and 4.59.2 have written, and a stand-in for a master,
// so that tests need no MooseFS. Only tests call it. 'VARVE_KEEP=DIR make test-import' records others.
package recorded

import (
	"bytes"
	"compress/gzip"
	"embed"
	"fmt"
	"io"
	"iter"

	"github.com/varvefs/varve/internal/moosefs/metadata"
)

//go:embed testdata
var files embed.FS

// Round is a run of a master while random users are at work. The next one begins with After, but with older times in
// its trash and its list of free inodes, so that those expire.
type Round struct{ Before, Log, After []byte }

// Majors are the versions of which there are rounds.
var Majors = []int{3, 4}

// Rounds follow each other. The first begins with a new cluster.
func Rounds(major int) (rounds [3]Round) {
	for i := range rounds {
		read := func(part string) []byte {
			return must(io.ReadAll(must(gzip.NewReader(must(files.Open(fmt.Sprintf("testdata/%d/%d.%s.gz", major, i, part)))))))
		}
		rounds[i] = Round{read("before"), read("log"), read("after")}
	}
	return rounds
}

func must[T any](v T, err error) T {
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return v
}

// Image reads one that is whole.
func Image(image []byte) *metadata.Tree { return must(metadata.ReadImage(bytes.NewReader(image))) }

// Lines parses a changelog that is whole.
func Lines(log []byte) iter.Seq[metadata.Line] {
	return func(yield func(metadata.Line) bool) {
		for text := range bytes.Lines(log) {
			if !yield(must(metadata.ParseLine(bytes.TrimSuffix(text, []byte("\n"))))) {
				return
			}
		}
	}
}

// Compare returns the first difference of a directory in two trees, but for access times.
func Compare(got, want *metadata.Tree, top metadata.Ino) error {
	describe := func(t *metadata.Tree, ino metadata.Ino) (string, map[string]metadata.Ino) {
		in, class := InodeOf(t, ino)
		if in.Atime, in.Class, in.Links = 0, 0, 0; !in.Kind.HasClass() {
			in.TrashHours = 0
		}
		names := map[string]metadata.Ino{}
		for name, child := range t.Children(ino) {
			names[string(name)] = child
		}
		return fmt.Sprintf("%+v %+v %v", in, class, names), names
	}
	a, _ := describe(got, top)
	b, names := describe(want, top)
	if a != b {
		return fmt.Errorf("inode %d is\n%.2000q, want\n%.2000q", top, a, b)
	}
	for _, child := range names {
		if err := Compare(got, want, child); err != nil {
			return err
		}
	}
	return nil
}

// InodeOf is the reverse of Tree.Put.
func InodeOf(t *metadata.Tree, ino metadata.Ino) (in *metadata.Inode, class metadata.Class) {
	in = &metadata.Inode{
		Attr: t.Attr(ino), Links: uint16(t.Links(ino)), Rdev: t.Rdev(ino), Target: t.Target(ino), Chunks: t.AppendChunks(nil, ino),
		Xattrs: t.Xattrs(ino), Quota: t.Quotas[ino],
	}
	if in.Mode = t.Mode(ino); in.Kind.HasClass() {
		class = t.Classes[in.Class]
	}
	return in, class
}
