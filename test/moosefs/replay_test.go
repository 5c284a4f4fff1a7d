package moosefs

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/internal/moosefs/metadata"
	"github.com/varvefs/varve/internal/moosefs/recorded"
	"github.com/varvefs/varve/test/seeds"
)

func read(t testing.TB, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	ok(t, err)
	return b
}

func dump(t testing.TB, tree *metadata.Tree) []string {
	var text strings.Builder
	ok(t, tree.Dump(&text))
	return strings.Split(text.String(), "\n")
}

// TestReplay checks that an image and its changelog give the image that the master saves next. With VARVE_KEEP=DIR it
// leaves the three files of each round there, as test data for package recorded.
func TestReplay(t *testing.T) {
	for seed := range seeds.Of(t, 1) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			c := startMooseFS(t, "CHANGELOG_SAVE_MODE = 1") // by default the master loses lines while it stops
			u, before := newUsers(c, c.users, seed), []byte("MFSM NEW")
			for round := range 3 {
				if u.run(700); round == 2 {
					u.corners(t)
				}
				c.restart(func(image string) {
					after, log := read(t, image), c.changesSince(before)
					for name, b := range map[string][]byte{"before": before, "log": log, "after": after} {
						if dir := os.Getenv("VARVE_KEEP"); dir != "" {
							ok(t, os.WriteFile(fmt.Sprintf("%s/%d-%d.%s", dir, seed, round, name), b, 0o644))
						}
					}
					wantReplay(t, before, log, after)
					c.age(image)
					before = read(t, image)
				})
			}
		})
	}
}

func (c *cluster) changesSince(image []byte) (log []byte) {
	from, err := metadata.ImageVersion(bytes.NewReader(image))
	ok(c, err)
	for i := 9; i >= 0; i-- {
		all, _ := os.ReadFile(fmt.Sprintf("%s/changelog.%d.mfs", c.metadata, i)) // most do not exist
		for text := range bytes.Lines(all) {
			if line, _ := metadata.ParseLine(text); line.Version >= from {
				log = append(log, text...)
			}
		}
	}
	return log
}

func wantReplay(t *testing.T, before, log, after []byte) {
	want, err := recorded.Replay(after, nil)
	ok(t, err)
	tree, err := recorded.Replay(before, log)
	if err != nil {
		t.Error(err)
		return
	}
	got, wanted := dump(t, tree), dump(t, want)
	for i := range min(len(got), len(wanted)) {
		if got[i] != wanted[i] {
			t.Errorf("the replay gives\n%.300s\nand the master\n%.300s", got[i], wanted[i])
			return
		}
	}
	if !slices.Equal(got, wanted) {
		t.Error("the replay has other inodes than the master")
	}
}
