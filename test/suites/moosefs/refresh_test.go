package moosefs

import (
	"bytes"
	"fmt"
	"math"
	"os"
	"testing"
	"time"

	"github.com/varvefs/varve/internal/moosefs/manifest"
	"github.com/varvefs/varve/internal/moosefs/metadata"
	"github.com/varvefs/varve/internal/moosefs/recorded"
	"github.com/varvefs/varve/internal/moosefs/refresh"
	"github.com/varvefs/varve/internal/moosefs/source"
	"github.com/varvefs/varve/test/rig/seeds"
)

func read(t testing.TB, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	ok(t, err)
	return b
}

// TestRefresh checks that an image, and the master's answers about what its changelog has touched, give the image that
// the master saves next. So do the answers about everything. With VARVE_KEEP=DIR it leaves the three files of each
// round there, as test data for package recorded.
func TestRefresh(t *testing.T) {
	for seed := range seeds.Of(t, 1) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			c := startMooseFS(t, "CHANGELOG_SAVE_MODE = 1") // by default the master loses lines while it stops
			u, before := newUsers(c, c.users, seed), read(t, c.metadata+"/metadata.mfs.back")
			for round := range 3 {
				if u.run(500); round == 2 {
					u.corners(t)
				}
				time.Sleep(3 * time.Second) // until the mount has sent its last times
				trees := []*metadata.Tree{c.refreshed(refresh.Touched), c.refreshed(refresh.All)}
				c.restart(func(image string) {
					after := read(t, image)
					for name, b := range map[string][]byte{"before": before, "log": c.changesSince(before), "after": after} {
						if dir := os.Getenv("VARVE_KEEP"); dir != "" {
							ok(t, os.WriteFile(fmt.Sprintf("%s/%d-%d.%s", dir, seed, round, name), b, 0o644))
						}
					}
					for i, tree := range trees {
						if err := recorded.Compare(tree, recorded.Image(after), metadata.Root); err != nil {
							t.Errorf("round %d, tree %d: %v", round, i, err)
						}
					}
					c.age(image)
					before = read(t, image)
				})
			}
		})
	}
}

func (c *cluster) refreshed(depth refresh.Depth) *metadata.Tree {
	mount, err := source.OpenMount(c.from)
	ok(c, err)
	defer mount.Close()
	r := refresh.Refresher{Master: mount, Depth: depth, Base: &manifest.Manifest{}}
	ok(c, r.AskClasses(c.Context()))
	tree, _, err := source.Directory(c.metadata).Load(c.Context(), r.See, math.MaxUint64, nil)
	ok(c, err)
	ok(c, r.Walk(c.Context(), tree, metadata.Root))
	return tree
}

func (c *cluster) changesSince(image []byte) (log []byte) {
	from, err := metadata.ImageVersion(bytes.NewReader(image))
	ok(c, err)
	for i := 9; i >= 0; i-- {
		all, _ := os.ReadFile(fmt.Sprintf("%s/changelog.%d.mfs", c.metadata, i)) // most do not exist
		for text := range bytes.Lines(all) {
			line, _ := metadata.ParseLine(text)
			if !line.Known() {
				c.Errorf("the line %q is not known", text)
			}
			if line.Version >= from {
				log = append(log, text...)
			}
		}
	}
	return log
}
