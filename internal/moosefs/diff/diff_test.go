package diff

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/moosefs/manifest"
	"github.com/varvefs/varve/internal/moosefs/metadata"
	"github.com/varvefs/varve/internal/moosefs/recorded"
)

// before has the entries 1 d, 2 f and 3 d/g. The inode 3 is f, with the chunks 1 and 2, and 4 is g, with chunk 3.
var before = []string{
	"CREATE(1,d,2,511,18,0,0,0):2", "CREATE(1,f,1,438,18,0,0,0):3", "WRITE(3,0,1,0):1", "WRITE(3,1,1,0):2", "LENGTH(3,67108870,1)",
	"CREATE(2,g,1,438,18,0,0,0):4", "WRITE(4,0,1,0):3", "LENGTH(4,5,1)", "SETTRASHTIME(2,0,0,0):1,0,0",
	"SETTRASHTIME(4,0,0,0):1,0,0",
	"UNLOCK(1)", "UNLOCK(2)", "UNLOCK(3)",
}

func manifestOf(t *testing.T, w manifest.Writes, operations []string) *manifest.Manifest {
	return write(t, w, recorded.Tree(operations...))
}

func write(t *testing.T, w manifest.Writes, tree *metadata.Tree) *manifest.Manifest {
	var b bytes.Buffer
	if err := manifest.Write(&b, tree, metadata.Root, manifest.Header{Writes: w}); err != nil {
		t.Fatal(err)
	}
	m, err := manifest.Open(b.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// flaws has one emptied file, and one whose first chunk is stale.
type flaws struct{ emptied, stale metadata.Ino }

func (f flaws) Emptied(ino metadata.Ino) bool             { return ino == f.emptied }
func (f flaws) Stale(ino metadata.Ino, index uint32) bool { return ino == f.stale && index == 0 }

// text leaves out the binds.
func text(old, new Pass) string {
	var steps []string
	for s := range Steps(old, new) {
		switch s.Op {
		case 0:
			steps = append(steps, fmt.Sprint("settings ", s.Settings))
		case delta.Bind:
		case delta.Remove:
			steps = append(steps, "remove "+s.Name)
		case delta.Make, delta.Link:
			steps = append(steps, fmt.Sprint(s.Op, " ", s.ID, " ", s.Name))
		case delta.Truncate:
			steps = append(steps, fmt.Sprint("truncate ", s.ID, " to ", s.Size))
		case delta.Chunk:
			steps = append(steps, fmt.Sprintf("chunk %d.%d", s.ID, s.Index))
		case delta.Share:
			steps = append(steps, fmt.Sprintf("share %d.%d from %d new %t", s.ID, s.Index, s.From.ID, s.From.New))
		default:
			steps = append(steps, fmt.Sprint(s.Op, " ", s.ID))
		}
	}
	return strings.Join(steps, ", ")
}

func TestFirstPass(t *testing.T) {
	m := manifestOf(t, manifest.Writes{}, append(slices.Clone(before), "SNAPSHOT(4,2,h,0,0,0,[0],18):5,0,0,0,0,1"))
	const names = "settings [0], make 1 d, make 2 f, settings [1], make 3 g, make 4 h, set 0, set 1, chunk 2.0, chunk 2.1, set 2, chunk 3.0, set 3, "
	for f, want := range map[flaws]string{{}: "share 4.0 from 3 new true, set 4", {stale: 4}: "chunk 4.0, set 4"} {
		if got := text(Pass{&manifest.Manifest{}, NoFlaws{}, nil}, Pass{m, f, nil}); got != names+want {
			t.Errorf("with %+v: %s", f, got)
		}
	}
}

func TestLaterPass(t *testing.T) {
	const hidden = "ATTR(3,420,0,0,1001,1004,0,0)" // only the ctime of f moves
	for name, c := range map[string]struct {
		operations []string
		read       bool
		writes     manifest.Writes
		flaws      flaws
		want       string
	}{
		"a read":    {read: true},
		"a chmod":   {operations: []string{hidden}, want: "set 2"},
		"a write":   {writes: manifest.Writes{Chunks: []metadata.ChunkID{2}}, want: "chunk 2.1, set 2"},
		"a gap":     {operations: []string{hidden}, writes: manifest.Writes{Gap: true}, want: "truncate 2 to 0, chunk 2.0, chunk 2.1, set 2"},
		"a cut":     {operations: []string{"LENGTH(3,67108864,1)"}, want: "truncate 2 to 67108864, set 2"},
		"a hole":    {operations: []string{"REPAIR(3,1):0"}, want: "chunk 2.1, set 2"},
		"a move":    {operations: []string{"MOVE(1,d,1,e):2"}, want: "remove d, link 1 e, set 0, set 1"},
		"a link":    {operations: []string{"LINK(3,2,a)"}, want: "link 2 a, set 1, set 2"},
		"a goal":    {operations: []string{"SETSCLASS(3,0,3,3,0):1,0,0"}, want: "settings [2], set 2"},
		"old flaws": {flaws: flaws{4, 3}, want: "chunk 2.0, set 2, truncate 3 to 0, chunk 3.0, set 3"},
		"a snapshot": {
			operations: []string{"SNAPSHOT(4,2,h,0,0,0,[0],18):5,0,0,0,0,1"}, want: "make 8 h, set 1, share 8.0 from 3 new false, set 8",
		},
		"a number that is used again": {
			operations: []string{"UNLINK(2,g):4", "CREATE(2,g,1,438,18,0,0,0):4", "WRITE(4,0,1,0):9", "LENGTH(4,5,1)"},
			want:       "set 1, truncate 3 to 0, chunk 3.0, set 3",
		},
		"by another kind": {operations: []string{"UNLINK(2,g):4", "SYMLINK(2,g,x,0,0):4"}, want: "remove g, make 7 g, set 1, set 7"},
	} {
		tree := recorded.Tree(slices.Concat(before, c.operations)...)
		if c.read {
			tree.SetAtime(3, 2000)
		}
		old, new := manifestOf(t, manifest.Writes{}, before), write(t, c.writes, tree)
		if got := text(Pass{old, c.flaws, nil}, Pass{new, NoFlaws{}, nil}); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestChunkThatWasBeingWritten(t *testing.T) {
	old, new := manifestOf(t, manifest.Writes{}, before[:len(before)-1]), manifestOf(t, manifest.Writes{}, before)
	if got := text(Pass{old, NoFlaws{}, nil}, Pass{new, NoFlaws{}, nil}); got != "truncate 3 to 0, chunk 3.0, set 3" {
		t.Error(got)
	}
}
