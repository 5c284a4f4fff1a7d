package master

import (
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/trashkeeper"
	"github.com/varvefs/varve/wire"
)

// TestTrashWorkThatOutlastsItsPart: what is over when the time of a part is, counts as done. The tool would ask
// for it again, and hear that it is not in the trash.
func TestTrashWorkThatOutlastsItsPart(t *testing.T) {
	t.Parallel()
	for name, paths := range map[string][]string{
		"a file":                       {"d/f"},
		"a directory that is left":     {"d"},
		"the first of two":             {"d/f", "e/g"},
		"the first of two directories": {"d", "e"},
	} {
		t.Run(name, func(t *testing.T) {
			m := startMaster(t, testConfig(t, t.TempDir()))
			a, b := newMount(t, m), newMount(t, m)
			a.must(&wire.SetAttr{Ino: inode.Root, Valid: wire.SetTrash, Trash: 3600}, &wire.AttrReply{})
			for dir, file := range map[string]string{"d": "f", "e": "g"} {
				d := a.mkdir(inode.Root, dir).Ino
				a.mkfile(d, file)
				a.must(&wire.Remove{Parent: d, Name: file}, &wire.RemoveReply{})
				b.getattr(d)
			}
			b.mu.Lock()
			b.before = func(wire.RecallItem) { time.Sleep(trashkeeper.PartTime + 10*time.Millisecond) } // that long is the point
			b.mu.Unlock()
			var restored []string
			for more := true; more; {
				var r wire.TrashWorkReply
				a.ask(wire.AskTrashRestore, wire.TrashWorkArgs{Ino: uint64(inode.Root), Paths: paths[len(restored):]}, &r)
				for _, item := range r.Items {
					if item.Error != "" {
						t.Fatalf("%s: %s", item.Path, item.Error)
					}
					restored = append(restored, item.To)
				}
				if more = r.More; r.Done != len(r.Items) {
					t.Fatalf("%d are said to be done, and restored are %v", r.Done, r.Items)
				}
			}
			if want := []string{"d/f", "e/g"}[:len(paths)]; !slices.Equal(restored, want) {
				t.Fatalf("restored %v, want %v", restored, want)
			}
		})
	}
}
