package metadata_test

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"strings"
	"testing"

	"github.com/varvefs/varve/internal/moosefs/manifest"
	"github.com/varvefs/varve/internal/moosefs/metadata"
	"github.com/varvefs/varve/internal/moosefs/plan"
	"github.com/varvefs/varve/internal/moosefs/recorded"
)

func dump(tree *metadata.Tree) string {
	var text strings.Builder
	_ = tree.Dump(&text)
	return text.String()
}

func TestDump(t *testing.T) {
	got := dump(recorded.Tree(
		"SETMETAID(255)", "CREATE(1,%FF%2C,1,438,18,5,6,0):2", "WRITE(2,1,1,0):7", "LENGTH(2,67108865,0)", "SETXATTR(2,user.a,b,0)",
		"SYMLINK(1,l,x,0,0):3", "QUOTA(1,0,1,0,4)", "PATADD(*.a,1,2)", "PATADD(*.b,1,2)", "PATDEL(*.a,1,2)",
	))
	const want = `pattern "*.b"
1 directory mode 0777 owner 0:0 times 0 0 1006 flags - class 2 trash 24h
1 quota flags 0x1 soft [4 0 0 0] hard [0 0 0 0] grace 0
1 name "l" 3
1 name "\xff," 2
2 file mode 0644 owner 5:6 times 0 0 1004 flags - class 2 trash 24h size 67108865 chunks [0 7]
2 xattr "user.a" 62
3 symlink mode 0000 owner 0:0 times 0 0 1005 flags - target "x"
`
	if !strings.HasPrefix(got, "cluster 00000000000000FF version 11\n") || !strings.HasSuffix(got, want) {
		t.Error(got)
	}
}

func TestClassesOfImages(t *testing.T) {
	for major, wants := range map[int][]string{
		3: {`"cold" : 2 ; admin_only: NO ; mode: LOOSE ; create_labels: [*] , [*] ; keep_labels: [A+B] , [*] ; arch_labels: [*] ; arch_delay: 7d`},
		4: {
			`"EC4+1" : 2 ; admin_only: NO ; labels_mode: STD ; keep_labels: *,* ; arch_labels: @4+1,* ; arch_mode: C ; arch_delay: 24h ; arch_min_size: 524288`,
			`"odd" : 2 ; admin_only: NO ; labels_mode: STD ; keep_labels: (~A&(B|C)),*/[IP]:LOOSE ; arch_labels: @8+1,A ; arch_mode: MA ; ` +
				`arch_delay: 36h ; arch_min_size: 1000000 ; trash_labels: @4+1,* ; min_trashretention: 48h`,
			`pattern "h"`,
		},
	} {
		got := dump(recorded.Image(recorded.Rounds(major)[0].After))
		for _, want := range wants {
			if !strings.Contains(got, want+"\n") {
				t.Errorf("%.2000s\nlacks %s", got, want)
			}
		}
	}
}

// What the tree follows by itself is what the next image has.
func TestObserve(t *testing.T) {
	for _, major := range recorded.Majors {
		for _, r := range recorded.Rounds(major) {
			got, want := recorded.Image(r.Before), recorded.Image(r.After)
			for l := range recorded.Lines(r.Log) {
				if got.Observe(l); !l.Known() || l.Touch().All {
					t.Errorf("%s is not understood", l.Op)
				}
			}
			if got.Version != want.Version || got.Cluster != want.Cluster || !maps.Equal(got.Sessions, want.Sessions) || !maps.Equal(got.Patterns, want.Patterns) {
				t.Errorf("MooseFS %d: got version %d with %v, want %d with %v", major, got.Version, got.Sessions, want.Version, want.Sessions)
			}
		}
	}
}

func TestRefusals(t *testing.T) {
	for _, major := range recorded.Majors {
		image := recorded.Rounds(major)[0].After
		for _, c := range []struct {
			old, new string
			err      error
			text     string
		}{
			{"NODE 1.4", "NODE 1.5", metadata.ErrUnknown, `version "1.5" of section NODE`},
			{"NODE 1.4", "MORE 1.0", metadata.ErrUnknown, `"MORE 1.0"`},
			{"MFSM 2.0", "MFSM 1.7", metadata.ErrUnknown, `"1.7"`},
			{"[MFS EOF", "MORE 1.0", metadata.ErrUnknown, `"MORE 1.0"`},
			{"MFSM 2.0", "LIZM 2.9", metadata.ErrFork, "LizardFS"},
			{"MFSM 2.0", "no image", metadata.ErrDamaged, "does not begin"},
		} {
			_, err := metadata.ReadImage(bytes.NewReader(bytes.Replace(image, []byte(c.old), []byte(c.new), 1)))
			if !errors.Is(err, c.err) || !strings.Contains(err.Error(), c.text) {
				t.Errorf("got %v, want %v with %s", err, c.err, c.text)
			}
		}
		for n := len(image) - 1; n >= 0; n -= 1 + n/20 {
			if _, err := metadata.ReadImage(bytes.NewReader(image[:n])); !errors.Is(err, metadata.ErrCut) {
				t.Fatalf("%d bytes: %v", n, err)
			}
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
	plan.Make(tree, metadata.Root, "/")
}

func FuzzImage(f *testing.F) {
	for _, major := range recorded.Majors {
		f.Add(recorded.Rounds(major)[0].After)
	}
	f.Fuzz(func(t *testing.T, image []byte) {
		if tree, err := metadata.ReadImage(bytes.NewReader(image)); err == nil {
			use(t, tree)
		}
	})
}

// FuzzChangelog adds a line to a tree.
func FuzzChangelog(f *testing.F) {
	rounds, seen := recorded.Rounds(4), map[string]bool{}
	for text := range bytes.Lines(rounds[1].Log) {
		if _, op, _ := strings.Cut(strings.TrimSuffix(string(text), "\n"), "|"); !seen[op[:4]] {
			seen[op[:4]] = true
			f.Add(op)
		}
	}
	f.Fuzz(func(t *testing.T, op string) {
		if line, err := metadata.ParseLine([]byte("0: 1|" + op)); err == nil {
			tree := recorded.Image(rounds[1].Before)
			line.Touch()
			tree.Estimate(line)
			tree.Observe(line)
			use(t, tree)
		}
	})
}
