package trashkeeper

import (
	"fmt"
	"strings"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/master/state"
)

// twoTenants makes /quiet and /busy, and returns a file of user 1000 that was removed from the first.
func (f *fixture) twoTenants() inode.Ino {
	for _, name := range []string{"quiet", "busy"} {
		dir := f.Apply(&state.Make{Parent: inode.Root, Name: name, What: inode.Dir}).Ino
		f.Apply(&state.AddCredential{Name: name, Key: auth.PublicKey{name[0]}, Rule: auth.Rule{Root: dir}})
	}
	f.Create("/quiet/thesis", 1000, 2<<20)
	defer f.remove("/quiet/thesis")
	return f.At("/quiet/thesis")
}

func TestTenantDisplacesItsOwnTrash(t *testing.T) {
	for name, c := range map[string]struct {
		users uint32
		quota bool
	}{"the same user": {1, false}, "many users": {20, false}, "a quota of the user": {1, true}} {
		f := newFixture(t, Config{})
		thesis := f.twoTenants()
		if c.quota {
			f.Apply(&state.SetQuota{
				Of: state.QuotaOf{Kind: state.UserQuota, ID: 1000}, Limits: state.HardLimit(inode.UsedSize),
				Hard: inode.Usage{inode.UsedSize: 5 << 20},
			})
		}
		for i := range uint32(20) {
			f.Create("/busy/f", 1000+i%c.users, 1<<20)
			f.remove("/busy/f")
		}
		if !c.quota {
			f.k.Reclaim(10<<20, func(error) {})
		}
		if f.Run(); f.purged == 0 || !f.State.InTrash(thesis) {
			t.Errorf("%s: %d were purged; the other tenant's file is there: %t", name, f.purged, f.State.InTrash(thesis))
		}
	}
}

func TestTrashMemoryIsBounded(t *testing.T) {
	const limit, rounds = 32 << 10, 300
	create := func(f *fixture, dir, name string, kind inode.Kind, uid uint32) inode.Ino {
		return f.Apply(&state.Make{Parent: f.At(dir), Name: name, What: kind, Uid: uid}).Ino
	}
	for name, c := range map[string]struct {
		most  uint64 // inodes that fit
		flood func(f *fixture, i uint32)
	}{
		"files of many users": {120, func(f *fixture, i uint32) {
			create(f, "/busy", "f", inode.File, i)
			f.remove("/busy/f")
		}},
		"trees": {120, func(f *fixture, _ uint32) {
			create(f, "/busy", "d", inode.Dir, 1000)
			create(f, "/busy/d", "f", inode.File, 1000)
			f.remove("/busy/d/f", "/busy/d")
		}},
		"attributes": {16, func(f *fixture, i uint32) {
			ino := create(f, "/busy", "f", []inode.Kind{inode.File, inode.Dir}[i%2], 1000)
			f.Apply(&state.SetXattr{Ino: ino, Name: "user.x", Value: make([]byte, 3000)})
			f.remove("/busy/f")
		}},
		"long names of one file": {50, func(f *fixture, i uint32) {
			if i == 0 {
				create(f, "/busy", "f", inode.File, 1000)
			}
			f.Apply(&state.Link{Ino: f.At("/busy/f"), Parent: f.At("/busy"), Name: strings.Repeat("n", 255)})
			f.remove("/busy/" + strings.Repeat("n", 255))
		}},
		"renames": {120, func(f *fixture, i uint32) {
			if i == 0 {
				create(f, "/busy", "0", inode.Dir, 1000)
				f.trashFiles("/busy/0/f")
			}
			f.Apply(&state.Rename{Parent: f.At("/busy"), Name: fmt.Sprint(i), NewParent: f.At("/busy"), NewName: fmt.Sprint(i + 1)})
		}},
	} {
		f := newFixture(t, Config{Memory: limit, NoReclaim: true})
		thesis := f.twoTenants()
		for i := range uint32(rounds) {
			c.flood(f, i)
		}
		f.k.Tick()
		f.Run()
		if f.wantEvictions("memory"); f.Events[0].Subject != "/busy" {
			t.Errorf("%s: events %+v", name, f.Events)
		}
		if n, err := f.k.Status().Inodes, f.State.Check(); n > c.most || n < c.most/2 || !f.State.InTrash(thesis) || err != nil {
			t.Errorf("%s: %d inodes; the other tenant's file is there: %t; %v", name, n, f.State.InTrash(thesis), err)
		}
	}
}

func TestMemorySparesWhatItDoesNotCount(t *testing.T) {
	f := newFixture(t, Config{Memory: 1000})
	f.Apply(&state.UpgradeTrash{})
	f.Create("/old", 0, 100)
	old := f.Apply(&state.Discard{Remove: state.Remove{Parent: inode.Root, Name: "old"}}).Ino
	f.trashFiles("/a", "/b", "/c", "/d")
	if f.Run(); f.purged == 0 || !f.State.InTrash(old) {
		t.Errorf("%d were purged; the file from before the upgrade is there: %t", f.purged, f.State.InTrash(old))
	}
}

func TestEvictionDuringARemovalIsReported(t *testing.T) {
	f := newFixture(t, Config{Memory: 2000})
	f.Apply(&state.Make{Parent: inode.Root, Name: "d", What: inode.Dir})
	f.trashFiles("/d/1", "/d/2", "/d/3", "/d/4", "/d/5", "/d/6", "/d/7")
	f.remove("/d")
	f.Apply(&state.Restore{Parent: f.State.TrashTop(), Name: "d"})
	if n := f.State.Trash().Filled(); n.Partial != 1 {
		t.Errorf("restored: %+v", n)
	}
}
