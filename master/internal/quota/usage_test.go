package quota

import (
	"fmt"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

func TestUsageWithoutQuotas(t *testing.T) {
	const users = maxListed + 5
	f := newFixture(t)
	for i := range uint32(users) {
		f.State.Apply(&state.Entry{Op: &state.Make{Parent: f.d, Name: fmt.Sprint(i), What: inode.File, Uid: i + 1, Gid: 7}})
	}
	list := func(who *access.Caller, of string) (all []wire.OwnerUsage) {
		for args := (wire.UsageArgs{Of: of}); ; {
			part, err := f.m.Usage(who, &args)
			if err != nil {
				t.Fatal(err)
			}
			if all, args.From = append(all, part.Owners...), part.Next; part.Next == 0 {
				return all
			}
		}
	}
	if all := list(f.user(0), wire.QuotaOfUser); len(all) != users+1 || all[users].ID != users {
		t.Errorf("root sees %d users", len(all))
	}
	for of, inodes := range map[string]uint64{wire.QuotaOfUser: 1, wire.QuotaOfGroup: users} {
		if own := list(f.user(7), of); len(own) != 1 || own[0].ID != 7 || own[0].Used["inodes"] != inodes {
			t.Errorf("user 7 sees %v", own)
		}
	}
	if _, err := f.m.Usage(f.user(0), &wire.UsageArgs{Of: wire.QuotaOfDir}); err == nil {
		t.Error("directories are listed as owners")
	}
}
