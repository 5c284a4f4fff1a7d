package blobs

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/sim"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func content(key uint64, size int) []byte { return bytes.Repeat([]byte{byte(key)}, size) }

// TestSurvivesPowerCut: blobs of all sizes can be read as soon as they are flushed, and after a power cut.
func TestSurvivesPowerCut(t *testing.T) {
	d := sim.New(sim.Config{})
	files := Open(d, 1, nil)
	w := NewWriter(files, 256<<10, engine.Do)
	rnd := rand.New(rand.NewPCG(1, 1))
	var places []Place
	check := func(files *Files, key int) {
		p := places[key]
		if b, err := files.Read(p, uint64(key)); err != nil || !bytes.Equal(b, content(uint64(key), int(p.Size)-sumSize)) {
			t.Fatalf("blob %d at %+v: %v", key, p, err)
		}
	}
	for key := range 500 {
		p, err := w.Append(uint64(key), content(uint64(key), rnd.IntN(1<<rnd.IntN(20))))
		must(t, err)
		if places = append(places, p); key%7 == 0 {
			must(t, w.Flush())
			check(files, key)
		}
	}
	must(t, w.Sync())
	files = Open(d.Crash(sim.Oldest), 1, nil)
	for key := range places {
		check(files, key)
	}
}

// TestWrongBlob: damage, and the blob of another key, place or disk, are noticed.
func TestWrongBlob(t *testing.T) {
	d := sim.New(sim.Config{})
	w := NewWriter(Open(d, 1, nil), 64<<10, engine.Do)
	p, err := w.Append(7, content(7, 100))
	must(t, err)
	must(t, w.Sync())
	moved := Place{p.File, 4096, p.Size}
	d.Poke(Name(p.File), 4096, d.Peek(Name(p.File), 0, int(p.Size)))
	wrong := func(what string, disk uint64, p Place, key uint64) {
		if _, err := Open(d, disk, nil).Read(p, key); err == nil {
			t.Errorf("%s is not noticed", what)
		}
	}
	wrong("another key", 1, p, 8)
	wrong("another disk", 2, p, 7)
	wrong("another place", 1, moved, 7)
	wrong("a place behind the end", 1, Place{p.File, 1 << 20, p.Size}, 7)
	d.Flip(Name(p.File), 50, 1)
	wrong("a flipped bit", 1, p, 7)
}

// TestNeighbours: small blobs that were written together cost one read.
func TestNeighbours(t *testing.T) {
	d := sim.New(sim.Config{})
	files := Open(d, 1, nil)
	w := NewWriter(files, 1<<20, engine.Do)
	var places []Place
	for key := range uint64(1000) {
		p, err := w.Append(key, content(key, 40))
		must(t, err)
		places = append(places, p)
	}
	must(t, w.Sync())
	d.Inject(sim.Fault{Effect: sim.Fail, Kinds: []engine.Kind{engine.Read}, Skip: 1})
	for key, p := range places {
		_, err := files.Read(p, uint64(key))
		must(t, err)
	}
}

// TestUsage: files are unused when nothing in them is live, and sparse when little is.
func TestUsage(t *testing.T) {
	files := Open(sim.New(sim.Config{}), 1, []string{"maps-1", "maps-2", "maps-3", "maps-03", "superblock"})
	files.Keep(Place{2, 0, 1000})
	files.Keep(Place{3, 0, 1000})
	if unused, sparse := files.Unused(), files.Sparse(1<<20); !slices.Equal(unused, []uint32{1}) || sparse != nil {
		t.Errorf("unused %v, sparse %v", unused, sparse)
	}
	files.Keep(Place{3, 1000, 100})
	files.Release(Place{3, 0, 1000})
	must(t, files.Remove(files.Unused()))
	if unused, sparse := files.Unused(), files.Sparse(1<<20); len(unused) > 0 || !slices.Equal(sparse, []uint32{3}) {
		t.Errorf("unused %v, sparse %v", unused, sparse)
	}
}
