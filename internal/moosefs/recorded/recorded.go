// Package recorded has images and changelogs that MooseFS 3.0.117 has written, so that tests need no MooseFS. Only tests
// call it. 'VARVE_KEEP=DIR make test-import' records others.
package recorded

import (
	"bytes"
	"compress/gzip"
	"embed"
	"fmt"
	"io"

	"github.com/varvefs/varve/internal/moosefs/metadata"
)

//go:embed testdata
var files embed.FS

// Round is a run of a master while random users are at work. The next one begins with After, but with older times in
// its trash and its list of free inodes, so that those expire.
type Round struct{ Before, Log, After []byte }

// Rounds follow each other. The first begins with a new cluster.
func Rounds() (rounds [3]Round) {
	for i := range rounds {
		rounds[i] = Round{read(i, "before"), read(i, "log"), read(i, "after")}
	}
	return rounds
}

func must[T any](v T, err error) T {
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return v
}

func read(round int, part string) []byte {
	return must(io.ReadAll(must(gzip.NewReader(must(files.Open(fmt.Sprintf("testdata/%d.%s.gz", round, part)))))))
}

// Replay applies lines to an image.
func Replay(image, log []byte) (*metadata.Tree, error) {
	tree, err := metadata.ReadImage(bytes.NewReader(image))
	for text := range bytes.Lines(log) {
		var line metadata.Line
		if err == nil {
			line, err = metadata.ParseLine(bytes.TrimSuffix(text, []byte("\n")))
		}
		if err == nil {
			err = tree.Apply(line)
		}
	}
	return tree, err
}

// Tree is that of a new cluster after some operations, one in each second. They must fit.
func Tree(operations ...string) *metadata.Tree {
	var log []byte
	for i, op := range operations {
		log = fmt.Appendf(log, "%d: %d|%s\n", i+1, 1000+i, op)
	}
	return must(Replay([]byte("MFSM NEW"), log))
}
