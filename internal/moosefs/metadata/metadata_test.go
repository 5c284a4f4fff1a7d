package metadata_test

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/varvefs/varve/internal/moosefs/manifest"
	"github.com/varvefs/varve/internal/moosefs/metadata"
	"github.com/varvefs/varve/internal/moosefs/plan"
	"github.com/varvefs/varve/internal/moosefs/recorded"
)

func dump(t *testing.T, image, log []byte) []string {
	t.Helper()
	var text strings.Builder
	tree, err := recorded.Replay(image, log)
	if err == nil {
		err = tree.Dump(&text)
	}
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(text.String(), "\n")
}

func TestReplayGivesTheNextImage(t *testing.T) {
	for _, r := range recorded.Rounds() {
		got, want := dump(t, r.Before, r.Log), dump(t, r.After, nil)
		for i := range max(len(got), len(want)) { // both end with an empty line
			if got[i] != want[i] {
				t.Fatalf("the replay gives\n%.300s\nand the master\n%.300s", got[i], want[i])
			}
		}
	}
}

func TestDump(t *testing.T) {
	var text strings.Builder
	_ = recorded.Tree(
		"SETMETAID(255)", "SCSET(cold,1,W1,K2,A1,2,7,1,0,0,0,0,1,2,0,0,12,0,0,0,0,0,0,0):10", "CREATE(1,%FF%2C,1,438,18,5,6,0):2",
		"WRITE(2,1,1,0):7", "LENGTH(2,67108865,0)", "ROLLBACK(2,1,6,7)", "SETACL(2,420,1,1,6,4,4,6,1,0,%00%00%00%07%00%06)",
		"WRITE(2,0,1,0):8", "REPAIR(2,0):0", "SYMLINK(1,l,x,0,0):3", "QUOTA(1,0,17,0,1,2,0,0,0,0,0,0,9)",
	).Dump(&text)
	const want = `class 10 "cold" : 2 ; admin_only: YES ; mode: STRICT ; create_labels: [*] ; keep_labels: [A+B] , [CD] ; arch_labels: [*] ; arch_delay: 7d
1 directory mode 0777 owner 0:0 times 1000 1009 1009 flags - class 2 trash 24h
1 quota flags 0x11 soft [1 0 0 0] hard [2 0 0 0] grace 9
1 name "l" 3
1 name "\xff," 2
2 file mode 0664 owner 5:6 times 1002 1008 1008 flags - class 2 trash 24h size 67108865 chunks [0 6]
2 xattr "system.posix_acl_access" 0200000001000600ffffffff020006000700000004000400ffffffff10000600ffffffff20000400ffffffff
3 symlink mode 0777 owner 0:0 times 1009 1009 1009 flags - target "x"
`
	if got := text.String(); !strings.HasPrefix(got, "cluster 00000000000000FF version 12\n") || !strings.HasSuffix(got, want) {
		t.Error(got)
	}
}

// mfsrmsnapshot takes no name from an immutable directory, but goes on below it.
func TestRemovalOfGuardedSnapshot(t *testing.T) {
	tree := recorded.Tree("CREATE(1,a,2,511,0,0,0,0):2", "CREATE(2,b,2,511,0,0,0,0):3", "CREATE(3,f,1,438,0,0,0,0):4",
		"SNAPSHOT(2,1,s,0,72,0,[0],0):4,0,0,0,0,3", "SETEATTR(5,0,128,1):1,0,0", "SNAPSHOT(0,1,s,132,72,0,[0],0):7,1,0,0,0,0")
	if tree.Resolve("s/b") != 6 || tree.Resolve("s/b/f") != 0 {
		t.Error("other names are left")
	}
}

func TestGrowthKeepsLaterChunks(t *testing.T) {
	tree := recorded.Tree("CREATE(1,f,1,438,0,0,0,0):2", "WRITE(2,0,1,0):1", "WRITE(2,1,1,0):2", "LENGTH(2,5,0)", "LENGTH(2,67108865,0)")
	if chunks := tree.AppendChunks(nil, 2); len(chunks) != 2 {
		t.Error(chunks)
	}
}

func TestRefusals(t *testing.T) {
	r := recorded.Rounds()[0]
	replace := func(old, new string) []byte { return bytes.Replace(r.After, []byte(old), []byte(new), 1) }
	for _, c := range []struct {
		image []byte
		log   string
		err   error
		text  string
	}{
		{replace("SCLA 1.6", "SCLA 1.<"), "", metadata.ErrUnknown, `version "1.<" of section SCLA`},
		{replace("NODE 1.4", "PATT 1.0"), "", metadata.ErrUnknown, `"PATT 1.0"`},
		{replace("MFSM 2.0", "MFSM 1.7"), "", metadata.ErrUnknown, `"1.7"`},
		{replace("[MFS EOF", "MORE 1.0"), "", metadata.ErrUnknown, `"MORE 1.0"`},
		{[]byte("no image at all"), "", metadata.ErrDamaged, "does not begin"},
		{r.Before, "1: 5|NEWOP(1)\n", metadata.ErrUnknown, "NEWOP"},
		{r.Before, "1: 5|ACCESS(1\n", metadata.ErrDamaged, "ACCESS"},
		{r.Before, "1: 5|ATTR(1,511)\n", metadata.ErrDamaged, "ATTR"},
		{r.Before, "2: 5|ACCESS(1)\n", metadata.ErrMisfit, "ACCESS"},
		{r.Before, "1: 5|UNLINK(1,x):2\n", metadata.ErrMisfit, "UNLINK"},
		{r.Before, "1: 5|SETSCLASS(1,0,3,3,4):2,0,0\n", metadata.ErrMisfit, "SETSCLASS"},
	} {
		if _, err := recorded.Replay(c.image, []byte(c.log)); !errors.Is(err, c.err) || !strings.Contains(err.Error(), c.text) {
			t.Errorf("got %v, want %v with %s", err, c.err, c.text)
		}
	}
	for n := len(r.After) - 1; n >= 0; n -= 1 + n/20 {
		if _, err := metadata.ReadImage(bytes.NewReader(r.After[:n])); !errors.Is(err, metadata.ErrCut) {
			t.Fatalf("%d bytes: %v", n, err)
		}
	}
}

// use does with a tree what an import does.
func use(t *testing.T, tree *metadata.Tree) {
	if tree.Highest() > 1<<20 { // a manifest has 4 bytes for each number
		return
	}
	var b bytes.Buffer
	if err := errors.Join(tree.Dump(io.Discard), manifest.Write(&b, tree, metadata.Root, manifest.Header{})); err != nil {
		t.Fatal(err)
	}
	if _, err := manifest.Open(b.Bytes()); err != nil {
		t.Fatal(err)
	}
	plan.Make(tree, "/")
}

func FuzzImage(f *testing.F) {
	f.Add(recorded.Rounds()[0].After)
	f.Fuzz(func(t *testing.T, image []byte) {
		if tree, err := recorded.Replay(image, nil); err == nil {
			use(t, tree)
		}
	})
}

// FuzzChangelog adds a line to a tree.
func FuzzChangelog(f *testing.F) {
	rounds, seen := recorded.Rounds(), map[string]bool{}
	for text := range bytes.Lines(rounds[1].Log) {
		if _, op, _ := strings.Cut(strings.TrimSuffix(string(text), "\n"), "|"); !seen[op[:6]] {
			seen[op[:6]] = true
			f.Add(op)
		}
	}
	f.Fuzz(func(t *testing.T, op string) {
		tree, _ := recorded.Replay(rounds[1].Before, nil)
		line, err := metadata.ParseLine([]byte("0: 1|" + op))
		if line.Version = tree.Version; err == nil && tree.Apply(line) == nil {
			use(t, tree)
		}
	})
}
