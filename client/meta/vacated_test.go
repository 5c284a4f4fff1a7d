package meta

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// A creation leaves right behind the rename that frees its name. Changes of the new file wait for the creation's answer.
func TestCreationFollowsRename(t *testing.T) {
	for _, vacates := range []bool{true, false} {
		const dir, file = 1, 9
		tmp := Name{dir, "tmp"}
		rename := &Op{Req: &wire.Rename{}, Names: []Name{tmp, {dir, "f"}}, Inodes: []inode.Ino{dir}, Slow: true, Vacates: vacates}
		create := &Op{Req: &wire.Make{What: inode.File}, Names: []Name{tmp}, Inodes: []inode.Ino{dir, file}, Made: file}
		set := &Op{Req: &wire.SetXattr{}, Inodes: []inode.Ino{file}, Made: file, Free: true, Stamp: true}
		q := NewQueue[*Op]()
		leave := func(want ...*Op) {
			t.Helper()
			var got []*Op
			for o, ok := q.Next(); ok; o, ok = q.Next() {
				got = append(got, o)
			}
			if !slices.Equal(got, want) {
				t.Fatalf("vacates %v: %d changes leave, want %d", vacates, len(got), len(want))
			}
			for _, o := range got {
				q.Answer(o)
				q.End(o)
			}
		}
		q.Add(rename)
		q.Add(create)
		if q.Add(set); vacates {
			leave(rename, create)
			leave(set)
		} else {
			leave(rename)
			leave(create, set)
		}
		if len(q.vacated)+len(q.following)+len(q.unsettled)+len(q.slow) > 0 {
			t.Errorf("the queue is not empty: %+v", q)
		}
	}
}
