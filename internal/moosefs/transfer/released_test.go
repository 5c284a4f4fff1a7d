package transfer

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/moosefs/manifest"
	"github.com/varvefs/varve/internal/moosefs/metadata"
	"github.com/varvefs/varve/internal/moosefs/recorded"
)

// TestReleasedState reads the state that each release has written of a recorded tree, since an import may last across
// an upgrade. With VARVE_RELEASE=NAME, in a checkout of that release, it writes one.
func TestReleasedState(t *testing.T) {
	const released = "testdata/released/"
	if name := os.Getenv("VARVE_RELEASE"); name != "" {
		writeState(t, released+name)
	}
	want := writeState(t, t.TempDir())
	dirs, _ := filepath.Glob(released + "*")
	if len(dirs) == 0 {
		t.Fatal("no state of a released version")
	}
	for _, dir := range dirs {
		copied := t.TempDir()
		ok(t, os.CopyFS(copied, os.DirFS(dir)))
		got := openPass(t, copied)
		if !reflect.DeepEqual(got.Header, want.Header) || got.Len() != want.Len() || got.SharedLen() != want.SharedLen() {
			t.Fatalf("%s has %d entries and %+v, want %d and %+v", dir, got.Len(), got.Header, want.Len(), want.Header)
		}
		for i := range want.Len() {
			e := want.Entry(i)
			if first, _ := got.Find(e.Ino); !reflect.DeepEqual(got.Entry(i), e) || got.Entry(first).Ino != e.Ino {
				t.Fatalf("%s has %+v, want %+v", dir, got.Entry(i), e)
			}
		}
		if got.emptied[2] != flawGone || got.emptied[3] != flawUnreadable || !got.Stale(4, 5) || got.until != 6 || !got.isFinal {
			t.Errorf("%s has the flaws %+v", dir, got.flaws)
		}
	}
}

var storedPass = delta.UUID{1}

func writeState(t *testing.T, dir string) *pass {
	round := recorded.Rounds(3)[0]
	tree := recorded.Image(round.After)
	for l := range recorded.Lines(round.Log) { // for its time
		tree.Observe(l)
	}
	s, err := openState(dir)
	ok(t, err)
	header := manifest.Header{Writes: manifest.Writes{Chunks: []metadata.ChunkID{7}, Files: []metadata.Ino{8}, Gap: true, Blind: true}}
	ok(t, s.create(storedPass, func(w io.Writer) error { return manifest.Write(w, tree, metadata.Root, header) }))
	s.close()
	p := openPass(t, dir)
	ok(t, errors.Join(p.add(flawGone, 2, 0), p.add(flawUnreadable, 3, 0), p.add(flawStale, 4, 5), p.add(readUntil, 6, 0), p.add(final, 0, 0)))
	return p
}

func openPass(t *testing.T, dir string) *pass {
	s, err := openState(dir)
	ok(t, err)
	defer s.close()
	p, err := s.open(storedPass)
	ok(t, err)
	t.Cleanup(p.close)
	return p
}
